/* dmio
 * Copyright the dmio authors
 * SPDX-License-Identifier: BSD-3-Clause
 */

/* Internals of the checksums, shared by their files.  From the bottom up:
 *
 * sum-format.c   encodes and decodes
 * sum-io.c       reads and writes copies, and takes those out of use that fail
 * sum-cache.c    pages in memory
 * sum-entries.c  gets and sets checksums
 * sum-copies.c   opens copies, fills new ones, and makes them durable
 * sum-start.c    the start and the end; on and off
 *
 * Locks, in this order: tending, lock, and the log's own.  "Locked" in the comment of a function means that it is
 * called and returns with lock; "but for the I/O", that it releases lock meanwhile.  Requests of clients never take
 * tending.
 */

#ifndef DMIO_SUM_PRIVATE_H
#define DMIO_SUM_PRIVATE_H

#include <pthread.h>

#include <glib.h>

#include "dm-sum/sum-format.h"

#define SUM_MAX_COPIES DM_IO_MAX_REGIONS

#define FOR_EACH_COPY(i, set)                                           \
  for (unsigned long i##_left = (set), i = 0;                           \
       i##_left != 0 && (i = __builtin_ctzl (i##_left), 1);             \
       i##_left &= i##_left - 1)

struct sum_page {
  bool cached;                  /* it is in the table; else it is free, unless it is busy */
  uint64_t index;
  enum { SUM_IDLE, SUM_READING, SUM_WRITING } busy; /* a thread does that; while it reads it owns the rest */
  bool used;                    /* lately: it is not the next to be replaced */
  bool dirty;                   /* it has to be written */
  bool blank;                   /* all copies have nothing but zeroes in its place */
  bool damaged;                 /* no copy has given some record; but one may have it, and give it later */
  uint64_t filled;              /* sums->filled when it was read */
  uint64_t sequence;            /* the highest of its records on any copy */
  uint64_t values[SUM_PER_PAGE];
  bool sure[SUM_PER_PAGE];
};

static inline bool
sum_is_blank (const struct sum_page *page)
{
  return page->busy != SUM_READING && page->blank && !page->dirty;
}

/* The copy beside the copy of the log with the same number in dm_log_current_places. */
struct sum_copy {
  const char *place;            /* of that copy of the log */
  struct io_region region;      /* bdev NULL: it is not open */
  unsigned int users;           /* threads that do I/O on it, open it or close it */
  uint64_t retry_at;            /* clock_now: it is not opened again before that */
  bool held_open;               /* it is not used, but open: see bdev_is_locked_out */
  bool impossible;              /* the store can have none for this place */
  bool told;                    /* that it has failed; it has not been up to date since */
};

struct dm_sum {
  struct dm_log *log;
  struct dm_sum_store store;
  uint64_t chunk;               /* blocks */
  unsigned int max_pages;

  /* One thread at a time opens copies, writes headers, or turns checksums on or off.  Owns the next two. */
  pthread_mutex_t tending;
  struct sum_header header;     /* that the copies in current have */
  uint64_t cursor;              /* the next page for the copy that is being filled */

  pthread_mutex_t lock;         /* owns the rest; never held over I/O */
  pthread_cond_t idle;          /* a page is no longer busy */
  bool on;                      /* atomic to read */
  uint64_t ticket;              /* atomic to read: see dm_sum_ticket */
  uint64_t blocks;              /* of the volume; changed also under tending */
  uint64_t id, filled;          /* see struct sum_header */

  struct sum_copy copies[SUM_MAX_COPIES];
  unsigned long written;        /* copies that get all pages that are written: those in current, and at most one
                                 * that is being filled */
  unsigned long current;        /* copies that have all pages */

  /* A bit for each chunk: the copies and the cache may have checksums of it that seem sure, and are not.  They are
   * marked before any of them is used, and before the chunk becomes clean.
   */
  uint64_t *doubtful;
  uint64_t num_doubtful;
  uint64_t *lacking;            /* a bit for each chunk: see dm_sum_next_lacking */
  uint64_t num_lacking;
  uint64_t lacks;               /* how often one was set */

  struct sum_page *pages;       /* max_pages; NULL until checksums have been on */
  unsigned int num_pages;       /* that have ever been used */
  unsigned int hand;            /* where the search for one to replace goes on */
  GHashTable *table;            /* pages that are cached, by their index */
};

/*----------------------------------------------------------------------
 * sum-io.c.  Locked.
 */

/* Never 0.  Needs no lock. */
extern uint64_t sum_random (void);
/* Take a page out of the table.  A thread that is reading or writing it finds that out afterwards. */
extern void sum_uncache (struct dm_sum *s, struct sum_page *page);
/* No checksum is known any more, and no copy is used. */
extern void sum_forget_all (struct dm_sum *s);
/* Drop a copy, and try it again later.  WHY is told, unless it is NULL. */
extern void sum_fail_copy (struct dm_sum *s, unsigned int copy, const char *why);
/* Drop the copies whose copies of the log are not in use.  Those would not know that a chunk is dirty, and a start
 * that finds only one of them would believe checksums of writes that it has not heard of.
 */
extern void sum_follow_log (struct dm_sum *s);

/* But for the I/O.  Do OP on COPIES, which are open, with COUNT sectors from SECTOR on; a read is of one copy.
 * Returns those that failed.  Unless it was a read they are dropped.
 */
extern unsigned long sum_io (struct dm_sum *s, unsigned long copies, enum dm_io_op op, unsigned int flags,
                             sector_t sector, sector_t count, void *data);
/* But for the I/O.  How many of N pages from FIRST on are holes in all copies that are current. */
extern uint64_t sum_count_holes (struct dm_sum *s, uint64_t first, uint64_t n);

/*----------------------------------------------------------------------
 * sum-cache.c.  Locked, but for the I/O.
 */

/* Returns the page, which stays until the lock is released; NULL if no copy is current. */
extern struct sum_page *sum_get_page (struct dm_sum *s, uint64_t index);
/* Write a page to the copy that is being filled. */
extern void sum_copy_page (struct dm_sum *s, uint64_t index);
/* Write all pages that are dirty now, not durably. */
extern void sum_write_dirty (struct dm_sum *s);
/* How many of N pages from FIRST on are blank, in memory and in the copies; found out without reading them. */
extern uint64_t sum_count_blank (struct dm_sum *s, uint64_t first, uint64_t n);

/*----------------------------------------------------------------------
 * sum-entries.c.  Locked.
 */

/* See dm_sum_doubt. */
extern void sum_doubt_dirty (struct dm_sum *s);
/* But for the I/O.  Mark what is not sure in all doubtful chunks that can become clean. */
extern void sum_settle_reconciled (struct dm_sum *s);

/*----------------------------------------------------------------------
 * sum-copies.c.  Called with tending; locked, but for the I/O.
 */

/* Use the copies that have the token that the log has, and give them the token NEXT, too. */
extern void sum_load_copies (struct dm_sum *s, uint64_t next);
/* See dm_sum_tend and dm_sum_close_unused; the latter needs no tending. */
extern bool sum_tend (struct dm_sum *s);
extern bool sum_close_unused (struct dm_sum *s);

#endif /* DMIO_SUM_PRIVATE_H */
