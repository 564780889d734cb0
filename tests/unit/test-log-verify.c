/* dmio
 * Copyright the dmio authors
 * SPDX-License-Identifier: BSD-3-Clause
 */

/* dm_log_verify finds and repairs damage in the copies of the log, while writes go on (E5). */

#include <config.h>

#include <errno.h>

#include "dm-io/window.h"
#include "log-fixture.h"

#define REPAIRED "log copy copy-b: 1 block was damaged or unreadable, and it has been repaired"

static void
begin (struct logs *f)
{
  logs_make (f, 2);
  chunk_write (f->log, 5);
  dm_log_drop (f->log, 1UL << 2);
  g_assert_cmpint (dm_log_commit (f->log), ==, 0);
  log_lines_clear ();
}

static void
spoil (struct logs *f, unsigned int copy, unsigned int block)
{
  const unsigned char byte = copy_block (f, copy, block)[100] ^ 1;

  mock_set (f->where[copy].bdev,
            copy_block (f, copy, block) + 100 - mock_data (f->where[copy].bdev), &byte, 1);
}

static void
assert_sound (struct logs *f)
{
  logs_clear_traces (f);
  g_assert_cmpuint (dm_log_verify (f->log), ==, 0);
  logs_assert_trace (f, "");
}

/* Copy b alone has all that was recorded, after a power cut. */
static void
assert_repaired (struct logs *f)
{
  g_assert_cmpuint (dm_log_verify (f->log), ==, 1);
  g_assert_cmpuint (log_lines_count (REPAIRED), ==, 1);
  g_assert_cmpuint (copies_in_use (f->log), ==, 2);
  mock_power_cut (f->where[1].bdev, 1);
  assert_sound (f);
  logs_load (f, 2);
  g_assert_cmpuint (dm_log_count_dirty (f->log), ==, 1);
  g_assert_true (chunk_is_dirty (f->log, 5));
  g_assert_cmpuint (dm_log_out_of_sync (f->log, 2), ==, 1);
  g_assert_cmpint (recorded_state (f->log, 2), ==, DM_LOG_OUT_OF_SYNC);
}

static void
test_sound (void)
{
  struct logs f;

  logs_make (&f, 2);
  assert_sound (&f);
  copy_miss_write (&f, 1);
  assert_sound (&f);
  g_assert_true (dm_log_restore (f.log));
  assert_sound (&f);
  const int leg = leg_add (f.log, "/d.img", VOLUME);
  assert_sound (&f);
  g_assert_cmpint (dm_log_rename (f.log, 0, &(struct dm_log_leg){ .name = (char *)"x" }), ==, 0);
  assert_sound (&f);
  g_assert_cmpint (dm_log_remove_leg (f.log, leg), ==, 0);
  chunks_clean (f.log);
  assert_sound (&f);
  logs_restart (&f, 3);
  assert_sound (&f);
  logs_close (&f);
}

static void
test_each_block (void)
{
  for (unsigned int block = 0; block < USED_BLOCKS (LEGS); block++) {
    struct logs f;

    begin (&f);
    spoil (&f, 1, block);
    assert_repaired (&f);
    logs_close (&f);
  }
}

/* The disk has dropped a write, so the block is valid but old. */
static void
test_lost_write (gconstpointer data)
{
  const bool of_super = GPOINTER_TO_INT (data);
  unsigned char old[LOG_DIRTY_AT + 1][LOG_BLOCK];
  struct logs f;

  logs_make (&f, 2);
  chunk_write (f.log, 6);
  chunks_clean (f.log);
  memcpy (old[DIRTY_BLOCK], copy_block (&f, 1, DIRTY_BLOCK), LOG_BLOCK);
  chunk_write (f.log, 5);
  memcpy (old, copy_block (&f, 1, LOG_SUPER_AT), sizeof old[0] * 2);
  dm_log_drop (f.log, 1UL << 2);
  g_assert_cmpint (dm_log_commit (f.log), ==, 0);
  log_lines_clear ();

  const unsigned int block = of_super ? f.log->copies[1].newest : DIRTY_BLOCK;
  mock_set (f.where[1].bdev, copy_block (&f, 1, block) - mock_data (f.where[1].bdev), old[block],
            LOG_BLOCK);
  assert_repaired (&f);
  logs_close (&f);
}

/* Leg 2 misses a write.  Then the first of N copies is restored to what it was before. */
static void
restore_first (struct logs *f, unsigned int n)
{
  logs_make (f, n);
  const size_t size = (size_t)USED_BLOCKS (LEGS) * LOG_BLOCK;
  g_autofree void *image = g_memdup2 (copy_block (f, 0, 0), size);

  chunk_write (f->log, 5);
  dm_log_drop (f->log, 1UL << 2);
  g_assert_cmpint (dm_log_commit (f->log), ==, 0);
  mock_set (f->where[0].bdev, copy_block (f, 0, 0) - mock_data (f->where[0].bdev), image, size);
  log_lines_clear ();
}

/* No request to the copy fails, so only its superblock shows that. */
static void
test_restored_in_use (gconstpointer copies)
{
  struct logs f;

  restore_first (&f, GPOINTER_TO_UINT (copies));
  dm_log_set_cache (f.log, 0, 1);
  g_assert_cmpint (dm_log_commit (f.log), ==, 0);
  g_assert_cmpuint (log_lines_count ("log copy copy-a: *set back*"), ==, 1);
  g_assert_cmpuint (copies_in_use (f.log), ==, 1);
  dm_log_restore (f.log);
  g_assert_cmpuint (copies_in_use (f.log), ==, f.n);
  assert_sound (&f);
  logs_load (&f, 1);
  g_assert_cmpuint (dm_log_out_of_sync (f.log, 2), ==, 1);
  logs_close (&f);
}

/* The checksums behind the only copy learn that its server has returned with an image. */
static void
test_last_returns_restored (void)
{
  struct logs f;

  restore_first (&f, 1);
  struct block_device *window = window_open (&f.where[0]);

  f.where[0].bdev->returned = true;
  dm_log_look_after (f.log);
  g_assert_true (window_is_stale (window));
  assert_sound (&f);
  dm_bdev_close (window);
  logs_close (&f);
}

static void
make_unreadable (struct logs *f, bool until_written)
{
  const struct mock_fault fault = {
    .ops = MOCK_READ,
    .offset = copy_block (f, 1, DIRTY_BLOCK) - mock_data (f->where[1].bdev),
    .length = LOG_BLOCK,
    .until_written = until_written,
    .error = EIO,
  };

  mock_fault (f->where[1].bdev, &fault);
}

static void
test_unreadable (void)
{
  struct logs f;

  begin (&f);
  make_unreadable (&f, true);
  assert_repaired (&f);
  logs_close (&f);

  begin (&f);
  make_unreadable (&f, false);
  g_assert_cmpuint (dm_log_verify (f.log), ==, 1);
  g_assert_cmpuint (log_lines_count ("log copy copy-b: *writing it again has not helped*"), ==, 1);
  logs_close (&f);
}

static void
test_unwritable (void)
{
  struct logs f;

  begin (&f);
  spoil (&f, 1, DIRTY_BLOCK);
  copy_fail (&f, 1, MOCK_WRITE);
  g_assert_cmpuint (dm_log_verify (f.log), ==, 1);
  g_assert_cmpuint (log_lines_count ("log copy copy-b: *cannot be repaired now"), ==, 1);
  g_assert_cmpuint (copies_in_use (f.log), ==, 1);
  copy_mend (&f, 1);
  g_assert_true (dm_log_restore (f.log));
  assert_sound (&f);
  logs_close (&f);
}

static void *
verify (void *log)
{
  return GUINT_TO_POINTER (dm_log_verify (log));
}

/* The read of copy b hangs when copy a has been verified.  Commits go on. */
static void
test_read_hangs (void)
{
  struct mock_gate gate = MOCK_GATE_INIT (0);
  struct logs f;

  begin (&f);
  mock_fault (f.where[1].bdev, &(struct mock_fault){ .ops = MOCK_READ, .times = 1, .gate = &gate });
  GThread *thread = g_thread_new ("verify", verify, f.log);
  mock_gate_await (&gate, 1);
  chunk_write (f.log, 50);
  dm_log_drop (f.log, 1UL << 1);
  g_assert_cmpint (dm_log_commit (f.log), ==, 0);
  mock_gate_open (&gate);
  g_assert_null (g_thread_join (thread));
  logs_close (&f);
}

struct writer {
  struct dm_log *log;
  bool ended; /* atomic */
};

static void *
commit_much (void *context)
{
  struct writer *w = context;

  for (unsigned int i = 0; i < 1000; i++) {
    dm_log_set_cache (w->log, 0, i);
    chunk_write (w->log, i % CHUNKS);
    if (i % 3 == 0)
      chunks_clean (w->log);
  }
  __atomic_store_n (&w->ended, true, __ATOMIC_RELAXED);
  return NULL;
}

/* What a commit has changed since it was read is no damage. */
static void
test_under_load (void)
{
  struct logs f;

  begin (&f);
  struct writer w = { .log = f.log };
  GThread *thread = g_thread_new ("writer", commit_much, &w);
  while (!__atomic_load_n (&w.ended, __ATOMIC_RELAXED))
    g_assert_cmpuint (dm_log_verify (f.log), ==, 0);
  g_thread_join (thread);
  logs_close (&f);
}

int
main (int argc, char *argv[])
{
  test_init (&argc, &argv);
  log_lines_keep ();
  g_test_add_func ("/log-verify/sound", test_sound);
  g_test_add_func ("/log-verify/each-block", test_each_block);
  g_test_add_data_func ("/log-verify/lost-write/bitmap", GINT_TO_POINTER (0), test_lost_write);
  g_test_add_data_func ("/log-verify/lost-write/superblock", GINT_TO_POINTER (1), test_lost_write);
  g_test_add_data_func ("/log-verify/restored/last", GUINT_TO_POINTER (1), test_restored_in_use);
  g_test_add_data_func ("/log-verify/restored/one", GUINT_TO_POINTER (2), test_restored_in_use);
  g_test_add_func ("/log-verify/restored/last-returns", test_last_returns_restored);
  g_test_add_func ("/log-verify/unreadable", test_unreadable);
  g_test_add_func ("/log-verify/unwritable", test_unwritable);
  g_test_add_func ("/log-verify/read-hangs", test_read_hangs);
  g_test_add_func ("/log-verify/under-load", test_under_load);
  return g_test_run ();
}
