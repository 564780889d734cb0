/* dmio
 * Copyright the dmio authors
 * SPDX-License-Identifier: BSD-3-Clause
 */

/* Copying from leg to leg: chunks that are out of sync on recovering legs (S1), chunks that may
 * differ between legs in sync (R2), and sectors that could not be read from one leg (R1).
 *
 * A piece is copied with its range locked, so no write to it is in flight (S1).  A chunk may have
 * several pieces.  Writes to the chunk between two of them go to the target as well, since a
 * recovering leg is written, so what was copied stays right.  If the target fails meanwhile, the
 * chunk is dirty or has not been recorded as copied; either way it is out of sync on the leg
 * again.
 *
 * If some sectors cannot be read from any leg, all others are still copied, block by block if
 * need be (R2).  What is zero on the source is made zero on the target, unless it is already:
 * holes stay holes.
 *
 * With checksums, what is read is verified before it is written (I4).  If it is wrong, or legs are made equal
 * where no checksum is sure, all legs in sync are surveyed, and the best that they have is copied.  Its checksum
 * counts from then on (I2).
 *
 * Locks: the range of a piece; below it state_lock and those of the log.
 */

#include <config.h>

#include <errno.h>
#include <inttypes.h>
#include <string.h>

#include <glib.h>

#include "base/memory.h"
#include "dm-mirror/mirror-damage.h"
#include "dm-mirror/mirror-integrity.h"
#include "dm-mirror/mirror.h"

#define MAX_EXTENTS 16

/* Results of copying, besides other errors: some sectors could not be read from any leg in
 * sync; or, which is worse, sectors that can be read were not copied.
 */
#define NOT_READ (-ENODATA)
#define NOT_COPIED (-EIO)

static int
worse (int a, int b)
{
  return a == 0 || b == NOT_COPIED ? b : a;
}

/* A part of the volume that is being copied, with its range locked. */
struct piece {
  struct dm_mirror *mirror;
  unsigned long targets;        /* legs to write; the leg that was read is left out */
  unsigned long rewritten;      /* targets that are written even if they are the source */
  unsigned long shown;          /* when legs are made equal, the source, as a set (see struct
                                 * mirror_failure); else 0 */
  unsigned long *sources;       /* every leg that is read is added to this set */
  sector_t sector, count;
  unsigned char *buffer;
  bool equalize;                /* legs in sync are made equal */
  bool verified;                /* there are checksums, and the piece consists of whole blocks */
  uint64_t ticket;              /* then: from mirror_ticket */
};

/* Any leg in sync can be the source. */
static unsigned long
sources (const struct dm_mirror *m)
{
  return mirror_in_sync (m);
}

unsigned int
mirror_choose_source (const struct dm_mirror *m, unsigned long legs)
{
  legs = preferably_not (legs, mirror_offline (m));
  return FIRST (preferably_not (legs, mirror_unflushed (m)));
}

/* Flush legs before their data is copied to a leg in sync.  A leg that has lost writes fails this
 * flush and is dropped, so that it cannot be the source.  Called with the range locked.
 */
static void
flush_sources (struct dm_mirror *m, unsigned long legs)
{
  if (COUNT (mirror_used (m)) > 1)
    mirror_flush_legs (m, legs & mirror_used (m) & ~mirror_unflushed (m));
}

/* How many of COUNT sectors, from SECTOR on, read as zero according to the leg's extents. */
static sector_t
zero_run (struct dm_mirror *m, unsigned int leg, sector_t sector,
          sector_t count)
{
  const struct io_region *r = &m->legs[leg].region;
  uint64_t offset = (r->sector + sector) * DM_IO_SECTOR_SIZE;
  uint64_t length = count * DM_IO_SECTOR_SIZE, done = 0;
  struct bdev_extent extents[MAX_EXTENTS];
  int n, i;

  while (done < length) {
    n = bdev_extents (r->bdev, offset + done, length - done, extents,
                      MAX_EXTENTS);
    for (i = 0; i < n && extents[i].zero; i++)
      done += extents[i].length;
    if (n <= 0 || i < n)
      break;
  }
  return MIN (done, length) / DM_IO_SECTOR_SIZE;
}

/* If a leg has to be rewritten, whatever it seems to have, all get the same request. */
static int
zero_targets (const struct piece *p, sector_t sector, sector_t count)
{
  struct dm_mirror *m = p->mirror;
  unsigned long targets = p->targets & p->rewritten;
  bool sparsely = targets == 0;

  FOR_EACH_LEG (i, p->targets & ~targets & mirror_used (m))
    if (zero_run (m, i, sector, count) < count)
      targets |= 1UL << i;
  return mirror_write_copy (m, targets, p->shown, sparsely ? BDEV_SPARSE : 0, NULL, sector, count);
}

/* Read from one of LEGS that is in sync, and if that fails from another.  If the leg has left the
 * set when it has been read, it may have lost writes, and another is read.  IN_PART: also read
 * legs that are in sync for these sectors only.  Returns the leg; -EIO if there was a bad sector,
 * so that a part may be readable; or another negative errno.  Sets *BAD to the legs with a bad
 * sector.
 */
static int
read_source (struct dm_mirror *m, unsigned long legs, bool in_part,
             void *buffer, sector_t sector, sector_t count,
             unsigned long *bad)
{
  sector_t part = in_part ? count : 0;
  int r = -ENOTCONN;
  unsigned long left = mirror_in_sync_for (m, sector, part) & legs;
  struct dm_io_result result;
  unsigned int leg;

  *bad = 0;
  while (left != 0) {
    leg = mirror_choose_source (m, left);
    if (mirror_read_leg (m, leg, buffer, sector, count, &result) != 0) {
      mirror_log_unread (m, leg, sector, count, result.error, "reading from the next region in sync, to copy it");
      if (result.error == EIO && !(mirror_offline (m) & 1UL << leg)) {
        *bad |= 1UL << leg;
        r = -EIO;
      }
    }
    else if (mirror_in_sync_for (m, sector, part) & 1UL << leg)
      return leg;
    left &= mirror_in_sync_for (m, sector, part) & ~(1UL << leg);
  }
  return r;
}

/* Flush a leg that was read.  True if it is still in sync for these sectors; if it has lost
 * writes, the flush has failed and the leg was dropped.
 */
static bool
is_sound (struct dm_mirror *m, unsigned int leg, sector_t sector, sector_t count)
{
  flush_sources (m, 1UL << leg);
  return mirror_in_sync_for (m, sector, count) & 1UL << leg;
}

/* Called with the range locked, when the data of one leg, SHOWN, has been written to LEGS, which
 * could not be read.  A leg that still cannot be read has failed (R1).
 */
static void
check_rewritten (struct dm_mirror *m, unsigned long legs, unsigned long shown,
                 void *buffer, sector_t sector, sector_t count)
{
  struct dm_io_result results[DM_IO_MAX_REGIONS] = { 0 };
  struct mirror_failure failure = {
    .op = DM_IO_READ, .sector = sector, .count = count, .shown = shown,
    .results = results,
  };

  FOR_EACH_LEG (i, legs)
    if (mirror_read_leg (m, i, buffer, sector, count, &results[i]) != 0)
      failure.legs |= 1UL << i;
    else
      mirror_tell_rewritten (m, i, sector, count);
  if (failure.legs != 0)
    mirror_failed (m, &failure);
}

/* Called with the range locked: write the contents of BUFFER, which were read from SOURCE, to
 * LEGS, which could not be read (R1).  Legs in WRITTEN have them already.  A leg that cannot be
 * written, or still not be read then, has failed.  BUFFER is overwritten.
 */
static void
rewrite (struct dm_mirror *m, unsigned int source, unsigned long legs,
         unsigned long written, void *buffer, sector_t sector, sector_t count)
{
  unsigned long shown = 1UL << source, absent;

  legs &= mirror_used (m);
  if (legs == 0 || dm_log_begin (m->log, sector, count, &absent) < 0)
    return;
  mirror_write_copy (m, legs & ~written, shown, 0, buffer, sector, count);
  check_rewritten (m, legs & mirror_used (m), shown, buffer, sector, count);
  dm_log_end (m->log, sector, count);
}

/* Write DATA, which SOURCE has, to the targets.  The legs in WRONG have something else, whatever their extents
 * say.  Sets *TARGETS to those that had to be written.
 */
static int
write_data (const struct piece *p, unsigned int source, unsigned long wrong, const void *data,
            sector_t sector, sector_t count, unsigned long *targets)
{
  struct piece rest = *p;

  rest.targets &= ~(1UL << source) | p->rewritten | wrong;
  rest.shown = p->rewritten != 0 ? 1UL << source : 0;
  rest.rewritten |= wrong;
  *targets = rest.targets;
  return memory_is_zero (data, count * DM_IO_SECTOR_SIZE) ? zero_targets (&rest, sector, count) :
    mirror_write_copy (p->mirror, rest.targets, rest.shown, 0, data, sector, count);
}

/* Copy sectors that may be data.  If no leg can read all of them, copy each half by itself, down
 * to a block: the legs may have bad sectors in different places.
 */
static int
copy_data (const struct piece *p, sector_t sector, sector_t count)
{
  unsigned long bad, written;
  int source = read_source (p->mirror, -1UL, false, p->buffer, sector, count,
                            &bad), r;
  sector_t half = mirror_half (p->mirror, count);

  if (source == -EIO && half > 0 && !mirror_stopping (p->mirror)) {
    r = copy_data (p, sector, half);
    return worse (r, copy_data (p, sector + half, count - half));
  }
  if (source == -EIO && half == 0) {
    if (bad == mirror_in_sync (p->mirror))
      mirror_damage_unreadable (p->mirror, sector, count);
    return NOT_READ;
  }
  if (source < 0)
    return NOT_COPIED;
  *p->sources |= 1UL << source;
  if (bad != 0 && !is_sound (p->mirror, source, sector, count))
    return copy_data (p, sector, count);
  r = write_data (p, source, bad, p->buffer, sector, count, &written);
  rewrite (p->mirror, source, bad, written, p->buffer, sector, count);
  return r;
}

/* A block that has its checksum on no leg is copied to recovering legs all the same: it cannot be read there either,
 * and without it they would never be in sync, which would leave all other blocks with fewer copies.  Legs in sync keep
 * what they have of such a block, and of one whose difference is listed and cannot be decided.
 */
static int
copy_finding (void *context, const struct mirror_survey *s, const struct mirror_finding *f)
{
  struct piece p = *(const struct piece *) context;
  const bool is_evidence = f->verdict == MIRROR_LOST || (f->verdict == MIRROR_UNDECIDED && f->listed != DAMAGE_NONE);
  unsigned long written;
  int r;

  if (f->verdict == MIRROR_UNREAD)
    return copy_data (&p, f->sector, f->count);
  if (f->verdict == MIRROR_UNPROVED) {
    mirror_damage_note (s, f, false);
    return s->away == 0 && s->bad_sector ? NOT_READ : NOT_COPIED;
  }
  mirror_damage_copying (s, f);
  if (is_evidence) {
    p.targets &= ~s->legs;
    p.rewritten = 0;
  }
  mirror_settle (s, f);
  *p.sources |= s->legs & 1UL << f->source;
  r = write_data (&p, f->source, ~s->legs & 1UL << f->source, f->data, f->sector, f->count, &written);
  if (r == 0 && p.equalize && !is_evidence)
    mirror_learn (s, f);
  return r;
}

/* The same as copy_data, for whole blocks, of which all legs in sync are read to find the best. */
static int
copy_surveyed (const struct piece *p, sector_t sector, sector_t count)
{
  int r = mirror_survey_all (p->mirror, p->equalize ? MIRROR_TO_EQUALIZE : MIRROR_TO_READ, sector, count, copy_finding,
                             (void *) p);

  return r == 0 || r == NOT_READ ? r : NOT_COPIED;
}

/* The same as copy_data, for a piece that is verified. */
static int
copy_verified (const struct piece *p, sector_t sector, sector_t count)
{
  struct dm_mirror *m = p->mirror;
  unsigned long bad = 0, written;
  int source = p->equalize && !mirror_sums_are_sure (m, sector, count) ? -1 :
    read_source (m, -1UL, false, p->buffer, sector, count, &bad);

  if (source >= 0 && bad == 0 && mirror_count_right (m, p->buffer, sector, count) == count) {
    *p->sources |= 1UL << source;
    return write_data (p, source, 0, p->buffer, sector, count, &written);
  }
  return copy_surveyed (p, sector, count);
}

/* The extents of the source say that these sectors are zero.  Is that to be believed without reading? */
static bool
may_be_zero (const struct piece *p, sector_t sector, sector_t count)
{
  if (mirror_count_zero (p->mirror, sector, count) < count)
    return false;
  FOR_EACH_LEG (i, p->equalize ? sources (p->mirror) : 0)
    if (zero_run (p->mirror, i, sector, count) < count)
      return false;
  return true;
}

/* ZERO is the piece for sectors that are zero. */
static int
copy_extent (const struct piece *p, const struct piece *zero, const struct bdev_extent *extent,
             sector_t sector, sector_t count)
{
  int r;

  if (!p->verified)
    return extent->zero ? zero_targets (zero, sector, count) : copy_data (p, sector, count);
  if (!extent->zero || !may_be_zero (p, sector, count))
    return copy_verified (p, sector, count);
  r = zero_targets (zero, sector, count);
  if (r == 0 && p->equalize && p->ticket != DM_SUM_NO_TICKET)
    dm_sum_set_zero (p->mirror->sums, p->ticket, sector / DM_SUM_SECTORS, dm_sum_blocks (count));
  return r;
}

/* Choose a source, and set EXTENTS to what it has from AT on; to data, if that is not known.
 * Returns how many there are.
 */
static int
find_extents (const struct piece *p, sector_t at, unsigned long *source,
              struct bdev_extent *extents)
{
  struct dm_mirror *m = p->mirror;
  unsigned int leg = mirror_choose_source (m, sources (m));
  const struct io_region *r = &m->legs[leg].region;
  uint64_t length = (p->sector + p->count - at) * DM_IO_SECTOR_SIZE;
  int n = bdev_extents (r->bdev, (r->sector + at) * DM_IO_SECTOR_SIZE, length,
                        extents, MAX_EXTENTS);

  *source = 1UL << leg;
  if (n <= 0 || !(sources (m) & *source)) {
    extents[0] = (struct bdev_extent) { .length = length };
    n = 1;
  }
  return bdev_round_extents (extents, n, p->verified ? DM_SUM_BYTES : m->block_size);
}

/* Then the first leg may be wrong (H3).  Only whole blocks can be surveyed. */
static bool
has_listed_difference (const struct piece *p)
{
  sector_t sector = p->sector, count = p->count;
  struct damage_range damage;

  mirror_whole_blocks (p->mirror, &sector, &count);
  return count == p->count && mirror_damage_find (p->mirror, sector, count, ~(1U << DAMAGE_UNREADABLE), &damage);
}

/* Called with the range of the piece locked. */
static int
copy_piece (struct piece *p)
{
  sector_t at = p->sector, end = p->sector + p->count, length;
  struct bdev_extent extents[MAX_EXTENTS];
  struct piece zero = *p;
  unsigned long source;
  int n, i, r = 0;

  p->verified = mirror_can_verify (p->mirror, p->sector, p->count);
  if (p->verified)
    p->ticket = mirror_ticket (p->mirror, p->sector, p->count);
  if (has_listed_difference (p))
    return copy_surveyed (p, p->sector, p->count);
  while (at < end) {
    n = find_extents (p, at, &source, extents);
    *p->sources |= source;
    zero.targets = p->targets & (~source | p->rewritten);
    zero.shown = p->rewritten != 0 ? source : 0;
    for (i = 0; i < n && at < end; i++) {
      length = MIN (extents[i].length / DM_IO_SECTOR_SIZE, end - at);
      r = worse (r, copy_extent (p, &zero, &extents[i], at, length));
      at += length;
    }
  }
  return r;
}

/* The legs to which an item is written.  When legs are made equal, recovering ones are written,
 * too: they may have been copied from a leg that has lost data since.
 */
static unsigned long
targets_of (const struct dm_mirror *m, const struct mirror_item *item)
{
  return item->reconcile || item->rewrite ? mirror_used (m) :
    item->out_of_sync & mirror_recovering (m);
}

/* Those targets that are written even if they are the source, as what they return may not be
 * durable.  When reconciling these are all legs in sync: a flush may have failed before the last
 * server ended, and nothing has recorded that.
 */
static unsigned long
rewritten_of (const struct dm_mirror *m, const struct mirror_item *item)
{
  return item->reconcile ? mirror_in_sync (m) :
    item->rewrite ? mirror_unflushed (m) : 0;
}

/* Make a piece equal, unless another thread has reconciled the chunk meanwhile: then it may be
 * clean.  The sources are flushed first only if this server has written there: a leg in sync has
 * lost nothing that the last server flushed.
 */
static int
reconcile_piece (struct piece *p, const struct mirror_item *item)
{
  struct dm_mirror *m = p->mirror;
  unsigned long absent;
  bool written = dm_log_was_written (m->log, p->sector, p->count);
  int r;

  if (!item->rewrite &&
      dm_log_next_unreconciled (m->log, item->first, item->end) == item->end)
    return 0;
  r = dm_log_begin (m->log, p->sector, p->count, &absent);
  if (r < 0)
    return r;
  if (written)
    flush_sources (m, mirror_in_sync (m));
  r = copy_piece (p);
  dm_log_end (m->log, p->sector, p->count);
  return r;
}

static int
copy_locked (struct dm_mirror *m, struct mirror_item *item, sector_t sector,
             sector_t count, void *buffer)
{
  struct piece piece = {
    .mirror = m, .sector = sector, .count = count, .buffer = buffer,
    .sources = &item->sources, .equalize = item->reconcile || item->rewrite,
  };
  struct range_lock range;
  int r = -EIO;

  range_lock (&m->ranges, &range, sector, count);
  piece.targets = targets_of (m, item);
  piece.rewritten = rewritten_of (m, item);
  if (piece.equalize)
    r = reconcile_piece (&piece, item);
  else if (piece.targets != 0)
    r = copy_piece (&piece);
  range_unlock (&m->ranges, &range);
  return r;
}

/* Unlike reconcile_piece, this does not ask the log if the chunk has been reconciled. */
int
mirror_make_alike (struct dm_mirror *m, sector_t sector, sector_t count,
                   void *buffer)
{
  struct mirror_item item = { .reconcile = true };
  struct piece piece = {
    .mirror = m, .sector = sector, .count = count, .buffer = buffer,
    .sources = &item.sources, .equalize = true,
  };
  struct range_lock range;
  unsigned long absent;
  int r;

  range_lock (&m->ranges, &range, sector, count);
  piece.targets = targets_of (m, &item);
  piece.rewritten = rewritten_of (m, &item);
  r = dm_log_begin (m->log, sector, count, &absent);
  if (r == 0) {
    flush_sources (m, mirror_in_sync (m));
    r = copy_piece (&piece);
    dm_log_end (m->log, sector, count);
  }
  range_unlock (&m->ranges, &range);
  return r;
}

uint64_t
mirror_zero_end (struct dm_mirror *m, struct mirror_item *item)
{
  sector_t chunk = dm_log_chunk (m->log), sector = item->first * chunk;
  sector_t all = MIN (item->end * chunk, mirror_sectors (m)) - sector, zero = all;
  unsigned int source = mirror_choose_source (m, sources (m));
  unsigned long legs = targets_of (m, item) | 1UL << source;
  struct range_lock range;

  if (item->reconcile)
    return item->first;         /* zeroes that a leg returns may not be durable */
  /* Look at the first chunk without the lock, so that writes do not have to wait if it has data. */
  if (zero_run (m, source, sector, MIN (chunk, all)) < MIN (chunk, all))
    return item->first;
  range_lock (&m->ranges, &range, sector, all);
  item->sources |= 1UL << source;
  FOR_EACH_LEG (i, legs)
    if (zero > 0)
      zero = zero_run (m, i, sector, zero);
  zero = mirror_count_zero (m, sector, zero);
  if (!(sources (m) & 1UL << source))
    zero = 0;                   /* it was dropped, so it may have lost writes */
  range_unlock (&m->ranges, &range);
  return zero == all ? item->end : item->first + zero / chunk;
}

int
mirror_do_without (struct dm_mirror *m)
{
  unsigned long in_sync = mirror_in_sync (m);

  if (COUNT (in_sync) != 1 || mirror_is_outage (m) || dm_log_keep_lease (m->log) < 0)
    return NOT_COPIED;
  mirror_distrust (m, in_sync);
  return 0;
}

int
mirror_copy_item (struct dm_mirror *m, struct mirror_item *item,
                  void *buffer, bool paced)
{
  sector_t chunk = dm_log_chunk (m->log), at = item->first * chunk, count;
  sector_t end = MIN (item->end * chunk, mirror_sectors (m));
  uint64_t begun;
  int r = 0;

  for (; at < end; at += count) {
    if (paced && mirror_must_rest (m, item))
      return -ECANCELED;
    begun = clock_now ();
    count = MIN (MIRROR_PIECE, end - at);
    r = worse (r, copy_locked (m, item, at, count, buffer));
    if (paced)
      mirror_pace (m, begun, count * DM_IO_SECTOR_SIZE);
  }
  return r == NOT_COPIED && item->reconcile ? mirror_do_without (m) : r;
}

/*----------------------------------------------------------------------
 * Repairing legs that could not be read (R1)
 */

/* A part of the volume, with its range locked, and the legs that could not be read there. */
struct repair {
  struct dm_mirror *mirror;
  unsigned long legs;
  unsigned char *buffer;
};

static void
repair_unverified (const struct repair *r, sector_t sector, sector_t count)
{
  unsigned long bad;
  int source;

  do
    source = read_source (r->mirror, ~r->legs, true, r->buffer, sector, count, &bad);
  while (source >= 0 && !is_sound (r->mirror, source, sector, count));
  if (source >= 0)
    rewrite (r->mirror, source, bad | r->legs, 0, r->buffer, sector, count);
}

static int
repair_finding (void *context, const struct mirror_survey *s, const struct mirror_finding *f)
{
  const struct repair *r = context;
  unsigned long in_part = r->legs & ~s->legs & mirror_used (r->mirror); /* a survey does not read these */

  if (f->verdict == MIRROR_UNREAD)      /* but one of them may have it */
    repair_unverified (r, f->sector, f->count);
  else if (mirror_settle (s, f) && in_part != 0)
    mirror_mend (s, f, in_part);
  return 0;
}

void
mirror_repair (struct dm_mirror *m, unsigned long legs, sector_t sector,
               sector_t count)
{
  g_autofree unsigned char *buffer = NULL;
  struct repair repair = { .mirror = m, .legs = legs };
  struct range_lock range;
  sector_t end;

  if (dm_sum_is_on (m->sums))
    mirror_whole_blocks (m, &sector, &count);
  end = sector + count;
  repair.buffer = buffer = g_try_malloc (MIN (count, MIRROR_PIECE) * DM_IO_SECTOR_SIZE);
  if (buffer == NULL) {
    g_warning ("no memory to rewrite what could not be read");
    return;
  }
  for (; sector < end; sector += count) {
    count = MIN (MIRROR_PIECE, end - sector);
    range_lock (&m->ranges, &range, sector, count);
    if (mirror_can_verify (m, sector, count))
      mirror_survey_all (m, MIRROR_TO_READ, sector, count, repair_finding, &repair);
    else
      repair_unverified (&repair, sector, count);
    range_unlock (&m->ranges, &range);
  }
}
