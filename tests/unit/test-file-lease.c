/* dmio
 * Copyright the dmio authors
 * SPDX-License-Identifier: BSD-3-Clause
 */

/* Files on which another program, such as a file server, holds a lease (fcntl(2)). */

#include <config.h>

#include <fcntl.h>
#include <signal.h>

#include <glib/gstdio.h>

#include "block-device/block-device.h"
#include "test-util.h"

struct holder {
  int fd, type;
  const char *other; /* a file that is opened before the lease is given up */
  GThread *thread;
};

static void *
hold (void *context)
{
  struct holder *h = context;
  gint64 end = g_get_monotonic_time () + WAIT_SECONDS * G_USEC_PER_SEC;

  while (fcntl (h->fd, F_GETLEASE) == h->type) {
    g_assert_cmpint (g_get_monotonic_time (), <, end);
    g_usleep (1000);
  }
  dm_bdev_close (open_device (h->other, NULL));
  g_assert_cmpint (close (h->fd), ==, 0);
  return NULL;
}

/* False if the file system has no leases. */
static bool
take_lease (struct holder *h, const char *path, int type)
{
  h->fd = open (path, O_RDONLY);
  h->type = type;
  g_assert_cmpint (h->fd, !=, -1);
  if (fcntl (h->fd, F_SETLEASE, type) == -1) {
    close (h->fd);
    g_test_skip ("no lease can be had");
    return false;
  }
  h->thread = g_thread_new ("holder", hold, h);
  return true;
}

static void
check_leases (const char *path, const char *other)
{
  const struct dm_bdev_options to_read = { .flags = DM_BDEV_READ_ONLY };
  struct holder h = { .other = other };
  struct block_device *bdev;

  if (!take_lease (&h, path, F_WRLCK))
    return;
  dm_bdev_close (open_device (path, &to_read));
  g_thread_join (h.thread);

  g_assert_true (take_lease (&h, path, F_RDLCK));
  bdev = open_device (path, NULL);
  g_thread_join (h.thread);
  g_assert_false (dm_bdev_read_only (bdev));

  g_assert_cmpint (bdev_release (bdev), ==, 0);
  g_assert_true (take_lease (&h, path, F_RDLCK));
  g_assert_cmpint (bdev_reopen (bdev, NULL), ==, 0);
  g_thread_join (h.thread);
  dm_bdev_close (bdev);
}

/* Opening waits for the holder, and other files can be opened meanwhile. */
static void
test_lease (void)
{
  static const char zeroes[SECTOR];
  g_autofree char *dir = g_dir_make_tmp ("dmio-XXXXXX", NULL);
  g_autofree char *path = g_build_filename (dir, "leased", NULL);
  g_autofree char *other = g_build_filename (dir, "other", NULL);

  g_assert_true (g_file_set_contents (path, zeroes, sizeof zeroes, NULL));
  g_assert_true (g_file_set_contents (other, zeroes, sizeof zeroes, NULL));
  check_leases (path, other);
  g_assert_cmpint (g_unlink (path), ==, 0);
  g_assert_cmpint (g_unlink (other), ==, 0);
  g_assert_cmpint (g_rmdir (dir), ==, 0);
}

int
main (int argc, char *argv[])
{
  test_init (&argc, &argv);
  signal (SIGIO, SIG_IGN); /* by which the kernel asks for the lease */
  g_test_add_func ("/file-lease/wait", test_lease);
  return g_test_run ();
}
