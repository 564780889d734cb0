/* dmio
 * Copyright the dmio authors
 * SPDX-License-Identifier: BSD-3-Clause
 */

/* A leg whose data is at another place now.  It gets a new slot, since requests that began earlier may
 * still use what the mirror has of the old place.
 */

#include <config.h>

#include <errno.h>
#include <inttypes.h>

#include <glib.h>

#include "dm-mirror/leg-io.h"
#include "dm-mirror/mirror.h"

/* Called with state_lock.  False with a message in *ERROR if the leg is in use, or writes to its old
 * place may still be under way: these may land at the new one, if that is another way to the same disk
 * (S5).
 */
static bool
may_move (struct dm_mirror *m, unsigned int leg, char **error)
{
  const struct leg *l = &m->legs[leg];

  if (l->state == DM_MIRROR_REMOVED)
    mirror_refuse (error, "region %u (%s) was removed", l->number, l->name);
  else if (mirror_used (m) & 1UL << leg)
    mirror_refuse (error, "region %u (%s) is in use", l->number, l->name);
  else if (l->replaces >= 0 || mirror_find_successor (m, leg) >= 0)
    mirror_refuse (error, "region %u (%s) takes the place of another, or another takes its place: "
                   "wait until that is done, or end it with 'dmioctl replace --cancel'", l->number,
                   l->name);
  else if (m->in_doubt & 1UL << leg || leg_io_is_busy (m, leg))
    mirror_refuse (error, "region %u (%s): writes may still reach its old place; try again when the "
                   "timeout= of the server is over", l->number, l->name);
  return *error == NULL;
}

/* A leg in sync that can be reached, or -1. */
static int
find_source (struct dm_mirror *m)
{
  unsigned long sources = mirror_in_sync (m) & ~mirror_offline (m);

  return sources != 0 ? (int) FIRST (sources) : -1;
}

/* True if the log knows what the leg is, a disk or an inode, and the region is just that. */
static bool
is_same_thing (struct dm_mirror *m, unsigned int leg, const struct dm_mirror_leg *to)
{
  struct dm_log_leg known;

  dm_log_get_leg (m->log, leg, &known);
  return known.identity != NULL && g_strcmp0 (known.identity, to->identity) == 0;
}

/* Does its time show that the region holds something else than the leg had when it was used last?  NOW
 * is its stamp, and CHANGE how that differs from the one of the leg.  A copy is younger than what it was
 * made from.
 */
static bool
is_other_by_time (struct dm_mirror *m, unsigned int leg, const struct dm_mirror_leg *to,
                  const struct bdev_stamp *now, enum mirror_change change)
{
  struct dm_log_leg known;

  if (is_same_thing (m, leg, to))
    return change == MIRROR_CHANGED;
  dm_log_get_leg (m->log, leg, &known);
  return known.stamp.valid && now->valid && now->mtime < known.stamp.mtime;
}

/* Does the region hold what the leg had when it was used last?  False with a message in *ERROR if not,
 * or if nothing shows that.
 */
static bool
is_same_data (struct dm_mirror *m, unsigned int leg, const struct dm_mirror_leg *to,
              char **error)
{
  int source = find_source (m), r = -ENOTCONN;
  enum mirror_change change;
  struct bdev_stamp stamp;
  bool is_other;
  sector_t at;

  if (!mirror_check_leg (m, leg, to->name, &to->region, &change, &stamp, error))
    return false;
  is_other = is_other_by_time (m, leg, to, &stamp, change);
  if (!is_other && source >= 0)
    r = mirror_compare (m, source, leg, &to->region, &at);
  if (dm_log_out_of_sync (m->log, leg) == mirror_chunks (m) && !is_same_thing (m, leg, to))
    mirror_refuse (error, "nothing that region %u (%s) had is known to be good, so nothing shows if "
                   "it is at '%s' now; 'dmioctl replace' copies all to that",
                   mirror_number (m, leg), m->legs[leg].name, to->name);
  else if (is_other || r > 0)
    mirror_refuse (error, "region '%s' does not hold what region %u (%s) had when it was used last; "
                   "'dmioctl replace' copies all to it", to->name, mirror_number (m, leg),
                   m->legs[leg].name);
  else if (r < 0)
    mirror_refuse (error, "region '%s' cannot be compared with the others: %s", to->name,
                   g_strerror (-r));
  return *error == NULL;
}

/* Called with state_lock.  Returns the new slot, or a negative errno.  If only the second step cannot
 * be recorded the new leg replaces the old one as any other does: all is copied to it.
 */
static int
record (struct dm_mirror *m, unsigned int leg, const struct dm_mirror_leg *to)
{
  const struct dm_log_leg names = {
    .id = (char *) mirror_id_of (to), .identity = (char *) to->identity,
    .name = (char *) (to->label != NULL ? to->label : m->legs[leg].label),
    .sectors = to->region.count,
  };
  int slot = dm_log_add_leg (m->log, &names, leg);

  if (slot >= 0 && dm_log_take_over (m->log, slot, leg) == 0)
    mirror_forget (m, leg);
  return slot;
}

/* Called with closing and state_lock.  DATE: when it was not checked yet that the data is the same. */
static int
move (struct dm_mirror *m, unsigned int leg, const struct dm_mirror_leg *to, uint64_t date,
      char **error)
{
  bool is_new = m->legs[leg].is_new;
  int slot = record (m, leg, to);

  if (slot < 0) {
    mirror_refuse (error, "region '%s' cannot be recorded in the log: %s", to->name,
                   g_strerror (-slot));
    return -1;
  }
  mirror_take_new (m, to, slot);
  if (m->legs[leg].state == DM_MIRROR_REMOVED) {
    m->legs[slot].is_new = is_new;
    m->legs[slot].left = date;
    mirror_set_state (m, slot, DM_MIRROR_OUT_OF_SYNC, "it has moved");
  }
  pthread_cond_broadcast (&m->state_changed);
  return slot;
}

int
dm_mirror_move (struct dm_mirror *m, unsigned int leg,
                const struct dm_mirror_leg *to, char **error)
{
  uint64_t date = clock_date ();
  int slot = -1;
  bool ok;

  pthread_mutex_lock (&m->closing);
  pthread_mutex_lock (&m->state_lock);
  ok = may_move (m, leg, error);
  pthread_mutex_unlock (&m->state_lock);
  if (ok && is_same_data (m, leg, to, error)) {
    pthread_mutex_lock (&m->state_lock);
    if (may_move (m, leg, error))
      slot = move (m, leg, to, date, error);
    pthread_mutex_unlock (&m->state_lock);
  }
  pthread_mutex_unlock (&m->closing);
  if (slot >= 0) {
    mirror_report (m, slot, NOTICE_LEG_MOVED, "has moved there from %s", m->legs[leg].name);
    mirror_close_soon (m, leg);
  }
  return slot;
}
