/* dmio
 * Copyright the dmio authors
 * SPDX-License-Identifier: BSD-3-Clause
 */

/* Flushes and FUA writes that fail: what is out of sync then (W6), and which clients are told
 * (F1).  What a leg that stays in sync is written again after that is in test-mirror-loss.c.
 */

#include <config.h>

#include "volume.h"

/*----------------------------------------------------------------------
 * FUA
 */

/* A write that was acknowledged with FUA is kept in a crash, by legs with FUA and by those that
 * have to be flushed.
 */
static void
test_fua (struct volume *v, unsigned int unused)
{
  unsigned int seed, i;

  for (seed = 1; seed <= 5; seed++) {
    volume_start_quiet (v);
    g_assert_true (volume_write_fua (v, seed, CHUNK - 2, 4));
    volume_crash (v, seed);
    for (i = 0; i < LEGS; i++) {
      g_assert_cmpint (leg_byte (v, i, CHUNK - 2), ==, seed);
      g_assert_cmpint (leg_byte (v, i, CHUNK + 1), ==, seed);
    }
  }
}

/* A FUA write fails on one leg: that leg is no longer in sync. */
static void
test_fua_fails (struct volume *v, unsigned int unused)
{
  volume_start_quiet (v);
  volume_kill (v, 0, MOCK_FLUSH | MOCK_WRITE, EIO);
  g_assert_true (volume_write_fua (v, 7, 0, 1));
  volume_crash (v, 1);
  volume_start_quiet (v);
  g_assert_cmpuint (volume_in_sync (v), ==, 2);
  g_assert_cmpint (volume_read (v, 0), ==, ALL_LEGS);
}

/*----------------------------------------------------------------------
 * W6: a leg cannot be flushed
 */

/* All that the leg was written since its last good flush is out of sync there. */
static void
test_w6_one_leg (struct volume *v, unsigned int leg)
{
  unsigned int i;

  volume_start_quiet (v);
  g_assert_true (volume_write (v, 1, 0, 1));
  g_assert_true (volume_write (v, 1, 4 * CHUNK, 1));
  volume_kill (v, leg, MOCK_FLUSH, EIO);
  g_assert_true (volume_flush (v));
  g_assert_cmpint (v->results[leg].error, ==, EIO);
  g_assert_cmpuint (volume_in_sync (v), ==, 2);
  volume_crash (v, leg);
  volume_load (v);
  for (i = 0; i < CHUNKS; i++)
    g_assert_true (log_is_out_of_sync (v, leg, i) == (i == 0 || i == 4));
  g_assert_cmpint (log_state (v, leg), ==, DM_LOG_OUT_OF_SYNC);
}

/* The last leg in sync cannot be flushed either: the client is told. */
static void
test_w6_last_leg (struct volume *v, unsigned int unused)
{
  unsigned int i;

  volume_start_quiet (v);
  g_assert_true (volume_write (v, 1, 0, 1));
  for (i = 0; i < LEGS; i++)
    volume_kill (v, i, MOCK_FLUSH, EIO);
  g_assert_false (volume_flush (v));
  g_assert_false (volume_flush (v));
  g_assert_cmpint (volume_read (v, 0), ==, 1);
  g_assert_cmpuint (volume_in_sync (v), ==, 1);
  volume_heal (v);
  g_assert_false (volume_flush (v)); /* writes may be lost */
  AWAIT (volume_flush (v));
}

/* No leg can be flushed, and all but one are dead.  That one stays in sync (W4). */
static void
test_w4_living_leg (struct volume *v, unsigned int living)
{
  volume_start_quiet (v);
  g_assert_true (volume_write (v, 1, 0, 1));
  for (unsigned int i = 0; i < LEGS; i++)
    volume_kill (v, i, i == living ? MOCK_FLUSH : MOCK_READ | MOCK_WRITE | MOCK_FLUSH, EIO);
  g_assert_false (volume_flush (v));
  g_assert_cmpint (volume_read (v, 0), ==, 1);
  g_assert_cmpuint (volume_in_sync (v), ==, 1);
  g_assert_cmpint (leg_state (v, living), ==, DM_MIRROR_IN_SYNC);
}

/*----------------------------------------------------------------------
 * F1: who is told that a leg which stays in sync may have lost writes
 */

/* The only leg may have lost something.  The next flush of each client fails, once; also that of a
 * client that connects before the first is told.
 */
static void
test_f1_each_client (struct volume *v, unsigned int unused)
{
  struct dm_mirror_client clients[3];
  unsigned int i;

  volume_again (v, 1, SECTORS, CHUNK, BIT (0), &volume_plain);
  volume_start (v);
  dm_mirror_client_init (v->mirror, &clients[0]);
  dm_mirror_client_init (v->mirror, &clients[1]);
  g_assert_true (volume_write (v, 1, 0, 1));
  mock_set_failed (v->legs[0], true);
  log_lines_await ("*leg0*is used again*");
  dm_mirror_client_init (v->mirror, &clients[2]);
  g_assert_true (volume_write (v, 2, 1, 1));
  for (i = 0; i < 3; i++) {
    g_assert_false (dm_mirror_flush (v->mirror, &clients[i], v->results));
    g_assert_true (dm_mirror_flush (v->mirror, &clients[i], v->results));
  }
  dm_mirror_client_init (v->mirror, &clients[0]);
  g_assert_true (dm_mirror_flush (v->mirror, &clients[0], v->results));
}

/* A write has reached the leg in sync, and not yet a recovering one, when a flush of the first
 * fails.  The write may be lost, so it fails.
 */
static void
test_f1_write_across (struct volume *v, unsigned int unused)
{
  static struct mock_gate late = MOCK_GATE_INIT (0);
  const struct mock_fault slow = { .ops = MOCK_WRITE, .gate = &late };
  struct client writer = {
    .v = v, .what = CLIENT_WRITE, .byte = 5, .sector = LARGE - 1, .count = 1,
  };

  volume_again (v, 2, LARGE, PIECE, BIT (0), &volume_plain);
  volume_hold (v->legs[0], MOCK_READ, &v->gate);
  mock_fault (v->legs[1], &slow);
  volume_start (v);
  mock_gate_await (&v->gate, 1);
  client_start (&writer);
  mock_gate_await (&late, 1);
  volume_fail (v, 0, MOCK_FLUSH, EIO, 0, 0);
  g_assert_false (volume_flush (v));
  mock_gate_open (&late);
  g_assert_false (client_finish (&writer));
  mock_gate_open (&v->gate);
}

/* A FUA write fails.  Unless there was no space for it, what was written before may be lost as
 * well.
 */
static void
test_f1_fua (struct volume *v, unsigned int error)
{
  struct dm_mirror_client other;

  volume_again (v, 1, SECTORS, CHUNK, BIT (0), &volume_plain);
  volume_start_quiet (v);
  dm_mirror_client_init (v->mirror, &other);
  g_assert_true (volume_write (v, 1, 0, 1));
  volume_fail (v, 0, MOCK_WRITE, error, 0, 0);
  g_assert_false (volume_write_fua (v, 2, 1, 1));
  volume_heal (v);
  g_assert_true (volume_flush (v) == (error != EIO));
  g_assert_true (volume_flush (v));
  g_assert_true (dm_mirror_flush (v->mirror, &other, v->results) ==
                 (error != EIO));
}

/* The last leg in sync cannot be flushed, again and again.  That is one loss, so it does not keep
 * another leg from recovering.
 */
static void
test_f1_flush_fails_on (struct volume *v, unsigned int unused)
{
  volume_again (v, 2, LARGE, PIECE, BIT (0), &volume_plain);
  leg_set (v, 0, 3, 0, LARGE);
  volume_fail (v, 0, MOCK_FLUSH, EIO, 0, 0);
  volume_hold (v->legs[0], MOCK_READ, &v->gate);
  volume_start (v);
  mock_gate_await (&v->gate, 1);
  g_assert_true (volume_write (v, 4, LARGE - 1, 1));
  g_assert_false (volume_flush (v));
  mock_gate_open (&v->gate);
  AWAIT ((volume_flush (v), leg_state (v, 1) == DM_MIRROR_IN_SYNC));
  g_assert_cmpint (leg_byte (v, 1, LARGE - 1), ==, 4);
  volume_heal (v);
  volume_await_in_sync (v);
  AWAIT (volume_flush (v));
  volume_assert_alike (v, BIT (0) | BIT (1));
}

static const struct volume_test tests[] = {
  { "f1-flush-fails-on", test_f1_flush_fails_on, 0, &volume_plain },
  { "f1-each-client", test_f1_each_client, 0, &volume_plain },
  { "f1-write-across", test_f1_write_across, 0, &volume_plain },
  { "f1-fua/io", test_f1_fua, EIO, &volume_plain },
  { "f1-fua/full", test_f1_fua, ENOSPC, &volume_plain },
  { "w6-flush-fails/0", test_w6_one_leg, 0, &volume_plain },
  { "w6-flush-fails/2", test_w6_one_leg, 2, &volume_plain },
  { "w6-last-leg", test_w6_last_leg, 0, &volume_plain },
  { "w4-living-leg/0", test_w4_living_leg, 0, &volume_plain },
  { "w4-living-leg/2", test_w4_living_leg, 2, &volume_plain },
  { "fua", test_fua, 0, &volume_plain },
  { "fua/by-flush", test_fua, 0, &volume_by_flush },
  { "fua-fails", test_fua_fails, 0, &volume_plain },
  { "fua-fails/by-flush", test_fua_fails, 0, &volume_by_flush },
};

int
main (int argc, char *argv[])
{
  test_init (&argc, &argv);
  VOLUME_ADD_TESTS ("/mirror-flush/", tests);
  return g_test_run ();
}
