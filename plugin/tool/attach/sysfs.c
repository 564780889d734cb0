/* dmio
 * Copyright the dmio authors
 * SPDX-License-Identifier: BSD-3-Clause
 */

/* A device is known by its instance: the inode number of a file that its driver makes in sysfs each
 * time that it sets a device up.  The mirror's name is not enough, since containers share devices.
 */

#include <config.h>

#include <errno.h>
#include <fcntl.h>
#include <inttypes.h>
#include <string.h>
#include <sys/socket.h>
#include <unistd.h>

#include <linux/netlink.h>

#include "tool/attach/attach-private.h"
#include "tool/die.h"

char *
sysfs_path (const char *path, const char *attribute)
{
  return g_strconcat ("/sys/block", strrchr (path, '/'), "/", attribute, NULL);
}

int
sysfs_open (const char *path, const char *attribute)
{
  g_autofree char *file = sysfs_path (path, attribute);

  return open (file, O_WRONLY | O_CLOEXEC);
}

int
sysfs_write (const char *path, const char *attribute, const char *value)
{
  const int fd = sysfs_open (path, attribute);
  const int error = fd == -1 || write (fd, value, strlen (value)) == -1 ? errno : 0;

  if (fd != -1)
    close (fd);
  return error;
}

int
sysfs_listen (void)
{
  const struct sockaddr_nl kernel = { .nl_family = AF_NETLINK, .nl_groups = 1 };
  const int fd =
    socket (AF_NETLINK, SOCK_RAW | SOCK_CLOEXEC | SOCK_NONBLOCK, NETLINK_KOBJECT_UEVENT);

  if (fd == -1 || bind (fd, (const struct sockaddr *)&kernel, sizeof kernel) == 0)
    return fd;
  close (fd);
  return -1;
}

uint64_t
sysfs_instance (const struct block_driver *driver, const char *name, const char *path)
{
  g_autofree char *file = sysfs_path (path, driver->attribute), *text = NULL;
  struct stat st;

  if (!g_file_get_contents (file, &text, NULL, NULL) || !driver->is_of (name, g_strchomp (text)))
    return 0;
  return stat (file, &st) == 0 ? st.st_ino : 0;
}

void
sysfs_record (const struct block_driver *driver, const struct mirror *mirror, const char *path)
{
  const uint64_t number = sysfs_instance (driver, mirror->name, path);
  g_autofree char *instance = g_strdup_printf ("%" PRIu64, number);
  AUTO_ATTACHMENT a;

  attach_state_add (mirror, ATTACHMENT_INSTANCE, instance);
  attach_state_add (mirror, ATTACHMENT_DEVICE, path);
  attach_state_read (mirror, &a);
  if (number != 0 && a.instance == number && g_strcmp0 (a.last_device, path) == 0)
    return;
  if (driver->disconnect != NULL)
    driver->disconnect (mirror->name, path);
  die ("%s: cannot be recorded, so nobody could take it away; mount /sys, and make room in the "
       "file system of %s",
       path, mirror->runtime);
}
