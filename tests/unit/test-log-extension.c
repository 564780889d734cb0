/* dmio
 * Copyright the dmio authors
 * SPDX-License-Identifier: BSD-3-Clause
 */

/* A volume outgrows the bitmaps of its log, which go on in the extension of each copy: as a whole
 * or not at all, whenever the power goes, and never beyond the room that a copy has.
 */

#include <config.h>

#include <errno.h>
#include <string.h>

#include "log-changes.h"
#include "log-fixture.h"

/* The bitmaps have one block at first, and need three. */
#define WIDE_CHUNKS (2 * LOG_BLOCK_BITS + 7)
#define WIDE ((sector_t)WIDE_CHUNKS * CHUNK)

#define GARBAGE 0x5a
#define MISSED 3 /* the chunk that leg 1 has missed before */

/* A copy whose bitmaps have so many blocks. */
static sector_t
sectors_for (unsigned int blocks)
{
  return (sector_t)(3 + 64 + 64 + 65 * blocks) * LOG_BLOCK_SECTORS;
}

/* Two copies with garbage behind them, of which they have none yet.  Leg 1 is absent. */
static void
make (struct logs *f)
{
  const size_t used = sectors_for (1) * DM_IO_SECTOR_SIZE;
  const size_t rest = sectors_for (4) * DM_IO_SECTOR_SIZE - used;
  g_autofree char *garbage = memset (g_malloc (rest), GARBAGE, rest), *error = NULL;

  logs_open (f, 2, sectors_for (4));
  for (unsigned int i = 0; i < f->n; i++) {
    mock_set (f->where[i].bdev, used, garbage, rest);
    f->copies[i].region.count = sectors_for (1);
  }
  f->log = logs_new (f->n, f->copies, LEGS, all_in_sync, &error);
  g_assert_cmpstr (error, ==, NULL);
  g_assert_cmpint (dm_log_start (f->log, 1 << 1, 0), ==, 0);
  chunk_write (f->log, MISSED);
}

static void
give_room (struct logs *f, unsigned int copy, sector_t sectors)
{
  f->copies[copy].region.count = sectors;
  dm_log_resize_copy (f->log, &f->copies[copy].region, sectors);
}

static void
make_roomy (struct logs *f)
{
  make (f);
  for (unsigned int i = 0; i < f->n; i++)
    give_room (f, i, dm_log_sectors_to_grow (f->log, WIDE));
}

static int
grow (struct logs *f, sector_t volume)
{
  const sector_t sizes[DM_IO_MAX_REGIONS] = { volume, volume, volume };
  const struct bdev_stamp stamps[DM_IO_MAX_REGIONS] = { { .valid = false } };

  return dm_log_grow (f->log, volume, sizes, stamps);
}

/* The last chunk was short, so it counts as new. */
static void
assert_grown (struct logs *f)
{
  const uint64_t marked = 1 + WIDE_CHUNKS - (CHUNKS - 1);

  g_assert_cmpuint (dm_log_volume (f->log), ==, WIDE);
  g_assert_true (chunk_is_out_of_sync (f->log, 1, MISSED));
  g_assert_false (chunk_is_dirty (f->log, CHUNKS - 2));
  g_assert_cmpuint (dm_log_count_dirty (f->log), ==, marked);
  g_assert_cmpuint (dm_log_out_of_sync (f->log, 1), ==, marked);
}

static void
assert_valid (struct logs *f, unsigned int copy, uint64_t dirty)
{
  g_autofree char *error = NULL;
  struct log_description d;

  g_assert_true (log_describe (&f->copies[copy].region, &d, &error));
  g_assert_cmpstr (d.invalid[0], ==, NULL);
  g_assert_cmpuint (d.dirty, ==, dirty);
  log_description_clear (&d);
}

static void
assert_untouched (struct logs *f, unsigned int copy, sector_t from)
{
  const unsigned char *data = mock_data (f->where[copy].bdev);

  for (size_t i = from * DM_IO_SECTOR_SIZE; i < sectors_for (4) * DM_IO_SECTOR_SIZE; i++)
    g_assert_cmpuint (data[i], ==, GARBAGE);
}

static void
make_all_clean (struct logs *f)
{
  for (uint64_t chunk = 0; chunk * CHUNK < dm_log_volume (f->log); chunk++)
    dm_log_reconciled (f->log, chunk, dm_log_differs (f->log, chunk));
  chunks_clean (f->log);
}

/* Each copy knows it alone, and from then on every single bit. */
static void
test_grow (void)
{
  struct logs f;

  make_roomy (&f);
  g_assert_cmpuint (copy_super (&f, 0).version, ==, 5);
  g_assert_cmpint (grow (&f, WIDE), ==, 0);
  assert_grown (&f);
  for (unsigned int i = 0; i < f.n; i++) {
    g_assert_cmpuint (copy_super (&f, i).version, ==, 5);
    assert_valid (&f, i, dm_log_count_dirty (f.log));
    logs_load (&f, 1 << i);
    assert_grown (&f);
  }
  logs_restart (&f, 3);
  make_all_clean (&f);
  g_assert_cmpint (commit_drop (f.log, 1 << 2), ==, 0);
  chunk_write (f.log, LOG_BLOCK_BITS);
  chunk_write (f.log, WIDE_CHUNKS - 1);
  for (unsigned int leg = LEGS; leg < LOG_MAX_LEGS; leg++)
    g_assert_cmpint (leg_add (f.log, "/another", WIDE), ==, leg);
  for (unsigned int i = 0; i < f.n; i++) {
    assert_valid (&f, i, 2);
    logs_load (&f, 1 << i);
    g_assert_true (chunk_is_out_of_sync (f.log, 2, WIDE_CHUNKS - 1));
    g_assert_cmpuint (dm_log_out_of_sync (f.log, 2), ==, 2);
    assert_untouched (&f, i, sectors_for (3));
  }
  log_lines_clear ();
  logs_close (&f);
}

/* A write that has begun, and bits that no commit has written yet, outlast the change in memory. */
static void
test_busy (void)
{
  g_autofree char *error = NULL;
  struct log_description d;
  struct logs f;

  make_roomy (&f);
  g_assert_cmpint (grow (&f, (sector_t)2 * LOG_BLOCK_BITS * CHUNK), ==, 0);
  make_all_clean (&f);
  chunk_begin (f.log, 7);
  dm_log_drop (f.log, 1 << 2);
  g_assert_cmpint (grow (&f, WIDE), ==, 0); /* changes nothing in the first block */
  g_assert_true (log_describe (&f.copies[0].region, &d, &error));
  g_assert_cmpuint (d.legs[2].out_of_sync, ==, 1 + WIDE_CHUNKS - 2 * LOG_BLOCK_BITS);
  log_description_clear (&d);
  make_all_clean (&f);
  g_assert_cmpuint (dm_log_count_dirty (f.log), ==, 1);
  dm_log_end (f.log, (sector_t)7 * CHUNK, 1);
  chunks_clean (f.log);
  logs_load (&f, 3);
  g_assert_cmpuint (dm_log_count_dirty (f.log), ==, 0);
  g_assert_true (chunk_is_out_of_sync (f.log, 2, 7));
  g_assert_false (chunk_is_out_of_sync (f.log, 2, 8));
  logs_close (&f);
}

/* A scrub finds damage there, too. */
static void
test_verify (void)
{
  const unsigned int last_row = sectors_for (2) / LOG_BLOCK_SECTORS;
  struct logs f;

  make_roomy (&f);
  g_assert_cmpint (grow (&f, WIDE), ==, 0);
  g_assert_cmpuint (dm_log_verify (f.log), ==, 0);
  copy_block (&f, 1, last_row + LEGS)[100] ^= 1;
  g_assert_cmpuint (dm_log_verify (f.log), ==, 1);
  assert_valid (&f, 1, dm_log_count_dirty (f.log));
  log_lines_clear ();
  logs_close (&f);
}

/* The smallest room counts, even if the region is larger. */
static void
test_room (void)
{
  const sector_t limit = (sector_t)2 * LOG_BLOCK_BITS * CHUNK;
  const char *smallest;
  struct logs f;

  make (&f);
  g_assert_cmpint (grow (&f, WIDE), ==, -EFBIG);
  give_room (&f, 0, sectors_for (4));
  dm_log_resize_copy (f.log, &f.where[1], sectors_for (3) - 1);
  g_assert_cmpuint (dm_log_growth_limit (f.log, &smallest), ==, limit);
  g_assert_cmpstr (smallest, ==, "copy-b");
  g_assert_cmpint (grow (&f, limit + 1), ==, -EFBIG);
  g_assert_cmpint (grow (&f, limit), ==, 0);
  assert_untouched (&f, 1, sectors_for (2));
  give_room (&f, 1, sectors_for (3));
  g_assert_cmpint (grow (&f, WIDE), ==, 0);
  logs_restart (&f, 3);
  assert_grown (&f);
  logs_close (&f);
}

/* The power goes after N operations.  Returns true if it has gone, and counts in *GROWN. */
static bool
cut (unsigned int n, unsigned int *grown)
{
  struct logs f;
  bool gone;
  int r;

  make_roomy (&f);
  mock_power_off_after (n);
  r = grow (&f, WIDE);
  gone = mock_power_is_off ();
  mock_power_on ();
  for (unsigned int i = 0; i < f.n; i++) {
    copy_mend (&f, i);
    mock_power_cut (f.where[i].bdev, n);
  }
  logs_restart (&f, 3);
  if (dm_log_volume (f.log) == WIDE)
    ++*grown;
  else {
    g_assert_cmpint (r, <, 0);
    g_assert_cmpuint (dm_log_volume (f.log), ==, VOLUME);
    g_assert_cmpint (grow (&f, WIDE), ==, 0);
  }
  /* A block that the power has cut in two counts as all set (S3). */
  for (unsigned int set = 1; set <= 2; set++) {
    logs_load (&f, set);
    g_assert_cmpuint (dm_log_volume (f.log), ==, WIDE);
    g_assert_true (chunk_is_out_of_sync (f.log, 1, MISSED));
    for (uint64_t chunk = CHUNKS - 1; chunk < WIDE_CHUNKS; chunk++)
      g_assert_true (chunk_is_dirty (f.log, chunk));
    g_assert_cmpuint (dm_log_out_of_sync (f.log, 1), >, WIDE_CHUNKS - CHUNKS);
    assert_valid (&f, set - 1, dm_log_count_dirty (f.log));
  }
  log_lines_clear ();
  logs_close (&f);
  return gone;
}

static void
test_cut (void)
{
  unsigned int n = 0, grown = 0;

  while (cut (n, &grown))
    n++;
  g_assert_cmpuint (n, >, 16);
  g_assert_cmpuint (grown, >, 1); /* also with a copy that has missed the superblock */
}

/* No copy can be written, so the volume keeps its size; it grows when they are back. */
static void
test_failing (void)
{
  struct logs f;

  make_roomy (&f);
  for (unsigned int i = 0; i < f.n; i++)
    copy_fail (&f, i, MOCK_WRITE);
  g_assert_cmpint (grow (&f, WIDE), ==, -EIO);
  g_assert_cmpuint (dm_log_volume (f.log), ==, VOLUME);
  for (unsigned int i = 0; i < f.n; i++)
    copy_mend (&f, i);
  g_assert_true (dm_log_restore (f.log));
  g_assert_cmpint (grow (&f, WIDE), ==, 0);
  logs_restart (&f, 3);
  assert_grown (&f);
  log_lines_clear ();
  logs_close (&f);
}

/* A copy that is out of use meanwhile comes back with all that is new. */
static void
test_copy_returns (void)
{
  struct logs f;

  make_roomy (&f);
  copy_fail (&f, 1, MOCK_WRITE);
  g_assert_cmpint (grow (&f, WIDE), ==, 0);
  copy_mend (&f, 1);
  g_assert_true (dm_log_restore (f.log));
  logs_load (&f, 2);
  assert_grown (&f);
  log_lines_clear ();
  logs_close (&f);
}

/* One that was not there is too small at the next start, until it gets room. */
static void
test_copy_missing (void)
{
  struct logs f;

  make (&f);
  logs_restart (&f, 1);
  give_room (&f, 0, sectors_for (3));
  g_assert_cmpint (grow (&f, WIDE), ==, 0);
  logs_restart (&f, 3);
  g_assert_cmpuint (copies_in_use (f.log), ==, 1);
  assert_untouched (&f, 1, sectors_for (1));
  give_room (&f, 1, sectors_for (3));
  g_assert_true (dm_log_restore (f.log));
  logs_load (&f, 2);
  assert_grown (&f);
  log_lines_clear ();
  logs_close (&f);
}

int
main (int argc, char *argv[])
{
  test_init (&argc, &argv);
  log_lines_keep ();
  g_test_add_func ("/log-extension/grow", test_grow);
  g_test_add_func ("/log-extension/busy", test_busy);
  g_test_add_func ("/log-extension/verify", test_verify);
  g_test_add_func ("/log-extension/room", test_room);
  g_test_add_func ("/log-extension/cut", test_cut);
  g_test_add_func ("/log-extension/failing", test_failing);
  g_test_add_func ("/log-extension/copy-returns", test_copy_returns);
  g_test_add_func ("/log-extension/copy-missing", test_copy_missing);
  return g_test_run ();
}
