/* dmio
 * Copyright the dmio authors
 * SPDX-License-Identifier: BSD-3-Clause
 */

/* See sim-names.h.  The linker sends the calls of the library here (--wrap).  No fiber reaches a
 * real file; calls from outside of a fiber, as by a profiler, do.
 */

#include <config.h>

#include <errno.h>
#include <fcntl.h>
#include <linux/magic.h>
#include <stdarg.h>
#include <stdio.h>
#include <string.h>
#include <sys/stat.h>
#include <sys/vfs.h>
#include <unistd.h>

#include <glib.h>

#include "block-device/file/open-file.h"
#include "sim-names.h"

#define SECTOR DM_IO_SECTOR_SIZE
#define MAX_ENTRIES SIM_MAX_DEVICES
/* The descriptors of entries[i], and of sim_devices[i], are these plus i. */
#define FIRST_FD 10000
#define FIRST_DEVICE_FD (FIRST_FD + MAX_ENTRIES)

/* What has a name; all zero: nothing. */
struct node {
  enum { NOTHING, DEVICE, LINK, TEXT } type;
  char *text; /* the target of a link, or the contents of a small file */
  size_t length;
  struct sim_device *dev;
};

struct entry {
  char path[SIM_MAX_NAME];
  struct sim_device *dev;  /* whose path this is for good, or NULL */
  struct sim_device *disk; /* with which it is present, and fails; or NULL */
  struct node now, stable;
  size_t position; /* of the one reader of a small file */
};

static struct entry entries[MAX_ENTRIES];
static unsigned int num_entries;
static uint64_t last_inode;

struct sim_device *(*sim_names_new_file) (const char *path);
const char *sim_names_off_limits, *sim_names_why;

static int
failure (int error)
{
  errno = error;
  return -1;
}

static struct entry *
find (const char *path)
{
  for (struct entry *e = entries; e < entries + num_entries; e++)
    if (strcmp (e->path, path) == 0)
      return e;
  return NULL;
}

static bool
same_directory (const char *a, const char *b)
{
  const char *slash = strrchr (a, '/');

  return slash != NULL && strncmp (a, b, slash + 1 - a) == 0;
}

/* The copy of the log in the directory of PATH, or NULL. */
static struct sim_device *
copy_near (const char *path)
{
  for (struct entry *e = entries; e < entries + num_entries; e++)
    if (e->dev != NULL && e->dev->kind == SIM_COPY && same_directory (e->path, path))
      return e->dev;
  return NULL;
}

static struct entry *
append (const char *path, struct sim_device *dev, struct sim_device *disk)
{
  if (num_entries == MAX_ENTRIES || strlen (path) >= SIM_MAX_NAME)
    sim_fail ("no room for the name %s", path);
  struct entry *e = &entries[num_entries++];

  *e = (struct entry){ .dev = dev, .disk = disk };
  g_strlcpy (e->path, path, sizeof e->path);
  return e;
}

static void
set_node (struct entry *e, struct node node)
{
  if (e->now.type == DEVICE)
    e->now.dev->exists = false;
  e->now = node;
  if (node.type == DEVICE) {
    node.dev->exists = true;
    memcpy (node.dev->name, e->path, sizeof e->path);
  }
  if (e->dev != NULL) {
    e->dev->changed = ~UINT64_C (0);
    e->dev->is_decoded = false;
  }
}

static bool
is_present (const struct entry *e)
{
  return e->disk == NULL || e->disk->present;
}

/* A directory is there as long as something is in it.  LENGTH: of its path, within PATH. */
static bool
is_directory (const char *path, size_t length)
{
  length -= length > 0 && path[length - 1] == '/';
  for (const struct entry *e = entries; e < entries + num_entries; e++)
    if (e->now.type != NOTHING && is_present (e) && strncmp (e->path, path, length) == 0 &&
        e->path[length] == '/')
      return path[0] == '/';
  return false;
}

/* What is at PATH, or NULL with errno. */
static struct entry *
look_up (const char *path, bool follow)
{
  struct entry *e = find (path);

  for (unsigned int links = 0; e != NULL && is_present (e) && e->now.type != NOTHING; links++) {
    if (e->now.type != LINK || !follow)
      return e;
    if (links == MAX_ENTRIES) {
      errno = ELOOP;
      return NULL;
    }
    e = find (e->now.text);
  }
  errno = ENOENT;
  return NULL;
}

/* The entry for PATH if its directory can be changed now, or NULL with errno. */
static struct entry *
prepare_change (const char *path)
{
  sim_yield ();
  struct entry *e = find (path);

  if (e == NULL && copy_near (path) != NULL)
    e = append (path, NULL, copy_near (path));
  if (e == NULL && sim_names_new_file != NULL)
    e = append (path, NULL, NULL);
  if (e == NULL ||
      !(e->disk != NULL ? e->disk->present : is_directory (path, strrchr (path, '/') - path))) {
    errno = ENOENT;
    return NULL;
  }
  if (e->disk != NULL &&
      (e->disk->dead || e->disk->bdev.offline || e->disk->failing & SIM_FAIL_WRITE)) {
    errno = EIO;
    return NULL;
  }
  return e;
}

/* By the library. */
static void
change (struct entry *e, struct node node)
{
  const struct sim_device *dev = e->dev != NULL ? e->dev : e->now.dev;

  if (dev != NULL && dev->kind == SIM_LEG)
    sim_fail ("the name of leg %s is changed", e->path);
  if (dev != NULL)
    sim_check_limits (dev, "removed");
  if (sim_names_off_limits != NULL && g_str_has_prefix (e->path, sim_names_off_limits))
    sim_fail ("%s: the name %s is changed", sim_names_why, e->path);
  set_node (e, node);
}

static struct node
node_of (struct sim_device *dev)
{
  return (struct node){ .type = dev != NULL ? DEVICE : NOTHING, .dev = dev };
}

static void
sync_directory (const char *path)
{
  for (struct entry *e = entries; e < entries + num_entries; e++)
    if (same_directory (path, e->path))
      e->stable = e->now;
}

/*----------------------------------------------------------------------
 * For the simulator
 */

void
sim_names_clear (void)
{
  num_entries = 0;
  last_inode = 0;
}

void
sim_names_add (struct sim_device *dev, bool beside, bool exists)
{
  static const char *const suffixes[] = {
    [SIM_LEG] = "", [SIM_COPY] = ".dmlog", [SIM_SUMS] = ".dmsum"
  };
  const bool on_disk = beside || dev->kind == SIM_LEG;

  if (dev->remote)
    snprintf (dev->name, sizeof dev->name, "nbd://%s%u/", on_disk ? "disk" : "log", dev->number);
  else
    snprintf (dev->name, sizeof dev->name, on_disk ? "/sim/disk%u/leg%s" : "/sim/log%u/copy%s",
              dev->number, suffixes[dev->kind]);
  snprintf (dev->spec, sizeof dev->spec, dev->start != 0 ? "%s,sector=%u" : "%s", dev->name,
            dev->start);
  struct entry *e = append (dev->name, dev, dev->kind == SIM_SUMS ? copy_near (dev->name) : dev);

  sim_names_renew (dev);
  set_node (e, node_of (exists ? dev : NULL));
  e->stable = e->now;
}

static void
put (const char *path, struct node node)
{
  struct entry *e = find (path);

  if (e == NULL && node.type == NOTHING)
    return;
  if (e == NULL)
    e = append (path, NULL, NULL);
  set_node (e, node);
  e->stable = node;
}

void
sim_names_put (const char *path, struct sim_device *dev)
{
  put (path, node_of (dev));
}

void
sim_names_move (const char *old, const char *new)
{
  const struct entry *e = find (old);
  const struct node node = e != NULL ? e->now : node_of (NULL);

  put (old, node_of (NULL));
  put (new, node);
}

struct sim_device *
sim_names_resolve (const char *name)
{
  const struct entry *e = look_up (name, true);

  return e != NULL && e->now.type == DEVICE ? e->now.dev : NULL;
}

bool
sim_names_is_link (const struct sim_device *copy)
{
  return find (copy->name)->now.type == LINK;
}

void
sim_names_delete (struct sim_device *dev)
{
  sim_names_put (dev->name, NULL);
}

void
sim_names_renew (struct sim_device *dev)
{
  dev->inode = ++last_inode;
}

unsigned int
sim_names_count (void)
{
  unsigned int n = 0;

  for (const struct entry *e = entries; e < entries + num_entries; e++)
    n += e->now.type != NOTHING;
  return n;
}

void
sim_names_power_cut (void)
{
  for (struct entry *e = entries; e < entries + num_entries; e++) {
    if (e->now.type == e->stable.type && e->now.text == e->stable.text &&
        e->now.dev == e->stable.dev)
      continue;
    if (sim_chance (&sim_media, 50)) {
      sim_trace ("%s: the change of the name is lost", e->path);
      sim_count (SIM_NAME_UNDONE);
      set_node (e, e->stable);
    }
    e->stable = e->now;
  }
}

int
sim_names_descriptor (const struct sim_device *dev)
{
  return FIRST_DEVICE_FD + (int)dev->index;
}

/*----------------------------------------------------------------------
 * Instead of open-file.c
 */

static bool
has_data_from (struct sim_device *dev, uint64_t offset)
{
  unsigned char sector[SECTOR];

  for (; offset < sim_device_size (dev); offset += SECTOR) {
    sim_read_sectors (dev, offset / SECTOR, 1, sector);
    if (!memory_is_zero (sector, SECTOR))
      return true;
  }
  return false;
}

static int
resize (struct sim_device *dev, uint64_t size)
{
  if (dev == NULL)
    sim_fail ("a small file is truncated");
  if (size % SECTOR != 0 || has_data_from (dev, size) || size / SECTOR > dev->sectors)
    sim_fail ("%s is to get a size of %lu bytes", dev->name, (unsigned long)size);
  sim_check_limits (dev, "resized");
  dev->room = dev->sectors - size / SECTOR;
  return 0;
}

int
open_file_create (const char *path, uint64_t size, const struct stat *like)
{
  struct entry *e = prepare_change (path);

  if (e == NULL)
    return -errno;
  if (e->now.type != NOTHING)
    return -EEXIST;
  struct sim_device *dev = sim_names_new_file != NULL ? sim_names_new_file (path) : e->dev;

  if (dev == NULL || dev->is_open)
    sim_fail ("%s is created, which is no sidecar, or is still open", path);
  sim_trace ("%s: created", path);
  sim_io_abort (dev, EIO); /* what was left behind on the old file cannot reach this one */
  sim_device_blank (dev);
  dev->room = dev->sectors;
  sim_names_renew (dev);
  change (e, node_of (dev));
  resize (dev, size);
  sync_directory (path);
  sim_yield ();
  return 0;
}

int
open_file_sync_directory (const char *path)
{
  if (prepare_change (path) == NULL)
    return -errno;
  sync_directory (path);
  return 0;
}

/*----------------------------------------------------------------------
 * Calls that look
 */

#define WRAP(name) extern __typeof__ (name) __wrap_##name, __real_##name

WRAP (access);
WRAP (close);
WRAP (fstat);
WRAP (fstatfs);
WRAP (ftruncate);
WRAP (g_file_read_link);
WRAP (g_file_set_contents_full);
WRAP (g_file_test);
WRAP (lstat);
WRAP (open);
WRAP (pread);
WRAP (read);
WRAP (realpath);
WRAP (rename);
WRAP (stat);
WRAP (statx);
WRAP (symlink);
WRAP (truncate);
WRAP (unlink);

static struct entry *
entry_of (int fd)
{
  if (fd < FIRST_FD || fd >= FIRST_FD + (int)num_entries)
    sim_fail ("descriptor %d is not open", fd);
  return &entries[fd - FIRST_FD];
}

/* NULL: it is that of a small file. */
static struct sim_device *
device_of (int fd)
{
  const unsigned int i = fd - FIRST_DEVICE_FD;

  return i < sim_num_devices ? sim_devices[i] : NULL;
}

static struct timespec
time_of (uint64_t nsec)
{
  return (struct timespec){ .tv_sec = nsec / 1000000000, .tv_nsec = nsec % 1000000000 };
}

static int
describe_device (const struct sim_device *dev, struct stat *st)
{
  *st = (struct stat){
    .st_mode = S_IFREG | 0600,
    .st_dev = dev->file_system,
    .st_ino = dev->inode,
    .st_nlink = dev->exists,
    .st_size = sim_device_size (dev),
    .st_blocks = !memory_is_zero (dev->flags, dev->sectors) || dev->kind != SIM_LEG,
    .st_mtim = time_of (dev->mtime),
    .st_ctim = time_of (MAX (dev->mtime, dev->ctime)),
  };
  return 0;
}

static int
describe (const struct entry *e, struct stat *st)
{
  if (e->now.type == DEVICE)
    return describe_device (e->now.dev, st);
  *st = (struct stat){
    .st_mode = e->now.type == LINK ? S_IFLNK | 0777 : S_IFREG | 0600,
    .st_ino = FIRST_FD + (e - entries),
    .st_nlink = e->now.type != NOTHING,
    .st_size = e->now.length,
  };
  return 0;
}

/* A URI is no path. */
static struct entry *
look_up_file (const char *path, bool follow)
{
  return look_up (path[0] == '/' ? path : "", follow);
}

static int
describe_path (const char *path, bool follow, struct stat *st)
{
  const struct entry *e = look_up_file (path, follow);

  if (e != NULL)
    return describe (e, st);
  *st = (struct stat){ .st_mode = S_IFDIR | 0700, .st_ino = g_str_hash (path), .st_nlink = 2 };
  return is_directory (path, strlen (path)) ? 0 : -1;
}

int
__wrap_stat (const char *path, struct stat *st)
{
  return describe_path (path, true, st);
}

int
__wrap_lstat (const char *path, struct stat *st)
{
  return describe_path (path, false, st);
}

int
__wrap_fstat (int fd, struct stat *st)
{
  return device_of (fd) != NULL ? describe_device (device_of (fd), st) :
                                  describe (entry_of (fd), st);
}

int
__wrap_statx (int fd, const char *path, int flags, unsigned int mask, struct statx *st)
{
  struct stat old;

  if ((path[0] != '\0' ? __wrap_stat (path, &old) : __wrap_fstat (fd, &old)) == -1)
    return -1;
  *st = (struct statx){
    .stx_mask = mask, .stx_mode = old.st_mode, .stx_ino = old.st_ino, .stx_btime.tv_sec = old.st_ino
  };
  return 0;
}

int
__wrap_fstatfs (int fd, struct statfs *st)
{
  const struct sim_device *dev = device_of (fd) != NULL ? device_of (fd) : entry_of (fd)->now.dev;

  *st = (struct statfs){ .f_type = EXT4_SUPER_MAGIC };
  if (dev != NULL)
    memcpy (&st->f_fsid, &dev->file_system_uuid, sizeof dev->file_system_uuid);
  return 0;
}

int
__wrap_access (const char *path, int mode)
{
  if (sim_self () == NULL)
    return __real_access (path, mode);
  return describe_path (path, true, &(struct stat){ 0 });
}

gboolean
__wrap_g_file_test (const char *path, GFileTest test)
{
  struct stat st;

  return describe_path (path, true, &st) == 0 &&
         test & (G_FILE_TEST_EXISTS |
                 (S_ISDIR (st.st_mode) ? G_FILE_TEST_IS_DIR : G_FILE_TEST_IS_REGULAR));
}

char *
__wrap_g_file_read_link (const char *path, GError **error)
{
  const struct entry *e = look_up_file (path, false);

  return e != NULL && e->now.type == LINK ? g_strdup (e->now.text) : NULL;
}

/* Directories have no entries, but no links either: callers take them as they are. */
char *
__wrap_realpath (const char *path, char *resolved) /* NOLINT(readability-non-const-parameter) */
{
  const struct entry *e = look_up_file (path, true);

  g_assert (resolved == NULL);
  return e != NULL ? g_strdup (e->path) : NULL;
}

int
__wrap_open (const char *path, int flags, ...)
{
  if (sim_self () == NULL)
    return __real_open (path, flags, 0666);
  struct entry *e = look_up_file (path, true);

  if ((flags & O_ACCMODE) != O_RDONLY)
    sim_fail ("%s is opened for writing, and not as a device", path);
  if (e == NULL)
    return -1;
  e->position = 0;
  return e->now.type == DEVICE ? sim_names_descriptor (e->now.dev) : FIRST_FD + (int)(e - entries);
}

int
__wrap_close (int fd)
{
  return fd >= FIRST_FD ? 0 : __real_close (fd);
}

ssize_t
__wrap_read (int fd, void *data, size_t size)
{
  if (sim_self () == NULL)
    return __real_read (fd, data, size);
  struct entry *e = entry_of (fd);

  size = MIN (size, e->now.length - e->position);
  if (size > 0)
    memcpy (data, e->now.text + e->position, size);
  e->position += size;
  return size;
}

/* What read becomes with _FORTIFY_SOURCE. */
extern ssize_t __wrap___read_chk (int fd, void *data, size_t size, size_t room);

ssize_t
__wrap___read_chk (int fd, void *data, size_t size, size_t room)
{
  g_assert (size <= room);
  return __wrap_read (fd, data, size);
}

/* At most to the end of the sector. */
ssize_t
__wrap_pread (int fd, void *data, size_t size, off_t offset)
{
  struct sim_device *dev = device_of (fd);
  unsigned char sector[SECTOR] = { 0 };

  if ((uint64_t)offset >= sim_device_size (dev))
    return 0;
  size = MIN (size, (size_t)(SECTOR - offset % SECTOR));
  sim_read_sectors (dev, offset / SECTOR, 1, sector);
  memcpy (data, sector + offset % SECTOR, size);
  return size;
}

/*----------------------------------------------------------------------
 * Calls that change
 */

int
__wrap_truncate (const char *path, off_t size)
{
  struct entry *e = look_up_file (path, true);

  return e != NULL ? resize (e->now.dev, size) : -1;
}

int
__wrap_ftruncate (int fd, off_t size)
{
  return resize (device_of (fd), size);
}

int
__wrap_unlink (const char *path)
{
  struct entry *e = prepare_change (path);

  if (e == NULL)
    return -1;
  if (e->now.type == NOTHING)
    return failure (ENOENT);
  sim_trace ("%s: unlinked", path);
  change (e, node_of (NULL));
  return 0;
}

int
__wrap_symlink (const char *target, const char *path)
{
  struct entry *e = prepare_change (path);

  if (e == NULL)
    return -1;
  if (e->now.type != NOTHING)
    return failure (EEXIST);
  sim_trace ("%s: is a link to %s", path, target);
  change (e, (struct node){ .type = LINK, .text = g_strdup (target), .length = strlen (target) });
  return 0;
}

int
__wrap_rename (const char *old, const char *new)
{
  struct entry *to = prepare_change (new), *from = to != NULL ? look_up_file (old, false) : NULL;

  if (from == NULL)
    return -1;
  const struct node node = from->now;

  if (node.type == DEVICE && from->dev != NULL)
    sim_fail ("%s is renamed: devices keep their paths here", old);
  sim_trace ("%s: renamed to %s", old, new);
  change (from, node_of (NULL));
  change (to, node);
  return 0;
}

gboolean
__wrap_g_file_set_contents_full (const char *path, const char *contents, gssize length,
                                 GFileSetContentsFlags flags, int mode, GError **error)
{
  struct entry *e = prepare_change (path);
  const size_t size = length < 0 ? strlen (contents) : (size_t)length;

  if (e == NULL) {
    g_set_error_literal (error, G_FILE_ERROR, g_file_error_from_errno (errno), g_strerror (errno));
    return FALSE;
  }
  if (e->dev != NULL || e->now.type == DEVICE)
    sim_fail ("%s is overwritten with a small file", path);
  change (e, (struct node){ TEXT, memcpy (g_malloc (size + 1), contents, size), size, NULL });
  if (flags & G_FILE_SET_CONTENTS_DURABLE)
    sync_directory (path);
  return TRUE;
}
