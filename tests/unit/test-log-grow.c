/* dmio
 * Copyright the dmio authors
 * SPDX-License-Identifier: BSD-3-Clause
 */

/* The log of a volume that becomes larger: as a whole or not at all, whenever the power goes. */

#include <config.h>

#include <errno.h>

#include "base/memory.h"
#include "log-changes.h"
#include "log-fixture.h"

#define LARGER ((CHUNKS + 70) * CHUNK)

static const sector_t sizes[DM_IO_MAX_REGIONS] = { LARGER, LARGER, LARGER + 8 };

static int
grow (struct logs *f, sector_t volume)
{
  const struct bdev_stamp stamps[DM_IO_MAX_REGIONS] = { 0 };

  return dm_log_grow (f->log, volume, sizes, stamps);
}

/* The last chunk was shorter, so it may differ like all that is new; what was before it does not. */
static void
assert_grown (struct logs *f)
{
  struct dm_log_leg leg;
  uint64_t chunk;

  g_assert_cmpuint (dm_log_volume (f->log), ==, LARGER);
  for (chunk = 0; chunk < CHUNKS + 70; chunk++) {
    g_assert_cmpint (chunk_is_dirty (f->log, chunk), ==, chunk >= CHUNKS - 1);
    g_assert_cmpint (chunk_is_out_of_sync (f->log, 1, chunk), ==, chunk >= CHUNKS - 1);
  }
  g_assert_cmpuint (dm_log_next_unreconciled (f->log, 0, CHUNKS + 70), ==, CHUNKS - 1);
  dm_log_get_leg (f->log, 2, &leg);
  g_assert_cmpuint (leg.sectors, ==, LARGER + 8);
}

/* Leg 1 is not in sync. */
static void
make (struct logs *f)
{
  logs_make (f, 2);
  g_assert_cmpint (commit_drop (f->log, 1 << 1), ==, 0);
}

static void
test_grow (void)
{
  struct logs f;

  make (&f);
  g_assert_cmpint (grow (&f, LARGER), ==, 0);
  assert_grown (&f);
  logs_restart (&f, 3);
  assert_grown (&f);
  chunk_write (f.log, CHUNKS + 69);
  chunks_clean (f.log);
  logs_close (&f);
}

/* The last chunk is just becoming clean when the volume grows: what is new in it may differ. */
static void
test_cleaning (void)
{
  struct logs f;

  make (&f);
  chunk_write (f.log, CHUNKS - 1);
  dm_log_clean_begin (f.log);   /* once for what was written since the last call */
  g_assert_cmpint (dm_log_clean_end (f.log), ==, 0);
  g_assert_cmpuint (dm_log_clean_begin (f.log), ==, 1);
  g_assert_cmpint (grow (&f, LARGER), ==, 0);
  g_assert_cmpint (dm_log_clean_end (f.log), ==, 0);
  assert_grown (&f);
  logs_close (&f);
}

/* The power goes after N operations. */
static void
test_cut (void)
{
  unsigned int n, grown = 0, i;
  uint64_t unknown;
  bool gone = true;
  struct logs f;

  for (n = 0; gone; n++) {
    make (&f);
    mock_power_off_after (n);
    grow (&f, LARGER);
    gone = mock_power_is_off ();
    mock_power_on ();
    for (i = 0; i < f.n; i++) {
      copy_mend (&f, i);
      mock_power_cut (f.where[i].bdev, n);
    }
    log_lines_clear ();
    logs_restart (&f, 3);
    if (dm_log_volume (f.log) == LARGER) {
      assert_grown (&f);
      grown++;
    }
    else {
      g_assert_true (gone);
      g_assert_cmpuint (dm_log_volume (f.log), ==, VOLUME);
      /* The last chunk was marked already; or the power has cut a block of the bitmap in two. */
      unknown = dm_log_out_of_sync (f.log, 1);
      g_assert_true (unknown <= 1 || unknown == CHUNKS);
      g_assert_cmpint (grow (&f, LARGER), ==, 0);
      if (unknown <= 1)
        assert_grown (&f);
    }
    logs_close (&f);
  }
  g_assert_cmpuint (n, >, 3);
  g_assert_cmpuint (grown, >, 0);
}

/* From now on copy 0 takes only N more writes, and copy 1 none, or one less. */
static void
fail_after (struct logs *f, unsigned int n)
{
  struct mock_fault fault = { .ops = MOCK_WRITE, .after = n, .error = EIO };

  mock_fault (f->where[0].bdev, &fault);
  fault.after = n > 0 ? n - 1 : 0;
  mock_fault (f->where[1].bdev, &fault);
}

static void
mend (struct logs *f)
{
  unsigned int i;

  for (i = 0; i < f->n; i++)
    copy_mend (f, i);
  log_lines_clear ();
}

/* No copy can be written after N operations, so the volume keeps its size; but a superblock may have the new
 * one.  Then the copies can be written again, for M operations.
 */
static bool
try_failing (unsigned int n, unsigned int m)
{
  struct logs f;
  uint64_t chunk;
  int r;

  make (&f);
  fail_after (&f, n);
  r = grow (&f, LARGER);
  mend (&f);
  fail_after (&f, m);
  dm_log_restore (f.log);
  mend (&f);
  logs_load (&f, 1);
  if (dm_log_volume (f.log) == LARGER)
    for (chunk = CHUNKS - 1; chunk < CHUNKS + 70; chunk++)
      g_assert_true (chunk_is_dirty (f.log, chunk) && chunk_is_out_of_sync (f.log, 1, chunk));
  log_lines_clear ();
  logs_close (&f);
  return r < 0;
}

static void
test_failing (void)
{
  unsigned int n = 0, m;

  do
    for (m = 0; m < 8; m++)
      if (!try_failing (n, m))
        break;
  while (m == 8 && ++n < 20);
  g_assert_cmpuint (n, >, 2);
  g_assert_cmpuint (n, <, 20);
}

/* Without room, or if no copy can be written, the volume stays as it is. */
static void
test_refused (void)
{
  struct logs f;

  make (&f);
  g_assert_cmpint (grow (&f, dm_log_growth_limit (f.log, NULL) + 1), ==, -EFBIG);
  copy_fail (&f, 0, MOCK_WRITE);
  copy_fail (&f, 1, MOCK_WRITE);
  g_assert_cmpint (grow (&f, LARGER), ==, -EIO);
  g_assert_cmpint (grow (&f, LARGER), ==, -EIO);
  g_assert_cmpuint (dm_log_volume (f.log), ==, VOLUME);
  copy_mend (&f, 0);
  copy_mend (&f, 1);
  g_assert_true (dm_log_restore (f.log));
  log_lines_clear ();
  chunk_write (f.log, 3);
  g_assert_cmpuint (dm_log_out_of_sync (f.log, 1), <=, 2);
  logs_restart (&f, 3);
  g_assert_cmpuint (dm_log_volume (f.log), ==, VOLUME);
  g_assert_cmpint (grow (&f, dm_log_growth_limit (f.log, NULL)), ==, 0);
  logs_close (&f);
}

/*----------------------------------------------------------------------
 * Small places
 */

/* Its bitmaps need 2 blocks, and get 8 where there is room. */
#define WIDE_CHUNKS (2 * LOG_BLOCK_BITS - 10)
#define WIDE ((sector_t) WIDE_CHUNKS * CHUNK)

static sector_t
sectors_for (unsigned int map_blocks, bool places)
{
  return (sector_t) (3 + map_blocks + 64 * (1 + map_blocks) + (places ? 64 : 0)) * 8;
}

/* A log on copy 0, which has ROOM sectors of its device.  Leg 1 is absent.  Copy 1 is not added. */
static void
make_wide (struct logs *f, sector_t room)
{
  const struct dm_log_leg legs[] = {
    { .id = (char *) "/a", .state = DM_LOG_IN_SYNC, .until = FAR_OFF },
    { .id = (char *) "/b", .state = DM_LOG_IN_SYNC, .until = FAR_OFF },
  };
  char *error;

  logs_open (f, 2, sectors_for (9, true));
  f->copies[0].region.count = room;
  f->log = dm_log_new (NULL, NULL, 1, f->copies, WIDE, CHUNK, 2, legs, &error);
  g_assert_cmpstr (error, ==, NULL);
  g_assert_cmpint (dm_log_start (f->log, 1 << 1, 0), ==, 0);
}

/* Room to grow is taken where there is room. */
static void
test_room (void)
{
  const struct {
    sector_t room;
    unsigned int map_blocks, limit;
  } cases[] = {
    { sectors_for (2, false), 2, 2 }, { sectors_for (3, true) - 1, 2, 2 }, { sectors_for (3, true), 3, 3 },
    { sectors_for (8, false) - 1, 7, 7 }, { sectors_for (8, false), 8, 8 }, { sectors_for (9, true), 8, 9 },
  };
  struct logs f;

  g_assert_cmpuint (dm_log_least_sectors (WIDE, CHUNK), ==, sectors_for (2, false));
  for (size_t i = 0; i < G_N_ELEMENTS (cases); i++) {
    make_wide (&f, cases[i].room);
    logs_restart (&f, 1);
    g_assert_cmpuint (copy_super (&f, 0).map_blocks, ==, cases[i].map_blocks);
    g_assert_cmpuint (dm_log_growth_limit (f.log, NULL), ==,
                      (sector_t) cases[i].limit * LOG_BLOCK_BITS * CHUNK);
    logs_close (&f);
  }
}

static void
assert_missed (struct dm_log *log, uint64_t chunk)
{
  g_assert_true (chunk_is_dirty (log, chunk));
  g_assert_true (chunk_is_out_of_sync (log, 1, chunk));
}

/* A copy that is added in a small place knows all that the other does, and sets the limit. */
static void
test_small_copy (void)
{
  const sector_t room = sectors_for (3, true), limit = (sector_t) 3 * LOG_BLOCK_BITS * CHUNK;
  const sector_t sectors[LOG_MAX_LEGS] = { limit, limit };
  const struct bdev_stamp stamps[LOG_MAX_LEGS] = { { .valid = false } };
  const char *smallest;
  struct logs f;

  make_wide (&f, sectors_for (8, true));
  chunk_write (f.log, 5);
  f.copies[1].region.count = room;
  dm_log_add_copy (f.log, &f.copies[1]);
  g_assert_true (dm_log_restore (f.log));
  chunk_write (f.log, WIDE_CHUNKS - 1);
  for (unsigned int leg = 2; leg < LOG_MAX_LEGS; leg++)
    g_assert_cmpint (leg_add (f.log, "/another", WIDE), ==, leg);
  for (unsigned int set = 1; set <= 3; set++) {
    logs_load (&f, set);
    assert_missed (f.log, 5);
    assert_missed (f.log, WIDE_CHUNKS - 1);
    g_assert_cmpuint (dm_log_out_of_sync (f.log, 1), ==, 2);
    g_assert_cmpuint (dm_log_out_of_sync (f.log, LOG_MAX_LEGS - 1), ==, WIDE_CHUNKS);
  }
  g_assert_cmpint (dm_log_start (f.log, ~1UL, 0), ==, 0);
  g_assert_cmpuint (copies_in_use (f.log), ==, 2);
  g_assert_cmpuint (dm_log_growth_limit (f.log, &smallest), ==, limit);
  g_assert_cmpstr (smallest, ==, "copy-b");
  g_assert_cmpint (dm_log_grow (f.log, limit + 1, sectors, stamps), ==, -EFBIG);
  g_assert_cmpint (dm_log_grow (f.log, limit, sectors, stamps), ==, 0);
  logs_load (&f, 2);
  assert_missed (f.log, 3 * LOG_BLOCK_BITS - 1);
  g_assert_cmpuint (dm_log_count_dirty (f.log), ==, 2 + 3 * LOG_BLOCK_BITS - WIDE_CHUNKS);
  g_assert_cmpuint (copy_super (&f, 0).map_blocks, ==, 8);
  g_assert_cmpuint (copy_super (&f, 1).map_blocks, ==, 3);
  g_assert_true (memory_is_zero (copy_block (&f, 1, room / 8), (f.where[1].count - room) * 512));
  log_lines_clear ();
  logs_close (&f);
}

/* The power goes at each moment of a start that brings a small copy into use, and of a write. */
static void
test_small_copy_cut (void)
{
  unsigned long absent;
  bool gone = true, begun;
  unsigned int n;
  struct logs f;

  for (n = 0; gone; n++) {
    make_wide (&f, sectors_for (8, true));
    chunk_write (f.log, WIDE_CHUNKS - 1);
    f.copies[1].region.count = sectors_for (2, false);
    logs_load (&f, 3);
    mock_power_off_after (n);
    begun = dm_log_start (f.log, 1 << 1, 0) == 0 && dm_log_begin (f.log, 0, 1, &absent) == 0;
    gone = mock_power_is_off ();
    mock_power_on ();
    mock_power_cut (f.where[0].bdev, n);
    mock_power_cut (f.where[1].bdev, n);
    logs_load (&f, gone ? 3 : 2);
    assert_missed (f.log, WIDE_CHUNKS - 1);
    if (begun)
      assert_missed (f.log, 0);
    g_assert_true (begun || gone);
    log_lines_clear ();
    logs_close (&f);
  }
  g_assert_cmpuint (n, >, 5);
}

int
main (int argc, char *argv[])
{
  test_init (&argc, &argv);
  log_lines_keep ();
  g_test_add_func ("/log-grow/grow", test_grow);
  g_test_add_func ("/log-grow/cleaning", test_cleaning);
  g_test_add_func ("/log-grow/cut", test_cut);
  g_test_add_func ("/log-grow/failing", test_failing);
  g_test_add_func ("/log-grow/refused", test_refused);
  g_test_add_func ("/log-grow/room", test_room);
  g_test_add_func ("/log-grow/small-copy", test_small_copy);
  g_test_add_func ("/log-grow/small-copy-cut", test_small_copy_cut);
  return g_test_run ();
}
