/* dmio
 * Copyright the dmio authors
 * SPDX-License-Identifier: BSD-3-Clause
 */

#include <config.h>

#include "dm-mirror/io/leg-io.h"
#include "dm-mirror/jobs.h"
#include "dm-mirror/monitor/free-space.h"
#include "dm-mirror/monitor/leg-probes.h"
#include "dm-mirror/monitor/monitor-private.h"
#include "dm-mirror/monitor/outside-writes.h"
#include "dm-mirror/repair/mirror-damage.h"
#include "dm-mirror/repair/recent-set.h"
#include "dm-mirror/repair/reconcile.h"
#include "dm-mirror/repair/resync.h"
#include "dm-mirror/repair/scrub.h"

/* The delay between two rounds while the mirror is idle. */
#define IDLE_NSEC (10 * NSEC_PER_SEC)
/* Failed copies of the log are restored once in this many rounds. */
#define RESTORE_ROUNDS 5
/* Under random writes a few chunks are idle by chance in each round.  Cleaning them is not worth a
 * flush of all legs if they are less than this fraction of the dirty chunks, or if writes go all
 * over the volume and would soon dirty as many again.  Once in THOROUGH_ROUNDS it is done anyway.
 */
#define WORTHWHILE_PART 8
#define THOROUGH_ROUNDS 15

struct checkpoint {
  unsigned int round;
  unsigned long displaced; /* legs whose files are gone; a warning was logged */
  /* outside_writes_version and outside_writes_unstamped when stamps were recorded last. */
  uint64_t outside_writes;
  unsigned long unstamped;
};

struct checkpoint *
checkpoint_new (void)
{
  return g_new0 (struct checkpoint, 1);
}

void
checkpoint_free (struct checkpoint *c)
{
  g_free (c);
}

/* The legs are checked after they are stamped, so that no stamp hides an unseen outside write. */
bool
checkpoint_stamp (struct dm_mirror *m)
{
  struct bdev_stamp stamps[DM_IO_MAX_REGIONS] = { 0 };
  const struct members_snapshot before = members_snapshot (m);
  const uint64_t outside_writes = outside_writes_version (m), begun = clock_now ();

  if (!leg_io_stamp_all (m, before.written, stamps))
    return false;
  outside_writes_examine (m, before.written, begun);
  const unsigned long unstamped = outside_writes_unstamped (m);
  FOR_EACH_LEG (i, unstamped)
    stamps[i] = (struct bdev_stamp){
      true, outside_writes_certain (m) & 1UL << i ? WRITTEN_SIZE : SUSPECT_SIZE, stamps[i].mtime
    };
  if (!members_record_stamps (m, &before, stamps))
    return false;
  m->checkpoint->outside_writes = outside_writes;
  m->checkpoint->unstamped = unstamped;
  return true;
}

/* The log has to record which legs are suspect, even if no chunk becomes clean. */
static void
record_suspects (struct dm_mirror *m)
{
  outside_writes_examine (m, members_written (m), 0);
  if (m->checkpoint->outside_writes != outside_writes_version (m) ||
      m->checkpoint->unstamped != outside_writes_unstamped (m))
    checkpoint_stamp (m);
}

/* Stamps are recorded also if chunks stay dirty.  So if a file is older than its stamp after a
 * crash, it is an old copy, which may miss writes to chunks that are clean.
 *
 * A flush that succeeds proves nothing for an unflushed leg: an earlier one has failed, or the leg
 * was revived in an outage.  After members_record_stamps all such legs are known.
 */
void
checkpoint_clean (struct dm_mirror *m, bool thorough)
{
  if (reconcile_rewrite (m) < 0)
    return;
  const uint64_t chosen = dm_log_clean_begin (m->log);
  if (dm_sum_is_on (m->sums))
    fill_retake_sums (m);
  if (chosen == 0)
    return;
  if (!thorough &&
      (dm_log_is_busy (m->log) || chosen < dm_log_count_dirty (m->log) / WORTHWHILE_PART))
    return;

  const unsigned long legs = members_snapshot (m).written;
  if (leg_io_flush_with_sums (m, legs) < 0 || !leg_io_advance_generation (m, legs) ||
      !checkpoint_stamp (m) || members_unflushed (m) != 0)
    return;
  if (m->sums == NULL)
    dm_log_clean_end (m->log);
  else
    dm_sum_clean_end (m->sums);
}

static void
check_files (struct dm_mirror *m)
{
  const unsigned long warned = m->checkpoint->displaced;

  m->checkpoint->displaced = 0;
  FOR_EACH_LEG (i, members_written (m)) {
    const enum bdev_place place = bdev_place (members_bdev (m, i));

    if (place == BDEV_IN_PLACE || leg_probes_displace (m, i, place) || place == BDEV_PULLED)
      continue;
    m->checkpoint->displaced |= 1UL << i;
    if (!(warned & 1UL << i))
      members_notify (
        m, i, NOTICE_LEG_CHANGED, "%s",
        place == BDEV_MOVED || place == BDEV_UNMOUNTED ?
          ": its file was moved while it was in use, and no other is in sync, so it "
          "stays in use: name its new place when you start the server again" :
          ": its file was deleted or replaced while it was in use, and no other is in "
          "sync: it is lost when this server ends; add another with 'dmioctl add' now");
  }
  dm_log_look_after (m->log);
}

/* The server of a leg can go away at any time, and the watch job has to notice that. */
static bool
is_settled (struct dm_mirror *m, unsigned int leg)
{
  if (!(members_all (m) & 1UL << leg))
    return dm_mirror_is_closed (m, leg);
  if (!(members_in_sync (m) & 1UL << leg) || dm_mirror_find_replacement (m, leg) >= 0)
    return false;
  struct block_device *bdev = members_bdev (m, leg);
  return !bdev_is_away (bdev) && !bdev_is_on_server (bdev) &&
         request_age_sample (&bdev->age, clock_now ()) == 0;
}

/* True if no job has anything to do until somebody uses or changes the mirror. */
static bool
is_quiet (struct dm_mirror *m)
{
  struct dm_log_copy_status copy;
  unsigned int all;

  for (unsigned int i = 0; dm_log_get_copy (m->log, i, &copy); i++)
    if (copy.on_server)
      return false;
  for (unsigned int i = 0; i < dm_mirror_num_legs (m); i++)
    if (!is_settled (m, i))
      return false;
  return (members_unflushed (m) | members_in_doubt (m)) == 0 && !members_may_differ (m) &&
         outside_writes_to_compare (m) == 0 && !dm_log_is_dirty (m->log) &&
         dm_log_voters (m->log) == 0 && dm_log_copies (m->log, &all) == all &&
         fill_sectors_left (m) == 0;
}

uint64_t
checkpoint_job (struct dm_mirror *m)
{
  const unsigned int round = ++m->checkpoint->round;
  unsigned int all;

  if (jobs_are_idle (m)) /* this round may hang */
    jobs_schedule (m, JOB_WATCHDOG, clock_now () + IDLE_NSEC);
  if (jobs_are_idle (m) && m->sums != NULL && dm_sum_maintain (m->sums))
    dm_mirror_rouse (m); /* another job goes on with that */
  resync_measure_rate (m, CHECKPOINT_NSEC);
  members_report_progress (m);
  check_files (m); /* first, as a server may have returned that the log needs */
  record_suspects (m);
  mirror_damage_record (m);
  checkpoint_clean (m, round % THOROUGH_ROUNDS == 0);
  recent_checkpoint (m, round % THOROUGH_ROUNDS == 0);
  dm_log_narrow (m->log, round % THOROUGH_ROUNDS == 0);
  /* With a majority log, one more failed copy may stop the volume, so restore copies at once. */
  if ((round % RESTORE_ROUNDS == 0 || dm_log_voters (m->log) != 0) &&
      dm_log_copies (m->log, &all) < all)
    monitor_restore_log (m);
  if (jobs_are_idle (m)) {
    space_job (m);
    monitor_report_health (m);
  }
  if (is_quiet (m))
    jobs_mark_quiet (m);
  else
    dm_mirror_rouse (m);
  return clock_now () + (jobs_are_idle (m) ? IDLE_NSEC : CHECKPOINT_NSEC);
}

uint64_t
checkpoint_lease_job (struct dm_mirror *m)
{
  if (dm_log_is_dirty (m->log) || members_recovering (m) != 0)
    dm_log_keep_lease (m->log);
  if (!m->options.read_only)
    dm_log_check_rollbacks (m->log);
  if (dm_log_rolled_back (m->log) != 0)
    jobs_wake (m, JOB_WATCH);
  if (m->has_majority) {
    members_record_loss (m);
    dm_log_commit (m->log);
  }
  return clock_now () + CHECKPOINT_NSEC;
}

/* Chunks stay dirty, so the stamps have to stay.  But the mtime windows can end at the present
 * mtimes.
 */
static void
end_mtime_windows (struct dm_mirror *m)
{
  struct bdev_stamp now;

  FOR_EACH_LEG (i, members_written (m))
    if (leg_io_stamp (m, i, &now) && now.valid)
      dm_log_left (m->log, i, &(struct bdev_stamp){ .valid = false }, now.mtime);
}

void
checkpoint_final (struct dm_mirror *m)
{
  members_record_loss (m);
  leg_io_flush_with_sums (m, members_written (m));
  mirror_damage_record (m);
  checkpoint_clean (m, true);
  checkpoint_clean (m, true);
  if (dm_sum_is_on (m->sums) && dm_sum_sync (m->sums)) /* it may have new ones for clean chunks */
    dm_sum_give_back (m->sums);
  if (dm_log_is_dirty (m->log))
    end_mtime_windows (m);
  else
    checkpoint_stamp (m);
  record_suspects (m);
  monitor_reject_rolled_back (m);
  members_stop_recovering (m);
  for (unsigned int i = 0; i < dm_mirror_num_legs (m); i++) {
    outside_writes_stamp_left (m, i);
    if (members_all (m) & 1UL << i && members_bdev (m, i) != NULL && members_awaits_stamp (m, i) &&
        bdev_shows_changes (members_bdev (m, i))) /* it hangs: end its mtime window now */
      dm_log_left (m->log, i, &(struct bdev_stamp){ .valid = false }, clock_date ());
    if (!(members_all (m) & 1UL << i) && members_bdev (m, i) != NULL)
      dm_log_note_late (m->log, members_bdev (m, i)->late_until);
  }
  dm_log_sync (m->log); /* so that the next commit writes only the superblock */
  dm_log_quiesce (m->log);
  dm_log_sync (m->log);
  clock_await_tick (); /* so that a later change of a file shows in its mtime */
}
