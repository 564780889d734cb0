/* dmio
 * Copyright the dmio authors
 * SPDX-License-Identifier: BSD-3-Clause
 */

/* The checksums of a mirror and its log, on mock devices.  The mirror itself is not there: a test
 * writes and flushes as it would, and a model has what the legs would hold.
 */

#ifndef DMIO_SUMS_FIXTURE_H
#define DMIO_SUMS_FIXTURE_H

#include "dm-sum/sum-format.h"
#include "log-lines.h"
#include "test-util.h"

#define SPAN ((uint64_t)DM_SUM_SPAN)
#define BLOCKS (10 * SPAN) /* that the model has; a volume can be larger */
#define CHUNK_BLOCKS UINT64_C (128)
/* A cache of two pages, and so the smallest journal: of 32 records. */
#define SMALL_CACHE 10000

/* Offsets in a copy that was not upgraded. */
#define JOURNAL_AT SUM_PAGE
#define DIRECTORY_AT ((1 + sum_directory_at (0)) * SUM_PAGE)
#define PAGE_AT(page) ((1 + sum_page_at (page)) * SUM_PAGE)

struct block {
  uint64_t sum;      /* of what the legs have; 0: the test has said nothing of it */
  uint64_t promised; /* the same at the last flush that was acknowledged */
  uint64_t since;    /* the number of the first write that has begun since; or 0 */
  bool zeroed;       /* one of those was of zeroes */
  bool unflushed;    /* on the legs */
};

struct sums {
  unsigned int n; /* copies */
  uint64_t cache;
  const char *memory; /* NULL, or the path for dm_sum_use_memory from the next start on */
  struct dm_log_copy log_copies[2];
  struct block_device *devices[2]; /* of the checksums */
  struct dm_log *log;
  struct dm_sum *sums;
  uint64_t writes;
  struct block model[BLOCKS];
};

/* A log with N copies for so many BLOCKS, and blank devices with room to grow and to upgrade. */
extern struct sums *sums_open (unsigned int n, uint64_t blocks, uint64_t cache);
/* The same, started, with all blocks of the model known to be zero. */
extern struct sums *sums_make (unsigned int n, uint64_t cache);
extern void sums_close (struct sums *f);

/* Start, with this LIMIT of trust.  False if that is refused, or the power goes. */
extern bool sums_try_start (struct sums *f, enum dm_sum_trust limit);
/* The server ends at once, and the devices work again.  With a SEED they have lost their power. */
#define KILL 0
extern void sums_crash (struct sums *f, uint64_t seed);
/* That, a start, and sums_tend. */
extern void sums_restart (struct sums *f, uint64_t seed);
extern void sums_tend (struct sums *f);
/* Another, blank file is at the place of a copy.  Returns the old one, for mock_close. */
extern struct block_device *sums_delete (struct sums *f, unsigned int copy);
/* The same for a file that stays in its place, but has lost all that it had. */
extern struct block_device *sums_truncate (struct sums *f, unsigned int copy);

struct write {
  struct dm_sum_write write;
  uint64_t *values;
};

/* These return false if the request fails.  If the first does, the second is not called. */
extern bool sums_begin (struct sums *f, struct write *w, uint64_t first, uint64_t n, bool zeroes);
extern bool sums_end (struct sums *f, struct write *w, enum dm_sum_outcome outcome);
extern bool sums_write (struct sums *f, uint64_t first, uint64_t n);
extern bool sums_zero (struct sums *f, uint64_t first, uint64_t n);
extern bool sums_flush (struct sums *f);
/* A checkpoint: chunks without a write in flight become clean. */
extern void sums_clean (struct sums *f);

extern struct dm_sum_entry sums_entry (struct sums *f, uint64_t block);
extern struct dm_sum_status sums_status (struct sums *f);
/* Each block has the checksum that was promised, with at LEAST that trust; or, if it was written
 * since, perhaps a later one.  What is sure is on the legs' media.
 */
extern void sums_check (struct sums *f, enum dm_sum_trust least);

extern void sums_erase (struct sums *f, unsigned int copy, uint64_t offset, size_t length);

#endif /* DMIO_SUMS_FIXTURE_H */
