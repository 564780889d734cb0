/* dmio
 * Copyright the dmio authors
 * SPDX-License-Identifier: BSD-3-Clause
 */

/* P4: the dirty set on the copies follows the work, and what that costs after a crash. */

#include <config.h>

#include "log-changes.h"
#include "log-fixture.h"

/* A bitmap has two blocks. */
#define MANY 40000
#define SIZE ((sector_t)MANY * CHUNK)
#define WRITES 2000

/* All over the volume, and none twice. */
static uint64_t
nth_chunk (unsigned int i)
{
  return (uint64_t)i * 24719 % MANY;
}

static void
scatter (struct logs *f, unsigned int first, unsigned int end)
{
  for (unsigned int i = first; i < end; i++)
    chunk_write (f->log, nth_chunk (i));
}

static void
make (struct logs *f)
{
  const struct dm_log_leg legs[] = {
    { .id = (char *)"/a.img", .state = DM_LOG_IN_SYNC, .sectors = SIZE, .until = FAR_OFF },
    { .id = (char *)"/b.img", .state = DM_LOG_IN_SYNC, .sectors = SIZE, .until = FAR_OFF },
  };
  char *error = NULL;

  logs_open (f, 2, dm_log_copy_sectors (SIZE, CHUNK));
  for (unsigned int i = 0; i < 2; i++)
    mock_set_cache_id (f->where[i].bdev, 1 + i);
  f->log = dm_log_new (NULL, NULL, 2, f->copies, SIZE, CHUNK, 2, legs, &error);
  g_assert_cmpstr (error, ==, NULL);
  g_assert_cmpint (dm_log_start (f->log, 0, 0), ==, 0);
}

static void
cut_power (struct logs *f)
{
  for (unsigned int i = 0; i < f->n; i++)
    mock_power_cut (f->where[i].bdev, i);
  logs_load (f, 3);
}

/* What the mirror does every two seconds. */
static void
end_round (struct logs *f)
{
  dm_log_clean_begin (f->log);
  if (!dm_log_is_busy (f->log))
    g_assert_cmpint (dm_log_clean_end (f->log), ==, 0);
  dm_log_narrow (f->log, false);
}

static unsigned int
count_commits (struct logs *f)
{
  g_autofree char *trace = copy_trace (f, 0);
  unsigned int n = 0;

  for (const char *c = trace; *c != '\0'; c++)
    n += *c == 'W' || *c == 'f';
  return n;
}

static void
assert_dirty (struct logs *f, unsigned int first, unsigned int end)
{
  for (unsigned int i = first; i < end; i++)
    g_assert_true (chunk_is_dirty (f->log, nth_chunk (i)));
}

static void
assert_only_dirty (struct logs *f, unsigned int first, unsigned int end)
{
  assert_dirty (f, first, end);
  g_assert_cmpuint (dm_log_count_dirty (f->log), ==, end - first);
}

/* Also while a leg is absent. */
static void
test_widens (const void *absent)
{
  struct logs f;

  make (&f);
  if (absent != NULL)
    g_assert_cmpint (commit_drop (f.log, 2), ==, 0);
  scatter (&f, 0, 500);
  logs_clear_traces (&f);
  scatter (&f, 500, 1000);
  g_assert_cmpuint (count_commits (&f), <, 10);
  assert_only_dirty (&f, 0, 1000);
  g_assert_cmpuint (dm_log_out_of_sync (f.log, 1), ==, absent != NULL ? 1000 : 0);
  cut_power (&f);
  assert_dirty (&f, 0, 1000);
  for (unsigned int i = 0; absent != NULL && i < 1000; i++)
    g_assert_true (chunk_is_out_of_sync (f.log, 1, nth_chunk (i)));
  logs_close (&f);
}

static void
test_light_work_is_exact (void)
{
  struct logs f;

  make (&f);
  for (unsigned int i = 0; i < 200; i += 20) {
    end_round (&f);
    scatter (&f, i, i + 20);
  }
  cut_power (&f);
  assert_only_dirty (&f, 160, 200);
  logs_close (&f);
}

/* Only six commits fit into a round, and each is worth saving. */
static void
test_slow_copy (void)
{
  struct logs f;

  make (&f);
  mock_fault (f.where[1].bdev, &(struct mock_fault){ .ops = MOCK_FLUSH | MOCK_WRITE, .msec = 300 });
  for (unsigned int i = 0; i < 30; i += 6) {
    end_round (&f);
    scatter (&f, i, i + 6);
  }
  mock_clear_faults (f.where[1].bdev);
  cut_power (&f);
  g_assert_cmpuint (dm_log_count_dirty (f.log), >, 300);
  logs_close (&f);
}

/* One write in each round keeps the exact set from ever being empty. */
static void
test_shrinks (void)
{
  struct logs f;

  make (&f);
  scatter (&f, 0, WRITES);
  for (unsigned int i = WRITES; i < WRITES + 15; i++) {
    end_round (&f);
    scatter (&f, i, i + 1);
  }
  cut_power (&f);
  assert_only_dirty (&f, WRITES + 13, WRITES + 15);
  logs_close (&f);
}

/* The marks leave a stream no further behind than one thorough round. */
static void
test_stream (void)
{
  struct logs f;
  unsigned int chunk = 0;

  make (&f);
  for (unsigned int round = 1; round <= 30; round++) {
    logs_clear_traces (&f);
    while (chunk < round * 1000)
      chunk_write (f.log, chunk++);
    if (round > 1)
      g_assert_cmpuint (count_commits (&f), <, 50);
    g_assert_true (dm_log_is_busy (f.log));
    dm_log_clean_begin (f.log);
    if (round % 15 == 0)
      g_assert_cmpint (dm_log_clean_end (f.log), ==, 0);
    dm_log_narrow (f.log, round % 15 == 0);
  }
  cut_power (&f);
  g_assert_true (chunk_is_dirty (f.log, chunk - 1));
  g_assert_cmpuint (dm_log_count_dirty (f.log), <, 1500);
  logs_close (&f);
}

static void
test_absent_leg_outlasts_marks (void)
{
  struct logs f;

  make (&f);
  g_assert_cmpint (commit_drop (f.log, 2), ==, 0);
  scatter (&f, 0, WRITES);
  chunks_clean (f.log);
  cut_power (&f);
  g_assert_false (dm_log_is_dirty (f.log));
  g_assert_cmpuint (dm_log_out_of_sync (f.log, 1), ==, WRITES);
  logs_close (&f);
}

/* The start keeps that for a power cut that follows. */
static void
test_kill_is_exact (void)
{
  struct logs f;

  make (&f);
  scatter (&f, 0, WRITES / 2);
  dm_log_clean_begin (f.log);
  scatter (&f, WRITES / 2, WRITES);
  dm_log_clean_begin (f.log);
  g_assert_cmpint (dm_log_clean_end (f.log), ==, 0);
  logs_restart (&f, 3);
  assert_only_dirty (&f, WRITES / 2, WRITES);
  cut_power (&f);
  assert_only_dirty (&f, WRITES / 2, WRITES);
  logs_close (&f);
}

/* The record of the last server says nothing of this one's writes. */
static void
test_old_record (void)
{
  struct logs f;

  make (&f);
  scatter (&f, 0, WRITES);
  logs_restart (&f, 3);
  scatter (&f, WRITES, WRITES + 3);
  logs_load (&f, 3);
  assert_only_dirty (&f, 0, WRITES + 3);
  logs_close (&f);
}

static void
test_one_cache_lost (void)
{
  struct logs f;

  make (&f);
  scatter (&f, 0, WRITES);
  mock_set_cache_id (f.where[1].bdev, 3);
  logs_load (&f, 3);
  g_assert_cmpuint (dm_log_count_dirty (f.log), ==, MANY);
  logs_close (&f);
}

/* Writes go on, and the copy that is left gets a record of its own. */
static void
test_copy_fails (void)
{
  struct logs f;

  make (&f);
  scatter (&f, 0, WRITES / 2);
  copy_fail (&f, 1, MOCK_WRITE);
  scatter (&f, WRITES / 2, WRITES);
  g_assert_cmpuint (copies_in_use (f.log), ==, 1);
  logs_load (&f, 1);
  assert_only_dirty (&f, 0, WRITES);
  logs_close (&f);
}

/* What is new is dirty, although no write has put it into the record. */
static void
test_grow (void)
{
  const sector_t larger = SIZE + 100 * CHUNK, sectors[] = { larger, larger };
  const struct bdev_stamp stamps[2] = { 0 };
  struct logs f;

  make (&f);
  scatter (&f, 0, WRITES);
  g_assert_cmpint (dm_log_grow (f.log, larger, sectors, stamps), ==, 0);
  logs_load (&f, 3);
  assert_dirty (&f, 0, WRITES);
  for (uint64_t i = MANY; i < MANY + 100; i++)
    g_assert_true (chunk_is_dirty (f.log, i));
  logs_close (&f);
}

int
main (int argc, char *argv[])
{
  test_init (&argc, &argv);
  log_lines_keep ();
  g_test_add_data_func ("/log-wide/widens", NULL, test_widens);
  g_test_add_data_func ("/log-wide/widens/absent", "", test_widens);
  g_test_add_func ("/log-wide/light-work-is-exact", test_light_work_is_exact);
  g_test_add_func ("/log-wide/slow-copy", test_slow_copy);
  g_test_add_func ("/log-wide/shrinks", test_shrinks);
  g_test_add_func ("/log-wide/stream", test_stream);
  g_test_add_func ("/log-wide/absent-leg-outlasts-marks", test_absent_leg_outlasts_marks);
  g_test_add_func ("/log-wide/kill-is-exact", test_kill_is_exact);
  g_test_add_func ("/log-wide/old-record", test_old_record);
  g_test_add_func ("/log-wide/one-cache-lost", test_one_cache_lost);
  g_test_add_func ("/log-wide/copy-fails", test_copy_fails);
  g_test_add_func ("/log-wide/grow", test_grow);
  return g_test_run ();
}
