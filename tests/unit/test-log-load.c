/* dmio
 * Copyright the dmio authors
 * SPDX-License-Identifier: BSD-3-Clause
 */

/* Loading the log from its copies at a start: which copy rules (S2), and what becomes of the
 * others.  Copies that are damaged are in test-log-damage.c, those that were used without each
 * other in test-log-epochs.c.
 */

#include <config.h>

#include "log-changes.h"
#include "log-fixture.h"

/*----------------------------------------------------------------------
 * Blank copies, and copies that are new
 */

/* All copies are blank: there is no log, which is no error. */
static void
test_blank (void)
{
  struct dm_log *log;
  char *error = NULL;
  struct logs f;

  logs_open (&f, 2, dm_log_copy_sectors (VOLUME, CHUNK));
  log = dm_log_load (2, f.copies, &error);
  g_assert_null (log);
  g_assert_null (error);
  logs_close (&f);
}

/* Copies that are blank beside a valid one are written. */
static void
test_blank_beside_valid (void)
{
  struct logs f;

  logs_make (&f, 3);
  chunk_write (f.log, 1);
  memset (mock_data (f.where[0].bdev), 0, f.where[0].count * SECTOR);
  logs_restart (&f, 7);
  g_assert_cmpuint (copies_in_use (f.log), ==, 3);
  chunk_write (f.log, 2);
  logs_load (&f, 1);
  g_assert_true (chunk_is_dirty (f.log, 1));
  g_assert_true (chunk_is_dirty (f.log, 2));
  g_assert_cmphex (f.log->super.copies, ==, 7);
  logs_close (&f);
}

/* One more copy than there were. */
static void
test_add_copy (void)
{
  struct logs f;

  logs_make (&f, 2);
  chunk_write (f.log, 1);
  logs_restart (&f, 1);
  logs_load (&f, 1);
  dm_log_add_copy (f.log, &f.copies[1]);
  g_assert_cmpint (dm_log_start (f.log, 0, 0), ==, 0);
  g_assert_cmpuint (copies_in_use (f.log), ==, 2);
  logs_load (&f, 2);
  g_assert_true (chunk_is_dirty (f.log, 1));
  g_assert_cmphex (f.log->super.copies, ==, 3);
  logs_close (&f);
}

/* One copy is a copy of another, with the same number: it gets a number of its own. */
static void
test_twins (void)
{
  struct logs f;

  logs_make (&f, 2);
  logs_restart (&f, 1);
  memcpy (mock_data (f.where[1].bdev), mock_data (f.where[0].bdev),
          f.where[0].count * SECTOR);
  chunk_write (f.log, 7);
  logs_restart (&f, 3);
  g_assert_cmpuint (copies_in_use (f.log), ==, 2);
  g_assert_cmphex (copy_super (&f, 0).copies, ==, 3);
  logs_load (&f, 2);
  g_assert_true (chunk_is_dirty (f.log, 7));
  logs_close (&f);
}

/* It has the same superblock as its original, but not the last marks. */
static void
test_older_twin (void)
{
  struct logs f;

  for (unsigned int twin = 0; twin < 2; twin++) {
    logs_make (&f, 2);
    logs_restart (&f, 1U << !twin);
    chunk_write (f.log, 3);
    memcpy (mock_data (f.where[twin].bdev), mock_data (f.where[!twin].bdev), f.where[0].count * SECTOR);
    chunk_write (f.log, 7);
    logs_load (&f, 3);
    g_assert_true (chunk_is_dirty (f.log, 7));
    logs_close (&f);
  }
}

/*----------------------------------------------------------------------
 * Which copy rules
 */

/* R5, S2: copies that are out of date never rule, in whatever order they are named. */
static void
test_s2_outdated_copies (void)
{
  static const unsigned int orders[][3] = {
    { 0, 1, 2 }, { 0, 2, 1 }, { 1, 0, 2 }, { 1, 2, 0 }, { 2, 0, 1 },
    { 2, 1, 0 },
  };
  struct dm_log_copy copies[3];
  unsigned int i, j;
  struct logs f;
  char *error;

  logs_make (&f, 3);
  chunk_write (f.log, 50);
  logs_restart (&f, 3);         /* without copy-c */
  chunks_clean (f.log);
  g_assert_cmpint (commit_drop (f.log, 1 << 0), ==, 0);
  logs_restart (&f, 1);         /* without copy-b */
  chunk_write (f.log, 51);
  for (i = 0; i < G_N_ELEMENTS (orders); i++) {
    for (j = 0; j < 3; j++)
      copies[j] = f.copies[orders[i][j]];
    dm_log_free (f.log);
    f.log = dm_log_load (3, copies, &error);
    g_assert_nonnull (f.log);
    g_assert_cmpuint (copies_in_use (f.log), ==, 1);
    g_assert_cmpint (recorded_state (f.log, 0), ==, DM_LOG_OUT_OF_SYNC);
    g_assert_true (chunk_is_out_of_sync (f.log, 0, 51));
    g_assert_true (chunk_is_dirty (f.log, 51));
  }
  g_assert_cmpint (dm_log_start (f.log, 1 << 0, 0), ==, 0);
  g_assert_cmpuint (copies_in_use (f.log), ==, 3);
  logs_load (&f, 4);
  g_assert_true (chunk_is_out_of_sync (f.log, 0, 51));
  logs_close (&f);
}

/* S2: each copy has gone on without the other. */
static void
test_s2_split_brain (void)
{
  struct logs f;

  logs_make (&f, 2);
  chunk_write (f.log, 1);
  logs_restart (&f, 1);
  chunk_write (f.log, 2);
  logs_restart (&f, 2);
  chunk_write (f.log, 3);
  logs_refused (&f, 3, "log copies copy-? and copy-? contradict each other: *"
                "(split brain)*move the other copy away*");

  /* The same if one of them has gone on further. */
  logs_restart (&f, 2);
  copy_fail (&f, 0, MOCK_ANY);
  logs_restart (&f, 2);
  copy_mend (&f, 0);
  pthread_mutex_lock (&f.log->lock);
  f.log->copy_missing = true;
  f.log->super_wanted++;
  pthread_mutex_unlock (&f.log->lock);
  g_assert_cmpint (dm_log_sync (f.log), ==, 0);
  g_assert_cmpuint (copy_super (&f, 1).generation, ==, 3);
  logs_refused (&f, 3, "log copies copy-a and copy-b contradict each other: *");
  logs_close (&f);
}

/* A new copy gets the number of a missing one: that the missing one has gone on alone is found out
 * all the same.
 */
static void
test_s2_missing_copy_replaced (void)
{
  char *error;
  struct logs f;

  logs_open (&f, 3, dm_log_copy_sectors (VOLUME, CHUNK));
  f.log = logs_new (2, f.copies, LEGS, all_in_sync, &error);
  g_assert_cmpstr (error, ==, NULL);
  logs_restart (&f, 1 | 4);
  g_assert_cmphex (copy_super (&f, 2).copies, ==, 3);
  g_assert_cmpuint (copy_super (&f, 2).generation, ==, 2);
  chunk_write (f.log, 1);
  logs_restart (&f, 2);
  chunk_write (f.log, 2);
  logs_refused (&f, 7, "* contradict each other: *");
  logs_close (&f);
}

/* The history of epochs is limited: a copy that is older than all of it is refused. */
static void
test_s2_too_old (void)
{
  struct logs f;
  unsigned int i;

  logs_make (&f, 2);
  logs_restart (&f, 1);
  for (i = 0; i < LOG_HISTORY; i++) {
    logs_load (&f, 3);
    pthread_mutex_lock (&f.log->lock);
    f.log->num_copies--;
    f.log->copy_missing = true;
    pthread_mutex_unlock (&f.log->lock);
    g_assert_cmpint (dm_log_start (f.log, 0, 0), ==, 0);
    f.log->num_copies++;
  }
  g_assert_cmpuint (copy_super (&f, 0).generation, ==, LOG_HISTORY + 2);
  g_assert_cmpuint (copy_super (&f, 0).num_history, ==, LOG_HISTORY);
  logs_refused (&f, 3, "log copy copy-b is so much older than copy-a that *; "
                "if it does not, leave it out or move it away");
  logs_close (&f);
}

/* A crash between the writes of two copies: what is dirty on either is dirty, in any order. */
static void
test_bitmaps_are_ored (void)
{
  struct dm_log_copy reversed[2];
  struct dm_log *log;
  char *error;
  struct logs f;

  logs_make (&f, 2);
  chunk_write (f.log, 1);
  mock_power_off_after (1);     /* only one of them has it */
  {
    unsigned long absent;

    g_assert_cmpint (dm_log_begin (f.log, 2 * CHUNK, 1, &absent), ==, -EIO);
  }
  mock_power_on ();
  log_lines_clear ();
  reversed[0] = f.copies[1];
  reversed[1] = f.copies[0];
  log = dm_log_load (2, reversed, &error);
  g_assert_nonnull (log);
  g_assert_true (chunk_is_dirty (log, 1));
  g_assert_true (chunk_is_dirty (log, 2));
  dm_log_free (log);
  logs_load (&f, 3);
  g_assert_true (chunk_is_dirty (f.log, 1));
  g_assert_true (chunk_is_dirty (f.log, 2));
  g_assert_cmpint (dm_log_start (f.log, 0, 0), ==, 0);
  g_assert_cmphex (copy_word (&f, 0, DIRTY_BLOCK), ==, 6);
  g_assert_cmphex (copy_word (&f, 1, DIRTY_BLOCK), ==, 6);
  logs_close (&f);
}

/* A chunk that was dirty at a crash counts as written by this server only after this server has
 * written there or it may have become different.  That does not change when other chunks become
 * clean.
 */
static void
test_r2_was_written (void)
{
  struct logs f;

  logs_make (&f, 1);
  chunk_write (f.log, 1);
  chunk_write (f.log, 2);
  logs_restart (&f, 1);
  g_assert_false (dm_log_was_written (f.log, CHUNK, 2 * CHUNK));
  chunk_write (f.log, 1);
  chunks_clean (f.log);
  g_assert_true (dm_log_was_written (f.log, CHUNK, 1));
  g_assert_false (dm_log_was_written (f.log, 2 * CHUNK, 1));
  dm_log_unreconcile (f.log, 2 * CHUNK, 1);
  g_assert_true (dm_log_was_written (f.log, 2 * CHUNK, 1));
  dm_log_reconciled (f.log, 1, 0);
  chunks_clean (f.log);
  g_assert_false (dm_log_was_written (f.log, CHUNK, 1));
  logs_close (&f);
}

/*----------------------------------------------------------------------
 * What was read is made durable before anything else
 */

/* The first change or flush of copy 0 since its trace was cleared is a flush. */
static void
assert_flushed_first (struct logs *f)
{
  const struct mock_event *trace;
  size_t n, i;

  trace = mock_trace (f->where[0].bdev, &n);
  for (i = 0; i < n && trace[i].op == MOCK_READ; i++)
    ;
  g_assert_cmpuint (i, <, n);
  g_assert_cmpint (trace[i].op, ==, MOCK_FLUSH);
}

/* The last server was killed before it could flush the copy, so what was read may be lost if the
 * power goes now: the start flushes the copy first.
 */
static void
test_s3_what_is_read_is_flushed (void)
{
  const struct mock_fault killed = { .ops = MOCK_FLUSH, .error = EIO };
  struct logs f;

  logs_make (&f, 1);
  mock_fault (f.where[0].bdev, &killed);
  g_assert_cmpint (commit_drop (f.log, 1 << 1), ==, 0);
  {
    unsigned long absent;

    g_assert_cmpint (dm_log_begin (f.log, CHUNK, 1, &absent), ==, -EIO);
  }
  log_lines_clear ();
  copy_mend (&f, 0);
  logs_load (&f, 1);
  g_assert_true (chunk_is_dirty (f.log, 1));
  mock_clear_trace (f.where[0].bdev);
  g_assert_cmpint (dm_log_start (f.log, 1 << 1, 0), ==, 0);
  assert_flushed_first (&f);
  mock_power_cut (f.where[0].bdev, 1);
  logs_load (&f, 1);
  g_assert_true (chunk_is_dirty (f.log, 1));
  g_assert_true (chunk_is_out_of_sync (f.log, 1, 1));
  logs_close (&f);
}

/* The same after an orderly end, and with a superblock that the next server had begun to write. */
static void
test_flushed_first (gconstpointer torn)
{
  struct logs f;

  logs_make (&f, 1);
  chunk_write (f.log, 1);
  dm_log_quiesce (f.log);
  g_assert_cmpint (dm_log_sync (f.log), ==, 0);
  if (torn != NULL)
    copy_block (&f, 0, !f.log->copies[0].newest)[LOG_BLOCK - 1] ^= 1;
  logs_load (&f, 1);
  mock_clear_trace (f.where[0].bdev);
  g_assert_cmpint (dm_log_start (f.log, 0, 0), ==, 0);
  assert_flushed_first (&f);
  logs_close (&f);
}

/* The copy in use cannot be flushed, so what was read of it may get lost: the start fails. */
static void
test_flushed_first_fails (void)
{
  const struct mock_fault once = { .ops = MOCK_FLUSH, .times = 1, .error = EIO };
  struct logs f;

  logs_make (&f, 2);
  logs_restart (&f, 1);
  logs_load (&f, 1);
  dm_log_add_copy (f.log, &f.copies[1]);
  mock_fault (f.where[0].bdev, &once);
  g_assert_cmpint (dm_log_start (f.log, 0, 0), ==, -EIO);
  g_assert_cmpuint (copies_in_use (f.log), ==, 0);
  logs_close (&f);
}

int
main (int argc, char *argv[])
{
  test_init (&argc, &argv);
  log_lines_keep ();
  g_test_add_func ("/log-load/blank", test_blank);
  g_test_add_func ("/log-load/blank-beside-valid", test_blank_beside_valid);
  g_test_add_func ("/log-load/r2-was-written", test_r2_was_written);
  g_test_add_func ("/log-load/s2-outdated-copies", test_s2_outdated_copies);
  g_test_add_func ("/log-load/s2-split-brain", test_s2_split_brain);
  g_test_add_func ("/log-load/s2-missing-copy-replaced", test_s2_missing_copy_replaced);
  g_test_add_func ("/log-load/s2-too-old", test_s2_too_old);
  g_test_add_func ("/log-load/twins", test_twins);
  g_test_add_func ("/log-load/older-twin", test_older_twin);
  g_test_add_func ("/log-load/bitmaps-are-ored", test_bitmaps_are_ored);
  g_test_add_func ("/log-load/s3-what-is-read-is-flushed", test_s3_what_is_read_is_flushed);
  g_test_add_data_func ("/log-load/flushed-first/orderly", NULL, test_flushed_first);
  g_test_add_data_func ("/log-load/flushed-first/torn", "torn", test_flushed_first);
  g_test_add_func ("/log-load/flushed-first/fails", test_flushed_first_fails);
  g_test_add_func ("/log-load/add-copy", test_add_copy);
  return g_test_run ();
}
