/* dmio
 * Copyright the dmio authors
 * SPDX-License-Identifier: BSD-3-Clause
 */

/* The cache of a leg: its id, how the log records that, and reads that have to get past it. */

#include <config.h>

#include <fcntl.h>
#include <linux/magic.h>
#include <sys/mman.h>
#include <sys/statfs.h>

#include "log-fixture.h"
#include "loop-device.h"
#include "test-files.h"

#define PAGE DM_IO_PAGE_SIZE

static uint64_t
id_of (const char *path, unsigned int flags)
{
  struct block_device *bdev = open_ok (path, flags);
  const uint64_t id = bdev_cache_id (bdev);

  dm_bdev_close (bdev);
  g_assert_cmpuint (id, <=, BDEV_MAX_CACHE_ID);
  return id;
}

static bool
is_on_ext4_or_xfs (const char *path)
{
  struct statfs fs;

  g_assert_cmpint (statfs (path, &fs), ==, 0);
  if (fs.f_type == EXT4_SUPER_MAGIC || fs.f_type == XFS_SUPER_MAGIC)
    return true;
  g_test_skip ("TMPDIR is on neither ext4 nor XFS");
  return false;
}

static void
test_id_of_file (struct files *f, gconstpointer unused)
{
  uint64_t id;
  struct block_device *bdev;

  if (!is_on_ext4_or_xfs (f->dir))
    return;
  id = id_of (f->path[0], 0);
  g_assert_cmpuint (id, !=, 0);
  g_assert_cmpuint (id_of (f->path[0], 0), ==, id);
  g_assert_cmpint (g_rename (f->path[1], f->path[0]), ==, 0);
  g_assert_cmpuint (id_of (f->path[0], 0), !=, id);

  bdev = open_ok (f->path[0], 0);
  g_assert_cmpint (bdev_release (bdev), ==, 0);
  g_assert_cmpuint (bdev_cache_id (bdev), ==, 0);
  g_assert_false (bdev_uncache (bdev, 0, PAGE));
  dm_bdev_close (bdev);
}

static void
test_id_of_disk (struct files *f, gconstpointer unused)
{
  struct loop_device loop;
  uint64_t id;

  if (!loop_attach (&loop, f->path[0], SECTOR)) {
    g_test_skip ("no loop device can be had");
    return;
  }
  id = id_of (loop.path, 0);
  g_assert_cmpuint (id, !=, 0);
  g_assert_cmpuint (id_of (loop.path, DM_BDEV_DIRECT), ==, id);
  loop_detach (&loop);
  g_assert_true (loop_attach (&loop, f->path[0], SECTOR));
  g_assert_cmpuint (id_of (loop.path, 0), !=, id);
  loop_detach (&loop);
}

static unsigned char
first_byte (struct block_device *bdev, uint64_t offset)
{
  struct io_region where = { bdev, offset / SECTOR, PAGE / SECTOR };
  struct page page;

  g_assert_cmpint (dm_io_sync_vm (1, &where, DM_IO_READ, &page, NULL), ==, 0);
  return *(unsigned char *)&page;
}

/* The medium of a loop device is its file, which can be changed behind its cache. */
static void
test_uncache_disk (struct files *f, gconstpointer unused)
{
  const unsigned char changed = ~f->data[PAGE];
  struct block_device *bdev;
  struct loop_device loop;
  int fd;

  if (!loop_attach (&loop, f->path[0], SECTOR)) {
    g_test_skip ("no loop device can be had");
    return;
  }
  bdev = open_ok (loop.path, 0);
  g_assert_cmpuint (first_byte (bdev, PAGE), ==, f->data[PAGE]);
  fd = open (f->path[0], O_WRONLY);
  g_assert_cmpint (pwrite (fd, &changed, 1, PAGE), ==, 1);
  close (fd);
  g_assert_true (bdev_uncache (bdev, PAGE, PAGE));
  g_assert_cmpuint (first_byte (bdev, PAGE), ==, changed);
  dm_bdev_close (bdev);
  loop_detach (&loop);
}

/* A page that a program has mapped cannot be dropped. */
static void
test_uncache_file (struct files *f, gconstpointer unused)
{
  struct block_device *bdev;
  const volatile unsigned char *map;
  int fd;

  if (!is_on_ext4_or_xfs (f->dir))
    return;
  bdev = open_ok (f->path[0], 0);
  g_assert_cmpint (bdev_flush (bdev), ==, 0);
  fd = open (f->path[0], O_RDONLY);
  map = mmap (NULL, SIZE, PROT_READ, MAP_SHARED, fd, 0);
  g_assert_true (map != MAP_FAILED);
  g_assert_cmpuint (map[PAGE], ==, f->data[PAGE]);
  g_assert_false (bdev_uncache (bdev, PAGE, PAGE));
  munmap ((void *)map, SIZE);
  g_assert_true (bdev_uncache (bdev, PAGE, PAGE));
  close (fd);
  dm_bdev_close (bdev);
}

static void
test_uncache_memory (void)
{
  const int fd = memfd_create ("leg", 0);
  g_autofree char *path = g_strdup_printf ("/proc/self/fd/%d", fd);
  struct block_device *bdev;

  g_assert_cmpint (fallocate (fd, 0, 0, SIZE), ==, 0);
  g_assert_cmpint (write (fd, "x", 1), ==, 1);
  bdev = open_ok (path, 0);
  g_assert_true (bdev_uncache (bdev, 0, PAGE));
  dm_bdev_close (bdev);
  close (fd);
}

static uint64_t
recorded_id (struct dm_log *log, unsigned int leg)
{
  struct dm_log_leg info;

  dm_log_get_leg (log, leg, &info);
  return info.cache;
}

static void
test_recorded (void)
{
  struct logs f;

  logs_make (&f, 2);
  g_assert_cmpuint (recorded_id (f.log, 1), ==, 0);
  dm_log_set_cache (f.log, 1, BDEV_MAX_CACHE_ID);
  g_assert_cmpint (dm_log_commit (f.log), ==, 0);
  logs_clear_traces (&f);
  dm_log_set_cache (f.log, 1, BDEV_MAX_CACHE_ID);
  g_assert_cmpint (dm_log_commit (f.log), ==, 0);
  logs_assert_trace (&f, "");

  logs_load (&f, 3);
  g_assert_cmpuint (recorded_id (f.log, 0), ==, 0);
  g_assert_cmpuint (recorded_id (f.log, 1), ==, BDEV_MAX_CACHE_ID);
  dm_log_set_cache (f.log, 0, 7);
  dm_log_set_cache (f.log, 1, (uint64_t)BDEV_MAX_CACHE_ID + 2);
  g_assert_cmpint (dm_log_start (f.log, 0, 0), ==, 0);
  logs_load (&f, 3);
  g_assert_cmpuint (recorded_id (f.log, 0), ==, 7);
  g_assert_cmpuint (recorded_id (f.log, 1), ==, 0);
  logs_close (&f);
}

int
main (int argc, char *argv[])
{
  test_init (&argc, &argv);
  log_lines_keep ();
  add_files_test ("/cache/id/file", test_id_of_file);
  add_files_test ("/cache/id/disk", test_id_of_disk);
  g_test_add_func ("/cache/id/recorded", test_recorded);
  add_files_test ("/cache/uncache/disk", test_uncache_disk);
  add_files_test ("/cache/uncache/file", test_uncache_file);
  g_test_add_func ("/cache/uncache/memory", test_uncache_memory);
  return g_test_run ();
}
