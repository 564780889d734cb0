/* dmio
 * Copyright the dmio authors
 * SPDX-License-Identifier: BSD-3-Clause
 */

/* NBD servers that are shutting down, which answer everything with ESHUTDOWN and
 * end when their clients have left; and idle ones, which are asked now and
 * then if they are there.
 *
 * Linked with --wrap=poll.
 */

#include <config.h>

#include <poll.h>

#include "block-device/nbd/nbd-bdev.h"
#include "nbd-fixture.h"

/* A server is asked once in this time. */
#define PROBE_US G_USEC_PER_SEC

/* From now on the server says that it is shutting down, and lets nobody in. */
static void
begin_to_leave (struct nbd *f)
{
  static const struct fake_server_fault leaving = {
    .ops = SERVER_ANY | SERVER_PROBE, .what = SERVER_SAYS_ERROR,
    .error = ESHUTDOWN,
  };

  fake_server_accept (f->server, false);
  fake_server_fault (f->server, &leaving);
}

static bool
has_failed (const struct nbd *f)
{
  return __atomic_load_n (&f->bdev->failed, __ATOMIC_RELAXED);
}

/* Another server is there; the device finds it by itself, and all works. */
static void
assert_comes_back (struct nbd *f)
{
  unsigned char buf[SECTOR];

  fake_server_clear_faults (f->server);
  fake_server_accept (f->server, true);
  log_lines_await ("*connected again*");
  await_offline (f, false);
  g_assert_cmpint (run_at (f, DM_IO_READ, 0, buf, 5, 1), ==, 0);
  assert_same (buf, fake_server_data (f->server) + 5 * SECTOR, SECTOR);
  g_assert_cmpint (run_at (f, DM_IO_FLUSH, 0, NULL, 0, 0), ==, 0);
  log_lines_await_count ("*lost its connection (the server is shutting down)*", 1);
}

/* It has let go of all connections before the command has ended, and sent
 * nothing more on them.
 */
static void
check_answer (struct nbd *f, enum dm_io_op op, bool changes)
{
  struct fake_server_options options = ordinary;
  unsigned char buf[SECTOR];
  size_t n;

  options.flags |= SERVER_CAN_MULTI_CONN;
  start (f, &options);
  log_lines_clear ();
  begin_to_leave (f);
  g_assert_cmpint (run_at (f, op, 0, op == DM_IO_FLUSH ? NULL : buf, 0,
                           op == DM_IO_FLUSH ? 0 : 1), ==, ESHUTDOWN);
  g_assert_true (is_offline (f));
  g_assert_true (has_failed (f) == changes);
  n = fake_server_count (f->server, SERVER_ANY);
  g_assert_cmpint (run_at (f, DM_IO_READ, 0, buf, 0, 1), !=, 0);
  g_assert_cmpuint (fake_server_count (f->server, SERVER_ANY), ==, n);
  if (!changes)
    assert_comes_back (f);
  stop (f);
}

static void
test_answer (struct nbd *f, gconstpointer unused)
{
  check_answer (f, DM_IO_READ, false);
  check_answer (f, DM_IO_FLUSH, false);
  check_answer (f, DM_IO_WRITE, true);
  check_answer (f, DM_IO_WRITE_ZEROES, true);
}

/* It has missed the write, so it is used again when somebody knows that. */
static void
test_revived (struct nbd *f, gconstpointer unused)
{
  gint64 end = g_get_monotonic_time () + WAIT_SECONDS * G_USEC_PER_SEC;

  start (f, &ordinary);
  log_lines_clear ();
  begin_to_leave (f);
  g_assert_cmpint (run_at (f, DM_IO_WRITE, 0, data, 5, 1), ==, ESHUTDOWN);
  fake_server_clear_faults (f->server);
  fake_server_accept (f->server, true);
  while (bdev_revive (f->bdev) == -EAGAIN) {
    g_assert_cmpint (g_get_monotonic_time (), <, end);
    g_usleep (5000);
  }
  assert_comes_back (f);
  g_assert_cmpint (run_at (f, DM_IO_WRITE, 0, data, 5, 1), ==, 0);
}

/* Nobody asks for anything. */
static void
test_idle (struct nbd *f, gconstpointer unused)
{
  start (f, &ordinary);
  g_assert_cmpint (bdev_activate (f->bdev), ==, 0);
  fake_server_await (f->server, SERVER_PROBE, 2);
  log_lines_clear ();
  begin_to_leave (f);
  await_offline (f, true);
  g_assert_false (has_failed (f));
  assert_comes_back (f);
}

/* It does not answer any more. */
static void
test_idle_hangs (struct nbd *f, gconstpointer unused)
{
  start_server (f, &ordinary);
  open_it (f, 1);
  g_assert_cmpint (bdev_activate (f->bdev), ==, 0);
  log_lines_clear ();
  fake_server_close_gate (f->server, true);
  log_lines_await ("*lost its connection (*does not answer*within 1 sec*");
  g_assert_true (is_offline (f));
  g_assert_false (has_failed (f));
  fake_server_close_gate (f->server, false);
  log_lines_await ("*connected again*");
}

/* Read again and again.  Returns the longest time without a read. */
static gint64
keep_reading (struct nbd *f, gint64 usec)
{
  gint64 begin = g_get_monotonic_time (), last = begin, longest = 0, now;
  unsigned char buf[SECTOR];

  do {
    g_assert_cmpint (run_at (f, DM_IO_READ, 0, buf, 0, 1), ==, 0);
    g_usleep (PROBE_US / 100);
    now = g_get_monotonic_time ();
    longest = MAX (longest, now - last);
    last = now;
  } while (now - begin < usec);
  return longest;
}

/* Not while there is something to do. */
static void
test_no_probe (struct nbd *f, gconstpointer unused)
{
  start (f, &ordinary);
  if (keep_reading (f, 2 * PROBE_US) < PROBE_US / 2)
    g_assert_cmpuint (fake_server_count (f->server, SERVER_PROBE), ==, 0);
  else
    g_test_message ("the machine is too busy to tell");
}

/* It is closed, or has to rest, while it asks. */
static void
test_close_when_asking (struct nbd *f, gconstpointer unused)
{
  start_server (f, &ordinary);
  open_it (f, 1);
  fake_server_close_gate (f->server, true);
  g_assert_cmpint (bdev_activate (f->bdev), ==, 0);
  fake_server_await (f->server, SERVER_PROBE, 1);
  bdev_quiesce (f->bdev);
  g_assert_cmpint (bdev_activate (f->bdev), ==, 0);
  fake_server_await (f->server, SERVER_PROBE, 2);
  close_it (f);
  fake_server_close_gate (f->server, false);
}

/* If this is not -1, a poll that has it among its descriptors returns only when two are ready. */
static int in_company = -1;

extern int __real_poll (struct pollfd *fds, nfds_t n, int timeout);
extern int __wrap_poll (struct pollfd *fds, nfds_t n, int timeout);

int
__wrap_poll (struct pollfd *fds, nfds_t n, int timeout)
{
  int r = __real_poll (fds, n, timeout), fd = __atomic_load_n (&in_company, __ATOMIC_RELAXED);
  nfds_t i;

  for (i = 0; i < n && fds[i].fd != fd; i++)
    ;
  while (i < n && r == 1) {
    g_usleep (1000);
    r = __real_poll (fds, n, 0);
  }
  return r;
}

/* The answer and the wish to end arrive together. */
static void
test_close_when_answered (struct nbd *f, gconstpointer unused)
{
  gint64 begin;

  start_server (f, &ordinary);
  open_it (f, WAIT_SECONDS);
  g_assert_cmpint (bdev_activate (f->bdev), ==, 0);
  fake_server_await (f->server, SERVER_PROBE, 1);
  __atomic_store_n (&in_company, ((struct nbdev *) f->bdev)->wake_fd, __ATOMIC_RELAXED);
  g_usleep (3 * PROBE_US / 2);  /* the next question has been asked, too */
  begin = g_get_monotonic_time ();
  close_it (f);
  g_assert_cmpint (g_get_monotonic_time () - begin, <, WAIT_SECONDS * G_USEC_PER_SEC / 2);
  in_company = -1;
}

int
main (int argc, char *argv[])
{
  test_init (&argc, &argv);
  log_lines_keep ();
  add_nbd_test ("/leaving/answer", test_answer);
  add_nbd_test ("/leaving/revived", test_revived);
  add_nbd_test ("/leaving/idle", test_idle);
  add_nbd_test ("/leaving/idle-hangs", test_idle_hangs);
  add_nbd_test ("/leaving/no-probe", test_no_probe);
  add_nbd_test ("/leaving/close-when-asking", test_close_when_asking);
  add_nbd_test ("/leaving/close-when-answered", test_close_when_answered);
  return g_test_run ();
}
