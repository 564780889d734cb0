/* dmio
 * Copyright the dmio authors
 * SPDX-License-Identifier: BSD-3-Clause
 */

/* What a mirror does by itself every few seconds: idle chunks become clean (W2), and then it
 * leaves the devices alone.
 */

#include <config.h>

#include "dm-mirror/jobs.h"
#include "volume.h"

/* Write to a chunk so often that it is never idle. */
static void
keep_hot (struct volume *v, uint64_t chunk, unsigned int seconds)
{
  gint64 end = g_get_monotonic_time () + seconds * G_USEC_PER_SEC;
  int byte = 0;

  while (g_get_monotonic_time () < end) {
    g_assert_true (volume_write (v, byte++ % 256, chunk * CHUNK, 1));
    g_usleep (50000);
  }
}

/* An idle chunk becomes clean.  A chunk that is written all the time stays dirty, and costs no
 * writes to the log, but for the RENEWALS of the superblock that date legs without stamps (L2).
 * One with a write in flight stays dirty, too, however long that takes.
 */
static void
test_r2_hot (struct volume *v, unsigned int renewals)
{
  const struct mock_fault hold = {
    .ops = MOCK_WRITE, .gate = &v->gate, .length = SECTOR,
    .offset = (LEG_START (1) + 5 * CHUNK) * SECTOR,
  };
  struct client writer = {
    .v = v, .what = CLIENT_WRITE, .byte = 1, .sector = 5 * CHUNK, .count = 1,
  };
  unsigned int before;

  volume_start (v);
  mock_fault (v->legs[1], &hold);
  client_start (&writer);
  mock_gate_await (&v->gate, 1);
  g_assert_true (volume_write (v, 1, 3 * CHUNK, 1));
  g_assert_true (volume_write (v, 1, 0, 1));
  before = volume_count_copies (v, MOCK_WRITE);
  keep_hot (v, 0, 7);
  g_assert_cmpuint (volume_count_copies (v, MOCK_WRITE) - before, <=,
                    (1 + 2 * (3 + renewals)) * v->num_copies); /* a superblock has a duplicate */
  mock_power_off ();
  mock_gate_open (&v->gate);
  g_assert_false (client_finish (&writer));
  volume_crash (v, 1);
  volume_load (v);
  g_assert_true (log_is_dirty (v, 0));
  g_assert_false (log_is_dirty (v, 3));
  g_assert_true (log_is_dirty (v, 5));
}

/* The legs are flushed before the log has recorded that all is clean.  Then there is no I/O. */
static void
test_idle (struct volume *v, unsigned int unused)
{
  const struct mock_event *flush;
  unsigned int i;

  volume_start (v);
  g_assert_true (volume_write (v, 1, 3 * CHUNK, 1));
  AWAIT (!dm_log_is_dirty (v->log));
  g_usleep (2000000);           /* until the copies have recorded it */
  for (i = 0; i < LEGS; i++) {
    flush = volume_find_event (v->legs[i], MOCK_FLUSH, true);
    g_assert_cmpuint (volume_find_event (v->legs[i], MOCK_WRITE, true)->end,
                      <, flush->begin);
    g_assert_cmpuint (flush->end, <,
                      volume_find_event (v->copies[0], MOCK_WRITE,
                                         true)->begin);
  }
  volume_clear_traces (v);
  g_usleep (2500000);
  for (i = 0; i < LEGS; i++)
    g_assert_cmpuint (mock_count (v->legs[i], MOCK_ANY), ==, 0);
  g_assert_cmpuint (volume_count_copies (v, MOCK_ANY), ==, 0);
  volume_crash (v, 1);
  volume_start_quiet (v);
  g_assert_false (dm_log_is_dirty (v->log));
  g_assert_cmpuint (volume_in_sync (v), ==, LEGS);
}

/* A write, or a change of a leg, wakes the threads at once; and they work again. */
static void
test_rouse (struct volume *v, unsigned int by_write)
{
  volume_start (v);
  AWAIT (jobs_are_idle (v->mirror));
  if (by_write)
    g_assert_true (volume_write (v, 1, 0, 1));
  else
    g_assert_cmpint (dm_mirror_fail (v->mirror, 1), ==, 0);
  g_assert_false (jobs_are_idle (v->mirror));
  if (!by_write) {
    g_assert_true (volume_write (v, 1, 0, 1));
    volume_add_leg (v, 1);
    volume_await_in_sync (v);
    volume_assert_alike (v, ALL_LEGS);
  }
}

static bool
is_set (void *flag)
{
  return g_atomic_int_get ((gint *) flag);
}

/* After a takeover nothing is copied, cleaned or recorded any more, nor at the end (T3). */
static void
test_superseded (struct volume *v, unsigned int unused)
{
  gint superseded = false;

  v->options.is_superseded = is_set;
  v->options.context = &superseded;
  volume_start_quiet (v);
  g_assert_cmpint (dm_mirror_fail (v->mirror, 1), ==, 0);
  g_assert_true (volume_write (v, 1, 0, 1));
  volume_add_leg (v, 1);
  g_atomic_int_set (&superseded, true);
  volume_clear_traces (v);
  g_assert_cmpint (dm_mirror_start (v->mirror), ==, 0);
  g_usleep (5 * G_USEC_PER_SEC);
  volume_stop (v);
  g_assert_cmpuint (mock_count (v->legs[1], CHANGES), ==, 0);
  g_assert_cmpuint (volume_count_copies (v, CHANGES), ==, 0);
}

static const struct volume_test tests[] = {
  { "t3-superseded", test_superseded, 0, &volume_stamped },
  { "r2-hot-chunk", test_r2_hot, 3, &volume_plain },
  { "r2-hot-chunk/stamped", test_r2_hot, 0, &volume_stamped },
  { "idle", test_idle, 0, &volume_plain },
  { "idle/stamped", test_idle, 0, &volume_stamped },
  { "rouse/write", test_rouse, true, &volume_plain },
  { "rouse/fail", test_rouse, false, &volume_plain },
};

int
main (int argc, char *argv[])
{
  test_init (&argc, &argv);
  VOLUME_ADD_TESTS ("/mirror-clean/", tests);
  return g_test_run ();
}
