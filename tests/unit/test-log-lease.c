/* dmio
 * Copyright the dmio authors
 * SPDX-License-Identifier: BSD-3-Clause
 */

/* Leases and stamps in the log (S4): until when the mirror may write to a leg, and what the leg
 * looked like when it was last quiet.  With them a start sees whether another program has changed
 * the leg.
 */

#include <config.h>

#include "log-changes.h"
#include "log-fixture.h"

/* The lease of a leg has run out. */
static void
expire_lease (struct dm_log *log, unsigned int leg)
{
  pthread_mutex_lock (&log->lock);
  log->legs[leg].info.until = log->legs[leg].until = 1;
  log_recompute_lease (log);
  pthread_mutex_unlock (&log->lock);
}

/* dm_log_begin renews a lease that has run out before the leg is written. */
static void
test_lease_is_renewed (void)
{
  const uint64_t soon = clock_date () + 10 * NSEC_PER_SEC;
  struct dm_log_leg info;
  struct logs f;

  logs_make (&f, 1);
  logs_clear_traces (&f);
  expire_lease (f.log, 1);
  chunk_begin (f.log, 1);
  logs_assert_trace (&f, "W3 W1 W130 ");
  g_assert_cmpuint (copy_super (&f, 0).legs[1].until, >, soon);
  chunk_begin (f.log, 2);
  logs_assert_trace (&f, "W3 ");
  dm_log_end (f.log, CHUNK, 2 * CHUNK);

  /* The lease of a leg that is dropped is not renewed ... */
  g_assert_cmpint (commit_drop (f.log, 1 << 2), ==, 0);
  g_assert_cmpuint (copy_super (&f, 0).legs[2].until, <, soon);
  dm_log_get_leg (f.log, 2, &info);
  logs_clear_traces (&f);
  expire_lease (f.log, 0);
  g_assert_cmpint (dm_log_keep_lease (f.log), ==, 0);
  logs_assert_trace (&f, "W1 W130 ");
  g_assert_cmpuint (copy_super (&f, 0).legs[0].until, >, soon);
  g_assert_cmpuint (copy_super (&f, 0).legs[2].until, ==, info.until);
  g_assert_cmpint (dm_log_keep_lease (f.log), ==, 0);
  logs_assert_trace (&f, "");

  /* ... until it is written again. */
  pthread_mutex_lock (&f.log->lock);
  f.log->legs[2].info.until = f.log->legs[2].until = 1;
  pthread_mutex_unlock (&f.log->lock);
  chunk_begin (f.log, 2);
  logs_assert_trace (&f, "");
  commit_recover (f.log, 2, NULL);
  chunk_begin (f.log, 2);
  logs_assert_trace (&f, "W0 W130 ");
  g_assert_cmpuint (f.log->legs[2].until, >, soon);
  dm_log_end (f.log, 2 * CHUNK, 1);
  dm_log_end (f.log, 2 * CHUNK, 1);
  logs_close (&f);
}

/* Writing the renewed lease takes almost as long as the lease lasts: the next write needs another
 * one, or it would look like a change by another program when it ends after the lease.
 */
static void
test_lease_of_slow_copy (void)
{
  const struct mock_fault slow = {
    .ops = MOCK_WRITE, .times = 1, .msec = 12000
  };
  struct logs f;

  logs_make (&f, 1);
  expire_lease (f.log, 0);
  mock_fault (f.where[0].bdev, &slow);
  g_assert_cmpint (dm_log_keep_lease (f.log), ==, 0);
  g_assert_cmpuint (copy_super (&f, 0).legs[0].until, >,
                    clock_date () + 5 * NSEC_PER_SEC);
  logs_close (&f);
}

/* The lease ends when all is clean and the legs are stamped, whatever the clock was when it was
 * renewed.  The next write renews it before a leg is written.
 */
static void
test_lease_ends (void)
{
  const struct bdev_stamp stamps[LEGS] = {
    { true, 100, 1000 }, { true, 100, 1000 }, { false, 0, 0 },
  };
  struct logs f;

  logs_make (&f, 1);
  chunk_write (f.log, 1);
  dm_log_clean_begin (f.log);
  dm_log_clean_begin (f.log);
  g_assert_cmpint (commit_stamp (f.log, stamps), ==, 0);
  g_assert_cmpuint (copy_super (&f, 0).legs[0].until, >, clock_date ());
  g_assert_cmpint (dm_log_clean_end (f.log), ==, 0);
  g_assert_cmpuint (copy_super (&f, 0).legs[0].until, ==, 0);
  g_assert_cmpuint (copy_super (&f, 0).legs[1].until, ==, 0);
  logs_clear_traces (&f);
  chunk_begin (f.log, 1);
  logs_assert_trace (&f, "W3 W1 W130 ");
  g_assert_cmpuint (copy_super (&f, 0).legs[0].until, >, clock_date ());
  g_assert_cmpuint (copy_super (&f, 0).legs[0].until, <,
                    clock_date () + 16 * NSEC_PER_SEC);

  /* Not while something is dirty. */
  g_assert_cmpint (commit_stamp (f.log, stamps), ==, 0);
  g_assert_cmpuint (copy_super (&f, 0).legs[0].until, >, clock_date ());
  dm_log_end (f.log, CHUNK, 1);
  logs_close (&f);
}

/* The clock was set back, so the leg's stamp is in the future.  The next write lowers the stamp,
 * as the leg will then have an earlier time.
 */
static void
test_clock_set_back (void)
{
  const struct bdev_stamp stamps[LEGS] = { { true, 1, FAR_OFF } };
  struct logs f;

  logs_make (&f, 1);
  g_assert_cmpint (commit_stamp (f.log, stamps), ==, 0);
  chunk_write (f.log, 1);
  g_assert_cmpuint (copy_super (&f, 0).legs[0].stamp.mtime, <, clock_date ());
  g_assert_true (copy_super (&f, 0).legs[0].stamp.valid);
  logs_clear_traces (&f);
  chunk_write (f.log, 1);
  logs_assert_trace (&f, "");
  logs_close (&f);
}

/* Stamps are recorded once, and not for absent legs.  A leg that joins gets a new one. */
static void
test_stamps (void)
{
  struct bdev_stamp stamps[LEGS] = {
    { true, 100, 1000 }, { false, 0, 0 }, { true, 300, 3000 },
  };
  struct dm_log_leg info;
  struct logs f;

  logs_make (&f, 2);
  logs_clear_traces (&f);
  g_assert_cmpint (commit_stamp (f.log, stamps), ==, 0);
  logs_assert_trace (&f, "W1 W130 ");
  g_assert_cmpint (commit_stamp (f.log, stamps), ==, 0);
  logs_assert_trace (&f, "");
  g_assert_cmpint (commit_drop (f.log, 1 << 2), ==, 0);
  stamps[0].mtime = stamps[2].mtime = 5000;
  g_assert_cmpint (commit_stamp (f.log, stamps), ==, 0);
  logs_load (&f, 3);
  dm_log_get_leg (f.log, 0, &info);
  g_assert_true (info.stamp.valid);
  g_assert_cmpuint (info.stamp.size, ==, 100);
  g_assert_cmpuint (info.stamp.mtime, ==, 5000);
  dm_log_get_leg (f.log, 1, &info);
  g_assert_false (info.stamp.valid);
  dm_log_get_leg (f.log, 2, &info);
  g_assert_cmpuint (info.stamp.mtime, ==, 3000);

  g_assert_cmpint (dm_log_start (f.log, 1 << 2, 0), ==, 0);
  commit_recover (f.log, 2, NULL);
  dm_log_copied (f.log, 2, 0, CHUNKS);
  g_assert_cmpint (commit_join (f.log, 2, &stamps[2]), ==, 0);
  g_assert_cmpuint (copy_super (&f, 1).legs[2].stamp.mtime, ==, 5000);
  logs_close (&f);
}

static uint64_t
lease_of (struct dm_log *log, unsigned int leg)
{
  struct dm_log_leg info;

  dm_log_get_leg (log, leg, &info);
  return info.until;
}

/* At an orderly end with nothing dirty the lease also ends on legs that have no stamps, so the
 * next start knows that no write is on its way to them.  It does not end on a leg with a chunk in
 * doubt.
 */
static void
test_lease_at_rest (void)
{
  struct logs f;

  logs_make (&f, 1);
  chunk_write (f.log, 0);
  dm_log_quiesce (f.log);
  g_assert_cmpuint (lease_of (f.log, 0), !=, 0);
  chunks_clean (f.log);
  g_assert_cmpuint (lease_of (f.log, 0), !=, 0);
  dm_log_doubt (f.log, 1, 0, 1);
  dm_log_quiesce (f.log);
  g_assert_cmpint (dm_log_sync (f.log), ==, 0);
  logs_load (&f, 1);
  g_assert_cmpuint (lease_of (f.log, 0), ==, 0);
  g_assert_cmpuint (lease_of (f.log, 1), !=, 0);
  g_assert_cmpuint (lease_of (f.log, 2), ==, 0);
  logs_close (&f);
}

int
main (int argc, char *argv[])
{
  test_init (&argc, &argv);
  log_lines_keep ();
  g_test_add_func ("/log-lease/lease-is-renewed", test_lease_is_renewed);
  g_test_add_func ("/log-lease/lease-of-slow-copy", test_lease_of_slow_copy);
  g_test_add_func ("/log-lease/lease-ends", test_lease_ends);
  g_test_add_func ("/log-lease/clock-set-back", test_clock_set_back);
  g_test_add_func ("/log-lease/stamps", test_stamps);
  g_test_add_func ("/log-lease/lease-at-rest", test_lease_at_rest);
  return g_test_run ();
}
