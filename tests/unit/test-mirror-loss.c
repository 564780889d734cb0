/* dmio
 * Copyright the dmio authors
 * SPDX-License-Identifier: BSD-3-Clause
 */

/* F1: a leg in sync that could not be flushed may have lost writes.  It counts for no quorum until
 * all that is dirty has been written to it again and flushed.
 */

#include <config.h>

#include "base/clock.h"
#include "volume.h"

/* The only leg forgets what it could not flush.  Each client is told once.  Before the leg takes
 * another write, it is written again what it may have lost.
 */
static void
test_quorum_one_leg (struct volume *v, unsigned int fua)
{
  volume_again (v, 1, SECTORS, CHUNK, BIT (0), &volume_forgets);
  volume_start_quiet (v);
  volume_write_marks (v);
  volume_fail_once (v, BIT (0), MOCK_FLUSH, EIO);
  g_assert_false (fua ? volume_write_fua (v, 4, 3 * CHUNK, 1) :
                  volume_flush (v));
  volume_clear_traces (v);
  g_assert_true (volume_write (v, 3, 2 * CHUNK, 1));
  g_assert_cmpuint (volume_find_event (v->legs[0], MOCK_FLUSH, true)->end, <,
                    volume_find_event (v->legs[0], MOCK_WRITE, true)->begin);
  log_lines_await_count ("*can be relied on again*", 1);
  g_assert_true (volume_flush (v) == !fua);
  g_assert_true (volume_flush (v));
  volume_assert_marks_kept (v, BIT (0));
}

/* Flushes go on failing: the mirror tries at longer and longer intervals, at once and after 1, 3
 * and 7 seconds.
 */
static void
test_quorum_tries (struct volume *v, unsigned int unused)
{
  uint64_t end = clock_now () + 9 * NSEC_PER_SEC;

  volume_again (v, 1, SECTORS, CHUNK, BIT (0), &volume_plain);
  volume_start_quiet (v);
  g_assert_true (volume_write (v, 1, 0, 1));
  volume_fail (v, 0, MOCK_FLUSH, EIO, 0, 0);
  g_assert_false (volume_flush (v));
  while (clock_now () < end) {
    g_assert_false (volume_write (v, 3, 2 * CHUNK, 1));
    g_usleep (G_USEC_PER_SEC / 20);
  }
  AWAIT (log_lines_count ("*cannot be written again yet*") > 1);
  g_assert_cmpuint (log_lines_count ("*cannot be written again yet*"), <=, 4);
  log_lines_clear ();
}

/* The leg cannot be written again: no write is accepted until it can. */
static void
test_quorum_fails_on (struct volume *v, unsigned int ops)
{
  volume_again (v, 1, SECTORS, CHUNK, BIT (0), &volume_forgets);
  volume_start_quiet (v);
  volume_write_marks (v);
  volume_fail_once (v, BIT (0), MOCK_FLUSH, EIO);
  volume_fail (v, 0, ops, EIO, 0, 0);
  g_assert_false (volume_flush (v));
  g_assert_false (volume_write (v, 3, 2 * CHUNK, 1));
  g_assert_false (volume_write_fua (v, 3, 2 * CHUNK, 1));
  g_assert_false (volume_flush (v));
  g_assert_cmpint (leg_byte (v, 0, 2 * CHUNK), ==, 0);
  g_assert_cmpint (volume_read (v, 0), ==, 1);
  g_assert_cmpuint (volume_in_sync (v), ==, 1);
  log_lines_await_count ("*cannot be flushed*do not count for quorum=*", 1);
  volume_heal (v);
  AWAIT (volume_write (v, 3, 2 * CHUNK, 1));
  g_assert_true (volume_flush (v));
  volume_assert_marks_kept (v, BIT (0));
}

/* The leg is written again also if no client asks for anything, and no chunk is clean before. */
static void
test_quorum_idle (struct volume *v, unsigned int unused)
{
  volume_again (v, 1, SECTORS, CHUNK, BIT (0), &volume_forgets);
  volume_fail_once (v, BIT (0), MOCK_FLUSH, EIO);
  volume_start (v);
  volume_write_marks (v);
  AWAIT (!dm_log_is_dirty (v->log));
  log_lines_await_count ("*leg0*flush*failed*", 1);
  g_assert_false (volume_flush (v));
  volume_assert_marks_kept (v, BIT (0));
}

/* The same when the mirror is stopped. */
static void
test_quorum_stop (struct volume *v, unsigned int unused)
{
  volume_again (v, 1, SECTORS, CHUNK, BIT (0), &volume_forgets);
  volume_start_quiet (v);
  volume_write_marks (v);
  volume_fail_once (v, BIT (0), MOCK_FLUSH, EIO);
  volume_stop (v);
  volume_assert_marks_kept (v, BIT (0));
}

/* A block that cannot be read does not keep the others from being written again. */
static void
test_quorum_bad_block (struct volume *v, unsigned int unused)
{
  volume_again (v, 1, SECTORS, CHUNK, BIT (0), &volume_forgets);
  volume_start_quiet (v);
  volume_write_marks (v);
  volume_fail (v, 0, MOCK_READ, EIO, CHUNK / 2 + 1, 1);
  volume_fail_once (v, BIT (0), MOCK_FLUSH, EIO);
  g_assert_false (volume_flush (v));
  g_assert_true (volume_write (v, 3, 2 * CHUNK, 1));
  volume_assert_marks_kept (v, BIT (0));
}

/* Blocks that cannot be read when they should be written again are written later, before their
 * chunk is clean.
 */
static void
test_quorum_unread (struct volume *v, unsigned int unused)
{
  sector_t i;

  volume_again (v, 1, SECTORS, CHUNK, BIT (0), &volume_cached);
  volume_start (v);
  g_assert_true (volume_write (v, 1, 0, 16));
  volume_fail (v, 0, MOCK_READ, EIO, 0, 16);
  volume_fail_once (v, BIT (0), MOCK_FLUSH, EIO);
  g_assert_false (volume_flush (v));
  AWAIT (volume_write (v, 2, 2 * CHUNK, 1));
  volume_heal (v);
  AWAIT (!dm_log_is_dirty (v->log));
  volume_crash (v, 1);
  for (i = 0; i < 16; i++)
    g_assert_cmpint (leg_byte (v, 0, i), ==, 1);
}

/* Holes are written again as holes, as there may be no room for anything else. */
static void
test_quorum_holes (struct volume *v, unsigned int unused)
{
  uint64_t before;

  volume_again (v, 1, SECTORS, CHUNK, BIT (0), &volume_thin);
  volume_start_quiet (v);
  g_assert_true (volume_write (v, 1, 0, DM_SUM_SECTORS));
  g_assert_true (volume_write (v, 0, CHUNK, 1));
  before = mock_allocated (v->legs[0]);
  volume_fail_once (v, BIT (0), MOCK_FLUSH, EIO);
  g_assert_false (volume_flush (v));
  volume_clear_traces (v);
  g_assert_true (volume_write (v, 3, 0, 1));
  g_assert_cmpuint (mock_allocated (v->legs[0]), <=, before);
  g_assert_cmpuint (mock_count (v->legs[0], MOCK_PUNCH), >, 0);
}

/* The leg is not written again before the server ends, and the next server does not know of it.
 * What the next one has let a client read is kept if a flush has succeeded since, also if the leg
 * cannot be written or flushed at first, as OPS says.
 */
static void
test_quorum_read (struct volume *v, unsigned int ops)
{
  volume_again (v, 1, SECTORS, CHUNK, BIT (0), &volume_cached);
  volume_start_quiet (v);
  g_assert_true (volume_write_fua (v, 1, 0, 2));
  g_assert_true (volume_write (v, 2, 0, 2));
  volume_fail (v, 0, MOCK_FLUSH, EIO, 0, 0);
  g_assert_false (volume_flush (v));
  volume_stop (v);
  volume_heal (v);
  volume_start_quiet (v);
  if (ops != 0)
    volume_fail (v, 0, ops, EIO, 0, 0);
  g_assert_cmpint (volume_read (v, 0), ==, 2);
  if (ops != 0) {
    g_assert_false (volume_flush (v));
    volume_heal (v);
    AWAIT (volume_flush (v));
  }
  g_assert_true (volume_flush (v));
  volume_crash (v, 1);
  g_assert_cmpint (leg_byte (v, 0, 0), ==, 2);
  g_assert_cmpint (leg_byte (v, 0, 1), ==, 2);
}

/* After a crash, what could not be written again may be lost.  The client is told, also if the leg
 * can be written before the client asks.
 */
static void
test_quorum_heard (struct volume *v, unsigned int unused)
{
  volume_again (v, 1, SECTORS, CHUNK, BIT (0), &volume_cached);
  volume_start_quiet (v);
  g_assert_true (volume_write (v, 1, 0, 1));
  volume_crash (v, 1);
  volume_start_quiet (v);
  volume_fail (v, 0, MOCK_WRITE, EIO, 0, 0);
  g_assert_cmpint (volume_read (v, 0), >=, 0);
  volume_heal (v);
  AWAIT (volume_write (v, 2, 0, 1));
  g_assert_false (volume_flush (v));
  g_assert_true (volume_flush (v));
}

/*----------------------------------------------------------------------
 * Two legs
 */

/* A FUA write cannot be flushed on two legs.  None is dropped; both are written again, or one if
 * the other is BAD.
 */
static void
test_quorum_two_legs (struct volume *v, unsigned int bad)
{
  volume_again (v, 2, SECTORS, CHUNK, BIT (0) | BIT (1), &volume_forgets);
  v->options.quorum = 2;
  volume_start (v);
  volume_write_marks (v);
  volume_fail_once (v, BIT (0) | BIT (1), MOCK_FLUSH, EIO);
  if (bad)
    volume_kill (v, 1, MOCK_FLUSH, EIO);
  g_assert_false (volume_write_fua (v, 3, 2 * CHUNK, 1));
  if (!bad)
    g_assert_cmpuint (volume_in_sync (v), ==, 2);
  g_assert_true (volume_write (v, 4, 2 * CHUNK, 1) == !bad);
  g_assert_cmpuint (volume_in_sync (v), ==, bad ? 1 : 2);
  g_assert_false (volume_flush (v));
  g_assert_true (volume_flush (v) == !bad);
  volume_assert_marks_kept (v, bad ? BIT (0) : BIT (0) | BIT (1));
}

/* Neither leg can be written again: a read ends all the same. */
static void
test_quorum_refused (struct volume *v, unsigned int unused)
{
  struct client reader = { .v = v, .what = CLIENT_READ, .count = 1 };

  volume_again (v, 2, SECTORS, CHUNK, BIT (0) | BIT (1), &volume_forgets);
  volume_start_quiet (v);
  g_assert_true (volume_write (v, 1, 0, 1));
  volume_fail_once (v, BIT (0) | BIT (1), MOCK_FLUSH, EIO);
  g_assert_false (volume_write_fua (v, 3, 2 * CHUNK, 1));
  volume_fail (v, 0, MOCK_WRITE, EIO, 0, 0);
  volume_fail (v, 1, MOCK_WRITE, EIO, 0, 0);
  client_start (&reader);
  AWAIT (__atomic_load_n (&reader.ended, __ATOMIC_ACQUIRE));
  g_assert_true (client_finish (&reader));
  g_assert_cmpint (reader.byte, ==, 1);
}

/* LEG does not show any more what it has lost: the legs are made alike before that is read. */
static void
test_quorum_alike (struct volume *v, unsigned int leg)
{
  int first;

  volume_again (v, 2, SECTORS, CHUNK, BIT (0) | BIT (1), &volume_forgets);
  volume_start_quiet (v);
  g_assert_true (volume_write (v, 1, 0, 1));
  volume_fail_once (v, BIT (0) | BIT (1), MOCK_FLUSH, EIO);
  g_assert_false (volume_write_fua (v, 3, 2 * CHUNK, 1));
  leg_set (v, leg, 0, 0, 1);
  first = volume_read (v, 0);
  g_assert_cmpint (first, >=, 0);
  volume_assert_alike (v, BIT (0) | BIT (1));
  volume_crash (v, 1);
  g_assert_cmpint (leg_byte (v, 0, 0), ==, first);
  g_assert_cmpint (leg_byte (v, 1, 0), ==, first);
}

/*----------------------------------------------------------------------
 * Another leg recovers from one that cannot be flushed
 */

/* The recovered leg takes the place of the other, and counts for the quorum. */
static void
test_quorum_recovering (struct volume *v, unsigned int unused)
{
  volume_again (v, 2, SECTORS, CHUNK, BIT (0), &volume_forgets);
  volume_start_quiet (v);
  volume_write_marks (v);
  volume_kill (v, 0, MOCK_FLUSH, EIO);
  g_assert_false (volume_flush (v));
  g_assert_false (volume_write (v, 3, 0, 1));
  g_assert_cmpint (dm_mirror_start (v->mirror), ==, 0);
  volume_await_state (v, 1, DM_MIRROR_IN_SYNC);
  g_assert_cmpint (leg_state (v, 0), ==, DM_MIRROR_FAILED);
  g_assert_true (volume_write (v, 3, 2 * CHUNK, 1));
  g_assert_true (volume_flush (v));
  volume_assert_marks_kept (v, BIT (1));
}

/* The only leg in sync could not be flushed, once, and cannot be written again. */
static void
start_with_suspect (struct volume *v)
{
  volume_again (v, 2, SECTORS, CHUNK, BIT (0), &volume_forgets);
  volume_start_quiet (v);
  g_assert_true (volume_write (v, 1, 0, 1));
  volume_fail_once (v, BIT (0), MOCK_FLUSH, EIO);
  volume_fail (v, 0, MOCK_WRITE, EIO, 0, 0);
  g_assert_false (volume_flush (v));
}

/* The same if the leg cannot be written.  The log never has both legs in sync. */
static void
test_quorum_recovered (struct volume *v, unsigned int unused)
{
  start_with_suspect (v);
  g_assert_cmpint (dm_mirror_start (v->mirror), ==, 0);
  log_lines_await ("*region 1 * is in sync*"); /* the status does not wait for the commit */
  volume_crash (v, 1);
  volume_load (v);
  g_assert_cmpint (log_state (v, 0), !=, DM_LOG_IN_SYNC);
  g_assert_cmpint (log_state (v, 1), ==, DM_LOG_IN_SYNC);
}

/* After the copy, the leg shows something else.  That is copied to the other leg, too, also if it
 * cannot be read for a while (UNREAD).
 */
static void
test_quorum_shows_less (struct volume *v, unsigned int unread)
{
  start_with_suspect (v);
  volume_fail (v, 0, MOCK_READ, EPERM, 5 * CHUNK, 1);
  g_assert_cmpint (dm_mirror_start (v->mirror), ==, 0);
  AWAIT (leg_out_of_sync (v, 1) == CHUNK * SECTOR);
  g_assert_cmpint (leg_byte (v, 1, 0), ==, 1);
  leg_set (v, 0, 7, 0, 1);
  volume_heal (v);
  volume_fail (v, 0, MOCK_READ, EPERM, 5 * CHUNK, 1);
  if (unread)
    volume_fail (v, 0, MOCK_READ, EIO, 0, 1);
  log_lines_await_count ("*can be relied on again*", 1);
  volume_heal (v);
  volume_await_in_sync (v);
  volume_assert_alike (v, BIT (0) | BIT (1));
}

/* The same if it cannot be flushed once more while the other leg recovers: it may have lost that
 * only now.
 */
static void
test_quorum_shows_less_still (struct volume *v, unsigned int unused)
{
  const struct mock_fault fails = {
    .ops = MOCK_FLUSH, .times = 1, .gate = &v->gate, .error = EIO
  };

  volume_again (v, 2, SECTORS, CHUNK, BIT (0), &volume_forgets);
  volume_start_quiet (v);
  g_assert_true (volume_write (v, 1, 0, 1));
  volume_fail_once (v, BIT (0), MOCK_FLUSH, EIO);
  g_assert_false (volume_flush (v));
  mock_fault (v->legs[0], &fails);
  volume_hold (v->legs[1], MOCK_FLUSH, &v->log_gate);
  g_assert_cmpint (dm_mirror_start (v->mirror), ==, 0);
  mock_gate_await (&v->gate, 1);
  mock_gate_await (&v->log_gate, 1);
  AWAIT (leg_byte (v, 1, 0) == 1);
  leg_set (v, 0, 7, 0, 1);
  mock_gate_open (&v->gate);
  log_lines_await_count ("*cannot be written again yet*", 1);
  mock_gate_open (&v->log_gate);
  volume_await_state (v, 1, DM_MIRROR_IN_SYNC);
  g_assert_cmpint (leg_byte (v, 1, 0), ==, 7);
}

/* The other leg does not join while this one is being written again. */
static void
test_quorum_join (struct volume *v, unsigned int unused)
{
  const struct mock_fault fails = {
    .ops = MOCK_FLUSH, .gate = &v->gate, .error = EIO
  };
  /* The flush before its stamp, when everything has been copied to it. */
  const struct mock_fault held = {
    .ops = MOCK_FLUSH, .after = 4, .gate = &v->log_gate
  };
  const struct mock_options options = {
    .fua_by_flush = true, .forgets = true, .has_stamp = true, .max_trace = 4096
  };

  volume_again (v, 2, SECTORS, CHUNK, BIT (0), &options);
  volume_start_quiet (v);
  g_assert_true (volume_write (v, 1, 0, 1));
  volume_fail_once (v, BIT (0), MOCK_FLUSH, EIO);
  volume_fail (v, 0, MOCK_WRITE, EIO, 0, 0);
  g_assert_false (volume_flush (v));
  mock_fault (v->legs[1], &held);
  g_assert_cmpint (dm_mirror_start (v->mirror), ==, 0);
  mock_gate_await (&v->log_gate, 1);
  mock_clear_faults (v->legs[0]);
  mock_fault (v->legs[0], &fails);
  mock_gate_await (&v->gate, 1);
  leg_set (v, 0, 7, 0, 1);      /* leg 0 loses the write now */
  g_assert_cmpint (volume_read (v, 0), ==, 7);
  mock_gate_open (&v->log_gate);
  g_usleep (200000);
  g_assert_cmpint (leg_state (v, 1), ==, DM_MIRROR_RECOVERING);
  mock_gate_open (&v->gate);
  volume_await_state (v, 1, DM_MIRROR_IN_SYNC);
  g_assert_cmpint (leg_byte (v, 1, 0), ==, 7);
}

/*----------------------------------------------------------------------
 * After a crash the only leg may not have kept what it shows, either
 */

/* The leg cannot be written any more: another one recovers from it and takes its place. */
static void
test_quorum_replaced (struct volume *v, unsigned int unused)
{
  volume_again (v, 2, SECTORS, CHUNK, BIT (0), &volume_plain);
  volume_start_quiet (v);
  g_assert_true (volume_write (v, 1, 0, 1));
  volume_crash (v, 1);
  volume_fail (v, 0, MOCK_WRITE, EIO, 0, 0);
  volume_start (v);
  volume_await_state (v, 1, DM_MIRROR_IN_SYNC);
}

/* What it shows as zeroes is written again, too. */
static void
test_quorum_zero (struct volume *v, unsigned int unused)
{
  unsigned long absent;

  volume_again (v, 1, SECTORS, CHUNK, BIT (0), &volume_cached_thin);
  volume_start_quiet (v);
  g_assert_cmpint (dm_log_begin (v->log, 0, CHUNK, &absent), ==, 0);
  volume_crash (v, 1);
  volume_clear_traces (v);
  volume_start (v);
  AWAIT (dm_log_next_unreconciled (v->log, 0, CHUNKS) == CHUNKS);
  g_assert_cmpuint (mock_changed (v->legs[0]), >=, CHUNK * SECTOR);
}

/* All is written again once; by the next server, if this one ENDS before it has begun. */
static void
test_quorum_once (struct volume *v, unsigned int ends)
{
  volume_again (v, 1, SECTORS, CHUNK, BIT (0), &volume_cached);
  volume_start_quiet (v);
  g_assert_true (volume_write (v, 1, 0, SECTORS));
  volume_crash (v, 1);
  volume_clear_traces (v);
  if (ends) {
    volume_start_quiet (v);
    volume_stop (v);
    g_assert_cmpuint (mock_changed (v->legs[0]), ==, 0);
  }
  volume_start (v);
  AWAIT (!dm_log_is_dirty (v->log));
  volume_stop (v);
  g_assert_cmpuint (mock_changed (v->legs[0]), ==, SECTORS * SECTOR);
  volume_load (v);
  g_assert_false (dm_log_is_dirty (v->log));
}

/* The leg cannot be reached for a moment: that is not taken for a leg that cannot be written. */
static void
test_quorum_offline (struct volume *v, unsigned int unused)
{
  volume_again (v, 1, SECTORS, CHUNK, BIT (0), &volume_cached);
  volume_start_quiet (v);
  g_assert_true (volume_write_fua (v, 1, 0, SECTORS));
  volume_crash (v, 1);
  volume_start_quiet (v);
  volume_fail (v, 0, MOCK_ANY, ENOTCONN, 0, 0);
  leg_set_offline (v, 0, true);
  g_assert_cmpint (volume_read (v, 0), ==, -1);
  volume_heal (v);
  leg_set_offline (v, 0, false);
  volume_clear_traces (v);
  g_assert_cmpint (volume_read (v, 0), ==, 1);
  g_assert_cmpuint (mock_changed (v->legs[0]), ==, CHUNK * SECTOR);
  g_assert_true (volume_write (v, 2, 0, 1));
  g_assert_cmpuint (mock_changed (v->legs[0]), ==, (CHUNK + 1) * SECTOR);
}

static const struct volume_test tests[] = {
  { "f1-quorum/one-leg", test_quorum_one_leg, false, &volume_plain },
  { "f1-quorum/one-leg-fua", test_quorum_one_leg, true, &volume_plain },
  { "f1-quorum/flush-fails-on", test_quorum_fails_on, MOCK_FLUSH, &volume_plain },
  { "f1-quorum/write-fails-on", test_quorum_fails_on, MOCK_WRITE, &volume_plain },
  { "f1-quorum/tries", test_quorum_tries, 0, &volume_plain },
  { "f1-quorum/idle", test_quorum_idle, 0, &volume_plain },
  { "f1-quorum/stop", test_quorum_stop, 0, &volume_plain },
  { "f1-quorum/two-legs", test_quorum_two_legs, false, &volume_plain },
  { "f1-quorum/one-of-two", test_quorum_two_legs, true, &volume_plain },
  { "f1-quorum/alike/0", test_quorum_alike, 0, &volume_plain },
  { "f1-quorum/alike/1", test_quorum_alike, 1, &volume_plain },
  { "f1-quorum/refused", test_quorum_refused, 0, &volume_plain },
  { "f1-quorum/recovering", test_quorum_recovering, 0, &volume_plain },
  { "f1-quorum/recovered", test_quorum_recovered, 0, &volume_plain },
  { "f1-quorum/replaced", test_quorum_replaced, 0, &volume_plain },
  { "f1-quorum/zero", test_quorum_zero, 0, &volume_plain },
  { "f1-quorum/once", test_quorum_once, false, &volume_plain },
  { "f1-quorum/once/ends", test_quorum_once, true, &volume_plain },
  { "f1-quorum/offline", test_quorum_offline, 0, &volume_plain },
  { "f1-quorum/shows-less", test_quorum_shows_less, false, &volume_plain },
  { "f1-quorum/join", test_quorum_join, 0, &volume_plain },
  { "f1-quorum/shows-less/still", test_quorum_shows_less_still, 0, &volume_forgets },
  { "f1-quorum/shows-less/unread", test_quorum_shows_less, true, &volume_plain },
  { "f1-quorum/bad-block", test_quorum_bad_block, 0, &volume_plain },
  { "f1-quorum/read", test_quorum_read, 0, &volume_plain },
  { "f1-quorum/read/not-written", test_quorum_read, MOCK_WRITE, &volume_plain },
  { "f1-quorum/read/not-flushed", test_quorum_read, MOCK_FLUSH, &volume_plain },
  { "f1-quorum/heard", test_quorum_heard, 0, &volume_plain },
  { "f1-quorum/unread", test_quorum_unread, 0, &volume_plain },
  { "f1-quorum/holes", test_quorum_holes, 0, &volume_plain },
};

int
main (int argc, char *argv[])
{
  test_init (&argc, &argv);
  VOLUME_ADD_TESTS ("/mirror-loss/", tests);
  return g_test_run ();
}
