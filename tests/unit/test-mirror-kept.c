/* dmio
 * Copyright the dmio authors
 * SPDX-License-Identifier: BSD-3-Clause
 */

/* R2: legs may have forgotten writes that they still show after a crash.  What a client has read
 * after one crash is there after the next, whichever leg had forgotten it.
 */

#include <config.h>

#include "base/clock.h"
#include "volume.h"

/* The server is killed, and the power stays on. */
static void
kill_server (struct volume *v)
{
  mock_power_off ();
  volume_stop (v);
  mock_power_on ();
}

/* After that, what a client has read is there after any crash. */
static void
assert_kept (struct volume *v)
{
  volume_start (v);
  g_assert_cmpint (volume_read (v, 0), ==, 1);
  AWAIT (!dm_log_is_dirty (v->log));
  g_assert_cmpuint (volume_in_sync (v), ==, 2);
  volume_crash (v, 1);
  g_assert_cmpint (leg_byte (v, 0, 0), ==, 1);
  volume_assert_alike (v, BIT (0) | BIT (1));
}

/* A FUA write fails on both legs in sync, which forget what was written before; then the server is
 * killed.
 */
static void
forget_by_fua (struct volume *v)
{
  volume_again (v, 2, SECTORS, CHUNK, BIT (0) | BIT (1), &volume_cached);
  volume_start_quiet (v);
  g_assert_true (volume_write (v, 1, 0, 8));
  volume_fail_once (v, BIT (0) | BIT (1), MOCK_FLUSH, EIO);
  g_assert_false (volume_write_fua (v, 3, 2 * CHUNK, 1));
  kill_server (v);
}

/* Both legs have forgotten writes, and the log has not recorded that. */
static void
test_r2_forgotten (struct volume *v, unsigned int unused)
{
  forget_by_fua (v);
  assert_kept (v);
}

/* One leg has forgotten writes, and the server is killed before the log has recorded that. */
static void
test_r2_forgotten_by_one (struct volume *v, unsigned int unused)
{
  struct client flusher = { .v = v, .what = CLIENT_FLUSH };
  unsigned int i;

  volume_again (v, 2, SECTORS, CHUNK, BIT (0) | BIT (1), &volume_cached);
  volume_start_quiet (v);
  g_assert_true (volume_write (v, 1, 0, 8));
  volume_fail_once (v, BIT (0), MOCK_FLUSH, EIO);
  for (i = 0; i < v->num_copies; i++)
    volume_hold (v->copies[i], MOCK_WRITE, &v->log_gate);
  client_start (&flusher);
  mock_gate_await (&v->log_gate, 1);
  mock_power_off ();
  mock_gate_open (&v->log_gate);
  client_finish (&flusher);
  volume_stop (v);
  mock_power_on ();
  volume_heal (v);
  assert_kept (v);
}

/* E1: where the media can be read, these are compared, and nothing is written if they are equal. */
static void
test_r2_media (struct volume *v, unsigned int forgetful)
{
  int seen;

  volume_again (v, 2, SECTORS, CHUNK, BIT (0) | BIT (1), &volume_forgets);
  volume_start_quiet (v);
  g_assert_true (volume_write (v, 1, 0, 8));
  volume_fail_once (v, forgetful, MOCK_FLUSH, EIO);
  for (unsigned int i = 0; i < 2; i++) /* behind the mirror's back */
    g_assert_cmpint (bdev_flush (v->legs[i]) < 0, ==, forgetful >> i & 1);
  kill_server (v);
  volume_clear_traces (v);
  volume_start (v);
  seen = volume_read (v, 0);
  g_assert_cmpint (seen, ==, forgetful == 3 ? 0 : 1);
  AWAIT (!dm_log_is_dirty (v->log));
  g_assert_cmpuint (mock_changed (v->legs[0]) + mock_changed (v->legs[1]), ==,
                    forgetful == 1 || forgetful == 2 ? 8 * SECTOR : 0);
  volume_crash (v, 1);
  g_assert_cmpint (leg_byte (v, 0, 0), ==, seen);
  volume_assert_alike (v, BIT (0) | BIT (1));
}

/* One leg fails after a crash: the other one, which is left, is written again what it shows before
 * that is read.
 */
static void
test_r2_left_alone (struct volume *v, unsigned int unused)
{
  volume_again (v, 2, SECTORS, CHUNK, BIT (0) | BIT (1), &volume_cached);
  volume_start_quiet (v);
  g_assert_true (volume_write_fua (v, 1, 0, 1));
  volume_crash (v, 1);
  volume_start_quiet (v);
  volume_kill (v, 1, MOCK_WRITE, EIO);
  g_assert_true (volume_write (v, 2, 3 * CHUNK, 1));
  g_assert_cmpuint (volume_in_sync (v), ==, 1);
  volume_clear_traces (v);
  g_assert_cmpint (volume_read (v, 0), ==, 1);
  g_assert_cmpuint (mock_changed (v->legs[0]), ==, CHUNK * SECTOR);
}

/* Neither leg can be written: one that can be read stays in sync. */
static void
test_r2_refused (struct volume *v, unsigned int unused)
{
  volume_again (v, 2, SECTORS, CHUNK, BIT (0) | BIT (1), &volume_cached);
  volume_start_quiet (v);
  g_assert_true (volume_write_fua (v, 1, 0, 1));
  volume_crash (v, 1);
  volume_start_quiet (v);
  volume_fail (v, 0, MOCK_WRITE, EIO, 0, 0);
  volume_fail (v, 1, MOCK_WRITE, EIO, 0, 0);
  g_assert_cmpint (volume_read (v, 0), ==, 1);
  g_assert_cmpuint (volume_in_sync (v), ==, 1);
  g_assert_false (volume_flush (v));
}

/* It is the leg that was read, since the other may have a bad sector there. */
static void
test_r2_refused_unread (struct volume *v, unsigned int unused)
{
  volume_again (v, 2, SECTORS, CHUNK, BIT (0) | BIT (1), &volume_cached);
  volume_start_quiet (v);
  g_assert_true (volume_write (v, 1, 0, 1));
  volume_crash (v, 1);
  volume_start_quiet (v);
  volume_fail (v, 0, MOCK_READ, EIO, 0, 1);
  volume_fail (v, 0, MOCK_WRITE, EROFS, 0, 0);
  volume_fail (v, 1, MOCK_WRITE, EROFS, 0, 0);
  g_assert_cmpint (volume_read (v, 0), ==, leg_byte (v, 1, 0));
}

/* A leg that could not be flushed leaves while it is being written again.  The other leg may not
 * have kept what it shows either, and is written again.
 */
static void
test_r2_other_stays (struct volume *v, unsigned int unused)
{
  const struct mock_fault full = { .ops = MOCK_WRITE, .times = 1, .error = ENOSPC };

  forget_by_fua (v);
  volume_start_quiet (v);
  volume_fail_once (v, BIT (0), MOCK_FLUSH, EIO);
  mock_fault (v->legs[1], &full);
  g_assert_false (volume_write_fua (v, 4, 3 * CHUNK, 1));
  g_assert_cmpuint (volume_in_sync (v), ==, 2);
  volume_kill (v, 0, MOCK_WRITE, EIO);
  g_assert_cmpint (volume_read (v, 0), ==, 1);
  g_assert_cmpint (leg_state (v, 1), ==, DM_MIRROR_IN_SYNC);
  volume_flush (v);             /* the client is told of the loss */
  g_assert_true (volume_flush (v));
  volume_crash (v, 1);
  g_assert_cmpint (leg_byte (v, 1, 0), ==, 1);
}

/* Holes stay holes. */
static void
test_r2_thin (struct volume *v, unsigned int unused)
{
  uint64_t before;

  volume_again (v, 2, SECTORS, CHUNK, BIT (0) | BIT (1), &volume_thin);
  volume_start_quiet (v);
  g_assert_true (volume_write (v, 1, 0, 1));
  volume_crash (v, 1);
  leg_set (v, 0, 0, 0, CHUNK);
  before = mock_allocated (v->legs[1]);
  volume_start_quiet (v);
  g_assert_cmpint (volume_read (v, 0), ==, 0);
  g_assert_cmpuint (mock_allocated (v->legs[1]), <=, before);
}

/*----------------------------------------------------------------------
 * S5: an old write that lands late
 */

/* A write of the old connection lands on the only leg while the chunk is in doubt.  What is read
 * after that is durable.
 */
static void
test_s5_late_is_kept (struct volume *v, unsigned int unused)
{
  unsigned char buffer[SECTOR];
  struct io_region where;
  struct dm_io_request late = {
    .op = DM_IO_WRITE,
    .mem = { .type = DM_IO_VM, .length = SECTOR, .ptr.vm = buffer },
  };
  int seen;

  volume_again (v, 1, SECTORS, CHUNK, BIT (0), &volume_plain);
  volume_start_quiet (v);
  g_assert_true (volume_write (v, 1, 0, 1));
  g_assert_true (volume_flush (v));
  volume_crash (v, 1);
  v->legs[0]->late = 10 * NSEC_PER_SEC;
  volume_start (v);
  g_usleep (4 * G_USEC_PER_SEC);
  memset (buffer, 9, sizeof buffer);
  where = volume_region (v, 0);
  where.count = 1;
  g_assert_cmpint (dm_io (&late, 1, &where, NULL), ==, 0);
  seen = volume_read (v, 0);
  volume_crash (v, 3);
  g_assert_cmpint (leg_byte (v, 0, 0), ==, seen);
}

/* A chunk was made alike before its doubt ended: it has to be made alike again. */
static void
test_s5_made_alike_before (struct volume *v, unsigned int unused)
{
  unsigned int before;
  unsigned long absent;

  volume_start_quiet (v);
  g_assert_cmpint (dm_log_begin (v->log, 0, 1, &absent), ==, 0);
  dm_log_end (v->log, 0, 1);
  dm_log_doubt (v->log, 0, 0, 1);
  before = dm_log_differs (v->log, 0);
  dm_log_end_doubt (v->log, 0);
  g_assert_cmpuint (dm_log_next_unreconciled (v->log, 0, 1), ==, 0);
  dm_log_reconciled (v->log, 0, before);
  g_assert_cmpuint (dm_log_next_unreconciled (v->log, 0, 1), ==, 0);
}

/* Stop as by kill -9, with these caches on the legs, after an unflushed write to chunk 0. */
static void
kill_with_caches (struct volume *v)
{
  volume_again (v, 2, SECTORS, CHUNK, BIT (0) | BIT (1), &volume_stamped);
  for (unsigned int i = 0; i < 2; i++)
    mock_set_cache_id (v->legs[i], 1 + i);
  volume_start_quiet (v);
  g_assert_true (volume_write (v, 1, 0, 8));
  kill_server (v);
  volume_clear_traces (v);
}

/* Caches may hold gigabytes: neither the start nor a read of what the legs agree on waits for them. */
static void
test_kill_needs_no_flush (struct volume *v, unsigned int unused)
{
  kill_with_caches (v);
  volume_start_quiet (v);
  g_assert_cmpint (volume_read (v, 0), ==, 1);
  for (unsigned int i = 0; i < 2; i++)
    g_assert_cmpuint (mock_count (v->legs[i], MOCK_FLUSH | MOCK_WRITE), ==, 0);
}

/* A write had reached one leg only. */
static void
test_kill_and_difference (struct volume *v, unsigned int unused)
{
  kill_with_caches (v);
  mock_data (v->legs[1])[LEG_START (1) * SECTOR] = 2;
  volume_start_quiet (v);
  g_assert_cmpint (volume_read (v, 0), ==, 1);
  volume_assert_alike (v, BIT (0) | BIT (1));
}

static const struct volume_test tests[] = {
  { "r2-kept/kill/no-flush", test_kill_needs_no_flush, 0, &volume_plain },
  { "r2-kept/kill/difference", test_kill_and_difference, 0, &volume_plain },
  { "r2-kept/forgotten", test_r2_forgotten, 0, &volume_plain },
  { "r2-kept/forgotten-by-one", test_r2_forgotten_by_one, 0, &volume_plain },
  { "r2-kept/media/equal", test_r2_media, 0, &volume_plain },
  { "r2-kept/media/first", test_r2_media, 1, &volume_plain },
  { "r2-kept/media/second", test_r2_media, 2, &volume_plain },
  { "r2-kept/media/both", test_r2_media, 3, &volume_plain },
  { "r2-kept/left-alone", test_r2_left_alone, 0, &volume_plain },
  { "r2-kept/refused", test_r2_refused, 0, &volume_plain },
  { "r2-kept/refused/unread", test_r2_refused_unread, 0, &volume_plain },
  { "r2-kept/other-stays", test_r2_other_stays, 0, &volume_plain },
  { "r2-kept/thin", test_r2_thin, 0, &volume_plain },
  { "s5-made-alike-before", test_s5_made_alike_before, 0, &volume_plain },
  { "s5-late-is-kept", test_s5_late_is_kept, 0, &volume_plain },
};

int
main (int argc, char *argv[])
{
  test_init (&argc, &argv);
  VOLUME_ADD_TESTS ("/mirror-kept/", tests);
  return g_test_run ();
}
