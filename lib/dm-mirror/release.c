/* dmio
 * Copyright the dmio authors
 * SPDX-License-Identifier: BSD-3-Clause
 */

/* The struct block_device stays, since requests that chose the leg before it was dropped may still
 * come; they fail.  Requests that are under way are waited for first: else the file system stays in
 * use, and the log would record the leg's stamp before their writes change it.
 */

#include <config.h>

#include <errno.h>
#include <stdlib.h>
#include <string.h>

#include "dm-mirror/edits.h"
#include "dm-mirror/examine.h"
#include "dm-mirror/jobs.h"
#include "dm-mirror/leg-io.h"
#include "dm-mirror/release.h"

/* How long release_soon waits for requests under way. */
#define SOON_NSEC (2 * NSEC_PER_SEC)
/* A command may hold on to the slot of a leg that another removes.  So as long as there are other
 * slots, so many stay retired.
 */
#define KEPT_SLOTS 4

/* Why something stays open.  From LEG_LOCKED_OUT on, it is for the lack of rights. */
enum holdup {
  NONE,
  BUSY,
  ONLY_COPY,
  DEVICE_SHARED,
  NAME_UNSTABLE,
  LEG_LOCKED_OUT,
  SIDECARS_LOCKED_OUT,
  ALL_LOCKED_OUT
};

static const char *const holdups[] = {
  [BUSY] = "it stays open until requests that are under way have ended",
  [ONLY_COPY] = "the copy of the log beside it is the only one, and stays in use",
  [DEVICE_SHARED] = "its device stays open, since a copy of the log or another region is on it",
  [NAME_UNSTABLE] = "it stays open, since its name may not lead to it again",
  [LEG_LOCKED_OUT] = "it stays open, since this server has no right to open it again",
  [SIDECARS_LOCKED_OUT] = "the log or checksums beside it stay open, since this server has no "
                          "right to open them again",
  [ALL_LOCKED_OUT] = "it stays open with the log or checksums beside it, since this server has no "
                     "right to open them again",
};

struct release {
  pthread_mutex_t lock;                     /* held while a leg is closed or opened */
  bool suspended;                           /* atomic: it is held for release_suspend */
  unsigned int closings[DM_IO_MAX_REGIONS]; /* atomic to read: how often close_leg was done */
  enum holdup holdup[DM_IO_MAX_REGIONS];    /* atomic to read */
  /* Slots of removed legs that are closed, and that no new visit looks at; the oldest first. */
  unsigned long retired; /* atomic to read */
  struct {
    unsigned int slot, era;
  } queue[DM_IO_MAX_REGIONS];
};

struct release *
release_new (void)
{
  struct release *r = g_new0 (struct release, 1);

  pthread_mutex_init (&r->lock, NULL);
  return r;
}

void
release_free (struct release *r)
{
  pthread_mutex_destroy (&r->lock);
  g_free (r);
}

bool
release_is_retired (const struct dm_mirror *m, unsigned int leg)
{
  return LOAD (m->release->retired) & 1UL << leg;
}

/* True if the leg has to be closed, and may not be yet. */
static bool
is_to_close (struct dm_mirror *m, unsigned int leg)
{
  const struct member_state l = members_get (m, leg);

  return l.is_open && !release_is_retired (m, leg) &&
         (l.state == DM_MIRROR_REMOVED || (l.by_user && l.state == DM_MIRROR_FAILED));
}

/* No request is under way on it. */
static enum holdup
close_device (struct dm_mirror *m, unsigned int leg)
{
  edits_stamp_left (m, leg);
  clock_await_tick (); /* so that an edit from now on changes the file's time */
  const int r = bdev_release (members_bdev (m, leg));
  return r == 0 ? NONE : r > 0 ? DEVICE_SHARED : r == -ETIMEDOUT ? BUSY : NAME_UNSTABLE;
}

/* True if the copy of the log beside the leg, or that of the checksums, could not be closed. */
static bool
are_sidecars_held (struct dm_mirror *m, unsigned int leg)
{
  struct dm_log_copy_status copy;

  for (unsigned int i = 0; dm_log_get_copy (m->log, i, &copy); i++)
    if (g_strcmp0 (copy.leg, members_leg (m, leg)->id) == 0 &&
        (copy.held_open || (m->sums != NULL && dm_sum_is_held_open (m->sums, copy.first_place))))
      return true;
  return false;
}

/* The copies beside a leg that was removed are removed by the user, too. */
static enum holdup
try_to_close (struct dm_mirror *m, unsigned int leg, enum holdup last)
{
  struct block_device *bdev = members_bdev (m, leg);
  enum holdup why = last == DEVICE_SHARED || last == NAME_UNSTABLE ? last : NONE;
  const bool may_return = members_all (m) & 1UL << leg;
  bool kept = false;
  /* That ends the requests to a server that hangs. */
  if (bdev_is_on_server (bdev) && request_age_sample (&bdev->age, clock_now ()) >= SOON_NSEC / 4 &&
      !(may_return && bdev_is_locked_out (bdev)))
    bdev_release (bdev);
  const bool released = !may_return || dm_log_release (m->log, leg, &kept);
  const bool sums_closed = m->sums == NULL || dm_sum_close_unused (m->sums);

  if (!released || leg_io_is_busy (m, leg))
    return BUSY;
  if (may_return && bdev_is_locked_out (bdev))
    return are_sidecars_held (m, leg) ? ALL_LOCKED_OUT : LEG_LOCKED_OUT;
  if (!bdev_is_released (bdev))
    why = close_device (m, leg);
  if (why == NONE && may_return && are_sidecars_held (m, leg))
    return SIDECARS_LOCKED_OUT;
  return why != NONE ? why : kept ? ONLY_COPY : sums_closed ? NONE : BUSY;
}

/* Called with the lock.  Returns true unless it is worth trying again soon.  A request may have
 * begun on the file just before that was closed.
 */
static bool
close_leg (struct dm_mirror *m, unsigned int leg)
{
  const enum holdup last = m->release->holdup[leg], why = try_to_close (m, leg, last);

  if (why >= LEG_LOCKED_OUT && why != last)
    g_warning ("region %u (%s): %s; to take its disk out, give the user of the server access, or "
               "use 'dmioctl remove'",
               dm_mirror_leg_number (m, leg), members_leg (m, leg)->name, holdups[why]);
  STORE (m->release->holdup[leg], why);
  return why != BUSY && !leg_io_is_busy (m, leg);
}

uint64_t
release_job (struct dm_mirror *m)
{
  struct release *r = m->release;

  for (unsigned int i = 0; i < dm_mirror_num_legs (m); i++)
    if (is_to_close (m, i) && pthread_mutex_trylock (&r->lock) == 0) {
      if (is_to_close (m, i) && close_leg (m, i))
        STORE (r->closings[i], r->closings[i] + 1);
      pthread_mutex_unlock (&r->lock);
    }
  return clock_now () + NSEC_PER_SEC;
}

/* Another command may take long; the job closes the leg after it. */
void
release_soon (struct dm_mirror *m, unsigned int leg)
{
  const struct release *r = m->release;
  const unsigned int before = LOAD (r->closings[leg]);
  const uint64_t end = clock_now () + SOON_NSEC;

  do {
    if (jobs_are_started (m))
      jobs_wake (m, JOB_RELEASE);
    else
      release_job (m);
    g_usleep (5000);
  } while (LOAD (r->closings[leg]) == before && is_to_close (m, leg) && !LOAD (r->suspended) &&
           !(LOAD (r->holdup[leg]) == BUSY && bdev_is_given_up (members_bdev (m, leg))) &&
           clock_now () < end);
}

const char *
release_why_open (const struct dm_mirror *m, unsigned int leg)
{
  return holdups[LOAD (m->release->holdup[leg])];
}

bool
dm_mirror_is_closed (struct dm_mirror *m, unsigned int leg)
{
  const struct block_device *bdev = release_is_retired (m, leg) ? NULL : members_bdev (m, leg);

  return bdev == NULL || (bdev_is_released (bdev) && !leg_io_is_busy (m, leg) &&
                          clock_now () >= LOAD (bdev->late_until));
}

int
release_next_slot (struct dm_mirror *m, unsigned long kept)
{
  struct release *r = m->release;
  const bool is_short =
    dm_log_may_add_leg (m->log, &(struct dm_log_leg){ .id = (char *)"-" }) == -ENOSPC;
  const uint64_t end = clock_now () + (is_short ? SOON_NSEC : 0);

  FOR_EACH_LEG (i, members_removed (m) & ~r->retired & ~kept)
    if (dm_mirror_is_closed (m, i)) {
      r->queue[COUNT (r->retired)].slot = i;
      r->queue[COUNT (r->retired)].era = jobs_era (m);
      __atomic_or_fetch (&r->retired, 1UL << i, __ATOMIC_SEQ_CST);
    }
  if (COUNT (r->retired) <= (is_short ? 0 : KEPT_SLOTS))
    return -1;
  while (!jobs_have_left (m, r->queue[0].era)) {
    if (clock_now () >= end)
      return -1;
    g_usleep (5000);
  }
  return r->queue[0].slot;
}

void
release_free_slot (struct dm_mirror *m)
{
  struct release *r = m->release;
  const unsigned int slot = r->queue[0].slot;

  members_free_slot (m, slot);
  STORE (r->holdup[slot], NONE);
  STORE (r->retired, r->retired & ~(1UL << slot));
  memmove (r->queue, r->queue + 1, COUNT (r->retired) * sizeof r->queue[0]);
}

void
release_suspend (struct dm_mirror *m)
{
  pthread_mutex_lock (&m->release->lock);
  STORE (m->release->suspended, true);
}

void
release_resume (struct dm_mirror *m)
{
  STORE (m->release->suspended, false);
  pthread_mutex_unlock (&m->release->lock);
}

bool
release_reopen (struct dm_mirror *m, unsigned int leg, bool *changed, char **error)
{
  enum holdup *holdup = &m->release->holdup[leg];
  char *message = NULL;

  if (members_get (m, leg).is_open && bdev_is_given_up (members_bdev (m, leg)))
    return REFUSE (error, "region '%s': " BDEV_HANGS, members_leg (m, leg)->name);
  if (*holdup >= LEG_LOCKED_OUT && is_to_close (m, leg))
    close_leg (m, leg); /* another file may have taken its place since the last look */
  const bool closed = members_get (m, leg).is_open && bdev_is_released (members_bdev (m, leg));
  if (closed && bdev_reopen (members_bdev (m, leg), &message) < 0) {
    *error = g_strdup_printf ("region '%s': %s", members_leg (m, leg)->name, message);
    free (message);
    return false;
  }
  if (dm_log_reopen (m->log, leg, error) < 0)
    return false;
  *changed = closed && examine_was_edited (m, leg);
  if (*holdup >= LEG_LOCKED_OUT) /* it is told again when the leg fails again */
    STORE (*holdup, NONE);
  return true;
}
