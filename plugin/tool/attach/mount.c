/* dmio
 * Copyright the dmio authors
 * SPDX-License-Identifier: BSD-3-Clause
 */

/* The mount point of the relay's FUSE file, as the other processes see it. */

#include <config.h>

#include <errno.h>
#include <fcntl.h>
#include <sys/mount.h>
#include <sys/stat.h>
#include <unistd.h>

#include "control/program.h"
#include "tool/attach/attach-private.h"
#include "tool/die.h"

#define MOUNT_POINT "fuse"

void
mount_require_fuse (void)
{
  const char *why = geteuid () == 0 ? "the kernel has no NBD client, or is older than 5.14" :
                                      "only root gets a block device";
  g_autofree char *fusermount = g_find_program_in_path ("fusermount3");

  if (fusermount == NULL && geteuid () != 0)
    die ("%s, and fusermount3 is missing: install fuse3, or give 'dmioctl uri' to an NBD client",
         why);
  if (access ("/dev/fuse", R_OK | W_OK) == -1)
    die ("%s, and /dev/fuse cannot be used: %m; give 'dmioctl uri' to an NBD client", why);
}

char *
mount_file_path (const struct mirror *mirror)
{
  g_autofree char *directory = attach_own_file (mirror, MOUNT_POINT);

  return g_strconcat (directory, "/", mirror->name, ".dmio-device", NULL);
}

void
mount_make_point (const struct mirror *mirror)
{
  g_autofree char *directory = attach_own_file (mirror, MOUNT_POINT);

  if (mkdir (directory, 0700) == -1)
    die ("%s: %m", directory);
}

int
mount_hold_file (const char *file)
{
  const int fd = open (file, O_PATH | O_CLOEXEC);

  if (fd == -1)
    die ("%s: %m", file);
  return fd;
}

/* Unlike access and stat, these calls ask nothing of the relay, which may be stopped. */
void
mount_remove (const struct mirror *mirror)
{
  g_autofree char *directory = attach_own_file (mirror, MOUNT_POINT);
  const char *const fusermount[] = { "fusermount3", "-u", "-z", "-q", directory, NULL };
  char target;

  if (readlink (directory, &target, sizeof target) == -1 && errno == ENOENT)
    return;
  if (geteuid () == 0)
    umount2 (directory, MNT_DETACH);
  else
    program_run (&(struct program){ .argv = fusermount }, NULL, NULL);
  if (rmdir (directory) == -1 && errno != ENOENT)
    die ("%s: cannot unmount and remove it: %m", directory);
}
