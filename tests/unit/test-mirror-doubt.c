/* dmio
 * Copyright the dmio authors
 * SPDX-License-Identifier: BSD-3-Clause
 */

/* S5: a write that was sent to the server of a leg is done long after its connection has ended,
 * when newer data has been acknowledged.  Until that can no longer happen, the chunk is in doubt
 * on the leg, and must not be read or copied there.  Legs that are in sync but for such chunks are
 * in test-mirror-partial.c.
 */

#include <config.h>

#include "doubt.h"
#include "log-changes.h"

/* Clients read BYTE at AT all the time, and in the end it is on all legs. */
static void
assert_right (struct volume *v, int byte)
{
  unsigned int i;

  for (i = 0; i < 30; i++)
    g_assert_cmpint (volume_read (v, AT), ==, byte);
  volume_await_in_sync (v);
  g_assert_cmpint (volume_read (v, AT), ==, byte);
  g_assert_cmpint (volume_read (v, ELSEWHERE), ==, 1);
  volume_assert_alike (v, v->num_legs == LEGS ? ALL_LEGS : BIT (0));
}

/*----------------------------------------------------------------------
 * The server was killed with writes in flight
 */

/* Some legs are in doubt, and are recovered at once, but for what was dirty.  The others stay in
 * sync.
 */
static void
test_restart (struct volume *v, unsigned int late)
{
  unsigned int i;

  doubt_crash (v, late);
  volume_start (v);
  for (i = 0; i < LEGS; i++)
    g_assert_true ((late & BIT (i)) == 0 ||
                   leg_state (v, i) != DM_MIRROR_IN_SYNC);
  for (i = 0; i < LEGS; i++)
    if (late & BIT (i))
      volume_await_state (v, i, DM_MIRROR_RECOVERING);
  g_assert_true (volume_write (v, 3, AT, 1));
  g_assert_true (volume_flush (v));
  for (i = 0; i < LEGS; i++)
    if (late & BIT (i)) {
      g_assert_cmpint (leg_byte (v, i, AT), ==, 3);
      leg_set (v, i, 2, AT, 1);
    }
  assert_right (v, 3);
}

/* A request to the chunk in doubt waits, and others do not.  Meanwhile an old write lands on these
 * legs.
 */
static void
check_waits (struct volume *v, bool write, unsigned long legs)
{
  struct client waiting = {
    .v = v, .what = write ? CLIENT_WRITE : CLIENT_READ, .byte = 3,
    .sector = AT, .count = 1,
  };
  unsigned int i;

  client_start (&waiting);
  g_assert_true (volume_write (v, 1, ELSEWHERE, 1));
  g_assert_cmpint (volume_read (v, ELSEWHERE), ==, 1);
  for (i = 0; i < v->num_legs; i++)
    if (legs & BIT (i))
      leg_set (v, i, 9, AT, 1);
  g_assert_false (client_ends_soon (&waiting));
  g_assert_true (client_finish (&waiting));
  if (!write)
    g_assert_cmpint (waiting.byte, ==, volume_read (v, AT));
  assert_right (v, write ? 3 : waiting.byte);
}

/* All legs are in doubt, and stay in sync. */
static void
test_restart_waits (struct volume *v, unsigned int write)
{
  doubt_crash (v, ALL_LEGS);
  volume_start (v);
  g_assert_cmpuint (volume_in_sync (v), ==, LEGS);
  check_waits (v, write, BIT (1));
}

/* The same if one leg is not in doubt, but the quorum needs two. */
static void
test_restart_quorum (struct volume *v, unsigned int write)
{
  doubt_crash (v, BIT (1) | BIT (2));
  v->options.quorum = 2;
  volume_start (v);
  g_assert_cmpuint (volume_in_sync (v), ==, LEGS);
  check_waits (v, write, BIT (1));
}

/* Nothing is copied from the only leg in sync while it is in doubt, since the other legs would
 * then differ from it.
 */
static void
test_restart_source (struct volume *v, unsigned int unused)
{
  volume_again (v, LEGS, SECTORS, CHUNK, BIT (0), &volume_plain);
  volume_start_quiet (v);
  g_assert_true (volume_write (v, 1, 0, SECTORS));
  volume_crash (v, 1);
  doubt_set_late (v, BIT (0));
  volume_start (v);
  volume_await_state (v, 1, DM_MIRROR_RECOVERING);
  g_usleep (G_USEC_PER_SEC);
  leg_set (v, 0, 2, AT, 1);
  volume_await_in_sync (v);
  volume_assert_alike (v, ALL_LEGS);
}

/* A copier of the last server may have been writing to a leg what was out of sync there, although
 * no client wrote it: that is in doubt, too.
 */
static void
test_restart_copied (struct volume *v, unsigned int unused)
{
  volume_again (v, LEGS, SECTORS, CHUNK, BIT (0) | BIT (2), &volume_plain);
  volume_start_quiet (v);
  commit_recover (v->log, 1, NULL);   /* as a copier does first */
  g_assert_cmpint (dm_log_keep_lease (v->log), ==, 0);
  volume_crash (v, 1);
  doubt_set_late (v, BIT (1));
  volume_start (v);
  volume_await_state (v, 1, DM_MIRROR_RECOVERING);
  g_usleep (G_USEC_PER_SEC);
  leg_set (v, 1, 2, AT, 1);
  volume_await_in_sync (v);
  volume_assert_alike (v, ALL_LEGS);
}

/* The same after an orderly end: nothing is in doubt. */
static void
test_restart_in_order (struct volume *v, unsigned int unused)
{
  volume_again (v, LEGS, SECTORS, CHUNK, BIT (0) | BIT (2), &volume_plain);
  doubt_set_late (v, BIT (1));
  v->legs[1]->late = 1000 * NSEC_PER_SEC;
  volume_start_quiet (v);
  commit_recover (v->log, 1, NULL);
  g_assert_cmpint (dm_log_keep_lease (v->log), ==, 0);
  volume_stop (v);
  volume_start (v);
  volume_await_in_sync (v);
  volume_assert_alike (v, ALL_LEGS);
}

/* A leg that could not be reached at the start is found soon after it. */
static void
test_restart_missing (struct volume *v, unsigned int unused)
{
  doubt_crash (v, BIT (1));
  v->closed = BIT (1);
  v->options.degraded = true;
  volume_start (v);
  g_assert_true (volume_write (v, 3, AT, 1));
  volume_add_leg (v, 1);
  volume_await_state (v, 1, DM_MIRROR_RECOVERING);
  leg_set (v, 1, 2, AT, 1);
  assert_right (v, 3);
}

/* A server in between did without the leg, and ended in order: an old write may land all the same.  It had only
 * these COPIES of the log, and so cannot know what the leg has.
 */
static void
test_restart_without (struct volume *v, unsigned int copies)
{
  doubt_crash (v, BIT (1));
  v->given = BIT (0) | BIT (2);
  v->copies_given = copies;
  v->options.degraded = true;
  volume_start_quiet (v);
  g_assert_true (volume_write (v, 3, AT, 1));
  volume_stop (v);
  v->given = ALL_LEGS;
  v->copies_given = BIT (0) | BIT (1);
  volume_start (v);
  g_usleep (G_USEC_PER_SEC);
  leg_set (v, 1, 2, AT, 1);
  assert_right (v, 3);
}

/* The last server did not write to a leg, whether it was CRASHED or not: the leg is not in doubt.
 */
static void
test_not_written (struct volume *v, unsigned int crashed)
{
  v->legs[1]->late = 1000 * NSEC_PER_SEC;
  volume_fill (v, 1);
  v->given = BIT (0) | BIT (2);
  v->options.degraded = true;
  volume_start_quiet (v);
  g_assert_true (volume_write (v, 2, AT, 1));
  g_assert_true (volume_flush (v));
  if (crashed)
    volume_crash (v, 1);
  else
    volume_stop (v);
  v->given = ALL_LEGS;
  volume_start (v);
  assert_right (v, 2);
}

/*----------------------------------------------------------------------
 * A leg has lost its connection with a write in flight
 */

/* The leg is used again at once, and only the chunk in doubt is out of sync on it. */
static void
test_lost (struct volume *v, unsigned int leg)
{
  doubt_lose_change (v, leg, 10 * LATE_NSEC, true);
  volume_await_state (v, leg, DM_MIRROR_RECOVERING);
  g_assert_true (volume_write (v, 3, AT, 1));
  g_assert_cmpint (leg_byte (v, leg, AT), ==, 3);
  g_assert_cmpuint (leg_out_of_sync (v, leg), ==, CHUNK * SECTOR);
  leg_set (v, leg, 2, AT, 1);
  leg_set_late_until (v, leg, clock_now () + NSEC_PER_SEC);
  assert_right (v, 3);
}

/* What else is out of sync on it is copied at once. */
static void
test_lost_others (struct volume *v, unsigned int leg)
{
  doubt_lose_change (v, leg, 10 * LATE_NSEC, true);
  g_assert_true (volume_write (v, 1, ELSEWHERE, 1));
  volume_await_state (v, leg, DM_MIRROR_RECOVERING);
  AWAIT (leg_out_of_sync (v, leg) == CHUNK * SECTOR);
  g_assert_true (clock_now () < v->legs[leg]->late_until);
  leg_set (v, leg, 9, AT, 1);
  leg_set_late_until (v, leg, clock_now () + NSEC_PER_SEC);
  assert_right (v, 2);
}

/* It was the last leg in sync, so no other can be read: requests to the chunk wait. */
static void
test_lost_last (struct volume *v, unsigned int write)
{
  volume_again (v, 1, SECTORS, CHUNK, BIT (0), &volume_plain);
  doubt_lose_change (v, 0, 2 * LATE_NSEC, false);
  check_waits (v, write, BIT (0));
}

/* A crash a while later, when the old write may still land: the chunk in doubt is dirty. */
static void
test_lost_crash (struct volume *v, unsigned int leg)
{
  doubt_lose_change (v, leg, 10 * LATE_NSEC, true);
  volume_await_state (v, leg, DM_MIRROR_RECOVERING);
  g_usleep (6 * G_USEC_PER_SEC);        /* else it would be clean by now */
  volume_crash (v, 1);
  volume_load (v);
  g_assert_true (log_is_dirty (v, 3));
  g_assert_true (log_is_out_of_sync (v, leg, 3));
}

static const struct volume_test tests[] = {
  { "s5-restart/one", test_restart, BIT (0), &volume_plain },
  { "s5-restart/two", test_restart, BIT (1) | BIT (2), &volume_plain },
  { "s5-restart/all-read", test_restart_waits, false, &volume_plain },
  { "s5-restart/all-write", test_restart_waits, true, &volume_plain },
  { "s5-restart/quorum-read", test_restart_quorum, false, &volume_plain },
  { "s5-restart/quorum-write", test_restart_quorum, true, &volume_plain },
  { "s5-restart/in-order", test_restart_in_order, 0, &volume_plain },
  { "s5-restart/not-written", test_not_written, false, &volume_plain },
  { "s5-restart/not-written/crash", test_not_written, true, &volume_plain },
  { "s5-restart/missing", test_restart_missing, 0, &volume_plain },
  { "s5-restart/without", test_restart_without, BIT (0) | BIT (1), &volume_plain },
  { "s5-restart/without/distrusted", test_restart_without, BIT (0), &volume_plain },
  { "s5-restart/source", test_restart_source, 0, &volume_plain },
  { "s5-restart/copied", test_restart_copied, 0, &volume_plain },
  { "s5-lost/first", test_lost, 0, &volume_plain },
  { "s5-lost/second", test_lost, 1, &volume_plain },
  { "s5-lost/others", test_lost_others, 1, &volume_plain },
  { "s5-lost/last-read", test_lost_last, false, &volume_plain },
  { "s5-lost/last-write", test_lost_last, true, &volume_plain },
  { "s5-lost/crash", test_lost_crash, 1, &volume_plain },
};

int
main (int argc, char *argv[])
{
  test_init (&argc, &argv);
  VOLUME_ADD_TESTS ("/mirror-doubt/", tests);
  return g_test_run ();
}
