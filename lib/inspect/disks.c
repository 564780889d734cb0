/* dmio
 * Copyright the dmio authors
 * SPDX-License-Identifier: BSD-3-Clause
 */

#include <config.h>

#include <glib.h>
#include <libudev.h>

#include "config/disk-list.h"
#include "inspect/inspect-private.h"

/* Devices are stacked no deeper. */
#define MAX_DEPTH 8

static bool
has_value (struct udev_device *device, const char *attribute, const char *pattern)
{
  const char *value = udev_device_get_sysattr_value (device, attribute);

  return value != NULL && g_pattern_match_simple (pattern, value);
}

static bool may_wait_for_us (struct udev_device *device, unsigned int depth);

static bool
has_waiting_slave (struct udev_device *device, unsigned int depth) /* NOLINT(misc-no-recursion) */
{
  g_autofree char *path = g_build_filename (udev_device_get_syspath (device), "slaves", NULL);
  g_autoptr (GDir) slaves = g_dir_open (path, 0, NULL);
  const char *name;
  bool has = false;

  while (!has && slaves != NULL && (name = g_dir_read_name (slaves)) != NULL) {
    struct udev_device *slave =
      udev_device_new_from_subsystem_sysname (udev_device_get_udev (device), "block", name);

    has = slave != NULL && may_wait_for_us (slave, depth + 1);
    udev_device_unref (slave);
  }
  return has;
}

/* A device of 'dmioctl attach', and anything stacked on it, may wait for this very server.  So may
 * a suspended device.
 */
static bool
may_wait_for_us (struct udev_device *device, unsigned int depth) /* NOLINT(misc-no-recursion) */
{
  struct udev_device *disk =
    udev_device_get_parent_with_subsystem_devtype (device, "block", "disk");

  disk = disk != NULL ? disk : device;
  return depth > MAX_DEPTH || g_str_has_prefix (udev_device_get_sysname (disk), "nbd") ||
         has_value (disk, "loop/backing_file", "*.dmio-device*") ||
         has_value (disk, "dm/suspended", "1") || has_waiting_slave (disk, depth);
}

static bool
answers (struct udev_device *device, const void *unused)
{
  return !may_wait_for_us (device, 0);
}

char **
disks_to_search (void)
{
  return disk_list (answers, NULL);
}
