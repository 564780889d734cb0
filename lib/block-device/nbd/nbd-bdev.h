/* dmio
 * Copyright the dmio authors
 * SPDX-License-Identifier: BSD-3-Clause
 */

/* A device on an NBD server: what the files of this directory share.  From the bottom up:
 *
 * nbd-uri.c             checks URIs
 * nbd-connections.c     polls and closes connections
 * nbd-connect.c         makes connections
 * nbd-disconnect.c      watches connections that were given up until the server has ended them
 * nbd-flow.c            bounds the data in flight
 * nbd-terms.c           names the term to a leg server, and finds out if another has taken over
 * nbd-replica.c         which label a leg server has to have
 * nbd-abilities.c       takes note of what the server offers, with each new connection
 * nbd-losses.c          notes from the ends of commands which changes may be lost
 * nbd-spread.c          chooses the connection for a command; makes more for a slow disk
 * nbd-lend-connection.c            lets a thread that waits alone read its answer itself
 * nbd-commands.c        turns operations into commands
 * nbd-batches.c         gives waiting operations their turns, and gathers them into batches
 * nbd-probes.c          probes idle connections
 * nbd-waited.c          block status and prefetch, whose callers wait
 * nbd-reconnect.c       gives up connections, and connects again
 * nbd-release.c         ends all connections until the caller wants them again
 * block-device-nbd.c    opening, closing and the owner thread; its top comment explains the locks
 */

#ifndef DMIO_NBD_BDEV_H
#define DMIO_NBD_BDEV_H

#include <pthread.h>

#include "base/clock.h"
#include "base/ratelimit.h"
#include "block-device/batch.h"
#include "block-device/block-device.h"
#include "block-device/nbd/nbd-connect.h"
#include "block-device/nbd/nbd-disconnect.h"
#include "block-device/nbd/nbd-flow.h"
#include "block-device/watcher.h"

/* How many commands can be in flight, on all connections of a device together. */
#define NBD_COMMANDS 256

/* Delay before the first attempt to connect again, once a command has succeeded. */
#define NBD_FIRST_DELAY (NSEC_PER_SEC / 10)

/* A connection over which no command was sent for this long is probed, see nbdev_probe. */
#define NBD_PROBE_NSEC NSEC_PER_SEC

/* In io->flags of NBD_OP_EXTENTS: ask about no more than the server's maximum of a command. */
#define NBD_WITHIN_MAXIMUM (1U << 16)

/* Values of io->op in addition to those of dm-io, used with struct nbdev_waited. */
#define NBD_OP_EXTENTS ((enum dm_io_op) (DM_IO_WRITE_ZEROES + 1))
#define NBD_OP_PREFETCH ((enum dm_io_op) (DM_IO_WRITE_ZEROES + 2))
/* A batch that only sets a mark. */
#define NBD_OP_MARK ((enum dm_io_op) (DM_IO_WRITE_ZEROES + 3))

/* An operation of one of these kinds.  A thread waits for it, unless it is a probe. */
struct nbdev_waited {
  struct bdev_io io;
  pthread_mutex_t lock;         /* owns ended and error */
  pthread_cond_t done;
  bool ended;
  int error;

  /* The answer to NBD_OP_EXTENTS; nbd->lock owns it until the operation has ended. */
  struct bdev_extent *extents;
  int n, max;
};

/* A command.  It is in one of the lists free, flying, ended and held of its device. */
struct nbdev_command {
  struct nbdev_command *prev, *next;
  struct nbdev *nbd;
  struct bdev_io *io;           /* of a batch: the first of a list */
  void *message;                /* of a batch: its bytes; else NULL */
  unsigned int connection;
  uint64_t sent_at, ended_at;   /* clock_now */
  uint64_t lease_from;          /* clock_since_boot when it was sent: see bdev_heard_at */
  uint64_t ticket;              /* of nbdev_flow_sent */
  bool flying;                  /* it is in the list flying: it has no answer yet */
  bool remembered;              /* it has ended, but libnbd still keeps it: see retire */
  bool flush, fua;
  bool fast;                    /* a zero that the server may refuse */
  bool durable;                 /* of a change: if it succeeds, it needs no flush */
  uint64_t changes;             /* of a flush: the value of nbd->changes that it covers */
  uint64_t number;              /* of a flush or a command with FUA, in the order of sending */
  unsigned int failures;        /* of a flush: nbd->flush_failures when it was sent */
  uint64_t held_by;             /* of a flush that has succeeded: it is held until the commands
                                 * with a number up to this have ended */
  struct memory_cursor data;    /* of a read or write: the caller's memory */
  void *buffer;                 /* of a read or write: what libnbd reads into or writes from */
  size_t length;                /* bytes */
  struct page *bounced;         /* the buffer, if it is a page of bdev_bounce_pages; or NULL */
  int64_t cookie;               /* libnbd's name for the command */
  int error;                    /* after its end: 0 or an errno, positive */
};

struct nbdev_command_list {
  struct nbdev_command *first, *last;
};

/* Of nbd-spread.c.  Times are clock_now; the arrays are by connection. */
struct nbdev_spread {
  bool is_on;                   /* each command gets a connection of its own */
  uint64_t score;
  unsigned int chosen, last;    /* how many commands were spread; the connection of the last */
  unsigned int flushing[NBD_CONNECTIONS]; /* flushes and commands with FUA in flight to a leg server */
  uint64_t used_at[NBD_CONNECTIONS], answered_at[NBD_CONNECTIONS];
  uint64_t lag[NBD_CONNECTIONS]; /* a sample was sent so long after the command before it: no gap of the disk */
  bool wants_more;
  struct nbdev_attempt *attempt; /* for more connections; or NULL */
  uint64_t retry_at;
  struct nbdev_connections *larger; /* see nbdev_spread_renew; or NULL */
  uint64_t pause, paused_until; /* of shared batches */
};

/* The batches of a device that have writes.  Times are clock_now. */
struct nbdev_batches {
  unsigned int in_flight;
  uint64_t sent_at;             /* of the last */
};

/* Of nbd-lend-connection.c. */
struct nbdev_loan {
  bool is_offered;              /* the owner thread does not read from the first connection */
  unsigned int lone;            /* operations in a row that could have borrowed it */
  const struct bdev_io *borrower; /* or NULL; stays after a recall until its thread has noticed */
  int recall_fd;                /* an eventfd that wakes that thread */
};

struct nbdev {
  struct block_device common;
  char *_Atomic uri;
  char *_Atomic asking_uri;     /* of a leg server, for connections without a term; or NULL */
  char *export_name;            /* from nbdev_export_of_uri; owned by open_lock */
  GSList *former_uris;          /* other threads may still read them; owned by open_lock */
  unsigned int timeout;         /* seconds */
  struct nbdev *next_open;      /* owned by open_lock */
  struct nbdev_export export;   /* what the server said when the device was opened or claimed; but
                                 * export.can is of the last connections, and lock owns it */
  const struct term_claim *claim; /* of a leg server, once it obeys that; else NULL */
  uint32_t cache;               /* atomic: see bdev_cache_id */
  uint64_t batch_replica;       /* atomic: bdev_replica if it takes batches, else 0; also valid while it is opened */
  uint64_t hurried_until;       /* atomic: clock_now; until then its commands get less time (Q8) */
  uint64_t timed_out_at;        /* atomic: clock_now; a silence that began earlier is too long (bdev_time_out) */
  int wake_fd;                  /* an eventfd that wakes the owner thread from poll */

  pthread_mutex_t inbox_lock;   /* owns the next three */
  struct bdev_io *inbox, **inbox_end; /* operations that are to be begun */
  bool beginning;               /* a thread in nbdev_start is beginning them */

  pthread_mutex_t lock;         /* owns the rest */
  pthread_cond_t has_left;      /* leaving or spread.larger was reset */
  bool has_thread, stop;        /* has_thread: thread is to be joined */
  pthread_t thread;             /* the owner thread; it has ended if is_watched */
  bool is_watched;              /* the watcher does the work of the owner thread */
  bool lacks_thread;            /* it does so only since none can be started, and that was logged */
  struct watcher *watcher;      /* since the device was first idle; or NULL */
  uint64_t used_at;             /* clock_now of the last command but a probe, or the start of thread */
  struct watch watch;           /* what the owner thread or the watcher polls, which is in fds: */
  struct pollfd fds[2 * NBD_CONNECTIONS + 1]; /* connections, wake_fd and those of disconnect */
  bool polling;                 /* the owner thread is in poll, */
  short polled[NBD_CONNECTIONS]; /* for these events of each connection, */
  unsigned int num_polled;      /* of which there were so many */
  bool gathers;                 /* a thread is sending over TLS: see nbdev_cork */
  unsigned int corked;          /* bit set of the connections that it has corked */
  bool readable;                /* the last poll found something to read */
  bool was_late;                /* a command has had its whole timeout, and the neighbour is not hurried yet */
  uint64_t overdue_since;       /* clock_now when a command was first found late; or 0 */

  struct nbdev_connections connections; /* n is 0: not connected */
  unsigned int in_flight[NBD_CONNECTIONS]; /* commands on each connection */
  struct nbdev_spread spread;
  struct nbdev_batches batches;
  struct nbdev_loan loan;
  struct nbdev_flow flow;
  uint64_t advanced_at;         /* clock_now when the oldest command in flight was last sent, or answered */
  uint64_t backlog;             /* after so many nsec */
  struct nbdev_command commands[NBD_COMMANDS];
  struct nbdev_command_list free, flying, ended; /* flying: oldest first */
  struct nbdev_command_list held; /* flushes that have succeeded, see nbdev_release_held */
  struct bdev_io *waiting, **waiting_end; /* operations that wait for a command or memory */
  uint64_t retry_at;            /* clock_now when to look for memory again; or 0 */
  uint64_t sent_at[NBD_CONNECTIONS]; /* clock_now when the last command was sent over each */
  uint64_t probed_at;           /* clock_now of the last probe */
  uint64_t expects_calls_until; /* clock_now; until then it is probed more often */
  unsigned int probing;         /* bit set: these of the next field are under way */
  struct nbdev_waited probes[NBD_CONNECTIONS]; /* see nbdev_probe */
  struct bdev_extent probe_extent; /* the answer to the last probe */
  unsigned char probe_block[DM_IO_PAGE_SIZE];
  bool broken;                  /* a connection has failed: all are given up soon */
  int error;                    /* the errno with which it failed; or 0 */
  char *why;                    /* the reason for the log; or NULL */
  bool shut_out;                /* a command was answered with ESHUTDOWN */
  struct nbdev_disconnect disconnect; /* connections given up that the server has not ended */

  uint64_t term_number;         /* goes with common.term_count */
  struct replica_wish wish;     /* what connections have to lead to; id 0: anything */
  struct term_report other;     /* what they have led to, if common.has_met_other */
  bool may_overwrite;           /* for bdev_claim */

  struct nbdev_attempt *attempt; /* to connect again; or NULL */
  uint64_t delay, attempt_at;   /* nsec between attempts; clock_now of the next one */
  char *last_error;             /* why attempts fail, as last logged; or NULL */
  struct ratelimit *lines;      /* about lost and new connections, in the log */

  bool failed;                  /* all I/O fails until the device is revived, */
  bool for_good;                /* or until it is opened again */
  bool reviving;                /* bdev_revive was called: connect again */
  bool leaving;                 /* bdev_release waits until the owner thread has ended what is left */
  bool on_probation;            /* new connections have to last before the device is revived */
  uint64_t probation_until;     /* clock_now when the present ones have lasted long enough */

  /* What may be lost with the connections (W6, S5). */
  uint64_t changes;             /* how many changes were acknowledged and need a flush */
  uint64_t flushed;             /* how many of these a flush has covered */
  uint64_t flushes;             /* how many flushes and commands with FUA were sent */
  bool missed;                  /* since the device was opened or revived, a change has failed or
                                 * cut_off was set: the export may differ from the other legs */
  bool cut_off;                 /* a connection has ended before the answer to a change or flush,
                                 * which the server may still carry out */
  int flush_error;              /* errno of the first flush that failed since
                                 * nbdev_flush_again; or 0 */
  unsigned int flush_failures;  /* how many flushes have failed or got no answer */
  int flush_failure;            /* errno of the last of these */
};

static inline void
nbdev_list_append (struct nbdev_command_list *list, struct nbdev_command *c)
{
  c->prev = list->last;
  c->next = NULL;
  *(list->last == NULL ? &list->first : &list->last->next) = c;
  list->last = c;
}

static inline void
nbdev_list_remove (struct nbdev_command_list *list, struct nbdev_command *c)
{
  *(c->prev == NULL ? &list->first : &c->prev->next) = c->next;
  *(c->next == NULL ? &list->last : &c->next->prev) = c->prev;
}

static inline struct nbdev_command *
nbdev_list_take_first (struct nbdev_command_list *list)
{
  struct nbdev_command *c = list->first;

  if (c != NULL)
    nbdev_list_remove (list, c);
  return c;
}

/*----------------------------------------------------------------------
 * nbd-commands.c, nbd-probes.c and nbd-reconnect.c: called with nbd->lock held; may call io->done
 */

extern void nbdev_commands_init (struct nbdev *nbd);

/* Go on with an operation as far as possible: send its commands, or put it into nbd->waiting, or
 * end it.
 */
extern void nbdev_run_io (struct nbdev *nbd, struct bdev_io *io);
/* Likewise, but it returns false instead if the operation has to wait. */
extern bool nbdev_go_on_with (struct nbdev *nbd, struct bdev_io *io);

/* Put the operation at the end of nbd->waiting.  One with a batch stays there until nbdev_run_waiting. */
extern void nbdev_wait (struct nbdev *nbd, struct bdev_io *io);
extern bool nbdev_waits_for_batch (const struct bdev_io *io);

/* Send M for the list of operations from FIRST on.  False if they have to wait until that can be done. */
extern bool nbdev_send_batch (struct nbdev *nbd, struct bdev_io *first, const struct batch_message *m);

/* nbd-batches.c: go on with the operations in nbd->waiting. */
extern void nbdev_run_waiting (struct nbdev *nbd);

/* With TLS, libnbd sends the header and the data of a write as a packet each, and each wakes the server.  So between
 * calls of these functions, a connection that gets a write is corked.
 */
extern void nbdev_cork (struct nbdev *nbd);
extern void nbdev_uncork (struct nbdev *nbd);

/* As nbdev_notify, for a connection that is only writable.  With TLS, libnbd sends one record of 16 KiB for each
 * notification.  So this goes on while the socket takes more, and corks it meanwhile.
 */
extern bool nbdev_send_records (struct nbdev *nbd, unsigned int i, const struct pollfd *fd);

/* Go on with the operations whose commands are in nbd->ended. */
extern void nbdev_end_commands (struct nbdev *nbd);

/* Since when (clock_now) the oldest command in flight has been the oldest: the timeout runs from
 * then (P1).  So the time behind earlier commands does not count, and answers to later ones do not
 * excuse it.  There has to be one.
 */
extern uint64_t nbdev_silent_since (const struct nbdev *nbd);

/* Note that a connection has failed, with ERROR, an errno or 0. */
extern void nbdev_set_broken (struct nbdev *nbd, int error);

/* To be called before the connections are closed: end all commands in flight with ERROR, an
 * errno, and take the results that libnbd still keeps of ended ones.  nbdev_end_commands then goes
 * on with their operations.  Those in nbd->waiting get the same error.
 */
extern void nbdev_abandon_commands (struct nbdev *nbd, int error);

/* If the operation is a probe, the connection for which it is; else -1. */
static inline int
nbdev_probed_by (const struct nbdev *nbd, const struct bdev_io *io)
{
  uintptr_t offset = (uintptr_t) io - (uintptr_t) nbd->probes;

  return offset < sizeof nbd->probes ? (int) (offset / sizeof nbd->probes[0]) : -1;
}

/* Find out on an idle connection that the server has gone, hangs or is shutting down: on a busy one
 * the commands show that.  This also keeps a proxy or firewall from ending the connection.
 * nbdev_probe asks for the block status of the first block, or else reads it, and does not wait for
 * the answers.  nbdev_probe_at: when to do that (clock_now); UINT64_MAX: not now.
 */
extern uint64_t nbdev_probe_at (const struct nbdev *nbd);
extern void nbdev_probe (struct nbdev *nbd, uint64_t now);
/* True if no operation is under way but probes. */
extern bool nbdev_only_probes (const struct nbdev *nbd);

/* Do not do what is left of the operation: it ends with ERROR, unless it has failed before. */
extern void nbdev_drop_rest (struct bdev_io *io, int error);

/* Give up all connections, since one has failed. */
extern void nbdev_give_up_broken (struct nbdev *nbd);

/* Do what is due now: deadlines, probes and attempts to connect.  nbdev_next_event: when something
 * is due next (clock_now).
 */
extern void nbdev_keep_time (struct nbdev *nbd);
extern uint64_t nbdev_next_event (const struct nbdev *nbd);

/* True if no connection is being made or given up.  Then nbdev_keep_time does not block. */
extern bool nbdev_is_settled (const struct nbdev *nbd);

/* Take the result of nbd->attempt, which is called off if it has not ended; see
 * nbdev_attempt_end.
 */
extern void nbdev_end_attempt (struct nbdev *nbd);

/* Before the owner thread starts: without it nothing has kept the connections alive, for example
 * while the caller waited for another server.  If they were idle and have been ended, and nothing
 * is lost with them, connect again, and wait for that.
 */
extern void nbdev_renew_idle (struct nbdev *nbd);

/* Use a device again that may have failed.  Returns 0 if it can be used, also if it had not failed;
 * -EAGAIN if it has no connections, or they are on probation; -EIO if it has failed for good.
 */
extern int nbdev_use_again (struct nbdev *nbd);

/* See bdev_release.  nbdev_begin_to_leave lets all I/O fail.  nbdev_leave ends the connections: in
 * order if nothing is in flight.  Only the owner thread calls it, if there is one.
 */
extern void nbdev_begin_to_leave (struct nbdev *nbd);
extern void nbdev_leave (struct nbdev *nbd);

/* These new connections are those of a released device from now on. */
extern void nbdev_come_back (struct nbdev *nbd, const struct nbdev_connections *connections);

/*----------------------------------------------------------------------
 * nbd-spread.c and nbd-lend-connection.c: called with nbd->lock held
 */

/* The connection for the next command.  Each that is sent has to be told, and its end. */
extern unsigned int nbdev_spread_choose (struct nbdev *nbd, uint64_t now, bool flushes);
extern void nbdev_spread_sent (struct nbdev *nbd, const struct nbdev_command *c);
extern void nbdev_spread_ended (struct nbdev *nbd, const struct nbdev_command *c);
/* Whether writes may share a batch.  Call the second when the server has given a shared one back. */
extern bool nbdev_shares_batches (const struct nbdev *nbd, uint64_t now);
extern void nbdev_pause_sharing (struct nbdev *nbd, uint64_t now);
/* Their parts of nbdev_keep_time and nbdev_next_event. */
extern void nbdev_spread_keep_time (struct nbdev *nbd, uint64_t now);
extern uint64_t nbdev_spread_next_event (const struct nbdev *nbd);
/* By the owner thread.  The connections in spread.larger show a larger export, and take the place of the present ones
 * as soon as no command is in flight.  Operations wait meanwhile.  Those that are not used are closed.
 */
extern void nbdev_spread_renew (struct nbdev *nbd);
/* Stop making connections, before the others are closed or the owner thread ends. */
extern void nbdev_spread_cancel (struct nbdev *nbd);

/* By the owner thread before it polls: offer the first connection if that pays. */
extern void nbdev_loan_offer (struct nbdev *nbd);
/* Before an operation begins.  IO may become the borrower; NULL if this thread will not attend to it. */
extern void nbdev_loan_ask (struct nbdev *nbd, const struct bdev_io *io);
extern void nbdev_loan_note_command (struct nbdev *nbd, const struct nbdev_command *c);
extern void nbdev_loan_recall (struct nbdev *nbd);
/* By the borrower: fill in the two FDS that it has to poll; or false, and the loan has ended. */
extern bool nbdev_loan_go_on (struct nbdev *nbd, struct pollfd *fds);

/*----------------------------------------------------------------------
 * nbd-terms.c: needs no lock, as it uses only what does not change
 */

/* Begin to connect, for up to the timeout.  A leg server is told the term of CLAIM, unless that is NULL, with a count
 * that shuts out all earlier connections (T2).  NULL with errno set if that cannot be begun.
 */
extern struct nbdev_attempt *nbdev_begin_attempt (struct nbdev *nbd, const struct term_claim *claim);
/* The same with the term and label of the present connections, so that it shuts out none.  PREFIX goes before these in the
 * export name.  With the lock.
 */
extern struct nbdev_attempt *nbdev_begin_beside (struct nbdev *nbd, const char *prefix);
/* Wait for its result, also if that is NULL.  Returns as nbdev_attempt_end does. */
extern int nbdev_await (struct nbdev_attempt *attempt, struct nbdev_connections *connections, char **error);
/* Both. */
extern int nbdev_connect (struct nbdev *nbd, const struct term_claim *claim, struct nbdev_connections *connections,
                          char **error);
/* True if the device was claimed, and its server says that it obeys another now; that has then been told (T3). */
extern bool nbdev_is_superseded (struct nbdev *nbd, const struct nbdev_export *export);
/* See bdev_space. */
extern struct bdev_space nbdev_space (struct block_device *bdev);

/* See bdev_try_connection. */
extern void nbdev_try_connection (struct block_device *bdev);

/* Connect as nbdev_begin_beside does, and wait for that.  With the lock, which is released meanwhile. */
extern bool nbdev_connect_beside (struct nbdev *nbd, struct nbdev_connections *connections);

/* See bdev_set_mark.  Takes the lock. */
extern int nbdev_set_mark (struct block_device *bdev, struct replica_mark mark);

/* See bdev_renew_cache_id.  Takes the lock. */
extern void nbdev_renew_cache_id (struct block_device *bdev);

/* Ask the server what it has, without a term, and wait a short time for its answer. */
extern bool nbdev_ask (struct nbdev *nbd, struct nbdev_export *export);

/* The same, but a server that greets within that time is not ending, and gets the timeout of a command. */
extern bool nbdev_ask_unless_ending (struct nbdev *nbd, struct nbdev_export *export);
/* Connections with a term have just been closed.  Wait a little until the leg server has noticed: else whoever opens it
 * next is told that it is in use.  The time counts from SINCE (clock_now).  Without the lock.
 */
extern void nbdev_await_free (struct nbdev *nbd, uint64_t since);

/*----------------------------------------------------------------------
 * nbd-replica.c: but for the last, called with nbd->lock held, or when no other thread uses the device.  Messages are
 * to be freed with g_free.
 */

/* Before the device is claimed.  NULL, or why it must not be. */
extern char *nbdev_choose_replica (struct nbdev *nbd, const struct term_claim *claim);
/* May connections to a server that says this be used?  If not, the second takes note of it, and says why. */
extern bool nbdev_is_wished (const struct nbdev *nbd, const struct term_report *report);
extern char *nbdev_meet_other (struct nbdev *nbd, const struct term_report *report);
/* Later connections have to lead where nbd->connections do. */
extern void nbdev_take_replica (struct nbdev *nbd);
/* See bdev_welcome. */
extern void nbdev_welcome (struct block_device *bdev, bool overwrite);

/*----------------------------------------------------------------------
 * nbd-abilities.c
 */

/* NULL if new connections to this export can take the place of the old ones; else why not.  Called
 * with nbd->lock held.  Only these two reasons can pass.
 */
extern const char nbdev_other_replica[], nbdev_other_term[];
extern const char *nbdev_why_unfit (struct nbdev *nbd, const struct nbdev_export *export);
/* Use what the server of nbd->connections offers from now on.  Called with nbd->lock held, or when
 * no other thread uses the device.
 */
extern void nbdev_take_abilities (struct nbdev *nbd);

/*----------------------------------------------------------------------
 * nbd-losses.c: called with nbd->lock held
 */

extern bool nbdev_changes_data (const struct bdev_io *io);
/* True if the command itself changes data: not the flush of a write. */
extern bool nbdev_is_change (const struct nbdev_command *c);

/* Note what the end of a command means for the device.  To be called as soon as libnbd ends it, so
 * that it counts even if the connections are lost before nbdev_end_commands.
 */
extern void nbdev_note_end (struct nbdev *nbd, struct nbdev_command *c);

/* Move those flushes from nbd->held to nbd->ended whose result is final: no command in flight can
 * still report a loss that the flush should have reported.
 */
extern void nbdev_release_held (struct nbdev *nbd);

/* Note that a connection ends before a change had its answer: the server may still do the change
 * later, so the chunks in flight are in doubt for a while (S5).
 */
extern void nbdev_note_late (struct nbdev *nbd);

/* True if the export may differ from the other legs when the connections are lost: a change is in
 * flight, not flushed, or has failed, or a flush in flight may report a loss.
 */
extern bool nbdev_may_differ (const struct nbdev *nbd);

/* True if a change or a flush has no answer: the server may still do it later. */
extern bool nbdev_are_unanswered (const struct nbdev *nbd);

/*----------------------------------------------------------------------
 * nbd-waited.c: called without the lock, and wait for the server
 */

/* See bdev_extents and bdev_prefetch. */
extern int nbdev_extents (struct block_device *bdev, uint64_t offset,
                          uint64_t length, struct bdev_extent *extents, int max);
extern int nbdev_prefetch (struct block_device *bdev, uint64_t offset,
                           uint64_t length);

/*----------------------------------------------------------------------
 * nbd-release.c: see bdev_release and bdev_reopen
 */

extern int nbdev_release (struct block_device *bdev);
extern bool nbdev_locked_out (struct block_device *bdev);
extern int nbdev_reopen (struct block_device *bdev, char **error);

#endif /* DMIO_NBD_BDEV_H */
