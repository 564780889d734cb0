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
 * sum-batch.c      the records of the journal that a copy lacks, for a batch
 * sum-journal.c    changes that the tables of the copies may not have yet
 * sum-leads.c      which copies get the journal before a leg is written
 * sum-replay.c     reads the journal
 * sum-entries.c    gets and sets checksums
 * sum-sync.c       makes the tables durable; headers and tokens
 * sum-digests.c    which pages a copy that returns has already
 * sum-copies.c     opens copies, and fills new ones
 * sum-flush.c      flushes of the volume
 * sum-write.c      writes of the volume
 * sum-verify.c     the scrub of the copies
 * sum-memory.c     the journal in the memory of the host
 * sum-upgrade.c    version 1 becomes version 2
 * sum-load.c       what a start believes
 * sum-start.c      the start and the end; on and off; growth
 *
 * Locks, in this order: maintenance, lock, and the log's own.  Functions here are called and return
 * with lock; "I/O" in a comment means that they release it meanwhile.  A client takes maintenance
 * only if a copy has failed, or the journal or the cache is full.  Its holder abandons requests to
 * a copy that goes out of use, so that a disk which hangs can be failed.
 */

#ifndef DMIO_SUM_PRIVATE_H
#define DMIO_SUM_PRIVATE_H

#include <pthread.h>

#include <glib.h>

#include "dm-sum/sum-format.h"

#define SUM_MAX_COPIES DM_IO_MAX_REGIONS
#define SUM_TRUNCATED "their file was truncated while it was in use"

/* NOLINTBEGIN(bugprone-macro-parentheses): I is declared here */
#define FOR_EACH_COPY(i, set)                                                                      \
  for (unsigned long i##_left = (set), i = 0;                                                      \
       i##_left != 0 && ((i) = __builtin_ctzl (i##_left), 1); i##_left &= i##_left - 1)
/* NOLINTEND(bugprone-macro-parentheses) */

struct sum_page {
  uint64_t index;
  bool cached;       /* it is in the table; else it is free, unless it is being read */
  bool reading;      /* the reading thread owns the other fields */
  bool used;         /* lately: it is not the next to be replaced */
  bool dirty;        /* it has to be written */
  bool unsynced;     /* it was written, but is not durable: so it stays in memory */
  bool is_new;       /* no sync has stored it yet */
  bool unstored;     /* it is new, and has found no room: so it stays in memory */
  uint64_t sequence; /* the highest of its records on any copy */
  uint64_t stored;   /* a hash of the contents that all copies have; 0: they may differ */
  uint64_t values[SUM_PER_PAGE];
  uint8_t trust[SUM_PER_PAGE];
};

struct sum_copy {
  const char *location;    /* of its copy of the log, the log's own string */
  struct io_region region; /* bdev NULL: it is not open */
  uint64_t base, cache;    /* see struct sum_header */
  unsigned int users;      /* requests to it, and threads that open or close it */
  uint64_t retry_at;       /* clock_now: it is not opened again before that */
  bool closing;            /* by a thread that need not hold maintenance */
  bool held_open;          /* it is not used, but open: see bdev_is_locked_out */
  bool impossible;         /* the store can have no copy at this location */
  bool displaced;          /* its file was deleted, replaced or truncated */
  bool unflushed;          /* a change without FUA has ended since its last flush began */
  bool reported;           /* its failure was reported, and it has not been up to date since */
  bool only_fenced;        /* that report was of a higher term, and of no fault */
  bool reported_damage;    /* its damage was reported, and no scrub has begun since (H4) */

  /* Hashes of the header that it was last known to have, and of the last that was sent to it. */
  uint64_t known_header, sent_header;
  bool unproven;         /* it was opened again, and is not read until it has shown one of these */
  bool has_duplicate;    /* there is room for the duplicate of its header */
  bool has_long_journal; /* but its header still gives that page to the journal */

  bool journal_busy;        /* a thread is writing its journal */
  uint64_t journal_version; /* the version of the journal that it has */
  uint64_t journal_at;      /* the first record of which it lacks something */
  uint64_t journal_end;     /* batches have given it whole pages up to this record */
  uint64_t leg;             /* if it is the lead of one leg: the bdev_replica of that; else 0 */
};

/* A position is 64 times the number of a record, counted from the start of the run, plus a word. */
struct sum_journal {
  unsigned char *ring; /* the records before that of head, as they are stored */
  uint64_t pages, seed;
  uint64_t open[SUM_WORDS]; /* the record of head */
  uint64_t tail, head;
  uint64_t version; /* counts changes of what is to be stored */
  uint64_t missed;  /* the latest version with a write that has ended, and that a lead has missed */
  uint64_t made_up; /* all leads have this version, or are durably outdated */
  uint64_t batches; /* counts those that were made: it is their version */
  bool live;        /* the headers are of this run, so it may be stored */
  bool overflowed;  /* a change has found no room */

  uint64_t durable;                  /* all copies have flushed it up to here */
  uint64_t flushed;                  /* the legs have flushed all writes that had ended here */
  uint64_t forced_at;                /* the tail has passed unflushed writes up to here */
  uint64_t forced, forced_flushed;   /* how often; and how often before the legs' last flush */
  uint64_t changes, durable_changes; /* that a flush has to cover: all, and the durable ones */
  GQueue writes;                     /* that are in flight, the oldest first */
};

/* NOLINTNEXTLINE(clang-analyzer-optin.performance.Padding): one for each volume */
struct dm_sum {
  struct dm_log *log;
  struct dm_sum_store store;
  uint64_t chunk; /* blocks */

  /* One thread at a time opens copies, writes their tables or headers, or turns checksums on or
   * off.  It owns the next six.
   */
  pthread_mutex_t maintenance;
  uint64_t cursor;           /* the next page for the copy that is being filled */
  struct sum_digests *found; /* digests of the pages that it has already; or NULL */
  uint64_t token, token_before;
  uint64_t idle_head;       /* of the journal, at the last sync or sum_maintain */
  struct sum_header header; /* of the last sync, but for the tokens */

  pthread_mutex_t lock; /* owns the rest; never held over I/O */
  pthread_cond_t idle;  /* a page or a journal is no longer busy, or a copy has failed */
  uint64_t ticket;      /* atomic to read: see dm_sum_ticket */
  uint64_t blocks;      /* of the volume; changed under both locks */
  uint64_t id, filled, run, weak_below, earlier_below; /* see struct sum_header */
  uint64_t sequence;                                   /* of the records that this sync writes */
  bool on;                                             /* atomic to read */
  bool crowded;                                        /* atomic: see dm_sum_wants_maintenance */
  bool alone, exact;                                   /* see dm_sum_note_alone, dm_sum_is_exact */
  bool upgraded, limited; /* by this start: from version 1; to less trust */
  bool zeroes_lapsed;     /* during the start: pages that are listed as zero are at most weak */
  bool none_stale;        /* see dm_sum_none_was_stale */
  bool token_is_stale;    /* a lapse was of a copy, not only of room in the journal */
  bool was_kept;          /* see dm_sum_was_kept; does not change after the start */
  bool relies_on_legs; /* the start has trusted the journal only for the legs that it was told of */
  bool has_headers;    /* this process has written them */
  bool proving;        /* a copy that has failed is being asked for its header: readers wait */
  bool weakened;       /* by sum_weaken_dirty, in chunks that may still lack checksums */

  struct sum_copy copies[SUM_MAX_COPIES];
  unsigned long written;  /* those in current, and at most one that is being filled */
  unsigned long current;  /* copies that had all pages at the last sync */
  unsigned long failing;  /* of these, those that have missed something since.  They are dropped
                           * when a sync has succeeded on another copy (E5). */
  unsigned long headless; /* of those in current, one that has no header yet */
  unsigned long opening;  /* copies that are open, and may be about to be used */
  unsigned long lead;     /* current copies whose journals writes enter first: see sum-leads.c */
  unsigned long former_leads; /* they do so, too, until the headers have changed */
  bool has_pairs;             /* each lead is that of the leg beside it; else there is only one */
  bool are_leads_changing;    /* the headers may still name other leads */
  /* How often copies that have the token may have missed something, and for how many of these a
   * sync has made up.  Writes wait while they differ.
   */
  uint64_t lapses, lapses_repaired;
  uint64_t retry_at;    /* clock_now: the next try while all copies are failing */
  uint64_t synced_at;   /* clock_now: when the last sync began */
  unsigned int waiters; /* for maintenance, in sum_make_ready */
  struct sum_transfer *abandoned;
  struct sum_journal journal;
  struct sum_memory *memory; /* or NULL */

  /* A bit for each chunk whose checksums may seem sure in the table, and are not.  The chunk is
   * settled, by lowering their trust, before any of them is used, and before it becomes clean.
   */
  uint64_t *doubtful;
  uint64_t num_doubtful;
  GArray *suspects;         /* which blocks of them: see sum-suspects.c */
  bool suspects_are_recent; /* they are the recent set of the start */
  bool defers;       /* chunks that are not reconciled are settled only when they have to be */
  bool settling;     /* a thread is settling chunks */
  uint64_t *lacking; /* a bit for each chunk: see dm_sum_next_lacking */
  uint64_t num_lacking;
  uint64_t lacks;     /* how often a bit was set */
  GHashTable *before; /* see struct dm_sum_entry; by block */

  uint64_t *directory;    /* an enum sum_listing for each page */
  uint8_t *group_changed; /* for each page of the directory: it has to be written */

  GPtrArray *pages;                   /* more than max_pages only while all have to be written */
  unsigned int max_pages;             /* does not change */
  unsigned int hand;                  /* where the search for a page to replace goes on */
  unsigned int held;                  /* so many, from the first on, are dirty or unsynced */
  unsigned int num_dirty;             /* pages that are dirty */
  bool reported_lost;                 /* a loss was reported since all were last filled in */
  bool repairs;                       /* a sync is due, since a copy is damaged */
  uint64_t unread_since, unread_last; /* clock_now: reads of pages have kept failing */
  uint64_t unread_page;               /* the first of those pages */
  bool others_were_read;              /* since then */
  GHashTable *table;                  /* pages that are cached, by their index */
  /* Changes to pages that could not be read, as dirty pages, by their index.  For a block without a
   * value, the trust is an upper limit for the stored checksum.
   */
  GHashTable *pending;

  /* See sum-room.c. */
  GQueue reservations;
  GHashTable *batches;    /* a set of the batches of pages that are reserved as a whole */
  uint64_t reserved;      /* pages that dm_sum_reserve_some has dealt with */
  uint64_t unstored_from; /* no block before it has been unstored since all had room */
  unsigned int num_unstored;
  bool lacks_room;            /* a page that is needed has twice found no room */
  bool is_short_of_space;     /* atomic: see dm_sum_set_short_of_space */
  bool has_dropped;           /* some unstored pages were forgotten */
  uint64_t unstored_retry_at; /* clock_now */
};

/* Records of the journal on their way to a copy. */
struct sum_batch {
  struct bdev_batch batch;
  unsigned int copy;
  uint64_t version, at, end; /* the copy's journal_ fields when it has got them */
  unsigned char records[];
};

/* The copy has got B.  It has had a user since B was made. */
static inline void
sum_note_stored (struct dm_sum *s, const struct sum_batch *b)
{
  struct sum_copy *c = &s->copies[b->copy];

  c->journal_version = MAX (c->journal_version, b->version);
  c->journal_at = MAX (c->journal_at, b->at);
  c->journal_end = MAX (c->journal_end, b->end);
}

static inline unsigned long
sum_usable (const struct dm_sum *s)
{
  return s->current & ~s->failing;
}

static inline bool
sum_is_lead_remote (const struct dm_sum *s)
{
  return s->lead != 0 && bdev_is_on_server (s->copies[__builtin_ctzl (s->lead)].region.bdev);
}

/* What stands for the cache of the disk that C is on, if a flush of any part covers it; or NULL. */
static inline const struct shared_flush *
sum_disk_of (const struct sum_copy *c)
{
  const struct block_device *whole = c->region.bdev->whole;

  return whole != NULL && bdev_flush_ticket (whole) != 0 ? whole->shared_flush : NULL;
}

static inline bool
sum_is_ready (const struct dm_sum *s)
{
  return s->lapses == s->lapses_repaired;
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

/* A start that was cut short has left records of a run that no header names.  So a start whose
 * checksums have LAPSED has a number of its own, above that of one that trusts them.
 */
static inline uint64_t
sum_next_run (uint64_t last, bool lapsed)
{
  return (last / 3 + 1) * 3 + (lapsed ? 2 : 0);
}

/* How many of N blocks from FIRST on are in the same page. */
static inline unsigned int
sum_in_page (uint64_t first, uint64_t n)
{
  return MIN (n, SUM_PER_PAGE - first % SUM_PER_PAGE);
}

/*----------------------------------------------------------------------
 * sum-io.c.  Positions are in pages from the base of a copy on, or SUM_HEADER.
 */

#define SUM_HEADER (UINT64_MAX / 2)

/* Never 0.  Needs no lock. */
extern uint64_t sum_random (void);
/* Take a page out of the table.  A thread that is reading it finds that out afterwards. */
extern void sum_uncache (struct dm_sum *s, struct sum_page *page);
/* A copy has missed a change.  WHY is reported, unless it is NULL. */
extern void sum_fail_copy (struct dm_sum *s, unsigned int copy, const char *why);
/* Stop using these copies.  If any of them is current, another copy has to be current, too. */
extern void sum_drop_copies (struct dm_sum *s, unsigned long copies);
/* Part of a copy is not valid, and will be written again.  A copy that is away is not blamed. */
extern void sum_report_damage (struct dm_sum *s, unsigned int copy);
/* Checksums from this block on are valid on no copy, and have to be taken from the legs. */
extern void sum_report_lost (struct dm_sum *s, uint64_t block);
/* Stop writing the copies whose copies of the log are not in use, since those would not know that a
 * chunk is dirty.  Returns such copies that stay because they are the last.
 */
extern unsigned long sum_follow_log (struct dm_sum *s);

/* N pages of a copy, on its device. */
extern struct io_region sum_locate (const struct sum_copy *c, uint64_t at, uint64_t n);
/* I/O, in this thread.  Returns 0 or an errno, positive; a copy that misses a change has failed.
 * A read is as salvage_read.
 */
extern int sum_io (struct dm_sum *s, unsigned int copy, enum dm_io_op op, uint64_t at, uint64_t n,
                   void *data);

/* The same for a write to all COPIES, which are windows, in one request. */
extern void sum_write_windows (struct dm_sum *s, unsigned long copies, uint64_t at, uint64_t n,
                               void *data);

/* I/O.  Read N pages into DATA as sum_io does, and those on servers at the same time.  Returns a
 * bit for each page that was read.
 */
#define SUM_MOST_SOURCES SUM_MAX_COPIES
struct sum_source {
  unsigned int copy;
  uint64_t at;
};
extern unsigned long sum_read_pages (struct dm_sum *s, const struct sum_source *sources,
                                     unsigned int n, unsigned char *data);

/* I/O.  Set PAGE to the header that the duplicate on the medium has.  False if there is none. */
extern bool sum_read_duplicate (struct dm_sum *s, unsigned int copy, unsigned char *page);

/* I/O.  True if this page, which could not be read, has a bad sector in a copy that answers. */
extern bool sum_is_bad_sector (struct dm_sum *s, unsigned int copy, uint64_t at);

/* I/O.  The next read of these pages comes from the medium. */
extern void sum_drop_cache (struct dm_sum *s, unsigned int copy, uint64_t at, uint64_t n);

/* A transfer is a set of requests that run at once, in other threads, on a buffer of so many PAGES.
 * sum_transfer_add adds a request for each of COPIES, of N pages from page FROM of the buffer on.
 */
extern struct sum_transfer *sum_transfer_new (enum dm_io_op op, unsigned int flags, size_t pages);
extern unsigned char *sum_transfer_page (struct sum_transfer *t, size_t page);
extern void sum_transfer_add (struct dm_sum *s, struct sum_transfer *t, unsigned long copies,
                              uint64_t at, size_t from, size_t n);
/* Add a request without data for the copy of BATCH, which takes that along.  T frees it. */
extern void sum_transfer_add_batch (struct dm_sum *s, struct sum_transfer *t,
                                    struct sum_batch *batch);
/* The copies of T are also compared with COPIES, which have done the same by other means in NSEC.
 */
extern void sum_transfer_compare (struct sum_transfer *t, unsigned long copies, uint64_t nsec);
/* Copies whose file system is full do not fail, but are added to *FULL by sum_transfer_end. */
extern void sum_transfer_excuse (struct sum_transfer *t, unsigned long *full);
/* I/O.  Wait for a flush that has begun, and free T.  Each request has then succeeded, or its copy
 * has failed.
 */
extern void sum_transfer_end (struct dm_sum *s, struct sum_transfer *t);
/* I/O.  Start the requests, and end them in the same way. */
extern void sum_transfer_run (struct dm_sum *s, struct sum_transfer *t);
/* I/O.  Those of COPIES that have a valid header, but not the one that they were last given. */
extern unsigned long sum_find_rolled_back (struct dm_sum *s, unsigned long copies);
/* I/O.  Begin to flush these copies; the second adds them to T, which has flushes with batches. */
extern struct sum_transfer *sum_start_flush (struct dm_sum *s, unsigned long copies);
extern void sum_start_flush_with (struct dm_sum *s, struct sum_transfer *t, unsigned long copies);
/* Free the abandoned transfers that have ended.  With WAIT, which does I/O, free all. */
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
/* The whole directory has to be written.  With FORGET, all pages become UNKNOWN first. */
extern void sum_directory_renew (struct dm_sum *s, bool forget);

/* A stored page that these copies do not list, since they failed during the last sync. */
struct sum_missed {
  uint64_t page;
  unsigned long copies;
};

/* I/O.  Read the directory for so many blocks, and add to MISSED, an array of struct sum_missed.
 * False if a part can be read on no copy.
 */
extern bool sum_directory_load (struct dm_sum *s, uint64_t blocks, GArray *missed);
/* The pages that are listed as zero become unknown, since no listing is weak. */
extern void sum_directory_forget_zeroes (struct dm_sum *s);
/* Take a snapshot of the changed pages.  The second function writes it (I/O), and frees it. */
extern GArray *sum_directory_snapshot (struct dm_sum *s);
extern void sum_directory_write (struct dm_sum *s, GArray *snapshot);
/* Give a page another listing in the snapshot alone. */
extern void sum_directory_amend (struct dm_sum *s, GArray *snapshot, uint64_t page,
                                 enum sum_listing listing);

/*----------------------------------------------------------------------
 * sum-room.c
 */

/* I/O, with maintenance, for copies whose journal nobody writes.  Reserve room for the directory of
 * so many BLOCKS; for the directory and one page of the journal; and for the journal.  The first
 * two return false if there is none.  MAY_SHORTEN: the journal has no changes, and may be cut to
 * the room that there is.
 */
extern bool sum_reserve_directory (struct dm_sum *s, unsigned int copy, uint64_t blocks);
extern bool sum_reserve_least (struct dm_sum *s, unsigned int copy);
extern void sum_reserve_journal (struct dm_sum *s, unsigned long copies, bool may_shorten);
/* I/O, before the copy gets a new token.  Without room, it keeps no duplicate of its header. */
extern void sum_reserve_duplicate (struct dm_sum *s, unsigned int copy);
/* I/O.  Reserve the pages that a write is going to need, if there is room. */
extern void sum_reserve_run (struct dm_sum *s, const struct dm_sum_run *run);
/* There is a new copy, or the volume has grown. */
extern void sum_forget_reservations (struct dm_sum *s);
/* I/O.  Wait until no reservation can overwrite a page that is STORED now. */
extern void sum_await_reservations (struct dm_sum *s);
/* PAGE was written, but the copies in FULL had no room: they fail, or the page becomes unstored. */
extern void sum_note_room (struct dm_sum *s, struct sum_page *page, unsigned long full);
/* Call this with NULL before a snapshot of the directory, and with the snapshot once the pages are
 * written.
 */
extern void sum_relist_unstored (struct dm_sum *s, GArray *snapshot);
/* With maintenance, after a sync.  Forget unstored pages if they are too many, and have their
 * checksums computed again when there is room.
 */
extern void sum_limit_unstored (struct dm_sum *s);

/*----------------------------------------------------------------------
 * sum-cache.c.  A page that is returned stays until the lock is released.
 */

/* I/O.  Returns a page that is STORED; NULL if no copy can be read.  If that lasts for a minute,
 * its checksums are discarded.  If all copies were truncated they are at once, and the page may be
 * UNKNOWN then.
 */
extern struct sum_page *sum_get_page (struct dm_sum *s, uint64_t index);
/* I/O, at a start.  Read a page that is not cached, so that the next sync gives it to the copies
 * that have MISSED it.  What they have in its place is no damage.
 */
extern void sum_read_missed (struct dm_sum *s, const struct sum_missed *missed);
/* I/O.  Returns any page, which is STORED from now on.  If it cannot be read, the result is a page
 * of s->pending with INSIST, and else NULL.  It is also NULL if no copy is current.
 */
extern struct sum_page *sum_store_page (struct dm_sum *s, uint64_t index, bool insist);
/* The page has to be written; after sum_set_changed only if it still differs at the next sync. */
extern void sum_set_dirty (struct dm_sum *s, struct sum_page *page);
extern void sum_set_changed (struct dm_sum *s, struct sum_page *page);
/* Encode a page for SUM_PAGE bytes at DATA. */
extern void sum_encode_page (const struct dm_sum *s, const struct sum_page *page,
                             unsigned char *data);
/* I/O, with maintenance.  Apply the changes that are pending, unless no copy is usable. */
extern void sum_end_pending (struct dm_sum *s);
/* I/O, with maintenance.  Write all dirty pages; afterwards, say whether they are durable. */
extern void sum_write_dirty (struct dm_sum *s);
extern void sum_end_writing (struct dm_sum *s, bool durable);
extern void sum_forget_pages (struct dm_sum *s);
/* No copy has the table any more: the cached pages have to be written, and the others are lost. */
extern void sum_keep_only_cached (struct dm_sum *s);

/*----------------------------------------------------------------------
 * sum-batch.c.  A copy whose server takes batches gets the journal in no other way.
 */

extern bool sum_takes_batches (const struct dm_sum *s, unsigned int copy);
/* True if it does, and one batch can have all that it lacks. */
extern bool sum_fits_batch (const struct dm_sum *s, unsigned int copy);
/* The next records that it lacks, to be freed with g_free.  The head has to be sealed. */
extern struct sum_batch *sum_batch_new (struct dm_sum *s, unsigned int copy);
/* Give a LEG the batch for this copy.  NULL if the copy's own connections would not be used. */
extern struct sum_batch *sum_batch_for_leg (struct dm_sum *s, unsigned int copy,
                                            struct dm_sum_legs *legs, unsigned int leg);
/* See dm_sum_end_batches. */
extern void sum_end_batches (struct dm_sum *s, struct dm_sum_legs *legs, unsigned long done);

/*----------------------------------------------------------------------
 * sum-journal.c
 */

/* A change of checksums.  With LIMIT the run has no values, and only limits the trust of its
 * blocks.
 */
struct sum_change {
  struct dm_sum_run run;
  bool limit;
  bool durable; /* the data is durable on the legs */
  /* Only in a replay: the legs may have lost the data; the tables have the change already. */
  bool unflushed, synced;
};

/* Append a change.  If it does not fit, the first returns false; after the second, writes wait for
 * a sync.
 */
extern bool sum_journal_try (struct dm_sum *s, const struct sum_change *change);
extern void sum_journal_add (struct dm_sum *s, const struct sum_change *change);
/* How many records of the journal are in use, and how many it has room for. */
extern uint64_t sum_journal_used (const struct dm_sum *s, uint64_t tail);
extern uint64_t sum_journal_size (const struct dm_sum *s);
/* The position before which all writes have ended; and that before which they are also flushed. */
extern uint64_t sum_journal_ended (const struct dm_sum *s);
extern uint64_t sum_journal_settled (const struct dm_sum *s);
/* True if the journal has every write that the legs have not flushed. */
extern bool sum_journal_has_unflushed (const struct dm_sum *s);
/* True if the tables and the journal together leave no checksum in doubt. */
extern bool sum_journal_is_certain (const struct dm_sum *s);
/* I/O.  On return, COPIES have all that is appended now, not durably, or have failed.  With HERE,
 * local copies are written in this thread, which is quicker, but waits until their devices answer
 * or are abandoned.  Those on disks then share one request.
 */
extern void sum_journal_write (struct dm_sum *s, unsigned long copies, bool here);
/* Seal the head as open.  The second also stores the journal in the memory, if there is one. */
extern void sum_journal_seal (struct dm_sum *s);
extern void sum_journal_store (struct dm_sum *s);

/*----------------------------------------------------------------------
 * sum-leads.c
 */

/* With maintenance.  A sync chooses the leads, gives them the journal, names them in the header of
 * each copy, and says when it has written those.
 */
extern void sum_leads_choose (struct dm_sum *s);
extern void sum_leads_name (const struct dm_sum *s, unsigned int copy, struct sum_header *header);
extern void sum_leads_were_named (struct dm_sum *s);
/* True if a sync would choose other pairs. */
extern bool sum_leads_are_outdated (struct dm_sum *s);

/* The lead of the leg on BDEV alone, or -1. */
extern int sum_lead_of (const struct dm_sum *s, const struct block_device *bdev);
/* I/O.  As sum_journal_write, for the memory if that leads, else for the leads of LEGS; of all legs
 * if that is NULL.
 */
extern void sum_leads_write (struct dm_sum *s, const struct dm_sum_legs *legs, bool here);
/* In its place, give each of LEGS a batch.  False if that is not possible for all. */
extern bool sum_leads_batch (struct dm_sum *s, struct dm_sum_legs *legs);
/* A write has ended whose entry is in this VERSION of the journal. */
extern void sum_leads_note_end (struct dm_sum *s, uint64_t version);

/*----------------------------------------------------------------------
 * sum-replay.c
 */

/* Call APPLY for the changes from the settled position on.  False if the journal lacks some. */
extern bool sum_replay_unflushed (struct dm_sum *s,
                                  void (*apply) (struct dm_sum *s,
                                                 const struct sum_change *change));

/* I/O.  Read what the copies and the memory have from the tail of HEADER on.  *KEPT are leads that
 * have kept their caches; those whose journals do not end in order are taken out.
 */
extern struct sum_replay *sum_replay_read (struct dm_sum *s, const struct sum_header *header,
                                           unsigned long *kept);
/* True if the journal in memory was kept, which has the writes of all legs. */
extern bool sum_replay_has_memory (const struct sum_replay *r);
/* The chunks of all changes, as a block-list.h; NULL if the journal is damaged. */
extern GArray *sum_replay_list_chunks (const struct dm_sum *s, const struct sum_replay *r);
/* I/O.  Call APPLY for each change, and free R.  IS_KEPT: it has every write of the legs in sync,
 * which have FLUSHED at least up to there.  Returns the trust that is left to checksums of dirty
 * chunks.
 */
extern enum dm_sum_trust
sum_replay_run (struct dm_sum *s, struct sum_replay *r, bool is_kept, uint64_t flushed,
                void (*apply) (struct dm_sum *s, const struct sum_change *change));

/*----------------------------------------------------------------------
 * sum-memory.c
 */

/* True if writes enter the journal in memory first, and not that of the lead. */
extern bool sum_memory_leads (const struct dm_sum *s);
/* Store the records from TAIL to HEAD, which is sealed as open, if there is such a memory. */
extern void sum_memory_store (struct dm_sum *s, uint64_t tail, uint64_t head);
/* True if somebody has removed the file.  The next sum_memory_store makes it again. */
extern bool sum_memory_is_lost (struct dm_sum *s);
/* Set RING to the PAGES that an earlier process has left.  False if there are none. */
extern bool sum_memory_load (struct dm_sum *s, uint64_t pages, unsigned char *ring);
extern void sum_memory_free (struct dm_sum *s, bool remove);

/*----------------------------------------------------------------------
 * sum-entries.c
 */

/* I/O.  Make a change in memory, not in the journal.  If TICKET is void, what is set is not sure.
 */
extern void sum_apply (struct dm_sum *s, const struct sum_change *change, uint64_t ticket);
/* I/O.  The same in memory and in the journal. */
extern void sum_change (struct dm_sum *s, const struct sum_change *change, uint64_t ticket);
/* I/O.  Remember the checksums that the blocks of RUN have now: see struct dm_sum_entry. */
extern void sum_keep_before (struct dm_sum *s, const struct dm_sum_run *run);
/* I/O, at a start.  The checksums of dirty chunks may be older than flushed data. */
extern void sum_weaken_dirty (struct dm_sum *s);
/* At a start.  In dirty chunks, the checksums of the suspect blocks are not sure, nor those of the
 * RECENT blocks, which may be NULL.
 */
extern void sum_doubt_recent (struct dm_sum *s, const GArray *recent);
/* See dm_sum_doubt and sum_suspects_add. */
extern void sum_doubt_dirty (struct dm_sum *s, bool unflushed_only);
/* I/O.  Settle some doubtful chunks.  False if there are none, or all can wait. */
extern bool sum_settle_some (struct dm_sum *s);
/* I/O.  See dm_sum_get.  False if an entry is unread. */
extern bool sum_get (struct dm_sum *s, uint64_t first, unsigned int n,
                     struct dm_sum_entry *entries);
/* I/O.  The volume had so many blocks, and has s->blocks now. */
extern void sum_forget_beyond (struct dm_sum *s, uint64_t blocks);

/*----------------------------------------------------------------------
 * sum-suspects.c: the blocks whose writes the legs may have lost
 */

/* Chunks have become doubtful: add the blocks that the legs have not flushed; or all, unless
 * UNFLUSHED_ONLY is set and the journal knows them.
 */
extern void sum_suspects_add (struct dm_sum *s, bool unflushed_only);
/* Set *FIRST and *N to the next suspects from *FIRST on and before END.  False if there are none.
 */
extern bool sum_suspects_next (const struct dm_sum *s, uint64_t *first, uint64_t *n, uint64_t end);
/* At a start: add the blocks of a change; and at last the RECENT ones, which may be NULL. */
extern void sum_suspects_add_change (struct dm_sum *s, const struct sum_change *change);
extern void sum_suspects_add_recent (struct dm_sum *s, const GArray *recent);
extern void sum_suspects_reset (struct dm_sum *s);
extern void sum_suspects_free (struct dm_sum *s);

/*----------------------------------------------------------------------
 * sum-sync.c.  With maintenance; I/O.  They return false if no copy could be written.
 */

/* Write each of COPIES its header and the duplicate: copy i gets page i of T.  T comes from the
 * first function, and is freed.
 */
extern struct sum_transfer *sum_new_headers (void);
extern void sum_send_headers (struct dm_sum *s, struct sum_transfer *t, unsigned long copies);
/* Only the pages and the directory. */
extern bool sum_sync_tables (struct dm_sum *s);
/* The headers, too, with a new token if NEW_TOKEN is set: the caller gives that to the log. */
extern bool sum_sync_headers (struct dm_sum *s, bool new_token);
/* A complete sync.  Writes can then go on, unless another copy has failed meanwhile. */
extern bool sum_sync (struct dm_sum *s);
/* True if it is time for a sync.  Does not need maintenance, and does no I/O. */
extern bool sum_is_crowded (const struct dm_sum *s);

/*----------------------------------------------------------------------
 * sum-digests.c.  With maintenance, for the copy that is being filled.
 */

/* I/O.  True if the copy still has a header of these checksums, of whatever age. */
extern bool sum_digests_begin (struct dm_sum *s, unsigned int copy);
/* I/O.  Ask the copy for the digest of this PAGE of the table, unless that is known or impossible.
 */
extern void sum_digests_fetch (struct dm_sum *s, unsigned int copy, uint64_t page);
/* True if the copy surely has DATA in that page. */
extern bool sum_digests_match (const struct dm_sum *s, uint64_t page, const unsigned char *data);
extern void sum_digests_end (struct dm_sum *s);

/*----------------------------------------------------------------------
 * sum-copies.c.  I/O; with maintenance, but for the last two.
 */

/* The number of the copy for this location of the log, or -1 if there are too many. */
extern int sum_find_copy (struct dm_sum *s, const char *location);

/* The present location of the copy of the log to which C belongs. */
static inline const char *
sum_location (const struct dm_sum *s, const struct sum_copy *c)
{
  const char *now = dm_log_place_now (s->log, c->location);

  return now != NULL ? now : c->location;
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

/* I/O.  The same, unless nothing has to be done. */
static inline bool
sum_await_ready (struct dm_sum *s)
{
  return s->current == 0 || sum_is_ready (s) || sum_make_ready (s);
}

/* I/O.  These copies are not valid any more. */
extern void sum_erase_headers (struct dm_sum *s, unsigned long copies);

/*----------------------------------------------------------------------
 * sum-upgrade.c, sum-load.c.  With maintenance; I/O.  False with a message in *ERROR.
 */

/* COPIES, which are open, are up to date and of version 1, with this HEADER: give them tables of
 * this version, with no more trust than LIMIT, for the next sync to make valid.  Then the second
 * function frees the old ones.  False without a message if they are lost for want of room.
 */
extern bool sum_upgrade (struct dm_sum *s, unsigned long copies, const struct sum_header *header,
                         enum dm_sum_trust limit, char **error);
extern void sum_end_upgrade (struct dm_sum *s);
/* The base of a copy that was upgraded when the volume had so many blocks. */
extern uint64_t sum_upgraded_base (uint64_t blocks);
/* See dm_sum_load; and dm_sum_start, which cannot fail, and sets s->token for the log. */
extern bool sum_load (struct dm_sum *s, const struct dm_sum_past *past, char **error);
extern void sum_begin_run (struct dm_sum *s);

#endif /* DMIO_SUM_PRIVATE_H */
