/* dmio
 * Copyright the dmio authors
 * SPDX-License-Identifier: BSD-3-Clause
 */

/* The identity of a region: that of its label, if it has one of its own. */

#include <config.h>

#include "block-device/file/guard.h"
#include "block-device/block-device.h"
#include "inspect/disk-label.h"
#include "inspect/identity.h"

char *
identity_of_open (const struct spec *spec, const struct block_device *bdev)
{
  struct disk_label label = { .is_unreadable = false };

  if (spec->is_uri)
    return identity_of_export (spec->absolute, spec->sector,
                               bdev != NULL ? bdev_replica (bdev) : 0);
  if (spec->sector != 0 && disk_label_read (spec->absolute, &label) &&
      label.data_sector == spec->sector)
    return g_strconcat (IDENTITY_LABEL, label.id, NULL);
  return label.is_unreadable || guard_path_hangs (spec->absolute, NULL) ?
           NULL :
           identity_of_path (spec->absolute, spec->sector);
}

char *
identity_of (const struct spec *spec)
{
  return identity_of_open (spec, NULL);
}
