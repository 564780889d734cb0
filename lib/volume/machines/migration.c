/* dmio
 * Copyright the dmio authors
 * SPDX-License-Identifier: BSD-3-Clause
 */

/* The commands of volume.h that the devices of guests send. */

#include <config.h>

#include "dm-log/record.h"
#include "volume/registry.h"
#include "volume/run.h"
#include "volume/volume-private.h"
#include "volume/volume.h"

/* An incoming device takes its sector size from the log. */
static bool
record_sector_size (struct volume *v, char **error)
{
  g_autofree char *text = g_strdup_printf ("%u", dm_mirror_block_size (v->mirror));
  struct record *record = registry_begin (v->registry);

  if (dm_mirror_block_size (v->mirror) > DM_IO_SECTOR_SIZE)
    record_set (record, RECORD_SECTOR_SIZE, text);
  return registry_end (v->registry, record, error);
}

bool
volume_guest_begin (struct volume *v, struct volume_change *change, char **error)
{
  return volume_may_change (v, false, error) && run_begin_guest (v->run, error) &&
         record_sector_size (v, error);
}

bool
volume_guest_expect (struct volume *v, struct volume_change *change, char **error)
{
  return volume_may_change (v, false, error) &&
         run_announce_guest (v->run, change->what, false, error);
}

bool
volume_guest_open (struct volume *v, struct volume_change *change, char **error)
{
  return volume_may_change (v, false, error) &&
         run_announce_guest (v->run, change->what, true, error);
}

/* The device is checked after the read, since a rollback changes the run before the data (B10). */
bool
volume_guest_look (struct volume *v, struct volume_change *change, char **error)
{
  const sector_t count = MIN (GUEST_LOOK_BYTES / DM_IO_SECTOR_SIZE, dm_mirror_sectors (v->mirror));
  g_autofree void *data = g_aligned_alloc (1, GUEST_LOOK_BYTES, DM_IO_PAGE_SIZE);
  struct volume_outcome outcome;

  if (!volume_io_read (v, data, 0, count, &outcome))
    return refuse (error, "the first block cannot be read");
  if (!volume_guest_expect (v, change, error))
    return false;
  change->data = g_bytes_new (data, count * DM_IO_SECTOR_SIZE);
  return true;
}

bool
volume_guest_end (struct volume *v, struct volume_change *change, char **error)
{
  return volume_may_change (v, false, error) && run_end_guest (v->run, change->what, error);
}
