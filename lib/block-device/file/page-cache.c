/* dmio
 * Copyright the dmio authors
 * SPDX-License-Identifier: BSD-3-Clause
 */

/* The cache between a file or block device and its medium: whether it is still the one that an
 * earlier process wrote to, and how a read gets past it.  There is no state here.
 */

#include <config.h>

#include <fcntl.h>
#include <inttypes.h>
#include <linux/fs.h>
#include <linux/magic.h>
#include <sys/ioctl.h>
#include <sys/mman.h>
#include <sys/stat.h>
#include <sys/statfs.h>
#include <sys/sysmacros.h>

#include <glib.h>
#include <xxhash.h>

#include "block-device/file/file-bdev.h"

#ifndef STATX_MNT_ID_UNIQUE
#define STATX_MNT_ID_UNIQUE 0x4000U /* Linux 6.8 */
#endif

#define ZFS_SUPER_MAGIC 0x2fc12fc1

enum medium {
  MEDIUM_MEMORY, /* the page cache is all there is */
  MEDIUM_DISK,   /* a disk, right below the page cache */
  MEDIUM_OTHER,  /* a server or a daemon, which has caches of its own; or not known */
};

static enum medium
medium_of (int fd)
{
  struct statfs fs;
  struct stat st;

  if (fstat (fd, &st) == -1)
    return MEDIUM_OTHER;
  if (S_ISBLK (st.st_mode))
    return MEDIUM_DISK;
  if (!S_ISREG (st.st_mode) || fstatfs (fd, &fs) == -1)
    return MEDIUM_OTHER;
  switch ((unsigned long)fs.f_type) {
  case RAMFS_MAGIC:
  case TMPFS_MAGIC:
    return MEDIUM_MEMORY;
  case BTRFS_SUPER_MAGIC:
  case OVERLAYFS_SUPER_MAGIC:
    return MEDIUM_DISK;
  case FUSE_SUPER_MAGIC:
    return MEDIUM_OTHER;
  default:
    return major (st.st_dev) != 0 ? MEDIUM_DISK : MEDIUM_OTHER;
  }
}

bool
fd_is_local (int fd)
{
  return medium_of (fd) != MEDIUM_OTHER;
}

bool
fd_is_in_memory (int fd)
{
  return medium_of (fd) == MEDIUM_MEMORY;
}

bool
fd_has_local_cache (int fd)
{
  struct statfs fs;

  return fd_is_local (fd) || (fstatfs (fd, &fs) == 0 && fs.f_type == ZFS_SUPER_MAGIC);
}

/* A disk gets a new sequence number whenever it is attached, or its medium changes. */
static char *
describe_disk (int fd, const struct statx *stx)
{
  uint64_t sequence;

  if (ioctl (fd, BLKGETDISKSEQ, &sequence) == -1)
    return NULL;
  return g_strdup_printf ("disk %" PRIu64 " %u:%u", sequence, stx->stx_rdev_major,
                          stx->stx_rdev_minor);
}

/* These file systems have a directory in sysfs while they are mounted, whose inode number is not
 * used twice.  Unlike the id of a mount it is the same in every mount namespace, so a service that
 * gets a new one at each start still finds its cache.  Returns that number, or 0.
 */
static uint64_t
file_system_instance (const struct statx *stx)
{
  static const char *const types[] = { "ext4", "xfs", "f2fs" };
  g_autofree char *link =
    g_strdup_printf ("/sys/dev/block/%u:%u", stx->stx_dev_major, stx->stx_dev_minor);
  g_autofree char *target = g_file_read_link (link, NULL);
  g_autofree char *disk = target != NULL ? g_path_get_basename (target) : NULL;

  for (size_t i = 0; disk != NULL && i < G_N_ELEMENTS (types); i++) {
    g_autofree char *directory = g_build_filename ("/sys/fs", types[i], disk, NULL);
    struct stat st;

    if (stat (directory, &st) == 0)
      return st.st_ino;
  }
  return 0;
}

/* The plain id of a mount will not do: the next mount gets it again. */
static char *
describe_file (const struct statx *stx)
{
  const uint64_t instance = file_system_instance (stx);
  const uint32_t birth = stx->stx_mask & STATX_BTIME ? stx->stx_btime.tv_nsec : 0;

  if (instance == 0 && !(stx->stx_mask & STATX_MNT_ID_UNIQUE))
    return NULL;
  return g_strdup_printf ("%s %" PRIu64 " %" PRIu64 " %" PRIu32, instance != 0 ? "sysfs" : "mount",
                          instance != 0 ? instance : (uint64_t)stx->stx_mnt_id,
                          (uint64_t)stx->stx_ino, birth);
}

uint64_t
fd_cache_id (struct block_device *bdev)
{
  const int fd = ((struct file_bdev *)bdev)->fd;
  const unsigned int wanted = STATX_TYPE | STATX_INO | STATX_BTIME | STATX_MNT_ID_UNIQUE;
  g_autofree char *boot = NULL;
  g_autofree char *what = NULL;
  struct statx stx;

  if (medium_of (fd) == MEDIUM_OTHER || statx (fd, "", AT_EMPTY_PATH, wanted, &stx) == -1 ||
      !g_file_get_contents ("/proc/sys/kernel/random/boot_id", &boot, NULL, NULL))
    return 0;
  what = S_ISBLK (stx.stx_mode) ? describe_disk (fd, &stx) : describe_file (&stx);
  if (what == NULL)
    return 0;
  return XXH3_64bits_withSeed (what, strlen (what), XXH3_64bits (boot, strlen (boot))) %
           BDEV_MAX_CACHE_ID +
         1;
}

/* The kernel drops only folios that are all in the range, and these can have this size. */
#define LARGEST_FOLIO (UINT64_C (2) * 1024 * 1024)
/* Pages that are being read ahead cannot be dropped, but a moment later they can. */
#define DROP_ATTEMPTS 3

static void
drop_pages (int fd, uint64_t offset, uint64_t length)
{
  const uint64_t begin = offset - offset % LARGEST_FOLIO;
  const uint64_t end = offset + length + LARGEST_FOLIO - 1;

  posix_fadvise (fd, (off_t)begin, (off_t)(end - end % LARGEST_FOLIO - begin), POSIX_FADV_DONTNEED);
}

/* True if a page of the range is in the page cache, or if that cannot be found out.  The mapping
 * is never touched, so it reads nothing.
 */
static bool
may_be_cached (int fd, uint64_t offset, uint64_t length)
{
  const uint64_t page = sysconf (_SC_PAGESIZE);
  unsigned char resident[1024];
  bool cached = false;

  for (uint64_t at = offset - offset % page; at < offset + length && !cached;
       at += sizeof resident * page) {
    const size_t bytes = MIN (offset + length - at, sizeof resident * page);
    void *map = mmap (NULL, bytes, PROT_READ, MAP_SHARED, fd, (off_t)at);

    if (map == MAP_FAILED)
      return true;
    cached = mincore (map, bytes, resident) == -1;
    for (size_t i = 0; i * page < bytes && !cached; i++)
      cached = resident[i] & 1;
    munmap (map, bytes);
  }
  return cached;
}

/* Pages that are still to be written stay, as do those that a program has mapped. */
bool
fd_uncache (struct block_device *bdev, uint64_t offset, uint64_t length)
{
  const struct file_bdev *f = (struct file_bdev *)bdev;
  const enum medium medium = medium_of (f->fd);

  if (f->direct || medium == MEDIUM_MEMORY)
    return medium != MEDIUM_OTHER;
  for (unsigned int i = 0; i < DROP_ATTEMPTS; i++) {
    drop_pages (f->fd, offset, length);
    if (medium == MEDIUM_OTHER)
      return false;
    if (!may_be_cached (f->fd, offset, length))
      return true;
  }
  return false;
}
