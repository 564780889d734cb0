/* dmio
 * Copyright the dmio authors
 * SPDX-License-Identifier: BSD-3-Clause
 */

/* A larger volume, and the room of thick legs.  A machine that is away during a growth enlarges its
 * leg when it returns.
 */

#include <config.h>

#include <errno.h>
#include <inttypes.h>

#include "block-device/file/open-file.h"
#include "cluster/machine.h"
#include "cluster/room.h"
#include "dm-log/record.h"
#include "volume/members/legs-private.h"

sector_t
legs_usable_sectors (const struct device *leg)
{
  return write_gate_admitted (leg->region.bdev).identity.kind == IDENTITY_LABEL &&
             !leg->spec->has_count ?
           disk_label_volume_sectors (leg->region.count) :
           leg->region.count;
}

static bool
is_on_machine (const char *id)
{
  g_autofree char *name = machine_volume_of (id, REPLICA_LEG);

  return name != NULL;
}

static bool
can_be_enlarged (const struct device *d)
{
  return !d->spec->has_count && !d->spec->has_sector &&
         (device_is_file (d) || is_on_machine (d->id));
}

/*----------------------------------------------------------------------
 * Thick legs
 */

#define MAKE_ROOM "; the volume is thick, so make room there, or use another place"

bool
legs_are_thick (struct dm_log *log)
{
  g_autoptr (Record) record = dm_log_record (log);

  return record_has (record, RECORD_THICK, NULL);
}

bool
legs_lack_quorum (struct legs *legs)
{
  const struct dm_mirror_slots slots = dm_mirror_get_slots (legs->mirror);
  struct dm_log_leg leg;
  unsigned long working = 0;

  for (unsigned int i = 0; dm_log_next_leg (legs->log, &i, &leg); i++) {
    AUTO_HELD *d = devices_hold_id (legs->devices, DEVICE_LEG, leg.id);

    if ((slots.used | slots.out_of_sync) & 1UL << i && d != NULL &&
        !bdev_is_away (d->region.bdev) && d->region.count >= dm_log_volume (legs->log))
      working |= 1UL << i;
  }
  return dm_log_count_lasting (legs->log, working) < dm_log_quorum (legs->log);
}

void
legs_report_unallocated (const struct volume_owner *owner, const char *id)
{
  owner_error (owner,
               "region '%s': the quorum needs it, so it is used without its room, although the "
               "volume is thick; make room there, and 'dmioctl grow --size' with the present size "
               "allocates it",
               id);
}

static bool
allocate_replica (struct legs *legs, const struct device *d, unsigned int timeout, char **error)
{
  AUTO_MACHINE_ERROR why = { MACHINE_OK };

  return machine_allocate (d->id, dm_log_uuid (legs->log), timeout, &why) ||
         refuse (error, "%s%s", why.text,
                 g_str_has_suffix (why.text, g_strerror (ENOSPC)) ? MAKE_ROOM : "");
}

/* ERR is 0 or an errno. */
static bool
check_allocation (const struct device *d, int err, char **error)
{
  return err == 0 || spec_refuse (error, d->spec, "cannot be allocated: %s%s", g_strerror (err),
                                  err == ENOSPC || err == EDQUOT ? MAKE_ROOM : "");
}

bool
legs_allocate (struct legs *legs, const struct device *d, const struct stat *file, char **error)
{
  if (!legs_are_thick (legs->log) || d->spec->has_count || d->spec->has_sector)
    return true;
  if (file != NULL)
    return check_allocation (d, write_gate_enlarge (d->spec->absolute, file, file->st_size, true),
                             error);
  return !is_on_machine (d->id) || allocate_replica (legs, d, MACHINE_ALLOCATE_SECONDS, error);
}

/* False if D cannot be allocated with SECTORS.  *TAKEN has the bytes that other legs need of its
 * file system, and gets those of D too.
 */
static bool
has_room (const struct device *d, sector_t sectors, uint64_t *taken, char **error)
{
  const struct bdev_space space = bdev_space (d->region.bdev);
  const uint64_t size = d->region.count * DM_IO_SECTOR_SIZE, wanted = sectors * DM_IO_SECTOR_SIZE;

  *taken += room_minus (wanted, room_used_by_file (&space, size));
  return space.size == 0 || *taken <= space.free ||
         spec_refuse (error, d->spec,
                      "%" PRIu64 " bytes are needed on its file system, and %" PRIu64
                      " are free" MAKE_ROOM,
                      *taken, space.free);
}

/*----------------------------------------------------------------------
 * Legs that have missed a growth
 */

/* 0 if there are none. */
static uint64_t
least_size (const struct record *record)
{
  return record_number (record, RECORD_SHORT, 0);
}

bool
legs_is_short (const struct device *d, const struct record *record, sector_t volume)
{
  const uint64_t least = least_size (record);

  return d->region.count < volume && least != 0 && d->region.count >= least / DM_IO_SECTOR_SIZE &&
         is_on_machine (d->id);
}

static bool
is_short_member (struct legs *legs, const struct device *d)
{
  if (legs->mirror == NULL || legs->log == NULL || d->region.count >= dm_log_volume (legs->log))
    return false;

  g_autoptr (Record) record = dm_log_record (legs->log);
  return dm_mirror_find_leg (legs->mirror, d->id) >= 0 &&
         legs_is_short (d, record, dm_log_volume (legs->log));
}

#define NO_ROOM "the volume has grown, and its machine has no room for a thick leg; make room there"
#define STAYS_SHORT "the volume has grown, and it cannot be made larger: see the log of the server"

/* The file may have been cut short since D was opened.  *REASON is for the status, if it fails. */
static bool
enlarge_short (struct legs *legs, const struct device *d, const char **reason, char **error)
{
  AUTO_MACHINE_ERROR why = { MACHINE_OK };
  const sector_t volume = dm_log_volume (legs->log);
  uint64_t taken = 0;
  const bool is_thick = legs_are_thick (legs->log);
  const bool allocates = is_thick && has_room (d, volume, &taken, NULL);

  if (is_thick && !allocates && !legs_lack_quorum (legs)) {
    *reason = NO_ROOM;
    return spec_refuse (error, d->spec, NO_ROOM);
  }
  if (!machine_enlarge (d->id, dm_log_uuid (legs->log), d->region.count * DM_IO_SECTOR_SIZE,
                        volume * DM_IO_SECTOR_SIZE, legs->params->timeout, &why))
    return refuse (error, "the volume has grown without %s", why.text);
  if (is_thick && !allocates)
    legs_report_unallocated (legs->owner, d->id);
  return !allocates || allocate_replica (legs, d, legs->params->timeout, error);
}

bool
legs_catch_up (struct legs *legs, const char *id, const char **reason, char **error)
{
  AUTO_HELD *d = devices_hold_id (legs->devices, DEVICE_LEG, id);
  const char *why = STAYS_SHORT;

  if (d == NULL || !is_short_member (legs, d))
    return true;
  if (enlarge_short (legs, d, &why, error) && device_resize (legs->devices, d, error) &&
      (!is_short_member (legs, d) ||
       refuse (error, "region '%s': does not show its new size yet", d->spec->text)))
    return true;
  *reason = why;
  return false;
}

static bool
open_row (struct legs *legs, struct leg_row *row, const struct block_device *instead, char **error)
{
  device_begin (legs->devices, &row->dev, 0);
  return device_end (legs->devices, &row->dev, 0, instead, error) == 0;
}

bool
legs_open_row (struct legs *legs, struct leg_row *row, const struct block_device *instead,
               char **error)
{
  if (row->dev.region.bdev != NULL)
    return true;
  if (!open_row (legs, row, instead, error))
    return false;
  if (!is_short_member (legs, &row->dev))
    return true;

  const char *reason = STAYS_SHORT;
  const bool ok = enlarge_short (legs, &row->dev, &reason, error);
  const int slot = dm_mirror_find_leg (legs->mirror, row->dev.id);

  if (!ok && slot >= 0) {
    dm_mirror_note_left (legs->mirror, slot, reason, false);
    legs_report_foreign (legs, row, dm_mirror_leg_number (legs->mirror, slot), *error);
  }
  device_close (legs->devices, &row->dev);
  return ok && open_row (legs, row, instead, error);
}

/*----------------------------------------------------------------------
 * Growing
 */

struct growth {
  struct legs *legs;
  sector_t wanted;                           /* or 0 */
  struct device *devices[DM_IO_MAX_REGIONS]; /* by slot; NULL for a leg that is away */
  unsigned long away;
  enum refusal refusal; /* of a machine */
};

static bool
may_be_away (const struct growth *g, unsigned int slot)
{
  return g->wanted != 0 && dm_log_voters (g->legs->log) != 0 &&
         is_on_machine (dm_mirror_leg_id (g->legs->mirror, slot));
}

/* Nothing is enlarged yet, so a refusal changes nothing. */
static bool
find_legs (struct growth *g, char **error)
{
  struct legs *legs = g->legs;
  const unsigned long missing = dm_mirror_get_slots (legs->mirror).missing;
  struct dm_log_leg leg;

  for (unsigned int i = 0; dm_log_next_leg (legs->log, &i, &leg); i++) {
    const char *id = dm_mirror_leg_id (legs->mirror, i);
    struct leg_row *row = missing & 1UL << i ? NULL : legs_find_id (legs, id);
    struct device *d = row != NULL ? &row->dev : NULL;
    const bool is_open = d != NULL && d->region.bdev != NULL && !bdev_is_released (d->region.bdev);

    if (may_be_away (g, i) && (!is_open || bdev_is_away (d->region.bdev))) {
      g->away |= 1UL << i;
      continue;
    }
    if (!is_open)
      return refuse (error,
                     "region '%s' is not used, so its size is not known; use 'dmioctl add' or "
                     "'dmioctl remove' first",
                     id);
    if (!device_resize (legs->devices, d, error))
      return false;
    if (legs_usable_sectors (d) < g->wanted && !can_be_enlarged (d))
      return refuse (error,
                     "region '%s' has room for %" PRIu64 " bytes, and is no whole file and on no "
                     "machine; make it larger first, or replace it",
                     d->spec->text, legs_usable_sectors (d) * DM_IO_SECTOR_SIZE);
    g->devices[i] = d;
  }
  return true;
}

static bool
share_file_system (const struct device *a, const struct device *b)
{
  return a == b || (b != NULL && device_is_file (a) && device_is_file (b) &&
                    a->region.bdev->file->st.st_dev == b->region.bdev->file->st.st_dev);
}

bool
legs_may_grow (struct legs *legs, sector_t wanted, struct command_context *cmd, char **error)
{
  if (!legs_are_thick (legs->log))
    return true;

  LOCK_CHANGES (legs);
  struct growth g = { legs, wanted, .away = 0 };
  uint64_t taken[DM_IO_MAX_REGIONS] = { 0 }; /* by the first slot on a file system */

  if (!find_legs (&g, error))
    return false;
  for (unsigned int i = 0; i < DM_IO_MAX_REGIONS; i++) {
    const struct device *d = g.devices[i];
    unsigned int first = 0;

    if (d == NULL || !can_be_enlarged (d))
      continue;
    while (!share_file_system (d, g.devices[first]))
      first++;
    if (!has_room (d, MAX (wanted, d->region.count), &taken[first], error)) {
      cmd->refusal = REFUSAL_NO_ROOM;
      return false;
    }
  }
  return true;
}

/* Returns 0 or an errno. */
static int
enlarge_file (const struct growth *g, unsigned int slot, sector_t sectors, bool allocate)
{
  const struct device *d = g->devices[slot];

  dm_mirror_begin_enlarge (g->legs->mirror, slot);
  const int err = write_gate_enlarge (d->spec->absolute, &d->region.bdev->file->st,
                                      sectors * DM_IO_SECTOR_SIZE, allocate);
  dm_mirror_end_enlarge (g->legs->mirror, slot);
  return err;
}

static bool
enlarge (struct growth *g, unsigned int slot, char **error)
{
  struct legs *legs = g->legs;
  struct device *d = g->devices[slot];
  const uint64_t size = g->wanted * DM_IO_SECTOR_SIZE;
  AUTO_MACHINE_ERROR why = { MACHINE_OK };

  if (device_is_file (d)) {
    const int err = enlarge_file (g, slot, g->wanted, false);

    if (err != 0)
      return spec_refuse (error, d->spec, "cannot be made larger: %s; mend that, and try again",
                          g_strerror (err));
  }
  else if (!machine_enlarge (d->id, dm_log_uuid (legs->log), d->region.count * DM_IO_SECTOR_SIZE,
                             size, legs->params->timeout, &why) &&
           (why.code == MACHINE_REFUSES || !may_be_away (g, slot)))
    return refuse_as (&g->refusal,
                      why.code == MACHINE_REFUSES ? REFUSAL_OUT_OF_RANGE : REFUSAL_NONE, error,
                      "%s", why.text);
  if (why.code == MACHINE_OK && !device_resize (legs->devices, d, error))
    return false;
  if (d->region.count < g->wanted && may_be_away (g, slot)) {
    g->devices[slot] = NULL;
    g->away |= 1UL << slot;
  }
  return true;
}

/* The legs that are away fail when the volume grows. */
static bool
has_quorum (const struct growth *g, char **error)
{
  struct dm_log *log = g->legs->log;
  struct dm_log_leg leg;
  unsigned int n = 0;

  for (unsigned int i = 0; dm_log_next_leg (log, &i, &leg); i++)
    n += g->devices[i] != NULL && leg.state == DM_LOG_IN_SYNC;
  return g->away == 0 || n >= dm_log_quorum (log) ||
         refuse (error, "the volume cannot grow: too few legs are in sync and answer; bring back "
                        "a machine, and try again after 'dmioctl wait'");
}

static bool
allocate_all (const struct growth *g, char **error)
{
  for (unsigned int i = 0; i < DM_IO_MAX_REGIONS; i++) {
    const struct device *d = g->devices[i];

    if (d != NULL && can_be_enlarged (d) &&
        !(device_is_file (d) ?
            check_allocation (d, enlarge_file (g, i, d->region.count, true), error) :
            allocate_replica (g->legs, d, MACHINE_ALLOCATE_SECONDS, error)))
      return false;
  }
  return true;
}

static bool
enlarge_all (struct growth *g, char **error)
{
  for (unsigned int i = 0; i < DM_IO_MAX_REGIONS; i++)
    if (g->devices[i] != NULL && g->devices[i]->region.count < g->wanted && !enlarge (g, i, error))
      return false;
  return has_quorum (g, error) && (!legs_are_thick (g->legs->log) || allocate_all (g, error));
}

static const struct device *
find_smallest (const struct growth *g)
{
  const struct device *smallest = NULL;

  for (unsigned int i = 0; i < DM_IO_MAX_REGIONS; i++)
    if (g->devices[i] != NULL &&
        (smallest == NULL || legs_usable_sectors (g->devices[i]) < legs_usable_sectors (smallest)))
      smallest = g->devices[i];
  return smallest;
}

/* Returns 0 or -errno. */
static int
record_sizes (const struct growth *g, sector_t volume)
{
  struct legs *legs = g->legs;
  sector_t sectors[DM_IO_MAX_REGIONS] = { 0 };
  struct dm_log_leg leg;

  for (unsigned int i = 0; dm_log_next_leg (legs->log, &i, &leg); i++)
    sectors[i] = g->devices[i] != NULL ? g->devices[i]->region.count : MAX (leg.sectors, volume);
  closing_suspend (legs->closing);

  const int r = dm_mirror_grow (legs->mirror, volume, sectors);

  closing_resume (legs->closing);
  return r;
}

static bool
explain_no_growth (const struct device *smallest, char **error)
{
  if (bdev_is_away (smallest->region.bdev) || bdev_is_given_up (smallest->region.bdev))
    return refuse (error,
                   "the volume cannot grow: region '%s' cannot be reached, so its size is not "
                   "known; try again after 'dmioctl wait'",
                   smallest->spec->text);
  return refuse (error,
                 "the volume cannot grow: region '%s' has %" PRIu64 " bytes; make it and all "
                 "others larger first%s",
                 smallest->spec->text, smallest->region.count * DM_IO_SECTOR_SIZE,
                 can_be_enlarged (smallest) ?
                   ", as 'dmioctl grow --size SIZE' does" :
                 smallest->spec->is_uri ?
                   ", and then restart their servers one by one, or start this one again with "
                   "grow=yes, as an NBD server tells its new size only to new connections" :
                 smallest->spec->has_count ? ", and start the server with a larger count= for it" :
                                             "");
}

/* The sizes of the legs are recorded even if the volume does not grow, since the next start
 * compares them.
 */
bool
legs_grow (struct legs *legs, sector_t wanted, legs_make_room *make_room, void *context,
           struct command_context *cmd, char **error)
{
  LOCK_CHANGES (legs);
  const sector_t unit = dm_mirror_block_size (legs->mirror) / DM_IO_SECTOR_SIZE;
  const sector_t before = dm_mirror_sectors (legs->mirror);
  struct growth g = { legs, wanted, .away = 0 };
  g_autofree char *limit = NULL, *failure = NULL;

  if (!find_legs (&g, error) || !has_quorum (&g, error))
    return false;

  const bool is_ready = enlarge_all (&g, &failure);
  const struct device *smallest = find_smallest (&g);
  const sector_t most = is_ready ? MIN (legs_usable_sectors (smallest), wanted ?: UINT64_MAX) : 0;
  sector_t volume = MAX (most / unit * unit, before);

  if (volume > before)
    volume = make_room (context, volume, cmd, &limit);

  const int r = record_sizes (&g, volume);

  if (!is_ready)
    return refuse_as (&cmd->refusal, g.refusal, error, "%s", failure);
  if (r < 0)
    return refuse (error, "the volume cannot grow: %s: %s",
                   r == -EIO      ? "the log cannot be written" :
                   r == -ENOTCONN ? "its last leg in sync is away" :
                                    "its log or checksums cannot be made larger",
                   g_strerror (-r));
  if (volume == before && limit != NULL)
    return refuse_as (&cmd->refusal, REFUSAL_NO_ROOM, error, "the volume cannot grow: %s", limit);
  if (volume < wanted && limit != NULL)
    return refuse (error, "the volume has grown only to %" PRIu64 " bytes: %s",
                   volume * DM_IO_SECTOR_SIZE, limit);
  if (limit != NULL)
    remark (legs->owner, cmd, G_LOG_LEVEL_CRITICAL, "the volume stays smaller than its regions: %s",
            limit);
  return (wanted != 0 ? volume >= wanted : volume != before) || explain_no_growth (smallest, error);
}
