/* dmio
 * Copyright the dmio authors
 * SPDX-License-Identifier: BSD-3-Clause
 */

/* With the journal in memory a write costs no I/O to the checksums, and a kill leaves no flushed
 * block in doubt.  A journal that does not belong to the copies is not believed (E4).
 */

#include <config.h>

#include <glib/gstdio.h>

#include "sums-fixture.h"

static char *path;

static struct sums *
make (uint64_t cache)
{
  struct sums *f = sums_make (2, cache);

  unlink (path);
  sums_clean (f);
  f->memory = path;
  sums_restart (f, KILL);
  return f;
}

static void
test_no_io (void)
{
  struct sums *f = make (DM_SUM_CACHE);

  g_assert_true (sums_write (f, 0, 1) && sums_flush (f));
  for (unsigned int i = 0; i < f->n; i++)
    mock_clear_trace (f->devices[i]);
  for (uint64_t block = 0; block < 100; block++)
    g_assert_true (sums_write (f, block, 1));
  for (unsigned int i = 0; i < f->n; i++)
    g_assert_cmpuint (mock_count (f->devices[i], MOCK_ANY), ==, 0);
  sums_close (f);
}

/* The journal is so small that it wraps. */
static void
test_kills (void)
{
  g_autoptr (GRand) random = g_rand_new_with_seed (1);

  for (unsigned int round = 0; round < 25; round++) {
    struct sums *f = make (UINT64_C (512) << 10);
    struct write last;

    for (unsigned int i = 0; i < round * 23; i++) {
      g_assert_true (sums_write (f, g_rand_int_range (random, 0, 400), 1 + i % 30));
      g_assert_true (i % 3 != 0 || sums_flush (f));
      dm_sum_maintain (f->sums);
    }
    g_assert_true (sums_begin (f, &last, 500, 2, false));
    sums_restart (f, KILL);
    g_assert_true (dm_sum_was_kept (f->sums) && dm_sum_is_exact (f->sums));
    sums_check (f, DM_SUM_SURE);
    g_assert_cmphex (sums_entry (f, 500).sum, ==, last.values[0]);
    g_assert_cmpint (sums_entry (f, 500).trust, ==, DM_SUM_EARLIER);
    g_free (last.values);
    sums_close (f);
  }
}

/* The copies alone must not pass for complete: neither without the file, nor with an old one. */
static void
test_lost (const void *is_old)
{
  struct sums *f = make (DM_SUM_CACHE);
  g_autofree char *old = NULL;
  size_t size;

  g_assert_true (g_file_get_contents (path, &old, &size, NULL));
  sums_restart (f, KILL);
  g_assert_true (sums_write (f, 0, 1) && sums_flush (f) && sums_write (f, 1, 1));
  sums_crash (f, KILL);
  unlink (path);
  g_assert_true (is_old == NULL || g_file_set_contents (path, old, size, NULL));
  sums_restart (f, KILL);
  g_assert_false (dm_sum_was_kept (f->sums));
  g_assert_cmpint (sums_entry (f, 1).trust, ==, DM_SUM_EARLIER);
  sums_check (f, DM_SUM_EARLIER);
  sums_close (f);
}

/* The members are put back to a snapshot that was taken while the server ran. */
static void
test_rolled_back (void)
{
  struct sums *f = make (DM_SUM_CACHE);
  void *then[2];

  g_assert_true (sums_write (f, 0, 1) && sums_flush (f));
  const struct block block = f->model[0];

  for (unsigned int i = 0; i < 2; i++)
    then[i] = g_memdup2 (mock_data (f->devices[i]), bdev_size (f->devices[i]));
  g_assert_true (sums_write (f, 0, 1) && sums_flush (f));
  sums_crash (f, KILL);
  for (unsigned int i = 0; i < 2; i++) {
    memcpy (mock_data (f->devices[i]), then[i], bdev_size (f->devices[i]));
    g_free (then[i]);
  }
  sums_restart (f, KILL);
  g_assert_cmphex (sums_entry (f, 0).sum, ==, block.sum);
  g_assert_cmpuint (log_lines_count ("*damaged*"), ==, 0);
  sums_close (f);
}

/* The same, but only a write that was not flushed has followed the snapshot. */
static void
test_rolled_back_clean (void)
{
  struct sums *f = make (DM_SUM_CACHE);
  void *then[2];

  g_assert_true (sums_write (f, 0, 1) && sums_flush (f));
  sums_clean (f);
  const struct block block = f->model[0];

  for (unsigned int i = 0; i < 2; i++)
    then[i] = g_memdup2 (mock_data (f->log_copies[i].region.bdev),
                         bdev_size (f->log_copies[i].region.bdev));
  g_assert_true (sums_zero (f, 0, 1));
  sums_crash (f, KILL);
  for (unsigned int i = 0; i < 2; i++) {
    struct block_device *bdev = f->log_copies[i].region.bdev;

    memcpy (mock_data (bdev), then[i], bdev_size (bdev));
    g_free (then[i]);
  }
  sums_restart (f, KILL);
  g_assert_cmphex (sums_entry (f, 0).sum, ==, block.sum);
  g_assert_cmpint (sums_entry (f, 0).trust, ==, DM_SUM_SURE);
  sums_close (f);
}

static void
delete_file (void)
{
  g_assert_cmpint (unlink (path), ==, 0);
}

static void
truncate_file (void)
{
  g_assert_cmpint (truncate (path, 0), ==, 0);
}

static void
replace_by_copy (void)
{
  g_autofree char *contents = NULL;
  size_t size;

  g_assert_true (g_file_get_contents (path, &contents, &size, NULL));
  g_assert_true (g_file_set_contents (path, contents, size, NULL));
}

static void
test_written_again (void)
{
  void (*const accidents[]) (void) = { delete_file, truncate_file, replace_by_copy };

  for (size_t i = 0; i < G_N_ELEMENTS (accidents); i++) {
    struct sums *f = make (DM_SUM_CACHE);

    g_assert_true (sums_write (f, 0, 300) && sums_flush (f));
    accidents[i]();
    g_assert_true (sums_write (f, 1, 1));
    sums_tend (f);
    g_assert_cmpuint (log_lines_count ("journal=*written again"), ==, 1);
    sums_restart (f, KILL);
    g_assert_true (dm_sum_was_kept (f->sums));
    sums_check (f, DM_SUM_SURE);
    sums_close (f);
  }
}

/* The file is moved away, and put back when it lacks a write. */
static void
test_put_back (void)
{
  struct sums *f = make (DM_SUM_CACHE);
  g_autofree char *away = g_strconcat (path, ".away", NULL);

  g_assert_true (sums_write (f, 0, 1) && sums_flush (f));
  g_assert_cmpint (rename (path, away), ==, 0);
  sums_tend (f);
  g_assert_true (sums_write (f, 0, 1));
  g_assert_cmpint (rename (away, path), ==, 0);
  sums_restart (f, KILL);
  g_assert_cmpint (sums_entry (f, 0).trust, ==, DM_SUM_EARLIER);
  sums_close (f);
}

/* Another file at that path is left alone, and the lead does the job. */
static void
test_foreign (void)
{
  struct sums *f = make (DM_SUM_CACHE);
  g_autofree char *contents = NULL;

  g_assert_true (g_file_set_contents (path, "precious", -1, NULL));
  sums_restart (f, KILL);
  g_assert_cmpuint (log_lines_count ("journal=*move it away*"), ==, 1);
  g_assert_true (sums_write (f, 0, 1) && sums_flush (f) && sums_write (f, 1, 1));
  sums_restart (f, KILL);
  g_assert_true (dm_sum_was_kept (f->sums));
  sums_check (f, DM_SUM_SURE);
  g_assert_true (g_file_get_contents (path, &contents, NULL, NULL));
  g_assert_cmpstr (contents, ==, "precious");
  sums_close (f);
}

/* It takes memory only for what the tables lack, and none after an orderly stop. */
static void
test_given_back (void)
{
  struct sums *f = make (DM_SUM_CACHE);
  GStatBuf st;

  for (unsigned int i = 0; i < 20; i++)
    g_assert_true (sums_write (f, 0, 400));
  g_assert_true (g_stat (path, &st) == 0 && st.st_blocks * 512 > 20 * 400 * 8);
  g_assert_true (sums_flush (f));
  sums_clean (f);
  g_assert_true (g_stat (path, &st) == 0 && st.st_blocks * 512 <= 2 * sysconf (_SC_PAGESIZE));
  dm_sum_give_back (f->sums);
  g_assert_cmpint (g_stat (path, &st), ==, -1);
  sums_close (f);
}

int
main (int argc, char *argv[])
{
  g_autofree char *directory = g_mkdtemp (g_strdup ("/dev/shm/dmio.XXXXXX"));

  test_init (&argc, &argv);
  g_assert_nonnull (directory);
  path = g_build_filename (directory, "journal", NULL);
  log_lines_keep ();
  g_test_add_func ("/sums-memory/no-io", test_no_io);
  g_test_add_func ("/sums-memory/kills", test_kills);
  g_test_add_data_func ("/sums-memory/deleted", NULL, test_lost);
  g_test_add_data_func ("/sums-memory/old", "old", test_lost);
  g_test_add_func ("/sums-memory/rolled-back", test_rolled_back);
  g_test_add_func ("/sums-memory/rolled-back-clean", test_rolled_back_clean);
  g_test_add_func ("/sums-memory/written-again", test_written_again);
  g_test_add_func ("/sums-memory/put-back", test_put_back);
  g_test_add_func ("/sums-memory/foreign", test_foreign);
  g_test_add_func ("/sums-memory/given-back", test_given_back);
  const int status = g_test_run ();

  unlink (path);
  rmdir (directory);
  g_free (path);
  return status;
}
