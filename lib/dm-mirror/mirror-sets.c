/* dmio
 * Copyright the dmio authors
 * SPDX-License-Identifier: BSD-3-Clause
 */

/* The sets of legs (in_sync, recovering, partial, unflushed) and their states.  Once the mirror has
 * been made, only the functions here change them.
 *
 * Locks: all that change something are called with state_lock, but mirror_distrust, which takes it.
 */

#include <config.h>

#include <glib.h>

#include "dm-mirror/mirror.h"

static void
set_member (unsigned long *set, unsigned int leg, bool member)
{
  unsigned long bit = 1UL << leg;

  __atomic_store_n (set, member ? *set | bit : *set & ~bit, __ATOMIC_RELEASE);
}

void
mirror_note_loss (struct dm_mirror *m)
{
  if (m->sums != NULL)          /* first: who sees the new count finds no checksum sure that is not */
    dm_sum_doubt (m->sums);
  __atomic_add_fetch (&m->losses, 1, __ATOMIC_ACQ_REL);
  notice_tell (&m->options.sink, &(struct notice) {
    .kind = NOTICE_WRITES_LOST, .leg = -1, .unlogged = true, /* the cause is logged */
    .message = "writes that were not flushed may be lost: the next flush of each client fails",
  });
}

void
mirror_go_on_unseen (struct dm_mirror *m, unsigned int leg, unsigned long rivals)
{
  m->unseen = 1UL << leg;
  m->rivals = (m->rivals | rivals) & ~m->unseen;
}

void
mirror_set_in_sync (struct dm_mirror *m, unsigned long legs)
{
  __atomic_store_n (&m->in_sync, legs, __ATOMIC_RELEASE);
}

void
mirror_set_partial (struct dm_mirror *m, unsigned long legs)
{
  if (m->partial == legs)
    return;
  __atomic_store_n (&m->partial, legs, __ATOMIC_RELEASE);
  __atomic_add_fetch (&m->partial_changes, 1, __ATOMIC_ACQ_REL);
}

void
mirror_set_unflushed (struct dm_mirror *m, unsigned int leg)
{
  set_member (&m->unflushed, leg, true);
  mirror_set_partial (m, 0);
}

void
mirror_set_flushed (struct dm_mirror *m, unsigned int leg)
{
  set_member (&m->unflushed, leg, false);
}

bool
mirror_cannot_flush (const struct dm_mirror *m)
{
  unsigned long in_sync = mirror_in_sync (m);

  return COUNT (in_sync) == 1 && in_sync == mirror_unflushed (m);
}

void
mirror_distrust (struct dm_mirror *m, unsigned long legs)
{
  pthread_mutex_lock (&m->state_lock);
  legs &= m->in_sync & ~m->unflushed;
  if (legs != 0)
    mirror_note_loss (m);
  FOR_EACH_LEG (i, legs)
    mirror_set_unflushed (m, i);
  pthread_mutex_unlock (&m->state_lock);
}

/* Called when a leg leaves in_sync.  If none of those that stay could be flushed, this leg was the
 * only one sure to have all writes: the others may have lost some, so that is a loss (F1).
 */
static void
note_departure (struct dm_mirror *m, unsigned int leg)
{
  unsigned long bit = 1UL << leg, others = m->in_sync & ~bit;

  if (others != 0 && !(m->unflushed & bit) && (others & ~m->unflushed) == 0)
    mirror_note_loss (m);
}

void
mirror_set_state (struct dm_mirror *m, unsigned int leg,
                  enum dm_mirror_state state, const char *reason)
{
  struct leg *l = &m->legs[leg];

  if (l->state == DM_MIRROR_IN_SYNC && state != l->state)
    note_departure (m, leg);
  set_member (&m->in_sync, leg, state == DM_MIRROR_IN_SYNC);
  mirror_set_partial (m, m->partial & ~(1UL << leg));
  set_member (&m->recovering, leg, state == DM_MIRROR_RECOVERING);
  set_member (&m->unflushed, leg, false);
  if (l->state == DM_MIRROR_IN_SYNC || l->state == DM_MIRROR_RECOVERING)
    mirror_note_left (l);
  if (state != l->state) {
    l->recoveries++;
    l->since = clock_date ();
  }
  l->state = state;
  l->stuck = false;
  g_free (l->reason);
  l->reason = g_strdup (reason);
  if (state == DM_MIRROR_IN_SYNC || state == DM_MIRROR_RECOVERING)
    mirror_need_size (m, leg);
  dm_mirror_rouse (m);
}

void
mirror_fail_leg (struct dm_mirror *m, unsigned int leg, const char *reason)
{
  struct leg *l = &m->legs[leg];

  mirror_set_state (m, leg, DM_MIRROR_FAILED, reason);
  l->retry_at = clock_now () + l->delay;
  l->delay = MIN (2 * l->delay, MIRROR_LAST_DELAY);
}

void
mirror_copy_again (struct dm_mirror *m)
{
  FOR_EACH_LEG (i, mirror_recovering (m)) {
    dm_log_set_dirty_out_of_sync (m->log, i);
    m->legs[i].recoveries++;
  }
}
