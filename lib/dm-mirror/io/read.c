/* dmio
 * Copyright the dmio authors
 * SPDX-License-Identifier: BSD-3-Clause
 */

/* A client's reads: which leg is read, what happens when that fails or the leg is dropped
 * meanwhile, and the verification by checksums (R1, I3).
 *
 * Why a reader never sees an old value after a new one, although each read may use another leg: a
 * read first waits for the writes to its sectors that are in flight, and so finds what they wrote,
 * the same on every leg in sync.  If another write begins during the read, the old and the new
 * value are both right, and a read that begins later waits for that write.  Chunks that may differ
 * since a crash, or since a write that failed on all legs, are reconciled and flushed before they
 * are read (R2), so that a second crash does not change them either.  If only the process has died,
 * it is enough that the legs agree.
 *
 * A read locks no range unless a block seems wrong.  That may be due to a concurrent write, so the
 * read then locks the range, and compares the legs.
 */

#include <config.h>

#include <string.h>

#include "dm-mirror/io/io-private.h"
#include "dm-mirror/io/verify.h"
#include "dm-mirror/jobs.h"
#include "dm-mirror/monitor/outside-writes.h"
#include "dm-mirror/monitor/slow-legs.h"
#include "dm-mirror/repair/mirror-damage.h"
#include "dm-mirror/repair/reconcile.h"
#include "dm-mirror/repair/repair.h"
#include "dm-mirror/repair/resync.h"

/* How often a read is tried at most while the set of legs used in part keeps changing. */
#define READ_TRIES 10
/* This many sectors are compared, from a block that seems wrong on. */
#define COMPARED_SECTORS 512

static unsigned int
choose_leg (struct dm_mirror *m, unsigned long legs, sector_t sector, sector_t count)
{
  outside_writes_stat (m);
  legs = outside_writes_prefer (m, preferably_not (legs, members_offline (m)));
  legs = preferably_not (preferably_not (legs, members_write_mostly (m)), slow_legs_kept (m));
  if (m->options.policy == DM_MIRROR_READ_FIRST || (legs & (legs - 1)) == 0)
    return members_given_first (m, legs);
  const bool copying = members_recovering (m) != 0 && resync_rate (m) != 0;
  return leg_io_balance (
    m, legs, copying ? (int)compare_choose_source (m, members_in_sync (m)) : -1, sector, count);
}

/* Read from one readable leg after another, until a read succeeds.  Adds the legs that fail to
 * *FAILED.  A leg that is no longer readable when it has answered may have returned wrong data.  So
 * may a leg whose disk label could not be flushed, and which is about to fail.
 */
static bool
read_once (struct dm_mirror *m, void *data, sector_t sector, sector_t count,
           struct dm_io_result *results, unsigned long *failed)
{
  struct members_read r = members_begin_read (m, sector, count);

  for (unsigned long tried = 0; (r.legs & ~tried) != 0;) {
    const unsigned int leg = choose_leg (m, r.legs & ~tried, sector, count);
    const int error = leg_io_read (m, leg, data, sector, count, &results[leg]);

    tried |= 1UL << leg;
    if (error == 0 && members_end_read (m, &r, leg) &&
        ((r.legs & ~tried) == 0 || !bdev_shares_failure (members_bdev (m, leg))))
      return true;
    r = members_begin_read (m, sector, count);
    if (error == 0)
      continue;
    *failed |= 1UL << leg;
    members_log_unread (m, leg, sector, count, error,
                        (r.legs & ~tried) == 0 ? "no other region in sync is left to read" :
                                                 "reading from the next region in sync");
  }
  return false;
}

/* A leg may have come to be used in part just after another had failed. */
static bool
read_any (struct dm_mirror *m, void *data, sector_t sector, sector_t count,
          struct dm_io_result *results, unsigned long *failed)
{
  *failed = 0;
  for (unsigned int i = 0; i < READ_TRIES; i++) {
    const struct members_read r = members_begin_read (m, sector, count);

    if (read_once (m, data, sector, count, results, failed))
      return true;
    if (!members_may_read_again (m, &r))
      break;
  }
  return false;
}

/* Those of LEGS whose result is ERROR. */
static unsigned long
failed_with (const struct dm_io_result *results, unsigned long legs, int error)
{
  FOR_EACH_LEG (i, legs)
    if (results[i].error != error)
      legs &= ~(1UL << i);
  return legs;
}

/* Legs that fail are repaired by rewriting (R1), except those that have only lost their
 * connections: their data is good, and a failed write would put them out of sync.  After a repair
 * all is read again.  The repair flushes its source, which may fail and so show that the source has
 * lost writes; and the next leg may have a bad sector, too.
 *
 * If no leg can be read, each may have a different bad sector, so the two halves are read
 * separately.  If the smallest unit is bad on all legs in sync, it is listed as damage.
 */
static bool
read_parts (struct dm_mirror *m, unsigned char *data, sector_t sector, sector_t count,
            struct dm_io_result *results)
{
  unsigned long failed, repaired = 0;

  while (read_any (m, data, sector, count, results, &failed)) {
    if (failed != 0)
      failed &= ~failed_with (results, failed, ENOTCONN) & ~members_offline (m) & ~repaired;
    if (failed == 0 || m->log == NULL)
      return true;
    repair_unreadable (m, failed, sector, count);
    range_wait (m->ranges, sector, count);
    repaired |= failed; /* or not: one try for each leg is enough */
  }
  const unsigned long bad = failed_with (results, failed, EIO);
  const sector_t half = mirror_half (m, count);

  if (half == 0 && (members_in_sync (m) & (~bad | members_offline (m))) == 0)
    mirror_damage_add (m, DAMAGE_UNREADABLE, sector, count);
  return half > 0 && bad != 0 && read_parts (m, data, sector, half, results) &&
         read_parts (m, data + BYTES (half), sector + half, count - half, results);
}

/* DATA has been read for these whole blocks: replace what does not have its checksum, or is known
 * to differ between the legs.  False if no leg has a block.
 */
static bool
verify (struct dm_mirror *m, unsigned char *data, sector_t sector, sector_t count)
{
  for (sector_t done = 0, n;; done += n) {
    done += verify_count_right (m, data + BYTES (done), sector + done, count - done);
    if (done == count)
      return true;
    n = MIN (COMPARED_SECTORS, count - done);
    if (repair_read (m, data + BYTES (done), sector + done, n, false) < 0)
      return false;
  }
}

/* How often the chunks of these sectors may have become different between legs in sync.  ALL is
 * members_differences: if it is 0, so is the sum.
 */
static unsigned int
sum_differences (struct dm_mirror *m, unsigned int all, sector_t sector, sector_t count)
{
  unsigned int sum = 0;

  if (all == 0)
    return 0;
  const sector_t chunk = dm_log_chunk (m->log);
  for (uint64_t i = sector / chunk; i <= (sector + count - 1) / chunk; i++)
    sum += dm_log_differs (m->log, i);
  return sum;
}

/* A read-only volume resyncs no leg (M4), so a leg that is out of sync is never read in part.  But
 * a comparison takes the blocks from it that match their checksums.
 */
static bool
read_from_stale (struct dm_mirror *m, void *data, sector_t sector, sector_t count)
{
  return m->options.read_only && members_in_sync (m) != members_all (m) &&
         repair_read (m, data, sector, count, false) == 0;
}

static bool
read_reconciled (struct dm_mirror *m, void *data, sector_t sector, sector_t count, bool verified,
                 struct dm_io_result *results)
{
  memset (results, 0, dm_mirror_num_legs (m) * sizeof results[0]);
  members_await_doubt (m, sector, count);
  if (reconcile_for_read (m, sector, count) < 0)
    return false;
  range_wait (m->ranges, sector, count);

  const bool ok = read_parts (m, data, sector, count, results) ||
                  (verified && read_from_stale (m, data, sector, count));
  if (m->has_majority) /* a write that has come between may never reach the quorum */
    range_wait (m->ranges, sector, count);
  return ok;
}

/* If a write to these chunks has failed on all legs in sync meanwhile, what was read may include a
 * part of it, which may be gone after the chunks have been reconciled (W4): so read again.
 */
static bool
read_settled (struct dm_mirror *m, void *data, sector_t sector, sector_t count, bool verified,
              struct dm_io_result *results)
{
  for (;;) {
    const unsigned int all = members_differences (m);
    const unsigned int before = sum_differences (m, all, sector, count);
    const bool ok = read_reconciled (m, data, sector, count, verified, results) &&
                    (!verified || verify (m, data, sector, count));
    const unsigned int now = members_differences (m);

    if (now == all || before == sum_differences (m, now, sector, count))
      return ok;
  }
}

/* Only whole blocks can be verified. */
static bool
read_verified (struct dm_mirror *m, void *data, sector_t sector, sector_t count,
               struct dm_io_result *results)
{
  sector_t first = sector, all = count;

  verify_whole_blocks (m, &first, &all);
  if (all == count)
    return read_settled (m, data, sector, count, true, results);
  memset (results, 0, dm_mirror_num_legs (m) * sizeof results[0]);
  unsigned char *blocks = g_try_malloc (BYTES (all));
  if (blocks == NULL)
    g_warning ("no memory to read whole blocks, which could be verified");
  const bool ok = blocks != NULL && read_settled (m, blocks, first, all, true, results);
  if (ok)
    memcpy (data, blocks + BYTES (sector - first), BYTES (count));
  g_free (blocks);
  return ok;
}

/* These sectors have been read.  Where they are listed as unreadable or lost, compare the legs
 * again (H3).
 */
static void
recheck_damage (struct dm_mirror *m, sector_t sector, sector_t end)
{
  struct damage_range d;

  for (; sector < end && mirror_damage_find (m, sector, end - sector, DAMAGE_FAILS_READS, &d);
       sector = d.sector + d.count)
    if (members_count_equal (m, d.sector, d.count) == d.count)
      repair_read (m, NULL, d.sector, d.count, false);
}

static bool
needs_verifying (struct dm_mirror *m, sector_t sector, sector_t count)
{
  return dm_sum_is_on (m->sums) || mirror_damage_count_sound (m, sector, count) < count;
}

static bool
read_checked (struct dm_mirror *m, void *data, sector_t sector, sector_t count,
              struct dm_io_result *results)
{
  JOBS_VISIT (m);
  jobs_note_request (m);
  unsigned int cures;
  bool ok;

  do {
    cures = mirror_damage_cures (m);
    const bool is_plain = !needs_verifying (m, sector, count);

    ok = is_plain && read_settled (m, data, sector, count, false, results);
    /* The reconcile that a read begins with may have listed a difference. */
    if (!is_plain || (ok && needs_verifying (m, sector, count)))
      ok = read_verified (m, data, sector, count, results);
  } while (ok && cures != mirror_damage_cures (m));
  if (ok)
    recheck_damage (m, sector, sector + count);
  else
    mirror_damage_record (m);
  return ok;
}

bool
dm_mirror_read (struct dm_mirror *m, void *data, sector_t sector, sector_t count,
                struct dm_io_result *results)
{
  struct hold hold = { m, DM_IO_READ, sector, count, .results = results };
  bool ok = false;

  if (!m->has_majority)
    return read_checked (m, data, sector, count, results);
  while (!ok && hold_next_try (&hold)) {
    const unsigned long in_sync = members_in_sync (m);

    /* A kept leg (Q2) that has been reinstated meanwhile lacks data that only the others had. */
    ok = read_checked (m, data, sector, count, results) && hold_is_ready (&hold) &&
         (in_sync & members_in_sync (m)) != 0;
  }
  return ok;
}

/*----------------------------------------------------------------------
 * Block status, and hints
 */

static int
all_data (struct bdev_extent *extents, sector_t count)
{
  *extents = (struct bdev_extent){ .length = BYTES (count) };
  return 1;
}

/* N extents begin at SECTOR.  Cut them off where they claim zeroes for a block that has data.
 * Returns how many are left.
 */
static int
verify_extents (struct dm_mirror *m, sector_t sector, struct bdev_extent *extents, int n)
{
  for (int i = 0; i < n; i++) {
    const sector_t count = MIN (extents[i].length / DM_IO_SECTOR_SIZE, mirror_sectors (m) - sector);
    const sector_t zero = extents[i].zero ? verify_count_zero (m, sector, count) : count;

    if (zero == 0 && count > 0)
      return i + all_data (&extents[i], MIN (DM_SUM_SECTORS - sector % DM_SUM_SECTORS, count));
    if (zero < count) {
      extents[i].length = BYTES (zero);
      return i + 1;
    }
    sector += count;
  }
  return n;
}

int
dm_mirror_extents (struct dm_mirror *m, sector_t sector, sector_t count,
                   struct bdev_extent *extents, int max)
{
  JOBS_VISIT (m);
  const unsigned int differences = members_differences (m), cures = mirror_damage_cures (m);
  unsigned long tried = 0;
  int r;

  dm_mirror_rouse (m);
  members_await_doubt (m, sector, count);
  if (members_may_differ (m)) {
    const sector_t equal =
      reconcile_chunks (m, sector, 1) < 0 ? 0 : members_count_equal (m, sector, count);

    if (equal == 0) /* a part may be readable */
      return all_data (extents, count);
    count = equal;
  }
  range_wait (m->ranges, sector, count);
  struct members_read read = members_begin_read (m, sector, count);
  do {
    const unsigned int leg = choose_leg (m, read.legs & ~tried, sector, count);

    r = leg_io_extents (m, leg, sector, count, extents, max);
    if (!members_end_read (m, &read, leg))
      r = -EIO;
    tried |= 1UL << leg;
    read = members_begin_read (m, sector, count);
  } while (r < 0 && (read.legs & ~tried) != 0);
  if (differences != members_differences (m) || (r < 0 && m->has_majority) ||
      !hold_is_ready (&(struct hold){ m, DM_IO_READ, sector, .count = count }))
    return all_data (extents, count);
  if (r < 0)
    return r;
  r = verify_extents (m, sector, extents, bdev_round_extents (extents, r, m->block_size));
  return cures == mirror_damage_cures (m) ? r : all_data (extents, count);
}

int
dm_mirror_prefetch (struct dm_mirror *m, sector_t sector, sector_t count)
{
  JOBS_VISIT (m);
  const unsigned int leg = choose_leg (m, members_in_sync (m), sector, count);
  const struct io_region *region = &members_leg (m, leg)->region;

  dm_mirror_rouse (m);
  return bdev_prefetch (region->bdev, BYTES (region->sector + sector), BYTES (count));
}
