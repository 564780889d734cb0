/* dmio
 * Copyright the dmio authors
 * SPDX-License-Identifier: BSD-3-Clause
 */

/* A leg that was removed is closed, and so is one that the user has failed, with its copies of the
 * log: so its disk can be taken out, or another program can have its file.  One that has failed is
 * opened again when the user adds it; so what this process has no right to open stays open, until
 * it has, or the leg is removed.
 *
 * The struct block_device stays, since requests that chose the leg before it left the sets may still
 * come; they fail.  Requests that are under way are waited for first: else the file system stays in
 * use, and the log would record the leg's stamp before their writes change it.  dm_mirror_fail does
 * not wait for ever, so the reviver tries again; it also closes such legs after a start.
 *
 * Locks: closing is held all the time; state_lock never while a leg is closed or opened.
 */

#include <config.h>

#include <errno.h>
#include <stdlib.h>

#include <glib.h>

#include "dm-mirror/leg-io.h"
#include "dm-mirror/mirror.h"

/* How long dm_mirror_fail waits for requests under way. */
#define CLOSE_NSEC (2 * NSEC_PER_SEC)

static const char soon[] = "it stays open until requests that are under way have ended";
static const char only_copy[] = "the copy of the log beside it is the only one, and stays in use";
static const char leg_held[] = "it stays open, since this server has no right to open it again";
static const char sidecars_held[] =
  "the log or checksums beside it stay open, since this server has no right to open them again";
static const char all_held[] = "it stays open with the log or checksums beside it, since this "
  "server has no right to open them again";

/* True if the leg has to be closed, and may not be yet. */
static bool
is_to_close (struct dm_mirror *m, unsigned int leg)
{
  const struct leg *l = &m->legs[leg];
  bool is;

  pthread_mutex_lock (&m->state_lock);
  is = l->region.bdev != NULL &&
    (l->state == DM_MIRROR_REMOVED || (l->by_user && l->state == DM_MIRROR_FAILED));
  pthread_mutex_unlock (&m->state_lock);
  return is;
}

/* Close the device, on which no request is under way.  Returns NULL, or why it is still open. */
static const char *
close_device (struct dm_mirror *m, unsigned int leg)
{
  struct leg *l = &m->legs[leg];
  int r;

  mirror_stamp_left (m, leg);
  clock_await_tick ();          /* so that an edit from now on changes the file's time */
  __atomic_add_fetch (&l->closings, 1, __ATOMIC_RELEASE);
  r = bdev_release (l->region.bdev);
  if (r == 0)
    return NULL;
  return r > 0 ? "its device stays open, since a copy of the log or another region is on it" :
    "it stays open, since its name may not lead to it again";
}

/* True if the copy of the log beside the leg, or that of the checksums, could not be closed. */
static bool
are_sidecars_held (struct dm_mirror *m, unsigned int leg)
{
  struct dm_log_copy_status copy;

  for (unsigned int i = 0; dm_log_get_copy (m->log, i, &copy); i++)
    if (g_strcmp0 (copy.leg, m->legs[leg].id) == 0 &&
        (copy.held_open || (m->sums != NULL && dm_sum_is_held_open (m->sums, copy.place))))
      return true;
  return false;
}

static bool
is_held (const char *why)
{
  return why == leg_held || why == sidecars_held || why == all_held;
}

/* Called with closing.  Returns why something of the leg is still open, or NULL. */
static const char *
try_to_close (struct dm_mirror *m, unsigned int leg)
{
  struct leg *l = &m->legs[leg];
  const char *why = l->why_open != only_copy && l->why_open != soon && !is_held (l->why_open) ?
    l->why_open : NULL;
  const bool may_return = mirror_all_legs (m) & 1UL << leg;
  bool kept = false;
  /* The copies beside a leg that was removed are removed by the user, too. */
  bool released = !may_return || dm_log_release (m->log, leg, &kept);
  bool sums_closed = m->sums == NULL || dm_sum_close_unused (m->sums);

  if (!released || leg_io_is_busy (m, leg))
    return soon;
  if (may_return && bdev_is_locked_out (l->region.bdev))
    return are_sidecars_held (m, leg) ? all_held : leg_held;
  if (!bdev_is_released (l->region.bdev))
    why = close_device (m, leg);
  if (why == NULL && may_return && are_sidecars_held (m, leg))
    return sidecars_held;
  return why != NULL ? why : kept ? only_copy : sums_closed ? NULL : soon;
}

/* Called with closing.  Returns true unless it is worth trying again soon.  A request may have begun
 * on the file just before that was closed.
 */
static bool
close_leg (struct dm_mirror *m, unsigned int leg)
{
  const char *why = try_to_close (m, leg);

  if (is_held (why) && why != m->legs[leg].why_open)
    g_warning ("region %u (%s): %s; to take its disk out, give the user of the server access, or "
               "use 'dmioctl remove'", mirror_number (m, leg), m->legs[leg].name, why);
  pthread_mutex_lock (&m->state_lock);
  m->legs[leg].why_open = why;
  pthread_mutex_unlock (&m->state_lock);
  return why != soon && !leg_io_is_busy (m, leg);
}

bool
mirror_close_failed (struct dm_mirror *m, unsigned int leg)
{
  bool done;

  if (!is_to_close (m, leg))
    return true;
  if (pthread_mutex_trylock (&m->closing) != 0)
    return false;
  done = !is_to_close (m, leg) || close_leg (m, leg);
  pthread_mutex_unlock (&m->closing);
  return done;
}

void
mirror_close_soon (struct dm_mirror *m, unsigned int leg)
{
  uint64_t end = clock_now () + CLOSE_NSEC;

  while (!mirror_close_failed (m, leg) && clock_now () < end)
    g_usleep (10000);
}

bool
dm_mirror_is_closed (struct dm_mirror *m, unsigned int leg)
{
  const struct block_device *bdev = m->legs[leg].region.bdev;

  return bdev == NULL ||
    (bdev_is_released (bdev) && !leg_io_is_busy (m, leg) &&
     clock_now () >= __atomic_load_n (&bdev->late_until, __ATOMIC_ACQUIRE));
}

bool
mirror_open_again (struct dm_mirror *m, unsigned int leg, bool *changed, char **error)
{
  struct leg *l = &m->legs[leg];
  char *message = NULL;
  bool closed;

  *changed = false;
  if (is_held (l->why_open) && is_to_close (m, leg))
    close_leg (m, leg);         /* another file may have taken its place since the last look */
  closed = l->region.bdev != NULL && bdev_is_released (l->region.bdev);
  if (closed && bdev_reopen (l->region.bdev, &message) < 0) {
    mirror_refuse (error, "region '%s': %s", l->name, message);
    free (message);
    return false;
  }
  if (dm_log_reopen (m->log, leg, error) < 0)
    return false;
  *changed = closed && mirror_was_changed (m, leg);
  pthread_mutex_lock (&m->state_lock);
  if (is_held (l->why_open))    /* it is told again when the leg fails again */
    l->why_open = NULL;
  pthread_mutex_unlock (&m->state_lock);
  return true;
}
