/* dmio
 * Copyright the dmio authors
 * SPDX-License-Identifier: BSD-3-Clause
 */

/* Regions that are exports of an NBD server: how zeroes are written and discarded, by what the
 * server can do; what it says of holes and zeroes; and prefetching.
 */

#include <config.h>

#include "nbd-fixture.h"

static void
test_zeroes (struct nbd *f, gconstpointer unused)
{
  static const struct {
    enum dm_io_op op;
    unsigned int flags, sent;
  } cases[] = {
    { DM_IO_WRITE_ZEROES, 0, 0 },
    { DM_IO_WRITE_ZEROES, DM_IO_NO_UNMAP, SERVER_NO_HOLE },
    { DM_IO_WRITE_ZEROES, DM_IO_FUA, SERVER_FUA },
    { DM_IO_WRITE_ZEROES, DM_IO_NO_UNMAP | DM_IO_FUA,
      SERVER_NO_HOLE | SERVER_FUA },
  };
  struct fake_server_event event;
  unsigned int i;

  start (f, &ordinary);
  g_assert_true (bdev_can_punch (f->bdev));
  for (i = 0; i < G_N_ELEMENTS (cases); i++) {
    memcpy (fake_server_data (f->server), data, SIZE);
    fake_server_clear_trace (f->server);
    g_assert_cmpint (run_at (f, cases[i].op, cases[i].flags, NULL, 3, 200),
                     ==, 0);
    event = only_event (f, SERVER_ANY);
    g_assert_cmpuint (event.op, ==, SERVER_ZERO);
    g_assert_cmphex (event.flags, ==, cases[i].sent);
    assert_same (fake_server_data (f->server), data, 3 * SECTOR);
    assert_zero (fake_server_data (f->server) + 3 * SECTOR, 200 * SECTOR);
    assert_same (fake_server_data (f->server) + 203 * SECTOR,
                 data + 203 * SECTOR, SIZE - 203 * SECTOR);
  }
}

/* Where zeroing is slow or not possible, nothing is discarded; zeroes are
 * written if nothing else helps.  Trim does not say what it leaves.
 */
static void
test_zeroes_by_hand (struct nbd *f, gconstpointer unused)
{
  static const unsigned int out_of_sync[] = {
    SERVER_CAN_FAST_ZERO, SERVER_CAN_ZERO | SERVER_CAN_FAST_ZERO,
  };
  struct fake_server_options options = ordinary;
  unsigned int i, op;

  options.min_block = 512;
  options.max_block = 8192;
  for (i = 0; i < G_N_ELEMENTS (out_of_sync); i++) {
    options.flags = ordinary.flags & ~out_of_sync[i];
    start (f, &options);
    g_assert_false (bdev_can_punch (f->bdev));
    g_assert_cmpint (run_all (f, DM_IO_DISCARD, 0, NULL), ==, 0);
    g_assert_cmpuint (fake_server_count (f->server, SERVER_ANY), ==, 0);
    assert_same (fake_server_data (f->server), data, SIZE);

    op = i ? SERVER_WRITE : SERVER_ZERO;
    g_assert_cmpint (run_at (f, DM_IO_WRITE_ZEROES, 0, NULL, 3, 200), ==, 0);
    assert_cover (f, op, 3 * SECTOR, 200 * SECTOR);
    g_assert_cmpuint (fake_server_count (f->server, SERVER_ANY & ~op), ==, 0);
    assert_same (fake_server_data (f->server), data, 3 * SECTOR);
    assert_zero (fake_server_data (f->server) + 3 * SECTOR, 200 * SECTOR);
    assert_same (fake_server_data (f->server) + 203 * SECTOR,
                 data + 203 * SECTOR, SIZE - 203 * SECTOR);
    stop (f);
  }
}

/* Look at all of the export in steps of LENGTH, with MAX extents each, and
 * note what is said of each sector: bit 0 hole, bit 1 zero.
 */
static void
walk_extents (struct nbd *f, uint64_t length, int max, unsigned char *said)
{
  g_autofree struct bdev_extent *extents = g_new (struct bdev_extent, max);
  uint64_t offset = 0, most, sum;
  int n, i;

  while (offset < SIZE) {
    most = MIN (length, SIZE - offset);
    n = bdev_extents (f->bdev, offset, most, extents, max);
    g_assert_cmpint (n, >=, 1);
    g_assert_cmpint (n, <=, max);
    for (i = 0, sum = 0; i < n; i++) {
      g_assert_cmpuint (extents[i].length, >, 0);
      g_assert_cmpuint (extents[i].length % SECTOR, ==, 0);
      memset (said + (offset + sum) / SECTOR,
              extents[i].hole | extents[i].zero << 1,
              extents[i].length / SECTOR);
      sum += extents[i].length;
    }
    g_assert_cmpuint (sum, <=, most);
    offset += sum;
  }
}

/* A sector is what all of it is, or else data. */
static void
expected_extents (const struct fake_server_extent *e, unsigned char *expected)
{
  uint64_t begin = 0, end, s;
  unsigned int flags;

  memset (expected, 3, SECTORS);
  for (; e->length > 0; e++, begin = end) {
    end = begin + e->length;
    flags = (e->flags & 1) | (e->flags & 2);
    for (s = begin / SECTOR; s * SECTOR < end; s++)
      if (s * SECTOR >= begin && (s + 1) * SECTOR <= end)
        expected[s] = flags;
      else
        expected[s] = 0;
  }
}

static void
test_extents (struct nbd *f, gconstpointer unused)
{
  static const struct fake_server_extent aligned[] = {
    { 8 * SECTOR, 0 }, { 100 * SECTOR, 3 }, { SECTOR, 0 },
    { 50 * SECTOR, 2 }, { 53 * SECTOR, 1 }, { 300 * SECTOR, 3 }, { 0, 0 },
  };
  static const struct fake_server_extent odd[] = {
    { 100, 0 }, { 8 * SECTOR, 3 }, { 1000, 0 }, { 200, 3 }, { 10, 0 },
    { 60 * SECTOR - 1310, 3 }, { 5, 0 }, { 444 * SECTOR - 5, 3 }, { 0, 0 },
  };
  static const uint64_t lengths[] = { SIZE, 7 * SECTOR, SECTOR };
  static const int maxima[] = { 1, 2, 100 };
  unsigned char said[SECTORS], expected[SECTORS];
  unsigned int i, j;

  start (f, &ordinary);
  for (i = 0; i < G_N_ELEMENTS (lengths); i++)
    for (j = 0; j < G_N_ELEMENTS (maxima); j++) {
      fake_server_set_extents (f->server, aligned);
      expected_extents (aligned, expected);
      walk_extents (f, lengths[i], maxima[j], said);
      assert_same (said, expected, SECTORS);
      fake_server_set_extents (f->server, odd);
      expected_extents (odd, expected);
      walk_extents (f, lengths[i], maxima[j], said);
      assert_same (said, expected, SECTORS);
      fake_server_clear_trace (f->server);
    }
}

/* One that is asked for is all that is asked for. */
static void
test_one_extent (struct nbd *f, gconstpointer unused)
{
  static const struct fake_server_extent extents[] = {
    { SIZE / 2, 3 }, { SIZE / 2, 0 }, { 0, 0 },
  };
  const struct fake_server_fault fault = {
    .ops = SERVER_STATUS, .what = SERVER_SAYS_ERROR, .error = EIO,
  };
  struct fake_server_options options = ordinary;
  struct bdev_extent extent[3];

  start (f, &options);
  fake_server_set_extents (f->server, extents);
  g_assert_cmpint (bdev_extents (f->bdev, SECTOR, SIZE / 2, extent, 1),
                   ==, 1);
  g_assert_cmpuint (extent[0].length, ==, SIZE / 2 - SECTOR);
  g_assert_true (extent[0].hole && extent[0].zero);
  g_assert_cmphex (only_event (f, SERVER_ANY).flags, ==, SERVER_REQ_ONE);
  fake_server_clear_trace (f->server);
  g_assert_cmpint (bdev_extents (f->bdev, SECTOR, SIZE / 2, extent, 3),
                   ==, 2);
  g_assert_cmpuint (extent[1].length, ==, SECTOR);
  g_assert_false (extent[1].hole || extent[1].zero);
  g_assert_cmphex (only_event (f, SERVER_ANY).flags, ==, 0);
  fake_server_fault (f->server, &fault);
  g_assert_cmpint (bdev_extents (f->bdev, 0, SIZE, extent, 3), ==, -EIO);
  stop (f);

  options.structured = false;
  start (f, &options);
  g_assert_cmpint (bdev_extents (f->bdev, SECTOR, SIZE / 2, extent, 3),
                   ==, 1);
  g_assert_cmpuint (extent[0].length, ==, SIZE / 2);
  g_assert_false (extent[0].hole || extent[0].zero);
  g_assert_cmpuint (fake_server_count (f->server, SERVER_ANY), ==, 0);
}

static void
test_prefetch (struct nbd *f, gconstpointer unused)
{
  struct fake_server_options options = ordinary;
  struct fake_server_event event;

  start (f, &options);
  g_assert_cmpint (bdev_prefetch (f->bdev, 3 * SECTOR, 5 * SECTOR), ==, 0);
  event = only_event (f, SERVER_ANY);
  g_assert_cmpuint (event.op, ==, SERVER_CACHE);
  g_assert_cmpuint (event.offset, ==, 3 * SECTOR);
  g_assert_cmpuint (event.length, ==, 5 * SECTOR);
  stop (f);
  options.flags &= ~SERVER_CAN_CACHE;
  start (f, &options);
  g_assert_cmpint (bdev_prefetch (f->bdev, 3 * SECTOR, 5 * SECTOR), ==, 0);
  g_assert_cmpuint (fake_server_count (f->server, SERVER_ANY), ==, 0);
}

int
main (int argc, char *argv[])
{
  test_init (&argc, &argv);
  log_lines_keep ();
  add_nbd_test ("/nbd-extents/zeroes", test_zeroes);
  add_nbd_test ("/nbd-extents/zeroes-by-hand", test_zeroes_by_hand);
  add_nbd_test ("/nbd-extents/extents", test_extents);
  add_nbd_test ("/nbd-extents/one-extent", test_one_extent);
  add_nbd_test ("/nbd-extents/prefetch", test_prefetch);
  return g_test_run ();
}
