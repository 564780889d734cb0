/* dmio
 * Copyright the dmio authors
 * SPDX-License-Identifier: BSD-3-Clause
 */

/* Copies of the log that are added and removed while the mirror runs. */

#include <config.h>

#include <errno.h>

#include "log-changes.h"
#include "log-fixture.h"

static const char *const places[COPIES] = { "/a", "/b", "/c" };

/* A log on the first two copies.  The third device is blank, and not the log's. */
static void
make_two (struct logs *f)
{
  char *error = NULL;
  unsigned int i;

  logs_open (f, 3, dm_log_new_copy_sectors (VOLUME, CHUNK));
  for (i = 0; i < 3; i++)
    f->copies[i].place = places[i];
  f->copies[1].leg = "/b.img";
  f->log = logs_new (2, f->copies, LEGS, all_in_sync, &error);
  g_assert_cmpstr (error, ==, NULL);
  g_assert_cmpint (dm_log_start (f->log, 0, 0), ==, 0);
}

static bool
add (struct logs *f, unsigned int copy)
{
  dm_log_add_copy (f->log, &f->copies[copy]);
  return dm_log_restore_copy (f->log, f->where[copy].bdev);
}

static int
remove_copy (struct logs *f, unsigned int copy)
{
  return dm_log_remove_copy (f->log, f->where[copy].bdev, NULL, NULL);
}

static void
assert_copies (struct logs *f, unsigned int in_use, unsigned int expected)
{
  struct dm_log_copy_status status;
  unsigned int all, i;

  g_assert_cmpuint (dm_log_copies (f->log, &all), ==, in_use);
  g_assert_cmpuint (all, ==, expected);
  for (i = 0; dm_log_get_copy (f->log, i, &status); i++)
    ;
  g_assert_cmpuint (i, ==, expected);
}

/* A new copy is in use at once, and the others know its place: a start without it names that. */
static void
test_add (void)
{
  g_autofree char *missing = NULL;
  struct logs f;

  make_two (&f);
  g_assert_true (add (&f, 2));
  g_assert_true (dm_log_restore_copy (f.log, f.where[2].bdev));
  assert_copies (&f, 3, 3);
  chunk_write (f.log, 7);
  logs_load (&f, 4);
  g_assert_true (chunk_is_dirty (f.log, 7));
  logs_load (&f, 3);
  missing = dm_log_missing_copies (f.log);
  g_assert_cmpstr (missing, ==, "/c");
  logs_close (&f);
}

/* The others go on without a copy that was removed, and it is no copy any more. */
static void
test_remove (void)
{
  g_autofree char *missing = NULL;
  struct log_description d;
  char *error = NULL;
  struct logs f;

  make_two (&f);
  g_assert_true (add (&f, 2));
  chunk_write (f.log, 7);
  g_assert_cmpint (remove_copy (&f, 1), ==, 0);
  assert_copies (&f, 2, 2);
  g_assert_cmpint (remove_copy (&f, 1), ==, -ENODEV);
  mock_clear_trace (f.where[1].bdev);
  chunk_write (f.log, 8);
  dm_log_restore (f.log);
  dm_log_look_after (f.log);
  g_assert_cmpuint (mock_count (f.where[1].bdev, MOCK_ANY), ==, 0);

  g_assert_true (log_describe (&f.copies[0].region, &d, &error));
  g_assert_cmpstr (d.places[1], ==, NULL);
  g_assert_cmpstr (d.places[2], ==, "/c");
  log_description_clear (&d);
  dm_log_free (f.log);
  f.log = dm_log_load (1, &f.copies[1], &error);
  g_assert_null (f.log);
  g_assert_cmpstr (error, ==, NULL);    /* it is blank */
  logs_load (&f, 1 | 4);
  missing = dm_log_missing_copies (f.log);
  g_assert_cmpstr (missing, ==, NULL);
  g_assert_true (chunk_is_dirty (f.log, 7) && chunk_is_dirty (f.log, 8));
  logs_close (&f);
}

/* Copy 0 cannot be written, which nobody has noticed yet.  So the log cannot do without copy 1. */
static void
test_unnoticed (gconstpointer release)
{
  struct logs f;
  bool kept;

  make_two (&f);
  copy_fail (&f, 0, MOCK_WRITE);
  if (release != NULL) {
    g_assert_true (dm_log_release (f.log, 1, &kept));
    g_assert_true (kept);
  }
  else
    g_assert_cmpint (remove_copy (&f, 1), ==, -EBUSY);
  assert_copies (&f, 1, 2);
  chunk_write (f.log, 7);
  logs_load (&f, 2);
  g_assert_true (chunk_is_dirty (f.log, 7));
  copy_mend (&f, 0);
  logs_close (&f);
}

/* Old writes may still land on a copy that was removed: it is not used again before they cannot, nor by
 * the next server (S5).
 */
static void
test_late (void)
{
  struct logs f;

  make_two (&f);
  f.where[1].bdev->late = 60 * NSEC_PER_SEC;
  f.where[1].bdev->late_until = clock_now () + 3600 * NSEC_PER_SEC;
  g_assert_cmpint (remove_copy (&f, 1), ==, 0);
  f.where[1].bdev->late_until = 0;      /* as if just opened */
  g_assert_false (add (&f, 1));
  dm_log_quiesce (f.log);
  g_assert_cmpint (dm_log_sync (f.log), ==, 0);
  logs_load (&f, 1);
  g_assert_cmpuint (dm_log_late_until (f.log, 60 * NSEC_PER_SEC), >, clock_now ());
  log_lines_clear ();
  logs_close (&f);
}

/* All other copies fail just when one is removed, and so does that.  As nothing can record that it was
 * removed, it stays a copy, and the next start wants it.
 */
static void
test_all_fail (void)
{
  const struct mock_fault later = { .ops = MOCK_WRITE, .after = 1, .error = EIO };
  struct logs f;

  make_two (&f);
  mock_fault (f.where[0].bdev, &later);
  copy_fail (&f, 1, MOCK_WRITE);
  g_assert_cmpint (remove_copy (&f, 1), ==, -EBUSY);
  assert_copies (&f, 0, 2);
  copy_mend (&f, 0);
  copy_mend (&f, 1);
  log_lines_clear ();
  logs_close (&f);
}

static void *
release (void *log)
{
  bool kept;

  while (!dm_log_release (log, 1, &kept))
    g_usleep (1000);
  return NULL;
}

/* The user removes a copy while it is being closed. */
static void
test_released (void)
{
  struct mock_gate gate = MOCK_GATE_INIT (0);
  const struct mock_fault hold = { .ops = MOCK_WRITE, .times = 1, .gate = &gate };
  pthread_t thread;
  struct logs f;

  make_two (&f);
  mock_fault (f.where[0].bdev, &hold);
  g_assert_cmpint (pthread_create (&thread, NULL, release, f.log), ==, 0);
  mock_gate_await (&gate, 1);
  mock_gate_open (&gate);
  g_assert_cmpint (remove_copy (&f, 1), ==, 0);
  pthread_join (thread, NULL);
  assert_copies (&f, 1, 1);
  logs_close (&f);
}

static bool
refuse (void *context)
{
  ++*(unsigned int *) context;
  return false;
}

/* The last copy in use stays, and so does one that cannot be detached. */
static void
test_refused (void)
{
  unsigned int calls = 0;
  struct logs f;

  make_two (&f);
  g_assert_cmpint (dm_log_remove_copy (f.log, f.where[1].bdev, refuse, &calls),
                   ==, -ECANCELED);
  g_assert_cmpuint (calls, ==, 1);
  assert_copies (&f, 2, 2);

  copy_miss_write (&f, 1);
  g_assert_cmpint (dm_log_remove_copy (f.log, f.where[0].bdev, refuse, &calls),
                   ==, -EBUSY);
  g_assert_cmpuint (calls, ==, 1);
  g_assert_cmpint (remove_copy (&f, 1), ==, 0); /* it is not in use */
  g_assert_cmpint (remove_copy (&f, 0), ==, -EBUSY);
  assert_copies (&f, 1, 1);

  copy_fail (&f, 0, MOCK_WRITE);
  g_assert_cmpint (commit_drop (f.log, 2), ==, -EIO);
  g_assert_cmpint (remove_copy (&f, 0), ==, -EBUSY);
  copy_mend (&f, 0);
  g_assert_true (dm_log_restore (f.log));
  assert_copies (&f, 1, 1);
  log_lines_clear ();
  logs_close (&f);
}

/* A copy that cannot be written is removed all the same, and known to be outdated. */
static void
test_dead_copy (void)
{
  struct logs f;

  make_two (&f);
  copy_fail (&f, 1, MOCK_WRITE);
  g_assert_cmpint (remove_copy (&f, 1), ==, 0);
  assert_copies (&f, 1, 1);
  chunk_write (f.log, 7);
  copy_mend (&f, 1);
  logs_load (&f, 3);
  g_assert_true (chunk_is_dirty (f.log, 7));
  g_assert_cmpuint (copies_in_use (f.log), ==, 1);
  log_lines_clear ();
  logs_close (&f);
}

/* The copy beside a leg that is to be failed is not written any more; but not if no other copy could be. */
static void
test_left_out (void)
{
  struct logs f;

  make_two (&f);
  logs_clear_traces (&f);
  dm_log_leave_out (f.log, 1, true);
  chunk_write (f.log, 7);
  dm_log_leave_out (f.log, 1, false);
  g_assert_cmpuint (mock_count (f.where[1].bdev, MOCK_ANY), ==, 0);
  assert_copies (&f, 1, 2);
  logs_close (&f);

  make_two (&f);
  copy_fail (&f, 0, MOCK_WRITE);
  f.where[0].bdev->offline = true;
  dm_log_leave_out (f.log, 1, true);
  chunk_write (f.log, 7);
  dm_log_leave_out (f.log, 1, false);
  assert_copies (&f, 1, 2);
  log_lines_clear ();
  logs_close (&f);
}

static void *
write_one (void *log)
{
  chunk_write (log, 7);
  return NULL;
}

/* A copy that hangs while it goes out of use is not waited for.  Its old request may still end later, so it is not
 * closed or used again before.
 */
static void
test_hanging (void)
{
  struct mock_gate gate = MOCK_GATE_INIT (0);
  bool kept;
  GThread *writer;
  struct logs f;
  unsigned int i;

  make_two (&f);
  mock_fault (f.where[1].bdev, &(struct mock_fault) { .ops = MOCK_WRITE, .times = 1, .gate = &gate });
  writer = g_thread_new ("writer", write_one, f.log);
  mock_gate_await (&gate, 1);
  dm_log_leave_out (f.log, 1, true);
  g_thread_join (writer);
  dm_log_leave_out (f.log, 1, false);
  assert_copies (&f, 1, 2);
  chunk_write (f.log, 8);
  g_assert_false (dm_log_restore (f.log));
  g_assert_false (dm_log_release (f.log, 1, &kept));
  g_assert_cmpint (remove_copy (&f, 1), ==, -EAGAIN);
  mock_gate_open (&gate);
  for (i = 0; i < 30000 && !dm_log_restore (f.log); i++)
    g_usleep (1000);
  assert_copies (&f, 2, 2);
  logs_load (&f, 2);
  g_assert_true (chunk_is_dirty (f.log, 7));
  g_assert_true (chunk_is_dirty (f.log, 8));
  log_lines_clear ();
  logs_close (&f);
}

static void *
write_on (void *context)
{
  struct logs *f = context;
  unsigned int i;

  for (i = 0; i < 3000; i++)
    chunk_write (f->log, i % CHUNKS);
  return NULL;
}

/* Copies come and go more often than there can be copies, while others write. */
static void
test_often (void)
{
  struct dm_log_copy_status status;
  pthread_t writer;
  struct logs f;
  unsigned int i;

  make_two (&f);
  g_assert_cmpint (pthread_create (&writer, NULL, write_on, &f), ==, 0);
  for (i = 0; i < 200; i++) {
    g_assert_true (add (&f, (i + 2) % 3));
    dm_log_look_after (f.log);
    g_assert_cmpint (remove_copy (&f, i % 3), ==, 0);
    g_assert_true (dm_log_get_copy (f.log, 1, &status));
  }
  pthread_join (writer, NULL);
  assert_copies (&f, 2, 2);
  for (i = 0; i < CHUNKS; i++)
    g_assert_true (chunk_is_dirty (f.log, i));
  logs_load (&f, 7);
  for (i = 0; i < CHUNKS; i++)
    g_assert_true (chunk_is_dirty (f.log, i));
  g_assert_cmpuint (copies_in_use (f.log), ==, 2);
  logs_close (&f);
}

/* What a region holds is found out before it is overwritten. */
static void
test_look (void)
{
  enum dm_log_content content;
  char *whose, *error = NULL;
  struct logs f, other;

  make_two (&f);
  make_two (&other);
  g_assert_cmpint (dm_log_look_at (f.log, &f.where[0], &whose), ==, DM_LOG_OLDER);
  g_assert_cmpint (dm_log_look_at (f.log, &f.where[2], &whose), ==, DM_LOG_BLANK);
  g_assert_cmpstr (whose, ==, NULL);
  content = dm_log_look_at (f.log, &other.where[0], &whose);
  g_assert_cmpint (content, ==, DM_LOG_OF_OTHER);
  g_assert_nonnull (strstr (whose, dm_log_uuid (other.log)));
  g_free (whose);
  mock_data (f.where[2].bdev)[5000] = 1;
  g_assert_cmpint (dm_log_look_at (f.log, &f.where[2], &whose), ==, DM_LOG_NO_LOG);

  /* Each copy is used alone. */
  logs_restart (&f, 1);
  chunk_write (f.log, 1);
  dm_log_free (f.log);
  f.log = dm_log_load (1, &f.copies[1], &error);
  g_assert_cmpint (dm_log_start (f.log, 0, 0), ==, 0);
  chunk_write (f.log, 2);
  g_assert_cmpint (dm_log_look_at (f.log, &f.where[0], &whose), ==, DM_LOG_SPLIT);
  logs_close (&f);
  logs_close (&other);
}

/* A copy that could not be erased is still known to be old when another has had its number. */
static void
test_not_erased (void)
{
  struct logs f;

  make_two (&f);
  chunk_write (f.log, 7);
  copy_fail (&f, 1, MOCK_WRITE);
  g_assert_cmpint (remove_copy (&f, 1), ==, 0);
  copy_mend (&f, 1);
  g_assert_true (add (&f, 2));
  g_assert_cmpint (remove_copy (&f, 0), ==, 0);
  logs_load (&f, 2 | 4);
  g_assert_true (chunk_is_dirty (f.log, 7));
  log_lines_clear ();
  logs_close (&f);
}

/* An outdated copy misses one that was erased: that knew what came later. */
static void
test_erased_is_missed (void)
{
  g_autofree char *missing = NULL;
  struct logs f;

  make_two (&f);
  copy_fail (&f, 1, MOCK_WRITE);
  chunk_write (f.log, 7);
  g_assert_true (add (&f, 2));
  g_assert_cmpint (remove_copy (&f, 0), ==, 0);
  copy_mend (&f, 1);
  logs_load (&f, 1 | 2);
  missing = dm_log_missing_copies (f.log);
  g_assert_nonnull (missing);
  log_lines_clear ();
  logs_close (&f);
}

/* A start may find only the new copy, and the others by its places, also after a power cut. */
static void
test_places_durable (void)
{
  for (unsigned int seed = 0; seed < 16; seed++) {
    g_autofree char *missing = NULL;
    struct logs f;

    make_two (&f);
    g_assert_true (add (&f, 2));
    mock_power_cut (f.where[2].bdev, seed);
    logs_load (&f, 4);
    missing = dm_log_missing_copies (f.log);
    g_assert_cmpstr (missing, ==, "/a, /b");
    logs_close (&f);
  }
}

/* The others record the place of a new copy, whichever thread brings it into use. */
static void
test_restored_first (void)
{
  g_autofree char *missing = NULL;
  struct logs f;

  make_two (&f);
  dm_log_add_copy (f.log, &f.copies[2]);
  g_assert_true (dm_log_restore (f.log));
  logs_load (&f, 3);
  missing = dm_log_missing_copies (f.log);
  g_assert_cmpstr (missing, ==, "/c");
  logs_close (&f);
}

/* The other copy fails before it has recorded the removal.  A second try must not erase the copy. */
static void
test_unrecorded (void)
{
  const struct mock_fault later = { .ops = MOCK_WRITE, .after = 2, .error = EIO };
  struct logs f;

  make_two (&f);
  mock_fault (f.where[0].bdev, &later);
  g_assert_cmpint (remove_copy (&f, 1), ==, -EIO);
  g_assert_cmpint (remove_copy (&f, 1), ==, -EIO);
  copy_mend (&f, 0);
  logs_load (&f, 3);
  g_assert_null (dm_log_missing_copies (f.log));
  log_lines_clear ();
  logs_close (&f);
}

int
main (int argc, char *argv[])
{
  test_init (&argc, &argv);
  log_lines_keep ();
  g_test_add_func ("/log-remove/add", test_add);
  g_test_add_func ("/log-remove/places-durable", test_places_durable);
  g_test_add_func ("/log-remove/restored-first", test_restored_first);
  g_test_add_func ("/log-remove/remove", test_remove);
  g_test_add_data_func ("/log-remove/unnoticed/remove", NULL, test_unnoticed);
  g_test_add_data_func ("/log-remove/unnoticed/release", "", test_unnoticed);
  g_test_add_func ("/log-remove/all-fail", test_all_fail);
  g_test_add_func ("/log-remove/erased-is-missed", test_erased_is_missed);
  g_test_add_func ("/log-remove/not-erased", test_not_erased);
  g_test_add_func ("/log-remove/unrecorded", test_unrecorded);
  g_test_add_func ("/log-remove/late", test_late);
  g_test_add_func ("/log-remove/released", test_released);
  g_test_add_func ("/log-remove/refused", test_refused);
  g_test_add_func ("/log-remove/dead-copy", test_dead_copy);
  g_test_add_func ("/log-remove/left-out", test_left_out);
  g_test_add_func ("/log-remove/hanging", test_hanging);
  g_test_add_func ("/log-remove/often", test_often);
  g_test_add_func ("/log-remove/look", test_look);
  return g_test_run ();
}
