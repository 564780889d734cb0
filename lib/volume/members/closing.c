/* dmio
 * Copyright the dmio authors
 * SPDX-License-Identifier: BSD-3-Clause
 */

/* The struct block_device of a closed leg stays, since requests that chose the leg before it was
 * dropped may still arrive; they fail.  Requests under way are waited for first.  Otherwise the
 * file system would stay in use, and the log would record the leg's size and mtime before their
 * writes change them.
 */

#include <config.h>

#include <errno.h>
#include <stdlib.h>

#include "base/clock.h"
#include "config/owner.h"
#include "volume/members/legs.h"

/* How long closing_await waits for requests under way. */
#define SOON_NSEC (2 * NSEC_PER_SEC)

/* Why something stays open.  From LEG_LOCKED_OUT on, it is for the lack of rights. */
enum holdup {
  NONE,
  BUSY,
  ONLY_COPY,
  ONLY_SUMS,
  DEVICE_SHARED,
  NAME_UNSTABLE,
  LEG_LOCKED_OUT,
  SIDECARS_LOCKED_OUT,
  ALL_LOCKED_OUT
};

static const char holdups[][112] = {
  [BUSY] = "it stays open until requests that are under way have ended",
  [ONLY_COPY] = "the copy of the log beside it is the only one, and stays in use",
  [ONLY_SUMS] = "it stays open, since no other copy of the checksums is up to date",
  [DEVICE_SHARED] = "its device stays open, since a copy of the log or another region is on it",
  [NAME_UNSTABLE] = "it stays open, since its name may not lead to it again",
  [LEG_LOCKED_OUT] = "it stays open, since this server has no right to open it again",
  [SIDECARS_LOCKED_OUT] = "the log or checksums beside it stay open, since this server has no "
                          "right to open them again",
  [ALL_LOCKED_OUT] = "it stays open with the log or checksums beside it, since this server has no "
                     "right to open them again",
};

struct closing {
  struct dm_mirror *mirror;
  struct dm_log *log;
  struct dm_sum *sums;
  const struct volume_owner *owner;
  struct job *job; /* a job of its own, since the disk of such a leg may hang */

  pthread_mutex_t lock; /* held while a leg is closed or opened; owns the rest, atomic to read */
  bool is_suspended;
  unsigned int closings[DM_IO_MAX_REGIONS]; /* how often close_leg was done */
  enum holdup holdup[DM_IO_MAX_REGIONS];
  uint64_t since[DM_IO_MAX_REGIONS]; /* clock_now when that began */
};

struct closing *
closing_new (struct dm_mirror *mirror, struct dm_log *log, struct dm_sum *sums,
             const struct volume_owner *owner)
{
  struct closing *c = g_new (struct closing, 1);

  *c = (struct closing){ mirror, log, sums, .owner = owner };
  pthread_mutex_init (&c->lock, NULL);
  return c;
}

void
closing_stop (struct closing *c)
{
  if (c != NULL)
    job_stop (c->job);
}

void
closing_free (struct closing *c)
{
  job_free (c->job);
  pthread_mutex_destroy (&c->lock);
  g_free (c);
}

/*----------------------------------------------------------------------
 * Closing
 */

static bool
is_of_leg (const struct closing *c, const struct dm_log_copy_status *copy, unsigned int slot)
{
  return g_strcmp0 (copy->leg, dm_mirror_leg_id (c->mirror, slot)) == 0;
}

/* True if the leg's own log copy, or the checksums that go with it, could not be closed. */
static bool
are_sidecars_held (const struct closing *c, unsigned int slot)
{
  struct dm_log_copy_status copy;

  for (unsigned int i = 0; dm_log_get_copy (c->log, i, &copy); i++)
    if (is_of_leg (c, &copy, slot) &&
        (copy.held_open || (c->sums != NULL && dm_sum_is_held_open (c->sums, copy.first_place))))
      return true;
  return false;
}

/* False if the leg has the only current checksums, and no other copy can take over (E5). */
static bool
hand_over_sums (const struct closing *c, unsigned int slot)
{
  struct dm_log_copy_status copy;
  unsigned int all;
  const bool has_other = dm_log_copies (c->log, &all) > 1;

  for (unsigned int i = 0; has_other && c->sums != NULL && dm_log_get_copy (c->log, i, &copy); i++)
    if (copy.in_use && is_of_leg (c, &copy, slot) && !dm_sum_hand_over (c->sums, copy.place))
      return false;
  return true;
}

/* No request is under way on BDEV. */
static enum holdup
close_device (const struct closing *c, unsigned int slot, struct block_device *bdev)
{
  dm_mirror_before_close (c->mirror, slot);

  const int r = bdev_release (bdev);

  return r == 0 ? NONE : r > 0 ? DEVICE_SHARED : r == -ETIMEDOUT ? BUSY : NAME_UNSTABLE;
}

/* Closing a connection ends the requests to a server that hangs.  Closing a removed file or disk
 * keeps those away that still wait for another leg.
 */
static bool
is_closed_while_busy (const struct closing *c, unsigned int slot, const struct dm_mirror_use *leg)
{
  const uint64_t now = clock_now (), age = request_age_sample (&leg->bdev->age, now);

  if (age == 0)
    return leg->is_removed && !leg->hangs && c->holdup[slot] == BUSY &&
           now - c->since[slot] >= SOON_NSEC / 4;
  return bdev_is_on_server (leg->bdev) && age >= SOON_NSEC / 4 &&
         (leg->is_removed || !bdev_is_locked_out (leg->bdev));
}

/* The copies of a removed leg are not closed here: the command removes them, too. */
static enum holdup
try_to_close (const struct closing *c, unsigned int slot, const struct dm_mirror_use *leg)
{
  const enum holdup last = c->holdup[slot];
  enum holdup why = last == DEVICE_SHARED || last == NAME_UNSTABLE ? last : NONE;
  const bool may_return = !leg->is_removed;
  bool kept = false;

  if (may_return && !hand_over_sums (c, slot))
    return ONLY_SUMS;
  if (is_closed_while_busy (c, slot, leg))
    bdev_release (leg->bdev);

  const bool released = !may_return || dm_log_release (c->log, slot, &kept);
  const bool sums_closed = c->sums == NULL || dm_sum_close_unused (c->sums);

  if (!released || dm_mirror_get_use (c->mirror, slot).is_busy)
    return BUSY;
  if (may_return && bdev_is_locked_out (leg->bdev))
    return are_sidecars_held (c, slot) ? ALL_LOCKED_OUT : LEG_LOCKED_OUT;
  if (!bdev_is_released (leg->bdev))
    why = close_device (c, slot, leg->bdev);
  if (why == NONE && may_return && are_sidecars_held (c, slot))
    return SIDECARS_LOCKED_OUT;
  return why != NONE ? why : kept ? ONLY_COPY : sums_closed ? NONE : BUSY;
}

static void
set_holdup (struct closing *c, unsigned int slot, enum holdup why)
{
  if (why != c->holdup[slot])
    c->since[slot] = clock_now ();
  __atomic_store_n (&c->holdup[slot], why, __ATOMIC_RELEASE);
  dm_mirror_note_open (c->mirror, slot, why != NONE ? holdups[why] : NULL);
}

/* Called with the lock.  A request may have begun on the file just before that was closed. */
static void
close_leg (struct closing *c, unsigned int slot)
{
  const struct dm_mirror_use leg = dm_mirror_get_use (c->mirror, slot);

  if (!leg.is_unused)
    return;

  const enum holdup why = try_to_close (c, slot, &leg);

  if (why >= LEG_LOCKED_OUT && why != c->holdup[slot])
    owner_error (c->owner,
                 "region %u (%s): %s; to take its disk out, give the user of the server access, or "
                 "use 'dmioctl remove'",
                 dm_mirror_leg_number (c->mirror, slot), leg.name, holdups[why]);
  set_holdup (c, slot, why);
  if (why != BUSY && !dm_mirror_get_use (c->mirror, slot).is_busy)
    __atomic_add_fetch (&c->closings[slot], 1, __ATOMIC_RELEASE);
}

static uint64_t
closing_job (void *context)
{
  struct closing *c = context;
  bool has_work = false;

  for (unsigned int i = 0; i < dm_mirror_num_legs (c->mirror); i++) {
    if (!dm_mirror_get_use (c->mirror, i).is_unused)
      continue;
    if (pthread_mutex_trylock (&c->lock) != 0)
      return clock_now () + NSEC_PER_SEC;
    close_leg (c, i);
    has_work |= c->holdup[i] != NONE || !dm_mirror_get_use (c->mirror, i).is_removed;
    pthread_mutex_unlock (&c->lock);
  }
  return has_work ? clock_now () + NSEC_PER_SEC : JOB_NEVER;
}

void
closing_start (struct closing *c, struct scheduler *scheduler)
{
  c->job = job_new (scheduler, closing_job, c);
  closing_wake (c);
}

void
closing_wake (struct closing *c)
{
  if (c->job != NULL)
    job_schedule (c->job, JOB_NOW);
}

/* Another command may take long; the job closes the leg after it. */
void
closing_await (struct closing *c, unsigned int slot)
{
  const unsigned int before = __atomic_load_n (&c->closings[slot], __ATOMIC_ACQUIRE);
  const uint64_t end = clock_now () + SOON_NSEC;
  struct dm_mirror_use leg;

  do {
    if (c->job != NULL)
      closing_wake (c);
    else
      closing_job (c);
    g_usleep (5000);
    leg = dm_mirror_get_use (c->mirror, slot);
  } while (__atomic_load_n (&c->closings[slot], __ATOMIC_ACQUIRE) == before && leg.is_unused &&
           !__atomic_load_n (&c->is_suspended, __ATOMIC_ACQUIRE) &&
           !(leg.hangs && __atomic_load_n (&c->holdup[slot], __ATOMIC_ACQUIRE) == BUSY) &&
           clock_now () < end);
}

void
closing_suspend (struct closing *c)
{
  pthread_mutex_lock (&c->lock);
  __atomic_store_n (&c->is_suspended, true, __ATOMIC_RELEASE);
}

void
closing_resume (struct closing *c)
{
  __atomic_store_n (&c->is_suspended, false, __ATOMIC_RELEASE);
  pthread_mutex_unlock (&c->lock);
  closing_wake (c);
}

/*----------------------------------------------------------------------
 * Opening again
 */

void
closing_reopen_pulled (struct closing *c, unsigned int slot, char **error)
{
  struct block_device *bdev = dm_mirror_get_use (c->mirror, slot).bdev;
  const bool is_last = dm_mirror_begin_return (c->mirror, slot);

  if (is_last || !(dm_mirror_get_slots (c->mirror).in_sync & 1UL << slot))
    bdev_reopen (bdev, error);
  if (is_last)
    dm_mirror_end_return (c->mirror, slot);
}

/* If this fails, the leg may be open all the same. */
static bool
reopen (struct closing *c, unsigned int slot, bool *was_closed, char **error)
{
  const struct dm_mirror_use leg = dm_mirror_get_use (c->mirror, slot);
  char *why = NULL;

  if (leg.hangs)
    return refuse (error, "region '%s': " BDEV_HANGS, leg.name);
  if (c->holdup[slot] >= LEG_LOCKED_OUT)
    close_leg (c, slot); /* another file may have replaced it since the last check */
  *was_closed = leg.bdev != NULL && bdev_is_released (leg.bdev);
  /* No job may have seen yet that it was pulled, and has lost its cache. */
  if (leg.bdev != NULL && bdev_is_pulled (leg.bdev) &&
      dm_mirror_get_slots (c->mirror).used & 1UL << slot)
    closing_reopen_pulled (c, slot, &why);
  else if (*was_closed)
    bdev_reopen (leg.bdev, &why);
  if (why != NULL) {
    refuse (error, "region '%s': %s", leg.name, why);
    free (why);
    return false;
  }
  if (dm_log_reopen (c->log, slot, error) < 0)
    return false;
  set_holdup (c, slot, NONE);
  return true;
}

/* If a leg that was closed is refused, the job closes it again. */
int
closing_add (struct closing *c, const struct dm_mirror_leg *leg, char **error)
{
  struct dm_mirror_leg reopened = *leg;

  closing_suspend (c);

  const int known = dm_mirror_find_leg (c->mirror, leg->id != NULL ? leg->id : leg->name);
  const int slot = known < 0 || reopen (c, known, &reopened.was_closed, error) ?
                     dm_mirror_add (c->mirror, &reopened, error) :
                     -1;

  closing_resume (c);
  return slot;
}
