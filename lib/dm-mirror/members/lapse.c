/* dmio
 * Copyright the dmio authors
 * SPDX-License-Identifier: BSD-3-Clause
 */

/* A start that finds only one leg believes the checksums that have the token of that leg's own log
 * copy.  While that copy is in use, it records when the checksums lapse, that is, miss a write.  If
 * the copy itself fails, the lapse needs another record.  A file records it in its mtime, once that
 * is later than any mtime window in the copy (S4).  A disk has no such record, so it fails together
 * with its disk label.
 */

#include <config.h>

#include "block-device/file/timeout/timeout.h"
#include "dm-mirror/io/leg-io.h"
#include "dm-mirror/members/lapse.h"
#include "dm-mirror/members/members.h"

#define LAPSED_LABEL "the copy of the log in its label cannot be written"
#define LAPSED_SIDECAR "the copy of the log beside it cannot be written"

/* A write that has waited for so long does not wait for a further mtime window, if it can help it.
 */
#define PATIENCE_NSEC (DM_LOG_LEASE / 2)

/* The times of files come from a clock that may be a tick behind. */
#define MARGIN_NSEC (NSEC_PER_SEC / 20)
#define PAUSE_USEC (G_USEC_PER_SEC / 10)

/* A window that ends further ahead than any can is from before the clock was set back. */
static bool
is_over (uint64_t until)
{
  const uint64_t now = clock_date ();

  return now > until + MARGIN_NSEC || until > now + DM_LOG_LEASE;
}

static unsigned long
find_files (const struct dm_mirror *m, unsigned long legs)
{
  FOR_EACH_LEG (i, legs)
    if (!bdev_shows_changes (members_bdev (m, i)))
      legs &= ~(1UL << i);
  return legs;
}

/* The checkpoint job goes on trying the copies meanwhile.  Mostly the file has failed with its copy
 * of the log, as when its file system is gone or read-only.  A flush shows that, and spares the
 * wait.
 */
static void
record_in_files (struct dm_mirror *m, unsigned long legs)
{
  uint64_t until;

  if (dm_log_lapsed_legs (m->log, legs, &until) != 0 && !is_over (until))
    leg_io_flush (m, legs & members_written (m));
  while ((legs = dm_log_lapsed_legs (m->log, legs & members_written (m), &until)) != 0 &&
         !is_over (until))
    g_usleep (PAUSE_USEC);
  if (legs == 0 || dm_log_keep_lease (m->log) < 0)
    return;
  leg_io_touch (m, legs, "do not start with its own copy of the log alone");
  dm_log_note_lapse (m->log, legs & members_written (m), until);
}

/* If a disk label hangs, the whole disk probably does.  Flush the disk, so that the watchdog finds
 * that out, and no other request waits for it.
 */
static void
try_hung_disks (struct dm_mirror *m, unsigned long disks)
{
  struct dm_log_copy_status copy;

  for (unsigned int n = 0; dm_log_get_copy (m->log, n, &copy); n++)
    FOR_EACH_LEG (i, disks & members_written (m))
      if (g_strcmp0 (copy.leg, members_leg (m, i)->id) == 0 && bdev_is_given_up (copy.bdev))
        leg_io_flush (m, 1UL << i);
}

static enum lapse_verdict
deal_with (struct dm_mirror *m, unsigned long legs, uint64_t since)
{
  uint64_t until;

  if (legs & members_written (m))
    dm_log_restore (m->log);
  legs = dm_log_lapsed_legs (m->log, legs & members_written (m), &until);

  const unsigned long files = find_files (m, legs), disks = legs & ~files;

  try_hung_disks (m, disks);
  FOR_EACH_LEG (i, disks)
    if (!members_drop_lapsed (m, i, ~disks, LAPSED_LABEL))
      return LAPSE_REFUSED;
  FOR_EACH_LEG (i, clock_now () - since > PATIENCE_NSEC && !is_over (until) ? files : 0)
    members_drop_lapsed (m, i, ~disks, LAPSED_SIDECAR);
  record_in_files (m, files);
  return members_await_drops (m) == 0 && dm_log_keep_lease (m->log) == 0 ? LAPSE_CHANGED :
                                                                           LAPSE_REFUSED;
}

enum lapse_verdict
lapse_before_write (struct dm_mirror *m, unsigned long legs, uint64_t *since)
{
  uint64_t until;
  const unsigned long lapsed = dm_log_lapsed_legs (m->log, legs, &until);

  if (lapsed == 0)
    return LAPSE_NONE;
  if ((legs & members_written (m)) == 0)
    return LAPSE_REFUSED;
  *since = *since ?: clock_now ();

  /* A takeover handler could not take over the locks. */
  struct timeout_handler *handler = timeout_set_handler (NULL);
  const enum lapse_verdict verdict = deal_with (m, lapsed, *since);

  timeout_set_handler (handler);
  return verdict;
}

bool
lapse_allows_recovery (struct dm_mirror *m, unsigned int leg)
{
  uint64_t until;

  if (dm_log_lapsed_legs (m->log, 1UL << leg, &until) == 0)
    return true;
  dm_log_set_away (m->log, leg, false);
  dm_log_restore (m->log);
  if (dm_log_lapsed_legs (m->log, 1UL << leg, &until) == 0)
    return true;
  if (find_files (m, 1UL << leg) != 0)
    return is_over (until);
  if (members_hold (m, leg, LAPSED_LABEL))
    members_report (m, leg, NOTICE_LEG_FAILED, "is not used, as " LAPSED_LABEL);
  return false;
}
