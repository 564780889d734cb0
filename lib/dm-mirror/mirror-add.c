/* dmio
 * Copyright the dmio authors
 * SPDX-License-Identifier: BSD-3-Clause
 */

/* Legs that are added while the mirror runs: new ones, and ones that the log has recorded and
 * that return.  state_lock is held while their return is recorded, but not while regions are
 * looked at or copies of the log are opened, which may take long.
 */

#include <config.h>

#include <errno.h>
#include <inttypes.h>

#include <glib.h>

#include "dm-mirror/mirror.h"

/* A region for a leg that has none open, and what look_at has found out about it.  DATE is the
 * time (clock_date) before that.
 */
struct candidate {
  const struct io_region *region;
  enum dm_mirror_add add;
  enum mirror_change change;
  uint64_t date;
};

/* Called with state_lock, when the user decides a split brain for this mirror.  Copies of the log
 * that belong to the leg have seen changes that this mirror has not, and are erased.  Other legs
 * that are not used may have those changes, too: all chunks are out of sync on them.  Returns 0
 * or a negative errno.
 */
static int
give_up (struct dm_mirror *m, unsigned int leg,
         const struct block_device *bdev)
{
  g_autofree char *copy = NULL, *same = NULL;
  int r = dm_log_split_brain (m->log, leg, bdev, false, &copy);

  if (r < 0 || copy == NULL)
    return r;
  FOR_EACH_LEG (i, mirror_all_legs (m) & ~mirror_used (m))
    if (r == 0)
      r = dm_log_set_all_out_of_sync (m->log, i);
  if (r == 0)
    r = dm_log_split_brain (m->log, leg, bdev, true, &same);
  if (r == 0)
    g_message ("region %u (%s): log copy %s is given up, as the user wishes",
               mirror_number (m, leg), m->legs[leg].name, copy);
  return r;
}

/* Called with state_lock, for a leg that is not used: record what its return changes.  Returns 0
 * or a negative errno.
 */
static int
record_return (struct dm_mirror *m, unsigned int leg,
               const struct candidate *c, const struct block_device *bdev)
{
  int r = 0;

  if (c->change == MIRROR_CHANGED || c->add >= DM_MIRROR_ADD_FULL)
    r = dm_log_set_all_out_of_sync (m->log, leg);
  if (r == 0 && m->legs[leg].by_user)
    r = dm_log_set_failed (m->log, leg, false);
  if (r == 0 && c->add == DM_MIRROR_ADD_OVERWRITE)
    r = give_up (m, leg, bdev);
  return r;
}

/* Called with state_lock, for a leg that is not used: let the reviver recover it.  Returns its
 * number, or -1 with a message in *ERROR.
 */
static int
readmit (struct dm_mirror *m, unsigned int leg, const struct candidate *c,
         char **error)
{
  struct leg *l = &m->legs[leg];
  const struct block_device *bdev =
    l->region.bdev != NULL ? l->region.bdev : c->region->bdev;
  int r;

  if (bdev == NULL) {
    mirror_refuse (error, "region '%s' is missing: it has to be opened", l->name);
    return -1;
  }
  r = record_return (m, leg, c, bdev);
  if (r == -EAGAIN)
    mirror_refuse (error, "region '%s': a copy of the log that may have been used with it cannot "
                   "be read now; try again", l->name);
  else if (r < 0)
    mirror_refuse (error, "region '%s': the log cannot be written: %s", l->name,
          g_strerror (-r));
  if (r < 0)
    return -1;
  if (l->region.bdev == NULL) {
    l->region = *c->region;
    __atomic_store_n (&l->left, c->date, __ATOMIC_RELAXED);
    if (mirror_may_be_late (m, leg, l->region.bdev) &&
        clock_now () < m->started + l->region.bdev->late)
      mirror_begin_doubt (m, 1UL << leg,
                          m->started + l->region.bdev->late);
  }
  l->by_user = false;
  if (!l->given)
    mirror_give (m, leg);
  l->retry_at = 0;
  l->delay = MIRROR_FIRST_DELAY;
  if (l->state == DM_MIRROR_MISSING)
    mirror_set_state (m, leg, DM_MIRROR_OUT_OF_SYNC, "it was missing");
  pthread_cond_broadcast (&m->state_changed);
  return leg;
}

/* Called without state_lock, as it may take long: find out if REGION can be a leg that the log
 * has recorded.  If that leg is open already, REGION is not looked at.
 */
static bool
look_at (struct dm_mirror *m, unsigned int leg, const struct io_region *region,
         struct candidate *c, char **error)
{
  struct bdev_stamp stamp;
  bool wanted;

  *c = (struct candidate) { .region = region, .date = clock_date () };
  pthread_mutex_lock (&m->state_lock);
  wanted = m->legs[leg].region.bdev == NULL && region->bdev != NULL;
  pthread_mutex_unlock (&m->state_lock);
  return !wanted ||
    mirror_check_leg (m, leg, m->legs[leg].name, region, &c->change, &stamp, error);
}

static int
open_copies (struct dm_mirror *m, unsigned int leg, char **error)
{
  return m->options.open_copies == NULL ? 0 :
    m->options.open_copies (m->options.context, m->legs[leg].id, error);
}

enum mirror_return
mirror_may_return (struct dm_mirror *m, unsigned int leg,
                   const struct block_device *bdev, char **error)
{
  const struct leg *l = &m->legs[leg];
  g_autofree char *copy = NULL;
  int opened = open_copies (m, leg, error), r;

  if (opened < 0 && opened != -EAGAIN)
    return MIRROR_RETURN_LATER;
  r = dm_log_split_brain (m->log, leg, bdev, false, &copy);
  if (copy == NULL)
    return r == 0 && opened == 0 ? MIRROR_RETURN : MIRROR_RETURN_LATER;
  mirror_refuse (error, "region %u (%s): log copy %s has seen changes that this mirror "
        "has not (split brain), so this region is not used: give up what it "
        "has with 'dmioctl add --overwrite', or end this server and start with "
        "that region and that copy alone", mirror_number (m, leg), l->name, copy);
  return MIRROR_SPLIT_BRAIN;
}

bool
mirror_readmit (struct dm_mirror *m, unsigned int leg,
                const struct io_region *region, char **error)
{
  struct candidate c;
  int r = -1;                   /* the user may have added the leg meanwhile */

  if (!look_at (m, leg, region, &c, error))
    return false;
  pthread_mutex_lock (&m->state_lock);
  if (m->legs[leg].state == DM_MIRROR_MISSING)
    r = readmit (m, leg, &c, error);
  pthread_mutex_unlock (&m->state_lock);
  return r >= 0;
}

/* May the user add a leg again that the log has recorded?  False with a message in *ERROR if not.
 */
static bool
check_return (struct dm_mirror *m, unsigned int leg,
              const struct dm_mirror_leg *given, struct candidate *c,
              char **error)
{
  const struct block_device *bdev;
  bool changed;

  if (!mirror_open_again (m, leg, &changed, error) ||
      !look_at (m, leg, &given->region, c, error))
    return false;
  if (changed)
    c->change = MIRROR_CHANGED;
  c->add = given->add;
  pthread_mutex_lock (&m->state_lock);
  bdev = m->legs[leg].region.bdev;
  pthread_mutex_unlock (&m->state_lock);
  if (bdev == NULL)
    bdev = given->region.bdev;
  /* If a copy of the log cannot be read now there is no message: the reviver waits for it. */
  if (bdev != NULL && c->add != DM_MIRROR_ADD_OVERWRITE)
    mirror_may_return (m, leg, bdev, error);
  else
    open_copies (m, leg, error);
  return *error == NULL;
}

/* Called with state_lock.  The leg whose place a new one takes: the one that the user has named; or
 * else one that is missing and that the user has left out at the start, for example as its disk is
 * dead.  -1: none.  -2 with a message in *ERROR: that is not possible.
 */
static int
find_replaced (struct dm_mirror *m, int wanted, char **error)
{
  if (wanted >= 0 && mirror_find_successor (m, wanted) >= 0) {
    mirror_refuse (error, "region %u (%s) is being replaced already; 'dmioctl replace --cancel' "
                   "ends that", mirror_number (m, wanted), m->legs[wanted].name);
    return -2;
  }
  if (wanted >= 0 && m->legs[wanted].replaces >= 0) {
    mirror_refuse (error, "region %u (%s) takes the place of another itself: wait until that is done, "
                   "or end it with 'dmioctl replace --cancel'", mirror_number (m, wanted),
                   m->legs[wanted].name);
    return -2;
  }
  if (wanted >= 0)
    return wanted;
  FOR_EACH_LEG (i, mirror_all_legs (m))
    if (m->legs[i].state == DM_MIRROR_MISSING && !m->legs[i].given &&
        mirror_find_successor (m, i) < 0)
      return i;
  return -1;
}

void
mirror_take_new (struct dm_mirror *m, const struct dm_mirror_leg *leg, unsigned int slot)
{
  uint64_t late_until = dm_log_late_until (m->log, leg->region.bdev->late);
  struct leg *l = &m->legs[slot];
  struct dm_log_leg known;

  dm_log_get_leg (m->log, slot, &known);
  l->name = g_strdup (leg->name);
  l->id = g_strdup (mirror_id_of (leg));
  l->label = g_strdup (known.name);
  l->number = known.number;
  l->replaces = known.replaces;
  l->region = leg->region;
  l->left = clock_date ();
  mirror_give (m, slot);
  l->is_new = true;
  l->delay = MIRROR_FIRST_DELAY;
  if (leg->write_mostly)
    __atomic_or_fetch (&m->write_mostly, 1UL << slot, __ATOMIC_RELAXED);
  __atomic_store_n (&m->num_legs, MAX (m->num_legs, slot + 1), __ATOMIC_RELEASE);
  __atomic_or_fetch (&m->existing, 1UL << slot, __ATOMIC_RELEASE);
  mirror_set_state (m, slot, DM_MIRROR_OUT_OF_SYNC, "it is new");
  if (clock_now () < late_until)
    mirror_begin_doubt (m, 1UL << slot, late_until);
}

static const char *
why_not_added (int err)
{
  return err == ENOSPC ? "there can be at most 64 legs, and the place of one that was removed is free "
    "only when the server has been started again" : g_strerror (err);
}

/* Called with state_lock.  REPLACED: the leg that the user wants to replace, or -1. */
static int
add_new (struct dm_mirror *m, const struct dm_mirror_leg *leg, int replaced,
         char **error)
{
  const struct dm_log_leg names = {
    .id = (char *) mirror_id_of (leg), .name = (char *) leg->label,
    .identity = (char *) leg->identity, .sectors = leg->region.count,
  };
  int slot;

  if (leg->label != NULL && mirror_find_leg (m, leg->label) >= 0) {
    mirror_refuse (error, "region '%s': there is a leg '%s' already; give another name=",
                   leg->name, leg->label);
    return -1;
  }
  if (leg->region.count < mirror_sectors (m)) {
    mirror_refuse (error, "region '%s' has %" PRIu64 " bytes, less than the volume, which has %" PRIu64
                   "; make it larger, or name another", leg->name,
                   leg->region.count * DM_IO_SECTOR_SIZE, mirror_sectors (m) * DM_IO_SECTOR_SIZE);
    return -1;
  }
  replaced = find_replaced (m, replaced, error);
  if (replaced < -1 ||
      !mirror_check_geometry (m, leg->name, &leg->region, leg->region.count, error))
    return -1;
  slot = dm_log_add_leg (m->log, &names, replaced);
  if (slot < 0) {
    mirror_refuse (error, "region '%s' cannot be recorded in the log: %s", leg->name,
                   why_not_added (-slot));
    return -1;
  }
  mirror_take_new (m, leg, slot);
  if (replaced >= 0)
    g_message ("region %u (%s) takes the place of region %u (%s) when it is in sync",
               mirror_number (m, slot), leg->name, mirror_number (m, replaced),
               m->legs[replaced].name);
  pthread_cond_broadcast (&m->state_changed);
  return slot;
}

/* The leg that a new one is to replace, or -1 if none was named.  False with a message in *ERROR if
 * there is no such leg.
 */
static bool
get_replaced (struct dm_mirror *m, const struct dm_mirror_leg *leg, int *replaced,
              char **error)
{
  *replaced = leg->replaces != NULL ? dm_mirror_find_leg (m, leg->replaces) : -1;
  if (leg->replaces == NULL || *replaced >= 0)
    return true;
  mirror_refuse (error, "there is no leg '%s' to be replaced", leg->replaces);
  return false;
}

/* Called with closing. */
static int
add (struct dm_mirror *m, const struct dm_mirror_leg *leg, char **error)
{
  enum dm_mirror_state state;
  struct candidate c = { 0 };
  int i = dm_mirror_find_leg (m, mirror_id_of (leg)), r, replaced;

  if (!get_replaced (m, leg, &replaced, error) ||
      (i >= 0 && !check_return (m, i, leg, &c, error)))
    return -1;
  pthread_mutex_lock (&m->state_lock);
  state = i < 0 ? DM_MIRROR_REMOVED : m->legs[i].state;
  if (i >= 0 && state == DM_MIRROR_REMOVED) {
    mirror_refuse (error, "region '%s' has just been removed; try again", leg->name);
    r = -1;
  }
  else if (state == DM_MIRROR_REMOVED)
    r = add_new (m, leg, replaced, error);
  else if (replaced < 0 && (state == DM_MIRROR_FAILED || state == DM_MIRROR_MISSING))
    r = readmit (m, i, &c, error);
  else {
    mirror_refuse (error, "region '%s' is a leg already, and %s", leg->name,
                   dm_mirror_state_name (state));
    r = -1;
  }
  pthread_mutex_unlock (&m->state_lock);
  return r;
}

/* If a leg that was closed is refused, the reviver closes it again. */
int
dm_mirror_add (struct dm_mirror *m, const struct dm_mirror_leg *leg,
               char **error)
{
  int r;

  pthread_mutex_lock (&m->closing);
  r = add (m, leg, error);
  pthread_mutex_unlock (&m->closing);
  return r;
}
