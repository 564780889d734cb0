/* dmio
 * Copyright the dmio authors
 * SPDX-License-Identifier: BSD-3-Clause
 */

#include <config.h>

#include <glib.h>
#include <libudev.h>

#include "config/disk-list.h"

char **
disk_list (bool (*is_wanted) (struct udev_device *device, const void *context), const void *context)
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
        is_wanted (device, context))
      g_strv_builder_add (nodes, udev_device_get_devnode (device));
    udev_device_unref (device);
  }
  udev_enumerate_unref (all);
  udev_unref (udev);
  return g_strv_builder_end (nodes);
}
