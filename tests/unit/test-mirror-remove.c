/* dmio
 * Copyright the dmio authors
 * SPDX-License-Identifier: BSD-3-Clause
 */

/* Legs of a running mirror are removed, replaced and renamed. */

#include <config.h>

#include "base/clock.h"
#include "volume.h"

/* The leg of the status that has this name, or NULL; *STATUS is to be cleared. */
static const struct dm_mirror_leg_status *
find_status (struct volume *v, const char *name, struct dm_mirror_status *status)
{
  unsigned int i;

  dm_mirror_get_status (v->mirror, status);
  for (i = 0; i < status->num_legs; i++)
    if (strcmp (status->legs[i].name, name) == 0)
      return &status->legs[i];
  return NULL;
}

/* The number of the leg with this name, or -1. */
static int
number_of (struct volume *v, const char *name)
{
  struct dm_mirror_status status;
  const struct dm_mirror_leg_status *leg = find_status (v, name, &status);
  int number = leg != NULL ? (int) leg->number : -1;

  dm_mirror_status_clear (&status);
  return number;
}

static unsigned int
count_legs (struct volume *v)
{
  struct dm_mirror_status status;

  dm_mirror_get_status (v->mirror, &status);
  dm_mirror_status_clear (&status);
  return status.num_legs;
}

static void
remove_leg (struct volume *v, const char *name)
{
  int leg = dm_mirror_find_leg (v->mirror, name);
  char *error = NULL;

  g_assert_cmpint (leg, >=, 0);
  if (dm_mirror_remove (v->mirror, leg, &error) < 0)
    g_error ("%s", error);
}

static void
assert_not_removed (struct volume *v, const char *name, const char *says)
{
  g_autofree char *error = NULL;
  unsigned int n = count_legs (v);

  g_assert_cmpint (dm_mirror_remove (v->mirror, dm_mirror_find_leg (v->mirror, name), &error), ==, -1);
  if (strstr (error, says) == NULL)
    g_error ("message does not say '%s': %s", says, error);
  g_assert_cmpuint (count_legs (v), ==, n);
}

/* A leg that was removed is not written any more, nor known after a restart. */
static void
test_remove (struct volume *v, unsigned int unused)
{
  volume_start (v);
  g_assert_true (volume_write (v, 1, 0, SECTORS));
  remove_leg (v, "leg1");
  g_assert_cmpuint (count_legs (v), ==, 2);
  g_assert_true (dm_mirror_is_in_sync (v->mirror));
  g_assert_cmpint (dm_mirror_find_leg (v->mirror, "1"), ==, -1);
  volume_clear_traces (v);
  g_assert_true (volume_write (v, 2, 0, SECTORS));
  g_assert_true (volume_flush (v));
  g_assert_cmpuint (mock_count (v->legs[1], CHANGES | MOCK_FLUSH), ==, 0);
  g_assert_cmpint (leg_byte (v, 1, 0), ==, 1);
  volume_assert_alike (v, BIT (0) | BIT (2));
  volume_stop (v);

  volume_refused (v, "'leg1' is not a leg of this mirror");
  v->given = BIT (0) | BIT (2);
  volume_start (v);
  g_assert_cmpuint (count_legs (v), ==, 2);
  g_assert_cmpint (volume_read (v, 5), ==, 2);
  volume_add_leg (v, 1);
  volume_await_in_sync (v);
  volume_assert_alike (v, ALL_LEGS);
}

/* Old writes to the leg may still land on its server.  So nothing newer may be written there before they
 * cannot, also by the next server (S5).
 */
static void
test_remove_late (struct volume *v, unsigned int unused)
{
  uint64_t until;

  volume_start (v);
  v->legs[1]->late = 5 * NSEC_PER_SEC;
  leg_set_late_until (v, 1, clock_now () + 5 * NSEC_PER_SEC);
  remove_leg (v, "leg1");
  bdev_release (v->legs[1]);
  g_assert_false (dm_mirror_is_closed (v->mirror, 1));
  volume_stop (v);
  v->given = BIT (0) | BIT (2);
  volume_start (v);
  until = dm_log_late_until (v->log, v->legs[1]->late);
  g_assert_cmpuint (clock_now (), <, until);
  volume_add_leg (v, 1);
  volume_await_in_sync (v);
  g_assert_cmpuint (clock_now (), >=, until);
  volume_assert_alike (v, ALL_LEGS);
}

/* Not the last one in sync; but a leg that is missing, failed or recovering can be removed. */
static void
test_remove_last (struct volume *v, unsigned int unused)
{
  v->given = BIT (0) | BIT (1);
  v->options.degraded = true;
  volume_start (v);
  remove_leg (v, "leg2");
  g_assert_cmpint (dm_mirror_fail (v->mirror, 1), ==, 0);
  assert_not_removed (v, "leg0", "is the last in sync");
  remove_leg (v, "leg1");
  assert_not_removed (v, "leg0", "is the last in sync");
  g_assert_true (dm_mirror_is_in_sync (v->mirror));
  g_assert_true (volume_write (v, 3, 0, 1));
}

/* The log cannot be written: the leg stays, and recovers when the log is back. */
static void
test_remove_dead_log (struct volume *v, unsigned int unused)
{
  volume_start (v);
  volume_fail_log (v, MOCK_WRITE);
  assert_not_removed (v, "leg1", "the log cannot be written");
  volume_heal (v);
  volume_await_in_sync (v);
  g_assert_cmpuint (count_legs (v), ==, 3);
}

static void
add_to_replace (struct volume *v, unsigned int leg, const char *replaced)
{
  struct dm_mirror_leg given = volume_leg (v, leg);
  char *error = NULL;

  given.replaces = replaced;
  if (dm_mirror_add (v->mirror, &given, &error) < 0)
    g_error ("%s", error);
}

/* The new leg is recovered while the old one is still written, and then has its number. */
static void
test_replace (struct volume *v, unsigned int unused)
{
  unsigned int new = volume_add_device (v, &volume_plain);
  struct dm_mirror_leg again;
  char *error = NULL;

  volume_start (v);
  g_assert_true (volume_write (v, 1, 0, SECTORS));
  volume_hold (v->legs[new], MOCK_WRITE, &v->gate);
  add_to_replace (v, new, "1");
  mock_gate_await (&v->gate, 1);
  g_assert_cmpint (number_of (v, "leg3"), ==, 3);
  assert_not_removed (v, "leg1", "is being replaced");
  again = volume_leg (v, volume_add_device (v, &volume_plain));
  again.replaces = "1";
  g_assert_cmpint (dm_mirror_add (v->mirror, &again, &error), ==, -1);
  g_assert_nonnull (strstr (error, "is being replaced already"));
  g_free (error);
  g_assert_cmpuint (volume_in_sync (v), ==, 3);
  mock_gate_open (&v->gate);
  AWAIT (number_of (v, "leg3") == 1);
  g_assert_cmpint (number_of (v, "leg1"), ==, -1);
  g_assert_cmpuint (count_legs (v), ==, 3);
  volume_await_in_sync (v);
  volume_assert_alike (v, BIT (0) | BIT (2) | BIT (3));
}

/* The server ends while the leg is replaced: the next one goes on with that. */
static void
test_replace_restart (struct volume *v, unsigned int crash)
{
  unsigned int new = volume_add_device (v, &volume_plain);

  volume_start (v);
  g_assert_true (volume_write (v, 1, 0, SECTORS));
  volume_hold (v->legs[new], MOCK_WRITE, &v->gate);
  add_to_replace (v, new, "leg1");
  mock_gate_await (&v->gate, 1);
  if (crash)
    mock_power_off_after (0);
  mock_gate_open (&v->gate);
  if (crash)
    volume_crash (v, 7);
  else
    volume_stop (v);
  volume_heal (v);
  v->given |= BIT (new);
  volume_start (v);
  AWAIT (number_of (v, "leg3") == 1);
  volume_await_in_sync (v);
  g_assert_cmpuint (count_legs (v), ==, 3);
}

/* A new leg takes the place of one that the user left out at the start, as after a disk has died. */
static void
test_replace_dead (struct volume *v, unsigned int unused)
{
  unsigned int new = volume_add_device (v, &volume_plain);

  v->given = BIT (0) | BIT (2);
  v->options.degraded = true;
  volume_start (v);
  volume_add_leg (v, new);
  volume_await_in_sync (v);
  g_assert_cmpint (number_of (v, "leg3"), ==, 1);
  g_assert_cmpuint (count_legs (v), ==, 3);
  v->given = BIT (0) | BIT (2) | BIT (new);
  v->options.degraded = false;
  volume_stop (v);
  volume_start (v);
  volume_await_in_sync (v);
}

static void
test_rename (struct volume *v, unsigned int unused)
{
  g_autofree char *taken = NULL;
  char *error = NULL;

  volume_start (v);
  g_assert_cmpint (dm_mirror_rename (v->mirror, 1, "disk", &error), ==, 0);
  g_assert_cmpint (dm_mirror_find_leg (v->mirror, "disk"), ==, 1);
  g_assert_cmpint (dm_mirror_find_leg (v->mirror, "leg1"), ==, 1);
  g_assert_cmpint (dm_mirror_rename (v->mirror, 2, "disk", &taken), ==, -1);
  g_assert_nonnull (strstr (taken, "has the name 'disk' already"));
  g_assert_cmpint (dm_mirror_rename (v->mirror, 1, "disk", &error), ==, 0);
  volume_stop (v);
  volume_start (v);
  g_assert_cmpint (dm_mirror_find_leg (v->mirror, "disk"), ==, 1);
  volume_fail_log (v, MOCK_WRITE);
  g_assert_cmpint (dm_mirror_rename (v->mirror, 1, "other", &error), ==, -1);
  g_free (error);
  g_assert_cmpint (dm_mirror_find_leg (v->mirror, "disk"), ==, 1);
  g_assert_cmpint (dm_mirror_find_leg (v->mirror, "other"), ==, -1);
}

static const struct volume_test tests[] = {
  { "remove", test_remove, 0, &volume_plain },
  { "remove/late", test_remove_late, 0, &volume_plain },
  { "remove/last", test_remove_last, 0, &volume_plain },
  { "remove/dead-log", test_remove_dead_log, 0, &volume_plain },
  { "replace", test_replace, 0, &volume_plain },
  { "replace/restart", test_replace_restart, 0, &volume_plain },
  { "replace/crash", test_replace_restart, 1, &volume_plain },
  { "replace/dead", test_replace_dead, 0, &volume_plain },
  { "rename", test_rename, 0, &volume_plain },
};

int
main (int argc, char *argv[])
{
  test_init (&argc, &argv);
  VOLUME_ADD_TESTS ("/mirror-remove/", tests);
  return g_test_run ();
}
