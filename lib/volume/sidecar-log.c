/* dmio
 * Copyright the dmio authors
 * SPDX-License-Identifier: BSD-3-Clause
 */

/* Reads the log next to a region before the region is overwritten, or is used without a log. */

#include <config.h>

#include <stdlib.h>
#include <unistd.h>

#include "inspect/identity.h"
#include "inspect/sidecar.h"

/* The path of the sidecar, if it and REGION are files; else NULL. */
static char *
existing_log (const struct spec *region)
{
  g_autofree char *path = sidecar_log_path (region);

  if (path == NULL || sidecar_file_mode (region->absolute) == 0 || sidecar_file_mode (path) == 0)
    return NULL;
  return g_steal_pointer (&path);
}

void
sidecar_discard (const struct spec *region, struct dm_log *log, const struct volume_owner *owner)
{
  const struct dm_bdev_options options = { .flags = DM_BDEV_BUFFERED };
  g_autofree char *path = existing_log (region), *whose = NULL;
  struct io_region file = { .bdev = path != NULL ? dm_bdev_open (path, &options, NULL) : NULL };
  enum dm_log_content content;

  if (file.bdev == NULL)
    return;
  file.count = dm_bdev_sectors (file.bdev);
  content = dm_log_look_at (log, &file, &whose);
  if ((content == DM_LOG_OF_OTHER || content == DM_LOG_SPLIT) && sidecar_unlink (path) == 0)
    owner_message (owner, "region '%s': %s, the log of %s, is removed, as the user wishes",
                   region->text, path, whose != NULL ? whose : "this mirror without it");
  dm_bdev_close (file.bdev);
}

/*----------------------------------------------------------------------
 * log=none
 */

/* Why, according to LOG, REGION must not be used without a log; or NULL.  ALONE: it is the only
 * one, so there is none from which it could differ.
 */
static const char *
objection (struct dm_log *log, const struct spec *region, bool alone)
{
  g_autofree char *id = spec_id (region), *identity = identity_of (region);
  g_autofree char *sidecar = existing_log (region);
  unsigned long all = 0, found = 0, stale = 0;
  struct dm_log_leg leg;

  for (unsigned int i = 0; dm_log_next_leg (log, &i, &leg); i++) {
    all |= 1UL << i;
    if (leg.state != DM_LOG_IN_SYNC)
      stale |= 1UL << i;
    if (spec_ids_meet (leg.id, id) || same_identity (leg.identity, identity))
      found |= 1UL << i;
  }
  /* If it has been moved or copied with its sidecar, it may be any leg. */
  if (found == 0 && sidecar != NULL)
    found = all;
  if (found & stale)
    return (found & (found - 1)) == 0 ? "is out of sync" : "may be a leg that has missed writes";
  return found != 0 && dm_log_is_dirty (log) && !alone ? "may differ from the others" : NULL;
}

bool
sidecar_allows_no_log (struct spec *const *regions, unsigned int n,
                       const struct volume_owner *owner, char **error)
{
  struct dm_log_copy copies[DM_IO_MAX_REGIONS];
  g_autofree char *not_loaded = NULL;
  unsigned int num_copies = 0;
  const char *why = NULL;
  struct dm_log *log;

  for (unsigned int i = 0; i < n; i++) {
    g_autofree char *path = existing_log (regions[i]), *not_open = NULL;
    const struct io_region file = sidecar_open_to_read (path, &not_open);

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
    if ((why = objection (log, regions[i], n == 1)) != NULL)
      refuse_also (owner, error,
                   "log=none: region '%s' %s, says the log in %s; leave out log=none, so that it "
                   "is recovered, or move the copies of the log away if they are wrong",
                   regions[i]->text, why, copies[0].name);
  dm_log_free (log);
  for (unsigned int i = 0; i < num_copies; i++)
    dm_bdev_close (copies[i].region.bdev);
  return *error == NULL;
}
