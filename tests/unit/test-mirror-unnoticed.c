/* dmio
 * Copyright the dmio authors
 * SPDX-License-Identifier: BSD-3-Clause
 */

/* F1: a leg in sync has lost a write, and the mirror does not know before it flushes that leg.
 * What the leg shows meanwhile is neither copied to other legs nor read by clients after they have
 * seen the newer data.
 */

#include <config.h>

#include "doubt.h"

/* Start the mirror with 1 in all sectors, durably. */
static void
start_filled (struct volume *v)
{
  volume_start (v);
  g_assert_true (volume_write (v, 1, 0, SECTORS));
  g_assert_true (volume_flush (v));
}

/*----------------------------------------------------------------------
 * Another leg recovers from it
 */

/* Add a leg that had failed, and wait until it has got what another one shows. */
static void
add_again (struct volume *v, unsigned int number)
{
  leg_set (v, number, 9, ELSEWHERE, 1);
  volume_add_leg (v, number);
  AWAIT (leg_byte (v, number, ELSEWHERE) == 1);
}

/* The last of LEGS legs recovers from leg 0.  Before it takes the place of leg 0, the loss is
 * noticed.
 */
static void
check_unnoticed (struct volume *v, unsigned int legs)
{
  const struct mock_fault bad = {
    .ops = MOCK_FLUSH, .gate = &v->gate, .error = EIO,
  };
  unsigned int last = legs - 1;

  g_assert_cmpint (dm_mirror_fail (v->mirror, last), ==, 0);
  mock_fault (v->legs[0], &bad);
  g_assert_true (volume_write (v, 7, ELSEWHERE, 1));
  leg_set (v, 0, 1, ELSEWHERE, 1);
  add_again (v, last);
  mock_gate_open (&v->gate);
  log_lines_await ("*leg0*flush failed*");
  g_assert_false (volume_flush (v) && volume_read (v, ELSEWHERE) != 7);
  volume_heal (v);
  for (last = 0; last < legs; last++)
    leg_set_late_until (v, last, clock_now ());
  volume_await_in_sync (v);
  volume_assert_alike (v, BIT (legs) - 1);
}

static void
test_unnoticed (struct volume *v, unsigned int unused)
{
  volume_again (v, 2, SECTORS, CHUNK, BIT (2) - 1, &volume_plain);
  start_filled (v);
  check_unnoticed (v, 2);
}

/* The same while leg 1 is in sync but for chunks in doubt. */
static void
test_partial_unnoticed (struct volume *v, unsigned int unused)
{
  doubt_start_partial (v, 1, LEGS, 1);
  check_unnoticed (v, LEGS);
}

/* Leg 0 leaves before the loss is noticed: leg 2, which was copied from it, is not taken for a leg
 * that has the lost write.
 */
static void
test_unnoticed_left (struct volume *v, unsigned int by_error)
{
  const struct mock_fault held = {
    .ops = MOCK_FLUSH, .gate = &v->gate, .error = EIO,
  };

  start_filled (v);
  g_assert_cmpint (dm_mirror_fail (v->mirror, 2), ==, 0);
  mock_fault (v->legs[0], &held);
  g_assert_true (volume_write (v, 7, ELSEWHERE, 1));
  leg_set (v, 0, 1, ELSEWHERE, 1);
  v->options.policy = DM_MIRROR_READ_FIRST;
  volume_add_leg (v, 2);        /* it has what leg 0 shows, so leg 1 is not asked */
  AWAIT (volume_compared (v) > ELSEWHERE);
  if (by_error) {
    volume_kill (v, 0, MOCK_WRITE, EIO);
    g_assert_true (volume_write (v, 8, AT, 1));
  }
  else
    g_assert_cmpint (dm_mirror_fail (v->mirror, 0), ==, 0);
  g_assert_cmpint (leg_state (v, 0), ==, DM_MIRROR_FAILED);
  mock_gate_open (&v->gate);
  volume_await_state (v, 2, DM_MIRROR_IN_SYNC);
  volume_assert_alike (v, BIT (1) | BIT (2));
  g_assert_cmpint (leg_byte (v, 2, ELSEWHERE), ==, 7);
}

/* Leg 0 has a bad sector, and leg 1, which has lost a write there, could give it to leg 2: that
 * loss is noticed, and no leg has the write any more.
 */
static void
test_unnoticed_copied (struct volume *v, unsigned int unused)
{
  start_filled (v);
  g_assert_cmpint (dm_mirror_fail (v->mirror, 2), ==, 0);
  g_assert_true (volume_write (v, 7, ELSEWHERE, 1));
  volume_spoil_sector (v, 0, ELSEWHERE);
  volume_kill (v, 1, MOCK_FLUSH, EIO);
  leg_set (v, 1, 1, ELSEWHERE, 1);
  volume_add_leg (v, 2);
  AWAIT (leg_state (v, 1) == DM_MIRROR_FAILED);
  g_assert_cmpint (volume_read (v, ELSEWHERE), ==, -1);
}

/* Leg 0 has only lost its connection for a moment, and nothing with it: the other leg goes on
 * recovering from it.
 */
static void
test_source_blinks (struct volume *v, unsigned int unused)
{
  const struct mock_fault hold = { .ops = MOCK_WRITE, .gate = &v->gate, .times = 1 };

  volume_again (v, 2, 8 * SECTORS, CHUNK, BIT (0), &volume_plain);
  leg_set (v, 0, 5, 0, 8 * SECTORS);
  mock_fault (v->legs[1], &hold);
  volume_start (v);
  mock_gate_await (&v->gate, 1);
  leg_set_offline (v, 0, true);
  volume_fail (v, 0, MOCK_READ | MOCK_FLUSH, ENOTCONN, 0, 0);
  mock_gate_open (&v->gate);
  g_usleep (G_USEC_PER_SEC / 2);
  mock_clear_faults (v->legs[0]);
  leg_set_offline (v, 0, false);
  volume_await_in_sync (v);
  g_assert_cmpuint (log_lines_count ("*leg1*has failed*"), ==, 0);
  volume_assert_alike (v, BIT (2) - 1);
}

/*----------------------------------------------------------------------
 * Other legs are repaired, or made alike
 */

/* A leg with a bad sector is written again with what the others have kept. */
static void
test_unnoticed_repair (struct volume *v, unsigned int unused)
{
  v->backwards = true;
  v->options.policy = DM_MIRROR_READ_FIRST;
  start_filled (v);
  g_assert_true (volume_write (v, 7, ELSEWHERE, 1));
  volume_kill (v, 0, MOCK_FLUSH, EIO);
  leg_set (v, 0, 1, ELSEWHERE, 1);
  volume_spoil_sector (v, 2, ELSEWHERE);
  g_assert_cmpint (volume_read (v, ELSEWHERE), ==, 7);
  g_assert_cmpint (leg_state (v, 0), ==, DM_MIRROR_FAILED);
  g_assert_true (volume_flush (v));
  g_assert_cmpint (volume_read (v, ELSEWHERE), ==, 7);
  volume_assert_alike (v, BIT (1) | BIT (2));
}

/* The client that reads the bad sector does not get what the leg with the loss shows. */
static void
test_unnoticed_answer (struct volume *v, unsigned int unused)
{
  v->options.policy = DM_MIRROR_READ_FIRST;
  start_filled (v);
  g_assert_true (volume_write (v, 7, ELSEWHERE, 1));
  volume_kill (v, 1, MOCK_FLUSH, EIO);
  leg_set (v, 1, 1, ELSEWHERE, 1);
  volume_spoil_sector (v, 0, ELSEWHERE);
  g_assert_cmpint (volume_read (v, ELSEWHERE), ==, 7);
  g_assert_cmpint (leg_state (v, 1), ==, DM_MIRROR_FAILED);
}

/* Both legs that are left have a bad sector, at different places: each gives the other what it can
 * read.
 */
static void
test_unnoticed_parts (struct volume *v, unsigned int unused)
{
  struct dm_io_result results[DM_IO_MAX_REGIONS];
  unsigned char data[2 * SECTOR];
  unsigned int i;

  v->options.policy = DM_MIRROR_READ_FIRST;
  start_filled (v);
  g_assert_true (volume_write (v, 7, ELSEWHERE, 2));
  volume_kill (v, 1, MOCK_FLUSH, EIO);
  for (i = 0; i < 2; i++)
    volume_spoil_sector (v, 2 * i, ELSEWHERE + i);
  g_assert_true (dm_mirror_read (v->mirror, data, ELSEWHERE, 2, results));
  g_assert_cmpint (leg_state (v, 1), ==, DM_MIRROR_FAILED);
  g_assert_cmpint (data[0], ==, 7);
}

/* All legs have refused a write to the chunk, and are made alike: not like the leg with the loss.
 */
static void
test_unnoticed_reconcile (struct volume *v, unsigned int unused)
{
  struct mock_fault refused = {
    .ops = MOCK_WRITE, .error = EIO, .times = 1, .length = SECTOR,
  };
  unsigned int i;

  volume_again (v, 2, SECTORS, CHUNK, BIT (2) - 1, &volume_plain);
  start_filled (v);
  volume_kill (v, 0, MOCK_FLUSH, EIO);
  g_assert_true (volume_write (v, 7, ELSEWHERE, 1));
  leg_set (v, 0, 1, ELSEWHERE, 1);
  for (i = 0; i < 2; i++) {
    refused.offset = (LEG_START (i) + ELSEWHERE + 1) * SECTOR;
    mock_fault (v->legs[i], &refused);
  }
  g_assert_false (volume_write (v, 8, ELSEWHERE + 1, 1));
  g_assert_cmpint (volume_read (v, ELSEWHERE), ==, 7);
}

/*----------------------------------------------------------------------
 * One that could be flushed leaves
 */

/* Leg 1, which cannot be flushed, stays, and leg 0 leaves: clients are told that what both have
 * lost is gone.
 */
static void
test_unnoticed_departure (struct volume *v, unsigned int by_user)
{
  const struct mock_fault full = {
    .ops = MOCK_WRITE, .times = 1, .error = ENOSPC,
    .offset = (LEG_START (0) + AT) * SECTOR, .length = SECTOR,
  };
  const struct mock_fault bad = {
    .ops = MOCK_WRITE, .times = 1, .error = EIO,
    .offset = (LEG_START (1) + AT) * SECTOR, .length = SECTOR,
  };
  const struct mock_fault hold = { .ops = MOCK_READ, .gate = &v->gate, .times = 1 };
  const struct mock_fault once = { .ops = MOCK_FLUSH, .error = EIO, .times = 1 };
  unsigned int i;

  volume_again (v, 2, SECTORS, CHUNK, BIT (2) - 1, &volume_plain);
  start_filled (v);
  mock_fault (v->legs[0], &full);
  mock_fault (v->legs[1], &bad);
  mock_fault (v->legs[0], &hold);
  g_assert_false (volume_write_fua (v, 8, AT, 1));
  g_assert_cmpuint (volume_in_sync (v), ==, 2);
  mock_gate_await (&v->gate, 1);        /* what is dirty is written again */
  g_assert_false (volume_flush (v));    /* the client is told of the first loss */
  g_assert_true (volume_write (v, 7, ELSEWHERE, 1));
  for (i = 0; i < 2; i++)
    leg_set (v, i, 1, ELSEWHERE, 1);
  mock_fault (v->legs[1], &once);
  if (by_user)
    g_assert_cmpint (dm_mirror_fail (v->mirror, 0), ==, 0);
  else
    volume_kill (v, 0, MOCK_FLUSH, EIO);
  mock_gate_open (&v->gate);
  AWAIT (leg_state (v, 0) == DM_MIRROR_FAILED);
  log_lines_await ("*leg1*can be relied on again*");
  g_assert_false (volume_flush (v));
}

static const struct volume_test tests[] = {
  { "s5-partial/unnoticed", test_partial_unnoticed, 0, &volume_plain },
  { "f1-unnoticed/flushed", test_unnoticed, 0, &volume_plain },
  { "f1-unnoticed/left-by-user", test_unnoticed_left, false, &volume_plain },
  { "f1-unnoticed/left-by-error", test_unnoticed_left, true, &volume_plain },
  { "f1-unnoticed/repair", test_unnoticed_repair, 0, &volume_plain },
  { "f1-unnoticed/answer", test_unnoticed_answer, 0, &volume_plain },
  { "f1-unnoticed/parts", test_unnoticed_parts, 0, &volume_plain },
  { "f1-unnoticed/departure-by-error", test_unnoticed_departure, false, &volume_plain },
  { "f1-unnoticed/departure-by-user", test_unnoticed_departure, true, &volume_plain },
  { "f1-unnoticed/blinks", test_source_blinks, 0, &volume_plain },
  { "f1-unnoticed/copied", test_unnoticed_copied, 0, &volume_plain },
  { "f1-unnoticed/reconcile", test_unnoticed_reconcile, 0, &volume_plain },
};

int
main (int argc, char *argv[])
{
  test_init (&argc, &argv);
  VOLUME_ADD_TESTS ("/mirror-unnoticed/", tests);
  return g_test_run ();
}
