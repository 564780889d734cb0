/* dmio
 * Copyright the dmio authors
 * SPDX-License-Identifier: BSD-3-Clause
 */

#include <config.h>

#include <inttypes.h>

#include "dm-mirror/io/leg-io.h"
#include "dm-mirror/jobs.h"
#include "dm-mirror/members/examine.h"
#include "dm-mirror/members/members.h"
#include "dm-mirror/monitor/leg-probes.h"
#include "dm-mirror/monitor/outside-writes.h"
#include "dm-mirror/monitor/slow-legs.h"
#include "dm-mirror/repair/mirror-damage.h"
#include "dm-mirror/repair/reconcile.h"
#include "dm-mirror/repair/remote-compare.h"
#include "dm-mirror/repair/repair.h"
#include "dm-mirror/repair/scrub.h"

static bool
is_stalled (struct dm_mirror *m, unsigned int leg)
{
  return request_age_sample (&members_bdev (m, leg)->age, clock_now ()) > NSEC_PER_SEC;
}

/* Before LEG leaves on the user's word: the others may have died or changed unnoticed (Q15).  One
 * that fails the flush is dropped, which can make LEG the last.  A leg that hangs leaves at once.
 * Nor is another waited for, once as many have answered as are NEEDED.
 */
static void
check_others (struct dm_mirror *m, unsigned int leg, unsigned int needed)
{
  JOBS_VISIT (m);
  const unsigned long legs = members_reachable (m) & ~members_unflushed (m);

  if (legs & 1UL << leg && !is_stalled (m, leg))
    leg_probes_run (m, legs & ~(1UL << leg), needed);
  outside_writes_stat (m);
}

int
dm_mirror_fail (struct dm_mirror *m, unsigned int leg)
{
  check_others (m, leg, m->has_majority ? mirror_quorum (m) : 1);
  return members_fail (m, leg, true);
}

int
dm_mirror_set_aside (struct dm_mirror *m, unsigned int leg)
{
  check_others (m, leg, mirror_quorum (m));
  return members_fail (m, leg, false);
}

bool
dm_mirror_write_off (struct dm_mirror *m, unsigned int leg, const char *reason)
{
  if (members_offline (m) & 1UL << leg && members_reject (m, leg, REJECT_DATA, reason))
    members_report (m, leg, NOTICE_LEG_FAILED, "has failed, as %s", reason);
  return members_write_off (m, leg);
}

/* A coarse list of damage may span the volume.  A command compares at most so many sectors of that.
 */
#define MOST_COARSE_SECTORS (UINT64_C (1) << 21)

/* Repair the listed blocks of these KINDS.  True if they are too many, or if some may still be only
 * on the legs that are LEAVING.
 */
static bool
repair_leaves_some (struct dm_mirror *m, unsigned int kinds, unsigned long leaving)
{
  JOBS_VISIT (m);
  struct repair r = { m, REPAIR_READ, .leaving = leaving };
  struct damage_range d;
  sector_t coarse = 0;

  for (sector_t at = 0; !r.needs_leaving && (members_reachable (m) & leaving) == leaving &&
                        mirror_damage_find (m, at, mirror_sectors (m) - at, kinds, &d);
       at = d.sector + d.count) {
    coarse += d.exact ? 0 : d.count;
    r.needs_leaving = coarse > MOST_COARSE_SECTORS;
    members_await_doubt (m, d.sector, d.count);
    if (!r.needs_leaving && reconcile_for_read (m, d.sector, d.count) == 0)
      repair_range (&r, d.sector, d.count);
  }
  repair_clear (&r);
  mirror_damage_record (m);
  return r.needs_leaving;
}

/* Damage is listed only when the comparison reaches it (L4). */
static bool
is_comparing (struct dm_mirror *m)
{
  return COUNT (members_reachable (m)) > 1 && m->log != NULL &&
         dm_log_is_unproven (m->log, 0, mirror_sectors (m));
}

/* A leg that returns during its replace can give its blocks only when it is in sync. */
static bool
may_bring_lost_blocks (struct dm_mirror *m, unsigned int leg)
{
  struct damage_range d;

  return members_recovering (m) & 1UL << leg && dm_mirror_find_replacement (m, leg) >= 0 &&
         mirror_damage_find (m, 0, mirror_sectors (m), DAMAGE_FAILS_READS, &d);
}

/* A leg that cannot be repaired fails, so this one may be the last afterwards. */
bool
dm_mirror_hand_over (struct dm_mirror *m, unsigned int leg, char **error)
{
  if (members_reachable (m) & 1UL << leg && is_comparing (m))
    return REFUSE (
      error,
      "region %u (%s) may have the only right copy of blocks that have not been compared since a "
      "leg was found damaged or changed; run 'dmioctl wait' first, or give them up with 'dmioctl "
      "fail'",
      dm_mirror_leg_number (m, leg), members_leg (m, leg)->name);
  if (may_bring_lost_blocks (m, leg))
    return REFUSE (
      error,
      "region %u (%s) may have the only right copy of blocks that are listed as damaged; "
      "it leaves when it is in sync, or give them up with 'dmioctl fail'",
      dm_mirror_leg_number (m, leg), members_leg (m, leg)->name);
  if (repair_leaves_some (m, DAMAGE_ANY, 1UL << leg))
    return REFUSE (
      error,
      "region %u (%s) may have the only right copy of blocks that are listed as damaged; "
      "run 'dmioctl scrub start --repair' first, or give them up with 'dmioctl fail'",
      dm_mirror_leg_number (m, leg), members_leg (m, leg)->name);
  return dm_mirror_may_remove (m, leg, error);
}

/* A leg that is replaced waits for all others, since its successor is among them. */
int
dm_mirror_remove (struct dm_mirror *m, unsigned int leg, char **error)
{
  check_others (m, leg,
                dm_mirror_find_replacement (m, leg) >= 0 ? DM_IO_MAX_REGIONS : mirror_quorum (m));
  return members_remove (m, leg, error) ? 0 : -1;
}

/*----------------------------------------------------------------------
 * Adding
 */

/* If the leg is not open, check how->region for it.  A changed one is resynced in full. */
static bool
check_region (struct dm_mirror *m, unsigned int leg, struct readmission *how, char **error)
{
  enum leg_change change = LEG_NOT_KNOWN;
  struct bdev_stamp stamp;

  how->date = clock_date ();
  if (!members_get (m, leg).is_open && how->region.bdev != NULL &&
      !examine_leg (m, leg, members_leg (m, leg)->name, &how->region, false, &change, &stamp,
                    error))
    return false;
  if (change == LEG_CHANGED)
    how->add = MAX (how->add, DM_MIRROR_ADD_FULL);
  return true;
}

bool
dm_mirror_attach (struct dm_mirror *m, unsigned int leg, const struct io_region *region,
                  char **error)
{
  struct readmission how = { *region, .only_missing = true };

  JOBS_VISIT (m);
  return check_region (m, leg, &how, error) && members_readmit (m, leg, &how, error);
}

bool
dm_mirror_begin_return (struct dm_mirror *m, unsigned int leg)
{
  JOBS_VISIT (m);
  return !leg_probes_displace (m, leg, BDEV_PULLED) && members_begin_resume (m, leg);
}

void
dm_mirror_end_return (struct dm_mirror *m, unsigned int leg)
{
  JOBS_VISIT (m);
  members_end_resume (m, leg);
}

/* A copy of the log that cannot be read now is no error here: the retry job waits for it. */
static bool
add_again (struct dm_mirror *m, unsigned int leg, const struct dm_mirror_leg *given, char **error)
{
  struct readmission how = { given->region, .add = given->add,
                             .replaces = given->replaces != NULL };

  if (given->was_closed && examine_has_outside_write (m, leg))
    how.add = MAX (how.add, DM_MIRROR_ADD_FULL);
  if (!check_region (m, leg, &how, error))
    return false;
  const struct block_device *bdev =
    members_get (m, leg).is_open ? members_bdev (m, leg) : given->region.bdev;
  if (bdev != NULL && how.add != DM_MIRROR_ADD_OVERWRITE)
    examine_log_copies (m, leg, bdev, error);
  slow_legs_forget (m, leg);
  return *error == NULL && members_readmit (m, leg, &how, error);
}

/* Sets *REPLACED to the leg that the user wants to replace, or -1. */
static bool
may_be_new (struct dm_mirror *m, const struct dm_mirror_leg *leg, int *replaced, char **error)
{
  *replaced = leg->replaces != NULL ? dm_mirror_find_leg (m, leg->replaces) : -1;
  if (leg->replaces != NULL && *replaced < 0)
    return REFUSE (error, "there is no leg '%s' to be replaced", leg->replaces);
  if (leg->region.count < mirror_sectors (m))
    return REFUSE (error,
                   "region '%s' has %" PRIu64 " bytes, less than the volume, which has %" PRIu64
                   " bytes; make it larger, or name another",
                   leg->name, BYTES (leg->region.count), BYTES (mirror_sectors (m)));
  return examine_geometry (m, leg->name, &leg->region, leg->region.count, error);
}

bool
dm_mirror_may_add (struct dm_mirror *m, const struct dm_mirror_leg *leg, char **error)
{
  int replaced;

  return may_be_new (m, leg, &replaced, error) && members_may_add (m, leg, replaced, error);
}

int
dm_mirror_add (struct dm_mirror *m, const struct dm_mirror_leg *leg, char **error)
{
  const int known = dm_mirror_find_leg (m, members_id_of (leg));
  int replaced;

  if (known >= 0)
    return add_again (m, known, leg, error) ? known : -1;
  const int added =
    may_be_new (m, leg, &replaced, error) ? members_add (m, leg, replaced, error) : -1;

  /* It has missed all writes so far, so the memory must not be alone in knowing them (E4).  A copy
   * that fails is reported there.
   */
  if (added >= 0 && dm_sum_is_on (m->sums))
    dm_sum_flush (m->sums);
  return added;
}

/*----------------------------------------------------------------------
 * Moving
 */

/* Samples only protect foreign data from being overwritten.  They never replace a comparison. */
static bool
may_be_leg (struct dm_mirror *m, unsigned int leg, const struct dm_mirror_leg *to, char **error)
{
  const unsigned int number = dm_mirror_leg_number (m, leg);
  const char *name = members_leg (m, leg)->name;
  const int r = examine_likeness (m, leg, &to->region);

  if (r < 0)
    return REFUSE (error, "region '%s' cannot be compared with the others: %s", to->name,
                   g_strerror (-r));
  if (r == REGION_UNDECIDED && !to->verdict.is_same)
    return REFUSE (error,
                   "nothing that region %u (%s) had is known to be good and is found at '%s', so "
                   "nothing shows that it is there now; 'dmioctl replace' copies all to that",
                   number, name, to->name);
  return r <= REGION_UNDECIDED ||
         REFUSE (error,
                 "region '%s' does not hold what region %u (%s) had: %s; 'dmioctl replace' copies "
                 "all to it",
                 to->name, number, name,
                 r == REGION_BLANK ? "it is blank" : "most samples have other data");
}

/* A leg in use is out of sync after a move.  A copy of the leg stays so until all is compared. */
static bool
can_be_spared (struct dm_mirror *m, unsigned int leg, const struct dm_mirror_leg *to, char **error)
{
  const unsigned long bit = 1UL << leg, usable = members_reachable (m);
  const char *name = members_leg (m, leg)->name;

  if (members_written (m) & bit && dm_mirror_is_paused (m))
    return REFUSE (error,
                   "region '%s' must be recovered when it has moved, and recovery is paused; use "
                   "'dmioctl resume' first",
                   name);
  return mirror_count (m, usable & bit) == 0 || mirror_count (m, usable) != mirror_quorum (m) ||
         to->verdict.is_same ||
         REFUSE (error,
                 "region '%s' is needed for quorum=, so writes would fail until all of '%s' has "
                 "been compared; use 'dmioctl replace', which keeps it in use, or 'dmioctl fail' "
                 "first",
                 name, to->name);
}

/* The requests to a leg in use end when it is set aside, unless they hang. */
static bool
stays_busy (struct dm_mirror *m, unsigned int leg)
{
  if (!(members_written (m) & 1UL << leg))
    return leg_io_is_busy (m, leg);
  return is_stalled (m, leg);
}

bool
dm_mirror_may_move (struct dm_mirror *m, unsigned int leg, const struct dm_mirror_leg *to,
                    char **error)
{
  return examine_geometry (m, to->name, &to->region, to->region.count, error) &&
         members_may_move (m, leg, stays_busy (m, leg), to, error) &&
         may_be_leg (m, leg, to, error) && can_be_spared (m, leg, to, error);
}

/* A device without a stamp is sampled before its resync, like any leg that returns. */
static bool
is_verified (struct dm_mirror *m, unsigned int leg, const struct dm_mirror_leg *to)
{
  g_autofree char *why = NULL;
  enum leg_change change;
  struct bdev_stamp now;

  return to->verdict.kind == DM_MIRROR_VOUCHED && to->verdict.is_same &&
         examine_leg (m, leg, to->name, &to->region, false, &change, &now, &why) &&
         change != LEG_CHANGED && !(members_suspect (m) & 1UL << leg);
}

int
dm_mirror_move (struct dm_mirror *m, unsigned int leg, const struct dm_mirror_leg *to, char **error)
{
  struct leg_move how = { to, .date = clock_date () };

  how.verified = is_verified (m, leg, to);
  how.busy = leg_io_is_busy (m, leg);
  mirror_damage_add_lacking (m, ~members_all (m)); /* it gets one of those slots */
  if (!mirror_damage_commit (m)) {
    *error = g_strdup ("the log cannot be written; see 'dmioctl status', and try again");
    return -1;
  }
  return members_move (m, leg, &how, error);
}

/*----------------------------------------------------------------------
 * The volume
 */

/* Enlarging a file changes its mtime, and the comparison afterwards may write nothing.  After a
 * crash, a file that was enlarged long before the others, or not at all, would look like an old
 * copy.  So all files get a new mtime.
 */
static void
touch_after_growth (struct dm_mirror *m)
{
  const sector_t last = mirror_sectors (m) - 1;
  unsigned long absent;

  if (!dm_log_is_dirty (m->log) || dm_log_begin (m->log, last, 1, &absent) < 0)
    return;
  leg_io_touch (m, members_reachable (m) & ~members_unflushed (m),
                "after a crash it may be taken for an old copy");
  dm_log_end (m->log, last, 1);
}

/* No leg of the old size can be added meanwhile.  If the last block was short, it gets a new
 * checksum when it is reconciled.
 */
int
dm_mirror_grow (struct dm_mirror *m, sector_t volume, const sector_t *sectors)
{
  struct range_lock range;

  const sector_t before = mirror_sectors (m), last = before - before % DM_SUM_SECTORS;
  const bool extends_block = m->sums != NULL && last < before && volume > before;
  int r = m->sums != NULL ? dm_sum_grow (m->sums, volume) : 0;

  if (extends_block)
    range_lock (m->ranges, &range, last, DM_SUM_SECTORS);
  if (r == 0 && extends_block && dm_sum_is_on (m->sums)) {
    dm_sum_distrust (m->sums, last / DM_SUM_SECTORS, 1, DM_SUM_EARLIER);
    r = dm_sum_flush (m->sums);
  }
  if (r == 0)
    r = members_grow (m, volume, sectors);
  if (extends_block)
    range_unlock (m->ranges, &range);
  if (r != 0)
    return r;
  remote_compare_disconnect (m); /* those connections have the old size */
  touch_after_growth (m);
  return 0;
}

static bool
may_have_wrong_blocks (struct dm_mirror *m)
{
  struct damage_range d;

  return mirror_damage_find (m, 0, mirror_sectors (m), DAMAGE_ANY, &d) ||
         dm_log_is_unproven (m->log, 0, mirror_sectors (m));
}

/* Checksums that cannot be written stop all writes, so those can always be given up. */
bool
dm_mirror_may_end_integrity (struct dm_mirror *m, char **error)
{
  struct dm_sum_status sums = { 0 };

  if (dm_sum_is_on (m->sums))
    dm_sum_get_status (m->sums, &sums);
  if (sums.copies == 0)
    return true;
  if (members_reachable (m) != members_all (m) && may_have_wrong_blocks (m))
    return REFUSE (
      error,
      "a leg that is not in sync may have the only right copy of some blocks, which only the "
      "checksums would show; bring it back and run 'dmioctl wait', or 'dmioctl remove' it");
  if (is_comparing (m))
    return REFUSE (
      error, "the legs are being compared, since one was found damaged or changed, and only the "
             "checksums show which is right; run 'dmioctl wait' first, or 'dmioctl fail' that leg");
  /* A leg that has returned may have those that were lost.  If not, they are no obstacle. */
  repair_leaves_some (m, DAMAGE_FAILS_READS, 0);
  return !repair_leaves_some (m, 1U << DAMAGE_REPAIRABLE, 0) ||
         REFUSE (
           error,
           "blocks are listed as damaged, and only the checksums show which leg is right; run "
           "'dmioctl scrub start --repair' first");
}

int
dm_mirror_set_integrity (struct dm_mirror *m, bool on)
{
  const int r = dm_sum_turn (m->sums, on);

  if (dm_sum_is_on (m->sums))
    fill_make_sum_copies (m);
  mirror_damage_follow_sums (m);
  mirror_damage_record (m);
  jobs_wake (m, JOB_FILL_SUMS | JOB_WATCH);
  return r;
}
