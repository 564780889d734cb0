/* dmio
 * Copyright the dmio authors
 * SPDX-License-Identifier: BSD-3-Clause
 */

#include <config.h>

#include "volume/volume-private.h"

/* The path of the sidecar, if it and REGION are files; else NULL. */
static const char *
existing_log (struct inspections *all, const struct spec *region)
{
  const struct inspection *seen = inspect (all, region);

  return inspection_is (seen, LOCATION_FILE) &&
             inspection_is (inspect (all, seen->own_log), LOCATION_FILE) ?
           seen->own_log->absolute :
           NULL;
}

/* Why, according to LOG, REGION must not be used without a log; or NULL.  If it is ALONE, there is
 * no other leg from which it could differ.
 */
static const char *
objection (struct dm_log *log, struct inspections *seen, const struct spec *region, bool alone)
{
  g_autoptr (Membership) membership = membership_of_log (log);
  unsigned long all = 0,
                found = membership_slots_of (membership, &inspect (seen, region)->identity),
                stale = 0;

  FOR_EACH_SLOT (i, membership) {
    all |= 1UL << i;
    if (membership->log.legs[i].state != DM_LOG_IN_SYNC)
      stale |= 1UL << i;
    if (inspections_meet (inspect (seen, membership->legs[i].place), inspect (seen, region)))
      found |= 1UL << i;
  }

  /* If it has been moved or copied with its sidecar, it may be any leg. */
  if (found == 0 && existing_log (seen, region) != NULL)
    found = all;
  if (found & stale)
    return (found & (found - 1)) == 0 ? "is out of sync" : "may be a leg that has missed writes";
  return found != 0 && dm_log_is_dirty (log) && !alone ? "may differ from the others" : NULL;
}

bool
no_log_is_allowed (struct inspections *all, struct spec *const *regions, unsigned int n,
                   const struct volume_owner *owner, char **error)
{
  struct dm_log_copy copies[DM_IO_MAX_REGIONS];
  g_autofree char *not_loaded = NULL;
  unsigned int num_copies = 0;
  const char *why = NULL;
  struct dm_log *log;

  for (unsigned int i = 0; i < n; i++) {
    const char *path = existing_log (all, regions[i]);
    g_autofree char *not_open = NULL;
    const struct io_region file =
      path != NULL ? inspect_open (path, &not_open) : (struct io_region){ .bdev = NULL };

    if (file.bdev != NULL)
      copies[num_copies++] =
        (struct dm_log_copy){ .region = file, .name = dm_bdev_name (file.bdev) };
    else if (path != NULL)
      refuse_also (owner, error, "log=none: the log beside region '%s' cannot be looked at: %s",
                   regions[i]->text, not_open);
  }
  log = num_copies > 0 ? dm_log_load (num_copies, copies, &not_loaded) : NULL;
  if (not_loaded != NULL)
    refuse_also (owner, error, "log=none: %s", not_loaded);
  for (unsigned int i = 0; log != NULL && i < n && why == NULL; i++)
    if ((why = objection (log, all, regions[i], n == 1)) != NULL)
      refuse_also (owner, error,
                   "log=none: region '%s' %s, says the log in %s; leave out log=none, so that it "
                   "is recovered, or move the copies of the log away if they are wrong",
                   regions[i]->text, why, copies[0].name);
  dm_log_free (log);
  for (unsigned int i = 0; i < num_copies; i++)
    dm_bdev_close (copies[i].region.bdev);
  return *error == NULL;
}
