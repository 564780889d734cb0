/* dmio
 * Copyright the dmio authors
 * SPDX-License-Identifier: BSD-3-Clause
 */

/* A piece is copied with its range locked, so no write to it is in flight (S1).  A chunk may have
 * several pieces.  Writes to the chunk between two of them go to the target as well, since a
 * recovering leg is written, so what was copied stays right.  If the target fails meanwhile, the
 * chunk is dirty or has not been recorded as copied; either way it is out of sync on the leg again.
 *
 * If some sectors cannot be read from any leg, all others are still copied, block by block if need
 * be (R2).  What is zero on the source is made zero on the target, unless it is already: holes stay
 * holes.
 *
 * With checksums, what is read is verified before it is written (I4).  If it is wrong, or legs are
 * made equal where no checksum is sure, all legs in sync are surveyed, and the best that they have
 * is copied.  Its checksum counts from then on (I2).
 */

#include <config.h>

#include <inttypes.h>
#include <string.h>

#include "base/memory.h"
#include "dm-mirror/jobs.h"
#include "dm-mirror/leg-io.h"
#include "dm-mirror/mirror-damage.h"
#include "dm-mirror/repair.h"

#define MAX_EXTENTS 16

/*----------------------------------------------------------------------
 * Repairs
 */

/* Read back what has been written to LEGS for F, and compare it if F has data.  A leg that is still
 * wrong, or cannot be read, has failed (I4, R1).  True if none of those stays in use.
 */
static bool
read_back (struct dm_mirror *m, const struct finding *f, unsigned long legs, void *buffer)
{
  struct leg_failure failure = { DM_IO_READ, f->sector, f->count, .source = 1UL << f->source };

  FOR_EACH_LEG (i, legs & members_written (m)) {
    int error = leg_io_read (m, i, buffer, f->sector, f->count, NULL);

    if (error == 0 && f->data != NULL && memcmp (buffer, f->data, BYTES (f->count)) != 0)
      error = EBADMSG;
    if (error != 0)
      leg_failure_add (&failure, i, error);
    else if (f->wrong & 1UL << i)
      members_tell_corrected (m, i, f->sector, f->count, f->verdict == VERDICT_PROVED);
    else
      members_tell_rewritten (m, i, f->sector, f->count);
  }
  if (failure.legs != 0)
    members_drop (m, &failure);
  return (failure.legs & members_written (m)) == 0;
}

/* The other legs get a new time first.  Else a start after a crash would take them for old copies,
 * and make all of the chunk equal to the leg that was wrong.
 */
bool
repair_finding (const struct survey *s, const struct finding *f, unsigned long legs)
{
  struct dm_mirror *m = s->mirror;
  void *buffer = g_try_malloc (BYTES (f->count));
  unsigned long absent;

  if (buffer == NULL || dm_log_begin (m->log, f->sector, f->count, &absent) < 0) {
    g_free (buffer);
    return false;
  }
  leg_io_touch (m, members_in_sync (m) & ~legs & ~members_offline (m) & ~members_unflushed (m),
                "after a crash it may be taken for an old copy");
  bool ok = leg_io_write_copy (m, legs, 1UL << f->source, 0, f->data, f->sector, f->count) == 0;
  leg_io_flush (m, legs & members_written (m) & ~members_unflushed (m));
  leg_io_uncache (m, legs & members_written (m), f->sector, f->count);
  ok = read_back (m, f, legs, buffer) && ok;
  if (ok && s->purpose == SURVEY_TO_LEARN)
    survey_learn (s, f);
  dm_log_end (m->log, f->sector, f->count);
  g_free (buffer);
  return ok;
}

static void
tell_lost (struct dm_mirror *m, const struct finding *f)
{
  mirror_damage_count_hit (m);
  members_tell (m, f->source, NOTICE_DATA_LOST,
                ": %" PRIu64 " bytes at offset %" PRIu64 " do not have their checksums, %s, so "
                "reads of them fail; write them again, in whole blocks of %d bytes, from a backup; "
                "or take what one region has with 'dmioctl scrub start --repair-from LEG'",
                BYTES (f->count), BYTES (f->sector),
                f->verdict == VERDICT_LOST ? "nor have they on any other region in sync" :
                                             "and other regions in sync cannot be read now",
                DM_SUM_BYTES);
}

bool
repair_settle (const struct survey *s, const struct finding *f)
{
  if (f->verdict == VERDICT_LOST || f->verdict == VERDICT_UNPROVED ||
      f->verdict == VERDICT_UNREAD) {
    if (f->wrong != 0)
      tell_lost (s->mirror, f);
    survey_list_damage (s, f, false);
    return false;
  }
  const unsigned long legs = s->bad | (f->verdict == VERDICT_PROVED ? f->wrong : 0);
  const bool repaired = legs != 0 && repair_finding (s, f, legs);

  if (f->verdict == VERDICT_PROVED) /* without a checksum, legs may differ here since a crash */
    survey_list_damage (s, f, repaired);
  return true;
}

/* The arguments of repair_read. */
struct reader {
  unsigned char *data;
  sector_t sector, end;
  struct finding *last;
};

/* The last block is longer than it was if the volume has grown. */
static int
read_finding (void *context, const struct survey *s, const struct finding *f)
{
  const struct reader *r = context;

  if (r->last != NULL)
    *r->last = *f;
  if (!repair_settle (s, f))
    return -EIO;
  memcpy (r->data + BYTES (f->sector - r->sector), f->data,
          BYTES (MIN (f->count, r->end - f->sector)));
  return 0;
}

int
repair_read (struct dm_mirror *m, void *data, sector_t sector, sector_t count, struct finding *last)
{
  struct reader reader = { data, sector, sector + count, last };

  compare_whole_blocks (m, &sector, &count);
  return survey_all (m, SURVEY_TO_READ, sector, count, read_finding, &reader);
}

unsigned int
repair_choose_source (const struct dm_mirror *m, unsigned long legs)
{
  legs = preferably_not (legs, members_offline (m));
  return FIRST (preferably_not (legs, members_unflushed (m)));
}

/* Flush legs before their data is copied to a leg in sync.  A leg that has lost writes fails this
 * flush and is dropped, so that it cannot be the source.  Called with the range locked.
 */
static void
flush_sources (struct dm_mirror *m, unsigned long legs)
{
  if (COUNT (members_written (m)) > 1)
    leg_io_flush (m, legs & members_written (m) & ~members_unflushed (m));
}

/* Read from one of LEGS that is in sync, and if that fails from another.  If the leg has left the
 * set when it has been read, it may have lost writes, and another is read.  IN_PART: also read legs
 * that are in sync for these sectors only.  Returns the leg; -EIO if there was a bad sector, so
 * that a part may be readable; or another negative errno.  Sets *BAD to the legs with a bad sector.
 */
static int
read_source (struct dm_mirror *m, unsigned long legs, bool in_part, void *buffer, sector_t sector,
             sector_t count, unsigned long *bad)
{
  const sector_t part = in_part ? count : 0;

  *bad = 0;
  for (legs &= members_readable (m, sector, part); legs != 0;) {
    const unsigned int leg = repair_choose_source (m, legs);
    const int error = leg_io_read (m, leg, buffer, sector, count, NULL);

    if (error != 0)
      members_log_unread (m, leg, sector, count, error,
                          "reading from the next region in sync, to copy it");
    else if (members_readable (m, sector, part) & 1UL << leg)
      return leg;
    if (error == EIO)
      *bad |= 1UL << leg & ~members_offline (m);
    legs &= members_readable (m, sector, part) & ~(1UL << leg);
  }
  return *bad != 0 ? -EIO : -ENOTCONN;
}

/* Flush a leg that was read.  True if it is still in sync for these sectors; if it has lost writes,
 * the flush has failed and the leg was dropped.
 */
static bool
is_sound (struct dm_mirror *m, unsigned int leg, sector_t sector, sector_t count)
{
  flush_sources (m, 1UL << leg);
  return members_readable (m, sector, count) & 1UL << leg;
}

/* Called with the range locked: write BUFFER, which was read from SOURCE, to LEGS, which could not
 * be read (R1).  Legs in WRITTEN have it already.  BUFFER is overwritten.
 */
static void
rewrite (struct dm_mirror *m, unsigned int source, unsigned long legs, unsigned long written,
         void *buffer, sector_t sector, sector_t count)
{
  unsigned long absent;

  legs &= members_written (m);
  if (legs == 0 || dm_log_begin (m->log, sector, count, &absent) < 0)
    return;
  leg_io_write_copy (m, legs & ~written, 1UL << source, 0, buffer, sector, count);
  read_back (m, &(struct finding){ sector, count, .source = source }, legs, buffer);
  dm_log_end (m->log, sector, count);
}

/* Legs that could not be read in a locked range. */
struct unreadable {
  unsigned long legs;
  void *buffer;
};

static void
repair_unverified (struct dm_mirror *m, const struct unreadable *u, sector_t sector, sector_t count)
{
  unsigned long bad;
  int source;

  do
    source = read_source (m, ~u->legs, true, u->buffer, sector, count, &bad);
  while (source >= 0 && !is_sound (m, source, sector, count));
  if (source >= 0)
    rewrite (m, source, bad | u->legs, 0, u->buffer, sector, count);
}

/* A survey does not read legs that are used in part, but one of them may have the blocks. */
static int
repair_verified (void *context, const struct survey *s, const struct finding *f)
{
  const struct unreadable *u = context;
  const unsigned long in_part = u->legs & ~s->legs & members_written (s->mirror);

  if (f->verdict == VERDICT_UNREAD)
    repair_unverified (s->mirror, u, f->sector, f->count);
  else if (repair_settle (s, f) && in_part != 0)
    repair_finding (s, f, in_part);
  return 0;
}

void
repair_unreadable (struct dm_mirror *m, unsigned long legs, sector_t sector, sector_t count)
{
  struct range_lock range;

  if (dm_sum_is_on (m->sums))
    compare_whole_blocks (m, &sector, &count);
  g_autofree void *buffer = g_try_malloc (BYTES (MIN (count, REPAIR_PIECE)));
  struct unreadable u = { legs, buffer };

  if (buffer == NULL) {
    g_warning ("no memory to rewrite what could not be read");
    return;
  }
  for (const sector_t end = sector + count; sector < end; sector += count) {
    count = MIN (REPAIR_PIECE, end - sector);
    range_lock (m->ranges, &range, sector, count);
    if (compare_has_sums (m, sector, count))
      survey_all (m, SURVEY_TO_READ, sector, count, repair_verified, &u);
    else
      repair_unverified (m, &u, sector, count);
    range_unlock (m->ranges, &range);
  }
}

/*----------------------------------------------------------------------
 * Copies
 */

/* A part of the volume that is being copied, with its range locked. */
struct piece {
  struct dm_mirror *mirror;
  struct copy *copy;
  unsigned long targets;   /* legs to write; the leg that was read is left out */
  unsigned long rewritten; /* targets that are written even if they are the source */
  bool equalize;           /* legs in sync are made equal */
  bool verified;           /* there are checksums, and the piece consists of whole blocks */
  uint64_t ticket;         /* then: from compare_ticket */
};

/* The targets of data that SOURCE has.  The legs in WRONG have something else. */
static unsigned long
targets_of (const struct piece *p, unsigned int source, unsigned long wrong)
{
  return p->targets & (~(1UL << source) | p->rewritten | wrong);
}

/* Write DATA, or zeroes if it is NULL, to these targets.  Zeroes are not written where extents show
 * them, except to legs in WRONG; but if a leg has to be rewritten, all get the same request.
 */
static int
write_data (const struct piece *p, unsigned int source, unsigned long wrong, const void *data,
            sector_t sector, sector_t count)
{
  struct dm_mirror *m = p->mirror;
  const unsigned long all = targets_of (p, source, wrong);
  const unsigned long from = p->rewritten != 0 ? 1UL << source : 0;
  unsigned long legs = all & (p->rewritten | wrong);
  const unsigned int flags = legs == 0 ? BDEV_SPARSE : 0;

  if (data != NULL && !memory_is_zero (data, BYTES (count)))
    return leg_io_write_copy (m, all, from, 0, data, sector, count);
  FOR_EACH_LEG (i, all & ~legs & members_written (m))
    if (leg_io_count_zero (m, 1UL << i, sector, count) < count)
      legs |= 1UL << i;
  return leg_io_write_copy (m, legs, from, flags, NULL, sector, count);
}

/* Copy sectors that may be data.  If no leg can read all of them, copy each half by itself, down to
 * a block: the legs may have bad sectors in different places.
 */
static int
copy_data (const struct piece *p, sector_t sector, sector_t count)
{
  struct dm_mirror *m = p->mirror;
  unsigned long bad;
  const int source = read_source (m, ~0UL, false, p->copy->buffer, sector, count, &bad);
  const sector_t half = mirror_half (m, count);

  if (source == -EIO && half > 0 && !jobs_are_stopping (m)) {
    const int r = copy_data (p, sector, half);
    return worse_result (r, copy_data (p, sector + half, count - half));
  }
  if (source == -EIO && half == 0) {
    if (bad == members_in_sync (m))
      mirror_damage_add (m, DAMAGE_UNREADABLE, sector, count);
    return -ENODATA;
  }
  if (source < 0)
    return -EIO;
  p->copy->sources |= 1UL << source;
  if (bad != 0 && !is_sound (m, source, sector, count))
    return copy_data (p, sector, count);
  const int r = write_data (p, source, bad, p->copy->buffer, sector, count);
  rewrite (m, source, bad, targets_of (p, source, bad), p->copy->buffer, sector, count);
  return r;
}

/* A block that has its checksum on no leg is copied to recovering legs all the same: it cannot be
 * read there either, and without it they would never be in sync, which would leave all other blocks
 * with fewer copies.  Legs in sync keep what they have of such a block, and of one whose difference
 * is listed and cannot be decided.
 */
static int
copy_finding (void *context, const struct survey *s, const struct finding *f)
{
  struct piece p = *(const struct piece *)context;
  const bool is_undecided = f->verdict == VERDICT_UNDECIDED;
  const bool is_evidence = f->verdict == VERDICT_LOST || (is_undecided && f->listed != DAMAGE_NONE);
  const bool one_voice = f->verdict == VERDICT_AGREED && COUNT (s->legs & ~s->away & ~s->bad) == 1;

  if (f->verdict == VERDICT_UNREAD)
    return copy_data (&p, f->sector, f->count);
  if (f->verdict == VERDICT_UNPROVED) {
    survey_list_damage (s, f, false);
    return s->away == 0 && s->bad_sector ? -ENODATA : -EIO;
  }
  if (f->listed == DAMAGE_REPAIRABLE && (is_undecided || one_voice)) /* the copy must not vote */
    mirror_damage_add (p.mirror, DAMAGE_UNDECIDED, f->sector, f->count);
  if (is_evidence) {
    p.targets &= ~s->legs;
    p.rewritten = 0;
  }
  repair_settle (s, f);
  p.copy->sources |= s->legs & 1UL << f->source;
  const int r =
    write_data (&p, f->source, ~s->legs & 1UL << f->source, f->data, f->sector, f->count);
  if (r == 0 && p.equalize && !is_evidence)
    survey_learn (s, f);
  return r;
}

/* The same as copy_data, for whole blocks, of which all legs in sync are read to find the best. */
static int
copy_surveyed (struct piece *p, sector_t sector, sector_t count)
{
  const int r = survey_all (p->mirror, p->equalize ? SURVEY_TO_EQUALIZE : SURVEY_TO_READ, sector,
                            count, copy_finding, p);

  return r == 0 || r == -ENODATA ? r : -EIO;
}

/* The same as copy_data, for a piece that is verified. */
static int
copy_verified (struct piece *p, sector_t sector, sector_t count)
{
  struct dm_mirror *m = p->mirror;
  unsigned long bad;

  if (p->equalize && !compare_sums_are_sure (m, sector, count))
    return copy_surveyed (p, sector, count);
  const int source = read_source (m, ~0UL, false, p->copy->buffer, sector, count, &bad);
  if (source < 0 || bad != 0 || compare_count_right (m, p->copy->buffer, sector, count) < count)
    return copy_surveyed (p, sector, count);
  p->copy->sources |= 1UL << source;
  return write_data (p, source, 0, p->copy->buffer, sector, count);
}

/* ZERO: the extents of SOURCE say so.  With checksums that alone is not believed. */
static int
copy_extent (struct piece *p, unsigned int source, bool zero, sector_t sector, sector_t count)
{
  struct dm_mirror *m = p->mirror;

  if (!p->verified)
    return zero ? write_data (p, source, 0, NULL, sector, count) : copy_data (p, sector, count);
  if (!zero || compare_count_zero (m, sector, count) < count ||
      (p->equalize && leg_io_count_zero (m, members_in_sync (m), sector, count) < count))
    return copy_verified (p, sector, count);
  const int r = write_data (p, source, 0, NULL, sector, count);
  if (r == 0 && p->equalize && p->ticket != DM_SUM_NO_TICKET)
    compare_set_sums (m, p->ticket, NULL, sector, count);
  return r;
}

/* Then the first leg may be wrong (H3).  Only whole blocks can be surveyed. */
static bool
has_listed_difference (struct dm_mirror *m, sector_t sector, sector_t count)
{
  sector_t whole = count;
  struct damage_range damage;

  compare_whole_blocks (m, &sector, &whole);
  return whole == count &&
         mirror_damage_find (m, sector, count, ~(1U << DAMAGE_UNREADABLE), &damage);
}

/* Called with the range locked.  What has no extents that can be believed is taken for data. */
static int
copy_extents (struct piece *p, sector_t at, sector_t end)
{
  struct dm_mirror *m = p->mirror;
  struct bdev_extent extents[MAX_EXTENTS];
  int r = 0;

  p->verified = compare_has_sums (m, at, end - at);
  if (p->verified)
    p->ticket = compare_ticket (m, at, end - at);
  if (has_listed_difference (m, at, end - at))
    return copy_surveyed (p, at, end - at);
  while (at < end) {
    const unsigned int source = repair_choose_source (m, members_in_sync (m));
    int n = leg_io_extents (m, source, at, end - at, extents, MAX_EXTENTS);

    if (n <= 0 || !(members_in_sync (m) & 1UL << source)) {
      extents[0] = (struct bdev_extent){ .length = BYTES (end - at) };
      n = 1;
    }
    n = bdev_round_extents (extents, n, p->verified ? DM_SUM_BYTES : m->block_size);
    p->copy->sources |= 1UL << source;
    for (int i = 0; i < n && at < end; i++) {
      const sector_t length = MIN (extents[i].length / DM_IO_SECTOR_SIZE, end - at);

      r = worse_result (r, copy_extent (p, source, extents[i].zero, at, length));
      at += length;
    }
  }
  return r;
}

/* Called with the range locked.  Recovering legs are written, too: they may have been copied from a
 * leg that has lost data since.  So are sources whose data may not be durable.  When reconciling
 * these are all: a flush may have failed before the last server ended, and nothing has recorded
 * that.  The sources are flushed first only if this server may have written there: a leg in sync
 * has lost nothing that the last server flushed.
 */
static int
equalize (struct dm_mirror *m, struct copy *copy, sector_t sector, sector_t count)
{
  struct piece p = { m, copy, members_written (m), .equalize = true };
  const uint64_t chunk = sector / dm_log_chunk (m->log);
  unsigned long absent;

  p.rewritten = copy->kind == COPY_REWRITE ? members_unflushed (m) : members_in_sync (m);
  const bool flush =
    copy->kind == COPY_RECONCILE_PART || dm_log_was_written (m->log, sector, count);
  if (copy->kind == COPY_RECONCILE && dm_log_next_unreconciled (m->log, chunk, chunk + 1) > chunk)
    return 0; /* another thread has done it, and it may be clean */
  if (dm_log_begin (m->log, sector, count, &absent) < 0)
    return -EIO;
  if (flush)
    flush_sources (m, members_in_sync (m));
  const int r = copy_extents (&p, sector, sector + count);
  dm_log_end (m->log, sector, count);
  return r;
}

static int
copy_piece (struct dm_mirror *m, struct copy *copy, sector_t sector, sector_t count)
{
  struct range_lock range;
  int r = -EIO;

  range_lock (m->ranges, &range, sector, count);
  struct piece p = { m, copy, .targets = copy->targets & members_recovering (m) };
  if (copy->kind != COPY_RESYNC)
    r = equalize (m, copy, sector, count);
  else if (p.targets != 0)
    r = copy_extents (&p, sector, sector + count);
  range_unlock (m->ranges, &range);
  return r;
}

/* The only leg in sync could not be written again.  Go on reading it, but let flushes fail until it
 * has been rewritten.  Not if it cannot be reached, or it was the log that could not be written.
 */
static int
distrust_last (struct dm_mirror *m)
{
  const unsigned long in_sync = members_in_sync (m);

  if (COUNT (in_sync) != 1 || members_is_outage (m) || dm_log_keep_lease (m->log) < 0)
    return -EIO;
  members_distrust (m, in_sync);
  return 0;
}

int
repair_copy (struct dm_mirror *m, struct copy *copy, sector_t sector, sector_t count)
{
  const bool reconciles = copy->kind == COPY_RECONCILE || copy->kind == COPY_RECONCILE_PART;
  int r = 0;

  for (const sector_t end = MIN (sector + count, mirror_sectors (m)); sector < end;
       sector += REPAIR_PIECE)
    r = worse_result (r, copy_piece (m, copy, sector, MIN (REPAIR_PIECE, end - sector)));
  return r == -EIO && reconciles ? distrust_last (m) : r;
}

uint64_t
repair_skip_zeroes (struct dm_mirror *m, struct copy *copy, uint64_t first, uint64_t end)
{
  const sector_t chunk = dm_log_chunk (m->log), sector = first * chunk;
  const sector_t all = MIN (end * chunk, mirror_sectors (m)) - sector;
  const unsigned long source = 1UL << repair_choose_source (m, members_in_sync (m));
  const unsigned long legs = (copy->targets & members_recovering (m)) | source;
  struct range_lock range;

  /* Try the first chunk without the lock, so that writes do not have to wait if it has data. */
  if (leg_io_count_zero (m, source, sector, MIN (chunk, all)) < MIN (chunk, all))
    return first;
  range_lock (m->ranges, &range, sector, all);
  copy->sources |= source;
  sector_t zero = compare_count_zero (m, sector, leg_io_count_zero (m, legs, sector, all));
  if (!(members_in_sync (m) & source))
    zero = 0; /* it was dropped, so it may have lost writes */
  range_unlock (m->ranges, &range);
  return zero == all ? end : first + zero / chunk;
}
