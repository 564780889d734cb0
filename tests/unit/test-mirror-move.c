/* dmio
 * Copyright the dmio authors
 * SPDX-License-Identifier: BSD-3-Clause
 */

/* The data of a leg is at another place now; and the volume grows while it is written and copied. */

#include <config.h>

#include "dm-mirror/members/members.h"
#include "log-changes.h"
#include "volume.h"

/*----------------------------------------------------------------------
 * Moving
 */

/* Write the volume, and let all be recorded as clean. */
static void
write_all (struct volume *v)
{
  volume_start (v);
  g_assert_true (volume_write (v, 1, 0, SECTORS));
  volume_stop (v);
  volume_start (v);
}

/* Set leg 1 aside, let it miss chunk 3, and copy its device to another.  Returns the number of that. */
static unsigned int
copy_device (struct volume *v)
{
  unsigned int new = volume_add_device (v, &volume_plain);

  write_all (v);
  g_assert_cmpint (dm_mirror_set_aside (v->mirror, 1), ==, 0);
  g_assert_true (volume_write (v, 2, 3 * CHUNK, CHUNK));
  mock_set (v->legs[new], LEG_START (new) * DM_IO_SECTOR_SIZE,
            mock_data (v->legs[1]) + LEG_START (1) * DM_IO_SECTOR_SIZE,
            SECTORS * DM_IO_SECTOR_SIZE);
  return new;
}

static int
move (struct volume *v, unsigned int new, char **error)
{
  struct dm_mirror_leg to = volume_leg (v, new);
  struct dm_log_leg known;

  dm_log_get_leg (v->log, 1, &known);
  to.identity = "serial:1";
  to.verdict.is_same = g_strcmp0 (known.identity, to.identity) == 0;
  return dm_mirror_may_move (v->mirror, 1, &to, error) ? dm_mirror_move (v->mirror, 1, &to, error) : -1;
}

/* Let the log know the leg as the SAME disk as that to which it moves, or as another. */
static void
identify (struct volume *v, bool same)
{
  const struct dm_log_leg names = { .identity = (char *) (same ? "serial:1" : "serial:2") };

  g_assert_cmpint (dm_log_rename (v->log, 1, &names), ==, 0);
}

/* The message has SAYS, and the leg is where it was. */
static void
assert_refused (struct volume *v, unsigned int new, const char *says)
{
  g_autofree char *error = NULL;

  g_assert_cmpint (move (v, new, &error), ==, -1);
  if (strstr (error, says) == NULL)
    g_error ("message does not say '%s': %s", says, error);
  g_assert_cmpint (dm_mirror_find_leg (v->mirror, "leg1"), ==, 1);
  g_assert_cmpint (dm_mirror_find_leg (v->mirror, "leg3"), ==, -1);
}

/* Only what differs is written, also if the server ends just then. */
static void
test_move (struct volume *v, unsigned int restart)
{
  unsigned int new = copy_device (v);
  char *error = NULL;

  volume_clear_traces (v);
  if (restart)
    volume_hold (v->legs[new], MOCK_WRITE, &v->gate);
  if (move (v, new, &error) < 0)
    g_error ("%s", error);
  g_assert_cmpint (dm_mirror_find_leg (v->mirror, "leg1"), ==, -1);
  g_assert_cmpuint (dm_mirror_leg_number (v->mirror, new), ==, 1);
  if (restart) {
    mock_gate_await (&v->gate, 1);
    mock_gate_open (&v->gate);
    volume_stop (v);
    volume_heal (v);
    v->given = BIT (0) | BIT (2) | BIT (new);
    volume_start (v);
  }
  volume_await_in_sync (v);
  g_assert_cmpuint (mock_changed (v->legs[new]), ==, CHUNK * DM_IO_SECTOR_SIZE);
  volume_assert_alike (v, BIT (0) | BIT (2) | BIT (new));
  g_assert_true (restart ? dm_mirror_is_closed (v->mirror, 1) : dm_mirror_get_use (v->mirror, 1).is_unused);
}

/* What is at the new place is not what the leg had. */
static void
test_other_data (struct volume *v, unsigned int unused)
{
  unsigned int new = copy_device (v);

  leg_set (v, new, 0, 0, SECTORS);
  assert_refused (v, new, "does not hold what region 1 (leg1) had: it is blank");
  leg_set (v, new, 7, CHUNK, SECTORS - CHUNK);
  leg_set (v, new, 1, 0, CHUNK);
  assert_refused (v, new, "most samples have other data");
  leg_set (v, new, 7, 0, CHUNK);
  g_assert_cmpint (commit_set_all_out_of_sync (v->log, 1), ==, 0);
  assert_refused (v, new, "nothing that region 1 (leg1) had is known to be good");
}

/* A copy that lacks a write, in a sector that no sample sees; or the SAME disk, which lacks only what the log says. */
static void
test_compared (struct volume *v, unsigned int same)
{
  unsigned int new = copy_device (v);
  char *error = NULL;

  identify (v, same);
  if (!same)
    leg_set (v, new, 7, 2 * CHUNK - 1, 1);
  dm_mirror_set_paused (v->mirror, true);
  if (move (v, new, &error) < 0)
    g_error ("%s", error);
  g_assert_cmpuint (dm_log_out_of_sync (v->log, new), ==, same ? 1 : SECTORS / CHUNK);
  dm_mirror_set_paused (v->mirror, false);
  volume_await_in_sync (v);
  volume_assert_alike (v, BIT (0) | BIT (2) | BIT (new));
}

/* Nothing of the leg is known to be good, but the log knows the disk. */
static void
test_same_disk (struct volume *v, unsigned int unused)
{
  unsigned int new = copy_device (v);
  char *error = NULL;

  leg_set (v, new, 7, 0, SECTORS);
  g_assert_cmpint (commit_set_all_out_of_sync (v->log, 1), ==, 0);
  identify (v, false);
  assert_refused (v, new, "nothing that region 1 (leg1) had is known to be good");
  identify (v, true);
  if (move (v, new, &error) < 0)
    g_error ("%s", error);
  volume_await_in_sync (v);
  volume_assert_alike (v, BIT (0) | BIT (2) | BIT (new));
}

/* Of the thread that writes: leg JOINS comes in sync just before the log records the write. */
static __thread struct volume *joining;
static __thread unsigned int joins;
/* Or leg 1 fails just after that. */
static __thread struct volume *leaving;

int begin (struct dm_log *, sector_t, sector_t, unsigned long *) __asm__ ("__wrap_dm_log_begin");
int real_begin (struct dm_log *, sector_t, sector_t, unsigned long *) __asm__ ("__real_dm_log_begin");

int
begin (struct dm_log *log, sector_t sector, sector_t count, unsigned long *absent)
{
  struct volume *v = g_steal_pointer (&joining);
  char *error = NULL;

  if (v != NULL) {
    if (move (v, joins, &error) < 0)
      g_error ("%s", error);
    volume_await_in_sync (v);
  }
  const int r = real_begin (log, sector, count, absent);
  if (leaving != NULL)
    g_assert_true (members_reject (leaving->mirror, 1, REJECT_UNTIL_ADDED, "the test says so"));
  leaving = NULL;
  return r;
}

/* S4: it does not get the write, which would hide what somebody else has done to its file since. */
static void
test_leaves_during_write (struct volume *v, unsigned int unused)
{
  write_all (v);
  leaving = v;
  g_assert_true (volume_write (v, 5, 1, 1));
  g_assert_cmpint (leg_byte (v, 1, 1), ==, 1);
  g_assert_cmpuint (dm_log_out_of_sync (v->log, 1), ==, 1);
}

/* A write has looked which legs there are, and then one is moved and comes in sync.  It gets the write. */
static void
test_joins_during_write (struct volume *v, unsigned int unused)
{
  joins = copy_device (v);
  identify (v, true);
  joining = v;
  g_assert_true (volume_write (v, 5, 1, 1));
  g_assert_null (joining);
  volume_assert_alike (v, BIT (0) | BIT (2) | BIT (joins));
}

/* A leg that is in use, or takes the place of another. */
static void
test_in_use (struct volume *v, unsigned int unused)
{
  unsigned int new = volume_add_device (v, &volume_plain);

  volume_start (v);
  assert_refused (v, new, "is in use");
  volume_fail_log (v, MOCK_WRITE);
  g_assert_cmpint (dm_mirror_set_aside (v->mirror, 1), ==, -EIO);
}

/* A server that ends while a leg is set aside: the next one uses it again by itself. */
static void
test_aside_restart (struct volume *v, unsigned int unused)
{
  copy_device (v);
  volume_stop (v);
  volume_start (v);
  volume_await_in_sync (v);
  volume_assert_alike (v, ALL_LEGS);
}

/*----------------------------------------------------------------------
 * Growing
 */

static void
grow (struct volume *v, sector_t sectors)
{
  const sector_t sizes[DM_IO_MAX_REGIONS] = { sectors, sectors, sectors };

  g_assert_cmpint (dm_mirror_grow (v->mirror, sectors, sizes), ==, 0);
  v->sectors = sectors;
}

/* What is new differs between the legs.  It is made equal before it is read, and in the end on all. */
static void
test_grow (struct volume *v, unsigned int unused)
{
  unsigned int i;
  int byte;

  volume_again (v, LEGS, SECTORS - 8, CHUNK, ALL_LEGS, &volume_plain);
  v->sectors += ROOM;
  for (i = 0; i < LEGS; i++)
    leg_set (v, i, i + 1, SECTORS - 8, ROOM);
  v->sectors -= ROOM;
  volume_start (v);
  g_assert_true (volume_write (v, 9, 0, SECTORS - 8));
  grow (v, SECTORS - 8 + ROOM);
  byte = volume_read (v, SECTORS - 8);
  g_assert_cmpint (byte, ==, volume_read (v, SECTORS - 8));
  g_assert_true (volume_write (v, 8, SECTORS, CHUNK));
  volume_await_in_sync (v);
  volume_assert_alike (v, ALL_LEGS);
  g_assert_cmpint (leg_byte (v, 1, SECTORS - 8), ==, byte);
  g_assert_cmpint (leg_byte (v, 1, SECTORS), ==, 8);
  g_assert_cmpint (volume_read (v, SECTORS - 9), ==, 9);
}

/* A checkpoint has taken stamps before the files became larger.  With these, the next start would take all
 * legs for changed.
 */
static void
test_grow_stamping (struct volume *v, unsigned int unused)
{
  const struct bdev_stamp stamps[DM_IO_MAX_REGIONS] = { 0 };
  struct members_snapshot before;

  volume_start_quiet (v);
  before = members_snapshot (v->mirror);
  g_assert_true (members_record_stamps (v->mirror, &before, stamps));
  grow (v, SECTORS + ROOM);
  g_assert_false (members_record_stamps (v->mirror, &before, stamps));
}

static void *
grow_thread (void *v)
{
  grow (v, SECTORS - 8 + ROOM);
  return NULL;
}

/* A reader makes the last chunk equal after a crash, while the log records the new size: only the old part of
 * it.  What is new is not equal by that.
 */
static void
test_grow_reconciling (struct volume *v, unsigned int unused)
{
  struct client reader = { .v = v, .what = CLIENT_READ, .sector = SECTORS - 16, .count = 1 };
  pthread_t thread;

  volume_again (v, LEGS, SECTORS - 8, CHUNK, ALL_LEGS, &volume_plain);
  v->sectors += ROOM;
  leg_set (v, 1, 7, SECTORS - 8, ROOM);
  v->sectors -= ROOM;
  volume_start_quiet (v);
  g_assert_true (volume_write (v, 9, SECTORS - 16, 8));
  volume_crash (v, 1);
  volume_start_quiet (v);
  g_assert_true (volume_write (v, 9, 0, 1)); /* the reader needs no commit then */
  volume_hold (v->copies[0], MOCK_WRITE, &v->log_gate);
  g_assert_cmpint (pthread_create (&thread, NULL, grow_thread, v), ==, 0);
  mock_gate_await (&v->log_gate, 1);
  volume_clear_traces (v);
  client_start (&reader);
  g_assert_true (client_finish (&reader));
  g_assert_cmpuint (mock_changed (v->legs[2]), >, 0);
  mock_gate_open (&v->log_gate);
  pthread_join (thread, NULL);

  volume_stop (v);
  volume_start (v);
  volume_await_in_sync (v);
  volume_assert_alike (v, ALL_LEGS);
}

/* A copier is just writing the old part of the last chunk to a recovering leg: the new part follows. */
static void
test_grow_recovering (struct volume *v, unsigned int unused)
{
  volume_again (v, LEGS, SECTORS - 8, CHUNK, ALL_LEGS, &volume_plain);
  v->sectors += ROOM;
  leg_set (v, 1, 7, SECTORS - 8, ROOM);
  v->sectors -= ROOM;
  volume_start (v);
  g_assert_cmpint (dm_mirror_fail (v->mirror, 1), ==, 0);
  g_assert_true (volume_write (v, 9, SECTORS - 16, 8));
  volume_hold (v->legs[1], MOCK_WRITE, &v->gate);
  volume_add_leg (v, 1);
  mock_gate_await (&v->gate, 1);
  grow (v, SECTORS - 8 + ROOM);
  mock_gate_open (&v->gate);
  volume_await_in_sync (v);
  volume_assert_alike (v, ALL_LEGS);
}

/* The user has made all files larger, so their size and time show a change, but not that of another. */
static void
test_grow_crash (struct volume *v, unsigned int unused)
{
  unsigned int i;

  volume_again (v, LEGS, SECTORS - 8, CHUNK, ALL_LEGS, &volume_stamped);
  volume_start (v);
  g_assert_true (volume_write (v, 9, 0, SECTORS - 8));
  volume_stop (v);
  volume_start (v);
  for (i = 0; i < LEGS; i++)
    mock_lengthen (v->legs[i], 4096);
  grow (v, SECTORS);
  volume_crash (v, 1);
  volume_start (v);
  g_assert_cmpuint (volume_in_sync (v), ==, LEGS);
  volume_await_in_sync (v);
}

static const struct volume_test tests[] = {
  { "joins-during-write", test_joins_during_write, 0, &volume_plain },
  { "move", test_move, 0, &volume_plain },
  { "move/restart", test_move, 1, &volume_plain },
  { "move/other-data", test_other_data, 0, &volume_plain },
  { "move/copy-is-compared", test_compared, 0, &volume_plain },
  { "move/same-keeps-bitmap", test_compared, 1, &volume_plain },
  { "move/same-disk", test_same_disk, 0, &volume_plain },
  { "leaves-during-write", test_leaves_during_write, 0, &volume_plain },
  { "move/in-use", test_in_use, 0, &volume_plain },
  { "aside/restart", test_aside_restart, 0, &volume_plain },
  { "grow", test_grow, 0, &volume_plain },
  { "grow/crash", test_grow_crash, 0, &volume_plain },
  { "grow/recovering", test_grow_recovering, 0, &volume_plain },
  { "grow/stamping", test_grow_stamping, 0, &volume_plain },
  { "grow/reconciling", test_grow_reconciling, 0, &volume_plain },
};

int
main (int argc, char *argv[])
{
  test_init (&argc, &argv);
  VOLUME_ADD_TESTS ("/mirror-move/", tests);
  return g_test_run ();
}
