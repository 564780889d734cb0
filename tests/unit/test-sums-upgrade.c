/* dmio
 * Copyright the dmio authors
 * SPDX-License-Identifier: BSD-3-Clause
 */

/* Checksums of format version 1 are all there after the upgrade: also if the power goes at any step
 * of it, if the disk is full at first, or if each copy has a bad sector.
 */

#include <config.h>

#include "sums-fixture.h"

#define OLD_SPAN (SUM_RECORDS * SUM_WORDS) /* blocks in a page of version 1 */
#define OLD_BLOCKS (100 * OLD_SPAN)
#define OLD_SIZE ((1 + OLD_BLOCKS / OLD_SPAN) * SUM_PAGE)
#define FILLED (OLD_BLOCKS - 1000)
#define ID 1000
#define TOKEN 2000

/* The other pages are holes.  So are all of the second step of the upgrade, which takes 30. */
static bool
is_stored (uint64_t block)
{
  return block / OLD_SPAN < 3 || block / OLD_SPAN == 70;
}

static uint64_t
old_sum (uint64_t block)
{
  return is_stored (block) ? 1 + block : block < FILLED ? dm_sum_of (NULL, 0) : 0;
}

static void
write_old (struct sums *f, struct block_device *bdev)
{
  const struct sum_header header = { 1, ID, TOKEN, TOKEN, .filled = FILLED };
  unsigned char data[SUM_PAGE];
  uint64_t words[SUM_WORDS];

  sum_encode_header (data, dm_log_uuid (f->log), &header);
  mock_set (bdev, 0, data, SUM_PAGE);
  for (uint64_t n = 0; n < OLD_BLOCKS / SUM_WORDS; n++) {
    if (!is_stored (n * SUM_WORDS))
      continue;
    for (size_t i = 0; i < SUM_WORDS; i++)
      words[i] = old_sum (n * SUM_WORDS + i);
    sum_encode_record (data, ID + n, 1, words);
    mock_set (bdev, SUM_PAGE + n * SUM_RECORD, data, SUM_RECORD);
  }
}

/* As a crash has left it, with the first chunk dirty. */
static struct sums *
make_old (unsigned int copies)
{
  struct sums *f = sums_open (copies, OLD_BLOCKS, SMALL_CACHE);
  unsigned long absent;

  g_assert_cmpint (dm_log_start (f->log, 0, 0), ==, 0);
  g_assert_cmpint (dm_log_set_sums (f->log, TOKEN), ==, 0);
  g_assert_cmpint (dm_log_begin (f->log, 0, 1, &absent), ==, 0);
  dm_log_end (f->log, 0, 1);
  for (unsigned int i = 0; i < copies; i++)
    write_old (f, f->devices[i]);
  sums_crash (f, KILL);
  return f;
}

static void
check_and_close (struct sums *f)
{
  g_autofree struct dm_sum_entry *entries = g_new (struct dm_sum_entry, OLD_BLOCKS);

  dm_sum_get (f->sums, 0, OLD_BLOCKS, entries);
  for (uint64_t i = 0; i < OLD_BLOCKS; i++) {
    g_assert_cmphex (entries[i].sum, ==, old_sum (i));
    g_assert_cmpint (entries[i].trust, ==,
                     i < CHUNK_BLOCKS ? DM_SUM_WEAK :
                     i < FILLED       ? DM_SUM_SURE :
                                        DM_SUM_UNKNOWN);
  }
  g_assert_cmpuint (sums_status (f).filled, ==, FILLED);
  g_assert_cmpuint (sums_status (f).copies, ==, f->n);
  sums_close (f);
}

/* The old table is given back, and holes stay holes. */
static void
test_upgrade (void)
{
  struct sums *f = make_old (1);

  sums_restart (f, KILL);
  g_assert_cmpuint (log_lines_count ("*upgraded from format version 1 to 2*"), ==, 1);
  assert_zero (mock_data (f->devices[0]) + SUM_PAGE, OLD_SIZE - SUM_PAGE);
  g_assert_cmpuint (mock_allocated (f->devices[0]), <=, 11 * SUM_PAGE);
  sums_restart (f, 1);
  g_assert_cmpuint (log_lines_count ("*checksums*"), ==, 0);
  check_and_close (f);
}

/* The duplicate of the header is found behind the old table, too (S8). */
static void
test_header_is_lost (void)
{
  struct sums *f = make_old (1);

  sums_restart (f, KILL);
  sums_crash (f, KILL);
  sums_erase (f, 0, 0, SUM_PAGE);
  sums_restart (f, KILL);
  check_and_close (f);
}

static void
test_power_cuts (void)
{
  for (unsigned int copies = 1; copies <= 2; copies++)
    for (unsigned int steps = 0, ended = false; !ended; steps++) {
      struct sums *f = make_old (copies);

      g_assert_cmpuint (steps, <, 200);
      mock_power_off_after (steps);
      ended = sums_try_start (f, DM_SUM_SURE);
      sums_restart (f, g_test_rand_int_range (1, G_MAXINT32));
      check_and_close (f);
    }
}

static void
fill_disk (struct block_device *bdev, unsigned int after)
{
  mock_fault (bdev, &(struct mock_fault){ MOCK_WRITE, OLD_SIZE, bdev->size - OLD_SIZE, after,
                                          .error = ENOSPC });
}

static void
test_full_disk (void)
{
  for (unsigned int after = 0; after < 3; after++) {
    struct sums *f = make_old (1);
    g_autofree void *old = g_memdup2 (mock_data (f->devices[0]), OLD_SIZE);

    fill_disk (f->devices[0], after);
    g_assert_false (sums_try_start (f, DM_SUM_SURE));
    g_assert_cmpuint (log_lines_count ("*cannot be upgraded*"), ==, 1);
    assert_same (mock_data (f->devices[0]), old, OLD_SIZE);
    sums_restart (f, KILL);
    check_and_close (f);
  }
}

static void
test_one_full_disk (void)
{
  struct sums *f = make_old (2);

  fill_disk (f->devices[0], 1);
  g_assert_true (sums_try_start (f, DM_SUM_SURE));
  g_assert_cmpuint (sums_status (f).copies, ==, 1);
  sums_restart (f, 1);
  check_and_close (f);
}

static void
test_bad_sectors (void)
{
  struct sums *f = make_old (2);

  for (unsigned int i = 0; i < 2; i++)
    mock_fault (f->devices[i],
                &(struct mock_fault){ MOCK_READ, (1 + i) * SUM_PAGE, SECTOR, .error = EIO });
  g_assert_true (sums_try_start (f, DM_SUM_SURE));
  check_and_close (f);
}

/* As with degraded=yes, which a full disk does not stop. */
static void
test_limited (void)
{
  for (unsigned int full = false; full <= true; full++) {
    struct sums *f = make_old (1);

    if (full)
      fill_disk (f->devices[0], 0);
    g_assert_true (sums_try_start (f, DM_SUM_WEAK));
    sums_restart (f, 1);
    for (uint64_t i = CHUNK_BLOCKS; i < FILLED; i += 100) {
      const struct dm_sum_entry e = sums_entry (f, i);

      g_assert_true (full || !is_stored (i) ? e.trust <= DM_SUM_WEAK :
                                              e.trust == DM_SUM_WEAK && e.sum == old_sum (i));
    }
    g_assert_cmpuint (sums_status (f).filled, ==, 0);
    sums_close (f);
  }
}

int
main (int argc, char *argv[])
{
  test_init (&argc, &argv);
  log_lines_keep ();
  g_test_add_func ("/sums/upgrade/plain", test_upgrade);
  g_test_add_func ("/sums/upgrade/header-is-lost", test_header_is_lost);
  g_test_add_func ("/sums/upgrade/power-cuts", test_power_cuts);
  g_test_add_func ("/sums/upgrade/full-disk", test_full_disk);
  g_test_add_func ("/sums/upgrade/one-full-disk", test_one_full_disk);
  g_test_add_func ("/sums/upgrade/bad-sectors", test_bad_sectors);
  g_test_add_func ("/sums/upgrade/limited", test_limited);
  return g_test_run ();
}
