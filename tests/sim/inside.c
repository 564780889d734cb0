/* dmio
 * Copyright the dmio authors
 * SPDX-License-Identifier: BSD-3-Clause
 */

/* See inside.h. */

#include <config.h>

#include <string.h>

#include "dm-log/log-private.h"
#include "dm-mirror/members/members-private.h"
#include "dm-mirror/monitor/health.h"
#include "dm-sum/sum-private.h"
#include "inside.h"
#include "replay/choices.h"
#include "volume/volume-private.h"

/* The smallest cache that integrity-cache= allows would hold all checksums of these volumes. */
void
inside_tune (struct volume *volume, bool wide)
{
  if (wide)
    volume_log (volume)->wide.often = choose_number ("widen-after", 1, 1, 3, pick (1, 3));
  if (volume->sums != NULL && choose_flag ("small-cache", chance (50)))
    volume->sums->max_pages = pick (1, 2);
}

/* The status, 'fail' and clients need that lock. */
static void
check_locks (const char *why)
{
  const struct sim_process *p = sim_process ();

  if (p != NULL && p->short_lock != NULL && sim_holds (p->short_lock) && strcmp (why, "lock") != 0)
    sim_fail ("the lock of the legs' states is held during a wait for %s", why);
}

void
inside_watch (struct volume *volume)
{
  sim_before_wait = check_locks;
  sim_process ()->short_lock = volume != NULL ? &volume_mirror (volume)->members->lock : NULL;
}

bool
inside_finds_damaged_label (struct volume *volume)
{
  struct dm_mirror_status status;
  struct health health;

  labels_verify (volume->labels, false);
  dm_mirror_get_status (volume->mirror, &status);
  health_assess (&status, &health);
  for (unsigned int i = 0; i < health.problems->len; i++)
    if (health_problem (&health, i)->cause == HEALTH_LABEL_DAMAGED)
      return true;
  return false;
}

bool
inside_doubts (struct volume *volume, uint32_t block)
{
  return dm_sum_was_doubted (volume->sums, block);
}

bool
inside_has_kept_journal (struct volume *volume)
{
  return dm_sum_was_kept (volume->sums);
}

void
inside_sync_sums (struct volume *volume)
{
  if (!dm_sum_sync (volume->sums))
    sim_fail ("the checksums cannot be written");
}

uint64_t
inside_count_dirty (struct volume *volume)
{
  return dm_log_count_dirty (volume_log (volume));
}
