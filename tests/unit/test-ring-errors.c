/* dmio
 * Copyright the dmio authors
 * SPDX-License-Identifier: BSD-3-Clause
 */

/* Whatever the kernel says to io_uring, no transfer to a file is lost: transfers end early or
 * are not taken, rings fail, are closed by the program, or cannot be made.
 *
 * Linked with what ring-faults.h asks for.
 */

#include <config.h>

#include <dirent.h>
#include <liburing.h>
#include <sys/resource.h>

#include "log-lines.h"
#include "ring-faults.h"
#include "test-files.h"

static bool
open_direct (struct files *f, struct io_region *where)
{
  const struct dm_bdev_options options = { .flags = DM_BDEV_DIRECT };
  unsigned int i;

  for (i = 0; i < 3; i++) {
    where[i].bdev = dm_bdev_open (f->path[i], &options, NULL);
    where[i].sector = 0;
    where[i].count = SECTORS;
    if (where[i].bdev == NULL && errno == EOPNOTSUPP) {
      g_test_skip ("this file system has no direct I/O");
      return false;
    }
    g_assert_nonnull (where[i].bdev);
  }
  return true;
}

static void
close_direct (struct files *f, struct io_region *where)
{
  unsigned int i;

  for (i = 0; i < 3; i++) {
    dm_bdev_close (where[i].bdev);
    assert_contents (f->path[i], f->data, SIZE);
  }
}

/* Write to all, from an odd address if SEED is odd, and remember it. */
static void
write_all (struct files *f, const struct io_region *where, unsigned int seed)
{
  struct page *pages = new_pages (SIZE / PAGE + 1);
  unsigned char *buf = pages->data + seed % 2;
  struct io_region part[3];
  unsigned int i;

  for (i = 0; i < 3; i++)
    part[i] = (struct io_region) { where[i].bdev, 8, SECTORS - 16 };
  fill (buf, SIZE, seed);
  g_assert_cmpint (dm_io_sync_vm (3, part, WRITE, buf, NULL), ==, 0);
  memcpy (f->data + 8 * SECTOR, buf, SIZE - 16 * SECTOR);
  free (pages);
}

static void
read_all (struct files *f, const struct io_region *where)
{
  struct page *pages = new_pages (3 * SIZE / PAGE);
  struct ring_transfer rt[3];
  struct bdev_io io[3];
  unsigned int i;

  for (i = 0; i < 3; i++)
    io[i] = (struct bdev_io) {
      .bdev = where[i].bdev, .op = DM_IO_READ, .length = SIZE,
      .data = { .type = DM_IO_VM, .at.vm = (unsigned char *) pages + i *
                SIZE },
    };
  run_ring (rt, io, 3, false);
  for (i = 0; i < 3; i++) {
    g_assert_cmpint (rt[i].error, ==, 0);
    assert_same ((unsigned char *) pages + i * SIZE, f->data, SIZE);
  }
  free (pages);
}

static void
test_disturbed (struct files *f, gconstpointer unused)
{
  struct io_region where[3];
  unsigned int i;

  if (!open_direct (f, where))
    return;
  inject.disturb = true;
  inject.rng = rng_random ();
  for (i = 0; i < 60; i++) {
    write_all (f, where, i);
    read_all (f, where);
  }
  inject_nothing ();
  close_direct (f, where);
}

/* Writes once in a thread of its own, whose ring is new. */
struct writer {
  struct files *f;
  struct io_region where[3];
  unsigned int seed;
};

static void *
write_once (void *context)
{
  struct writer *w = context;

  write_all (w->f, w->where, w->seed);
  return NULL;
}

static void
write_in_thread (struct writer *w)
{
  pthread_t thread;

  g_assert_cmpint (pthread_create (&thread, NULL, write_once, w), ==, 0);
  pthread_join (thread, NULL);
}

/* The kernel refuses submissions, once or always, at first or later, and has taken all transfers
 * or some of them before.
 */
static void
test_not_submitted (struct files *f, gconstpointer unused)
{
  static const int errors[] = {
    EINTR, EAGAIN, EBUSY, ENOMEM, EBADF, EEXIST, EINVAL, EIO,
  };
  struct writer w = { .f = f };
  unsigned int before = count (&ring_calls.made) - count (&ring_calls.ended), i;

  if (!open_direct (f, w.where))
    return;
  for (i = 0; i < G_N_ELEMENTS (errors) * 18; i++) {
    w.seed = i;
    inject.submit_error = errors[i / 18];
    inject.after = i / 6 % 3;
    inject.times = i / 3 % 2 == 0 || errors[i / 18] == EINTR ? 1 : UINT_MAX;
    inject.hide = i % 3;
    write_in_thread (&w);
  }
  inject_nothing ();
  g_assert_cmpuint (count (&ring_calls.made) - count (&ring_calls.ended), ==, before);
  read_all (f, w.where);
  close_direct (f, w.where);
}

/* A ring that failed is replaced, but not at once. */
static void
test_replaced (struct files *f, gconstpointer unused)
{
  struct io_region where[3];
  unsigned int before;
  gint64 begun;

  if (!open_direct (f, where))
    return;
  write_all (f, where, 0);
  before = count (&ring_calls.ended);
  inject.submit_error = EINTR;  /* that is no failure */
  inject.times = 3;
  write_all (f, where, 0);
  g_assert_cmpuint (inject.times, ==, 0);
  g_assert_cmpuint (count (&ring_calls.ended), ==, before);
  inject.submit_error = ENOMEM;
  inject.times = 1;
  begun = g_get_monotonic_time ();
  write_all (f, where, 1);
  inject_nothing ();
  before = count (&ring_calls.made);
  write_all (f, where, 2);
  if (count (&ring_calls.made) != before)       /* on a very busy machine */
    g_assert_cmpint (g_get_monotonic_time () - begun, >=, G_USEC_PER_SEC);
  g_usleep (1010000);
  write_all (f, where, 3);
  write_all (f, where, 4);
  g_assert_cmpuint (count (&ring_calls.made), ==, before + 1);
  close_direct (f, where);
}

/* The kernel takes only some transfers at a time. */
static void
test_some_submitted (struct files *f, gconstpointer unused)
{
  struct io_region where[3];
  unsigned int i;

  if (!open_direct (f, where))
    return;
  for (i = 0; i < 20; i++) {
    inject.hide = 1 + i % 2;
    write_all (f, where, i);
    read_all (f, where);
  }
  inject_nothing ();
  close_direct (f, where);
}

/* Close each descriptor of a ring; returns how many there were. */
static unsigned int
close_rings (void)
{
  DIR *dir = opendir ("/proc/self/fd");
  struct dirent *d;
  char target[64];
  unsigned int n = 0;
  int fd;

  g_assert_nonnull (dir);
  while ((d = readdir (dir)) != NULL) {
    ssize_t len = readlinkat (dirfd (dir), d->d_name, target,
                              sizeof target - 1);

    if (len < 0)
      continue;
    target[len] = '\0';
    if (strstr (target, "io_uring") == NULL)
      continue;
    fd = atoi (d->d_name);
    close (fd);
    n++;
  }
  closedir (dir);
  return n;
}

/* The program closes all its descriptors while the ring is used. */
struct closer {
  struct io_region where[3];
  unsigned char *data;
  bool in_flight;
};

static void *
write_and_close (void *context)
{
  struct closer *c = context;
  struct ring_batch batch = { 0 };
  struct ring_transfer rt[3];
  struct bdev_io io[3];
  unsigned int i;

  for (i = 0; i < 3; i++) {
    io[i] = (struct bdev_io) {
      .bdev = c->where[i].bdev, .op = DM_IO_WRITE, .length = SIZE,
      .data = { .type = DM_IO_VM, .at.vm = c->data },
    };
    ring_add (&batch, &rt[i], &io[i]);
  }
  g_assert_true (ring_begin (&batch, c->in_flight));
  g_assert_cmpuint (close_rings (), >=, 1);
  ring_end (&batch);
  for (i = 0; i < 3; i++)
    g_assert_cmpint (rt[i].error, ==, 0);
  return NULL;
}

static void
test_closed (struct files *f, gconstpointer unused)
{
  struct page *pages = new_pages (SIZE / PAGE);
  struct closer c = { .data = (unsigned char *) pages };
  pthread_t thread;
  unsigned int i;

  if (!open_direct (f, c.where))
    return;
  for (i = 0; i < 10; i++) {
    c.in_flight = i % 2;
    fill (c.data, SIZE, i);
    g_assert_cmpint (pthread_create (&thread, NULL, write_and_close, &c),
                     ==, 0);
    pthread_join (thread, NULL);
  }
  memcpy (f->data, c.data, SIZE);
  close_direct (f, c.where);
  free (pages);
}

/*----------------------------------------------------------------------
 * No ring
 */

/* Run this case in a process of its own.  True: this is it. */
static bool
in_own_process (void)
{
  if (g_test_subprocess ())
    return true;
  g_test_trap_subprocess (NULL, WAIT_SECONDS * 1000000, 0);
  g_test_trap_assert_passed ();
  return false;
}

/* If io_uring is forbidden, the library does not try again. */
static void
test_refused (struct files *f, gconstpointer unused)
{
  struct io_region where[3];
  unsigned int before, i;
  pthread_t thread;

  if (!in_own_process () || !open_direct (f, where))
    return;
  log_lines_keep ();
  inject.init_error = EPERM;
  before = count (&ring_calls.tried);
  g_assert_cmpint (uring_probe (), ==, -EPERM);
  g_assert_cmpuint (count (&ring_calls.tried), ==, before + 1);
  for (i = 0; i < 10; i++)
    write_all (f, where, i);
  g_assert_cmpint (pthread_create (&thread, NULL, write_three, where),
                   ==, 0);
  pthread_join (thread, NULL);
  g_assert_cmpuint (count (&ring_calls.tried), ==, before + 2);
  log_lines_await_one ("io_uring cannot be used (Operation not permitted)*", 1);
  g_assert_cmpuint (count (&ring_calls.submitted), ==, 0);
  for (i = 0; i < 3; i++)
    dm_bdev_close (where[i].bdev);
}

/* If there are no descriptors, the library tries again, but not at each request. */
static void
test_no_descriptors (struct files *f, gconstpointer unused)
{
  struct rlimit few, many;
  struct io_region where[3];
  unsigned int before;
  gint64 begun;
  int fd;

  if (!in_own_process () || !open_direct (f, where))
    return;
  log_lines_keep ();
  g_assert_cmpint (getrlimit (RLIMIT_NOFILE, &many), ==, 0);
  fd = dup (0);
  few = many;
  few.rlim_cur = fd;
  close (fd);
  g_assert_cmpint (setrlimit (RLIMIT_NOFILE, &few), ==, 0);
  before = count (&ring_calls.tried);
  begun = g_get_monotonic_time ();
  write_all (f, where, 2);
  write_all (f, where, 3);
  if (count (&ring_calls.tried) - before != 1)  /* on a very busy machine */
    g_assert_cmpint (g_get_monotonic_time () - begun, >=, G_USEC_PER_SEC);
  before = count (&ring_calls.tried);
  g_usleep (1010000);
  write_all (f, where, 4);
  g_assert_cmpuint (count (&ring_calls.tried) - before, ==, 1);
  log_lines_await_one ("io_uring cannot be used (Too many open files)*", 1);

  g_assert_cmpint (setrlimit (RLIMIT_NOFILE, &many), ==, 0);
  g_usleep (1010000);
  before = count (&ring_calls.submitted);
  write_all (f, where, 5);
  g_assert_cmpuint (count (&ring_calls.submitted), >, before);
  close_direct (f, where);
}

/* Kernels that know fewer flags. */
static void
test_old_kernel (struct files *f, gconstpointer unused)
{
  static const unsigned int unknown[] = {
    IORING_SETUP_COOP_TASKRUN,
  };
  struct io_region where[3];
  unsigned int i, before;
  pthread_t thread;

  if (!in_own_process () || !open_direct (f, where))
    return;
  inject.init_error = EINVAL;
  for (i = 0; i < G_N_ELEMENTS (unknown); i++) {
    inject.init_flags = unknown[i];
    before = count (&ring_calls.submitted);
    g_assert_cmpint (pthread_create (&thread, NULL, write_three, where),
                     ==, 0);
    pthread_join (thread, NULL);
    g_assert_cmpuint (count (&ring_calls.submitted), >=, before + 20);
  }
  for (i = 0; i < 3; i++)
    dm_bdev_close (where[i].bdev);
}

static void
add_ring_files_test (const char *name,
                     void (*test) (struct files *f, gconstpointer unused))
{
  if (have_io_uring ())
    add_files_test (name, test);
}

int
main (int argc, char *argv[])
{
  test_init (&argc, &argv);
  add_ring_files_test ("/ring-errors/disturbed", test_disturbed);
  add_ring_files_test ("/ring-errors/not-submitted", test_not_submitted);
  add_ring_files_test ("/ring-errors/some-submitted", test_some_submitted);
  add_ring_files_test ("/ring-errors/replaced", test_replaced);
  add_ring_files_test ("/ring-errors/closed", test_closed);
  add_files_test ("/ring-errors/refused", test_refused);
  add_ring_files_test ("/ring-errors/no-descriptors", test_no_descriptors);
  add_ring_files_test ("/ring-errors/old-kernel", test_old_kernel);
  return g_test_run ();
}
