/* dmio
 * Copyright the dmio authors
 * SPDX-License-Identifier: BSD-3-Clause
 */

/* System calls and functions of GLib on paths and files.  No fiber reaches a real file; calls from
 * outside of a fiber, as by a profiler, do.
 */

#include <config.h>

#include <errno.h>
#include <fcntl.h>
#include <linux/magic.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/file.h>
#include <sys/vfs.h>
#include <unistd.h>

#include "base/path.h"
#include "block-device/file/open-file.h"
#include "descriptors.h"

#define ANNOUNCEMENTS "/sys/kernel/uevent_seqnum"

WRAP (access);
WRAP (faccessat);
WRAP (flock);
WRAP (fopen);
WRAP (fstat);
WRAP (fstatfs);
WRAP (fsync);
WRAP (ftruncate);
WRAP (lstat);
WRAP (mkdir);
WRAP (mknod);
WRAP (open);
WRAP (pread);
WRAP (pwrite);
WRAP (read);
WRAP (realpath);
WRAP (rename);
WRAP (rmdir);
WRAP (stat);
WRAP (statfs);
WRAP (statx);
WRAP (symlink);
WRAP (truncate);
WRAP (unlink);
WRAP (g_dir_open);
WRAP (g_dir_read_name);
WRAP (g_dir_close);
WRAP (g_file_get_contents);
WRAP (g_file_read_link);
WRAP (g_file_set_contents_full);
WRAP (g_file_test);
WRAP (g_key_file_load_from_file);
WRAP (g_mkdir_with_parents);
extern ssize_t __wrap___read_chk (int fd, void *data, size_t size, size_t room);

static gboolean
glib_result (int error, GError **message)
{
  if (error != 0)
    g_set_error_literal (message, G_FILE_ERROR, g_file_error_from_errno (error), strerror (error));
  return sim_result (error) == 0;
}

/*----------------------------------------------------------------------
 * Calls that look
 */

/* Directories have no inodes of their own. */
static int
describe (struct sim_node node, const char *path, struct stat *st)
{
  names_describe (node, st);
  if (node.medium == NULL)
    st->st_ino = g_str_hash (path);
  return sim_result (node.type == NODE_NONE ? ENOENT : 0);
}

int
__wrap_stat (const char *path, struct stat *st)
{
  return describe (names_follow (path, NULL), path, st);
}

int
__wrap_lstat (const char *path, struct stat *st)
{
  return describe (names_find (path), path, st);
}

int
__wrap_fstat (int fd, struct stat *st)
{
  return describe (sim_fd (fd)->node, "", st);
}

int
__wrap_statx (int fd, const char *path, int flags, unsigned int mask, struct statx *st)
{
  struct stat old;

  if ((path[0] != '\0' ? __wrap_stat (path, &old) : __wrap_fstat (fd, &old)) == -1)
    return -1;
  *st = (struct statx){ .stx_mask = mask,
                        .stx_mode = old.st_mode,
                        .stx_ino = old.st_ino,
                        .stx_size = old.st_size,
                        .stx_btime.tv_sec = (int64_t)old.st_ino };
  return 0;
}

int
__wrap_fstatfs (int fd, struct statfs *st)
{
  const struct sim_drive *drive = sim_fd (fd)->node.drive;

  *st = (struct statfs){ .f_type = EXT4_SUPER_MAGIC, .f_frsize = BLOCK, .f_blocks = SIM_ROOMY };
  st->f_bfree = st->f_bavail = CLAMP (drive->free, 0, SIM_ROOMY);
  memcpy (&st->f_fsid, &drive->uuid, sizeof drive->uuid);
  return 0;
}

int
__wrap_statfs (const char *path, struct statfs *st)
{
  const int fd = open (path, O_PATH);

  if (fd == -1)
    return -1;
  fstatfs (fd, st);
  return close (fd);
}

int
__wrap_access (const char *path, int mode)
{
  if (sim_self () == NULL)
    return __real_access (path, mode);

  const struct sim_node node = names_follow (path, NULL);

  if (node.type == NODE_NONE)
    return sim_result (ENOENT);
  return sim_result (mode & W_OK && node.medium != NULL && node.drive->is_read_only ? EROFS : 0);
}

int
__wrap_faccessat (int fd, const char *path, int mode, int flags)
{
  return fd == AT_FDCWD ? __wrap_access (path, mode) : 0;
}

gboolean
__wrap_g_file_test (const char *path, GFileTest test)
{
  const struct sim_node node = names_follow (path, NULL);

  return (test & G_FILE_TEST_IS_SYMLINK && names_find (path).type == NODE_LINK) ||
         (test & G_FILE_TEST_EXISTS && node.type != NODE_NONE) ||
         (test & G_FILE_TEST_IS_DIR && node.type == NODE_DIRECTORY) ||
         (test & G_FILE_TEST_IS_REGULAR && node.medium != NULL && node.drive->disk == NULL);
}

char *
__wrap_g_file_read_link (const char *path, GError **error)
{
  const struct sim_node node = names_find (path);

  return glib_result (node.type == NODE_LINK ? 0 : EINVAL, error) ? g_strdup (node.target) : NULL;
}

char *
__wrap_realpath (const char *path, char *resolved) /* NOLINT(readability-non-const-parameter) */
{
  g_assert (resolved == NULL);
  return sim_result (names_follow (path, &path).type == NODE_NONE ? ENOENT : 0) == 0 ?
           g_strdup (path) :
           NULL;
}

struct listing {
  char **names;
  unsigned int next;
};

GDir *
__wrap_g_dir_open (const char *path, guint flags, GError **error)
{
  if (!glib_result (names_find (path).type == NODE_DIRECTORY ? 0 : ENOENT, error))
    return NULL;

  struct listing *listing = g_new0 (struct listing, 1);

  listing->names = names_list (path);
  return (GDir *)listing;
}

const char *
__wrap_g_dir_read_name (GDir *dir)
{
  struct listing *listing = (struct listing *)dir;

  return listing->names[listing->next] != NULL ? listing->names[listing->next++] : NULL;
}

void
__wrap_g_dir_close (GDir *dir)
{
  g_strfreev (((struct listing *)dir)->names);
  g_free (dir);
}

/*----------------------------------------------------------------------
 * Calls that change names
 */

/* Returns 0 or an errno. */
static int
may_change (const char *path)
{
  sim_on_event ("directory", names_drive (path), NULL, SIM_WHOLE);
  sim_yield ();
  const struct sim_drive *drive = names_drive (path);

  if (drive == NULL)
    return ENOENT;
  if (drive->is_read_only)
    return EROFS;
  return drive->fault.kinds & SIM_WRITES && sim_now < drive->fault.until ? EIO : 0;
}

/* Without replacing anything.  All but a link needs room. */
static int
make (const char *path, struct sim_node node)
{
  const int error = may_change (path);

  if (error != 0)
    return error;
  if (names_find (path).type != NODE_NONE)
    return EEXIST;
  if (node.type == NODE_DIRECTORY && names_drive (path)->free <= 0)
    return ENOSPC;
  if (node.type == NODE_MEDIUM)
    node.medium = medium_new (names_drive (path), 0);
  sim_trace ("%s is made", path);
  return names_set (path, node);
}

int
open_file_sync_directory (const char *path)
{
  const int error = may_change (path);

  if (error == 0)
    names_flush (names_drive (path));
  return -error;
}

int
open_file_create (const char *path, uint64_t size, const struct stat *like)
{
  const int error = make (path, (struct sim_node){ .type = NODE_MEDIUM });

  if (error != 0)
    return -error;
  names_find (path).medium->size = size;
  names_flush (names_drive (path));
  sim_yield ();
  return 0;
}

int
__wrap_mkdir (const char *path, mode_t mode)
{
  if (sim_self () == NULL)
    return __real_mkdir (path, mode);
  return sim_result (make (path, (struct sim_node){ .type = NODE_DIRECTORY }));
}

int
__wrap_g_mkdir_with_parents (const char *path, int mode)
{
  if (sim_self () == NULL)
    return __real_g_mkdir_with_parents (path, mode);
  for (const char *end = path; *end != '\0';) {
    end = strchrnul (end + 1, '/');

    g_autofree char *part = g_strndup (path, end - path);
    if (names_find (part).type != NODE_DIRECTORY && __wrap_mkdir (part, mode) == -1)
      return -1;
  }
  return 0;
}

int
__wrap_mknod (const char *path, mode_t mode, dev_t device)
{
  return sim_result (make (path, (struct sim_node){ .type = NODE_MEDIUM }));
}

int
__wrap_symlink (const char *target, const char *path)
{
  return sim_result (make (path, (struct sim_node){ NODE_LINK, .target = g_strdup (target) }));
}

int
__wrap_unlink (const char *path)
{
  const int error = may_change (path);

  if (error != 0 || names_find (path).type == NODE_NONE)
    return sim_result (error != 0 ? error : ENOENT);
  sim_trace ("%s is removed", path);
  return sim_result (names_set (path, (struct sim_node){ .type = NODE_NONE }));
}

int
__wrap_rmdir (const char *path)
{
  g_auto (GStrv) names = names_list (path);

  return names[0] != NULL ? sim_result (ENOTEMPTY) : __wrap_unlink (path);
}

int
__wrap_rename (const char *old, const char *new)
{
  int error = may_change (new);
  const struct sim_node node = names_find (old);

  if (error == 0)
    error = node.type == NODE_NONE ? ENOENT : names_set (new, node);
  return sim_result (error != 0 ? error : names_set (old, (struct sim_node){ .type = NODE_NONE }));
}

/*----------------------------------------------------------------------
 * Open files
 */

/* Each request for a file of a snapshot opens it.  So this is where those take time, and hang. */
static void
await_folder (const char *path)
{
  const struct sim_drive *drive =
    strstr (path, POINTS_FOLDER "/") != NULL ? names_drive (path) : NULL;

  if (drive == NULL)
    return;
  if (drive->fault.hangs_until > sim_now && drive->fault.has_hung != NULL)
    *drive->fault.has_hung = true;
  sim_block (NULL, MAX (drive->fault.hangs_until, sim_now + pick (0, 60) * USEC), "a folder");
}

static int
open_unnamed (const char *directory)
{
  struct sim_drive *drive = names_drive (directory);

  if (drive == NULL)
    return sim_result (ENOENT);

  const int fd =
    sim_fd_open ((struct sim_node){ NODE_MEDIUM, medium_new (drive, 0), .drive = drive });
  sim_fd (fd)->is_unnamed = true;
  return fd;
}

int
__wrap_open (const char *path, int flags, ...)
{
  if (sim_self () == NULL)
    return __real_open (path, flags, 0666);
  if ((flags & O_TMPFILE) == O_TMPFILE)
    return open_unnamed (path);
  await_folder (path);
  if (flags & O_CREAT && names_follow (path, NULL).type == NODE_NONE) {
    if (sim_result (make (path, (struct sim_node){ .type = NODE_MEDIUM })) == -1)
      return -1;
  }
  else if (flags & O_CREAT && flags & O_EXCL)
    return sim_result (EEXIST);

  const struct sim_node node = names_follow (path, NULL);

  if (node.medium != NULL && node.drive->is_read_only && (flags & O_ACCMODE) != O_RDONLY)
    return sim_result (EROFS);
  if (flags & O_TRUNC && node.medium != NULL) {
    sim_on_removal (node.medium);
    medium_resize (node.medium, 0);
  }
  return node.type == NODE_NONE ? sim_result (ENOENT) : sim_fd_open (node);
}

/* The directory of a leg server has no other user, and a host runs one command at a time. */
int
__wrap_flock (int fd, int operation)
{
  return 0;
}

ssize_t
__wrap_pread (int fd, void *data, size_t size, off_t offset)
{
  struct sim_medium *m = sim_fd (fd)->node.medium;
  const int error = sim_fd_error (fd, SIM_READS);

  size = MIN (size, m->size - MIN (m->size, (uint64_t)offset));
  return sim_result (error != 0 ? error : medium_read (m, offset, size, data)) == 0 ?
           (ssize_t)size :
           -1;
}

ssize_t
__wrap_read (int fd, void *data, size_t size)
{
  if (sim_self () == NULL)
    return __real_read (fd, data, size);

  const ssize_t n = __wrap_pread (fd, data, size, (off_t)sim_fd (fd)->position);

  sim_fd (fd)->position += MAX (n, 0);
  return n;
}

/* What read becomes with _FORTIFY_SOURCE. */
ssize_t
__wrap___read_chk (int fd, void *data, size_t size, size_t room)
{
  g_assert (size <= room);
  return __wrap_read (fd, data, size);
}

ssize_t
__wrap_pwrite (int fd, const void *data, size_t size, off_t offset)
{
  sim_on_event ("write", sim_fd (fd)->node.drive, sim_fd (fd)->node.medium, offset);
  sim_yield ();
  int error = sim_fd_error (fd, SIM_WRITES);

  if (error == 0)
    error = medium_write (sim_fd (fd)->node.medium, offset, size, data);
  return sim_result (error) == 0 ? (ssize_t)size : -1;
}

int
__wrap_fsync (int fd)
{
  sim_on_event ("flush", sim_fd (fd)->node.drive, sim_fd (fd)->node.medium, SIM_WHOLE);
  sim_yield ();
  const struct sim_description *d = sim_fd (fd);
  const int error = sim_fd_error (fd, SIM_FLUSHES);

  if (error == 0 && d->node.medium != NULL)
    medium_flush (d->node.medium, UINT64_MAX);
  else if (error == 0)
    names_flush (d->node.drive);
  return sim_result (error);
}

int
__wrap_ftruncate (int fd, off_t size)
{
  const int error = sim_fd_error (fd, SIM_WRITES);

  if (error == 0)
    medium_resize (sim_fd (fd)->node.medium, size);
  return sim_result (error);
}

int
__wrap_truncate (const char *path, off_t size)
{
  struct sim_medium *m = names_follow (path, NULL).medium;

  if (m != NULL)
    medium_resize (m, size);
  return sim_result (m != NULL ? 0 : ENOENT);
}

/*----------------------------------------------------------------------
 * Small files, as a whole
 */

gboolean
__wrap_g_file_get_contents (const char *path, char **contents, gsize *length, GError **error)
{
  struct sim_medium *m = names_follow (path, NULL).medium;

  *contents = NULL;
  if (strcmp (path, ANNOUNCEMENTS) == 0) {
    *contents = g_strdup_printf ("%u\n", sim_announcements);
    return TRUE;
  }
  if (!glib_result (m != NULL ? sim_fault_error (m, SIM_READS) : ENOENT, error))
    return FALSE;
  *contents = g_malloc0 (m->size + 1);
  if (length != NULL)
    *length = m->size;
  return glib_result (medium_read (m, 0, m->size, *contents), error);
}

gboolean
__wrap_g_key_file_load_from_file (GKeyFile *keys, const char *path, GKeyFileFlags flags,
                                  GError **error)
{
  g_autofree char *text = NULL;
  gsize length = 0;

  return __wrap_g_file_get_contents (path, &text, &length, error) &&
         g_key_file_load_from_data (keys, text, length, flags, error);
}

FILE *
__wrap_fopen (const char *path, const char *mode)
{
  char *text;
  gsize length = 0;

  if (sim_self () == NULL)
    return __real_fopen (path, mode);
  g_assert (mode[0] == 'r');
  return __wrap_g_file_get_contents (path, &text, &length, NULL) ? fmemopen (text, length, "r") :
                                                                   NULL;
}

/* A new file takes the place of the old, so this needs room. */
gboolean
__wrap_g_file_set_contents_full (const char *path, const char *contents, gssize length,
                                 GFileSetContentsFlags flags, int mode, GError **error)
{
  sim_sleep (pick (0, 100) * USEC);
  if (!glib_result (may_change (path), error))
    return FALSE;

  struct sim_drive *drive = names_drive (path);
  struct sim_medium *m = medium_new (drive, 0);

  if (!glib_result (medium_write (m, 0, length < 0 ? strlen (contents) : (size_t)length, contents),
                    error))
    return FALSE;
  medium_flush (m, UINT64_MAX);
  if (!glib_result (names_set (path, (struct sim_node){ NODE_MEDIUM, .medium = m }), error))
    return FALSE;
  sim_yield ();
  if (flags & G_FILE_SET_CONTENTS_DURABLE)
    names_flush (drive);
  return TRUE;
}
