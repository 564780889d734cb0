/* dmio
 * Copyright the dmio authors
 * SPDX-License-Identifier: BSD-3-Clause
 */

/* A new log: the sizes it can have, what it refuses, and how log_describe shows a copy. */

#include <config.h>

#include "log-changes.h"
#include "log-fixture.h"

/*----------------------------------------------------------------------
 * Sizes
 */

/* The default size of a chunk, and the size of a copy; 0 for chunks that no log can have. */
static void
test_sizes (void)
{
  static const struct {
    sector_t volume, chunk;
  } cases[] = {
    { 1, 2048 }, { 2048 * 10240, 2048 },
    { UINT64_C (1) << 30, 2048 },               /* 512 GiB */
    { (UINT64_C (1) << 30) + 1, 4096 },
    { UINT64_C (1) << 35, UINT64_C (1) << 16 }, /* 16 TiB */
    { INT64_MAX / 512, DM_LOG_MAX_CHUNK },
  };
  sector_t chunk;
  unsigned int i;

  for (i = 0; i < G_N_ELEMENTS (cases); i++) {
    chunk = dm_log_default_chunk (cases[i].volume);
    g_assert_cmpuint (chunk, ==, cases[i].chunk);
    g_assert_cmpuint (dm_log_copy_sectors (cases[i].volume, chunk), >, 0);
  }
  g_assert_cmpuint (dm_log_copy_sectors (VOLUME, CHUNK), ==, 132 * 8);
  g_assert_cmpuint (dm_log_copy_sectors (VOLUME, CHUNK - 1), ==, 0);
  g_assert_cmpuint (dm_log_copy_sectors (VOLUME, 64), ==, 0);
  g_assert_cmpuint (dm_log_copy_sectors (UINT64_C (1) << 35, 128), ==, 0);
}

/* A log of such chunks records and loads a write to the last one. */
static void
check_geometry (sector_t volume, sector_t chunk)
{
  static const struct mock_options plain = { 0 };
  const uint64_t chunks = volume / chunk + (volume % chunk != 0);
  const sector_t last = volume - 1;
  struct dm_log_leg legs[] = {
    { .id = (char *) "/a", .state = DM_LOG_IN_SYNC, .until = FAR_OFF },
    { .id = (char *) "/b", .state = DM_LOG_OUT_OF_SYNC, .until = FAR_OFF },
  };
  unsigned long absent, out_of_sync;
  struct io_region where[1];
  struct dm_log_copy copy = { .name = "copy" };
  uint64_t first = 0, after = 0;
  struct dm_log *log;
  char *error;

  open_mocks (where, 1, dm_log_copy_sectors (volume, chunk), &plain);
  copy.region = where[0];
  log = dm_log_new (NULL, NULL, 1, &copy, volume, chunk, 2, legs, &error);
  g_assert_cmpstr (error, ==, NULL);
  g_assert_cmpuint (dm_log_out_of_sync (log, 1), ==, chunks);
  dm_log_copied (log, 1, 0, chunks);
  g_assert_cmpint (dm_log_start (log, 1 << 1, 0), ==, 0);
  g_assert_cmpint (dm_log_begin (log, last, 1, &absent), ==, 0);
  dm_log_end (log, last, 1);
  g_assert_cmpint (dm_log_sync (log), ==, 0);
  dm_log_free (log);

  log = dm_log_load (1, &copy, &error);
  g_assert_cmpstr (error, ==, NULL);
  g_assert_cmpint (dm_log_start (log, 1 << 1, 0), ==, 0);
  g_assert_cmpuint (dm_log_out_of_sync (log, 1), ==, 1);
  g_assert_true (dm_log_next_out_of_sync (log, 1 << 1, &first, chunks, &after,
                                      &out_of_sync));
  g_assert_cmpuint (first, ==, chunks - 1);
  g_assert_cmpuint (after, ==, chunks);
  g_assert_true (chunk_is_dirty (log, chunks - 1));
  dm_log_free (log);
  close_mocks (where, 1);
}

static void
test_one_chunk (void)
{
  check_geometry (1, 128);
  check_geometry (128, 128);
}

/* As many chunks as there can be, and as many as one block has bits for, and one more. */
static void
test_many_chunks (void)
{
  check_geometry (DM_LOG_MAX_CHUNKS * 128 - 1, 128);
  check_geometry (UINT64_C (32000) * 128, 128);
  check_geometry (UINT64_C (32000) * 128 + 1, 128);
}

/*----------------------------------------------------------------------
 * What is refused, and what a copy tells
 */

static void
new_refused (struct logs *f, unsigned int num_copies, unsigned int num_legs,
             const char *pattern)
{
  char *error = NULL;

  g_assert_null (logs_new (num_copies, f->copies, num_legs, all_in_sync,
                           &error));
  g_assert_nonnull (error);
  if (!g_pattern_match_simple (pattern, error))
    g_error ("message is not like '%s': %s", pattern, error);
  g_free (error);
}

static void
test_new_refused (void)
{
  struct logs f;

  logs_open (&f, 2, dm_log_copy_sectors (VOLUME, CHUNK));
  new_refused (&f, 0, 1, "a log has 1 to 64 copies, not 0");
  new_refused (&f, 1, 0, "a mirror has 1 to 64 regions, not 0");
  f.copies[1].region.count--;
  new_refused (&f, 2, 1, "log copy copy-b: it has 1055 sectors, but 1056 are "
               "needed; *");
  f.copies[1].region.count++;
  copy_fail (&f, 1, MOCK_WRITE);
  new_refused (&f, 2, 1, "log copy copy-b: it cannot be written, so the new "
               "log was not made; *");
  log_lines_clear ();
  copy_mend (&f, 1);
  {
    char *error = NULL;         /* there is no log */

    f.log = dm_log_load (2, f.copies, &error);
    g_assert_null (f.log);
    g_assert_null (error);
  }
  logs_close (&f);
}

/* log_describe reads a copy without the log. */
static void
test_describe (void)
{
  struct log_description d;
  char *error;
  struct logs f;

  logs_make (&f, 2);
  chunk_write (f.log, 1);
  chunk_write (f.log, 2);
  g_assert_cmpint (commit_drop (f.log, 1 << 1), ==, 0);
  copy_block (&f, 1, OUT_OF_SYNC_BLOCK (2))[1000] ^= 1;
  g_assert_true (log_describe (&f.where[1], &d, &error));
  g_assert_cmpstr (d.uuid, ==, dm_log_uuid (f.log));
  g_assert_cmpuint (d.generation, ==, 1);
  g_assert_cmpuint (d.sequence, ==, 2);
  g_assert_cmpuint (d.volume, ==, VOLUME);
  g_assert_cmpuint (d.chunk, ==, CHUNK);
  g_assert_cmpuint (d.chunks, ==, CHUNKS);
  g_assert_cmpuint (d.dirty, ==, 2);
  g_assert_cmpint (d.copy, ==, 1);
  g_assert_cmphex (d.copies, ==, 3);
  g_assert_cmpuint (d.num_legs, ==, 3);
  g_assert_cmpstr (d.legs[1].names.id, ==, "/b.img");
  g_assert_cmpstr (log_state_name (d.legs[1].state), ==, "out of sync");
  g_assert_cmpuint (d.legs[1].out_of_sync, ==, 2);
  g_assert_cmpuint (d.legs[0].out_of_sync, ==, 0);
  g_assert_cmpuint (g_strv_length (d.invalid), ==, 1);
  g_assert_cmpstr (d.invalid[0], ==, "out-of-sync bitmap of region 2, block 0: "
                   "torn or corrupt, all are out of sync");
  log_description_clear (&d);

  memset (mock_data (f.where[1].bdev), 0, f.where[1].count * SECTOR);
  g_assert_false (log_describe (&f.where[1], &d, &error));
  g_assert_cmpstr (error, ==, "mock1: it is empty, there is no log in it");
  g_free (error);
  logs_close (&f);
}

int
main (int argc, char *argv[])
{
  test_init (&argc, &argv);
  log_lines_keep ();
  g_test_add_func ("/log-new/sizes", test_sizes);
  g_test_add_func ("/log-new/one-chunk", test_one_chunk);
  g_test_add_func ("/log-new/many-chunks", test_many_chunks);
  g_test_add_func ("/log-new/new-refused", test_new_refused);
  g_test_add_func ("/log-new/describe", test_describe);
  return g_test_run ();
}
