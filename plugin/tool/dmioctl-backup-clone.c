/* dmio
 * Copyright the dmio authors
 * SPDX-License-Identifier: BSD-3-Clause
 */

#include <config.h>

#include <errno.h>
#include <fcntl.h>
#include <linux/fs.h>
#include <stdio.h>
#include <sys/ioctl.h>
#include <unistd.h>

#include "block-device/file/open-file.h"
#include "tool/dmioctl-backup-clone.h"
#include "tool/dmioctl-backup-label.h"
#include "tool/dmioctl-die.h"

static void
promote (const char *path, const char *suffix)
{
  g_autofree char *from = g_strconcat (path, BACKUP_CLONE, suffix, NULL);
  g_autofree char *to = g_strconcat (path, suffix, NULL);
  const int err = rename (from, to) == -1 ? errno : -open_file_sync_directory (to);

  if (err != 0)
    die ("%s: cannot take the place of %s: %s", from, to, g_strerror (err));
}

static void
discard (const char *path, const char *suffix)
{
  g_autofree char *file = g_strconcat (path, BACKUP_CLONE, suffix, NULL);

  if (access (file, F_OK) == 0 && unlink (file) == -1)
    die ("%s: is left of a backup that has failed, and cannot be removed: %m", file);
}

void
clone_tidy (const char *path)
{
  if (backup_label_lags (path))
    promote (path, BACKUP_SIDECAR);
  discard (path, BACKUP_SIDECAR);
  discard (path, "");
}

/* Returns 0 or an errno. */
static int
fill (const char *clone, const struct block_device *image)
{
  const int fd = open (clone, O_WRONLY | O_NOFOLLOW | O_CLOEXEC);

  if (fd == -1)
    return errno;

  const int err = ioctl (fd, FICLONE, image->file->fd) == -1 ? errno : 0;
  close (fd);
  return err;
}

char *
clone_make (const char *path, const struct block_device *image)
{
  g_autofree char *clone = g_strconcat (path, BACKUP_CLONE, NULL);
  int err = -open_file_create (clone, 0, &image->file->st);

  if (err == 0 && (err = fill (clone, image)) == 0)
    return g_steal_pointer (&clone);
  discard (path, "");
  if (err == ENOSPC || err == EDQUOT || err == EIO || err == ENOMEM)
    die ("%s: cannot be made, so the last image stays: %s; mend that, and try again", clone,
         g_strerror (err));
  return NULL;
}

void
clone_promote (const char *path)
{
  promote (path, "");
  promote (path, BACKUP_SIDECAR);
}
