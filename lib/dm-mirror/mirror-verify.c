/* dmio
 * Copyright the dmio authors
 * SPDX-License-Identifier: BSD-3-Clause
 */

/* Requests of clients to a mirror with checksums: what is read is verified (I3), and a write sets the checksums of its
 * blocks (I5).
 *
 * Locks: a read takes none unless a block seems wrong.  That may be due to a write that came between, so it then locks
 * the range, and surveys the legs.
 */

#include <config.h>

#include <errno.h>
#include <string.h>

#include <glib.h>

#include "dm-mirror/mirror-integrity.h"
#include "dm-mirror/mirror.h"

/*----------------------------------------------------------------------
 * Reading
 */

/* Memory for the sectors of the volume from SECTOR on. */
struct target {
  unsigned char *data;
  sector_t sector, count;
  enum mirror_verdict verdict;  /* of the last finding */
  bool wrong;                   /* there, a leg had something else */
};

static int
take_finding (void *context, const struct mirror_survey *s, const struct mirror_finding *f)
{
  struct target *t = context;

  t->verdict = f->verdict;
  t->wrong = f->wrong != 0;
  if (!mirror_settle (s, f))
    return -EIO;
  /* The last block is longer than it was if the volume has grown. */
  memcpy (t->data + (f->sector - t->sector) * DM_IO_SECTOR_SIZE, f->data,
          MIN (f->count, t->sector + t->count - f->sector) * DM_IO_SECTOR_SIZE);
  return 0;
}

bool
mirror_verify (struct dm_mirror *m, void *data, sector_t sector, sector_t count)
{
  struct target t = { .data = data, .sector = sector, .count = count };
  struct range_lock range;
  sector_t done = 0, at, n;
  int r = 0;

  while (r == 0) {
    done += mirror_count_right (m, t.data + done * DM_IO_SECTOR_SIZE, sector + done, count - done);
    if (done == count)
      return true;
    at = sector + done;
    n = MIN (MIRROR_SURVEY, count - done);
    done += n;
    range_lock (&m->ranges, &range, at, n);
    mirror_whole_blocks (m, &at, &n);
    r = mirror_survey_all (m, MIRROR_TO_READ, at, n, take_finding, &t);
    range_unlock (&m->ranges, &range);
  }
  return false;
}

int
mirror_verify_extents (struct dm_mirror *m, sector_t sector, struct bdev_extent *extents, int n)
{
  sector_t count, zero;
  int i;

  for (i = 0; i < n; i++, sector += count) {
    count = MIN (extents[i].length / DM_IO_SECTOR_SIZE, mirror_sectors (m) - sector);
    zero = extents[i].zero ? mirror_count_zero (m, sector, count) : count;
    if (zero == count)
      continue;
    if (zero > 0)
      extents[i].length = zero * DM_IO_SECTOR_SIZE;
    else
      extents[i] = (struct bdev_extent) {
        .length = MIN (DM_SUM_SECTORS - sector % DM_SUM_SECTORS, count) * DM_IO_SECTOR_SIZE,
      };
    return i + 1;
  }
  return n;
}

/*----------------------------------------------------------------------
 * Writing
 */

/* Read a block whose checksum is sure.  Returns 0; -ENODATA if it cannot be read, or the checksum is not sure any more;
 * -EIO if what can be read is wrong.
 */
static int
read_block (struct dm_mirror *m, struct target *t)
{
  unsigned int leg = FIRST (preferably_not (mirror_in_sync (m), mirror_offline (m)));
  struct dm_io_result result;
  int r;

  if (mirror_read_leg (m, leg, t->data, t->sector, t->count, &result) == 0 &&
      mirror_count_right (m, t->data, t->sector, t->count) == t->count)
    return 0;
  r = mirror_survey_all (m, MIRROR_TO_READ, t->sector, t->count, take_finding, t);
  if (r == 0)
    return t->verdict == MIRROR_PROVED ? 0 : -ENODATA;
  return r == -EIO && t->wrong ? -EIO : -ENODATA;
}

/* Set *SUM to the checksum that the block of SECTOR has after the write, which covers only a part of it; 0 if that
 * cannot be known.  False if the rest of the block is wrong: with a new checksum that would seem right.
 */
static bool
merge (struct dm_mirror *m, const struct mirror_change_sums *c, sector_t sector, uint64_t *sum)
{
  unsigned char block[DM_SUM_BYTES];
  struct target t = { .data = block, .sector = sector, .count = 1 };
  sector_t from, to;
  int r;

  mirror_whole_blocks (m, &t.sector, &t.count);
  *sum = 0;
  r = mirror_sums_are_sure (m, t.sector, t.count) ? read_block (m, &t) : -ENODATA;
  if (r < 0)
    return r == -ENODATA;
  from = MAX (c->sector, t.sector);
  to = MIN (c->sector + c->count, t.sector + t.count);
  if (c->data == NULL)
    memset (block + (from - t.sector) * DM_IO_SECTOR_SIZE, 0, (to - from) * DM_IO_SECTOR_SIZE);
  else
    memcpy (block + (from - t.sector) * DM_IO_SECTOR_SIZE, c->data + (from - c->sector) * DM_IO_SECTOR_SIZE,
            (to - from) * DM_IO_SECTOR_SIZE);
  *sum = dm_sum_of (block, t.count);
  return true;
}

bool
mirror_begin_sums (struct dm_mirror *m, struct mirror_change_sums *c)
{
  sector_t end = c->sector + c->count;

  c->ticket = dm_sum_ticket (m->sums);
  c->whole = MIN (dm_sum_blocks (c->sector) * DM_SUM_SECTORS, end);
  c->whole_end = MAX (end == mirror_sectors (m) ? end : end - end % DM_SUM_SECTORS, c->whole);
  return (c->whole == c->sector || merge (m, c, c->sector, &c->head)) &&
    (c->whole_end == end || merge (m, c, end - 1, &c->tail));
}

void
mirror_end_sums (struct dm_mirror *m, const struct mirror_change_sums *c, bool done)
{
  uint64_t ticket = done ? c->ticket : DM_SUM_NO_TICKET;

  if (c->whole > c->sector)
    dm_sum_set (m->sums, ticket, c->sector / DM_SUM_SECTORS, 1, &c->head);
  mirror_set_sums (m, ticket, c->data != NULL ? c->data + (c->whole - c->sector) * DM_IO_SECTOR_SIZE : NULL,
                   c->whole, c->whole_end - c->whole);
  if (c->whole_end < c->sector + c->count)
    dm_sum_set (m->sums, ticket, c->whole_end / DM_SUM_SECTORS, 1, &c->tail);
}
