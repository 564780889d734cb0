/* dmio
 * Copyright the dmio authors
 * SPDX-License-Identifier: BSD-3-Clause
 */

#include <config.h>

#include <glib.h>
#include <libudev.h>

#include "config/disk-list.h"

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

char **
disk_list (disk_filter *is_wanted, const void *context)
{
  g_autoptr (GStrvBuilder) nodes = g_strv_builder_new ();
  struct udev *udev = udev_new ();
  struct udev_enumerate *all = udev_enumerate_new (udev);

  udev_enumerate_add_match_subsystem (all, "block");
  udev_enumerate_scan_devices (all);
  for (struct udev_list_entry *entry = udev_enumerate_get_list_entry (all); entry != NULL;
       entry = udev_list_entry_get_next (entry)) {
    struct udev_device *device =
      udev_device_new_from_syspath (udev, udev_list_entry_get_name (entry));

    if (device != NULL && udev_device_get_devnode (device) != NULL &&
        g_strcmp0 (udev_device_get_sysattr_value (device, "size"), "0") != 0 &&
        is_wanted (device, !may_wait_for_us (device, 0), context))
      g_strv_builder_add (nodes, udev_device_get_devnode (device));
    udev_device_unref (device);
  }
  udev_enumerate_unref (all);
  udev_unref (udev);
  return g_strv_builder_end (nodes);
}

static bool
is_readable (struct udev_device *device, bool may_read, const void *unused)
{
  return may_read;
}

char **
disk_list_readable (void)
{
  return disk_list (is_readable, NULL);
}
