/* dmio
 * Copyright the dmio authors
 * SPDX-License-Identifier: BSD-3-Clause
 */

/* Copies of version 1 get the tables of version 2 behind their own, which stay valid until a header
 * of version 2 replaces theirs.  So a crash loses nothing.  But if the file system is full, the old
 * tables are discarded as they are read, and the new ones get their room (E10).
 *
 * Version 1 has records of 62 checksums behind its header, with the seed of the id plus their
 * number.  One that is all zero says that its blocks are zero, as far as they are filled in.  It
 * has no journal, so the checksums of dirty chunks may be older than flushed data.
 */

#include <config.h>

#include <string.h>

#include "base/memory.h"
#include "dm-sum/sum-private.h"

#define OLD_PER_PAGE (SUM_RECORDS * SUM_WORDS)
/* So many blocks are whole pages in both versions. */
#define STEP_BLOCKS (31 * SUM_PER_PAGE)
#define STEP_PAGES (STEP_BLOCKS / OLD_PER_PAGE)
static_assert (STEP_BLOCKS % OLD_PER_PAGE == 0);

struct step {
  uint64_t best[STEP_PAGES * SUM_RECORDS]; /* of each record: 1 if blank, else 1 + its sequence */
  uint64_t values[STEP_BLOCKS];
};

static uint64_t
old_pages (uint64_t blocks)
{
  return (blocks + OLD_PER_PAGE - 1) / OLD_PER_PAGE;
}

uint64_t
sum_upgraded_base (uint64_t blocks)
{
  return 1 + old_pages (blocks);
}

/* The position of a PAGE of version 1, for sum_io.  It is before the base, so this wraps around. */
static uint64_t
old_page_at (const struct sum_copy *c, uint64_t page)
{
  return 1 + page - c->base;
}

/* How many of N blocks from FIRST on, in whole steps, are in holes of all copies. */
static uint64_t
count_holes (struct dm_sum *s, uint64_t first, uint64_t n)
{
  FOR_EACH_COPY (i, n >= STEP_BLOCKS ? s->current : 0) {
    const struct io_region *region = &s->copies[i].region;
    const uint64_t at = region->sector * DM_IO_SECTOR_SIZE + (1 + first / OLD_PER_PAGE) * SUM_PAGE;
    struct bdev_extent extent;

    pthread_mutex_unlock (&s->lock);
    const int r = bdev_extents (region->bdev, at, MAX (old_pages (n), 1) * SUM_PAGE, &extent, 1);
    pthread_mutex_lock (&s->lock);
    n = r == 1 && extent.zero ? MIN (n, extent.length / SUM_PAGE * OLD_PER_PAGE) : 0;
  }
  return n - n % STEP_BLOCKS;
}

/* Read the page of version 1 that is number PAGE in the step from FIRST on.  False if it can be
 * read on no copy.
 */
static bool
read_page (struct dm_sum *s, const struct sum_header *old, uint64_t first, size_t page,
           struct step *step)
{
  unsigned char data[SUM_PAGE];
  bool any = false;

  FOR_EACH_COPY (i, s->current) {
    if (sum_io (s, i, DM_IO_READ, old_page_at (&s->copies[i], first / OLD_PER_PAGE + page), 1,
                data) != 0)
      continue;
    any = true;
    for (size_t r = page * SUM_RECORDS; r < (page + 1) * SUM_RECORDS; r++) {
      const unsigned char *record = data + r % SUM_RECORDS * SUM_RECORD;
      const uint64_t seed = old->id + first / SUM_WORDS + r;
      const uint64_t sequence = sum_decode_record (record, seed, NULL);

      if (sequence > 0 && sequence + 1 > step->best[r])
        step->best[r] = 1 + sum_decode_record (record, seed, step->values + r * SUM_WORDS);
      else if (step->best[r] == 0 && memory_is_zero (record, SUM_RECORD))
        step->best[r] = 1;
    }
  }
  return any;
}

/* Read N blocks from FIRST on.  False if a part can be read on no copy. */
static bool
read_step (struct dm_sum *s, const struct sum_header *old, uint64_t first, uint64_t n,
           struct step *step)
{
  memset (step, 0, sizeof *step);
  for (size_t page = 0; page < old_pages (n); page++)
    if (!read_page (s, old, first, page, step))
      return false;
  for (uint64_t i = 0; i < n; i++)
    if (step->best[i / SUM_WORDS] == 1 && first + i < old->filled)
      step->values[i] = dm_sum_of (NULL, 0);
  return true;
}

static void
store_step (struct dm_sum *s, uint64_t first, uint64_t n, const struct step *step,
            enum dm_sum_trust trust)
{
  for (uint64_t done = 0, part; done < n; done += part) {
    const uint64_t *values = step->values + done;
    uint64_t same = 0;

    part = MIN (SUM_PER_PAGE, n - done);
    while (same < part && values[same] == values[0])
      same++;
    const bool zero = same == part && values[0] == dm_sum_of (NULL, 0);
    const struct sum_change change = { .run = { first + done, part, zero ? NULL : values, trust } };

    if (same < part || values[0] != 0)
      sum_apply (s, &change, s->ticket);
  }
}

struct upgrade {
  const struct sum_header *old;
  bool is_full; /* the old headers are erased */
};

static unsigned long
find_full (struct dm_sum *s)
{
  unsigned long full = 0;

  FOR_EACH_COPY (i, sum_usable (s))
    full |= sum_reserve_least (s, i) ? 0 : 1UL << i;
  return full;
}

/* Holes in an old table would say that those blocks are zero, so its header goes first. */
static void
discard_old (struct dm_sum *s, struct upgrade *u, uint64_t blocks)
{
  sum_erase_headers (s, u->is_full ? 0 : sum_usable (s));
  u->is_full = true;
  FOR_EACH_COPY (i, sum_usable (s))
    sum_io (s, i, DM_IO_DISCARD, old_page_at (&s->copies[i], 0), old_pages (blocks), NULL);
  sum_transfer_end (s, sum_start_flush (s, sum_usable (s)));
}

/* Write what has been converted: so many BLOCKS. */
static bool
store (struct dm_sum *s, struct upgrade *u, uint64_t blocks)
{
  if (!u->is_full && find_full (s) == 0) {
    if (!sum_sync_tables (s))
      return false;
    if (s->num_unstored == 0)
      return true;
  }
  discard_old (s, u, blocks);

  const unsigned long full = find_full (s);
  if (full == sum_usable (s))
    return false;
  FOR_EACH_COPY (i, full)
    sum_fail_copy (s, i, g_strerror (ENOSPC));
  return sum_sync_tables (s);
}

static bool
convert (struct dm_sum *s, struct upgrade *u, enum dm_sum_trust trust)
{
  struct step *step = g_new (struct step, 1);
  bool ok = true;

  for (uint64_t at = 0, n; ok && at < s->blocks; at += n) {
    n = count_holes (s, at, (at < s->filled ? s->filled : s->blocks) - at);
    if (n > 0 && at < s->filled)
      sum_apply (s, &(struct sum_change){ .run = { at, n, NULL, trust } }, s->ticket);
    if (n > 0)
      continue;
    n = MIN (STEP_BLOCKS, s->blocks - at);
    ok = read_step (s, u->old, at, n, step);
    if (ok)
      store_step (s, at, n, step, trust);
    ok = ok && (s->num_dirty < s->max_pages || store (s, u, at + n));
  }
  g_free (step);
  return ok;
}

bool
sum_upgrade (struct dm_sum *s, unsigned long copies, const struct sum_header *header,
             enum dm_sum_trust limit, char **error)
{
  struct upgrade u = { .old = header };

  FOR_EACH_COPY (i, copies) {
    struct sum_copy *c = &s->copies[i];
    g_autofree char *why = NULL;

    c->base = sum_upgraded_base (s->blocks);
    if (sum_open_copy (s, i, c->base + sum_end_at (s->blocks), &why) < 0)
      sum_fail_copy (s, i, why);
    else
      s->written = s->current |= 1UL << i;
  }
  s->id = sum_random ();
  s->filled = MIN (header->filled, s->blocks);
  if (s->current != 0 && convert (s, &u, limit)) {
    sum_weaken_dirty (s);
    if (store (s, &u, s->blocks))
      return true;
  }
  if (!u.is_full)
    *error =
      g_strdup ("the checksums cannot be upgraded from format version 1 to 2; they are as they "
                "were: see to the disk of the log, or say integrity=off to give them up");
  return false;
}

void
sum_end_upgrade (struct dm_sum *s)
{
  FOR_EACH_COPY (i, sum_usable (s))
    sum_io (s, i, DM_IO_DISCARD, old_page_at (&s->copies[i], 0), s->copies[i].base - 1, NULL);
  g_message ("the checksums are upgraded from format version 1 to %d: the older version of dmio "
             "that wrote them would take them anew",
             SUM_VERSION);
}
