/* dmio
 * Copyright the dmio authors
 * SPDX-License-Identifier: BSD-3-Clause
 */

/* Legs that are removed, by the user or since another has taken their place, and renamed.
 *
 * A leg first leaves the sets, like one that has failed, and then the log.  So if the server dies in
 * between, the next start finds a leg that is out of sync.  What the mirror has of the leg in memory
 * stays as it is, since requests that began earlier may still use it; its slot is not used again.
 */

#include <config.h>

#include <errno.h>

#include <glib.h>

#include "dm-mirror/mirror.h"

int
mirror_find_successor (struct dm_mirror *m, unsigned int leg)
{
  FOR_EACH_LEG (i, mirror_all_legs (m))
    if (m->legs[i].replaces == (int) leg)
      return i;
  return -1;
}

int
dm_mirror_find_replacement (struct dm_mirror *m, unsigned int leg)
{
  int next;

  pthread_mutex_lock (&m->state_lock);
  next = mirror_find_successor (m, leg);
  pthread_mutex_unlock (&m->state_lock);
  return next;
}

/* Called with state_lock: why the leg cannot be removed now, or NULL. */
static char *
why_needed (struct dm_mirror *m, unsigned int leg)
{
  const struct leg *l = &m->legs[leg];
  int next = mirror_find_successor (m, leg);

  if (l->state == DM_MIRROR_REMOVED)
    return g_strdup_printf ("region %u (%s) was removed already", l->number, l->name);
  if (mirror_is_last (m, leg))
    return g_strdup_printf ("region %u (%s) is the last in sync: it holds what no other does; add "
                            "another first, and wait until that is in sync", l->number, l->name);
  if (next >= 0 && m->legs[next].state != DM_MIRROR_IN_SYNC)
    return g_strdup_printf ("region %u (%s) is being replaced by region %u (%s): wait until that is "
                            "in sync, or end it with 'dmioctl replace --cancel'", l->number,
                            l->name, m->legs[next].number, m->legs[next].name);
  return NULL;
}

void
mirror_forget (struct dm_mirror *m, unsigned int leg)
{
  int next = mirror_find_successor (m, leg);

  __atomic_and_fetch (&m->existing, ~(1UL << leg), __ATOMIC_RELEASE);
  mirror_set_state (m, leg, DM_MIRROR_REMOVED, NULL);
  if (next < 0)
    return;
  m->legs[next].replaces = -1;
  __atomic_store_n (&m->legs[next].number, m->legs[leg].number, __ATOMIC_RELAXED);
}

/* Called with state_lock. */
static int
remove_leg (struct dm_mirror *m, unsigned int leg)
{
  int r;

  if (mirror_used (m) & 1UL << leg)
    mirror_fail_leg (m, leg, "it is being removed");
  r = dm_log_drop (m->log, 1UL << leg);
  if (r == 0)
    r = dm_log_remove_leg (m->log, leg);
  if (r == 0)
    mirror_forget (m, leg);
  pthread_cond_broadcast (&m->state_changed);
  return r;
}

bool
dm_mirror_may_remove (struct dm_mirror *m, unsigned int leg, char **error)
{
  pthread_mutex_lock (&m->state_lock);
  *error = why_needed (m, leg);
  pthread_mutex_unlock (&m->state_lock);
  return *error == NULL;
}

int
dm_mirror_remove (struct dm_mirror *m, unsigned int leg, char **error)
{
  char *why;
  int r = -1;

  pthread_mutex_lock (&m->state_lock);
  why = why_needed (m, leg);
  if (why == NULL)
    r = remove_leg (m, leg);
  pthread_mutex_unlock (&m->state_lock);
  if (r == 0) {
    mirror_report (m, leg, NOTICE_LEG_REMOVED, "is removed");
    mirror_close_soon (m, leg);
    return 0;
  }
  *error = why != NULL ? why :
    g_strdup_printf ("region '%s' cannot be removed: the log cannot be written: %s",
                     m->legs[leg].name, g_strerror (-r));
  return -1;
}

void
mirror_finish_replacing (struct dm_mirror *m)
{
  unsigned long replaced = 0;

  pthread_mutex_lock (&m->state_lock);
  FOR_EACH_LEG (i, mirror_in_sync (m))
    if (m->legs[i].replaces >= 0)
      replaced |= 1UL << m->legs[i].replaces;
  pthread_mutex_unlock (&m->state_lock);
  FOR_EACH_LEG (i, replaced) {
    g_autofree char *error = NULL;
    int r = m->options.remove != NULL ? m->options.remove (m->options.context, i, &error) :
      dm_mirror_remove (m, i, &error);

    if (r < 0)
      g_debug ("%s", error);    /* it is tried again */
    pthread_mutex_lock (&m->state_lock);
    g_free (m->legs[i].why_not_replaced);
    m->legs[i].why_not_replaced = r < 0 ? g_steal_pointer (&error) : NULL;
    pthread_mutex_unlock (&m->state_lock);
  }
}

/* Set the label in memory, so that nobody else can take it.  Returns the old one in *OLD.  False with
 * a message in *ERROR if another leg has it.
 */
static bool
take_label (struct dm_mirror *m, unsigned int leg, const char *label,
            char **old, char **error)
{
  int same;

  pthread_mutex_lock (&m->state_lock);
  same = mirror_find_leg (m, label);
  if (m->legs[leg].state == DM_MIRROR_REMOVED)
    mirror_refuse (error, "region '%s' has just been removed", m->legs[leg].name);
  else if (same >= 0 && same != (int) leg)
    mirror_refuse (error, "region %u (%s) has the name '%s' already", mirror_number (m, same),
                   m->legs[same].name, label);
  else {
    *old = m->legs[leg].label;
    m->legs[leg].label = g_strdup (label);
  }
  pthread_mutex_unlock (&m->state_lock);
  return *error == NULL;
}

int
dm_mirror_rename (struct dm_mirror *m, unsigned int leg, const char *label,
                  char **error)
{
  const struct dm_log_leg names = { .name = (char *) label };
  char *old = NULL;
  int r;

  if (!take_label (m, leg, label, &old, error))
    return -1;
  r = dm_log_rename (m->log, leg, &names);
  if (r < 0) {
    pthread_mutex_lock (&m->state_lock);
    g_free (m->legs[leg].label);
    m->legs[leg].label = g_steal_pointer (&old);
    pthread_mutex_unlock (&m->state_lock);
    mirror_refuse (error, "region '%s' cannot get another name: %s", m->legs[leg].name,
                   r == -EIO ? "the log cannot be written" : g_strerror (-r));
  }
  g_free (old);
  return r < 0 ? -1 : 0;
}
