/* dmio
 * Copyright the dmio authors
 * SPDX-License-Identifier: BSD-3-Clause
 */

/* Histories in which disks change data silently, judged as a user would (E1 to E5).
 *
 * They run lib/volume on the fibers, devices and names of sim.h.  The oracle knows what clients
 * have written, what the user has done, the status, the events and the bytes on the devices.  It
 * never looks into the mirror, and no fault waits for a good moment.
 *
 *   evidence-contents.c    what clients have written to each sector
 *   evidence-oracle.c      the promises
 *   evidence-exceptions.c  where they do not hold
 *   evidence-status.c      what the status and the events say of the disks
 *   evidence-disks.c       the disks, and what goes wrong with them
 *   evidence-clients.c     those who read and write
 *   evidence-user.c        the commands of the user
 *   evidence-history.c     one history: starts, crashes, the end
 *   test-evidence.c        which ones
 */

#ifndef DMIO_SIM_EVIDENCE_H
#define DMIO_SIM_EVIDENCE_H

#include "base/clock.h"
#include "sim.h"
#include "volume/volume.h"

#define SECTOR DM_IO_SECTOR_SIZE
#define BLOCK_SECTORS 8 /* of a block that has a checksum */
#define CHUNK_BLOCKS (DM_LOG_MIN_CHUNK / BLOCK_SECTORS)
#define MAX_CHUNKS 5
#define MAX_BLOCKS (MAX_CHUNKS * CHUNK_BLOCKS)
#define MAX_SECTORS (MAX_BLOCKS * BLOCK_SECTORS)
#define MAX_DISKS 7
#define ALL_CHUNKS (~0U)

/* What is counted.  test-evidence.c has the names. */
enum evidence_event {
  EV_ROT,
  EV_ROT_ALL,
  EV_ROT_RECENT,
  EV_ROT_DEGRADED,
  EV_ROT_BETWEEN_CRASHES,
  EV_LOST_WRITE,
  EV_MISREAD,
  EV_PARTIAL_WRITE,
  EV_KILL,
  EV_POWER_CUT,
  EV_LOG_TORN,
  EV_STOP,
  EV_LOSS,
  EV_AWAY,
  EV_LEG_ERRORS,
  EV_DEAD,
  EV_DEGRADED,
  EV_RETURN,
  EV_TOUCH,
  EV_FAIL,
  EV_ADD,
  EV_REMOVE,
  EV_REPLACE,
  EV_SCRUB,
  EV_SUMS_FULL,
  EV_ALL_SUMS_FULL,
  EV_SUMS_GARBLED,
  EV_ON_DEGRADED,
  EV_OFF,
  EV_SERVED_RIGHT,
  EV_SERVED_FROM_BEHIND,
  EV_REFUSED_READ,
  EV_MAJORITY_KEPT,
  EV_COMPARED,
  EV_EXCEPT_UNFLUSHED,
  EV_EXCEPT_POWER_CUT,
  EV_EXCEPT_NO_CHECKSUM,
  EV_EXCEPT_NOT_READ,
  EV_EXCEPT_SUMS_UNREAD,
  EV_EXCEPT_JOURNAL,
  EV_EXCEPT_NO_LOG,
  EV_EXCEPT_START,
  EVIDENCE_EVENTS
};
extern const char *const evidence_event_names[EVIDENCE_EVENTS];

/* A disk has a leg, or a copy of the log with its checksums, or both.  They fail together. */
struct disk {
  struct sim_device *leg, *log, *sums; /* or NULL */

  /* What goes wrong with it. */
  bool dead;                 /* until somebody brings it back */
  uint64_t trouble_until;    /* sim_now: it is away or full */
  uint64_t unreadable_until; /* likewise: its checksums cannot be read */
  bool garbled;              /* its checksums, and no scrub has passed since */
  bool misread[MAX_BLOCKS];
  bool loses_write[MAX_SECTORS];

  /* What the user knows of it. */
  bool named;             /* its leg may be one of the volume */
  bool joining, leaving;  /* a command is under way that adds it, or takes it out */
  bool retiring;          /* another leg is to replace it */
  bool is_new;            /* added, and not in sync yet */
  bool touched;           /* and not in sync again yet */
  bool in_sync;           /* for certain */
  uint32_t in_sync_since; /* tick */
  uint32_t used_since;    /* tick from which its leg is open, reachable and not failed; or 0 */
  bool current;           /* its copies of the log and of the checksums are, for certain */
  bool log_in_use;        /* perhaps */
  bool must_compare;   /* its leg can be read past its cache, and no flush of it is in question */
  unsigned int missed; /* chunks in which its leg may be behind */
};

struct history {
  uint32_t blocks;
  uint32_t hot[4];   /* blocks at which most things happen */
  unsigned int pace; /* 0: no long pauses */
  bool beside;       /* no log=: the copies are beside the legs */
  bool plain;        /* it never has checksums */
  bool integrity;    /* the user wants them now */
  bool lied;         /* some disk has */
  bool troubled;     /* since the start, a disk was away or full */
  bool starting;     /* a start may have changed the states of legs, and no status has shown them */
  bool refusing;     /* writes, says the status or an event */
  bool was_degraded; /* some start went without a copy of the log */
  unsigned int garblings; /* of copies of the checksums */
  uint32_t log_since;     /* tick from which some copy of the log can be written; or 0 */
  unsigned int n_disks;
  struct disk disks[MAX_DISKS];
  struct volume *volume; /* NULL unless it is served */
};
extern struct history history;

/* NOLINTBEGIN(bugprone-macro-parentheses) */
#define FOR_EACH_DISK(d)                                                                           \
  for (struct disk *d = history.disks; d < history.disks + history.n_disks; d++)
/* NOLINTEND(bugprone-macro-parentheses) */

static inline unsigned int
chunk_bit (uint32_t block)
{
  return 1U << block / CHUNK_BLOCKS;
}

static inline const sim_value *
leg_block (const struct disk *d, uint32_t block)
{
  return d->leg->cached + block * BLOCK_SECTORS;
}

/* A request of a client. */
struct request {
  uint32_t sector, count;
  sim_value value; /* of a write */
  uint32_t begun;  /* tick */
};

/* NOLINTBEGIN(bugprone-macro-parentheses) */
#define FOR_EACH_BLOCK(b, request)                                                                 \
  for (uint32_t b = (request)->sector / BLOCK_SECTORS;                                             \
       b * BLOCK_SECTORS < (request)->sector + (request)->count; b++)
/* NOLINTEND(bugprone-macro-parentheses) */

/*----------------------------------------------------------------------
 * evidence-contents.c
 */

/* Counts up from 1, to tell which came first. */
extern uint32_t tick (void);

/* For another history: sector S has FIRST[S]. */
extern void contents_init (const sim_value *first);
/* Writes in flight may share a block, but no sector. */
extern bool contents_is_being_written (uint32_t sector, uint32_t count);
extern void contents_write_begin (const struct request *write);
/* A write of these sectors is sent to a leg. */
extern void contents_reach_leg (uint32_t sector, uint32_t count);
/* True if it has failed after that. */
extern bool contents_write_end (const struct request *write, bool ok, bool fua);
/* A flush that began at this tick has succeeded. */
extern void contents_flushed (uint32_t begun);
extern bool contents_is_flushed (uint32_t block);
/* What was not flushed may be gone.  CRASH: and writes in flight never end. */
extern void contents_lose (uint32_t block, bool crash);
/* A read has shown that the block has these values; they are not flushed by that. */
extern void contents_settle (uint32_t block, const sim_value *values);

/* May a read that began at this tick return VALUE? */
extern bool contents_allow (uint32_t sector, sim_value value, uint32_t begun);
/* May one that begins now return these values for the block? */
extern bool contents_match (uint32_t block, const sim_value *values);
/* Only one content of the block is right, and has been since that tick. */
extern bool contents_is_certain (uint32_t block, uint32_t since);
/* No write or loss has concerned it since then. */
extern bool contents_is_unchanged (uint32_t block, uint32_t since);

/*----------------------------------------------------------------------
 * evidence-oracle.c and evidence-exceptions.c
 */

extern void oracle_init (void);

extern void oracle_write_begin (struct request *write);
extern void oracle_write_end (const struct request *write, bool ok, bool fua);
extern void oracle_read_begin (struct request *read);
/* VALUES: one for each sector; NULL if it has failed. */
extern void oracle_read_end (const struct request *read, const sim_value *values);

/* The mirror sends a write to a leg; one sector of it arrives; and the leg has stored or lost it.
 */
extern void oracle_leg_request (const struct disk *d, uint32_t sector, uint32_t count);
extern void oracle_leg_write (const struct disk *d, uint32_t sector, sim_value value);
extern void oracle_leg_changed (const struct disk *d, uint32_t block);
/* The mirror reads a leg. */
extern void oracle_leg_read (const struct disk *d, uint32_t block);
/* A leg has changed the block by itself, or lost a write to it; or returns it wrong, once. */
extern void oracle_lie (const struct disk *d, uint32_t block);
extern void oracle_misread (const struct disk *d, uint32_t block);

/* A leg may miss writes from now on; a copy of the checksums may lose what is not flushed. */
extern void oracle_leg_leaves (struct disk *d);
extern void oracle_sums_shaken (void);
/* What the user knows of the disks has changed. */
extern void oracle_review (void);
/* The status has been read.  CALM: nothing is to be reconciled, and no disk is in trouble.  SUMMED:
 * no checksums are being taken.  COMPLETE: see status_look. */
extern void oracle_status (bool calm, bool summed, bool complete);

/* The mirror reports a loss; its process ends, perhaps with the power; it has stopped in order. */
extern void oracle_loss (void);
extern void oracle_crash (bool power);
extern void oracle_stop (void);
/* The first status of a start has so many chunks to reconcile. */
extern void oracle_start (unsigned int dirty);
/* degraded=yes stands in for a copy of the log. */
extern void oracle_log_missing (void);
/* No block need have a checksum; those that are written from now on get one if they are KEPT. */
extern void oracle_drop_sums (void);
extern void oracle_keep_sums (bool kept);

/* The block is in a chunk that was written lately. */
extern bool oracle_is_recent (uint32_t block);
/* Is there a block in which legs may differ, and which no checksum decides? */
extern bool oracle_has_undecided (void);
/* All legs are in sync, and a scrub has repaired what it can and listed the rest. */
extern void oracle_scrubbed (const struct damage_list *damage);

/*----------------------------------------------------------------------
 * evidence-status.c
 */

extern void status_notice (void *context, const struct notice *notice);
/* Read the status.  True if 'dmioctl wait' would return. */
extern bool status_look (void);
/* A fiber that does so after each event, while *ARG, a bool, is true. */
extern void *status_watch (void *arg);
/* Let it see that this is false. */
extern void status_wake (void);
/* Nothing is certain of the leg, or of the copies, on this disk until the status says so again. */
extern void status_doubt_leg (struct disk *d);
extern void status_doubt_copies (struct disk *d);
/* How often one of these two was called. */
extern unsigned int status_doubts (void);

/*----------------------------------------------------------------------
 * evidence-disks.c
 */

/* NULL if there can be no more. */
extern struct disk *disk_new (bool with_leg, bool with_log, bool remote);
/* One whose leg may be one of the volume. */
extern struct disk *disk_pick_leg (void);
extern uint32_t disk_pick_block (void);
/* Could the volume start without the dead disks and WITHOUT, and have all that was written? */
extern bool disks_suffice (const struct disk *without);
extern void disk_rot (void);
extern void disk_garble_sums (void);
extern void disk_die (void);
extern void disk_return (struct disk *d);
/* Somebody changes the time of a file that is not in use. */
extern void disk_touch (struct disk *d);
/* Before a start: it works, or is not there if it is dead. */
extern void disk_restart (struct disk *d);
/* One of all that can go wrong while the volume is served. */
extern void disk_strike (void);

/*----------------------------------------------------------------------
 * evidence-clients.c
 */

/* Between two acts. */
extern void client_pause (void);
/* A fiber. */
extern void *client_run (void *unused);
extern void client_read_all (void);

/*----------------------------------------------------------------------
 * evidence-user.c
 */

/* One of all that the user does while the volume is served. */
extern void user_act (void);
/* 'dmioctl wait', for at most so many seconds.  False if they have passed. */
extern bool user_wait (unsigned int seconds);
/* Nothing goes wrong any more: the user makes the volume whole, and scrubs it. */
extern void user_mend_all (void);

#endif /* DMIO_SIM_EVIDENCE_H */
