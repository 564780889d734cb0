/* dmio
 * Copyright the dmio authors
 * SPDX-License-Identifier: BSD-3-Clause
 */

#include <config.h>

#include <glib.h>
#include <libudev.h>

#include "block-device/file/beneath.h"
#include "config/disk-list.h"

static bool
is_waiting_layer (const struct layer *layer)
{
  g_autofree char *suspended =
    layer->is_disk ? beneath_attribute (layer->path, "dm/suspended") : NULL;

  return beneath_is_attached (layer) || g_strcmp0 (suspended, "1") == 0;
}

/* A device of 'dmioctl attach', and anything that rests on it, may wait for this very server.  So
 * may a suspended device.
 */
static bool
may_wait_for_us (struct udev_device *device)
{
  g_autoptr (GArray) layers = beneath_device (udev_device_get_syspath (device));
  bool may_wait = false;

  for (guint i = 0; i < layers->len; i++)
    may_wait |= is_waiting_layer (&g_array_index (layers, struct layer, i));
  return may_wait;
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
        is_wanted (device, !may_wait_for_us (device), context))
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

bool
disk_list_is_udev_busy (void)
{
  struct udev *udev = udev_new ();
  struct udev_queue *queue = udev_queue_new (udev);
  const bool is_busy = queue != NULL && !udev_queue_get_queue_is_empty (queue);

  udev_queue_unref (queue);
  udev_unref (udev);
  return is_busy;
}
