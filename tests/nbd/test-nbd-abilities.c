/* dmio
 * Copyright the dmio authors
 * SPDX-License-Identifier: BSD-3-Clause
 */

/* NBD servers that offer less than nbdkit, or other things than before: FUA without flush, or
 * neither; a maximum for every command; no block status; an end to idle connections.
 */

#include <config.h>

#include "dm-io/open-bdev.h"
#include "nbd-fixture.h"

static struct fake_server_options
without (unsigned int flags)
{
  struct fake_server_options options = ordinary;

  options.flags &= ~flags;
  return options;
}

/* Writes, zeroes and discards; each command that changes data has FUA, or none has. */
static void
check_changes (struct nbd *f, bool fua)
{
  const struct fake_server_event *e;
  size_t n;

  fake_server_clear_trace (f->server);
  g_assert_cmpint (run_all (f, DM_IO_WRITE, 0, data), ==, 0);
  g_assert_cmpint (run_at (f, DM_IO_WRITE_ZEROES, 0, NULL, 8, 8), ==, 0);
  g_assert_cmpint (run_at (f, DM_IO_DISCARD, 0, NULL, 16, 8), ==, 0);
  g_assert_cmpint (run_all (f, DM_IO_FLUSH, 0, NULL), ==, 0);
  assert_zero (fake_server_data (f->server) + 8 * SECTOR, 8 * SECTOR);
  n = fake_server_count (f->server, SERVER_CHANGES);
  e = fake_server_trace (f->server, SERVER_CHANGES, n);
  for (size_t i = 0; i < n; i++)
    g_assert_cmphex (e[i].flags & SERVER_FUA, ==, fua ? SERVER_FUA : 0);
}

static void
come_back_with (struct nbd *f, const struct fake_server_options *options)
{
  log_lines_clear ();
  fake_server_set_options (f->server, options);
  fake_server_hang_up (f->server, true);
  log_lines_await ("*connected again*");
}

/* Nothing is lost with such a connection (W6). */
static void
test_fua_without_flush (struct nbd *f, gconstpointer unused)
{
  const struct fake_server_options options = without (SERVER_CAN_FLUSH);
  const struct fake_server_options by_hand = without (SERVER_CAN_FLUSH | SERVER_CAN_ZERO);

  start (f, &options);
  check_changes (f, true);
  g_assert_false (bdev_cannot_flush (f->bdev));
  g_assert_cmpuint (log_lines_count ("*"), ==, 0);
  come_back_with (f, &by_hand);
  check_changes (f, true);
}

static void
test_cannot_flush (struct nbd *f, gconstpointer unused)
{
  const struct fake_server_options neither = without (SERVER_CAN_FLUSH | SERVER_CAN_FUA);
  const struct dm_bdev_options to_read = { .flags = DM_BDEV_READ_ONLY };

  start (f, &neither);
  g_assert_true (bdev_cannot_flush (f->bdev));
  check_changes (f, false);
  come_back_with (f, &ordinary);
  g_assert_false (bdev_cannot_flush (f->bdev));
  come_back_with (f, &neither);
  g_assert_true (bdev_cannot_flush (f->bdev));
  g_assert_cmpuint (log_lines_count ("*no flush*"), ==, 1);

  close_it (f);
  f->bdev = open_device (f->uri, &to_read);
  g_assert_false (bdev_cannot_flush (f->bdev));
}

/* The server aborts the test if it is asked for what it does not offer. */
static void
test_back_with_others (struct nbd *f, gconstpointer unused)
{
  struct fake_server_options bare = without (SERVER_CAN_ALL & ~SERVER_CAN_FUA);
  struct fake_server_options more = ordinary;
  struct bdev_extent extent;

  bare.structured = false;
  bare.min_block = 1;
  bare.max_block = 5000;
  more.flags |= SERVER_CAN_MULTI_CONN;
  start (f, &ordinary);
  check_changes (f, false);

  come_back_with (f, &bare);
  g_assert_false (bdev_can_punch (f->bdev));
  check_changes (f, true);
  g_assert_cmpint (bdev_prefetch (f->bdev, 0, SIZE), ==, 0);
  g_assert_cmpint (bdev_extents (f->bdev, 0, SIZE, &extent, 1), ==, 1);
  g_assert_cmpuint (extent.length, ==, SIZE);
  g_assert_false (extent.zero);

  g_assert_cmpint (bdev_release (f->bdev), ==, 0);
  fake_server_set_options (f->server, &more);
  g_assert_cmpint (bdev_reopen (f->bdev, NULL), ==, 0);
  g_assert_cmpint (bdev_revive (f->bdev), ==, 0);
  g_assert_true (bdev_can_punch (f->bdev));
  check_changes (f, false);
  g_assert_cmpuint (fake_server_count (f->server, SERVER_FLUSH), ==, 1);
}

static void
test_maximum (struct nbd *f, gconstpointer unused)
{
  struct fake_server_options options = ordinary;
  struct bdev_extent extent;

  options.min_block = SECTOR;
  options.max_block = SIZE / 8;
  start (f, &options);
  fake_server_enforce_maximum (f->server);
  g_assert_cmpint (run_at (f, DM_IO_WRITE_ZEROES, 0, NULL, 0, SECTORS / 2), ==, 0);
  g_assert_cmpint (run_at (f, DM_IO_DISCARD, 0, NULL, SECTORS / 2, SECTORS / 2), ==, 0);
  assert_zero (fake_server_data (f->server), SIZE);
  g_assert_cmpint (bdev_prefetch (f->bdev, 0, SIZE), ==, 0);
  g_assert_cmpint (bdev_extents (f->bdev, 0, SIZE, &extent, 1), ==, 1);
}

static void
test_hang_without_block_status (struct nbd *f, gconstpointer unused)
{
  struct fake_server_options options = ordinary;

  options.structured = false;
  start_server (f, &options);
  open_it (f, 1);
  fake_server_close_gate (f->server, true);
  g_assert_cmpint (bdev_activate (f->bdev), ==, 0);
  log_lines_await ("*lost its connection (*does not answer*");
  fake_server_close_gate (f->server, false);
  log_lines_await ("*connected again*");
}

/* The test is in time as long as the machine does not stand still for a few seconds. */
#define IDLE_SECONDS 5

static void
start_with_idle_limit (struct nbd *f)
{
  struct fake_server_options options = ordinary;

  options.flags |= SERVER_CAN_MULTI_CONN;
  start_server (f, &options);
  fake_server_end_idle (f->server, IDLE_SECONDS);
  open_it (f, 0);
}

/* One connection is busy, and the others are not. */
static void
test_spare_connections (struct nbd *f, gconstpointer unused)
{
  start_with_idle_limit (f);
  for (unsigned int i = 0; i < 10 * (IDLE_SECONDS + 1); i++) {
    g_assert_cmpint (run_at (f, DM_IO_WRITE, 0, data, 8, 8), ==, 0);
    g_usleep (G_USEC_PER_SEC / 10);
  }
  g_assert_cmpuint (log_lines_count ("*"), ==, 0);
}

/* Connections last while they wait for the device to be revived. */
static void
test_idle_until_revived (struct nbd *f, gconstpointer unused)
{
  unsigned int n;

  start_with_idle_limit (f);
  n = fake_server_connections (f->server);
  __atomic_store_n (&f->bdev->check_return, true, __ATOMIC_RELEASE);
  g_assert_cmpint (bdev_activate (f->bdev), ==, 0);
  fake_server_hang_up (f->server, true);
  await_offline (f, true);
  g_usleep ((IDLE_SECONDS + 1) * G_USEC_PER_SEC);
  g_assert_cmpuint (fake_server_connections (f->server), <=, 2 * n);
  g_assert_cmpint (bdev_revive (f->bdev), ==, 0);
}

static void
await_connection (struct nbd *f)
{
  gint64 end = g_get_monotonic_time () + WAIT_SECONDS * G_USEC_PER_SEC;

  while (fake_server_connections (f->server) == 0) {
    g_assert_cmpint (g_get_monotonic_time (), <, end);
    g_usleep (1000);
  }
}

/* No thread looks after the connections until the first request, as while a start waits for
 * another server.
 */
static void
test_idle_until_used (struct nbd *f, gconstpointer unused)
{
  struct bdev_opening *opening;

  start_server (f, &ordinary);
  opening = bdev_open_begin (f->uri, NULL);
  await_connection (f);
  g_usleep (3 * G_USEC_PER_SEC);
  fake_server_hang_up (f->server, true);
  f->bdev = bdev_open_end (opening, NULL);
  f->where = part_of (f, 0, SECTORS);
  check_changes (f, false);
  g_assert_cmpuint (log_lines_count ("*"), ==, 0);
}

int
main (int argc, char *argv[])
{
  test_init (&argc, &argv);
  log_lines_keep ();
  add_nbd_test ("/abilities/fua-without-flush", test_fua_without_flush);
  add_nbd_test ("/abilities/cannot-flush", test_cannot_flush);
  add_nbd_test ("/abilities/back-with-others", test_back_with_others);
  add_nbd_test ("/abilities/maximum", test_maximum);
  add_nbd_test ("/abilities/hang-without-block-status", test_hang_without_block_status);
  add_nbd_test ("/abilities/spare-connections", test_spare_connections);
  add_nbd_test ("/abilities/idle-until-revived", test_idle_until_revived);
  add_nbd_test ("/abilities/idle-until-used", test_idle_until_used);
  return g_test_run ();
}
