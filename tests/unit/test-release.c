/* dmio
 * Copyright the dmio authors
 * SPDX-License-Identifier: BSD-3-Clause
 */

/* Files and block devices that are closed for a while (bdev_release): nothing holds them any more,
 * and what others do to them meanwhile is noticed.  See also kinds-release.c.
 */

#include <config.h>

#include <dirent.h>
#include <fcntl.h>
#include <linux/fs.h>
#include <sys/ioctl.h>

#include "base/clock.h"
#include "block-device/block-device.h"
#include "loop-device.h"
#include "test-files.h"

/* How many descriptors of this process lead there. */
static unsigned int
count_open (const char *path)
{
  DIR *dir = opendir ("/proc/self/fd");
  char target[PATH_MAX];
  struct dirent *entry;
  unsigned int n = 0;
  ssize_t length;

  g_assert_nonnull (dir);
  while ((entry = readdir (dir)) != NULL) {
    length = readlinkat (dirfd (dir), entry->d_name, target, sizeof target);
    n += length == (ssize_t) strlen (path) && strncmp (target, path, length) == 0;
  }
  closedir (dir);
  return n;
}

static void
reopen_refused (struct block_device *bdev, int expected, const char *says)
{
  char *error = NULL;

  g_assert_cmpint (bdev_reopen (bdev, &error), ==, -expected);
  if (error == NULL || strstr (error, says) == NULL)
    g_error ("message does not say '%s': %s", says, error);
  free (error);
  g_assert_true (bdev_is_released (bdev));
  g_assert_cmpint (bdev_revive (bdev), ==, -EAGAIN);
}

static void
reopen_ok (struct block_device *bdev)
{
  char *error = NULL;

  if (bdev_reopen (bdev, &error) < 0)
    g_error ("%s", error);
  g_assert_cmpint (bdev_revive (bdev), ==, 0);
  g_assert_false (bdev->failed);
}

static void
write_all (struct files *f, struct block_device *bdev)
{
  const struct io_region where = { .bdev = bdev, .count = SECTORS };

  run_ok (f->data, DM_IO_WRITE, DM_IO_FUA, 1, &where, false);
}

/* Another may have the file; then it cannot be opened again, until that one closes it. */
static void
test_release_file (struct files *f, gconstpointer unused)
{
  struct block_device *bdev = open_ok (f->path[0], 0), *other;

  write_all (f, bdev);
  g_assert_cmpuint (count_open (f->path[0]), ==, 2);
  g_assert_cmpint (bdev_release (bdev), ==, 0);
  g_assert_cmpuint (count_open (f->path[0]), ==, 0);
  other = open_ok (f->path[0], 0);
  reopen_refused (bdev, EBUSY, "is open already");
  dm_bdev_close (other);
  reopen_ok (bdev);
  open_refused (f->path[0], 0, EBUSY, "already open");
  dm_bdev_close (bdev);
  g_assert_cmpuint (count_open (f->path[0]), ==, 0);
  dm_bdev_close (open_ok (f->path[0], 0));
}

/* An open file description of its own, as another process has, with qemu's way to lock. */
static void
test_release_locked (struct files *f, gconstpointer unused)
{
  struct block_device *bdev = open_ok (f->path[0], 0);
  struct flock lock = {
    .l_type = F_RDLCK, .l_whence = SEEK_SET, .l_start = 201, .l_len = 1,
  };
  int fd = open (f->path[0], O_RDWR | O_CLOEXEC);

  g_assert_cmpint (fcntl (fd, F_OFD_SETLK, &lock), ==, -1);
  g_assert_cmpint (bdev_release (bdev), ==, 0);
  g_assert_cmpint (fcntl (fd, F_OFD_SETLK, &lock), ==, 0);
  reopen_refused (bdev, EBUSY, "is locked");
  close (fd);
  reopen_ok (bdev);
  dm_bdev_close (bdev);
}

/* It shows if anybody has changed it; if nobody has, also that. */
static void
test_release_changed (struct files *f, gconstpointer unused)
{
  g_autofree char *other = path_in (f, "other");
  struct block_device *bdev = open_ok (f->path[0], 0);
  struct bdev_stamp stamp;
  uint64_t date;
  unsigned int how;
  struct stat st;
  int fd;

  for (how = 0; how < 4; how++) {
    write_all (f, bdev);
    g_assert_cmpint (bdev_stamp (bdev, &stamp), ==, 0);
    clock_await_tick ();
    date = clock_date ();
    st = stat_of (f->path[0]);
    g_assert_cmpint (bdev_release (bdev), ==, 0);
    g_assert_true (bdev_touched (bdev, date)); /* nobody knows */
    fd = open (f->path[0], O_RDWR | O_CLOEXEC);
    if (how == 1)
      g_assert_cmpint (pwrite (fd, "x", 1, 0), ==, 1);
    if (how == 2) {             /* an old copy */
      g_assert_true (g_file_set_contents (other, (char *) f->data, SIZE, NULL));
      g_assert_cmpint (rename (other, f->path[0]), ==, 0);
      close (fd);
      fd = open (f->path[0], O_RDWR | O_CLOEXEC);
    }
    if (how == 3)
      g_assert_cmpint (pwrite (fd, "x", 1, 0), ==, 1);
    if (how >= 2)
      g_assert_cmpint (futimens (fd, (struct timespec[]) { st.st_atim, st.st_mtim }), ==, 0);
    close (fd);
    reopen_ok (bdev);
    /* Whatever its times say. */
    g_assert_cmpint (bdev_touched (bdev, how == 0 ? date : clock_date ()), ==, how != 0);
  }
  dm_bdev_close (bdev);
}

/* What is not like it is refused, and left as it is. */
static void
test_release_unlike (struct files *f, gconstpointer unused)
{
  struct block_device *bdev = open_ok (f->path[0], 0);

  g_assert_cmpint (bdev_release (bdev), ==, 0);
  g_assert_cmpint (truncate (f->path[0], SIZE / 2), ==, 0);
  reopen_refused (bdev, EINVAL, "of 65536 bytes; it needs 131072");
  g_assert_cmpint (unlink (f->path[0]), ==, 0);
  reopen_refused (bdev, ENOENT, "No such file");
  g_assert_cmpint (mkdir (f->path[0], 0700), ==, 0);
  reopen_refused (bdev, EINVAL, "no longer what it was: a regular file");
  g_assert_cmpint (rmdir (f->path[0]), ==, 0);
  g_assert_true (g_file_set_contents (f->path[0], (char *) f->data, SIZE, NULL));
  reopen_ok (bdev);
  write_all (f, bdev);
  dm_bdev_close (bdev);
}

/* One that has become larger is used, with its old size until bdev_grown. */
static void
test_release_larger (struct files *f, gconstpointer unused)
{
  struct block_device *bdev = open_ok (f->path[0], 0);

  g_assert_cmpint (bdev_release (bdev), ==, 0);
  g_assert_cmpint (truncate (f->path[0], 2 * SIZE), ==, 0);
  reopen_ok (bdev);
  g_assert_true (bdev_touched (bdev, clock_date ()));
  g_assert_cmpuint (bdev_size (bdev), ==, SIZE);
  bdev_grown (bdev);
  g_assert_cmpuint (bdev_size (bdev), ==, 2 * SIZE);
  dm_bdev_close (bdev);
}

static void
test_release_remade (struct files *f, gconstpointer unused)
{
  struct block_device *bdev = open_ok (f->path[0], BDEV_REMAKE);
  g_autofree unsigned char *zeroes = g_malloc0 (SIZE);

  g_assert_cmpint (chmod (f->path[0], 0640), ==, 0);
  g_assert_cmpint (bdev_release (bdev), ==, 0);
  g_assert_cmpint (unlink (f->path[0]), ==, 0);
  g_assert_cmpint (bdev_revive (bdev), ==, -EAGAIN);
  g_assert_cmpint (access (f->path[0], F_OK), ==, -1);
  reopen_ok (bdev);
  assert_contents (f->path[0], zeroes, SIZE);
  g_assert_cmpuint (stat_of (f->path[0]).st_mode & 07777, ==, 0640);
  dm_bdev_close (bdev);
}

/* A file stays open as long as a part of it is used. */
static void
test_release_parts (struct files *f, gconstpointer unused)
{
  struct block_device *part[2];
  unsigned int i;

  for (i = 0; i < 2; i++)
    part[i] = open_ok (f->path[0], BDEV_IN_PARTS);
  g_assert_cmpint (bdev_release (part[0]), ==, 1);
  g_assert_cmpuint (count_open (f->path[0]), ==, 2);
  open_refused (f->path[0], 0, EBUSY, "already open");
  write_all (f, part[1]);
  reopen_ok (part[0]);
  g_assert_cmpint (bdev_release (part[1]), ==, 1);
  g_assert_cmpint (bdev_release (part[0]), ==, 0);
  g_assert_cmpuint (count_open (f->path[0]), ==, 0);
  dm_bdev_close (open_ok (f->path[0], 0));
  reopen_ok (part[1]);
  open_refused (f->path[0], 0, EBUSY, "already open");
  dm_bdev_close (part[1]);
  reopen_ok (part[0]);
  write_all (f, part[0]);
  dm_bdev_close (part[0]);
}

/* What could not be opened again stays open, and is used as before. */
static void
test_release_without_path (struct files *f, gconstpointer unused)
{
  int fd = open (f->path[0], O_RDWR | O_CLOEXEC);
  g_autofree char *path = g_strdup_printf ("/dev/fd/%d", fd);
  struct block_device *bdev = open_ok (path, 0);

  g_assert_cmpint (bdev_release (bdev), ==, -EOPNOTSUPP);
  g_assert_false (bdev_is_released (bdev));
  write_all (f, bdev);
  dm_bdev_close (bdev);
  close (fd);
  bdev = open_ok ("/dev/zero", 0);
  g_assert_cmpint (bdev_release (bdev), ==, -EOPNOTSUPP);
  dm_bdev_close (bdev);
}

/* The claim on a block device ends, too. */
static void
test_release_block_device (struct files *f, gconstpointer unused)
{
  struct block_device *bdev;
  struct loop_device loop;
  unsigned int flags;
  int fd;

  if (!loop_attach (&loop, f->path[0], 512)) {
    g_test_skip ("no loop devices");
    return;
  }
  for (flags = 0; flags <= DM_BDEV_BUFFERED; flags += DM_BDEV_BUFFERED) {
    bdev = open_ok (loop.path, flags);
    write_all (f, bdev);
    g_assert_cmpint (open (loop.path, O_RDWR | O_EXCL | O_CLOEXEC), ==, -1);
    g_assert_cmpint (bdev_release (bdev), ==, 0);
    g_assert_cmpuint (count_open (loop.path), ==, 1); /* that of loop_attach */
    fd = open (loop.path, O_RDWR | O_EXCL | O_CLOEXEC);
    g_assert_cmpint (fd, !=, -1);
    reopen_refused (bdev, EBUSY, "mounted or open elsewhere");
    close (fd);
    reopen_ok (bdev);
    write_all (f, bdev);
    g_assert_cmpint (open (loop.path, O_RDWR | O_EXCL | O_CLOEXEC), ==, -1);
    dm_bdev_close (bdev);
  }
  loop_detach (&loop);
}

int
main (int argc, char *argv[])
{
  test_init (&argc, &argv);
  add_files_test ("/release/file", test_release_file);
  add_files_test ("/release/locked", test_release_locked);
  add_files_test ("/release/changed", test_release_changed);
  add_files_test ("/release/unlike", test_release_unlike);
  add_files_test ("/release/larger", test_release_larger);
  add_files_test ("/release/remade", test_release_remade);
  add_files_test ("/release/parts", test_release_parts);
  add_files_test ("/release/without-path", test_release_without_path);
  add_files_test ("/release/block-device", test_release_block_device);
  return g_test_run ();
}
