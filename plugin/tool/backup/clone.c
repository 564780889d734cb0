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
#include "devices/write-gate.h"
#include "tool/backup/clone.h"
#include "tool/backup/header.h"
#include "tool/die.h"

static void
promote (const char *path, const char *suffix, const struct stat *seen)
{
  g_autofree char *from = g_strconcat (path, BACKUP_CLONE, suffix, NULL);
  g_autofree char *to = g_strconcat (path, suffix, NULL);
  const int err = write_gate_rename (from, to, seen);

  if (err != 0)
    die ("%s: cannot take the place of %s: %s", from, to, g_strerror (err));
}

static void
discard (const char *path, const char *suffix)
{
  g_autofree char *file = g_strconcat (path, BACKUP_CLONE, suffix, NULL);
  struct stat st;
  const int err = lstat (file, &st) == 0 ? write_gate_remove (file, &st) : 0;

  if (err != 0)
    die ("%s: is left of a backup that has failed, and cannot be removed: %s", file,
         g_strerror (err));
}

/* The sidecar is made first and removed last: it shows that the clone is ours. */
static void
discard_both (const char *path)
{
  discard (path, "");
  discard (path, BACKUP_SIDECAR);
}

void
clone_check_names (const char *path)
{
  g_autofree char *clone = g_strconcat (path, BACKUP_CLONE, NULL);
  g_autofree char *sidecar = g_strconcat (clone, BACKUP_SIDECAR, NULL);
  const enum backup_sidecar found = backup_label_look (sidecar);
  struct stat st;

  if (found == SIDECAR_IS_OTHER || (found == SIDECAR_IS_ABSENT && lstat (clone, &st) == 0))
    die (
      "%s: the backup needs this name for a file of its own; move it away, or name another place",
      found == SIDECAR_IS_OTHER ? sidecar : clone);
}

void
clone_tidy (const char *path)
{
  g_autofree char *sidecar = g_strconcat (path, BACKUP_CLONE, BACKUP_SIDECAR, NULL);

  if (backup_label_lags (path))
    promote (path, BACKUP_SIDECAR, NULL);
  else if (backup_label_look (sidecar) == SIDECAR_IS_OURS)
    discard_both (path);
}

/* Returns 0 or an errno. */
static int
fill (const char *clone, const struct block_device *image)
{
  AUTO_SPEC *spec = spec_of_path (clone, false);
  const struct permit permit = permit_of_user (NULL);
  struct block_device *bdev =
    write_gate_open (spec, &permit, &(struct dm_bdev_options){ .flags = DM_BDEV_BUFFERED }, NULL);
  const int err =
    bdev == NULL || ioctl (bdev->file->fd, FICLONE, image->file->fd) == -1 ? errno : 0;

  dm_bdev_close (bdev);
  return err;
}

char *
clone_make (const char *path, const struct block_device *image)
{
  g_autofree char *clone = g_strconcat (path, BACKUP_CLONE, NULL);
  g_autofree char *sidecar = g_strconcat (clone, BACKUP_SIDECAR, NULL);

  clone_check_names (path);

  int err = write_gate_create (sidecar, BACKUP_BLOCK, &image->file->st);
  if (err == 0)
    err = write_gate_create (clone, 0, &image->file->st);
  if (err == 0 && (err = fill (clone, image)) == 0)
    return g_steal_pointer (&clone);
  discard_both (path);
  if (err == ENOSPC || err == EDQUOT || err == EIO || err == ENOMEM)
    die ("%s: cannot be made, so the last image stays: %s; mend that, and try again", clone,
         g_strerror (err));
  return NULL;
}

void
clone_promote (const char *path, const struct stat *old)
{
  promote (path, "", old);
  promote (path, BACKUP_SIDECAR, NULL);
}
