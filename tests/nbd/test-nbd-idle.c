/* dmio
 * Copyright the dmio authors
 * SPDX-License-Identifier: BSD-3-Clause
 */

/* Idle NBD devices share one thread.  They still notice a server that dies or hangs, and none holds
 * up another.
 */

#include <config.h>

#include <signal.h>
#include <sys/eventfd.h>

#include "block-device/nbd/nbd-bdev.h"
#include "nbd-fixture.h"

#define LONG_TIMEOUT 3600

#define AWAIT(condition)                                                                           \
  for (const uint64_t end = clock_now () + WAIT_SECONDS * NSEC_PER_SEC; !(condition);              \
       g_usleep (1000))                                                                            \
  g_assert_cmpuint (clock_now (), <, end)

static gint has_no_threads; /* atomic */

extern int __real_pthread_create (pthread_t *thread, const pthread_attr_t *attr,
                                  void *(*run) (void *), void *arg);
extern int __wrap_pthread_create (pthread_t *thread, const pthread_attr_t *attr,
                                  void *(*run) (void *), void *arg);

int
__wrap_pthread_create (pthread_t *thread, const pthread_attr_t *attr, void *(*run) (void *),
                       void *arg)
{
  sigset_t blocked;

  /* Only create_thread blocks all signals, so the servers still get their threads. */
  pthread_sigmask (SIG_BLOCK, NULL, &blocked);
  if (g_atomic_int_get (&has_no_threads) && sigismember (&blocked, SIGTERM))
    return EAGAIN;
  return __real_pthread_create (thread, attr, run, arg);
}

static unsigned int
count_threads (void)
{
  g_autoptr (GDir) tasks = g_dir_open ("/proc/self/task", 0, NULL);
  unsigned int n = 0;

  while (g_dir_read_name (tasks) != NULL)
    n++;
  return n;
}

static struct nbdev *
device_of (const struct nbd *f)
{
  return (struct nbdev *)f->bdev;
}

static bool
is_watched (const struct nbd *f)
{
  pthread_mutex_lock (&device_of (f)->lock);
  const bool watched = device_of (f)->is_watched;
  pthread_mutex_unlock (&device_of (f)->lock);
  return watched;
}

/* As if its last command was long ago. */
static void
make_idle (const struct nbd *f)
{
  struct nbdev *nbd = device_of (f);

  pthread_mutex_lock (&nbd->lock);
  nbd->used_at = 0;
  pthread_mutex_unlock (&nbd->lock);
  eventfd_write (nbd->wake_fd, 1);
  AWAIT (is_watched (f));
}

static void
start_idle (struct nbd *f, unsigned int timeout)
{
  start_server (f, &ordinary);
  open_it (f, timeout);
  g_assert_cmpint (bdev_activate (f->bdev), ==, 0);
  make_idle (f);
}

static void
assert_reads (struct nbd *f)
{
  unsigned char buf[SECTOR];

  g_assert_cmpint (run_at (f, DM_IO_READ, 0, buf, 1, 1), ==, 0);
  assert_same (buf, data + SECTOR, SECTOR);
}

/* Probes go on, as they renew the read lease (Q6). */
static void
test_threads (void)
{
  struct nbd f[6] = { 0 };

  set_up (&f[0], NULL);
  start_server (&f[0], &ordinary);

  /* Each server has one thread that accepts, and one for its connection. */
  const unsigned int others = count_threads () - 1 + 2 * G_N_ELEMENTS (f);

  for (size_t i = 1; i < G_N_ELEMENTS (f); i++) {
    set_up (&f[i], NULL);
    start_server (&f[i], &ordinary);
  }
  for (size_t i = 0; i < G_N_ELEMENTS (f); i++) {
    open_it (&f[i], LONG_TIMEOUT);
    assert_reads (&f[i]);
  }
  AWAIT (count_threads () <= others + 1);
  const uint64_t idle_since = clock_since_boot ();
  for (size_t i = 0; i < G_N_ELEMENTS (f); i++)
    AWAIT (bdev_heard_at (f[i].bdev) > idle_since);
  for (size_t i = 0; i < G_N_ELEMENTS (f); i++)
    AWAIT (is_watched (&f[i]));
  assert_reads (&f[0]);

  for (size_t i = 0; i < G_N_ELEMENTS (f); i++)
    bdev_quiesce (f[i].bdev);
  AWAIT (count_threads () <= others);
  for (size_t i = 0; i < G_N_ELEMENTS (f); i++)
    tear_down (&f[i], NULL);
}

static void
test_server_dies (struct nbd *f, gconstpointer unused)
{
  start_idle (f, LONG_TIMEOUT);
  fake_server_hang_up (f->server, false);
  await_offline (f, true);
  fake_server_accept (f->server, true);
  await_offline (f, false);
  make_idle (f);
  assert_reads (f);
}

static void
test_server_hangs (struct nbd *f, gconstpointer unused)
{
  const struct fake_server_fault silence = { SERVER_PROBE, .what = SERVER_SAYS_NOTHING };

  start_idle (f, 1);
  fake_server_fault (f->server, &silence);
  log_lines_await ("*lost its connection*does not answer*");
}

/* The lock of a device is held during a callback, which may take long. */
static void
test_other_blocks (struct nbd *f, gconstpointer unused)
{
  struct nbd blocked = { 0 };

  set_up (&blocked, NULL);
  start_idle (&blocked, LONG_TIMEOUT);
  start_idle (f, LONG_TIMEOUT);
  pthread_mutex_lock (&device_of (&blocked)->lock);
  fake_server_hang_up (blocked.server, false);
  fake_server_hang_up (f->server, false);
  await_offline (f, true);
  pthread_mutex_unlock (&device_of (&blocked)->lock);
  await_offline (&blocked, true);
  tear_down (&blocked, NULL);
}

static void
test_release (struct nbd *f, gconstpointer unused)
{
  start_idle (f, LONG_TIMEOUT);
  g_assert_cmpint (bdev_release (f->bdev), ==, 0);
  make_idle (f);
  g_assert_cmpint (bdev_reopen (f->bdev, NULL), ==, 0);
  g_assert_cmpint (bdev_revive (f->bdev), ==, 0);
  assert_reads (f);
}

/* Idleness costs no request, even if the thread cannot be had back. */
static void
test_no_threads (struct nbd *f, gconstpointer unused)
{
  start_idle (f, LONG_TIMEOUT);
  g_atomic_int_set (&has_no_threads, true);
  for (unsigned int i = 0; i < 20; i++)
    assert_reads (f);
  g_assert_true (is_watched (f));
  g_atomic_int_set (&has_no_threads, false);
  g_assert_cmpuint (log_lines_count ("*cannot start a thread*"), ==, 1);
  assert_reads (f);
}

static void
test_reconnect_without_threads (struct nbd *f, gconstpointer unused)
{
  start_idle (f, LONG_TIMEOUT);
  g_atomic_int_set (&has_no_threads, true);
  fake_server_hang_up (f->server, false);
  await_offline (f, true);
  fake_server_accept (f->server, true);
  await_offline (f, false);
  assert_reads (f);
  g_atomic_int_set (&has_no_threads, false);
}

static void
note_superseded (void *context, const char *name, const struct term_report *other)
{
  g_atomic_int_set ((gint *)context, true);
}

/* T3 */
static void
test_takeover_without_threads (struct nbd *f, gconstpointer unused)
{
  static gint is_superseded;
  static const struct term_claim claim = { .term = { .number = 1, .owner = "x-one" },
                                           .superseded = note_superseded,
                                           .context = &is_superseded };
  const struct fake_server_fault fence = { SERVER_READ, .what = SERVER_SAYS_ERROR,
                                           .error = ESHUTDOWN };
  struct fake_server_options options = ordinary;
  g_autofree char *error = NULL;
  unsigned char buf[SECTOR];

  options.description = "dmio-leg term 1.x-one.1";
  start_server (f, &options);
  open_it (f, LONG_TIMEOUT);
  g_assert_cmpint (bdev_claim (f->bdev, &claim, &error), ==, 0);
  g_assert_cmpint (bdev_activate (f->bdev), ==, 0);
  make_idle (f);

  g_atomic_int_set (&has_no_threads, true);
  options.description = "dmio-leg term 2.x-two.1";
  fake_server_set_options (f->server, &options);
  fake_server_fault (f->server, &fence);
  g_assert_cmpint (run_at (f, DM_IO_READ, 0, buf, 1, 1), ==, ESHUTDOWN);
  AWAIT (g_atomic_int_get (&is_superseded));
  g_atomic_int_set (&has_no_threads, false);
}

int
main (int argc, char *argv[])
{
  test_init (&argc, &argv);
  log_lines_keep ();
  g_test_add_func ("/idle/threads", test_threads);
  add_nbd_test ("/idle/server-dies", test_server_dies);
  add_nbd_test ("/idle/server-hangs", test_server_hangs);
  add_nbd_test ("/idle/other-blocks", test_other_blocks);
  add_nbd_test ("/idle/release", test_release);
  add_nbd_test ("/idle/no-threads", test_no_threads);
  add_nbd_test ("/idle/no-threads-to-reconnect", test_reconnect_without_threads);
  add_nbd_test ("/idle/no-threads-at-takeover", test_takeover_without_threads);
  return g_test_run ();
}
