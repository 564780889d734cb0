/* dmio
 * Copyright the dmio authors
 * SPDX-License-Identifier: BSD-3-Clause
 */

#include <config.h>

#include <pthread.h>

#include "base/clock.h"
#include "cluster/machine.h"
#include "volume/machines/reservations.h"
#include "volume/volume-private.h"

#define RENEW_NSEC (ROOM_LEASE_SECONDS / 6 * NSEC_PER_SEC)
/* Seconds.  The end of the server waits for a question of its job, which is repeated.  A command
 * asks only once, and a busy machine must not cost the user its warning.
 */
#define TIMEOUT 1
#define COMMAND_TIMEOUT 5

struct reservations {
  struct volume *v;
  pthread_mutex_t lock;            /* owns the rest; a leaf */
  char *held[DM_IO_MAX_REGIONS];   /* by slot: the id of a leg that has a reservation, or NULL */
  uint64_t due[DM_IO_MAX_REGIONS]; /* clock_now when it is made again */
};

struct reservations *
reservations_new (struct volume *v)
{
  struct reservations *r = g_new0 (struct reservations, 1);

  r->v = v;
  pthread_mutex_init (&r->lock, NULL);
  return r;
}

void
reservations_free (struct reservations *r)
{
  for (unsigned int i = 0; i < DM_IO_MAX_REGIONS; i++)
    g_free (r->held[i]);
  pthread_mutex_destroy (&r->lock);
  g_free (r);
}

/* False if the leg does not tell. */
static bool
measure (struct volume *v, const char *id, uint64_t *used, struct room *room)
{
  AUTO_HELD *d = devices_hold_id (v->devices, DEVICE_LEG, id);
  const struct bdev_space space =
    d != NULL && device_is_file (d) && !d->spec->has_count && !d->spec->has_sector ?
      bdev_space (d->region.bdev) :
      (struct bdev_space){ .size = 0 };

  *used = space.size != 0 ? room_used_by_file (&space, bdev_size (d->region.bdev)) : 0;
  *room = (struct room){ space.size != 0, .capacity = space.size, .free = space.free };
  return room->has_sizes;
}

static struct room_need
ask_need (struct volume *v, unsigned int timeout)
{
  const struct dm_mirror_slots slots = dm_mirror_get_slots (v->mirror);
  const uint64_t size = dm_mirror_sectors (v->mirror) * DM_IO_SECTOR_SIZE;
  struct room_need need = { .leg = 0 };
  struct room room;

  for (unsigned int i = 0; i < DM_IO_MAX_REGIONS; i++)
    if (slots.in_sync & slots.answering & 1UL << i &&
        (room_ask_usage (dm_mirror_leg_id (v->mirror, i), timeout, &need) ||
         measure (v, dm_mirror_leg_id (v->mirror, i), &need.leg, &room)))
      break;
  need.leg = legs_are_thick (v->log) ? size : MIN (need.leg, size);
  return need;
}

struct room_need
reservations_need (struct volume *v)
{
  return ask_need (v, TIMEOUT);
}

static struct room_need
need_with_log (struct volume *v, unsigned int timeout)
{
  struct room_need need = ask_need (v, timeout);

  need.leg += room_for_log (dm_mirror_sectors (v->mirror) * DM_IO_SECTOR_SIZE, need.leg);
  return need;
}

/* False if the machine of the leg with this ID has too little room. */
static bool
ask (const char *id, struct room_need need, unsigned int timeout)
{
  g_autofree char *address = machine_address_of (id, REPLICA_LEG);
  g_autofree char *name = machine_volume_of (id, REPLICA_LEG);

  return address == NULL || room_reserve (address, name, need, true, timeout);
}

/* From now on SLOT has the reservation of the leg with this ID, or none with NULL. */
static void
hold (struct reservations *r, unsigned int slot, const char *id)
{
  pthread_mutex_lock (&r->lock);
  g_autofree char *former = r->held[slot];
  r->held[slot] = g_strdup (id);
  r->due[slot] = id != NULL ? clock_now () + RENEW_NSEC : 0;
  pthread_mutex_unlock (&r->lock);
  if (former != NULL && g_strcmp0 (former, id) != 0)
    ask (former, (struct room_need){ .leg = 0 }, TIMEOUT);
}

void
reservations_add (struct reservations *r, struct volume *v, unsigned int slot,
                  struct command_context *cmd)
{
  const char *id = dm_mirror_leg_id (v->mirror, slot);
  struct survey_export has = { .used = 0 };
  struct room room;
  const bool is_file = measure (v, id, &has.used, &room);

  if (!is_file && r == NULL)
    return;

  const struct room_need need = need_with_log (v, COMMAND_TIMEOUT);
  const struct survey_export no_log = { .used = 0 };
  if (!is_file)
    hold (r, slot, id);
  if (!(is_file ? room_holds (&room, room_rest (&room, need, &has, &no_log)) :
                  ask (id, need, COMMAND_TIMEOUT)))
    remark (&v->owner, cmd, G_LOG_LEVEL_MESSAGE,
            "region '%s': its file system has too little room for the volume's data%s; free some "
            "space there, or remove this leg and name another place",
            id, need.points > 0 ? " and snapshots" : "");
}

/* Snapshots follow when the leg is in sync. */
static bool
is_being_filled (const struct dm_mirror_status *status, unsigned int slot, bool is_held)
{
  for (const struct dm_mirror_leg_status *leg = status->legs; leg < status->legs + status->num_legs;
       leg++)
    if (leg->slot == slot && !leg->unreachable)
      return leg->state == DM_MIRROR_RECOVERING ||
             (leg->state == DM_MIRROR_IN_SYNC &&
              (leg->replaces >= 0 ||
               (is_held && status->concerns[DM_MIRROR_SNAPSHOT_COPYING] != NULL)));
  return false;
}

void
reservations_review (struct reservations *r)
{
  g_autofree struct dm_mirror_status *status = g_new (struct dm_mirror_status, 1);
  const uint64_t now = clock_now ();

  dm_mirror_get_status (r->v->mirror, status);
  for (unsigned int i = 0; i < DM_IO_MAX_REGIONS; i++) {
    pthread_mutex_lock (&r->lock);
    const uint64_t due = r->due[i];
    pthread_mutex_unlock (&r->lock);

    const bool is_wanted = is_being_filled (status, i, due != 0);
    if (is_wanted && now >= due) {
      const char *id = dm_mirror_leg_id (r->v->mirror, i);
      const struct room_need need = need_with_log (r->v, TIMEOUT);

      hold (r, i, id);
      ask (id, need, TIMEOUT);
    }
    else if (!is_wanted && due != 0 && due < now + RENEW_NSEC) /* it is older than the status */
      hold (r, i, NULL);
  }
  dm_mirror_status_clear (status);
}

void
reservations_release (struct reservations *r)
{
  for (unsigned int i = 0; i < DM_IO_MAX_REGIONS; i++)
    hold (r, i, NULL);
}
