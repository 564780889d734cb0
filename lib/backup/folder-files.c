/* dmio
 * Copyright the dmio authors
 * SPDX-License-Identifier: BSD-3-Clause
 */

#include <config.h>

#include <errno.h>
#include <fcntl.h>
#include <linux/fiemap.h>
#include <linux/fs.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/ioctl.h>
#include <sys/statvfs.h>
#include <unistd.h>
#include <xxhash.h>

#include "backup/folder-files.h"
#include "backup/byte-reader.h"
#include "base/memory.h"
#include "base/path.h"
#include "block-device/file/open-file.h"
#include "cluster/room.h"
#include "dm-mirror/extents.h"

#define BLOCK UINT64_C (4096)
#define MAX_OFFSET (UINT64_C (1) << 62)
#define MAPPED_EXTENTS 512

static_assert (sizeof (struct folder_message) == DM_IO_SECTOR_SIZE);

struct paths {
  char *base; /* or NULL */
  char *folder;
};

static void
clear_paths (const struct paths *p)
{
  g_free (p->base);
  g_free (p->folder);
}

static void
clear_fd (const int *fd)
{
  if (*fd != -1)
    close (*fd);
}

#define AUTO_PATHS __attribute__ ((cleanup (clear_paths))) const struct paths
#define AUTO_FD __attribute__ ((cleanup (clear_fd))) const int

void
folder_message_swap (struct folder_message *m)
{
  struct folder_request *r = &m->request;
  uint64_t *const numbers[] = { &m->serial, &m->error, &r->op, &r->offset, &r->length, &r->unit };

  for (size_t i = 0; i < G_N_ELEMENTS (numbers); i++)
    *numbers[i] = GUINT64_TO_LE (*numbers[i]);
}

static struct paths
paths_of (const char *location)
{
  if (g_str_has_suffix (location, POINTS_FOLDER))
    return (struct paths){ NULL, g_strdup (location) };

  char *base = realpath (location, NULL) ?: g_strdup (location);
  return (struct paths){ base, g_strconcat (base, POINTS_FOLDER, NULL) };
}

static char *
path_of (const struct paths *p, const char *name)
{
  return *name != '\0' ? g_build_filename (p->folder, name, NULL) : g_strdup (p->base ?: "");
}

static int
open_named (const struct paths *p, const char *name, int flags)
{
  g_autofree char *path = path_of (p, name);

  return open (path, flags | O_NOFOLLOW | O_NONBLOCK | O_CLOEXEC, S_IRUSR | S_IWUSR);
}

static int
outcome (int result)
{
  return result == -1 ? errno : 0;
}

/*----------------------------------------------------------------------
 * File systems that go away
 */

/* A name that is not found proves nothing unless this succeeds, both before and after the search.
 */
static int
check_mounted (const struct paths *p)
{
  struct stat st;

  if (p->base != NULL && stat (p->base, &st) == 0)
    return S_ISREG (st.st_mode) ? 0 : EMEDIUMTYPE;
  return outcome (stat (p->folder, &st));
}

/* See struct folder_mount. */
static int
hold_mount (const struct paths *p, struct folder_mount *mount)
{
  const int fd = open (p->folder, O_PATH | O_CLOEXEC);
  uint64_t held = 0;
  struct stat st;

  if (fd == -1 || fstat (fd, &st) == -1) {
    const int err = errno;

    clear_fd (&fd);
    return err;
  }
  if (__atomic_compare_exchange_n (&mount->device, &held, st.st_dev, false, __ATOMIC_RELAXED,
                                   __ATOMIC_RELAXED)) {
    mount->fd = fd;
    return 0;
  }
  close (fd);
  return held == st.st_dev ? 0 : ESTALE;
}

void
folder_mount_release (const struct folder_mount *mount)
{
  if (mount->device != 0)
    close (mount->fd);
}

/*----------------------------------------------------------------------
 * Reading
 */

static int
list (const struct paths *p, char *text, uint64_t length)
{
  struct stat st;

  memset (text, 0, length);
  if (stat (p->folder, &st) == -1)
    return errno == ENOENT && p->base != NULL ? check_mounted (p) : errno;

  DIR *dir = opendir (p->folder);
  uint64_t used = 0;
  if (dir == NULL)
    return errno;
  errno = 0;
  for (const struct dirent *entry; used < length && (entry = readdir (dir)) != NULL;)
    if (entry->d_name[0] != '.')
      used += snprintf (text + used, length - used, "%s\n", entry->d_name);

  const int err = used < length ? errno : EFBIG;
  closedir (dir);
  return err;
}

uint64_t
folder_files_identity (const char *location)
{
  AUTO_PATHS p = paths_of (location);
  struct stat st;

  if (stat (p.folder, &st) == -1)
    return 0;

  const uint64_t numbers[] = { st.st_dev, st.st_ino };
  return XXH3_64bits (numbers, sizeof numbers);
}

static uint64_t
beyond_reserve (const struct statvfs *fs)
{
  return room_for_points (fs->f_blocks * fs->f_frsize, fs->f_bavail * fs->f_frsize);
}

/* btrfs refuses a clone between files whose NOCOW flags differ. */
void
folder_files_match (int fd, int source)
{
  int ours = 0, theirs = 0;

  if (ioctl (source, FS_IOC_GETFLAGS, &theirs) == 0 && ioctl (fd, FS_IOC_GETFLAGS, &ours) == 0 &&
      (ours ^ theirs) & FS_NOCOW_FL)
    ioctl (fd, FS_IOC_SETFLAGS, &(int){ ours ^ FS_NOCOW_FL });
}

static bool
clone_range (int fd, int source, struct folder_range range)
{
  return ioctl (fd, FICLONERANGE,
                &(struct file_clone_range){ source, range.from, range.length, range.to }) == 0;
}

static int
measure_space (const struct paths *p, bool with_reserve, struct folder_space *space)
{
  g_autofree char *directory =
    access (p->folder, F_OK) == 0 ? g_strdup (p->folder) : g_path_get_dirname (p->folder);
  AUTO_FD base = open_named (p, FOLDER_BASE, O_RDONLY);
  AUTO_FD trial = open (directory, O_TMPFILE | O_RDWR | O_CLOEXEC, S_IRUSR | S_IWUSR);
  struct statvfs fs;
  struct stat st;

  if (statvfs (directory, &fs) == -1 || stat (directory, &st) == -1)
    return errno;
  folder_files_match (trial, base);

  const uint64_t bytes = with_reserve ? fs.f_bavail * fs.f_frsize : beyond_reserve (&fs);
  *space = (struct folder_space){ GUINT64_TO_LE (bytes), GUINT64_TO_LE (st.st_dev),
                                  clone_range (trial, base,
                                               (struct folder_range){ .length = fs.f_bsize }) };
  return 0;
}

/* A file system without FIEMAP shares nothing, as far as anybody can tell. */
static int
measure_room (int fd, const struct folder_request *r, uint64_t *room)
{
  g_autofree struct fiemap *map =
    memory_new (sizeof *map + MAPPED_EXTENTS * sizeof *map->fm_extents);
  const uint64_t end = r->offset + MIN (r->unit ?: MAX_OFFSET, MAX_OFFSET);
  uint64_t own = 0;
  struct stat st;

  if (fstat (fd, &st) == -1)
    return errno;
  for (uint64_t at = r->offset; at < end;) {
    *map = (struct fiemap){ at, end - at, r->unit != 0 ? FIEMAP_FLAG_SYNC : 0,
                            .fm_extent_count = MAPPED_EXTENTS };
    if (ioctl (fd, FS_IOC_FIEMAP, map) == -1) {
      own = r->unit == 0 ? (uint64_t)st.st_blocks * DM_IO_SECTOR_SIZE :
                           MIN ((uint64_t)lseek (fd, r->offset, SEEK_HOLE), end) - r->offset;
      break;
    }
    for (const struct fiemap_extent *e = map->fm_extents;
         e < map->fm_extents + map->fm_mapped_extents; e++) {
      const uint64_t begin = MAX (e->fe_logical, at);

      at = MIN (e->fe_logical + e->fe_length, end);
      own += e->fe_flags & FIEMAP_EXTENT_SHARED || at < begin ? 0 : at - begin;
    }
    if (map->fm_mapped_extents < MAPPED_EXTENTS)
      break;
  }
  *room = GUINT64_TO_LE (own);
  return 0;
}

/* An extent that cannot be read gets DIGEST_UNKNOWN. */
static int
take_digests (int fd, const struct folder_request *r, uint64_t *digests)
{
  const uint64_t n = r->length / sizeof *digests;
  struct stat st;

  if (r->unit == 0 || r->unit > EXTENT_MAX_BYTES || n * r->unit > FOLDER_MAX_WORK)
    return EINVAL;
  if (fstat (fd, &st) == -1)
    return errno;
  posix_fadvise (fd, r->offset, n * r->unit, POSIX_FADV_DONTNEED);
  for (uint64_t i = 0, at = r->offset; i < n; i++, at += r->unit) {
    const uint64_t length = MIN (r->unit, MAX ((uint64_t)st.st_size, at) - at);

    digests[i] = DIGEST_UNKNOWN;
    if (length > 0)
      byte_reader_digest (byte_reader_of_file (&fd), length, at, &digests[i]);
  }
  return 0;
}

/* A pin is a shared lock on a byte of the directory above the folder, which may not exist yet. */
static int
lock_pin (const char *location, uint64_t number, int command, int *fd)
{
  AUTO_PATHS p = paths_of (location);
  g_autofree char *directory = g_path_get_dirname (p.folder),
                  *name = g_path_get_basename (p.folder);
  struct flock lock = { command == F_OFD_GETLK ? F_WRLCK : F_RDLCK,
                        .l_start = ((uint64_t)g_str_hash (name) << 30) + number % (1 << 30),
                        .l_len = 1 };

  if (*fd == -1)
    *fd = open (directory, O_RDONLY | O_CLOEXEC);
  if (*fd == -1 || fcntl (*fd, command, &lock) == -1)
    return errno;
  return command == F_OFD_GETLK && lock.l_type != F_UNLCK ? EBUSY : 0;
}

int
folder_files_pin (const char *location, uint64_t number, int *fd)
{
  return lock_pin (location, number, F_OFD_SETLK, fd);
}

static int
test_pin (const char *location, uint64_t number)
{
  int fd = -1;
  const int err = lock_pin (location, number, F_OFD_GETLK, &fd);

  clear_fd (&fd);
  return err;
}

/*----------------------------------------------------------------------
 * Changing
 */

/* Whoever may read the base may read its restore points, and nobody else. */
static int
inherit (int fd, const struct stat *base, bool is_directory)
{
  const mode_t mode = base->st_mode & (fchown (fd, base->st_uid, base->st_gid) == 0 ? 0666 : 0600);

  return fchmod (fd, mode | S_IRUSR | S_IWUSR | (is_directory ? (mode & 0444) >> 2 : 0));
}

/* A folder without a base is never made here: its file system may not be mounted. */
static int
create (const struct paths *p, const struct folder_request *r)
{
  AUTO_FD base = open_named (p, FOLDER_BASE, O_RDONLY);
  struct stat st;
  const bool has_base = base != -1 && fstat (base, &st) == 0;

  if (has_base && mkdir (p->folder, S_IRWXU) == 0) {
    AUTO_FD folder = open_named (p, ".", O_RDONLY);

    if (folder != -1)
      inherit (folder, &st, true);
  }
  else if (has_base && errno != EEXIST)
    return errno;

  AUTO_FD fd = open_named (p, r->name, O_RDWR | O_CREAT | O_TRUNC);
  if (fd == -1)
    return errno;
  if (has_base) {
    inherit (fd, &st, false);
    folder_files_match (fd, base);
  }
  return outcome (ftruncate (fd, r->offset)) ?: -open_file_sync_directory (p->folder);
}

static bool
would_take_reserve (int fd, const struct folder_request *r, uint64_t length)
{
  struct statvfs fs;

  return r->keeps_reserve && fstatvfs (fd, &fs) == 0 && beyond_reserve (&fs) < length;
}

/* Zeroes become holes. */
static int
write_runs (int fd, const char *data, uint64_t length, uint64_t offset)
{
  for (uint64_t begin = 0, end; begin < length; begin = end) {
    const bool is_zero = memory_is_zero (data + begin, MIN (BLOCK, length - begin));

    for (end = begin + BLOCK;
         end < length && memory_is_zero (data + end, MIN (BLOCK, length - end)) == is_zero;)
      end += BLOCK;
    end = MIN (end, length);
    if (is_zero && fallocate (fd, FALLOC_FL_PUNCH_HOLE | FALLOC_FL_KEEP_SIZE, offset + begin,
                              end - begin) == 0)
      continue;

    const ssize_t n = pwrite (fd, data + begin, end - begin, offset + begin);
    if (n <= 0)
      return n == 0 ? ENOSPC : errno;
    end = begin + n;
  }
  return 0;
}

/* Writeback begins at once, so that a sync has little left to do. */
static int
write_sparse (int fd, const struct folder_request *r, const char *data, uint64_t length,
              uint64_t offset)
{
  struct stat st;

  if (would_take_reserve (fd, r, length))
    return ENOSPC;
  if (fstat (fd, &st) == -1 ||
      ((uint64_t)st.st_size < offset + length && ftruncate (fd, offset + length) == -1))
    return errno;

  const int err = write_runs (fd, data, length, offset);
  sync_file_range (fd, offset, length, SYNC_FILE_RANGE_WRITE);
  return err;
}

struct folder_range
folder_range_swap (struct folder_range range)
{
  return (struct folder_range){ GUINT64_TO_LE (range.from), GUINT64_TO_LE (range.to),
                                GUINT64_TO_LE (range.length) };
}

static int
scatter (int fd, const struct folder_request *r, const struct folder_range *ranges)
{
  if (r->unit > r->length / sizeof *ranges)
    return EINVAL;

  const uint64_t bytes = r->length - r->unit * sizeof *ranges;
  int err = would_take_reserve (fd, r, bytes) ? ENOSPC : 0;
  for (uint64_t i = 0, from = 0; i < r->unit && err == 0; i++) {
    const struct folder_range range = folder_range_swap (ranges[i]);

    if (range.from != from || range.length > bytes - from || range.to > MAX_OFFSET)
      return EINVAL;
    err = write_runs (fd, (const char *)(ranges + r->unit) + from, range.length, range.to);
    from += range.length;
  }
  sync_file_range (fd, 0, 0, SYNC_FILE_RANGE_WRITE);
  return err;
}

/* A clone would do this with its source locked against writes.  Returns 0 or an errno. */
static int
write_back (int source, const struct folder_range *ranges, uint64_t n)
{
  int err = 0;

  for (uint64_t i = 0; i < 2 * n && err == 0; i++) {
    const struct folder_range range = folder_range_swap (ranges[i % n]);

    err = outcome (sync_file_range (source, range.from, MIN (range.length, FOLDER_MAX_DATA),
                                    i < n ? SYNC_FILE_RANGE_WRITE : SYNC_FILE_RANGE_WAIT_AFTER));
  }
  return err;
}

static int
copy (const struct paths *p, int fd, const struct folder_request *r,
      const struct folder_range *ranges)
{
  g_autofree char *data = memory_new (FOLDER_MAX_DATA);
  AUTO_FD source = open_named (p, r->other, O_RDONLY);
  uint64_t work = 0;
  int err = 0;

  if (source == -1)
    return errno;
  for (uint64_t i = 0; i < r->length / sizeof *ranges && err == 0; i++) {
    const struct folder_range range = folder_range_swap (ranges[i]);

    if (range.length == 0 || range.length > FOLDER_MAX_DATA || range.to > MAX_OFFSET ||
        (work += range.length) > FOLDER_MAX_WORK)
      err = EINVAL;
    else if (!clone_range (fd, source, range))
      err = byte_reader_read_file (source, data, range.length, range.from) ?:
              write_sparse (fd, r, data, range.length, range.to);
    else if (i == 0)
      err = write_back (source, ranges + 1, r->length / sizeof *ranges - 1);
  }
  return err;
}

static int
change_name (const struct paths *p, const struct folder_request *r)
{
  g_autofree char *path = path_of (p, r->name), *other = path_of (p, r->other);

  if ((r->op == FOLDER_RENAME ? rename (path, other) : unlink (path)) == -1)
    return r->op == FOLDER_REMOVE && errno == ENOENT ? check_mounted (p) : errno;

  const int err = -open_file_sync_directory (path);
  if (r->op == FOLDER_REMOVE && p->base != NULL)
    rmdir (p->folder); /* if that was its last file */
  return err;
}

bool
folder_files_is_snapshot (const char *name)
{
  return g_regex_match_simple ("\\.[0-9a-f]{11,}\\.img(\\.dm[a-z]+)?$", name, G_REGEX_RAW, 0);
}

int
folder_files_remove_all (const char *location,
                         bool (*stays) (const char *path, const void *context), const void *context)
{
  AUTO_PATHS p = paths_of (location);
  struct stat st;

  if (lstat (p.folder, &st) == -1)
    return 0;

  g_autoptr (GDir) dir = g_dir_open (p.folder, 0, NULL);
  for (const char *name; dir != NULL && (name = g_dir_read_name (dir)) != NULL;) {
    g_autofree char *path = path_of (&p, name);

    if (folder_files_is_snapshot (name) && (stays == NULL || !stays (path, context)) &&
        unlink (path) == -1)
      return errno;
  }
  rmdir (p.folder);
  return 0;
}

/*----------------------------------------------------------------------
 * Requests, which may come from the network
 */

static bool
is_name (const char *name, size_t size, bool may_be_base)
{
  return strnlen (name, size) < size && *name != '.' && strchr (name, '/') == NULL &&
         (may_be_base || *name != '\0');
}

static int
run_on_file (const struct paths *p, const struct folder_request *r, void *data)
{
  AUTO_FD fd = open_named (p, r->name, r->op >= FOLDER_CREATE ? O_RDWR : O_RDONLY);

  if (fd == -1)
    return errno;
  switch (r->op) {
  case FOLDER_ROOM:
    return r->length == sizeof (uint64_t) ? measure_room (fd, r, data) : EINVAL;
  case FOLDER_READ:
    return byte_reader_read_file (fd, data, r->length, r->offset);
  case FOLDER_DIGESTS:
    return take_digests (fd, r, data);
  case FOLDER_WRITE:
    return write_sparse (fd, r, data, r->length, r->offset);
  case FOLDER_SCATTER:
    return scatter (fd, r, data);
  case FOLDER_COPY:
    return copy (p, fd, r, data);
  case FOLDER_SYNC:
    return outcome (fsync (fd));
  default:
    return ENOTSUP;
  }
}

int
folder_files_run (const char *location, struct folder_mount *mount, const struct folder_request *r,
                  void *data)
{
  AUTO_PATHS p = paths_of (location);

  if (!is_name (r->name, sizeof r->name, r->op < FOLDER_CREATE) ||
      !is_name (r->other, sizeof r->other, r->op != FOLDER_RENAME) || r->offset > MAX_OFFSET)
    return EINVAL;
  switch (r->op) {
  case FOLDER_LIST:
    return check_mounted (&p) ?: list (&p, data, r->length);
  case FOLDER_SPACE:
    return r->length == sizeof (struct folder_space) ? measure_space (&p, r->offset != 0, data) :
                                                       EINVAL;
  case FOLDER_TEST_PIN:
    return test_pin (location, r->offset);
  case FOLDER_CREATE:
    return create (&p, r) ?: hold_mount (&p, mount);
  case FOLDER_WRITE:
  case FOLDER_SCATTER:
  case FOLDER_COPY:
  case FOLDER_SYNC:
    return hold_mount (&p, mount) ?: run_on_file (&p, r, data) ?: hold_mount (&p, mount);
  case FOLDER_RENAME:
  case FOLDER_REMOVE:
    return check_mounted (&p) ?: change_name (&p, r);
  default:
    return run_on_file (&p, r, data);
  }
}
