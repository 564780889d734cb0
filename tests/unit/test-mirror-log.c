/* dmio
 * Copyright the dmio authors
 * SPDX-License-Identifier: BSD-3-Clause
 */

/* A mirror with a log: what is durable in the log before a leg is written and before a client is
 * told of success (W1, W3), which chunks are clean and when (W2), and copies of the log that fail
 * (R11).
 */

#include <config.h>

#include "volume.h"

/*----------------------------------------------------------------------
 * The log comes first
 */

/* W1: all copies have the dirty bit before any leg is written. */
static void
test_r1_log_first (struct volume *v, unsigned int unused)
{
  unsigned int i, j;

  volume_start_quiet (v);
  volume_clear_traces (v);
  g_assert_true (volume_write (v, 1, CHUNK - 1, 2));
  for (i = 0; i < v->num_copies; i++)
    for (j = 0; j < LEGS; j++)
      g_assert_cmpuint (volume_find_event (v->copies[i], MOCK_ANY,
                                           true)->end, <,
                        volume_find_event (v->legs[j], MOCK_ANY,
                                           false)->begin);
}

/* The dirty bits are still there when the power is lost during the write. */
static void
test_r1_durable (struct volume *v, unsigned int op)
{
  struct client writer = {
    .v = v, .what = CLIENT_WRITE, .byte = 1, .sector = 2 * CHUNK + 3,
    .count = CHUNK,
  };

  volume_start_quiet (v);
  volume_hold (v->legs[1], MOCK_WRITE, &v->gate);
  client_start (&writer);
  mock_gate_await (&v->gate, 1);
  mock_power_off ();
  mock_gate_open (&v->gate);
  g_assert_false (client_finish (&writer));
  volume_crash (v, rng_random ().state);
  volume_load (v);
  g_assert_false (log_is_dirty (v, 1));
  g_assert_true (log_is_dirty (v, 2));
  g_assert_true (log_is_dirty (v, 3));
  g_assert_false (log_is_dirty (v, 4));
}

/* No leg is written while the log is being written. */
static void
test_r1_waits (struct volume *v, unsigned int copy)
{
  unsigned int i;
  struct client writer = {
    .v = v, .what = CLIENT_WRITE, .byte = 1, .count = 1,
  };

  volume_start_quiet (v);
  volume_hold (v->copies[copy], MOCK_WRITE | MOCK_FLUSH, &v->gate);
  client_start (&writer);
  mock_gate_await (&v->gate, 1);
  g_assert_false (client_ends_soon (&writer));
  for (i = 0; i < LEGS; i++)
    g_assert_cmpuint (mock_count (v->legs[i], CHANGES), ==, 0);
  mock_gate_open (&v->gate);
  g_assert_true (client_finish (&writer));
  volume_assert_alike (v, ALL_LEGS);
}

/* A write to a chunk that is dirty already costs no I/O of the log. */
static void
test_r1_once (struct volume *v, unsigned int unused)
{
  unsigned int i;

  volume_start_quiet (v);
  g_assert_true (volume_write (v, 1, 0, 1));
  volume_clear_traces (v);
  for (i = 1; i < 20; i++)
    g_assert_true (volume_write (v, i, i, 1));
  g_assert_cmpuint (volume_count_copies (v, MOCK_ANY), ==, 0);
  g_assert_true (volume_write (v, 1, CHUNK, 1));
  g_assert_cmpuint (volume_count_copies (v, MOCK_WRITE), ==, LEGS);
}

/* W2: writes that begin while the log is written share its next commit. */
static void
test_w2_group_commit (struct volume *v, unsigned int unused)
{
  struct client writers[CHUNKS];
  unsigned int i;

  volume_start_quiet (v);
  g_assert_true (volume_write (v, 1, (CHUNKS - 1) * CHUNK, 1)); /* the first has commits of its own (L2) */
  volume_clear_traces (v);
  volume_hold (v->copies[0], MOCK_WRITE, &v->gate);
  for (i = 0; i < CHUNKS; i++) {
    writers[i] = (struct client) {
      .v = v, .what = CLIENT_WRITE, .byte = i, .sector = i * CHUNK,
      .count = 1,
    };
    client_start (&writers[i]);
    if (i == 0)
      mock_gate_await (&v->gate, 1);
  }
  for (i = 0; i < CHUNKS; i++)
    AWAIT (dm_log_next_dirty (v->log, i) == i); /* until all of them are there */
  mock_gate_open (&v->gate);
  for (i = 0; i < CHUNKS; i++)
    g_assert_true (client_finish (&writers[i]));
  g_assert_cmpuint (mock_count (v->copies[0], MOCK_WRITE), <=, 2);
}

/* W7: discard and write zeroes are logged like writes. */
static void
test_w7_logged (struct volume *v, unsigned int op)
{
  unsigned int i;

  volume_fill (v, 1);
  volume_start_quiet (v);
  volume_clear_traces (v);
  g_assert_true (dm_mirror_write (v->mirror, op, 0, NULL, CHUNK, 8,
                                  v->results));
  for (i = 0; i < LEGS; i++) {
    g_assert_cmpuint (volume_find_event (v->copies[1], MOCK_ANY,
                                         true)->end, <,
                      volume_find_event (v->legs[i], CHANGES,
                                         false)->begin);
    g_assert_cmpint (leg_byte (v, i, CHUNK), ==, 0);
    g_assert_cmpint (leg_byte (v, i, CHUNK + 7), ==, 0);
  }
  volume_assert_alike (v, ALL_LEGS);
  volume_crash (v, 1);
  volume_load (v);
  for (i = 0; i < CHUNKS; i++)
    g_assert_true (log_is_dirty (v, i) == (i == 1));
}

/* One that fails on a leg is recorded, too. */
static void
test_w7_failed (struct volume *v, unsigned int op)
{
  volume_fill (v, 1);
  volume_start_quiet (v);
  volume_kill (v, 1, CHANGES, EIO);
  g_assert_true (dm_mirror_write (v->mirror, op, 0, NULL, CHUNK, 8,
                                  v->results));
  volume_assert_alike (v, 5);
  volume_crash (v, 1);
  volume_load (v);
  g_assert_cmpint (log_state (v, 1), ==, DM_LOG_OUT_OF_SYNC);
  g_assert_true (log_is_out_of_sync (v, 1, 1));
}

/*----------------------------------------------------------------------
 * Clean chunks
 */

/* W2: a chunk is clean only after each leg was flushed since the write. */
static void
test_r2_flushed_first (struct volume *v, unsigned int unused)
{
  const struct mock_event *flush;
  unsigned int i;

  volume_start_quiet (v);
  volume_clear_traces (v);
  g_assert_true (volume_write (v, 1, 0, 1));
  volume_stop (v);
  for (i = 0; i < LEGS; i++) {
    flush = volume_find_event (v->legs[i], MOCK_FLUSH, false);
    g_assert_cmpuint (volume_find_event (v->legs[i], MOCK_WRITE,
                                         true)->end, <, flush->begin);
    g_assert_cmpuint (flush->end, <,
                      volume_find_event (v->copies[0], MOCK_WRITE,
                                         true)->begin);
  }
  volume_load (v);
  g_assert_false (dm_log_is_dirty (v->log));
}

/* A leg cannot be flushed: the chunk is out of sync there before it is clean. */
static void
test_r2_flush_fails (struct volume *v, unsigned int leg)
{
  unsigned int i;

  volume_start_quiet (v);
  g_assert_true (volume_write (v, 1, 3 * CHUNK, 1));
  volume_kill (v, leg, MOCK_FLUSH, EIO);
  volume_stop (v);
  volume_load (v);
  for (i = 0; i < LEGS; i++) {
    g_assert_cmpint (log_state (v, i), ==,
                     i == leg ? DM_LOG_OUT_OF_SYNC : DM_LOG_IN_SYNC);
    g_assert_true (log_is_out_of_sync (v, i, 3) == (i == leg));
    g_assert_false (log_is_out_of_sync (v, i, 2));
  }
}

/*----------------------------------------------------------------------
 * A leg fails
 */

/* R4, W3: a write that one leg has missed succeeds, and after a crash the chunk is still out of
 * sync on that leg.
 */
static void
test_r4_recorded (struct volume *v, unsigned int leg)
{
  unsigned int i;

  volume_start_quiet (v);
  g_assert_true (volume_write (v, 1, 0, 1));
  g_assert_true (volume_flush (v));
  volume_kill (v, leg, MOCK_WRITE, EIO);
  g_assert_true (volume_write_fua (v, 2, 0, 1));
  g_assert_cmpint (volume_read (v, 0), ==, 2);
  volume_crash (v, 2);

  /* Over several restarts, as long as it cannot be recovered. */
  for (i = 0; i < 3; i++) {
    volume_start_quiet (v);
    g_assert_cmpint (log_state (v, leg), ==, DM_LOG_OUT_OF_SYNC);
    g_assert_true (log_is_out_of_sync (v, leg, 0));
    g_assert_cmpint (volume_read (v, 0), ==, 2);
    g_assert_cmpint (leg_byte (v, leg, 0), ==, 1);
    if (i % 2 == 0)
      volume_crash (v, i);
    else
      volume_stop (v);
  }
  g_assert_cmpuint (log_lines_count ("*leg? has failed: 2 of 3 legs*"), <=,
                    1);
}

/* The client is told only after the log has recorded that. */
static void
test_r4_log_first (struct volume *v, unsigned int unused)
{
  struct client writer = {
    .v = v, .what = CLIENT_WRITE, .byte = 2, .count = 1,
  };

  volume_start_quiet (v);
  g_assert_true (volume_write (v, 1, 0, 1));
  volume_hold (v->copies[1], MOCK_WRITE, &v->gate);
  volume_kill (v, 2, MOCK_WRITE, ENOSPC);
  client_start (&writer);
  mock_gate_await (&v->gate, 1);
  g_assert_false (client_ends_soon (&writer));
  mock_gate_open (&v->gate);
  g_assert_true (client_finish (&writer));
  g_assert_cmpuint (volume_in_sync (v), ==, 2);
}

/* So is another client whose own write would need no I/O of the log. */
static void
test_r4_others (struct volume *v, unsigned int unused)
{
  struct client first = {
    .v = v, .what = CLIENT_WRITE, .byte = 2, .count = 1,
  }, second = {
    .v = v, .what = CLIENT_WRITE, .byte = 3, .sector = 9, .count = 1,
  }, flusher = { .v = v, .what = CLIENT_FLUSH };

  volume_start_quiet (v);
  g_assert_true (volume_write (v, 1, 0, 1));
  volume_hold (v->copies[1], MOCK_WRITE, &v->gate);
  volume_kill (v, 2, MOCK_WRITE, EIO);
  client_start (&first);
  mock_gate_await (&v->gate, 1);
  client_start (&second);
  client_start (&flusher);
  g_assert_false (client_ends_soon (&second));
  g_assert_false (client_ends_soon (&flusher));
  mock_gate_open (&v->gate);
  g_assert_true (client_finish (&first));
  g_assert_true (client_finish (&second));
  g_assert_true (client_finish (&flusher));
  g_assert_cmpint (leg_byte (v, 2, 9), ==, 0);
}

/* The leg gets no more writes, and the log records which chunks it misses. */
static void
test_r4_absent (struct volume *v, unsigned int unused)
{
  volume_start_quiet (v);
  volume_kill (v, 1, MOCK_WRITE, EIO);
  g_assert_true (volume_write (v, 2, 0, 1));
  mock_clear_faults (v->legs[1]);
  mock_clear_trace (v->legs[1]);
  g_assert_true (volume_write (v, 3, 5 * CHUNK, CHUNK + 1));
  g_assert_true (volume_flush (v));
  g_assert_cmpuint (mock_count (v->legs[1], MOCK_ANY), ==, 0);
  g_assert_false (log_is_out_of_sync (v, 1, 4));
  g_assert_true (log_is_out_of_sync (v, 1, 5));
  g_assert_true (log_is_out_of_sync (v, 1, 6));
  g_assert_cmpuint (leg_out_of_sync (v, 1), ==, 3 * CHUNK * SECTOR);
  volume_crash (v, 3);
  volume_load (v);
  g_assert_true (log_is_out_of_sync (v, 1, 5));
  g_assert_true (log_is_out_of_sync (v, 1, 6));
}

/*----------------------------------------------------------------------
 * Copies of the log fail
 */

static void
assert_copies (struct volume *v, unsigned int expected)
{
  unsigned int all;

  g_assert_cmpuint (dm_log_copies (v->log, &all), ==, expected);
  g_assert_cmpuint (all, ==, v->num_copies);
}

/* R11: one copy cannot be written or flushed.  The others go on, and the first is not believed
 * when it comes back.
 */
static void
test_r11_one_copy (struct volume *v, unsigned int ops)
{
  unsigned int copy;

  for (copy = 0; copy < LEGS - 1; copy++) {
    volume_start_quiet (v);
    assert_copies (v, LEGS);
    volume_fail_copy (v, copy, ops);
    g_assert_true (volume_write (v, copy, copy * CHUNK, 1));
    assert_copies (v, LEGS - 1);
    volume_kill (v, 1 + copy, MOCK_WRITE, EIO);
    g_assert_true (volume_write (v, 10 + copy, copy * CHUNK, 1));
    volume_crash (v, copy);
    volume_heal (v);
    volume_load (v);
    g_assert_cmpint (log_state (v, 1 + copy), ==, DM_LOG_OUT_OF_SYNC);
    g_assert_true (log_is_out_of_sync (v, 1 + copy, copy));
  }
}

/* A copy cannot be read at the start, and may have recorded more than the others: the user has to
 * say that the mirror may start without it.
 */
static void
test_r11_read (struct volume *v, unsigned int copy)
{
  volume_start_quiet (v);
  volume_kill (v, 1, MOCK_WRITE, EIO);
  g_assert_true (volume_write (v, 1, 0, 1));
  volume_crash (v, 1);
  volume_fail_copy (v, copy, MOCK_READ);
  volume_refused (v, "a copy of the log that was in use is missing");
  v->options.degraded = true;
  volume_start_quiet (v);
  g_assert_cmpint (log_state (v, 1), ==, DM_LOG_OUT_OF_SYNC);
  g_assert_true (volume_write (v, 2, CHUNK, 1));
  volume_stop (v);
}

/* All copies fail: no leg can be written, but legs can be read.  When the copies are back, all is
 * well.
 */
static void
test_r11_all_gone (struct volume *v, unsigned int unused)
{
  unsigned int i;

  volume_start_quiet (v);
  g_assert_true (volume_write (v, 1, 0, 1));
  volume_fail_copy (v, 0, MOCK_WRITE);
  volume_fail_copy (v, 1, MOCK_FLUSH | MOCK_WRITE);
  volume_fail_copy (v, 2, MOCK_WRITE);
  volume_clear_traces (v);
  g_assert_false (volume_write (v, 2, CHUNK, 1));
  g_assert_false (volume_write (v, 2, CHUNK, 1));
  for (i = 0; i < LEGS; i++)
    g_assert_cmpuint (mock_count (v->legs[i], CHANGES), ==, 0);
  g_assert_cmpint (volume_read (v, 0), ==, 1);
  assert_copies (v, 0);
  volume_heal (v);
  for (i = 0; i < v->num_copies; i++)
    mock_reopen (v->copies[i]);
  g_assert_true (dm_log_restore (v->log));
  assert_copies (v, LEGS);
  g_assert_true (volume_write (v, 3, CHUNK, 1));
  volume_assert_alike (v, ALL_LEGS);
}

/* No copy of the log can be written, nor can this leg. */
static void
lose_log_and (struct volume *v, unsigned int leg)
{
  volume_fail_log (v, MOCK_WRITE);
  volume_kill (v, leg, MOCK_WRITE, EIO);
}

/* A leg fails as well while there is no log: the client must not be told that its write is safe. */
static void
test_r11_leg_too (struct volume *v, unsigned int unused)
{
  volume_start_quiet (v);
  g_assert_true (volume_write (v, 1, 0, 1));
  lose_log_and (v, 1);
  g_assert_false (volume_write (v, 2, 0, 1));
  g_assert_false (volume_flush (v));
}

/* That write was done on some legs only, and the log cannot record which.  So a client must not read one value now, and
 * the other after a restart, whichever leg is the source then (R2).
 */
static void
test_r11_leg_read (struct volume *v, unsigned int failing)
{
  int seen;

  volume_start_quiet (v);
  g_assert_true (volume_write (v, 1, 0, 1));
  lose_log_and (v, failing);
  g_assert_false (volume_write (v, 2, 0, 1));
  seen = volume_read (v, 0);
  g_assert_cmpint (volume_read (v, CHUNK), ==, 0);
  volume_stop (v);
  volume_heal (v);
  volume_start (v);
  g_assert_true (seen < 0 || volume_read (v, 0) == seen);
}

/* If it was a recovering leg that failed, legs in sync are alike, and can be read. */
static void
test_r11_recovering (struct volume *v, unsigned int unused)
{
  volume_again (v, 3, SECTORS, CHUNK, BIT (0) | BIT (1), &volume_plain);
  volume_start_quiet (v);
  dm_mirror_set_paused (v->mirror, true);
  g_assert_cmpint (dm_mirror_start (v->mirror), ==, 0);
  volume_await_state (v, 2, DM_MIRROR_RECOVERING);
  g_assert_true (volume_write (v, 1, 0, 1));
  lose_log_and (v, 2);
  volume_write (v, 2, 0, 1);
  g_assert_cmpint (leg_state (v, 2), ==, DM_MIRROR_FAILED);
  g_assert_cmpint (volume_read (v, 0), ==, 2);
}

/* One leg is left, and the log is back: nothing was lost, so no flush fails. */
static void
test_r11_log_back (struct volume *v, unsigned int unused)
{
  volume_again (v, 2, SECTORS, CHUNK, BIT (0) | BIT (1), &volume_plain);
  volume_start_quiet (v);
  g_assert_true (volume_write (v, 1, 0, 1));
  lose_log_and (v, 1);
  g_assert_false (volume_write (v, 2, 0, 1));
  g_assert_cmpint (volume_read (v, 0), ==, -1);
  volume_heal (v);
  for (unsigned int i = 0; i < v->num_copies; i++)
    mock_reopen (v->copies[i]);
  g_assert_true (dm_log_restore (v->log));
  g_assert_true (volume_flush (v));
  g_assert_cmpint (volume_read (v, 0), ==, 2);
}

/* R15: everything fails.  So does every request, without waiting for long. */
static void
test_r15_all_dead (struct volume *v, unsigned int unused)
{
  gint64 begun;
  unsigned int i;

  volume_start (v);
  g_assert_true (volume_write (v, 1, 0, 1));
  for (i = 0; i < LEGS; i++)
    volume_kill (v, i, MOCK_ANY, EIO);
  volume_fail_log (v, MOCK_ANY);
  begun = g_get_monotonic_time ();
  g_assert_false (volume_write (v, 2, 0, 1));
  g_assert_cmpint (volume_read (v, 0), ==, -1);
  g_assert_false (volume_flush (v));
  g_assert_false (volume_write (v, 2, CHUNK, 1));
  volume_stop (v);
  g_assert_cmpint (g_get_monotonic_time () - begun, <, AT_ONCE_US);
}

static const struct volume_test tests[] = {
  { "r1-log-before-legs", test_r1_log_first, 0, &volume_plain },
  { "r1-log-before-legs/waits", test_r1_log_first, 0, &volume_waits },
  { "r1-durable-before-legs", test_r1_durable, 0, &volume_plain },
  { "r1-legs-wait-for-log/0", test_r1_waits, 0, &volume_plain },
  { "r1-legs-wait-for-log/1", test_r1_waits, 1, &volume_plain },
  { "r1-once-for-a-dirty-chunk", test_r1_once, 0, &volume_plain },
  { "w2-group-commit", test_w2_group_commit, 0, &volume_plain },
  { "w7-discard", test_w7_logged, DM_IO_DISCARD, &volume_thin },
  { "w7-zeroes", test_w7_logged, DM_IO_WRITE_ZEROES, &volume_thin },
  { "w7-zeroes/by-hand", test_w7_logged, DM_IO_WRITE_ZEROES, &volume_plain },
  { "w7-discard/failed", test_w7_failed, DM_IO_DISCARD, &volume_thin },
  { "w7-zeroes/failed", test_w7_failed, DM_IO_WRITE_ZEROES, &volume_thin },
  { "r2-flushed-before-clean", test_r2_flushed_first, 0, &volume_plain },
  { "r2-flush-fails/0", test_r2_flush_fails, 0, &volume_plain },
  { "r2-flush-fails/1", test_r2_flush_fails, 1, &volume_plain },
  { "r4-failed-write-is-recorded/0", test_r4_recorded, 0, &volume_plain },
  { "r4-failed-write-is-recorded/1", test_r4_recorded, 1, &volume_plain },
  { "r4-failed-write-is-recorded/2", test_r4_recorded, 2, &volume_waits },
  { "r4-recorded-before-acknowledged", test_r4_log_first, 0, &volume_plain },
  { "r4-others-wait-for-it", test_r4_others, 0, &volume_plain },
  { "r4-absent-leg", test_r4_absent, 0, &volume_plain },
  { "r11-one-copy/write", test_r11_one_copy, MOCK_WRITE, &volume_plain },
  { "r11-one-copy/flush", test_r11_one_copy, MOCK_FLUSH | MOCK_WRITE, &volume_plain },
  { "r11-read/0", test_r11_read, 0, &volume_plain },
  { "r11-read/1", test_r11_read, 1, &volume_plain },
  { "r11-all-copies-gone", test_r11_all_gone, 0, &volume_plain },
  { "r11-leg-fails-too", test_r11_leg_too, 0, &volume_plain },
  { "r11-leg-read/first-fails", test_r11_leg_read, 0, &volume_plain },
  { "r11-leg-read/second-fails", test_r11_leg_read, 1, &volume_plain },
  { "r11-recovering", test_r11_recovering, 0, &volume_plain },
  { "r11-log-back", test_r11_log_back, 0, &volume_plain },
  { "r15-all-dead", test_r15_all_dead, 0, &volume_plain },
};

int
main (int argc, char *argv[])
{
  test_init (&argc, &argv);
  VOLUME_ADD_TESTS ("/mirror-log/", tests);
  return g_test_run ();
}
