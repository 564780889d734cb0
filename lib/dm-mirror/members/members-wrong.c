/* dmio
 * Copyright the dmio authors
 * SPDX-License-Identifier: BSD-3-Clause
 */

/* A leg that returns wrong data too often is failed, if the volume can do without it (I4).
 *
 * A repair only counts the range, since it holds a range lock.  The watch job fails the leg.  It
 * checks in every round, so a leg that had to stay is failed as soon as it can be spared.
 */

#include <config.h>

#include "dm-mirror/members/members-private.h"

/* A leg with this many wrong ranges cannot stand in for another.  If all legs have as many, the
 * fault is probably in a part that they share, and each leg has blocks that the others need.
 */
#define DOUBTFUL_RANGES (WRONG_RANGES_LIMIT / 16)

void
members_count_wrong (struct dm_mirror *m, unsigned int leg, sector_t sector, sector_t count)
{
  struct leg *l = &members_lock_now (m)->legs[leg];

  if (l->state == DM_MIRROR_IN_SYNC) {
    if (l->wrong_ranges == NULL)
      l->wrong_ranges = g_new0 (struct wrong_range, WRONG_RANGES_LIMIT);
    wrong_ranges_add (l->wrong_ranges, sector, count, clock_now ());
    if (wrong_ranges_count (l->wrong_ranges, clock_now ()) == WRONG_RANGES_LIMIT)
      jobs_wake (m, JOB_WATCH);
  }
  members_unlock (m);
}

/* Called with the lock. */
static unsigned long
find_with_wrong_ranges (const struct members *ms, unsigned int at_least)
{
  unsigned long legs = 0;

  FOR_EACH_LEG (i, ms->in_sync)
    if (wrong_ranges_count (ms->legs[i].wrong_ranges, clock_now ()) >= at_least)
      legs |= 1UL << i;
  return legs;
}

/* Called with the lock. */
static void
note_scrub_end (struct dm_mirror *m)
{
  struct members *ms = m->members;
  const unsigned long wrong = find_with_wrong_ranges (ms, WRONG_RANGES_LIMIT);
  unsigned long scrubbed = 0;

  FOR_EACH_LEG (i, ms->in_sync)
    scrubbed |= ms->legs[i].scrubbed_to >= mirror_sectors (m) ? 1UL << i : 0;
  FOR_EACH_LEG (i, ms->in_sync)
    ms->legs[i].scrubbed_beside = wrong & 1UL << i ? scrubbed : 0;
  if (wrong != 0)
    jobs_wake (m, JOB_WATCH);
}

void
members_note_scrubbed (struct dm_mirror *m, sector_t sector, sector_t count)
{
  struct members *ms = members_lock_now (m);
  const unsigned long compared = ms->in_sync & ~members_offline (m);

  for (unsigned int i = 0; i < DM_IO_MAX_REGIONS; i++) {
    struct leg *l = &ms->legs[i];

    l->scrubbed_to = compared & 1UL << i && sector <= l->scrubbed_to ? sector + count : 0;
  }
  if (sector + count >= mirror_sectors (m))
    note_scrub_end (m);
  members_unlock (m);
}

/* Called with the lock.  While legs are compared or copied, each may supply a block.  A single
 * other leg may have damage that nobody has found yet, so a scrub has to read all of it first.
 */
static bool
is_needed (const struct dm_mirror *m, unsigned int leg)
{
  const struct members *ms = m->members;
  const unsigned long others = ms->in_sync & ~(1UL << leg | ms->unflushed | members_offline (m));

  return mirror_count (m, others) < mirror_quorum (m) ||
         (COUNT (others) < 2 && (others & ~ms->legs[leg].scrubbed_beside) != 0) ||
         (others & ~find_with_wrong_ranges (ms, DOUBTFUL_RANGES)) == 0 || ms->may_differ ||
         ms->recovering != 0 || (ms->in_doubt & others) != 0;
}

/* Called with the lock.  The known ranges are only a sample, so all of the leg is compared if it
 * returns.  Its count then begins at zero.
 */
static void
condemn (struct dm_mirror *m, unsigned int leg)
{
  struct leg *l = &m->members->legs[leg];

  members_set_failed (m, 1UL << leg, REASON_CONDEMNED);
  l->stuck = l->by_user = true;
  l->scrubbed_beside = 0;
  g_clear_pointer (&l->wrong_ranges, g_free);
  dm_log_condemn (m->log, leg);
}

void
members_fail_wrong (struct dm_mirror *m)
{
  unsigned long failed = 0;

  FOR_EACH_LEG (i, find_with_wrong_ranges (members_lock (m), WRONG_RANGES_LIMIT))
    if (!is_needed (m, i)) {
      condemn (m, i);
      failed |= 1UL << i;
    }
  members_unlock (m);
  if (failed == 0)
    return;
  dm_log_commit (m->log);
  FOR_EACH_LEG (i, failed)
    members_report (m, i, NOTICE_LEG_FAILED,
                    "has failed, as it has returned wrong data in %d places within 24 hours "
                    "('dmioctl replace' it; or 'dmioctl add' compares all of it and uses it again)",
                    WRONG_RANGES_LIMIT);
}
