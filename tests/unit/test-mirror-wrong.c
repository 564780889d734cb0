/* dmio
 * Copyright the dmio authors
 * SPDX-License-Identifier: BSD-3-Clause
 */

/* A leg that returns wrong data too often is failed, unless it is needed (I4).  The mirror has
 * checksums and runs without its threads; leg 0 is read first.
 */

#include <config.h>

#include "dm-mirror/monitor/monitor-private.h"
#include "dm-mirror/members/members-private.h"
#include "volume.h"

#define BLOCK ((sector_t)DM_SUM_SECTORS)
#define APART (16 * BLOCK)
#define SIZE (APART * (WRONG_RANGES_LIMIT + 16))
#define RIGHT 1
#define WRONG 0x66
#define HOUR (3600 * NSEC_PER_SEC)
#define REASON "it has returned wrong data too often"

static void
ignore (void *context, const struct dm_mirror_difference *difference)
{
}

static void
scrub (struct volume *v, bool repair)
{
  const struct dm_mirror_scrub how = { .repair = repair, .from = -1, .found = ignore };
  sector_t count;

  for (sector_t at = 0; at < SIZE; at += count)
    g_assert_cmpint (dm_mirror_scrub (v->mirror, &how, at, &count), >=, 0);
}

static void
begin (struct volume *v, unsigned int num_legs, unsigned int quorum)
{
  volume_again (v, num_legs, SIZE, CHUNK, BIT (num_legs) - 1, &volume_stamped);
  volume_fill (v, RIGHT);
  volume_with_sums (v, 1);
  v->options.quorum = quorum;
  volume_start_quiet (v);
  scrub (v, false); /* takes the checksums */
}

/* Leg 0 is wrong in these places, and a client reads them. */
static void
find_wrong (struct volume *v, unsigned int first, unsigned int end)
{
  for (sector_t at = first * APART; at < end * APART; at += APART) {
    leg_set (v, 0, WRONG, at, 1);
    g_assert_cmpint (volume_read (v, at), ==, RIGHT);
  }
}

static void
assert_after_watch (struct volume *v, enum dm_mirror_state state)
{
  monitor_watch_job (v->mirror);
  g_assert_cmpint (leg_state (v, 0), ==, state);
}

static void
assert_condemned (struct volume *v)
{
  struct dm_mirror_status status;

  dm_mirror_get_status (v->mirror, &status);
  g_assert_cmpint (status.legs[0].state, ==, DM_MIRROR_FAILED);
  g_assert_cmpstr (status.legs[0].reason, ==, REASON);
  g_assert_true (status.legs[0].stuck);
  dm_mirror_status_clear (&status);
}

/* It stays failed until the user adds it.  That repairs what nobody has read, and the count begins
 * again.
 */
static void
test_failed (struct volume *v, unsigned int unused)
{
  begin (v, 2, 1);
  find_wrong (v, 0, WRONG_RANGES_LIMIT - 1);
  scrub (v, true);
  assert_after_watch (v, DM_MIRROR_IN_SYNC);
  find_wrong (v, WRONG_RANGES_LIMIT - 1, WRONG_RANGES_LIMIT);
  scrub (v, true);
  assert_after_watch (v, DM_MIRROR_FAILED);
  leg_set (v, 0, WRONG, SIZE - 1, 1);
  assert_condemned (v);
  log_lines_await ("region 0 (leg0) has failed, as it has returned wrong data in 128 places*");

  volume_stop (v);
  volume_start (v);
  g_usleep (120UL * G_USEC_PER_SEC);
  assert_condemned (v);
  volume_add_leg (v, 0);
  volume_await_in_sync (v);
  volume_assert_alike (v, 3);
  find_wrong (v, 0, 1);
  assert_after_watch (v, DM_MIRROR_IN_SYNC);

  g_assert_cmpint (dm_mirror_fail (v->mirror, 0), ==, 0);
  volume_stop (v);
  log_lines_clear ();
  volume_start_quiet (v);
  log_lines_await ("region 0 (leg0) is failed (failed by the user*");
}

static void
test_no_retry (struct volume *v, unsigned int unused)
{
  begin (v, 2, 1);
  volume_stop (v);
  volume_start (v);
  find_wrong (v, 0, WRONG_RANGES_LIMIT);
  scrub (v, true);
  volume_await_state (v, 0, DM_MIRROR_FAILED);
  g_usleep (120UL * G_USEC_PER_SEC);
  assert_condemned (v);
}

static void
test_one_range (struct volume *v, unsigned int unused)
{
  begin (v, 2, 1);
  leg_set (v, 0, WRONG, 0, SIZE);
  for (sector_t at = 0; at < SIZE / 2; at += BLOCK)
    g_assert_cmpint (volume_read (v, at), ==, RIGHT);
  scrub (v, true);
  assert_after_watch (v, DM_MIRROR_IN_SYNC);
  volume_assert_alike (v, 3);
}

static void
test_quorum (struct volume *v, unsigned int num_legs)
{
  begin (v, num_legs, 2);
  find_wrong (v, 0, WRONG_RANGES_LIMIT);
  if (num_legs == 2)
    scrub (v, true);
  assert_after_watch (v, num_legs > 2 ? DM_MIRROR_FAILED : DM_MIRROR_IN_SYNC);
}

static void
test_last (struct volume *v, unsigned int unused)
{
  begin (v, 2, 1);
  find_wrong (v, 0, WRONG_RANGES_LIMIT);
  g_assert_cmpint (dm_mirror_fail (v->mirror, 1), ==, 0);
  assert_after_watch (v, DM_MIRROR_IN_SYNC);
}

/* Leg 1 is known to lack a block that leg 0 has. */
static void
test_damage (struct volume *v, unsigned int unused)
{
  begin (v, 2, 1);
  leg_set (v, 1, WRONG, SIZE - 1, 1);
  scrub (v, false);
  find_wrong (v, 0, WRONG_RANGES_LIMIT);
  assert_after_watch (v, DM_MIRROR_IN_SYNC);
  scrub (v, true);
  assert_after_watch (v, DM_MIRROR_FAILED);
  g_assert_cmpint (volume_read (v, SIZE - 1), ==, RIGHT);
}

static void
test_all_wrong (struct volume *v, unsigned int unused)
{
  begin (v, 2, 1);
  for (sector_t i = 0; i < 8; i++)
    leg_set (v, 1, WRONG, i * APART, 1);
  scrub (v, true);
  find_wrong (v, 0, WRONG_RANGES_LIMIT);
  scrub (v, true);
  assert_after_watch (v, DM_MIRROR_IN_SYNC);
}

/* Nobody knows yet that leg 1 lacks a block that leg 0 has. */
static void
test_hidden_damage (struct volume *v, unsigned int unused)
{
  begin (v, 2, 1);
  leg_set (v, 1, WRONG, SIZE - 1, 1);
  find_wrong (v, 0, WRONG_RANGES_LIMIT);
  assert_after_watch (v, DM_MIRROR_IN_SYNC);
  scrub (v, true);
  assert_after_watch (v, DM_MIRROR_FAILED);
  g_assert_cmpint (volume_read (v, SIZE - 1), ==, RIGHT);
}

/* A scrub that has not read leg 1 shows nothing about it. */
static void
test_scrub_alone (struct volume *v, unsigned int unused)
{
  begin (v, 2, 1);
  leg_set (v, 1, WRONG, SIZE - 1, 1);
  find_wrong (v, 0, WRONG_RANGES_LIMIT);
  g_assert_cmpint (dm_mirror_fail (v->mirror, 1), ==, 0);
  scrub (v, true);
  g_assert_cmpint (dm_mirror_start (v->mirror), ==, 0);
  volume_add_leg (v, 1);
  volume_await_state (v, 1, DM_MIRROR_IN_SYNC);
  g_usleep (120UL * G_USEC_PER_SEC);
  g_assert_cmpint (leg_state (v, 0), ==, DM_MIRROR_IN_SYNC);
  g_assert_cmpint (volume_read (v, SIZE - 1), ==, RIGHT);
}

static void
test_places (struct volume *v, unsigned int unused)
{
  struct wrong_range places[WRONG_RANGES_LIMIT] = { 0 };

  wrong_ranges_add (places, 0, BLOCK, HOUR);
  wrong_ranges_add (places, APART, BLOCK, HOUR);
  wrong_ranges_add (places, APART, BLOCK, HOUR);
  g_assert_cmpuint (wrong_ranges_count (places, HOUR), ==, 2);
  wrong_ranges_add (places, APART / 2, BLOCK, HOUR);
  g_assert_cmpuint (wrong_ranges_count (places, HOUR), ==, 1);
  wrong_ranges_add (places, 4 * APART, BLOCK, 3 * HOUR);
  g_assert_cmpuint (wrong_ranges_count (places, 24 * HOUR), ==, 2);
  g_assert_cmpuint (wrong_ranges_count (places, 26 * HOUR), ==, 1);
  g_assert_cmpuint (wrong_ranges_count (places, 28 * HOUR), ==, 0);
}

static const struct volume_test tests[] = {
  { "failed", test_failed, 0, &volume_plain },
  { "no-retry", test_no_retry, 0, &volume_plain },
  { "one-range", test_one_range, 0, &volume_plain },
  { "quorum/lost", test_quorum, 2, &volume_plain },
  { "quorum/kept", test_quorum, 3, &volume_plain },
  { "last", test_last, 0, &volume_plain },
  { "damage", test_damage, 0, &volume_plain },
  { "hidden-damage", test_hidden_damage, 0, &volume_plain },
  { "scrub-alone", test_scrub_alone, 0, &volume_plain },
  { "all-wrong", test_all_wrong, 0, &volume_plain },
  { "places", test_places, 0, &volume_plain },
};

int
main (int argc, char *argv[])
{
  test_init (&argc, &argv);
  VOLUME_ADD_TESTS ("/mirror-wrong", tests);
  return g_test_run ();
}
