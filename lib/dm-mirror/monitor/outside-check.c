/* dmio
 * Copyright the dmio authors
 * SPDX-License-Identifier: BSD-3-Clause
 */

#include <config.h>

#include <errno.h>
#include <inttypes.h>

#include "dm-mirror/io/leg-io.h"
#include "dm-mirror/jobs.h"
#include "dm-mirror/monitor/monitor-private.h"
#include "dm-mirror/monitor/outside-writes.h"
#include "dm-mirror/repair/mirror-damage.h"
#include "dm-mirror/repair/scan.h"

struct outside_check {
  unsigned long reported, reported_last; /* legs reported as suspect; and as the last in sync */
  unsigned long legs;                    /* those that this pass compares */
  uint64_t version;                      /* outside_writes_version when this pass began */
  sector_t at;                           /* atomic to read */
  sector_t singly_until;                 /* there is a bad sector before this */
};

struct outside_check *
outside_check_new (void)
{
  return g_new0 (struct outside_check, 1);
}

void
outside_check_free (struct outside_check *c)
{
  g_free (c);
}

sector_t
outside_check_left (const struct dm_mirror *m)
{
  const sector_t at = LOAD (m->outside_check->at), all = mirror_sectors (m);

  return outside_writes_to_compare (m) == 0 ? 0 : at < all ? all - at : DM_SUM_SECTORS;
}

static void
report_suspects (struct dm_mirror *m, struct outside_check *c)
{
  const unsigned long in_sync = members_in_sync (m), legs = members_suspect (m) & in_sync;
  const unsigned long last = COUNT (in_sync) == 1 ? legs & outside_writes_certain (m) : 0;

  FOR_EACH_LEG (i, last & ~c->reported_last)
    members_notify (
      m, i, NOTICE_LEG_CHANGED,
      " WAS WRITTEN BY ANOTHER PROGRAM while it was in use, and no other region is in "
      "sync: CLIENTS MAY GET WRONG DATA; the next start takes it for changed; bring "
      "another region back, or check the volume and restore it from a backup");
  FOR_EACH_LEG (i, legs & ~last & ~c->reported)
    members_notify (m, i, NOTICE_LEG_CHANGED, " %s by another program: %s",
                    outside_writes_certain (m) & 1UL << i ? "was written" : "may have been written",
                    COUNT (in_sync) == 1 ?
                      "no other region is in sync, so it is read all the same" :
                      "all of it is compared, and it is not read meanwhile if another can be");
  c->reported = legs;
  c->reported_last = last;
}

/* Returns the suspect legs that the comparison proves wrong.  Sets *DIFFERS if any legs differ. */
static unsigned long
find_written (const struct comparison *s, unsigned long suspect, bool *differs)
{
  unsigned long written = 0;

  FOR_EACH_FINDING (f, s) {
    if (f->wrong == 0 || compare_may_differ (s, f)) /* it will be reconciled anyway */
      continue;
    if (f->listed == DAMAGE_NONE && f->right & s->legs &&
        (f->verdict == VERDICT_PROVED || f->verdict == VERDICT_MAJORITY))
      written |= f->wrong & suspect;
    *differs = true;
  }
  return written;
}

static void
fail_written (struct dm_mirror *m, unsigned long legs, sector_t sector)
{
  FOR_EACH_LEG (i, legs)
    if (members_reject (m, i, REJECT_DATA, "another program has written to it"))
      members_report (m, i, NOTICE_LEG_FAILED,
                      "has failed, as another program has written to it, behind offset %" PRIu64,
                      BYTES (sector));
}

/* Compare these sectors.  Differences that no outside write explains are repaired as in a scrub.
 * Returns 0, -EAGAIN, or -ENODATA if the sectors have to be read block by block.
 */
static int
compare (struct repair *r, unsigned long suspect, sector_t sector, sector_t count)
{
  struct dm_mirror *m = r->mirror;
  struct comparison s = { .mirror = m };
  struct range_lock range;
  bool differs = false;

  range_lock (m->ranges, &range, sector, count);
  const bool done = compare_run (&s, sector, count) == 0 && s.away == 0 && COUNT (s.legs) > 1;
  const int result = !done ? -EAGAIN : s.n == 0 ? -ENODATA : 0;
  const unsigned long written = result == 0 ? find_written (&s, suspect, &differs) : 0;
  range_unlock (m->ranges, &range);
  compare_clear (&s);
  fail_written (m, written, sector);
  if (written != 0 || (differs && repair_range (r, sector, count) == -EAGAIN))
    return -EAGAIN;
  return result;
}

/* False if it has to wait. */
static bool
step (struct dm_mirror *m, struct outside_check *c)
{
  const struct dm_mirror_scrub scrub = { .repair = true, .from = -1 };
  struct repair r = { m, REPAIR_SCRUB, .scrub = &scrub };
  const sector_t left = mirror_sectors (m) - c->at;
  const uint64_t begun = clock_now ();
  sector_t count = repair_skip_holes (&r, c->at, left);
  int result = 0;

  if (count == 0) {
    count = MIN (left, c->at < c->singly_until ? DM_SUM_SECTORS : COMPARE_SECTORS);
    result = compare (&r, c->legs, c->at, count);
    scan_throttle (m, begun, BYTES (count));
  }
  repair_clear (&r);
  mirror_damage_record (m);
  if (result == -ENODATA)
    c->singly_until = c->at + count;
  else if (result == 0)
    STORE (c->at, c->at + count);
  return result != -EAGAIN;
}

/* Stat the legs once more, since the other program may still be writing.  The next pass then takes
 * that leg again.
 */
static void
end_pass (struct dm_mirror *m, struct outside_check *c)
{
  outside_writes_examine (m, c->legs, 0);
  const unsigned long cleared = outside_writes_clear (m, c->legs, c->version);
  FOR_EACH_LEG (i, cleared)
    members_notify (m, i, NOTICE_LEG_USED, " has been compared in full, and is read again");
  c->reported &= ~cleared;
  c->legs = 0;
  jobs_wake (m, JOB_CHECKPOINT); /* for their stamps */
}

uint64_t
outside_check_job (struct dm_mirror *m)
{
  struct outside_check *c = m->outside_check;
  const uint64_t version = outside_writes_version (m);
  const unsigned long legs = outside_writes_to_compare (m);

  report_suspects (m, c);
  c->legs &= legs;
  if (c->legs == 0) {
    c->legs = legs;
    c->version = version;
    c->singly_until = 0;
    STORE (c->at, 0);
  }
  if (legs == 0 || dm_mirror_is_paused (m) || !step (m, c))
    return legs != 0 ? clock_now () + NSEC_PER_SEC : JOB_NEVER;
  if (c->at >= mirror_sectors (m))
    end_pass (m, c);
  return JOB_NOW;
}
