/* dmio
 * Copyright the dmio authors
 * SPDX-License-Identifier: BSD-3-Clause
 */

/* Internals of the checksums, shared by their files.  From the bottom up:
 *
 * sum-format.c     encodes and decodes
 * sum-io.c         reads and writes copies, and notes those that fail
 * sum-directory.c  which pages of the table are stored, and which are zero
 * sum-room.c       room in a file system that is full
 * sum-cache.c      pages of the table in memory
 * sum-journal.c    changes that the tables of the copies may not have yet
 * sum-entries.c    gets and sets checksums
 * sum-sync.c       makes the tables durable; headers and tokens
 * sum-digests.c    which pages a copy that returns has already
 * sum-copies.c     opens copies, and fills new ones
 * sum-write.c      writes and flushes of the volume
 * sum-verify.c     the scrub of the copies
 * sum-upgrade.c    version 1 becomes version 2
 * sum-load.c       what a start believes
 * sum-start.c      the start and the end; on and off; growth
 *
 * Locks, in this order: tending, lock, and the log's own.  Functions here are called and return
 * with lock; "I/O" in a comment means that they release it meanwhile.  A client takes tending only
 * if a copy has failed, or the journal or the cache is full.  Who has it gives up requests to a
 * copy that goes out of use, so that a disk which hangs can be failed.
 */

#ifndef DMIO_SUM_PRIVATE_H
#define DMIO_SUM_PRIVATE_H

#include <pthread.h>

#include <glib.h>

#include "dm-sum/sum-format.h"

#define SUM_MAX_COPIES DM_IO_MAX_REGIONS

/* NOLINTBEGIN(bugprone-macro-parentheses): I is declared here */
#define FOR_EACH_COPY(i, set)                                                                      \
  for (unsigned long i##_left = (set), i = 0;                                                      \
       i##_left != 0 && ((i) = __builtin_ctzl (i##_left), 1); i##_left &= i##_left - 1)
/* NOLINTEND(bugprone-macro-parentheses) */

struct sum_page {
  uint64_t index;
  bool cached;       /* it is in the table; else it is free, unless it is being read */
  bool reading;      /* the thread that does that owns the rest */
  bool used;         /* lately: it is not the next to be replaced */
  bool dirty;        /* it has to be written */
  bool unsynced;     /* it has been, but not durably: so it stays in memory */
  bool is_new;       /* no sync has stored it yet */
  bool unstored;     /* it is new, and has found no room: so it stays in memory */
  uint64_t sequence; /* the highest of its records on any copy */
  uint64_t stored;   /* a hash of the rest as all copies have it; 0: some may have another */
  uint64_t values[SUM_PER_PAGE];
  uint8_t trust[SUM_PER_PAGE];
};

struct sum_copy {
  const char *place;       /* of its copy of the log, the log's own string */
  struct io_region region; /* bdev NULL: it is not open */
  uint64_t base, cache;    /* see struct sum_header */
  unsigned int users;      /* requests to it, and threads that open or close it */
  uint64_t retry_at;       /* clock_now: it is not opened again before that */
  bool closing;            /* by a thread that need not have tending */
  bool held_open;          /* it is not used, but open: see bdev_is_locked_out */
  bool impossible;         /* the store can have none for this place */
  bool displaced;          /* its file was deleted, replaced or truncated */
  bool unflushed;          /* a change without FUA has ended since its last flush began */
  bool told;               /* that it has failed; it has not been up to date since */
  bool told_damage;        /* that it is damaged; it has not been repaired since */

  bool journal_busy;        /* a thread is writing its journal */
  uint64_t journal_version; /* that it has; */
  uint64_t journal_at;      /* and the record from which on it lacks something */
};

/* A position is 64 times the number of a record, counted from the start of the run, plus a word. */
struct sum_journal {
  unsigned char *ring; /* the records before that of head, as they are stored */
  uint64_t pages, seed;
  uint64_t open[SUM_WORDS]; /* the record of head */
  uint64_t tail, head;
  uint64_t version; /* counts changes of what is to be stored */
  bool live;        /* the headers are of this run, so it may be stored */
  bool overflowed;  /* a change has found no room */

  uint64_t durable;   /* all copies have flushed it up to here */
  uint64_t flushed;   /* the legs have flushed all writes that had ended here */
  uint64_t forced_at; /* the tail has passed writes, up to here, that were not flushed; */
  uint64_t forced, forced_flushed; /* how often; and how often before the last flush of the legs */
  uint64_t changes, durable_changes; /* of those that a flush has to cover: all, and durable ones */
  GQueue writes;                     /* that are in flight, the oldest first */
};

struct dm_sum {
  struct dm_log *log;
  struct dm_sum_store store;
  uint64_t chunk; /* blocks */

  /* One thread at a time opens copies, writes their tables or headers, or turns checksums on or
   * off.  It owns the next six.
   */
  pthread_mutex_t maintenance;
  uint64_t cursor;           /* the next page for the copy that is being filled */
  struct sum_digests *found; /* of pages that it has already; or NULL */
  uint64_t token, token_before;
  uint64_t idle_head;       /* of the journal, at the last sync or sum_maintain */
  struct sum_header header; /* of the last sync, but for the tokens */

  pthread_mutex_t lock; /* owns the rest; never held over I/O */
  pthread_cond_t idle;  /* a page or a journal is no longer busy, or a copy has failed */
  uint64_t ticket;      /* atomic to read: see dm_sum_ticket */
  uint64_t blocks;      /* of the volume; changed also under tending */
  uint64_t id, filled, run, weak_below, earlier_below; /* see struct sum_header */
  uint64_t sequence;                                   /* of the records that this sync writes */
  bool on;                                             /* atomic to read */
  bool crowded;                                        /* atomic: see dm_sum_wants_maintenance */
  bool alone, exact;                                   /* see dm_sum_note_alone, dm_sum_is_exact */
  bool upgraded, limited; /* by this start: from version 1; to less trust */
  bool none_stale;        /* see dm_sum_none_was_stale */
  bool token_is_stale;    /* one of the lapses was of a copy, not only of the room in the journal */
  bool was_kept;          /* see dm_sum_was_kept; does not change after the start */
  bool weakened;          /* by sum_weaken_dirty, in chunks that may still lack checksums */

  struct sum_copy copies[SUM_MAX_COPIES];
  unsigned long written;  /* those in current, and at most one that is being filled */
  unsigned long current;  /* copies that had all pages at the last sync */
  unsigned long failing;  /* of these, those that have missed something since.  They are dropped
                           * when a sync has succeeded on another copy (E5). */
  unsigned long headless; /* of those in current, one that has no header yet */
  unsigned long opening;  /* copies that are open, and may be about to be used */
  unsigned long lead;     /* the one of them whose journal each write enters first */
  /* How often copies that have the token may have missed something, and for how many of these a
   * sync has made up.  Writes wait while they differ.
   */
  uint64_t lapses, lapses_mended;
  uint64_t retry_at;  /* clock_now: the next try while all copies are failing */
  uint64_t synced_at; /* clock_now: when the last sync began */
  struct sum_transfer *given_up;
  struct sum_journal journal;

  /* A bit for each chunk: its checksums may seem sure, and are not.  They are marked before any of
   * them is used, and before the chunk becomes clean.
   */
  uint64_t *doubtful;
  uint64_t num_doubtful;
  GArray *suspects;         /* which blocks of them: see sum-suspects.c */
  bool suspects_are_recent; /* they are the recent set of the start */
  bool defers;       /* chunks that are not reconciled are settled only when they have to be */
  bool settling;     /* a thread is marking some */
  uint64_t *lacking; /* a bit for each chunk: see dm_sum_next_lacking */
  uint64_t num_lacking;
  uint64_t lacks;     /* how often one was set */
  GHashTable *before; /* see struct dm_sum_entry; by block */

  uint64_t *directory;    /* an enum sum_listing for each page */
  uint8_t *group_changed; /* for each of its pages: it has to be written */

  GPtrArray *pages;                   /* more than max_pages only while all have to be written */
  unsigned int max_pages;             /* does not change */
  unsigned int hand;                  /* where the search for one to replace goes on */
  unsigned int held;                  /* so many, from the first on, are dirty or unsynced */
  unsigned int num_dirty;             /* pages that are dirty */
  bool told_lost;                     /* since all were last filled in */
  bool repairs;                       /* some are so since a copy is damaged */
  uint64_t unread_since, unread_last; /* clock_now: reads of pages have kept failing */
  GHashTable *table;                  /* pages that are cached, by their index */
  /* Changes of pages that could not be read, as dirty pages, by their index.  Where one has no
   * value, its trust is the most that the stored checksum keeps.
   */
  GHashTable *pending;

  /* See sum-room.c. */
  GQueue reservations;
  uint64_t reserved;      /* pages that dm_sum_reserve_some has dealt with */
  uint64_t unstored_from; /* no block before it has been unstored since all had room */
  unsigned int num_unstored;
  bool lacks_room;            /* one that is needed has found none twice */
  bool has_dropped;           /* some such pages were forgotten */
  uint64_t unstored_retry_at; /* clock_now */
};

static inline unsigned long
sum_usable (const struct dm_sum *s)
{
  return s->current & ~s->failing;
}

static inline bool
sum_is_ready (const struct dm_sum *s)
{
  return s->lapses == s->lapses_mended;
}

static inline void
sum_void_tickets (struct dm_sum *s)
{
  __atomic_add_fetch (&s->ticket, 1, __ATOMIC_RELEASE);
}

static inline void
sum_lock_both (struct dm_sum *s)
{
  pthread_mutex_lock (&s->maintenance);
  pthread_mutex_lock (&s->lock);
}

static inline void
sum_unlock_both (struct dm_sum *s)
{
  pthread_mutex_unlock (&s->lock);
  pthread_mutex_unlock (&s->maintenance);
}

/* Release the lock for I/O to a copy, which is not closed meanwhile; and take the lock again. */
static inline void
sum_begin_use (struct dm_sum *s, struct sum_copy *c)
{
  c->users++;
  pthread_mutex_unlock (&s->lock);
}

static inline void
sum_end_use (struct dm_sum *s, struct sum_copy *c)
{
  pthread_mutex_lock (&s->lock);
  c->users--;
}

/* How many of N blocks from FIRST on are in the same page. */
static inline unsigned int
sum_in_page (uint64_t first, uint64_t n)
{
  return MIN (n, SUM_PER_PAGE - first % SUM_PER_PAGE);
}

/*----------------------------------------------------------------------
 * sum-io.c.  Places are in pages from the base of a copy on, or SUM_HEADER.
 */

#define SUM_HEADER (UINT64_MAX / 2)

/* Never 0.  Needs no lock. */
extern uint64_t sum_random (void);
/* Take a page out of the table.  A thread that is reading it finds that out afterwards. */
extern void sum_uncache (struct dm_sum *s, struct sum_page *page);
/* A copy has missed something.  WHY is told, unless it is NULL. */
extern void sum_fail_copy (struct dm_sum *s, unsigned int copy, const char *why);
/* Stop using these copies.  Another has to be current, unless none of them is. */
extern void sum_drop_copies (struct dm_sum *s, unsigned long copies);
/* Part of a copy is not valid, and will be written again. */
extern void sum_report_damage (struct dm_sum *s, unsigned int copy);
/* Checksums from this block on are valid on no copy, and have to be taken from the legs. */
extern void sum_report_lost (struct dm_sum *s, uint64_t block);
/* Stop writing the copies whose copies of the log are not in use, and return those that stay as
 * they are the last.  The log there would not know that a chunk is dirty.
 */
extern unsigned long sum_follow_log (struct dm_sum *s);

/* N pages of a copy, on its device. */
extern struct io_region sum_locate (const struct sum_copy *c, uint64_t at, uint64_t n);
/* I/O, in this thread.  Returns 0 or an errno, positive; a copy that misses a change has failed. */
extern int sum_io (struct dm_sum *s, unsigned int copy, enum dm_io_op op, uint64_t at, uint64_t n,
                   void *data);

/* I/O.  The next read of these pages comes from the medium. */
extern void sum_drop_cache (struct dm_sum *s, unsigned int copy, uint64_t at, uint64_t n);

/* Requests that run at once, in other threads, on a buffer of so many PAGES.  sum_transfer_add
 * makes one for each of COPIES, of N pages from page FROM of the buffer on.  The last two do I/O.
 * sum_transfer_end frees it; by then each request has succeeded or its copy has failed.
 */
extern struct sum_transfer *sum_transfer_new (enum dm_io_op op, unsigned int flags, size_t pages);
extern unsigned char *sum_transfer_page (struct sum_transfer *t, size_t page);
extern void sum_transfer_add (struct dm_sum *s, struct sum_transfer *t, unsigned long copies,
                              uint64_t at, size_t from, size_t n);
/* Copies whose file system is full do not fail, but are added to *FULL by sum_transfer_end. */
extern void sum_transfer_excuse (struct sum_transfer *t, unsigned long *full);
/* I/O.  Wait for a flush that has begun, and free T.  Each request has then succeeded, or its copy
 * has failed.
 */
extern void sum_transfer_end (struct dm_sum *s, struct sum_transfer *t);
/* I/O.  Start the requests, and end them in the same way. */
extern void sum_transfer_run (struct dm_sum *s, struct sum_transfer *t);
/* I/O.  Begin to flush these copies. */
extern struct sum_transfer *sum_start_flush (struct dm_sum *s, unsigned long copies);
/* Free the transfers that were given up and have ended.  With WAIT, which does I/O, all. */
extern void sum_reap (struct dm_sum *s, bool wait);

/*----------------------------------------------------------------------
 * sum-directory.c
 */

static inline enum sum_listing
sum_listed (const struct dm_sum *s, uint64_t page)
{
  return sum_get_pair (s->directory, page);
}

extern void sum_list (struct dm_sum *s, uint64_t page, enum sum_listing listing);
/* How many of N pages from FIRST on have one of these LISTINGS, a set. */
extern uint64_t sum_count_listed (const struct dm_sum *s, uint64_t first, uint64_t n,
                                  unsigned int listings);
/* Make room for so many blocks, whose new pages are UNKNOWN.  False: no memory. */
extern bool sum_directory_resize (struct dm_sum *s, uint64_t blocks);
/* All of it has to be written; with FORGET, all pages become UNKNOWN first. */
extern void sum_directory_renew (struct dm_sum *s, bool forget);
/* I/O.  Read what the copies have for so many blocks; if they have LAPSED, no page is surely zero.
 * False if a part can be read on none.
 */
extern bool sum_directory_load (struct dm_sum *s, uint64_t blocks, bool lapsed);
/* What has changed, to be written by the second function, which does I/O and frees it. */
extern GArray *sum_directory_snapshot (struct dm_sum *s);
extern void sum_directory_write (struct dm_sum *s, GArray *snapshot);
/* Give a page another listing in that alone. */
extern void sum_directory_amend (struct dm_sum *s, GArray *snapshot, uint64_t page,
                                 enum sum_listing listing);

/*----------------------------------------------------------------------
 * sum-room.c
 */

/* I/O, with tending, for copies whose journal nobody writes.  The first two return false if there
 * is no room: for the directory of so many BLOCKS; for that and one page of the journal.
 * MAY_SHORTEN: the journal has no changes, and gets as many pages as there is room for.
 */
extern bool sum_reserve_directory (struct dm_sum *s, unsigned int copy, uint64_t blocks);
extern bool sum_reserve_least (struct dm_sum *s, unsigned int copy);
extern void sum_reserve_journal (struct dm_sum *s, unsigned long copies, bool may_shorten);
/* I/O.  Reserve the pages that a write is going to need, if there is room. */
extern void sum_reserve_run (struct dm_sum *s, const struct dm_sum_run *run);
/* I/O.  Until that cannot overwrite a page any more that is STORED now. */
extern void sum_await_reservations (struct dm_sum *s);
/* PAGE was written, but the copies in FULL had no room: they fail, or it is unstored. */
extern void sum_note_room (struct dm_sum *s, struct sum_page *page, unsigned long full);
/* Before a snapshot of the directory, with NULL; and with it, once the pages are written. */
extern void sum_relist_unstored (struct dm_sum *s, GArray *snapshot);
/* With tending, after a sync.  Forget unstored pages if they are too many; and have those taken
 * anew when there is room.
 */
extern void sum_limit_unstored (struct dm_sum *s);

/*----------------------------------------------------------------------
 * sum-cache.c.  A page that is returned stays until the lock is released.
 */

/* I/O.  A page that is STORED; NULL if no copy can be read.  If that goes on for a minute, its
 * checksums are given up.  If all copies were truncated that is at once, and it may be UNKNOWN
 * then.
 */
extern struct sum_page *sum_get_page (struct dm_sum *s, uint64_t index);
/* I/O.  Any page, which is STORED from now on.  If it cannot be read: with INSIST the result is
 * a page of pending, else NULL.  So it is if no copy is current.
 */
extern struct sum_page *sum_store_page (struct dm_sum *s, uint64_t index, bool insist);
/* It has to be written; with the second, unless it changes back before the next sync. */
extern void sum_set_dirty (struct dm_sum *s, struct sum_page *page);
extern void sum_set_changed (struct dm_sum *s, struct sum_page *page);
/* Encode a page for SUM_PAGE bytes at DATA. */
extern void sum_encode_page (const struct dm_sum *s, const struct sum_page *page,
                             unsigned char *data);
/* I/O, with tending.  Afterwards no change is pending that was before, unless no copy is usable. */
extern void sum_end_pending (struct dm_sum *s);
/* I/O, with tending.  Write all pages that are dirty; and then say whether they are durable. */
extern void sum_write_dirty (struct dm_sum *s);
extern void sum_end_writing (struct dm_sum *s, bool durable);
extern void sum_forget_pages (struct dm_sum *s);

/*----------------------------------------------------------------------
 * sum-journal.c
 */

/* A change of checksums.  With LIMIT the run has no values, and their trust is at most its own. */
struct sum_change {
  struct dm_sum_run run;
  bool limit;
  bool durable; /* the legs have it so */
  /* Only in a replay: the legs may not have it so; the tables have it already. */
  bool unflushed, synced;
};

/* Append a change.  If it does not fit, the first returns false; after the second, writes wait for
 * a sync.
 */
extern bool sum_journal_try (struct dm_sum *s, const struct sum_change *change);
extern void sum_journal_add (struct dm_sum *s, const struct sum_change *change);
/* How many of its records are in use, and how many there are room for. */
extern uint64_t sum_journal_used (const struct dm_sum *s, uint64_t tail);
extern uint64_t sum_journal_size (const struct dm_sum *s);
/* The position before which all writes that had begun have ended; and the legs have flushed them.
 */
extern uint64_t sum_journal_ended (const struct dm_sum *s);
extern uint64_t sum_journal_settled (const struct dm_sum *s);
/* Call APPLY for the changes from there on.  False if the journal does not have them all. */
extern bool sum_journal_unflushed (struct dm_sum *s,
                                   void (*apply) (struct dm_sum *s,
                                                  const struct sum_change *change));
/* I/O.  When it returns, COPIES have all that is appended now, not durably, or have failed.  With
 * HERE local ones are written in this thread, which is quicker, and cannot be given up.
 */
extern void sum_journal_write (struct dm_sum *s, unsigned long copies, bool here);
/* I/O.  Call APPLY for each change that the copies have from the tail of HEADER on.  KEPT: the
 * lead, if it has kept its cache.  Returns the trust that is left to checksums of dirty chunks.
 */
extern enum dm_sum_trust
sum_journal_replay (struct dm_sum *s, const struct sum_header *header, unsigned long kept,
                    void (*apply) (struct dm_sum *s, const struct sum_change *change));

/*----------------------------------------------------------------------
 * sum-entries.c
 */

/* I/O.  Make a change in memory, not in the journal.  If TICKET is void, what is set is not sure.
 */
extern void sum_apply (struct dm_sum *s, const struct sum_change *change, uint64_t ticket);
/* I/O.  The same in both. */
extern void sum_change (struct dm_sum *s, const struct sum_change *change, uint64_t ticket);
/* I/O.  Remember the checksums that the blocks of RUN have now: see struct dm_sum_entry. */
extern void sum_keep_before (struct dm_sum *s, const struct dm_sum_run *run);
/* I/O, at a start.  The checksums of dirty chunks may be older than flushed data. */
extern void sum_weaken_dirty (struct dm_sum *s);
/* At a start.  Those of the suspects in dirty chunks are not sure, nor those of the RECENT blocks
 * there, unless that is NULL.
 */
extern void sum_doubt_recent (struct dm_sum *s, const GArray *recent);
/* See dm_sum_doubt and sum_suspects_add. */
extern void sum_doubt_dirty (struct dm_sum *s, bool unflushed_only);
/* I/O.  Mark the checksums of some doubtful chunks.  False if there are none, or all can wait. */
extern bool sum_settle_some (struct dm_sum *s);
/* I/O.  The volume had so many blocks, and has s->blocks now. */
extern void sum_forget_beyond (struct dm_sum *s, uint64_t blocks);

/*----------------------------------------------------------------------
 * sum-suspects.c: the blocks whose writes the legs may have lost
 */

/* Chunks have become doubtful: add the blocks that the legs have not flushed; or all, unless
 * UNFLUSHED_ONLY is set and the journal knows them.
 */
extern void sum_suspects_add (struct dm_sum *s, bool unflushed_only);
/* Set *FIRST and *N to the next of them from *FIRST on and before END.  False if there are none. */
extern bool sum_suspects_next (const struct dm_sum *s, uint64_t *first, uint64_t *n, uint64_t end);
/* At a start: add the blocks of a change; and at last the RECENT ones, which may be NULL. */
extern void sum_suspects_add_change (struct dm_sum *s, const struct sum_change *change);
extern void sum_suspects_add_recent (struct dm_sum *s, const GArray *recent);
extern void sum_suspects_reset (struct dm_sum *s);
extern void sum_suspects_free (struct dm_sum *s);

/*----------------------------------------------------------------------
 * sum-sync.c.  With tending; I/O.  They return false if no copy has taken it.
 */

/* Only the pages and the directory. */
extern bool sum_sync_tables (struct dm_sum *s);
/* The headers, too, with a new token if NEW_TOKEN is set: the caller gives that to the log. */
extern bool sum_sync_headers (struct dm_sum *s, bool new_token);
/* All that, so that writes can go on unless another copy fails meanwhile. */
extern bool sum_sync (struct dm_sum *s);
/* It is time for a sync.  Needs no tending, and does no I/O. */
extern bool sum_is_crowded (const struct dm_sum *s);

/*----------------------------------------------------------------------
 * sum-digests.c.  With tending, for the copy that is being filled.
 */

/* I/O.  Does it still have the header of these checksums, of whatever age? */
extern bool sum_digests_begin (struct dm_sum *s, unsigned int copy);
/* I/O.  Ask it for the digest of this PAGE of the table, unless that is known or cannot be. */
extern void sum_digests_fetch (struct dm_sum *s, unsigned int copy, uint64_t page);
/* True if it surely has DATA there. */
extern bool sum_digests_match (const struct dm_sum *s, uint64_t page, const unsigned char *data);
extern void sum_digests_end (struct dm_sum *s);

/*----------------------------------------------------------------------
 * sum-copies.c.  I/O; with tending, but for the last two.
 */

/* The number of the copy for this place of the log, or -1 if there are too many. */
extern int sum_find_copy (struct dm_sum *s, const char *place);

/* Where the copy of the log beside C is now. */
static inline const char *
sum_place (const struct dm_sum *s, const struct sum_copy *c)
{
  const char *now = dm_log_place_now (s->log, c->place);

  return now != NULL ? now : c->place;
}
/* Open a copy if it is not open, and make it large enough for so many PAGES.  Returns what the
 * store does.
 */
extern int sum_open_copy (struct dm_sum *s, unsigned int copy, uint64_t pages, char **error);
/* See dm_sum_maintain. */
extern bool sum_maintain (struct dm_sum *s);
extern bool sum_close_unused (struct dm_sum *s);
/* Do what is needed so that a write can go on.  False if that is not possible now. */
extern bool sum_make_ready (struct dm_sum *s);
/* I/O.  These copies are not valid any more. */
extern void sum_erase_headers (struct dm_sum *s, unsigned long copies);

/*----------------------------------------------------------------------
 * sum-upgrade.c, sum-load.c.  With tending; I/O.  False with a message in *ERROR.
 */

/* COPIES, which are open, are up to date and of version 1, with this HEADER: give them tables of
 * this version, with no more trust than LIMIT, for the next sync to make valid.  Then the second
 * function frees the old ones.  False without a message if they are lost for want of room.
 */
extern bool sum_upgrade (struct dm_sum *s, unsigned long copies, const struct sum_header *header,
                         enum dm_sum_trust limit, char **error);
extern void sum_end_upgrade (struct dm_sum *s);
/* See dm_sum_load; and dm_sum_start, which cannot fail, and sets s->token for the log. */
extern bool sum_load (struct dm_sum *s, const struct dm_sum_past *past, char **error);
extern void sum_begin_run (struct dm_sum *s);

#endif /* DMIO_SUM_PRIVATE_H */
