/* dmio
 * Copyright the dmio authors
 * SPDX-License-Identifier: BSD-3-Clause
 */

/* Where the file system can clone files, the next image is made in a clone, which then replaces the
 * last image (B2).
 */

#include <config.h>

#include <errno.h>
#include <linux/fs.h>
#include <sys/ioctl.h>

#include "backup/folder-files.h"
#include "backup/target/target-private.h"
#include "block-device/file/open-file.h"

static bool
promote (struct task *task, const char *path, const char *suffix, const struct stat *seen)
{
  g_autofree char *from = g_strconcat (path, BACKUP_CLONE, suffix, NULL);
  g_autofree char *to = g_strconcat (path, suffix, NULL);
  const int err = write_gate_rename (from, to, seen);

  return err == 0 ||
         task_fail (task, "%s: cannot take the place of %s: %s", from, to, g_strerror (err));
}

static bool
discard (struct task *task, const char *path, const char *suffix)
{
  g_autofree char *file = g_strconcat (path, BACKUP_CLONE, suffix, NULL);
  struct stat st;
  const int err = lstat (file, &st) == 0 ? write_gate_remove (file, &st) : 0;

  return err == 0 ||
         task_fail (task, "%s: is left of a backup that has failed, and cannot be removed: %s",
                    file, g_strerror (err));
}

/* The sidecar is made first and removed last: it shows that the clone is ours. */
static bool
discard_both (struct task *task, const char *path)
{
  return discard (task, path, "") && discard (task, path, BACKUP_SIDECAR);
}

bool
clone_check_names (struct task *task, const char *path)
{
  g_autofree char *clone = g_strconcat (path, BACKUP_CLONE, NULL);
  g_autofree char *sidecar = g_strconcat (clone, BACKUP_SIDECAR, NULL);
  const enum backup_sidecar found = backup_sidecar_at (sidecar);
  struct stat st;

  return found == SIDECAR_IS_OURS || (found == SIDECAR_IS_ABSENT && lstat (clone, &st) == -1) ||
         task_fail (task,
                    "%s: the backup needs this name for a file of its own; move it away, or name "
                    "another place",
                    found == SIDECAR_IS_OTHER ? sidecar : clone);
}

bool
clone_tidy (struct task *task, const char *path)
{
  g_autofree char *sidecar = g_strconcat (path, BACKUP_CLONE, BACKUP_SIDECAR, NULL);

  if (backup_sidecar_lags (task, path))
    return promote (task, path, BACKUP_SIDECAR, NULL);
  return task_is_ok (task) &&
         (backup_sidecar_at (sidecar) != SIDECAR_IS_OURS || discard_both (task, path));
}

/* Returns 0 or an errno. */
static int
fill (const char *clone, const struct block_device *image)
{
  struct block_device *bdev = backup_io_open (clone, NULL);

  if (bdev != NULL)
    folder_files_match (bdev->file->fd, image->file->fd);

  const int err =
    bdev == NULL || ioctl (bdev->file->fd, FICLONE, image->file->fd) == -1 ? errno : 0;

  dm_bdev_close (bdev);
  return err;
}

char *
clone_make (struct task *task, const char *path, const struct block_device *image)
{
  g_autofree char *clone = g_strconcat (path, BACKUP_CLONE, NULL);
  g_autofree char *sidecar = g_strconcat (clone, BACKUP_SIDECAR, NULL);

  if (!clone_check_names (task, path))
    return NULL;

  int err = write_gate_create (sidecar, BACKUP_BLOCK, &image->file->st);
  if (err == 0)
    err = write_gate_create (clone, 0, &image->file->st);
  if (err == 0 && (err = fill (clone, image)) == 0)
    return g_steal_pointer (&clone);
  if (discard_both (task, path) && (err == ENOSPC || err == EDQUOT || err == EIO || err == ENOMEM))
    task_fail (task, "%s: cannot be made, so the last image stays: %s; mend that, and try again",
               clone, g_strerror (err));
  return NULL;
}

bool
clone_promote (struct task *task, const char *path, const struct stat *old)
{
  return promote (task, path, "", old) && promote (task, path, BACKUP_SIDECAR, NULL);
}
