/* dmio
 * Copyright the dmio authors
 * SPDX-License-Identifier: BSD-3-Clause
 */

/* Comparing samples of two regions: see samples.h. */
#include <config.h>

#include <errno.h>
#include <string.h>

#include <glib.h>

#include "base/memory.h"
#include "block-device/fan-out.h"
#include "dm-io/samples.h"

/* The regions are cut into this many parts.  In each, the first data of either region is
 * compared.
 */
#define PARTS 64

/* If both regions are on servers, so many threads share the parts. */
#define SHARES 16

#define BLOCK_SECTORS 8
#define MAX_EXTENTS 16

/* How many places of a part are tried to find data that is quiet. */
#define TRIES 4

/* Blocks of zeroes are alike on all new disks.  So where both regions have them, others are looked for
 * among so many sectors, of which so many are read at once.
 */
#define SEARCHED 256
#define RUN 128

/* A comparison of two regions. */
struct look {
  const struct io_region *a, *b;
  const struct samples_filter *filter;
  sector_t count, block;        /* the length of the regions; and of a block */
  unsigned char *buffer;        /* for two runs */
  bool bad_a, bad_b;            /* a block of that region could not be read */
  bool any;                     /* at least one block has been compared */
  struct samples_tally *tally;  /* or NULL; else a difference does not end the comparison */
};

/* Is it worth reading?  For a tally any block is: one that is equal says something, quiet or not. */
static bool
is_quiet (const struct look *look, sector_t sector)
{
  sector_t first = sector - sector % look->block;

  return look->filter == NULL || look->tally != NULL ||
    look->filter->is_quiet (look->filter->context, first,
                            MIN (look->block, look->count - first));
}

/* The first sector in [from, end) with data, or END.  Only the first MAX_EXTENTS extents are
 * looked at: if all of them read as zero, the range counts as having no data.
 */
static sector_t
find_data (const struct io_region *region, sector_t from, sector_t end)
{
  struct bdev_extent extents[MAX_EXTENTS];
  uint64_t offset = (region->sector + from) * DM_IO_SECTOR_SIZE;
  uint64_t length = (end - from) * DM_IO_SECTOR_SIZE, done = 0;
  int n = bdev_extents (region->bdev, offset, length, extents, MAX_EXTENTS);
  int i;

  for (i = 0; i < n && extents[i].zero; i++)
    done += extents[i].length;
  /* A file may alternate between holes and allocated zeroes, but gives them all as a single extent. */
  if (i == MAX_EXTENTS && bdev_extents (region->bdev, offset, length, extents, 1) == 1 && extents[0].zero &&
      extents[0].length >= done)
    done = extents[0].length;
  else if (n > 0 && i == n)
    return end;
  return from + MIN (done, length) / DM_IO_SECTOR_SIZE;
}

/* The first sector with data that is also quiet, or END if none was found. */
static sector_t
find_quiet_data (const struct look *look, const struct io_region *region,
                 sector_t from, sector_t end)
{
  unsigned int i;

  for (i = 0; i < TRIES && from < end; i++) {
    from = find_data (region, from, end);
    if (from >= end || is_quiet (look, from))
      return from;
    from += MAX (look->block, (end - from) / TRIES);
  }
  return end;
}

static int
read_block (const struct io_region *region, sector_t at, sector_t count,
            void *buffer)
{
  struct io_region where = {
    .bdev = region->bdev, .sector = region->sector + at, .count = count,
  };
  struct dm_io_result result = { 0 };
  struct dm_io_request request = {
    .op = DM_IO_READ,
    .mem = {
      .type = DM_IO_VM, .length = count * DM_IO_SECTOR_SIZE,
      .ptr.vm = buffer,
    },
    .results = &result,
  };

  dm_io (&request, 1, &where, NULL);
  return -result.error;
}

/* Compare the block that contains SECTOR.  Returns what samples_compare does.  If it differs, that
 * says something only if the block is still quiet after it was read.
 */
static int
compare_block (struct look *look, sector_t sector, sector_t *at)
{
  sector_t first = sector - sector % look->block;
  sector_t count = MIN (look->block, look->count - first);
  unsigned char *a = look->buffer;
  unsigned char *b = a + RUN * DM_IO_SECTOR_SIZE;
  int r = read_block (look->a, first, count, a);
  bool differs, quiet;

  if (r == -EIO && look->filter != NULL) {
    look->bad_a = true;
    return 0;
  }
  if (r == 0)
    r = read_block (look->b, first, count, b);
  if (r == -EIO && look->filter != NULL) {
    look->bad_b = true;
    return 0;
  }
  if (r < 0)
    return r;
  differs = memcmp (a, b, count * DM_IO_SECTOR_SIZE) != 0;
  quiet = !differs || look->filter == NULL || look->filter->is_quiet (look->filter->context, first, count);
  if (look->tally != NULL) {
    const bool has_data = !memory_is_zero (b, count * DM_IO_SECTOR_SIZE);

    look->tally->with_data += has_data;
    look->tally->equal += has_data && !differs;
    look->tally->different += differs && quiet;
    look->tally->excused += !quiet;
    look->any = true;
    return 0;
  }
  if (!quiet)
    return 0;
  look->any = true;
  *at = first;
  return differs;
}

/* The block at FIRST is zero in both regions.  Returns the next quiet one that is not, or END if there is none
 * nearby.
 */
static sector_t
find_nonzero (const struct look *look, sector_t first, sector_t end)
{
  unsigned char *a = look->buffer, *b = a + RUN * DM_IO_SECTOR_SIZE;
  sector_t last = MIN (end, first + SEARCHED), run, count, i, n;

  for (run = first; run < last; run += count) {
    count = MIN (RUN, last - run);
    if (read_block (look->a, run, count, a) != 0 || read_block (look->b, run, count, b) != 0)
      return end;
    for (i = 0; i < count; i += n) {
      n = MIN (look->block, count - i);
      if ((!memory_is_zero (a + i * DM_IO_SECTOR_SIZE, n * DM_IO_SECTOR_SIZE) ||
           !memory_is_zero (b + i * DM_IO_SECTOR_SIZE, n * DM_IO_SECTOR_SIZE)) && is_quiet (look, run + i))
        return run + i;
    }
  }
  return end;
}

/* Compare the block that contains SECTOR, and if it is zero in both regions another one, too. */
static int
compare_data (struct look *look, sector_t sector, sector_t end, sector_t *at)
{
  int r = compare_block (look, sector, at);

  if (r != 0 || !memory_is_zero (look->buffer, look->block * DM_IO_SECTOR_SIZE))
    return r;
  sector = find_nonzero (look, sector - sector % look->block, end);
  return sector < end ? compare_block (look, sector, at) : 0;
}

static int
compare_part (struct look *look, sector_t from, sector_t end,
              sector_t *at)
{
  sector_t a = find_quiet_data (look, look->a, from, end);
  sector_t b = find_quiet_data (look, look->b, from, end);
  int r = 0;

  if (MIN (a, b) < end)
    r = compare_data (look, MIN (a, b), end, at);
  if (r == 0 && MAX (a, b) < end && a != b)
    r = compare_data (look, MAX (a, b), end, at);
  return r;
}

/* Adjacent parts that one thread compares. */
struct share {
  struct look look;
  struct samples_tally tally;
  sector_t from, end, part;
  sector_t at;
  int result;
};

static void
compare_share (void *shares, unsigned int i)
{
  struct share *s = (struct share *) shares + i;

  for (sector_t from = s->from; s->result == 0 && from < s->end; from += s->part)
    s->result = compare_part (&s->look, from, MIN (from + s->part, s->end), &s->at);
}

/* Add what a share has found to LOOK.  Returns its result. */
static int
take_share (struct look *look, const struct share *s, sector_t *at)
{
  look->bad_a |= s->look.bad_a;
  look->bad_b |= s->look.bad_b;
  look->any |= s->look.any;
  if (look->tally != NULL) {
    look->tally->with_data += s->tally.with_data;
    look->tally->equal += s->tally.equal;
    look->tally->different += s->tally.different;
    look->tally->excused += s->tally.excused;
  }
  if (s->result > 0)
    *at = s->at;
  return s->result;
}

/* Compare all parts, in N shares.  LOOK has a buffer for each. */
static int
compare_parts (struct look *look, sector_t part, unsigned int n, sector_t *at)
{
  const sector_t parts = (look->count + part - 1) / part;
  struct share shares[SHARES];
  int r = 0;

  for (unsigned int i = 0; i < n; i++) {
    shares[i] = (struct share) {
      .look = *look, .from = parts * i / n * part, .end = MIN (parts * (i + 1) / n * part, look->count), .part = part,
    };
    shares[i].look.buffer += i * 2 * RUN * DM_IO_SECTOR_SIZE;
    shares[i].look.tally = look->tally != NULL ? &shares[i].tally : NULL;
  }
  fan_out (fan_out_first (n), ULONG_MAX, compare_share, shares);
  for (unsigned int i = 0; r == 0 && i < n; i++)
    r = take_share (look, &shares[i], at);
  return r;
}

static int
compare (const struct io_region *a, const struct io_region *b, sector_t count,
         const struct samples_filter *filter, struct samples_tally *tally, sector_t *at)
{
  unsigned int block = MAX (dm_bdev_block_size (a->bdev),
                            dm_bdev_block_size (b->bdev));
  struct look look = {
    .a = a, .b = b, .filter = filter, .count = count, .tally = tally,
    .block = MAX (BLOCK_SECTORS, block / DM_IO_SECTOR_SIZE),
  };
  const unsigned int shares = bdev_is_on_server (a->bdev) && bdev_is_on_server (b->bdev) ? SHARES : 1;
  sector_t part, from;
  int r;

  part = MAX (count / PARTS, look.block);
  part = (part + look.block - 1) / look.block * look.block;
  look.buffer = g_try_malloc0 (shares * 2 * RUN * DM_IO_SECTOR_SIZE);
  if (look.buffer == NULL)
    return -ENOMEM;
  r = compare_parts (&look, part, shares, at);
  /* The only blocks with data may have bad sectors: then any others have to do. */
  for (from = 0; r == 0 && !look.any && (look.bad_a || look.bad_b) && from < count; from += part)
    r = compare_block (&look, from, at);
  g_free (look.buffer);
  if (r != 0)
    return r;
  if (!look.any && (look.bad_a || look.bad_b))
    return -ENXIO;
  return look.bad_b ? -EIO : 0;
}

int
samples_compare (const struct io_region *a, const struct io_region *b,
                 sector_t count, const struct samples_filter *filter,
                 sector_t *at)
{
  return compare (a, b, count, filter, NULL, at);
}

int
samples_count (const struct io_region *a, const struct io_region *b, sector_t count,
               const struct samples_filter *filter, struct samples_tally *tally)
{
  sector_t at;

  *tally = (struct samples_tally) { 0 };
  return compare (a, b, count, filter, tally, &at);
}
