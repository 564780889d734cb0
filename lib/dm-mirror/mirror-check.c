/* dmio
 * Copyright the dmio authors
 * SPDX-License-Identifier: BSD-3-Clause
 */

/* Checks whether an open region can be a leg, and whether it was changed while it was not served
 * (S4).  Used at the start and for legs that are added later.
 */

#include <config.h>

#include <errno.h>
#include <inttypes.h>
#include <stdarg.h>

#include <glib.h>

#include "dm-io/samples.h"
#include "dm-mirror/mirror-damage.h"
#include "dm-mirror/mirror.h"

void
mirror_refuse (char **error, const char *fmt, ...)
{
  va_list args;

  va_start (args, fmt);
  *error = g_strdup_vprintf (fmt, args);
  va_end (args);
}

/* The context of is_quiet. */
struct leg_in_log {
  struct dm_mirror *mirror;
  unsigned int leg;
};

static bool
is_quiet (void *context, sector_t sector, sector_t count)
{
  const struct leg_in_log *l = context;
  struct damage_range damage;   /* there the legs are known to differ, which says nothing about the rest */

  return dm_log_is_quiet (l->mirror->log, l->leg, sector, count) &&
    !mirror_damage_find (l->mirror, sector, count, DAMAGE_ANY, &damage);
}

int
mirror_compare (struct dm_mirror *m, unsigned int source, unsigned int leg,
                const struct io_region *region, sector_t *at)
{
  struct leg_in_log l = { m, leg };
  const struct samples_filter filter = { is_quiet, &l };

  return samples_compare (&m->legs[source].region, region, mirror_sectors (m), &filter, at);
}

bool
mirror_check_geometry (struct dm_mirror *m, const char *name,
                       const struct io_region *region, sector_t before,
                       char **error)
{
  unsigned int block = dm_bdev_block_size (region->bdev);

  if (region->count < mirror_sectors (m))
    mirror_refuse (error, "region '%s' has %" PRIu64 " bytes, less than the volume, "
          "which has %" PRIu64 "; give it its size back, unless it was truncated: then "
          "start without it, and use 'dmioctl add --full'", name,
          region->count * DM_IO_SECTOR_SIZE,
          mirror_sectors (m) * DM_IO_SECTOR_SIZE);
  else if (region->count < before)
    mirror_refuse (error, "region '%s' had %" PRIu64 " bytes and has %" PRIu64 " now; give it its size "
                   "back", name, before * DM_IO_SECTOR_SIZE, region->count * DM_IO_SECTOR_SIZE);
  else if (region->count > before && !m->options.larger)
    mirror_refuse (error, "region '%s' had %" PRIu64 " bytes and has %" PRIu64 " now; say grow=yes if "
                   "the volume may become larger, or add ,count=%" PRIu64 " to the region to use only "
                   "what it had", name, before * DM_IO_SECTOR_SIZE, region->count * DM_IO_SECTOR_SIZE,
                   before);
  else if (region->bdev->read_only)
    mirror_refuse (error, "region '%s' is read-only, so it could not be kept in sync; "
          "give write access to it", name);
  else if (block > m->block_size ||
           mirror_sectors (m) % (block / DM_IO_SECTOR_SIZE) != 0)
    mirror_refuse (error, "region '%s' has a block size of %u bytes, which does not "
          "fit the volume; use direct=off, or a server with smaller blocks",
          name, block);
  else
    return true;
  return false;
}

/* Has somebody else changed a leg since it was last served (S4)?  If nothing is dirty, the mirror
 * has not written a leg in sync since its stamp, so any difference shows a change.  Else the
 * mirror may have written it until its lease ended (known->until), and an mtime up to then shows
 * nothing.
 */
static enum mirror_change
compare (struct dm_mirror *m, const struct dm_log_leg *known,
         const struct bdev_stamp *now)
{
  const struct bdev_stamp *then = &known->stamp;
  bool dirty = dm_log_is_dirty (m->log);

  if (!then->valid || !now->valid)
    return MIRROR_NOT_KNOWN;
  if (m->options.larger && now->size > then->size)
    return MIRROR_NOT_KNOWN;
  if (now->size != then->size)
    return MIRROR_CHANGED;
  if (now->mtime == then->mtime)
    return dirty ? MIRROR_NOT_KNOWN : MIRROR_UNCHANGED;
  if (known->state == DM_LOG_IN_SYNC && !dirty)
    return MIRROR_CHANGED;
  return now->mtime > then->mtime && now->mtime <= known->until ?
    MIRROR_NOT_KNOWN : MIRROR_CHANGED;
}

bool
mirror_check_leg (struct dm_mirror *m, unsigned int leg, const char *name,
                  const struct io_region *region,
                  enum mirror_change *change, struct bdev_stamp *stamp,
                  char **error)
{
  struct dm_log_leg known;
  int r;

  dm_log_get_leg (m->log, leg, &known);
  if (!mirror_check_geometry (m, name, region, known.sectors, error))
    return false;
  r = bdev_stamp (region->bdev, stamp);
  if (r < 0) {
    mirror_refuse (error, "region '%s' cannot be flushed: %s", name, g_strerror (-r));
    return false;
  }
  *change = compare (m, &known, stamp);
  return true;
}

const char *
mirror_id_of (const struct dm_mirror_leg *leg)
{
  return leg->id != NULL ? leg->id : leg->name;
}

bool
mirror_may_be_late (struct dm_mirror *m, unsigned int leg,
                    const struct block_device *bdev)
{
  return bdev->late > 0 && m->legs[leg].was_written;
}
