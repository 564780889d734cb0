/* dmio
 * Copyright the dmio authors
 * SPDX-License-Identifier: BSD-3-Clause
 */

/* Copies of the log that fail while the mirror runs (R11), and which of them may go on or come
 * back (S2).
 */

#include <config.h>

#include "log-changes.h"
#include "log-fixture.h"

/* R11: one copy fails.  The others record that it is out of use before anything else happens, and
 * go on.
 */
static void
check_copy_fails (unsigned int ops)
{
  uint64_t epoch;
  struct logs f;

  logs_make (&f, 3);
  epoch = copy_super (&f, 0).epoch;
  copy_fail (&f, 1, ops);
  g_assert_cmpint (commit_drop (f.log, 1 << 0), ==, 0);
  chunk_write (f.log, 20);      /* two blocks, so there is a flush */
  log_lines_await_one ("log copy copy-b: * failed: Input/output error; *", 1);
  log_lines_clear ();
  g_assert_cmpuint (copies_in_use (f.log), ==, 2);
  g_assert_cmpuint (copy_super (&f, 0).generation, ==, 2);
  g_assert_cmphex (copy_super (&f, 0).copies, ==, 5);
  g_assert_cmphex (copy_super (&f, 2).epoch, !=, epoch);
  g_assert_cmphex (copy_super (&f, 2).history[0], ==, epoch);
  mock_clear_trace (f.where[1].bdev);
  chunk_write (f.log, 21);
  g_assert_cmpuint (mock_count (f.where[1].bdev, MOCK_WRITE | MOCK_FLUSH), ==,
                    0);
  if (ops & MOCK_WRITE) {
    g_assert_false (dm_log_restore (f.log));
    log_lines_clear ();
  }

  /* The copy is out of date, and is written again at the next start. */
  copy_mend (&f, 1);
  logs_load (&f, 7);
  g_assert_true (chunk_is_dirty (f.log, 21));
  g_assert_cmpuint (copies_in_use (f.log), ==, 2);
  g_assert_cmpint (dm_log_start (f.log, 1 << 0, 0), ==, 0);
  g_assert_cmpuint (copies_in_use (f.log), ==, 3);
  g_assert_cmphex (copy_super (&f, 0).copies, ==, 7);
  g_assert_cmphex (copy_super (&f, 1).epoch, ==, copy_super (&f, 0).epoch);
  logs_load (&f, 2);
  g_assert_true (chunk_is_dirty (f.log, 21));
  logs_close (&f);
}

static void
test_r11_write_fails (void)
{
  check_copy_fails (MOCK_WRITE);
}

/* A takeover is no fault of the copy. */
static void
test_fenced (void)
{
  struct logs f;

  logs_make (&f, 3);
  f.where[1].bdev->outbid = true;
  copy_fail (&f, 1, MOCK_WRITE);
  chunk_write (f.log, 20);
  g_assert_cmpuint (copies_in_use (f.log), ==, 2);
  g_assert_cmpuint (log_lines_count ("*failed*"), ==, 0);
  g_assert_cmpuint (log_lines_count ("log copy copy-b: another server has fenced*"), ==, 1);

  for (unsigned int i = 0; i < 3; i++) {
    f.where[i].bdev->outbid = true;
    copy_fail (&f, i, MOCK_WRITE);
  }
  g_assert_cmpint (commit_drop (f.log, 1 << 0), <, 0);
  g_assert_cmpuint (log_lines_count ("*"), ==, log_lines_count ("*has fenced*"));
  logs_close (&f);
}

static void
test_r11_flush_fails (void)
{
  check_copy_fails (MOCK_FLUSH);
}

/* A copy fails while bits are cleared. */
static void
test_r11_clear_fails (void)
{
  struct logs f;

  logs_make (&f, 2);
  chunk_write (f.log, 1);
  copy_fail (&f, 0, MOCK_WRITE);
  chunks_clean (f.log);
  log_lines_clear ();
  g_assert_cmphex (copy_word (&f, 0, DIRTY_BLOCK), ==, 2);
  g_assert_cmphex (copy_word (&f, 1, DIRTY_BLOCK), ==, 0);
  g_assert_cmphex (copy_super (&f, 1).copies, ==, 2);
  g_assert_cmpuint (copy_super (&f, 1).generation, ==, 2);
  logs_close (&f);
}

/* All copies fail: no leg may be written until one copy is back. */
static void
test_r11_all_fail (void)
{
  unsigned long absent;
  struct logs f;

  logs_make (&f, 2);
  chunk_write (f.log, 1);
  copy_fail (&f, 0, MOCK_WRITE);
  copy_fail (&f, 1, MOCK_WRITE);
  g_assert_cmpint (dm_log_begin (f.log, 2 * CHUNK, 1, &absent), ==, -EIO);
  log_lines_await_count ("no copy of the log can be written: *", 1);
  log_lines_clear ();
  g_assert_cmpuint (copies_in_use (f.log), ==, 0);
  g_assert_cmpint (dm_log_begin (f.log, CHUNK, 1, &absent), ==, -EIO);
  g_assert_cmpint (commit_drop (f.log, 1 << 1), ==, -EIO);
  g_assert_cmpint (dm_log_sync (f.log), ==, -EIO);
  g_assert_cmpint (dm_log_keep_lease (f.log), ==, -EIO); /* so nothing is copied to a leg */
  g_assert_cmpint (leg_add (f.log, "/d.img", 1), ==, -EIO);
  g_assert_false (dm_log_restore (f.log));
  log_lines_clear ();

  copy_mend (&f, 1);
  g_assert_true (dm_log_restore (f.log));
  log_lines_clear ();
  g_assert_cmpuint (copies_in_use (f.log), ==, 1);
  g_assert_cmpint (copy_super (&f, 1).legs[1].state, ==, DM_LOG_OUT_OF_SYNC);
  g_assert_cmphex (copy_super (&f, 1).copies, ==, 2);
  chunk_write (f.log, 3);
  g_assert_cmphex (copy_word (&f, 1, DIRTY_BLOCK) & 0xa, ==, 0xa);
  copy_mend (&f, 0);
  logs_restart (&f, 3);         /* no split brain */
  g_assert_cmpint (recorded_state (f.log, 1), ==, DM_LOG_OUT_OF_SYNC);
  g_assert_true (chunk_is_dirty (f.log, 3));
  logs_close (&f);
}

/* The last copy fails before it has recorded that a leg is in sync.  The leg stays out of sync
 * when the copy is back, since it may have missed writes by then.
 */
static void
test_r11_fails_while_joining (void)
{
  struct logs f;

  logs_make (&f, 1);
  g_assert_cmpint (commit_drop (f.log, 1 << 1), ==, 0);
  chunk_write (f.log, 4);
  commit_recover (f.log, 1, NULL);
  dm_log_copied (f.log, 1, 0, CHUNKS);
  copy_fail (&f, 0, MOCK_WRITE);
  g_assert_cmpint (commit_join (f.log, 1, NULL), ==, -EIO);
  g_assert_cmpint (recorded_state (f.log, 1), ==, DM_LOG_OUT_OF_SYNC);
  copy_mend (&f, 0);
  g_assert_true (dm_log_restore (f.log));
  log_lines_clear ();
  g_assert_cmpint (copy_super (&f, 0).legs[1].state, ==, DM_LOG_OUT_OF_SYNC);
  g_assert_cmpint (commit_join (f.log, 1, NULL), ==, 0);
  logs_close (&f);
}

/* What was to be written when the last copy failed is written when the copy is back. */
static void
test_r11_fails_while_dropping (void)
{
  struct logs f;

  logs_make (&f, 1);
  chunk_write (f.log, 4);
  copy_fail (&f, 0, MOCK_WRITE);
  g_assert_cmpint (commit_drop (f.log, 1 << 1), ==, -EIO);
  copy_mend (&f, 0);
  g_assert_true (dm_log_restore (f.log));
  log_lines_clear ();
  g_assert_cmphex (copy_word (&f, 0, OUT_OF_SYNC_BLOCK (1)), ==, 1 << 4);
  g_assert_cmpint (copy_super (&f, 0).legs[1].state, ==, DM_LOG_OUT_OF_SYNC);
  logs_close (&f);
}

/*----------------------------------------------------------------------
 * Copies that come back
 */

/* A copy that comes back is written again.  Copy 0 records that copy 1 is in use before copy 1
 * does.
 */
static void
test_r11_restore (void)
{
  const struct mock_event *a, *b;
  struct logs f;

  logs_make (&f, 2);
  copy_miss_write (&f, 1);
  logs_clear_traces (&f);
  g_assert_true (dm_log_restore (f.log));
  a = trace_of (&f.where[0], 2);
  b = trace_of (&f.where[1], 11);
  g_assert_cmpuint (a[1].end, <, b[9].begin);
  {
    g_autofree char *old = copy_trace (&f, 0), *new = copy_trace (&f, 1);

    g_assert_cmpstr (old, ==, "W1 W130 ");
    g_assert_cmpstr (new, ==, "W130 W0 W128 W3 W68 W70 W72 W1 W130 ");
  }
  g_assert_false (dm_log_restore (f.log));
  g_assert_cmpuint (copies_in_use (f.log), ==, 2);
  chunk_write (f.log, 2);
  g_assert_cmphex (copy_word (&f, 1, DIRTY_BLOCK), ==, 6);
  logs_load (&f, 2);
  g_assert_cmphex (f.log->super.copies, ==, 3);
  logs_close (&f);
}

static void *
restore_one (void *context)
{
  g_assert_true (dm_log_restore (context));
  return NULL;
}

/* Changes during dm_log_restore do not wait for it, and reach the restored copy as well. */
static void
test_r11_restore_and_write (void)
{
  struct mock_gate gate = MOCK_GATE_INIT (0);
  const struct mock_fault hold = {
    .ops = MOCK_WRITE, .after = 1, .times = 1, .gate = &gate
  };
  pthread_t thread;
  struct logs f;

  logs_make (&f, 2);
  copy_miss_write (&f, 1);
  mock_fault (f.where[1].bdev, &hold);
  g_assert_cmpint (pthread_create (&thread, NULL, restore_one, f.log), ==, 0);
  mock_gate_await (&gate, 1);
  chunk_write (f.log, 2);       /* does not wait for it */
  chunks_clean (f.log);
  g_assert_cmpint (commit_drop (f.log, 1 << 1), ==, 0);
  chunk_write (f.log, 3);
  g_assert_cmpint (leg_add (f.log, "/d.img", 7), ==, LEGS);
  mock_gate_open (&gate);
  pthread_join (thread, NULL);
  copy_mend (&f, 1);
  logs_load (&f, 2);
  g_assert_cmpuint (dm_log_num_legs (f.log), ==, LEGS + 1);
  g_assert_false (chunk_is_dirty (f.log, 2));
  g_assert_true (chunk_is_dirty (f.log, 3));
  g_assert_true (chunk_is_out_of_sync (f.log, 1, 3));
  g_assert_cmpuint (dm_log_out_of_sync (f.log, LEGS), ==, CHUNKS);
  logs_close (&f);
}

/* The last copy in use fails, and only the copy that failed before it can be written again.  That
 * one may not go on alone: the last copy would not know of that, and seem to be right if it were
 * found alone.
 */
static void
test_s2_only_the_last_can_go_on (void)
{
  struct logs f;

  logs_make (&f, 2);
  copy_fail (&f, 1, MOCK_WRITE);
  chunk_write (f.log, 1);
  copy_fail (&f, 0, MOCK_WRITE);
  g_assert_cmpint (commit_drop (f.log, 1 << 1), ==, -EIO);
  copy_mend (&f, 1);
  log_lines_clear ();
  g_assert_false (dm_log_restore (f.log));
  g_assert_cmpint (commit_drop (f.log, 1 << 1), ==, -EIO);
  g_assert_cmpuint (copies_in_use (f.log), ==, 0);

  copy_mend (&f, 0);
  g_assert_true (dm_log_restore (f.log));
  g_assert_cmpuint (copies_in_use (f.log), ==, 1);
  g_assert_cmphex (copy_super (&f, 0).copies, ==, 1);
  g_assert_cmpint (copy_super (&f, 0).legs[1].state, ==, DM_LOG_OUT_OF_SYNC);
  g_assert_true (dm_log_restore (f.log));
  g_assert_cmpuint (copies_in_use (f.log), ==, 2);
  logs_restart (&f, 2);
  g_assert_cmpint (recorded_state (f.log, 1), ==, DM_LOG_OUT_OF_SYNC);
  logs_close (&f);
}

/* Both copies fail during one dm_log_drop, copy 1 only when it is told that copy 0 is out of use.
 * It may have recorded that, so copy 0 may not go on without it.
 */
static void
test_s2_the_last_was_told (void)
{
  const struct mock_fault late = {
    .ops = MOCK_WRITE, .after = 1, .error = EIO,
  };
  struct logs f;

  logs_make (&f, 2);
  chunk_write (f.log, 1);
  copy_fail (&f, 0, MOCK_WRITE);
  mock_fault (f.where[1].bdev, &late);
  g_assert_cmpint (commit_drop (f.log, 1 << 1), ==, -EIO);
  copy_mend (&f, 0);
  log_lines_clear ();
  g_assert_false (dm_log_restore (f.log));
  copy_mend (&f, 1);
  g_assert_true (dm_log_restore (f.log));
  g_assert_cmphex (copy_super (&f, 1).copies, ==, 2);
  logs_close (&f);
}

/* The last copy in use fails in the very commit in which another comes back. */
static void
test_s2_last_fails_while_another_joins (void)
{
  struct logs f;

  logs_make (&f, 2);
  copy_fail (&f, 1, MOCK_WRITE);
  chunk_write (f.log, 1);
  copy_mend (&f, 1);
  copy_fail (&f, 0, MOCK_WRITE);
  log_lines_clear ();
  g_assert_false (dm_log_restore (f.log));
  log_lines_await_count ("no copy of the log can be written: *", 1);
  g_assert_cmpint (commit_drop (f.log, 1 << 1), ==, -EIO);
  copy_mend (&f, 0);
  g_assert_true (dm_log_restore (f.log));
  g_assert_cmphex (copy_super (&f, 0).copies, ==, 1);
  logs_close (&f);
}

/* Copy 1 fails and comes back again and again while copy 2 is away: copy 2 is still recognised as
 * out of date.
 */
static void
test_s2_flapping_copy (void)
{
  struct bdev_stamp stamps[LEGS] = { { true, 1, 1 } };
  struct logs f;
  unsigned int i;

  logs_make (&f, 3);
  copy_fail (&f, 2, MOCK_WRITE);
  chunk_write (f.log, 1);
  for (i = 0; i < LOG_HISTORY + 2; i++) {
    copy_fail (&f, 1, MOCK_WRITE);
    stamps[0].mtime++;
    g_assert_cmpint (commit_stamp (f.log, stamps), ==, 0);
    copy_mend (&f, 1);
    stamps[0].mtime += i % 3 == 0; /* sometimes it misses a second change */
    g_assert_cmpint (commit_stamp (f.log, stamps), ==, 0);
    g_assert_true (dm_log_restore (f.log));
    g_assert_cmpuint (copies_in_use (f.log), ==, 2);
    log_lines_clear ();
  }
  g_assert_cmpuint (copy_super (&f, 0).num_history, <=, LOG_HISTORY / 2);
  chunk_write (f.log, 2);
  copy_mend (&f, 2);
  logs_restart (&f, 7);
  g_assert_cmpuint (copies_in_use (f.log), ==, 3);
  g_assert_true (chunk_is_dirty (f.log, 2));
  logs_close (&f);
}

/* The only copy fails and comes back.  After all copies have failed, some may have recorded what
 * others have not, so a new epoch begins.
 */
static void
test_s2_all_failed (void)
{
  struct logs f;
  unsigned long absent;
  uint64_t epoch;

  logs_make (&f, 1);
  epoch = copy_super (&f, 0).epoch;
  copy_fail (&f, 0, MOCK_WRITE);
  g_assert_cmpint (dm_log_begin (f.log, 0, 1, &absent), ==, -EIO);
  copy_mend (&f, 0);
  g_assert_true (dm_log_restore (f.log));
  g_assert_cmpuint (copy_super (&f, 0).epoch, !=, epoch);
  g_assert_cmpuint (copy_super (&f, 0).history[0], ==, epoch);
  chunk_write (f.log, 0);
  logs_close (&f);
}

static bool
remake (struct logs *f)
{
  bool ok;

  pthread_mutex_lock (&f->log->lock);
  ok = log_remake (f->log, 0);
  pthread_mutex_unlock (&f->log->lock);
  return ok;
}

/* The only copy is being made anew and cannot be written.  What was there is gone, so no write may
 * rely on it until the copy can be written again.
 */
static void
test_remake_fails (gconstpointer ops)
{
  struct logs f;
  unsigned long absent;

  logs_make (&f, 1);
  chunk_write (f.log, 3);
  copy_fail (&f, 0, GPOINTER_TO_UINT (ops));
  g_assert_false (remake (&f));
  g_assert_cmpuint (copies_in_use (f.log), ==, 0);
  g_assert_cmpint (dm_log_begin (f.log, 3 * CHUNK, 1, &absent), ==, -EIO);
  copy_mend (&f, 0);
  memset (copy_block (&f, 0, 0), 0, f.where[0].count * SECTOR);
  g_assert_true (dm_log_restore (f.log));
  chunk_write (f.log, 4);
  logs_load (&f, 1);
  g_assert_true (chunk_is_dirty (f.log, 3));
  g_assert_true (chunk_is_dirty (f.log, 4));
  logs_close (&f);
}

/* A copy that has failed comes back with the log of another mirror, as when a server has got
 * another disk: it is not overwritten.
 */
static void
test_returns_as_another (void)
{
  struct logs f, other;
  g_autofree unsigned char *data = NULL;
  size_t size;

  logs_make (&other, 1);
  logs_make (&f, 2);
  size = f.where[1].count * SECTOR;
  copy_fail (&f, 1, MOCK_WRITE);
  chunk_write (f.log, 1);
  g_assert_cmpuint (copies_in_use (f.log), ==, 1);
  data = g_memdup2 (copy_block (&other, 0, 0), size);
  memcpy (copy_block (&f, 1, 0), data, size);
  copy_mend (&f, 1);
  g_assert_false (dm_log_restore (f.log));
  g_assert_false (dm_log_restore (f.log));
  assert_same (copy_block (&f, 1, 0), data, size);
  log_lines_await_count ("*copy-b*something else*", 1);

  memset (copy_block (&f, 1, 0), 0, size);
  g_assert_true (dm_log_restore (f.log));
  g_assert_cmpuint (copies_in_use (f.log), ==, 2);
  logs_close (&f);
  logs_close (&other);
}

int
main (int argc, char *argv[])
{
  test_init (&argc, &argv);
  log_lines_keep ();
  g_test_add_func ("/log-failures/r11-write-fails", test_r11_write_fails);
  g_test_add_func ("/log-failures/r11-flush-fails", test_r11_flush_fails);
  g_test_add_func ("/log-failures/r11-clear-fails", test_r11_clear_fails);
  g_test_add_func ("/log-failures/r11-all-fail", test_r11_all_fail);
  g_test_add_func ("/log-failures/r11-fails-while-joining", test_r11_fails_while_joining);
  g_test_add_func ("/log-failures/r11-fails-while-dropping", test_r11_fails_while_dropping);
  g_test_add_func ("/log-failures/r11-restore", test_r11_restore);
  g_test_add_func ("/log-failures/r11-restore-and-write", test_r11_restore_and_write);
  g_test_add_func ("/log-failures/s2-only-the-last-can-go-on", test_s2_only_the_last_can_go_on);
  g_test_add_func ("/log-failures/s2-the-last-was-told", test_s2_the_last_was_told);
  g_test_add_func ("/log-failures/s2-last-fails-while-another-joins",
                   test_s2_last_fails_while_another_joins);
  g_test_add_func ("/log-failures/s2-flapping-copy", test_s2_flapping_copy);
  g_test_add_func ("/log-failures/s2-all-failed", test_s2_all_failed);
  g_test_add_data_func ("/log-failures/remake-fails/write", GUINT_TO_POINTER (MOCK_WRITE),
                        test_remake_fails);
  g_test_add_data_func ("/log-failures/remake-fails/flush",
                        GUINT_TO_POINTER (MOCK_WRITE | MOCK_FLUSH), test_remake_fails);
  g_test_add_func ("/log-failures/returns-as-another", test_returns_as_another);
  g_test_add_func ("/log-failures/fenced", test_fenced);
  return g_test_run ();
}
