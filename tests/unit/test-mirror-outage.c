/* dmio
 * Copyright the dmio authors
 * SPDX-License-Identifier: BSD-3-Clause
 */

/* No leg in sync can be reached (W4): which one goes on, and what it has to be written again
 * before it counts (F1).
 */

#include <config.h>

#include <errno.h>

#include "base/clock.h"
#include "dm-mirror/repair/reconcile.c" /* test_left sets its next try */
#include "volume.h"

/*----------------------------------------------------------------------
 * Which one goes on
 */

/* All legs are lost during a write, and leg FIRST is back first.  It has all that was acknowledged
 * and flushed, and goes on.  What the others may have lost, or may have alone, is copied from it.
 */
static void
test_w4_outage (struct volume *v, unsigned int first)
{
  unsigned int i;

  volume_start_quiet (v);
  g_assert_true (volume_write (v, 1, 0, 1));
  g_assert_true (volume_flush (v));
  g_assert_true (volume_write (v, 2, CHUNK, 1));
  for (i = 0; i < LEGS; i++)
    mock_set_revive (v->legs[i], i == first ? 2 : 1000000, 0);
  for (i = 0; i < LEGS; i++)
    mock_set_failed (v->legs[i], true);
  g_assert_false (volume_write (v, 3, 2 * CHUNK, 1));
  g_assert_cmpint (volume_read (v, 0), ==, -1);
  for (i = 0; i < LEGS; i++)
    leg_set (v, i, 10 + i, 2 * CHUNK, 1); /* as far as it came */
  g_assert_cmpint (dm_mirror_start (v->mirror), ==, 0);
  AWAIT (volume_read (v, 0) == 1);
  AWAIT (volume_in_sync (v) == 1);
  g_assert_cmpint (leg_state (v, first), ==, DM_MIRROR_IN_SYNC);
  g_assert_cmpint (volume_read (v, 2 * CHUNK), ==, 10 + first);
  g_assert_false (volume_flush (v));
  g_assert_true (volume_write (v, 4, 3 * CHUNK, 1));
  g_assert_true (volume_flush (v));

  for (i = 0; i < LEGS; i++)
    mock_set_revive (v->legs[i], 0, 0);
  volume_await_in_sync (v);
  volume_assert_alike (v, ALL_LEGS);
  g_assert_cmpint (leg_byte (v, LEGS - 1 - first, 2 * CHUNK), ==, 10 + first);
}

/* The same, but leg 1 has only lost its connection, so it has everything.  The mirror waits for
 * it, and what the others may have lost is out of sync on them.
 */
static void
test_w4_outage_wait (struct volume *v, unsigned int unused)
{
  volume_start_quiet (v);
  g_assert_true (volume_write (v, 2, CHUNK, 1));
  leg_set_offline (v, 1, true);
  mock_set_failed (v->legs[0], true);
  mock_set_failed (v->legs[2], true);
  leg_set (v, 0, 9, CHUNK, 1);
  leg_set (v, 2, 9, CHUNK, 1);
  g_assert_cmpint (dm_mirror_start (v->mirror), ==, 0);
  g_usleep (1500000);
  g_assert_cmpuint (volume_in_sync (v), ==, LEGS);
  leg_set_offline (v, 1, false);
  log_lines_await ("*leg0*has failed*");
  log_lines_await ("*leg2*has failed*");
  volume_await_in_sync (v);
  g_assert_cmpint (volume_read (v, CHUNK), ==, 2);
  volume_assert_alike (v, ALL_LEGS);
}

/*----------------------------------------------------------------------
 * What it has to be written again
 */

/* The connection ended before the answer to a flush, which reported that the server had lost
 * writes: these are written again when the leg is back.
 */
static void
test_unheard (struct volume *v, unsigned int unused)
{
  struct dm_io_request flush = { .op = DM_IO_FLUSH };
  struct io_region where = { NULL, 0, 1 };
  unsigned long error;

  volume_again (v, 1, SECTORS, CHUNK, BIT (0), &volume_forgets);
  where.bdev = v->legs[0];
  volume_start_quiet (v);
  volume_write_marks (v);
  volume_fail_once (v, BIT (0), MOCK_FLUSH, EIO);
  g_assert_cmpint (dm_io (&flush, 1, &where, &error), !=, 0);
  mock_set_revive (v->legs[0], 2, 0);
  mock_set_failed (v->legs[0], true);
  g_assert_false (volume_write (v, 3, 2 * CHUNK, 1));
  g_assert_cmpint (dm_mirror_start (v->mirror), ==, 0);
  AWAIT (volume_read (v, 0) == 1);
  g_assert_false (volume_flush (v));
  g_assert_true (volume_flush (v));
  volume_assert_marks_kept (v, BIT (0));
}

/*----------------------------------------------------------------------
 * Clients do not wait for it for longer than that takes
 */

/* A leg is lost for so many seconds. */
static void
lose (struct volume *v, unsigned int leg, unsigned int seconds)
{
  mock_set_revive (v->legs[leg], seconds, 0);
  mock_set_failed (v->legs[leg], true);
}

#define FOR_EVER 1000000

/* A write fails, but its server may still do it.  Other writes to that chunk wait; those to other
 * chunks do not.
 */
static void
test_doubt (struct volume *v, unsigned int unused)
{
  uint64_t until = clock_now () + 60 * NSEC_PER_SEC;
  struct client waits = {
    .v = v, .what = CLIENT_WRITE, .byte = 4, .sector = 2 * CHUNK, .count = 1,
  };
  unsigned int i;

  volume_again (v, 2, SECTORS, CHUNK, BIT (0) | BIT (1), &volume_plain);
  volume_start_quiet (v);
  g_assert_true (volume_write (v, 1, 0, 1));
  for (i = 0; i < 2; i++) {
    leg_set_late_until (v, i, until);
    lose (v, i, i == 0 ? 2 : FOR_EVER);
  }
  g_assert_false (volume_write (v, 3, 2 * CHUNK, 1));
  client_start (&waits);
  g_assert_cmpint (dm_mirror_start (v->mirror), ==, 0);
  log_lines_await ("*leg0*is used again*");     /* it can be read a little earlier */
  g_assert_cmpint (volume_read (v, 0), ==, 1);
  g_assert_true (volume_write (v, 5, 5 * CHUNK, 1));
  g_assert_false (volume_flush (v));
  g_assert_true (volume_flush (v));
  g_assert_false (client_ends_soon (&waits));
  until = clock_now () + NSEC_PER_SEC;
  for (i = 0; i < 2; i++)
    leg_set_late_until (v, i, until);
  g_assert_true (client_finish (&waits));
  g_assert_cmpuint (clock_now (), >=, until);
}

/* The same for a write that has waited for the first one to end. */
static void
test_doubt_behind (struct volume *v, unsigned int unused)
{
  const uint64_t until = clock_now () + 10 * NSEC_PER_SEC;
  struct client first = {
    .v = v, .what = CLIENT_WRITE, .byte = 3, .sector = 2 * CHUNK, .count = 1,
  };
  struct client second = {
    .v = v, .what = CLIENT_WRITE, .byte = 4, .sector = 2 * CHUNK, .count = 1,
  };

  volume_again (v, 1, SECTORS, CHUNK, BIT (0), &volume_plain);
  volume_start (v);
  volume_hold (v->legs[0], MOCK_WRITE, &v->gate);
  client_start (&first);
  mock_gate_await (&v->gate, 1);
  client_start (&second);
  g_assert_false (client_ends_soon (&second));
  leg_set_late_until (v, 0, until);
  lose (v, 0, FOR_EVER);
  mock_gate_open (&v->gate);
  mock_clear_faults (v->legs[0]);
  g_assert_false (client_finish (&first));
  mock_set_revive (v->legs[0], 0, 0);
  client_finish (&second);
  g_assert_cmpuint (clock_now (), >=, until);
}

/* The leg is lost again while it is being written again. */
static void
lose_twice (struct volume *v, unsigned int seconds)
{
  volume_hold (v->legs[0], MOCK_WRITE, &v->gate);
  lose (v, 0, 1);
  AWAIT (volume_read (v, 7 * CHUNK) == 0);
  mock_gate_await (&v->gate, 1);
  lose (v, 0, seconds);
  mock_gate_open (&v->gate);
  mock_clear_faults (v->legs[0]);
  g_usleep (1000000);
  AWAIT (volume_read (v, 7 * CHUNK) == 0);
}

static void
test_flaps (struct volume *v, unsigned int unused)
{
  volume_again (v, 1, SECTORS, CHUNK, BIT (0), &volume_plain);
  volume_start (v);
  g_assert_true (volume_write (v, 1, 0, 1));
  lose_twice (v, 6);
  g_assert_true (volume_write (v, 2, 5 * CHUNK, 1));
}

/* Another leg recovers from it: the leg still does not count as failed. */
static void
test_flaps_two (struct volume *v, unsigned int unused)
{
  volume_again (v, 2, SECTORS, CHUNK, BIT (0) | BIT (1), &volume_plain);
  volume_start (v);
  g_assert_true (volume_write (v, 1, 0, 1));
  lose (v, 1, FOR_EVER);
  lose_twice (v, 12);
  mock_set_revive (v->legs[1], 0, 0);
  volume_await_in_sync (v);
  g_assert_cmpuint (log_lines_count ("*leg0*has failed*"), ==, 0);
  volume_assert_alike (v, BIT (0) | BIT (1));
}

/* The leg could not be flushed, and then not be reached. */
static void
test_offline (struct volume *v, unsigned int unused)
{
  volume_again (v, 1, SECTORS, CHUNK, BIT (0), &volume_plain);
  volume_start (v);
  g_assert_true (volume_write (v, 1, 0, 1));
  volume_fail_once (v, BIT (0), MOCK_FLUSH, EIO);
  g_assert_false (volume_flush (v));
  leg_set_offline (v, 0, true);
  volume_fail (v, 0, MOCK_ANY, ENOTCONN, 0, 0);
  g_usleep (6 * G_USEC_PER_SEC);
  mock_clear_faults (v->legs[0]);
  leg_set_offline (v, 0, false);
  g_assert_true (volume_write (v, 2, CHUNK, 1));
}

/* A leg that could not be flushed for a long time has left.  The next leg is lost later, and does
 * not have to wait because of the first.
 */
static void
test_other (struct volume *v, unsigned int unused)
{
  struct mock_fault hold = {
    .ops = MOCK_READ, .gate = &v->gate, .offset = 2 * PIECE * SECTOR,
    .length = SECTOR,
  };
  unsigned int i;

  volume_again (v, 2, LARGE, PIECE, BIT (0), &volume_plain);
  leg_set (v, 0, 3, 0, LARGE);
  mock_fault (v->legs[0], &hold);
  volume_start (v);
  mock_gate_await (&v->gate, 1);
  volume_fail (v, 0, MOCK_FLUSH, EIO, 0, 0);
  g_assert_true (volume_write (v, 4, LARGE - 1, 1));
  for (i = 0; i < 32; i++) {
    g_assert_false (volume_flush (v));
    g_usleep (G_USEC_PER_SEC / 2);
  }
  mock_set_revive (v->legs[0], FOR_EVER, 0);
  mock_gate_open (&v->gate);
  volume_await_state (v, 1, DM_MIRROR_IN_SYNC);
  volume_await_state (v, 0, DM_MIRROR_FAILED);
  AWAIT (volume_write (v, 5, 0, 1));
  lose (v, 1, FOR_EVER);
  g_assert_false (volume_write (v, 6, 0, 1));
  mock_set_revive (v->legs[1], 0, 0);
  AWAIT (volume_read (v, 0) != -1);
  g_assert_true (volume_write (v, 7, PIECE, 1));
}

/* The log is lost as well, and is back later than the leg. */
static void
test_log_too (struct volume *v, unsigned int unused)
{
  unsigned int all, i;

  volume_again (v, 1, SECTORS, CHUNK, BIT (0), &volume_plain);
  volume_start (v);
  g_assert_true (volume_write (v, 1, 0, 1));
  for (i = 0; i < v->num_copies; i++) {
    mock_set_revive (v->copies[i], 1, 0);
    mock_set_failed (v->copies[i], true);
  }
  lose (v, 0, 2);
  g_assert_false (volume_write (v, 3, 2 * CHUNK, 1));
  AWAIT (volume_read (v, 0) == 1);
  AWAIT (volume_write (v, 5, 5 * CHUNK, 1));
  g_assert_cmpuint (dm_log_copies (v->log, &all), >, 0);
}

/* The next try was put off for long, so that another leg could recover, and that leg has left. */
static void
test_left (struct volume *v, unsigned int unused)
{
  struct dm_mirror *m;

  volume_again (v, 1, SECTORS, CHUNK, BIT (0), &volume_plain);
  volume_start (v);
  m = v->mirror;
  g_assert_true (volume_write (v, 1, 0, 1));
  volume_fail (v, 0, MOCK_FLUSH, EIO, 0, 0);
  g_assert_false (volume_flush (v));
  g_assert_false (dm_mirror_is_in_sync (m));
  g_assert_false (volume_write (v, 2, 0, 1));
  pthread_mutex_lock (&m->reconcile->rewriting);
  m->reconcile->next_try = clock_now () + 10 * RETRY_LAST_DELAY;
  pthread_mutex_unlock (&m->reconcile->rewriting);
  g_assert_false (volume_write (v, 2, 0, 1));
  pthread_mutex_lock (&m->reconcile->rewriting);
  g_assert_cmpuint (m->reconcile->next_try, <=, clock_now () + RETRY_LAST_DELAY);
  pthread_mutex_unlock (&m->reconcile->rewriting);
}

static const struct volume_test tests[] = {
  { "w4-outage/0", test_w4_outage, 0, &volume_plain },
  { "w4-outage/2", test_w4_outage, 2, &volume_plain },
  { "w4-outage/wait", test_w4_outage_wait, 0, &volume_plain },
  { "f1-outage/unheard", test_unheard, 0, &volume_plain },
  { "f1-outage/doubt", test_doubt, 0, &volume_plain },
  { "f1-outage/doubt/behind", test_doubt_behind, 0, &volume_plain },
  { "f1-outage/flaps", test_flaps, 0, &volume_plain },
  { "f1-outage/flaps/two", test_flaps_two, 0, &volume_plain },
  { "f1-outage/offline", test_offline, 0, &volume_plain },
  { "f1-outage/other", test_other, 0, &volume_plain },
  { "f1-outage/log-too", test_log_too, 0, &volume_plain },
  { "f1-outage/left", test_left, 0, &volume_plain },
};

int
main (int argc, char *argv[])
{
  test_init (&argc, &argv);
  VOLUME_ADD_TESTS ("/mirror-outage/", tests);
  return g_test_run ();
}
