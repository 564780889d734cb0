/* dmio
 * Copyright the dmio authors
 * SPDX-License-Identifier: BSD-3-Clause
 */

/* Legs that leave and return while the mirror runs: those that fail and are revived, and those
 * that are missing and opened again.
 */

#include <config.h>

#include "dm-mirror/members/members.h"
#include "volume.h"

/* The leg misses a write that the others have. */
static void
miss_write (struct volume *v, unsigned int leg, int byte, sector_t sector)
{
  volume_fail_once (v, BIT (leg), MOCK_WRITE, EIO);
  g_assert_true (volume_write (v, byte, sector, 1));
}

static char *
reason_of (struct volume *v, unsigned int leg)
{
  struct dm_mirror_status status;
  char *reason;

  dm_mirror_get_status (v->mirror, &status);
  reason = g_strdup (status.legs[leg].reason);
  dm_mirror_status_clear (&status);
  return reason;
}

/*----------------------------------------------------------------------
 * Failed legs are revived
 */

/* A leg that has missed a write is back at the third attempt, and gets that and what was written
 * meanwhile.
 */
static void
test_revived (struct volume *v, unsigned int unused)
{
  g_autofree char *reason = NULL;

  volume_start (v);
  mock_set_revive (v->legs[1], 2, 0);
  miss_write (v, 1, 1, 2 * CHUNK);
  g_assert_cmpint (leg_state (v, 1), ==, DM_MIRROR_FAILED);
  reason = reason_of (v, 1);
  g_assert_cmpstr (reason, ==, "write failed: Input/output error");
  g_assert_false (dm_mirror_is_in_sync (v->mirror));
  mock_clear_trace (v->legs[1]);
  g_assert_true (volume_write (v, 2, 5 * CHUNK, 1));
  g_assert_cmpuint (mock_count (v->legs[1], CHANGES), ==, 0);
  volume_await_recovered (v, 1, 2 * CHUNK);
  g_assert_cmpuint (mock_revives (v->legs[1]), ==, 3);
  log_lines_await_count ("*leg1*is being recovered: 131072 bytes *", 1);
  log_lines_await_count ("*leg1*is in sync: 3 of 3 legs in sync; volume is fully mirrored", 1);
}

/* A leg that cannot be revived is left alone until the next start, and a message says so. */
static void
test_never (struct volume *v, unsigned int unused)
{
  volume_start (v);
  mock_set_revive (v->legs[1], 0, -EIO);
  miss_write (v, 1, 1, 0);
  log_lines_await ("*leg1*cannot be used (*): repair it*");
  g_usleep (1200000);
  g_assert_cmpuint (mock_revives (v->legs[1]), ==, 1);
  g_assert_cmpint (leg_state (v, 1), ==, DM_MIRROR_FAILED);
  volume_stop (v);
  volume_start (v);
  volume_await_in_sync (v);
  volume_assert_alike (v, ALL_LEGS);
}

/* A leg that fails again and again is tried less and less often. */
static void
test_again_and_again (struct volume *v, unsigned int unused)
{
  volume_start (v);
  volume_fail (v, 1, MOCK_WRITE, EIO, 0, 0);
  g_assert_true (volume_write (v, 1, 0, 1));
  mock_set_revive (v->legs[1], 0, 0);
  g_usleep (4500000);           /* at 1 and 3 s, and 7 */
  AWAIT (mock_revives (v->legs[1]) >= 1);
  g_assert_cmpuint (mock_revives (v->legs[1]), <=, 3);
  g_assert_cmpuint (volume_in_sync (v), ==, 2);
}

/* W6: a device reports that it has failed, and may have lost writes, without any request. */
static void
test_noticed (struct volume *v, unsigned int unused)
{
  volume_start (v);
  g_assert_true (volume_write (v, 1, 3 * CHUNK, 8));
  mock_clear_trace (v->legs[2]);
  leg_set (v, 2, 0, 3 * CHUNK, 1);
  mock_set_revive (v->legs[2], 1000, 0);
  mock_set_failed (v->legs[2], true);
  volume_await_state (v, 2, DM_MIRROR_FAILED);
  g_assert_cmpuint (leg_out_of_sync (v, 2), ==, CHUNK * SECTOR);
  mock_set_revive (v->legs[2], 0, 0);
  volume_await_recovered (v, 2, CHUNK);
  g_assert_cmpint (leg_byte (v, 2, 3 * CHUNK), ==, 1);
}

/* The same if nothing was written. */
static void
test_noticed_idle (struct volume *v, unsigned int unused)
{
  volume_start (v);
  mock_set_failed (v->legs[1], true);
  log_lines_await ("*leg1*has failed*");
  volume_await_recovered (v, 1, 0);
}

/* The leg fails while it is being recovered: what was not flushed there is out of sync again. */
static void
test_noticed_recovering (struct volume *v, unsigned int unused)
{
  volume_again (v, 2, SECTORS, CHUNK, BIT (0), &volume_plain);
  leg_set (v, 0, 7, 0, SECTORS);
  volume_hold (v->legs[1], MOCK_FLUSH, &v->gate);
  volume_start (v);
  mock_gate_await (&v->gate, 1);
  mock_set_revive (v->legs[1], 1000, 0);
  mock_set_failed (v->legs[1], true);
  volume_await_state (v, 1, DM_MIRROR_FAILED);
  mock_gate_open (&v->gate);
  leg_set (v, 1, 0, 0, SECTORS);
  mock_set_revive (v->legs[1], 0, 0);
  volume_await_in_sync (v);
  volume_assert_alike (v, BIT (0) | BIT (1));
}

/* The last leg in sync is used again, too, but the client is told that writes it has not flushed
 * may be lost.
 */
static void
test_last_revived (struct volume *v, unsigned int unused)
{
  volume_start (v);
  g_assert_cmpint (dm_mirror_fail (v->mirror, 1), ==, 0);
  g_assert_cmpint (dm_mirror_fail (v->mirror, 2), ==, 0);
  g_assert_true (volume_write (v, 1, 0, 1));
  mock_set_revive (v->legs[0], 1000, 0);
  mock_set_failed (v->legs[0], true);
  g_assert_false (volume_write (v, 2, 0, 1));
  g_assert_cmpint (leg_state (v, 0), ==, DM_MIRROR_IN_SYNC);
  mock_set_revive (v->legs[0], 0, 0);
  AWAIT (volume_write (v, 3, 0, 1));
  g_assert_false (volume_flush (v));
  g_assert_true (volume_flush (v));
  g_assert_cmpint (volume_read (v, 0), ==, 3);
}

/* A chunk is copied to a leg, which then fails and comes back before that copy is recorded.  The
 * copy does not count, as it may be lost.
 */
static void
test_failed_meanwhile (struct volume *v, unsigned int unused)
{
  const struct mock_fault hold = {
    .ops = MOCK_READ, .gate = &v->gate, .offset = PIECE * SECTOR,
    .length = SECTOR,
  };

  volume_again (v, 2, LARGE, PIECE, BIT (0), &volume_plain);
  leg_set (v, 0, 7, 0, LARGE);
  mock_fault (v->legs[0], &hold);
  volume_start (v);
  mock_gate_await (&v->gate, 1);
  g_assert_cmpint (leg_byte (v, 1, 0), ==, 7);
  mock_set_revive (v->legs[1], 1000, 0);
  mock_set_failed (v->legs[1], true);
  volume_await_state (v, 1, DM_MIRROR_FAILED);
  leg_set (v, 1, 0, 0, PIECE);
  mock_set_revive (v->legs[1], 0, 0);
  volume_await_state (v, 1, DM_MIRROR_RECOVERING);
  mock_gate_open (&v->gate);
  volume_await_in_sync (v);
  volume_assert_alike (v, BIT (0) | BIT (1));
}

/* A leg does not join if it has lost its connection since the last chunk was copied to it. */
static void
test_w6_join (struct volume *v, unsigned int unused)
{
  unsigned int i;

  volume_again (v, 2, SECTORS, CHUNK, BIT (0), &volume_plain);
  leg_set (v, 0, 1, 0, SECTORS);
  volume_hold (v->legs[1], MOCK_FLUSH, &v->gate);
  volume_start (v);
  mock_gate_await (&v->gate, 1);
  for (i = 0; i < v->num_copies; i++)
    volume_hold (v->copies[i], MOCK_WRITE, &v->log_gate);
  mock_gate_open (&v->gate);
  mock_gate_await (&v->log_gate, 1);
  mock_set_revive (v->legs[1], 0, -EIO);
  mock_set_failed (v->legs[1], true);
  mock_gate_open (&v->log_gate);
  volume_await_state (v, 1, DM_MIRROR_FAILED);
  g_assert_cmpuint (log_lines_count ("*leg1*is in sync*"), ==, 0);
}

/*----------------------------------------------------------------------
 * Missing legs are opened again
 */

static void
start_without_1 (struct volume *v)
{
  v->closed = BIT (1);
  v->options.degraded = true;
  volume_start (v);
  g_assert_cmpint (leg_state (v, 1), ==, DM_MIRROR_MISSING);
  g_assert_true (volume_write (v, 1, 4 * CHUNK, 1));
}

static bool
attach_1 (struct volume *v, char **error)
{
  const struct io_region region = volume_region (v, 1);

  return dm_mirror_attach (v->mirror, 1, &region, error);
}

static void
test_reopened (struct volume *v, unsigned int unused)
{
  g_autofree char *error = NULL;

  volume_clear_traces (v);
  start_without_1 (v);
  g_assert_true (attach_1 (v, &error));
  volume_await_recovered (v, 1, CHUNK);
}

/* The region that was opened does not fit, and a message says so. */
static void
test_unopened (struct volume *v, unsigned int unused)
{
  g_autofree char *error = NULL;

  v->odd_count = SECTORS - 1;
  start_without_1 (v);
  g_assert_false (attach_1 (v, &error));
  g_assert_true (g_pattern_match_simple ("*'leg1'*less than the volume*", error));
  g_assert_cmpint (leg_state (v, 1), ==, DM_MIRROR_MISSING);
}

/* The leg was changed while it was missing: all of it is copied. */
static void
test_reopened_changed (struct volume *v, unsigned int unused)
{
  g_autofree char *error = NULL;

  volume_clear_traces (v);
  leg_set (v, 1, 9, 7 * CHUNK, 1);
  mock_touch (v->legs[1], 1);
  start_without_1 (v);
  g_assert_true (attach_1 (v, &error));
  volume_await_recovered (v, 1, SECTORS);
}

/* The user has added the leg while its region was being opened: that of the user stays in use. */
static void
test_added_meanwhile (struct volume *v, unsigned int unused)
{
  g_autofree char *error = NULL;

  start_without_1 (v);
  volume_add_leg (v, 1);
  g_assert_false (attach_1 (v, &error));
  g_assert_null (error);
  volume_await_in_sync (v);
}

struct opener {
  unsigned int calls; /* atomic */
  bool hangs;         /* atomic: opening has to wait until this is false */
};

/* A server that has a copy of the log does not answer when a leg returns.  Meanwhile the other legs
 * are lost, and one of them goes on (W4).
 */
static void
open_copies (void *context, const char *id, const struct io_region *region,
             const struct io_region *source, struct dm_mirror_admission *admission)
{
  struct opener *o = context;

  __atomic_add_fetch (&o->calls, 1, __ATOMIC_RELAXED);
  AWAIT (!__atomic_load_n (&o->hangs, __ATOMIC_RELAXED));
}

static void
test_silent_copy (struct volume *v, unsigned int unused)
{
  struct opener o = { .hangs = true };

  v->options.admit = open_copies;
  v->options.context = &o;
  volume_start (v);
  miss_write (v, 1, 2, 5 * CHUNK);
  AWAIT (__atomic_load_n (&o.calls, __ATOMIC_RELAXED) == 1);
  mock_set_revive (v->legs[0], 1, 0);
  mock_set_failed (v->legs[0], true);
  mock_set_failed (v->legs[2], true);
  AWAIT (volume_write (v, 3, 7 * CHUNK, 1));
  g_assert_cmpint (leg_state (v, 1), ==, DM_MIRROR_FAILED);
  mock_set_revive (v->legs[2], 1, 0);
  __atomic_store_n (&o.hangs, false, __ATOMIC_RELAXED);
  volume_await_in_sync (v);
}

static void
hold_read (struct volume *v, unsigned int leg, sector_t sector,
           struct mock_gate *gate)
{
  const struct mock_fault fault = {
    .ops = MOCK_READ, .gate = gate,
    .offset = (LEG_START (leg) + sector) * SECTOR, .length = SECTOR,
  };

  mock_fault (v->legs[leg], &fault);
}

/* A leg has returned as another disk (S4).  While it is compared with the only leg in sync, that is
 * lost, and goes on (W4).  What could not be read of that meanwhile does not count as equal.
 */
#define SAMPLES 16              /* sectors from one block that is compared to the next */
static void
test_source_lost (struct volume *v, unsigned int unused)
{
  volume_again (v, 2, SECTORS, CHUNK, BIT (0) | BIT (1), &volume_plain);
  volume_start (v);
  hold_read (v, 1, 0, &v->gate);
  hold_read (v, 1, SECTORS - SAMPLES, &v->log_gate);
  mock_set_failed (v->legs[1], true);
  leg_set (v, 1, 9, 3 * CHUNK, 1);
  g_assert_true (volume_write (v, 1, 5 * CHUNK, 1));
  mock_gate_await (&v->gate, 1);
  volume_fail (v, 0, MOCK_READ, EIO, SAMPLES, SECTORS - 2 * SAMPLES);
  mock_gate_open (&v->gate);
  mock_gate_await (&v->log_gate, 1);
  mock_clear_faults (v->legs[0]);
  mock_set_revive (v->legs[0], 1, 0);
  mock_set_failed (v->legs[0], true);
  AWAIT (volume_write (v, 2, 6 * CHUNK, 1));
  mock_gate_open (&v->log_gate);
  volume_await_in_sync (v);
  volume_assert_alike (v, BIT (0) | BIT (1));
}

static const struct volume_test tests[] = {
  { "revived", test_revived, 0, &volume_plain },
  { "never-revived", test_never, 0, &volume_plain },
  { "again-and-again", test_again_and_again, 0, &volume_plain },
  { "w6-noticed", test_noticed, 0, &volume_plain },
  { "w6-noticed/idle", test_noticed_idle, 0, &volume_plain },
  { "w6-noticed/recovering", test_noticed_recovering, 0, &volume_plain },
  { "w6-last-leg", test_last_revived, 0, &volume_plain },
  { "s1-failed-meanwhile", test_failed_meanwhile, 0, &volume_plain },
  { "reopened", test_reopened, 0, &volume_plain },
  { "reopened/changed", test_reopened_changed, 0, &volume_stamped },
  { "reopened/added-meanwhile", test_added_meanwhile, 0, &volume_plain },
  { "s4-source-lost", test_source_lost, 0, &volume_plain },
  { "silent-copy", test_silent_copy, 0, &volume_plain },
  { "unopened", test_unopened, 0, &volume_plain },
  { "w6-join", test_w6_join, 0, &volume_plain },
};

int
main (int argc, char *argv[])
{
  test_init (&argc, &argv);
  VOLUME_ADD_TESTS ("/recovery-return/", tests);
  return g_test_run ();
}
