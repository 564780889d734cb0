/* dmio
 * Copyright the dmio authors
 * SPDX-License-Identifier: BSD-3-Clause
 */

/* The user changes how fast legs are recovered, and pauses that, while the mirror runs. */

#include <config.h>

#include "base/clock.h"
#include "dm-mirror/io/leg-io.h"
#include "dm-mirror/repair/repair.h"
#include "dm-mirror/repair/resync.h"
#include "doubt.h"

#define PIECES 16
#define SLOW 1000               /* bytes per second: one piece takes 17 minutes */

/* Leg 1 lacks everything.  Each leg has its own bytes. */
static void
open_new (struct volume *v, sector_t chunk)
{
  volume_again (v, 2, PIECES * PIECE, chunk, BIT (0), &volume_plain);
  leg_set (v, 0, 1, 0, PIECES * PIECE);
  leg_set (v, 1, 2, 0, PIECES * PIECE);
}

static uint64_t
copied (struct volume *v)
{
  return mock_changed (v->legs[1]) / (PIECE * SECTOR);
}

/* Wait until the copier sleeps, since SLOW allows no more than one piece. */
static void
await_sleep (struct volume *v)
{
  AWAIT (copied (v) == 1);
  g_usleep (G_USEC_PER_SEC / 20);
  g_assert_cmpuint (copied (v), ==, 1);
}

static void
assert_at_rest (struct volume *v)
{
  uint64_t before = mock_changed (v->legs[1]);

  g_usleep (G_USEC_PER_SEC / 2);
  g_assert_cmpuint (mock_changed (v->legs[1]), ==, before);
}

static uint64_t
limit (struct volume *v)
{
  struct dm_mirror_status s;

  dm_mirror_get_status (v->mirror, &s);
  dm_mirror_status_clear (&s);
  return s.rate_limit;
}

/*----------------------------------------------------------------------
 * The rate
 */

/* A copier that sleeps for the old rate goes on at once. */
static void
test_faster (struct volume *v, unsigned int rate)
{
  open_new (v, PIECE);
  v->options.resync_rate = SLOW;
  volume_start (v);
  g_assert_cmpuint (limit (v), ==, SLOW);
  await_sleep (v);
  dm_mirror_set_rate (v->mirror, rate);
  g_assert_cmpuint (limit (v), ==, rate);
  volume_await_in_sync (v);
  volume_assert_alike (v, BIT (0) | BIT (1));
}

/* One that had no limit has one from the next piece on. */
static void
test_slower (struct volume *v, unsigned int unused)
{
  open_new (v, PIECE);
  volume_hold (v->legs[1], MOCK_WRITE, &v->gate);
  volume_start (v);
  mock_gate_await (&v->gate, 1);
  dm_mirror_set_rate (v->mirror, SLOW);
  mock_gate_open (&v->gate);
  await_sleep (v);
  assert_at_rest (v);
}

/* What was copied before a change counts after it: many small changes do not add up to a lot. */
static void
test_often (struct volume *v, unsigned int unused)
{
  unsigned int i;

  open_new (v, PIECE);
  v->options.resync_rate = SLOW;
  volume_start (v);
  await_sleep (v);
  for (i = 1; i <= 50; i++) {
    dm_mirror_set_rate (v->mirror, SLOW + i % 2);
    g_usleep (1000);
  }
  assert_at_rest (v);
  g_assert_cmpuint (copied (v), ==, 1);
}

/* Clients read the leg that is not copied from, where they would take the first of two equal ones. */
static void
test_spare_source (struct volume *v, unsigned int unused)
{
  volume_again (v, 3, PIECES * PIECE, PIECE, BIT (0) | BIT (1), &volume_plain);
  v->options.policy = DM_MIRROR_READ_BALANCE;
  volume_start_quiet (v);
  g_assert_true (members_recover (v->mirror, 2, members_snapshot (v->mirror).version, NULL, false));
  g_assert_cmpint (leg_state (v, 2), ==, DM_MIRROR_RECOVERING);
  struct repair resync = { v->mirror, REPAIR_RESYNC, .targets = BIT (2) };
  g_assert_cmpint (repair_range (&resync, 0, 1), ==, 0); /* as if the job ran */
  repair_clear (&resync);
  g_free (v->mirror->leg_io); /* it has latencies from the comparison of the legs */
  v->mirror->leg_io = leg_io_new ();
  resync_measure_rate (v->mirror, NSEC_PER_SEC);
  volume_clear_traces (v);
  g_assert_cmpint (volume_read (v, 0), >=, 0);
  g_assert_cmpuint (mock_count (v->legs[0], MOCK_READ), ==, 0);
  g_assert_cmpuint (mock_count (v->legs[1], MOCK_READ), ==, 1);
}

/*----------------------------------------------------------------------
 * Pause
 */

/* Nothing is copied, also not the rest of a chunk; then all of it.  ASLEEP: the copier is paused
 * while it sleeps for the rate.
 */
static void
test_pause (struct volume *v, unsigned int asleep)
{
  uint64_t left;

  open_new (v, PIECES / 4 * PIECE);
  v->options.resync_rate = asleep ? SLOW : 0;
  if (!asleep)
    volume_hold (v->legs[1], MOCK_WRITE, &v->gate);
  volume_start (v);
  if (asleep)
    await_sleep (v);
  else
    mock_gate_await (&v->gate, 1);
  dm_mirror_set_paused (v->mirror, true);
  dm_mirror_set_paused (v->mirror, true);
  g_assert_true (dm_mirror_is_paused (v->mirror));
  dm_mirror_set_rate (v->mirror, 0);
  mock_gate_open (&v->gate);
  AWAIT (copied (v) == 1);
  assert_at_rest (v);
  left = leg_out_of_sync (v, 1);
  g_assert_cmpuint (left, ==, PIECES * PIECE * SECTOR);
  g_assert_true (volume_write (v, 7, 5, 1));
  g_assert_cmpint (leg_byte (v, 1, 5), ==, 7);
  g_assert_cmpint (leg_state (v, 1), ==, DM_MIRROR_RECOVERING);

  dm_mirror_set_paused (v->mirror, false);
  volume_await_in_sync (v);
  volume_assert_alike (v, BIT (0) | BIT (1));
  log_lines_await_count ("recovery is paused*", 1);
  log_lines_await_count ("recovery goes on", 1);
  g_assert_cmpuint (log_lines_count ("*cannot be read*"), ==, 0);
}

/* What was copied before the pause is recorded, so a crash during it costs nothing.  The next
 * server is not paused.
 */
static void
test_recorded (struct volume *v, unsigned int crash)
{
  open_new (v, PIECE);
  v->options.resync_rate = SLOW;
  volume_start (v);
  await_sleep (v);
  dm_mirror_set_paused (v->mirror, true);
  AWAIT (leg_out_of_sync (v, 1) == (PIECES - 1) * PIECE * SECTOR);
  g_usleep (2 * G_USEC_PER_SEC);        /* until the copies have recorded it */
  if (crash)
    volume_crash (v, 1);
  else
    volume_stop (v);
  v->options.resync_rate = 0;
  volume_clear_traces (v);
  volume_start (v);
  g_assert_false (dm_mirror_is_paused (v->mirror));
  volume_await_in_sync (v);
  volume_assert_alike (v, BIT (0) | BIT (1));
  g_assert_cmpuint (copied (v), ==, PIECES - 1);
}

/* Chunks that differ after a crash are made equal for a reader (R2), and no others. */
static void
test_reader (struct volume *v, unsigned int unused)
{
  unsigned int leg;

  volume_start_quiet (v);
  g_assert_true (volume_write (v, 1, CHUNK, 2 * CHUNK));
  volume_crash (v, 1);
  for (leg = 0; leg < LEGS; leg++)
    leg_set (v, leg, 3 + leg, CHUNK, 2 * CHUNK);
  volume_start_quiet (v);
  dm_mirror_set_paused (v->mirror, true);
  g_assert_cmpint (dm_mirror_start (v->mirror), ==, 0);
  g_assert_cmpint (volume_read (v, CHUNK), ==, 3);
  g_usleep (G_USEC_PER_SEC / 2);
  g_assert_cmpint (leg_byte (v, 2, CHUNK), ==, 3);
  g_assert_cmpint (leg_byte (v, 2, 2 * CHUNK), ==, 5);
  g_assert_false (dm_mirror_is_in_sync (v->mirror));
  dm_mirror_set_paused (v->mirror, false);
  volume_await_in_sync (v);
  volume_assert_alike (v, ALL_LEGS);
}

/* A leg that lacks nothing joins. */
static void
test_nothing_to_copy (struct volume *v, unsigned int unused)
{
  volume_start (v);
  dm_mirror_set_paused (v->mirror, true);
  g_assert_cmpint (dm_mirror_fail (v->mirror, 1), ==, 0);
  volume_add_leg (v, 1);
  volume_await_in_sync (v);
}

/* A write waits until a chunk in doubt has been copied (S5): that is copied, and to no leg that the
 * write does not need.
 */
static void
test_needed (struct volume *v, unsigned int what)
{
  struct client waiting = { .v = v, .what = what, .byte = 4, .sector = AT + 2, .count = 1 };
  uint64_t lacks;

  doubt_start_partial (v, 1, LEGS, 2);
  dm_mirror_set_paused (v->mirror, true);
  g_assert_cmpint (dm_mirror_fail (v->mirror, 2), ==, 0);
  g_assert_true (volume_write (v, 7, ELSEWHERE, 1));
  volume_add_leg (v, 2);
  volume_await_state (v, 2, DM_MIRROR_RECOVERING);
  log_lines_await_count ("*are copied to it when recovery goes on, which is paused", 1);
  lacks = leg_out_of_sync (v, 2);
  g_assert_cmpuint (lacks, >, 0);
  client_start (&waiting);
  g_assert_false (client_ends_soon (&waiting));
  leg_set_late_until (v, 1, clock_now ());
  g_assert_true (client_finish (&waiting));
  volume_await_state (v, 1, DM_MIRROR_IN_SYNC);
  g_usleep (G_USEC_PER_SEC / 2);
  g_assert_cmpuint (leg_out_of_sync (v, 2), ==, lacks);
  dm_mirror_set_paused (v->mirror, false);
  volume_await_in_sync (v);
  volume_assert_alike (v, ALL_LEGS);
}

static const struct volume_test tests[] = {
  { "rate/none", test_faster, 0, &volume_plain },
  { "rate/faster", test_faster, 1 << 30, &volume_plain },
  { "rate/slower", test_slower, 0, &volume_plain },
  { "rate/often", test_often, 0, &volume_plain },
  { "spare-source", test_spare_source, 0, &volume_plain },
  { "pause/copying", test_pause, false, &volume_plain },
  { "pause/asleep", test_pause, true, &volume_plain },
  { "pause/stop", test_recorded, false, &volume_plain },
  { "pause/crash", test_recorded, true, &volume_plain },
  { "pause/reader", test_reader, 0, &volume_plain },
  { "pause/nothing-to-copy", test_nothing_to_copy, 0, &volume_plain },
  { "pause/needed-by-write", test_needed, CLIENT_WRITE, &volume_plain },
  { "pause/needed-by-flush", test_needed, CLIENT_FLUSH, &volume_plain },
};

int
main (int argc, char *argv[])
{
  test_init (&argc, &argv);
  VOLUME_ADD_TESTS ("/mirror-pace/", tests);
  return g_test_run ();
}
