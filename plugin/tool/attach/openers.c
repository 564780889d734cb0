/* dmio
 * Copyright the dmio authors
 * SPDX-License-Identifier: BSD-3-Clause
 */

/* The processes that have a device open, by /proc. */

#include <config.h>

#include <stdlib.h>
#include <string.h>

#include "tool/attach/attach-private.h"

/* A partition is a part of its device: /dev/nbd0p1. */
static bool
is_part_of (const char *path, const char *device)
{
  return g_str_has_prefix (path, device) &&
         (path[strlen (device)] == '\0' || path[strlen (device)] == 'p');
}

static bool
has_open (const char *pid, const char *device)
{
  g_autofree char *directory = g_build_filename ("/proc", pid, "fd", NULL);
  g_autoptr (GDir) fds = g_dir_open (directory, 0, NULL);
  const char *fd;

  while (fds != NULL && (fd = g_dir_read_name (fds)) != NULL) {
    g_autofree char *link = g_build_filename (directory, fd, NULL);
    g_autofree char *name = attachment_name_of_descriptor (link);
    g_autofree char *path =
      name != NULL ? g_strconcat ("/dev/", name, NULL) : g_file_read_link (link, NULL);

    if (path != NULL && is_part_of (path, device))
      return true;
  }
  return false;
}

/* The supervisor of an earlier release keeps the device open. */
pid_t
attach_find_opener (const char *device, pid_t supervisor)
{
  g_autoptr (GDir) processes = g_dir_open ("/proc", 0, NULL);
  const char *name;

  while (processes != NULL && (name = g_dir_read_name (processes)) != NULL) {
    const pid_t pid = g_ascii_strtoll (name, NULL, 10);

    if (pid > 0 && pid != supervisor && has_open (name, device))
      return pid;
  }
  return 0;
}

char *
attach_name_of_process (pid_t pid)
{
  g_autofree char *path = g_strdup_printf ("/proc/%d/comm", (int)pid);
  char *name = NULL;

  return g_file_get_contents (path, &name, NULL, NULL) ? g_strchomp (name) : g_strdup ("ended");
}

/* libvirt gives each qemu the arguments "-name guest=NAME", whatever the program is called. */
static enum qemu_kind
kind_of_process (const char *pid)
{
  static const char name[] = "\0-name\0guest=", incoming[] = "\0-incoming";
  g_autofree char *path = g_build_filename ("/proc", pid, "cmdline", NULL), *line = NULL;
  size_t length;

  if (!g_ascii_isdigit (*pid) || !g_file_get_contents (path, &line, &length, NULL) ||
      memmem (line, length, name, sizeof name - 1) == NULL)
    return QEMU_NONE;
  return memmem (line, length, incoming, sizeof incoming) != NULL ? QEMU_INCOMING : QEMU_BOOTED;
}

enum qemu_kind
attach_find_qemu (const char *device)
{
  g_autoptr (GDir) processes = device != NULL ? g_dir_open ("/proc", 0, NULL) : NULL;
  enum qemu_kind found = QEMU_NONE;
  const char *name;

  while (processes != NULL && (name = g_dir_read_name (processes)) != NULL) {
    const enum qemu_kind kind = kind_of_process (name);

    if (kind > found && has_open (name, device))
      found = kind;
  }
  return found;
}

bool
attach_is_abandoned (const struct attachment *a)
{
  return a->is_incoming && a->owner != NULL && attach_find_qemu (a->last_device) != QEMU_INCOMING;
}
