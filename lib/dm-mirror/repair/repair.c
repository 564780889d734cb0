/* dmio
 * Copyright the dmio authors
 * SPDX-License-Identifier: BSD-3-Clause
 */

/* A range is repaired in pieces of at most COMPARE_SECTORS.  A piece is compared and written with
 * its range locked, so no write to it is in flight (S1).  Writes to the chunk between two pieces go
 * to a target as well, since a recovering leg is written, so what was copied stays right.  If the
 * target fails meanwhile, the chunk is dirty or has not been recorded as copied; either way it is
 * out of sync on the leg again.
 *
 * Only blocks that differ are written, so holes stay holes and shared extents stay shared.  But
 * after a crash or an error a cache may show data that its medium lacks.  Then the medium is read.
 * A leg where that is not possible, or whose flush has failed, is forced: it is written anyway.
 *
 * Where a leg cannot read a piece, its blocks are taken one by one; and where no leg can read a
 * block, its sectors are (R2).  If that fails, too, a resync skips the block (S7).
 */

#include <config.h>

#include <string.h>

#include "dm-mirror/io/io-private.h"
#include "dm-mirror/io/verify.h"
#include "dm-mirror/jobs.h"
#include "dm-mirror/repair/mirror-damage.h"
#include "dm-mirror/repair/recent-set.h"
#include "dm-mirror/repair/remote-compare.h"
#include "dm-mirror/repair/repair-private.h"
#include "dm-mirror/repair/repair.h"

/* How often a comparison is tried while the legs keep changing. */
#define TRIES 10
/* A piece has at most so many sectors on all legs together. */
#define ALL_SECTORS (8 * COMPARE_SECTORS)
/* With checksums, up to this many sectors of holes are skipped under one lock. */
#define HOLE_SECTORS (UINT64_C (1) << 27)

/*----------------------------------------------------------------------
 * Blocks that no leg has returned
 */

static int repair_part (struct repair *r, sector_t sector, sector_t count);

/* No leg has returned the data.  Each may have a different bad sector in the block. */
static int
settle_unread (struct repair *r, struct finding f)
{
  const struct comparison *s = &r->comparison;
  const bool is_bad = s->bad_sector && (s->away & s->legs) == 0;
  const sector_t half = mirror_half (r->mirror, f.count);

  if (f.verdict == VERDICT_UNREAD && s->bad_sector && half > 0 && !scans (r)) {
    const int result = repair_part (r, f.sector, half);
    return worse_result (result, repair_part (r, f.sector + half, f.count - half));
  }
  findings_list (s, &f, false);
  if (f.sector >= r->end || f.sector + f.count <= r->first)
    return 0;
  return r->kind == REPAIR_READ && f.wrong != 0 ? -EBADMSG : is_bad ? -ENODATA : -EIO;
}

/* A chunk is copied only after it has been reconciled. */
static bool
holds_up_a_leg (const struct repair *r, const struct finding *f)
{
  const unsigned long legs = members_recovering (r->mirror);

  return r->kind == REPAIR_RESYNC ||
         (r->kind == REPAIR_RECONCILE &&
          dm_log_in_sync_for (r->mirror->log, legs, f->sector, f->count) != legs);
}

static int
settle_unread_block (struct repair *r, struct finding f)
{
  const unsigned long bad = r->comparison.bad & r->comparison.legs;
  const int result = settle_unread (r, f);
  sector_t sector = f.sector, count = f.count;

  verify_whole_blocks (r->mirror, &sector, &count);
  if (result != -ENODATA || count != f.count || !holds_up_a_leg (r, &f))
    return result;
  return skip_block (r->mirror, &f, bad, r->comparison.targets) ? 0 : result;
}

/*----------------------------------------------------------------------
 * One piece
 */

unsigned long
repair_comparable (const struct dm_mirror *m, enum repair_kind kind)
{
  const unsigned long legs = members_in_sync (m);

  if ((kind == REPAIR_SCRUB && members_recovering (m) != 0) || mirror_is_superseded (m) ||
      legs & (members_offline (m) | members_unflushed (m) | members_in_doubt (m)))
    return 0;
  return COUNT (legs) > 1 || legs == members_all (m) || dm_sum_is_on (m->sums) ? legs : 0;
}

/* A difference proves nothing where legs may differ since a crash (R2), where an old write may
 * still land (S5), or on a recovering leg.  Other jobs end these conditions.
 */
static bool
may_scan (const struct repair *r, unsigned long legs, sector_t sector, sector_t count)
{
  return legs != 0 && repair_comparable (r->mirror, r->kind) == legs &&
         members_count_equal (r->mirror, sector, count) == count;
}

/* Legs that hang, or have other temporary errors, must not leave blocks without checksums. */
static bool
must_wait (const struct repair *r)
{
  const struct comparison *s = &r->comparison;

  return s->away != 0 || !may_scan (r, s->legs, s->sector, s->count) ||
         (r->kind == REPAIR_FILL && s->bad != 0 && !s->bad_sector);
}

/* A disk may need long for each try of a bad sector, so it gets only one more. */
static int
repair_blocks (struct repair *r, sector_t sector, sector_t end)
{
  int result = 0;

  for (; sector < end && (result == 0 || !scans (r)); sector += DM_SUM_SECTORS)
    if (result != 0 && jobs_are_stopping (r->mirror))
      return -EIO;
    else
      result = worse_result (result, repair_part (r, sector, MIN (DM_SUM_SECTORS, end - sector)));
  return result;
}

/* A leg in sync that has not answered is not known to be equal, and may have the only right copy of
 * a block.  So it is neither skipped nor written, but dropped.  Returns -EAGAIN if there is any.
 * In favour of unflushed legs, which may be dead, only a flush drops it (Q15).
 */
static int
drop_away (const struct comparison *s)
{
  struct leg_failure failure = { DM_IO_READ, s->sector, s->count, .source = s->read & s->legs };

  if ((s->away & s->legs) == 0 || (s->legs & ~s->away) == 0)
    return 0;
  if (members_left_unflushed (s->mirror, s->away) != 0)
    return -EIO;
  FOR_EACH_LEG (i, s->away & s->legs)
    leg_failure_add (&failure, i, ENOTCONN);
  return members_drop (s->mirror, &failure) == 0 ? -EAGAIN : -EIO;
}

static bool
are_being_replaced (struct dm_mirror *m, unsigned long legs)
{
  FOR_EACH_LEG (i, legs)
    if (dm_mirror_find_replacement (m, i) < 0)
      return false;
  return true;
}

/* A damaged block is passed only if all legs in sync have answered.  One that is away does not fail
 * by itself while the quorum needs it, or nobody writes.  But neither writes nor its own replace
 * must wait for it because of one block.
 */
static bool
must_not_await (const struct repair *r)
{
  const struct comparison *s = &r->comparison;
  bool is_damaged = s->bad_sector && s->n == 1 && !findings_is_conclusive (s->findings);

  if (r->kind != REPAIR_RESYNC)
    return false;
  FOR_EACH_FINDING (f, s)
    is_damaged |= f->verdict == VERDICT_UNPROVED && f->wrong != 0;
  return is_damaged && (mirror_count (r->mirror, s->legs & ~s->away) < mirror_quorum (r->mirror) ||
                        are_being_replaced (r->mirror, s->legs & s->away));
}

static int
repair_part (struct repair *r, sector_t sector, sector_t count)
{
  struct comparison *s = &r->comparison;
  int result = -EAGAIN;

  r->failed_at = sector;
  for (unsigned int i = 0; i < (scans (r) ? 1 : TRIES) && result == -EAGAIN; i++) {
    if ((result = compare_run (s, sector, count)) == 0 && (equalizes (r) || must_not_await (r)))
      result = drop_away (s);
    if (result == 0 && equalizes (r) && i < TRIES / 2 && undo_unfinished (s))
      result = -EAGAIN;
  }
  if (result < 0 || (scans (r) && must_wait (r)))
    return scans (r) ? -EAGAIN : -EIO;
  /* The comparison shows which blocks are bad, and a skipped block explains an error, too. */
  r->unreadable &= mirror_damage_is_skipped (r->mirror, sector, count) ? 0 : ~s->bad;
  if (s->n == 0)
    return repair_blocks (r, sector, sector + count);
  r->sources |= s->read & s->legs;
  /* A comparison of one block may be made again in this loop, but has no further finding. */
  for (unsigned int i = 0, n = s->n; i < n && (result == 0 || !scans (r)); i++) {
    r->failed_at = s->findings[i].sector;
    const int settled = settle_finding (r, &s->findings[i]);

    result = worse_result (
      result, settled == SETTLE_UNREAD ? settle_unread_block (r, s->findings[i]) : settled);
  }
  return result;
}

/* A leg whose server can read its medium need not be forced. */
static unsigned long
still_forced (struct dm_mirror *m, unsigned long forced, sector_t sector, sector_t count)
{
  return forced & ~remote_compare_uncache (
                    m, remote_compare_legs (m, forced & ~members_failed_flush (m)), sector, count);
}

/* Where a leg's cache proves nothing, make the next read come from its medium.  Returns the legs
 * where that is not possible, which are forced.
 *
 * Where this server has written, the legs in sync are flushed first.  A leg that has lost writes
 * fails the flush and is dropped, so that it cannot be the source; or it stays, and keeps its
 * cache.  A leg in sync has lost nothing that the last server flushed.
 *
 * On a leg server that has kept its cache no flush has failed, so the next flush makes durable what
 * it shows.  With HOLES there is no data in any cache.
 */
static unsigned long
expose_media (const struct repair *r, sector_t sector, sector_t count, bool holes)
{
  struct dm_mirror *m = r->mirror;
  const unsigned long targets = r->comparison.targets;
  unsigned long forced = targets & members_failed_flush (m);
  const unsigned long stale_cache = targets & members_stale_cache (m) & ~forced;

  forced |= stale_cache & ~leg_io_uncache (m, stale_cache, sector, count);
  if (!equalizes (r))
    return forced;
  if (!holes)
    forced = still_forced (m, forced, sector, count);

  const bool was_written = r->kind == REPAIR_REWRITE || dm_log_was_written (m->log, sector, count);

  if (was_written && !members_is_outage (m))
    leg_io_flush (m, members_in_sync (m) & ~members_unflushed (m));
  if (!was_written && sector >= m->sectors_at_start) /* the mirror has never written there */
    return forced | members_unflushed (m);
  const unsigned long legs =
    r->kind == REPAIR_REWRITE ? 0 : members_in_sync (m) & ~members_unflushed (m);
  const unsigned long servers = remote_compare_legs (m, legs);
  const unsigned long exposed =
    holes ? servers :
            (servers & members_kept_cache (m)) |
              remote_compare_uncache (m, servers & ~members_kept_cache (m), sector, count);
  unsigned long cached = legs & ~exposed & ~leg_io_uncache (m, legs, sector, count);

  FOR_EACH_LEG (i, cached & ~members_offline (m)) /* dirty pages of the last server stay cached */
    if (!bdev_is_on_server (members_bdev (m, i)) && leg_io_flush (m, 1UL << i) == 0)
      cached &= ~leg_io_uncache (m, 1UL << i, sector, count);
  return forced | cached | members_unflushed (m);
}

/* Recovering legs may have been copied from a leg that has lost data since; but not in chunks that
 * have been unreconciled ever since the start.
 */
static void
prepare_comparison (struct repair *r, sector_t sector, sector_t count)
{
  struct dm_mirror *m = r->mirror;
  struct comparison *s = &r->comparison;
  const bool all = r->kind == REPAIR_REWRITE || (r->kind == REPAIR_RECONCILE &&
                                                 recent_count_inherited (m, sector, count) < count);

  s->mirror = m;
  s->sparing = r->kind == REPAIR_RESYNC;
  s->in_part = r->kind == REPAIR_READ;
  s->named =
    r->kind == REPAIR_SCRUB && r->scrub->repair && r->scrub->from >= 0 ? 1UL << r->scrub->from : 0;
  s->targets = (all ? ~0UL : r->kind == REPAIR_RESYNC ? r->targets : 0) & members_recovering (m);
}

/* The end of the run of blocks from I on that the same legs lack. */
static uint64_t
end_of_run (const unsigned long *lacking, uint64_t i, uint64_t n)
{
  while (i + 1 < n && lacking[i + 1] == lacking[i])
    i++;
  return i + 1;
}

/* Read the runs from block *NEXT on in one round trip, as many as fit, and advance *NEXT. */
static struct burst *
read_ahead (struct dm_mirror *m, sector_t sector, const unsigned long *lacking, uint64_t *next,
            uint64_t n)
{
  const unsigned int source = compare_choose_source (m, members_in_sync (m));
  struct burst *burst = NULL;

  for (uint64_t end; *next < n; *next = end) {
    end = end_of_run (lacking, *next, n);
    if (lacking[*next] != 0 && lacking[*next] != REMOTE_COMPARE_UNKNOWN &&
        bdev_is_on_server (members_bdev (m, source)) &&
        !leg_io_burst_want (&burst, source, sector + *next * DM_SUM_SECTORS,
                            (end - *next) * DM_SUM_SECTORS))
      break;
  }
  leg_io_burst_read (m, burst);
  return burst;
}

/* Blocks that are known to differ need not be read from the targets. */
static int
repair_known (struct repair *r, sector_t sector, sector_t count, const unsigned long *lacking)
{
  struct comparison *s = &r->comparison;
  const unsigned long targets = s->targets, forced = s->forced;
  const uint64_t n = count / DM_SUM_SECTORS;
  g_autofree struct burst *ahead = NULL;
  int result = 0;

  for (uint64_t i = 0, end, next = 0; i < n; i = end) {
    if (i == next) {
      g_free (ahead);
      s->ahead = ahead = read_ahead (r->mirror, sector, lacking, &next, n);
    }
    end = end_of_run (lacking, i, n);
    const sector_t at = sector + i * DM_SUM_SECTORS, length = (end - i) * DM_SUM_SECTORS;

    s->targets = targets & lacking[i];
    s->forced = lacking[i] == REMOTE_COMPARE_UNKNOWN ?
                  still_forced (r->mirror, forced, at, length) :
                  s->targets;
    if (lacking[i] != 0)
      result = worse_result (result, repair_part (r, at, length));
  }
  s->ahead = NULL;
  return result;
}

static int
repair_resync (struct repair *r, sector_t sector, sector_t count)
{
  unsigned long lacking[COMPARE_BLOCKS];
  const unsigned long targets = r->comparison.targets;
  const unsigned long sources = members_in_sync (r->mirror) & ~members_offline (r->mirror);
  const bool is_remote =
    remote_compare_run (r->mirror, r->comparison.targets, sector, count, lacking);

  r->piece.end = sector + count;
  if (!is_remote)
    r->comparison.forced = still_forced (r->mirror, r->comparison.forced, sector, count);

  int result =
    is_remote ? repair_known (r, sector, count, lacking) : repair_part (r, sector, count);

  r->sources |= is_remote ? sources : 0;
  result = worse_result (result, repair_io_end_piece (r->mirror, &r->piece));
  return result == 0 ?
           repair_io_make_holes (r->mirror, targets & members_written (r->mirror), sector, count) :
           result;
}

static int
repair_exposed (struct repair *r, sector_t sector, sector_t count)
{
  struct dm_mirror *m = r->mirror;
  unsigned long absent;

  prepare_comparison (r, sector, count);
  if (r->kind == REPAIR_RESYNC && r->comparison.targets == 0)
    return -EIO;
  r->comparison.forced = expose_media (r, sector, count, false);
  if (equalizes (r) && dm_log_begin (m->log, sector, count, &absent) < 0)
    return -EIO;

  const int result = (r->kind == REPAIR_RESYNC ? repair_resync : repair_part) (r, sector, count);

  if (equalizes (r))
    dm_log_end (m->log, sector, count);
  return result;
}

/* Set IS_OPEN for the blocks of a piece that a crash may have left different from each other or
 * from their checksums, except those that the recent set or digests show to be equal (E9).
 */
static void
find_open_blocks (struct repair *r, sector_t sector, sector_t count, bool *is_open)
{
  struct dm_mirror *m = r->mirror;
  const unsigned long legs = members_in_sync (m);
  const unsigned int losses = members_losses (m), n = dm_sum_blocks (count);
  const uint64_t ticket = verify_ticket (m, sector, count);
  uint64_t digests[COMPARE_BLOCKS];
  bool any = false;

  memset (is_open, 0, n * sizeof *is_open);
  for (sector_t at = 0, open; at < count; at += open) {
    open = count - at;
    at += recent_skip (m, sector + at, &open);
    for (sector_t i = at; i < at + open; i += DM_SUM_SECTORS)
      any = is_open[i / DM_SUM_SECTORS] = true;
  }
  r->sources |= legs;
  if (!any || members_unflushed (m) != 0 ||
      !remote_compare_agree (m, legs, recent_is_known (m), sector, count, digests) ||
      legs != members_in_sync (m) || losses != members_losses (m))
    return;
  for (unsigned int i = 0; i < n; i++) {
    digests[i] = is_open[i] ? digests[i] : 0;
    is_open[i] = is_open[i] && digests[i] == 0;
  }
  if (ticket != DM_SUM_NO_TICKET)
    findings_learn_digests (m, ticket, legs, sector, n, digests, is_open);
}

static int
repair_inherited (struct repair *r, sector_t sector, sector_t count)
{
  const sector_t n = dm_sum_blocks (count);
  bool is_open[COMPARE_BLOCKS];
  int result = 0;

  find_open_blocks (r, sector, count, is_open);
  for (sector_t i = 0, end; i < n; i = end + 1) {
    for (end = i; end < n && is_open[end];)
      end++;
    if (end > i)
      result = worse_result (
        result, repair_exposed (r, sector + i * DM_SUM_SECTORS,
                                MIN (end * DM_SUM_SECTORS, count) - i * DM_SUM_SECTORS));
  }
  return result;
}

static int
repair_piece (struct repair *r, sector_t sector, sector_t count)
{
  struct dm_mirror *m = r->mirror;
  const bool is_inherited =
    r->kind == REPAIR_RECONCILE && recent_count_inherited (m, sector, count) == count;
  const int result = (is_inherited ? repair_inherited : repair_exposed) (r, sector, count);

  if (r->kind >= REPAIR_RESYNC)
    repair_count_compared (m, count);
  return result;
}

static int
repair_pieces (struct repair *r, sector_t sector, sector_t count, bool is_locked)
{
  struct dm_mirror *m = r->mirror;
  const sector_t most =
    MIN (COMPARE_SECTORS, ALL_SECTORS >> g_bit_storage (dm_mirror_num_legs (m)));
  struct range_lock range;
  int result = 0;

  r->first = sector;
  r->end = MIN (sector + count, mirror_sectors (m));
  sector -= sector % DM_SUM_SECTORS;
  for (; sector < r->end && (result == 0 || !scans (r)); sector += count) {
    count = MIN (most, dm_sum_blocks (r->end) * DM_SUM_SECTORS - sector);
    if (!is_locked)
      range_lock (m->ranges, &range, sector, count);
    result =
      worse_result (result, repair_piece (r, sector, MIN (count, mirror_sectors (m) - sector)));
    if (!is_locked)
      range_unlock (m->ranges, &range);
  }
  if (m->sums != NULL && dm_sum_wants_maintenance (m->sums))
    jobs_wake (m, JOB_FILL_SUMS);
  return result;
}

int
repair_range (struct repair *r, sector_t sector, sector_t count)
{
  return repair_pieces (r, sector, count, false);
}

void
repair_clear (struct repair *r)
{
  compare_clear (&r->comparison);
  g_clear_pointer (&r->differences, g_array_unref);
}

int
repair_read (struct dm_mirror *m, void *data, sector_t sector, sector_t count, bool is_locked)
{
  struct repair r = { m, REPAIR_READ, .data = data };
  const int result = repair_pieces (&r, sector, count, is_locked);

  repair_clear (&r);
  return result;
}

void
repair_unreadable (struct dm_mirror *m, unsigned long legs, sector_t sector, sector_t count)
{
  struct repair r = { m, REPAIR_READ, .unreadable = legs };

  repair_range (&r, sector, count);
  repair_clear (&r);
}

/*----------------------------------------------------------------------
 * Holes
 */

/* Counts whole blocks.  A long hole is cut off where a page of the checksums ends, so that these
 * take no room.
 */
static sector_t
count_holes (struct dm_mirror *m, unsigned long legs, sector_t sector, sector_t count)
{
  if (dm_sum_is_on (m->sums) && count > HOLE_SECTORS)
    count = HOLE_SECTORS - (sector + HOLE_SECTORS) % ((sector_t)DM_SUM_SPAN * DM_SUM_SECTORS);
  count = verify_count_zero (m, sector, leg_io_count_zero (m, legs, sector, count));
  return sector + count < mirror_sectors (m) ? count - count % DM_SUM_SECTORS : count;
}

sector_t
repair_skip_holes (struct repair *r, sector_t sector, sector_t count)
{
  struct dm_mirror *m = r->mirror;
  const unsigned long in_sync = members_in_sync (m);
  const unsigned long sources =
    r->kind == REPAIR_RESYNC ? 1UL << compare_choose_source (m, in_sync) : in_sync;
  struct range_lock range;

  if (r->kind == REPAIR_RECONCILE && recent_is_known (m)) {
    r->sources |= sources;
    return recent_skip (m, sector, &count);
  }
  prepare_comparison (r, sector, count);
  /* First without the lock, so that writes do not have to wait if there is data. */
  count = count_holes (m, sources | r->comparison.targets, sector, count);
  if (count == 0)
    return 0;
  range_lock (m->ranges, &range, sector, count);
  const uint64_t ticket = verify_ticket (m, sector, count);
  if (equalizes (r) && (expose_media (r, sector, count, true) & in_sync) != 0)
    count = 0;
  count = count_holes (m, sources | r->comparison.targets, sector, count);
  if ((sources & ~members_in_sync (m)) != 0 || (scans (r) && !may_scan (r, sources, sector, count)))
    count = 0; /* one that was dropped may have lost writes */
  if (count > 0 && r->kind != REPAIR_RESYNC)
    count = findings_learn_holes (m, ticket, sources, sector, count, scans (r));
  else if (count > 0 &&
           repair_io_free_zeroes (m, FIRST (sources), r->comparison.targets, sector, count) < 0)
    count = 0;
  range_unlock (m->ranges, &range);
  r->sources |= sources;
  return count;
}
