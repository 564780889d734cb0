/* dmio
 * Copyright the dmio authors
 * SPDX-License-Identifier: BSD-3-Clause
 */

/* Legs that leave although no request has failed on them, as they hold the others up (P3), or their
 * disk labels cannot be written (E6).
 */

#include <config.h>

#include "block-device/hangs.h"
#include "dm-mirror/members/members-private.h"

/* Called with the lock.  Returns the LEGS that could go on without LEG. */
static unsigned long
find_stand_ins (const struct dm_mirror *m, unsigned int leg, unsigned long legs)
{
  if (m->members->resuming)
    return 0;
  return legs & members_in_sync (m) & ~members_unflushed (m) & ~members_offline (m) & ~(1UL << leg);
}

/* Both steps are done under the lock, so that the leg cannot come back in between. */
bool
members_drop_hung (struct dm_mirror *m, unsigned int leg, unsigned long answering)
{
  struct members *ms = members_lock_now (m);
  const bool is_used = members_written (m) & 1UL << leg;
  const bool can = !ms->resuming && (!is_used || find_stand_ins (m, leg, answering) != 0);

  if (can && (is_used || members_may_return (&ms->legs[leg])))
    members_set_failed (m, 1UL << leg, "it does not answer");
  if (can) {
    members_mark_changed (ms, leg);
    hangs_abandon_one (members_bdev (m, leg));
  }
  members_unlock (m);
  if (can && is_used)
    members_report (m, leg, NOTICE_LEG_FAILED, "has failed, as it does not answer%s",
                    m->options.read_only ? "" : " (it comes back by itself when it does)");
  return can;
}

bool
members_drop_slow (struct dm_mirror *m, unsigned int leg, unsigned long quick, unsigned int needed)
{
  const struct members *ms = members_lock (m);
  const unsigned long sound = quick & ~ms->in_doubt & ~members_suspect (m);
  const bool can = ms->in_sync & 1UL << leg && !ms->may_differ &&
                   mirror_count (m, find_stand_ins (m, leg, sound)) >= needed &&
                   dm_log_can_spare (m->log, leg);

  if (can)
    members_set_failed (m, 1UL << leg, "it is much slower than the others");
  members_unlock (m);
  if (!can)
    return false;
  dm_log_set_away (m->log, leg, true);
  dm_log_await_drops (m->log);
  if (members_written (m) & 1UL << leg) /* it is back already */
    dm_log_set_away (m->log, leg, false);
  members_report (m, leg, NOTICE_LEG_FAILED,
                  "is taken out, as it is much slower than the others (it comes back by itself "
                  "when it is quick again, or is needed; slow=keep keeps it)");
  return true;
}

bool
members_drop_lapsed (struct dm_mirror *m, unsigned int leg, unsigned long others,
                     const char *reason)
{
  members_notice_pulls (m);

  const struct members *ms = members_lock (m);
  const bool is_used = members_written (m) & 1UL << leg;
  const bool can = !(ms->in_sync & 1UL << leg) ||
                   mirror_count (m, find_stand_ins (m, leg, others)) >= mirror_quorum (m);

  if (can && is_used)
    members_set_failed (m, 1UL << leg, reason);
  members_unlock (m);
  if (can && is_used)
    members_report (m, leg, NOTICE_LEG_FAILED,
                    "has failed, as %s (it comes back by itself when that has passed)", reason);
  return can;
}
