/* dmio
 * Copyright the dmio authors
 * SPDX-License-Identifier: BSD-3-Clause
 */

#include <config.h>

#include <errno.h>
#include <fcntl.h>
#include <string.h>
#include <unistd.h>

#include "control/attachment.h"
#include "tool/attach/attach-private.h"
#include "tool/die.h"

/* The relay keeps this open.  To close any other descriptor of the file would end its lock. */
static int locked = -1;

/* The device of a snapshot has its files elsewhere than its server. */
void
attach_state_read (const struct mirror *mirror, struct attachment *a)
{
  g_autofree char *control = g_strconcat (mirror->runtime, "/control", NULL);

  attachment_read (control, a);
}

void
attach_state_begin (const struct mirror *mirror)
{
  g_autofree char *path = attach_own_file (mirror, "state");
  const struct flock lock = { .l_type = F_WRLCK };

  attach_state_remove (mirror);
  locked = open (path, O_WRONLY | O_APPEND | O_CREAT | O_EXCL | O_CLOEXEC, 0644);
  if (locked == -1 || fcntl (locked, F_SETLK, &lock) == -1)
    die ("%s: %m", path);
}

void
attach_state_add (const struct mirror *mirror, const char *key, const char *value)
{
  g_autofree char *path = attach_own_file (mirror, "state"), *escaped = g_strescape (value, NULL);
  g_autofree char *line = g_strconcat (key, "=", escaped, "\n", NULL);
  const int fd = locked != -1 ? locked : open (path, O_WRONLY | O_APPEND | O_CLOEXEC);

  if (fd == -1 ? errno != ENOENT : write (fd, line, strlen (line)) == -1)
    note ("%s: %m; the status may be wrong about the device", path);
  if (fd != -1 && fd != locked)
    close (fd);
}

void
attach_state_remove (const struct mirror *mirror)
{
  g_autofree char *path = attach_own_file (mirror, "state");

  if (unlink (path) == -1 && errno != ENOENT)
    die ("%s: %m", path);
}
