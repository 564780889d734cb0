/* dmio
 * Copyright the dmio authors
 * SPDX-License-Identifier: BSD-3-Clause
 */

#include <config.h>

#include <errno.h>
#include <inttypes.h>

#include "dm-io/samples.h"
#include "dm-log/log-unread.h"
#include "dm-mirror/io/leg-io.h"
#include "dm-mirror/io/verify.h"
#include "dm-mirror/members/examine.h"
#include "dm-mirror/monitor/outside-writes.h"
#include "dm-mirror/repair/mirror-damage.h"

bool
examine_geometry (struct dm_mirror *m, const char *name, const struct io_region *region,
                  sector_t before, char **error)
{
  const unsigned int block = dm_bdev_block_size (region->bdev);

  if (region->count < mirror_sectors (m))
    return REFUSE (
      error,
      "region '%s' has %" PRIu64 " bytes, less than the volume, which has %" PRIu64
      " bytes; give it its size back, unless it was truncated: then start without it, and "
      "use 'dmioctl add --full'",
      name, BYTES (region->count), BYTES (mirror_sectors (m)));
  if (bdev_has_shrunk (region, before))
    return REFUSE (
      error, "region '%s' had %" PRIu64 " bytes and has %" PRIu64 " now; give it its size back",
      name, BYTES (before), BYTES (region->count));
  if (!bdev_can_be_written (region->bdev))
    return REFUSE (
      error, "region '%s' is read-only, so it could not be kept in sync; give write access to it",
      name);
  if (block > m->block_size || BYTES (mirror_sectors (m)) % block != 0)
    return REFUSE (error,
                   "region '%s' has a block size of %u bytes, which does not fit the volume; use "
                   "direct=off, or a server with smaller blocks",
                   name, block);
  return true;
}

/* If nothing is dirty, the mirror has not written a leg in sync since its stamp, so any difference
 * shows an outside write.  Else the mirror may have written the leg until its mtime window ended
 * (known->until), and an mtime up to then proves nothing.
 */
static enum leg_change
compare_stamps (struct dm_mirror *m, const struct dm_log_leg *known, const struct bdev_stamp *now)
{
  const struct bdev_stamp *then = &known->stamp;
  const bool dirty = dm_log_is_dirty (m->log);

  if (!then->valid || !now->valid || now->size > then->size)
    return LEG_NOT_KNOWN;
  if (now->size != then->size)
    return LEG_CHANGED;
  if (now->mtime == then->mtime)
    return dirty ? LEG_NOT_KNOWN : LEG_UNCHANGED;
  if (known->state == DM_LOG_IN_SYNC && !dirty)
    return LEG_CHANGED;
  return now->mtime > then->mtime && now->mtime <= known->until ? LEG_NOT_KNOWN : LEG_CHANGED;
}

bool
examine_was_only_suspect (struct dm_mirror *m, const struct dm_log_leg *known,
                          const struct bdev_stamp *now)
{
  return known->stamp.size == SUSPECT_SIZE &&
         compare_stamps (m, known, &(struct bdev_stamp){ now->valid, SUSPECT_SIZE, now->mtime }) !=
           LEG_CHANGED;
}

bool
examine_leg (struct dm_mirror *m, unsigned int leg, const char *name,
             const struct io_region *region, bool resumes, enum leg_change *change,
             struct bdev_stamp *stamp, char **error)
{
  struct dm_log_leg known;

  dm_log_get_leg (m->log, leg, &known);
  if (!examine_geometry (m, name, region, known.sectors, error))
    return false;
  if (resumes)
    bdev_resume (region->bdev, stamp);
  const int r = resumes ? 0 : bdev_stamp (region->bdev, stamp);
  if (r < 0)
    return REFUSE (error, "region '%s' cannot be flushed: %s", name, g_strerror (-r));
  *change = compare_stamps (m, &known, stamp);
  /* The mtime of an enlarged file proves nothing.  So the file is suspect, unless the user has
   * announced the new size, or has grown the volume just before a crash.
   */
  const bool has_grown = region->count == known.sectors && stamp->mtime >= known.stamp.mtime &&
                         stamp->mtime <= known.until;
  if (known.stamp.valid && stamp->valid && stamp->size > known.stamp.size && !m->options.larger &&
      !has_grown)
    outside_writes_suspect (m, leg);
  return true;
}

bool
examine_has_outside_write (struct dm_mirror *m, unsigned int leg)
{
  struct block_device *bdev = members_bdev (m, leg);

  if (!bdev_touched (bdev, members_get (m, leg).left) || bdev_is_released (bdev) ||
      bdev_is_given_up (bdev))
    return false;
  members_notify (m, leg, NOTICE_LEG_CHANGED,
                  " was changed by somebody else while it was not used: all of it is compared");
  return true;
}

struct sampled_leg {
  struct dm_mirror *mirror;
  unsigned int leg;
  sector_t from;
};

/* Where damage is listed the legs are known to differ, which says nothing about the rest. */
static bool
is_quiet (void *context, sector_t sector, sector_t count)
{
  const struct sampled_leg *l = context;
  struct damage_range damage;

  return sector >= l->from && dm_log_is_quiet (l->mirror->log, l->leg, sector, count) &&
         !mirror_damage_find (l->mirror, sector, count, DAMAGE_ANY, &damage);
}

int
examine_samples (struct dm_mirror *m, unsigned int source, unsigned int leg,
                 const struct io_region *region, sector_t from, sector_t *at)
{
  const struct samples_filter filter = { is_quiet, &(struct sampled_leg){ m, leg, from } };

  return samples_compare (&members_leg (m, source)->region, region, mirror_sectors (m), &filter,
                          at);
}

int
examine_likeness (struct dm_mirror *m, unsigned int leg, const struct io_region *region)
{
  const struct samples_filter filter = { is_quiet, &(struct sampled_leg){ m, leg, 0 } };
  const unsigned long sources = members_reachable (m);
  struct samples_tally n;

  if (sources == 0)
    return -ENOTCONN;
  const int r = samples_count (&members_leg (m, FIRST (sources))->region, region,
                               mirror_sectors (m), &filter, &n);
  if (r < 0)
    return r;
  if (n.different > n.equal)
    return n.with_data > 0 ? REGION_UNLIKE : REGION_BLANK;
  return n.equal == 0 && n.excused > 0 ? REGION_UNDECIDED : REGION_ALIKE;
}

unsigned long
examine_by_checksum (struct dm_mirror *m, unsigned long legs, sector_t sector)
{
  unsigned char block[DM_SUM_BYTES];
  struct dm_sum_entry entry = { 0 };
  sector_t count = 1;

  verify_whole_blocks (m, &sector, &count);
  if (dm_sum_is_on (m->sums))
    dm_sum_get (m->sums, sector / DM_SUM_SECTORS, 1, &entry);
  FOR_EACH_LEG (i, legs)
    if (entry.trust < DM_SUM_EARLIER || leg_io_read (m, i, block, sector, count, NULL) != 0 ||
        dm_sum_of (block, count) != entry.sum)
      legs &= ~(1UL << i);
  return legs;
}

bool
examine_checksums_decide (struct dm_mirror *m, unsigned int source, unsigned int leg, sector_t at)
{
  int r = verify_decides_all (m) ? 0 : 1;

  for (unsigned int n = 0; r > 0 && n < DAMAGED_SAMPLES; n++) {
    if (examine_by_checksum (m, 1UL << source | 1UL << leg, at) == 0)
      return false;
    r = examine_samples (m, source, leg, &members_leg (m, leg)->region, at + 1, &at);
  }
  return r == 0;
}

enum leg_return
examine_log_copies (struct dm_mirror *m, unsigned int leg, const struct block_device *bdev,
                    char **error)
{
  const struct member *l = members_leg (m, leg);
  g_autofree char *copy = NULL;
  const int r = dm_log_split_brain (m->log, leg, bdev, false, &copy);
  if (copy == NULL)
    return r == 0 ? RETURN_NOW : RETURN_LATER;
  /* The leg must not be kept in sync (Q2), and is compared in full even if that copy is removed. */
  if (m->has_majority)
    members_write_off (m, leg);
  else
    log_write_off (m->log, leg);
  g_autofree char *keep =
    m->has_majority ?
      g_strdup_printf (
        "first save it, with 'dmioctl fail %u' and 'dmioctl create NEW --from %s LEG...'",
        dm_mirror_leg_number (m, leg), l->id) :
      g_strdup ("end this server and start with that region and that copy alone");
  *error = g_strdup_printf (
    "region %u (%s): log copy %s has seen changes that this mirror has not (split brain), so this "
    "region is not used: give up what it has with 'dmioctl add --overwrite', or %s",
    dm_mirror_leg_number (m, leg), l->name, copy, keep);
  return RETURN_SPLIT_BRAIN;
}
