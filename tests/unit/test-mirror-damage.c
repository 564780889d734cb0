/* dmio
 * Copyright the dmio authors
 * SPDX-License-Identifier: BSD-3-Clause
 */

/* What enters a mirror's list of damage, what leaves it, and that a power cut does neither (H3). */

#include <config.h>

#include <errno.h>

#include "volume.h"

#define BLOCK 8
#define AT (UINT64_C (3) * BLOCK)

static struct damage_list list;

static void
ignore (void *context, const struct dm_mirror_difference *difference)
{
}

static void
scrub (struct volume *v, bool repair, int from)
{
  const struct dm_mirror_scrub how = { .repair = repair, .from = from, .found = ignore };
  sector_t count;

  for (sector_t at = 0; at < v->sectors; at += count)
    g_assert_cmpint (dm_mirror_scrub (v->mirror, &how, at, &count), !=, -EAGAIN);
}

/* The block at AT is listed as KIND, and nothing else is. */
static void
assert_listed (struct volume *v, enum damage_kind kind)
{
  dm_mirror_get_damage (v->mirror, &list);
  g_assert_cmpuint (list.n, ==, kind != DAMAGE_NONE);
  if (kind == DAMAGE_NONE)
    return;
  g_assert_cmpint (list.ranges[0].kind, ==, kind);
  g_assert_true (list.ranges[0].exact);
  g_assert_cmpuint (list.ranges[0].sector, ==, AT);
  g_assert_cmpuint (list.ranges[0].count, <=, BLOCK);
}

static void
cut_power (struct volume *v)
{
  volume_crash (v, 1);
  volume_start_quiet (v);
}

/* Start a mirror that has this kind of damage at AT, and does not know it yet. */
static void
start_damaged (struct volume *v, enum damage_kind kind)
{
  if (kind == DAMAGE_LOST)
    volume_with_sums (v, DM_SUM_CACHE);
  volume_fill (v, 4);
  volume_start_quiet (v);
  for (unsigned int leg = 0; leg < (kind == DAMAGE_REPAIRABLE ? 1 : LEGS); leg++)
    if (kind == DAMAGE_UNREADABLE)
      volume_spoil_sector (v, leg, AT);
    else
      leg_set (v, leg, 5 + (int)leg, AT, 1);
  g_assert_true (volume_flush (v));
  assert_listed (v, DAMAGE_NONE);
}

static void
test_written (struct volume *v, unsigned int kind)
{
  start_damaged (v, kind);
  scrub (v, false, -1);
  assert_listed (v, kind);
  cut_power (v);
  assert_listed (v, kind);

  g_assert_true (volume_write (v, 9, AT + BLOCK, BLOCK));
  assert_listed (v, kind);
  g_assert_true (volume_write (v, 9, AT, BLOCK));
  assert_listed (v, DAMAGE_NONE);
  volume_stop (v);
  volume_start_quiet (v);
  assert_listed (v, DAMAGE_NONE);
}

/* A trim cures only if it does something. */
static void
test_trimmed (struct volume *v, unsigned int left)
{
  start_damaged (v, DAMAGE_UNDECIDED);
  scrub (v, false, -1);
  g_assert_true (dm_mirror_write (v->mirror, DM_IO_DISCARD, 0, NULL, AT, BLOCK, v->results));
  g_assert_cmpint (leg_byte (v, 0, AT), ==, left == DAMAGE_NONE ? 0 : 5);
  assert_listed (v, left);
}

static void
test_repaired (struct volume *v, unsigned int kind)
{
  start_damaged (v, kind);
  scrub (v, false, -1);
  scrub (v, true, -1);
  assert_listed (v, kind == DAMAGE_REPAIRABLE ? DAMAGE_NONE : kind);
  scrub (v, true, 1);
  assert_listed (v, DAMAGE_NONE);
  cut_power (v);
  assert_listed (v, DAMAGE_NONE);
}

/* A read that fails lists it, durably; one that succeeds finds it right. */
static void
test_read (struct volume *v, unsigned int kind)
{
  start_damaged (v, kind);
  g_assert_cmpint (volume_read (v, AT), ==, -1);
  assert_listed (v, kind);
  cut_power (v);
  assert_listed (v, kind);

  volume_heal (v);
  for (unsigned int leg = 0; leg < LEGS; leg++)
    leg_set (v, leg, 4, AT, 1);
  g_assert_cmpint (volume_read (v, AT), ==, 4);
  assert_listed (v, DAMAGE_NONE);
}

/* The legs that are left agree, but the wrong one comes back. */
static void
test_wrong_leg_away (struct volume *v, unsigned int unused)
{
  start_damaged (v, DAMAGE_REPAIRABLE);
  scrub (v, false, -1);
  g_assert_cmpint (dm_mirror_fail (v->mirror, 0), ==, 0);
  scrub (v, true, -1);
  assert_listed (v, DAMAGE_REPAIRABLE);
}

/* A leg that is away may have the block. */
static void
test_leg_offline (struct volume *v, unsigned int unused)
{
  start_damaged (v, DAMAGE_UNREADABLE);
  leg_set_offline (v, 2, true);
  volume_read (v, AT);
  assert_listed (v, DAMAGE_NONE);
  leg_set_offline (v, 2, false);
}

/* A write was in flight at a crash, and no leg could read the block at first. */
static void
test_readable_again (struct volume *v, unsigned int unused)
{
  volume_start_quiet (v);
  g_assert_true (volume_write_fua (v, 4, AT, BLOCK));
  cut_power (v);
  for (unsigned int leg = 0; leg < LEGS; leg++) {
    leg_set (v, leg, 5 + (int)leg, AT, 1);
    volume_fail (v, leg, MOCK_READ, EIO, AT, 1);
  }
  g_assert_cmpint (volume_read (v, AT), ==, -1);
  assert_listed (v, DAMAGE_UNREADABLE);
  volume_heal (v);
  g_assert_cmpint (volume_read (v, AT), >=, 5);
  volume_assert_alike (v, ALL_LEGS);
  assert_listed (v, DAMAGE_NONE);
}

/* What a write has cured does not come back. */
static void
test_cured_then_crash (struct volume *v, unsigned int kind)
{
  start_damaged (v, kind);
  scrub (v, false, -1);
  g_assert_true (volume_write (v, 9, AT, BLOCK));
  cut_power (v);
  assert_listed (v, DAMAGE_NONE);
  g_assert_cmpint (volume_read (v, AT), ==, 9);
}

/* A crash with the chunk dirty neither spreads the damage nor hides it. */
static void
test_reconciled (struct volume *v, unsigned int kind)
{
  start_damaged (v, kind);
  scrub (v, false, -1);
  g_assert_true (volume_write (v, 9, 0, BLOCK));
  volume_crash (v, 1);
  volume_start (v);
  volume_await_in_sync (v);
  assert_listed (v, kind == DAMAGE_REPAIRABLE ? DAMAGE_NONE : kind); /* by the majority (E2) */
  for (unsigned int leg = 0; leg < LEGS; leg++)
    g_assert_cmpint (leg_byte (v, leg, AT), ==, kind == DAMAGE_REPAIRABLE ? 4 : 5 + (int)leg);
  if (kind == DAMAGE_LOST)
    g_assert_cmpint (volume_read (v, AT), ==, -1);
  scrub (v, true, -1);
  assert_listed (v, kind == DAMAGE_REPAIRABLE ? DAMAGE_NONE : kind);
}

/* Leg 0 is wrong.  A new leg gets what the majority has; or, if there is none without the legs
 * that are AWAY, has no vote.  Either way leg 1 keeps the right data.
 */
static void
test_copied (struct volume *v, unsigned int away)
{
  unsigned int new;

  start_damaged (v, DAMAGE_REPAIRABLE);
  scrub (v, false, -1);
  volume_stop (v);
  volume_start (v);
  if (away)
    g_assert_cmpint (dm_mirror_fail (v->mirror, 2), ==, 0);
  new = volume_add_device (v, &volume_plain);
  volume_add_leg (v, new);
  volume_await_state (v, new, DM_MIRROR_IN_SYNC);
  scrub (v, true, -1);
  assert_listed (v, away ? DAMAGE_UNDECIDED : DAMAGE_NONE);
  g_assert_cmpint (leg_byte (v, 1, AT), ==, 4);
  g_assert_cmpint (leg_byte (v, new, AT), ==, away ? 5 : 4);
}

/* Legs 1 and 2 miss a write to so many PLACES, which leg 0 then cannot read.  Leg 1 returns. */
static void
resync_past_bad_sectors (struct volume *v, bool with_sums, sector_t places)
{
  if (with_sums)
    volume_with_sums (v, DM_SUM_CACHE);
  volume_fill (v, 4);
  volume_start (v);
  volume_await_in_sync (v);
  for (unsigned int leg = 1; leg < LEGS; leg++)
    g_assert_cmpint (dm_mirror_fail (v->mirror, leg), ==, 0);
  for (sector_t i = 0; i < places; i++) {
    g_assert_true (volume_write_fua (v, 9, AT + 2 * i * BLOCK, BLOCK));
    volume_fail (v, 0, MOCK_READ, EIO, AT + 2 * i * BLOCK, 1);
  }
  volume_add_leg (v, 1);
  volume_await_state (v, 1, DM_MIRROR_IN_SYNC);
  for (sector_t i = 0; i < places; i++) {
    g_assert_cmpint (volume_read (v, AT + 2 * i * BLOCK), ==, -1);
    g_assert_cmpint (leg_byte (v, 1, AT + 2 * i * BLOCK), ==, 4);
    g_assert_cmpint (volume_read (v, AT + (2 * i + 1) * BLOCK), ==, 4);
  }
}

static void
test_skipped_and_found (struct volume *v, unsigned int with_sums)
{
  const sector_t places = 6;

  resync_past_bad_sectors (v, with_sums, places);
  g_assert_false (volume_write (v, 7, AT + 2 * (places - 1) * BLOCK + 1, 1));
  volume_heal (v);
  for (sector_t i = 0; i < places; i++) {
    g_assert_cmpint (volume_read (v, AT + 2 * i * BLOCK), ==, 9);
    g_assert_cmpint (leg_byte (v, 1, AT + 2 * i * BLOCK), ==, 9);
  }
  assert_listed (v, DAMAGE_NONE);
}

/* The user names a leg that never got the block, while another can read it again. */
static void
test_skipped_and_misnamed (struct volume *v, unsigned int unused)
{
  resync_past_bad_sectors (v, false, 1);
  volume_heal (v);
  scrub (v, true, 1);
  g_assert_cmpint (volume_read (v, AT), ==, 9);
}

/* After a resync of its own, the old leg is no longer known to have the block. */
static void
test_skipped_and_blank (struct volume *v, unsigned int unused)
{
  resync_past_bad_sectors (v, false, 1);
  leg_set (v, 1, 0, AT, 1);
  g_assert_cmpint (dm_mirror_fail (v->mirror, 0), ==, 0);
  g_assert_true (volume_write_fua (v, 5, AT + BLOCK, BLOCK));
  volume_heal (v);
  volume_add_leg (v, 0);
  volume_await_state (v, 0, DM_MIRROR_IN_SYNC);
  scrub (v, true, 1);
  assert_listed (v, DAMAGE_SKIPPED);
  scrub (v, true, 0);
  g_assert_cmpint (volume_read (v, AT), ==, 9);
}

/* Only the user's word makes the old data that of the block. */
static void
test_skipped_and_given_up (struct volume *v, unsigned int with_sums)
{
  resync_past_bad_sectors (v, with_sums, 1);
  g_assert_cmpint (dm_mirror_fail (v->mirror, 0), ==, 0);
  for (unsigned int leg = 0; leg < LEGS; leg += 2) {
    g_autofree char *error = NULL;

    g_assert_cmpint (dm_mirror_remove (v->mirror, leg, &error), ==, 0);
  }
  scrub (v, true, -1);
  assert_listed (v, DAMAGE_SKIPPED);
  g_assert_cmpint (volume_read (v, AT), ==, -1);
  scrub (v, true, 1);
  assert_listed (v, DAMAGE_NONE);
  g_assert_cmpint (volume_read (v, AT), ==, 4);
}

/* The user gives up the checksums, or all legs but one: then a scrub empties the list. */
static void
test_given_up (struct volume *v, unsigned int unused)
{
  g_autofree char *error = NULL;

  start_damaged (v, DAMAGE_LOST);
  scrub (v, false, -1);
  g_assert_cmpint (dm_mirror_set_integrity (v->mirror, false), ==, 0);
  assert_listed (v, DAMAGE_UNDECIDED);
  g_assert_cmpint (volume_read (v, AT), >=, 5);
  for (unsigned int leg = 1; leg < LEGS; leg++)
    g_assert_cmpint (dm_mirror_remove (v->mirror, leg, &error), ==, 0);
  scrub (v, false, -1);
  assert_listed (v, DAMAGE_NONE);
}

/* The log has a summary; only the list that it was made of takes its place. */
static void
test_long_list (struct volume *v, unsigned int unused)
{
  static struct damage_list whole;
  const unsigned int places = 3 * DAMAGE_SUMMARY_RANGES;
  struct damage_range found;

  volume_fill (v, 4);
  volume_start_quiet (v);
  for (sector_t i = 0; i < places; i++)
    leg_set (v, 1, 5, i * 2 * BLOCK, 1);
  scrub (v, false, -1);
  dm_mirror_get_damage (v->mirror, &whole);
  g_assert_cmpuint (whole.n, ==, places);
  cut_power (v);

  whole.n--;
  dm_mirror_restore_damage (v->mirror, &whole);
  dm_mirror_get_damage (v->mirror, &list);
  g_assert_cmpuint (list.n, <=, DAMAGE_SUMMARY_RANGES);
  for (sector_t i = 0; i < places; i++)
    g_assert_true (damage_find (&list, i * 2 * BLOCK, 1, DAMAGE_ANY, &found));
  whole.n++;
  dm_mirror_restore_damage (v->mirror, &whole);
  dm_mirror_get_damage (v->mirror, &list);
  g_assert_cmpuint (damage_digest (&list), ==, damage_digest (&whole));
}

/* Only leg 0 has a listed block right, and either the log or the other legs cannot be written. */
static void
test_removal_refused (struct volume *v, unsigned int log_fails)
{
  g_autofree char *error = NULL;

  start_damaged (v, DAMAGE_LOST);
  leg_set (v, 0, 4, AT, 1);
  scrub (v, false, -1);
  assert_listed (v, DAMAGE_REPAIRABLE);
  if (log_fails)
    volume_fail_log (v, MOCK_WRITE);
  else
    for (unsigned int leg = 1; leg < LEGS; leg++)
      volume_kill (v, leg, MOCK_WRITE, EIO);

  g_assert_true (dm_mirror_may_remove (v->mirror, 0, &error));
  g_assert_false (dm_mirror_hand_over (v->mirror, 0, &error));
  g_assert_true (
    g_pattern_match_simple (log_fails ? "*only right copy*" : "*last in sync*", error));
  g_assert_cmpint (leg_state (v, 0), ==, DM_MIRROR_IN_SYNC);
  volume_heal (v);
  g_assert_cmpint (volume_read (v, AT), ==, 4);
}

static const struct volume_test tests[] = {
  { "written/repairable", test_written, DAMAGE_REPAIRABLE, &volume_plain },
  { "skipped/found/plain", test_skipped_and_found, false, &volume_plain },
  { "skipped/found/sums", test_skipped_and_found, true, &volume_plain },
  { "skipped/misnamed", test_skipped_and_misnamed, 0, &volume_plain },
  { "skipped/blank", test_skipped_and_blank, 0, &volume_plain },
  { "skipped/given-up/plain", test_skipped_and_given_up, false, &volume_plain },
  { "skipped/given-up/sums", test_skipped_and_given_up, true, &volume_plain },
  { "written/undecided", test_written, DAMAGE_UNDECIDED, &volume_plain },
  { "written/unreadable", test_written, DAMAGE_UNREADABLE, &volume_plain },
  { "written/lost", test_written, DAMAGE_LOST, &volume_plain },
  { "trimmed/thin", test_trimmed, DAMAGE_NONE, &volume_thin },
  { "trimmed/plain", test_trimmed, DAMAGE_UNDECIDED, &volume_plain },
  { "repaired/repairable", test_repaired, DAMAGE_REPAIRABLE, &volume_plain },
  { "repaired/undecided", test_repaired, DAMAGE_UNDECIDED, &volume_plain },
  { "repaired/lost", test_repaired, DAMAGE_LOST, &volume_plain },
  { "read/unreadable", test_read, DAMAGE_UNREADABLE, &volume_plain },
  { "read/lost", test_read, DAMAGE_LOST, &volume_plain },
  { "wrong-leg-away", test_wrong_leg_away, 0, &volume_plain },
  { "leg-offline", test_leg_offline, 0, &volume_plain },
  { "readable-again", test_readable_again, 0, &volume_plain },
  { "cured-then-crash/undecided", test_cured_then_crash, DAMAGE_UNDECIDED, &volume_plain },
  { "cured-then-crash/lost", test_cured_then_crash, DAMAGE_LOST, &volume_plain },
  { "reconciled/repairable", test_reconciled, DAMAGE_REPAIRABLE, &volume_plain },
  { "reconciled/undecided", test_reconciled, DAMAGE_UNDECIDED, &volume_plain },
  { "reconciled/lost", test_reconciled, DAMAGE_LOST, &volume_plain },
  { "copied/majority", test_copied, false, &volume_plain },
  { "copied/no-majority", test_copied, true, &volume_plain },
  { "given-up", test_given_up, 0, &volume_plain },
  { "long-list", test_long_list, 0, &volume_plain },
  { "removal-refused/log-fails", test_removal_refused, true, &volume_plain },
  { "removal-refused/legs-fail", test_removal_refused, false, &volume_plain },
};

int
main (int argc, char *argv[])
{
  test_init (&argc, &argv);
  VOLUME_ADD_TESTS ("/mirror-damage/", tests);
  return g_test_run ();
}
