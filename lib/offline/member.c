/* dmio
 * Copyright the dmio authors
 * SPDX-License-Identifier: BSD-3-Clause
 */

#include <config.h>

#include "base/clock.h"
#include "offline/offline.h"

struct spec *
member_expand (struct inspections *all, const struct spec *given)
{
  const struct inspection *seen = inspect (all, given);

  return seen->medium->overlay == NULL ? inspection_expand (seen, given) : NULL;
}

struct spec *
member_find_log (struct inspections *all, struct spec *given, struct spec **leg)
{
  AUTO_SPEC *region = member_expand (all, given) ?: spec_ref (given);
  struct spec *log = inspect (all, region)->own_log;

  if (leg != NULL)
    *leg = spec_ref (region);
  return inspection_is (inspect (all, log), LOCATION_FILE) ||
             inspection_is (inspect (all, log), LOCATION_DISK) ?
           spec_ref (log) :
           NULL;
}

struct block_device *
member_open (const struct spec *spec, char **error)
{
  const unsigned int flags = spec->is_uri ? 0 : DM_BDEV_BUFFERED | BDEV_NO_LOCK;

  return inspect_open_with (spec->absolute, (struct dm_bdev_options){ .flags = flags }, error);
}

struct membership *
member_read_membership (const struct spec *log)
{
  struct block_device *bdev = member_open (log, NULL);
  const sector_t size = bdev != NULL ? dm_bdev_sectors (bdev) : 0, at = MIN (log->sector, size);
  struct membership *membership =
    bdev != NULL ? membership_read (&(struct io_region){ bdev, at, size - at }) : NULL;

  dm_bdev_close (bdev);
  return membership;
}

/* A server that has the file open keeps its mtime within the window that the log records. */
bool
member_was_changed (const struct spec *region, const struct log_leg_description *leg)
{
  struct stat st;
  uint64_t mtime;

  if (!leg->stamp.valid || stat (region->absolute, &st) == -1 || !S_ISREG (st.st_mode))
    return false;
  mtime = clock_nsec (st.st_mtim);
  return (uint64_t)st.st_size != leg->stamp.size || mtime < leg->stamp.mtime ||
         mtime > MAX (leg->stamp.mtime, leg->until);
}
