/* dmio
 * Copyright the dmio authors
 * SPDX-License-Identifier: BSD-3-Clause
 */

/* Reads, writes and zeroes past the page cache.
 *
 * B1-B5 memory that the device cannot take as it is; V3 what is not whole blocks; E3 and E4
 * files that are truncated or may not grow.
 */

#include <config.h>

#include <signal.h>
#include <sys/resource.h>

#include "base/clock.h"
#include "block-device/file/ring.h"
#include "direct-regions.h"

/*----------------------------------------------------------------------
 * Memory
 */

static void
test_b3_odd_addresses (struct direct *d, gconstpointer kind)
{
  static const unsigned int odd[] = {
    1, 2, 4, 15, 16, 255, 511, 512, 513, 1000, 2048, 4095, 4096,
  };
  struct page *pages = new_pages (BIG / PAGE + 3);
  struct rng rng = rng_random ();
  unsigned int i, j, unit = d->block / SECTOR;
  sector_t count;

  for (i = 0; possible (d) && i < G_N_ELEMENTS (odd); i++)
    for (j = 0; j < 6; j++) {
      count = 1 + rng_below (&rng, j < 3 ? 20 : BIG_SECTORS / unit / 2);
      check_buffer (d, (unsigned char *) pages + odd[i], 1 + j % 3,
                    count * unit, &rng);
    }
  if (possible (d)) {
    check_buffer (d, (unsigned char *) pages + 1, 3, BIG_SECTORS, &rng);
    check_buffer (d, (unsigned char *) pages + PAGE, 3, BIG_SECTORS, &rng);
    check_contents (d);
  }
  free (pages);
}

#define LIST_PAGES 40
#define LIST_SECTORS ((LIST_PAGES - 1) * PAGE / SECTOR)

/* Every second page, backwards; the others are guards. */
static void
test_b1_page_lists (struct direct *d, gconstpointer kind)
{
  static const unsigned int offsets[] = { 0, 512, 1024, 2048, 3584 };
  struct page *pages = new_pages (2 * LIST_PAGES);
  struct page *copy = new_pages (2 * LIST_PAGES);
  struct page_list pl[LIST_PAGES];
  struct rng rng = rng_random ();
  struct io_region where[3];
  unsigned char flat[LIST_PAGES * PAGE];
  unsigned int i, j, n;

  for (i = 0; i < LIST_PAGES; i++) {
    pl[i].page = &pages[2 * (LIST_PAGES - 1 - i)];
    pl[i].next = i < LIST_PAGES - 1 ? &pl[i+1] : NULL;
  }
  for (i = 0; possible (d) && i < G_N_ELEMENTS (offsets) * 6; i++) {
    n = 1 + i % 3;
    fill (pages, 2 * LIST_PAGES * PAGE, i);
    memcpy (copy, pages, 2 * LIST_PAGES * PAGE);
    for (j = 0; j < LIST_PAGES; j++)
      memcpy (flat + j * PAGE, pl[j].page, PAGE);
    for (j = 0; j < n; j++) {
      where[j] = somewhere (d, j, LIST_SECTORS, &rng);
      memcpy (expected_at (d, &where[j]), flat + offsets[i / 6],
              LIST_SECTORS * SECTOR);
    }
    g_assert_cmpint (dm_io_sync (n, where, WRITE, pl, offsets[i / 6], NULL),
                     ==, 0);
    for (j = 0; j < LIST_PAGES; j++)
      memset ((unsigned char *) pl[j].page + (j == 0 ? offsets[i / 6] : 0),
              0xaa, PAGE - (j == 0 ? offsets[i / 6] : 0));
    memcpy ((unsigned char *) pl[LIST_PAGES-1].page + offsets[i / 6],
            (unsigned char *) copy + ((unsigned char *)
                                      pl[LIST_PAGES-1].page -
                                      (unsigned char *) pages) +
            offsets[i / 6], PAGE - offsets[i / 6]);
    g_assert_cmpint (dm_io_sync (1, &where[n-1], READ, pl, offsets[i / 6],
                                 NULL), ==, 0);
    assert_same (pages, copy, 2 * LIST_PAGES * PAGE);
  }
  if (possible (d))
    check_contents (d);
  free (pages);
  free (copy);
}

/* Vectors of one to eight sectors each, so smaller than some blocks. */
static void
test_b2_vectors (struct direct *d, gconstpointer kind)
{
  struct page *pages = new_pages (512);
  struct bio_vec bvec[512];
  unsigned char flat[512 * PAGE];
  struct rng rng = rng_random ();
  struct io_region where[3];
  unsigned int i, j, n, most;
  size_t length, at;

  for (i = 0; possible (d) && i < 60; i++) {
    n = 1 + i % 3;
    most = 1 + rng_below (&rng, 8);
    fill (pages, 512 * PAGE, i);
    for (length = 0, j = 0; j < 512; j++) {
      bvec[j].bv_page = &pages[j];
      bvec[j].bv_len = (1 + rng_below (&rng, most)) * SECTOR;
      bvec[j].bv_offset =
        rng_below (&rng, (PAGE - bvec[j].bv_len) / SECTOR + 1) * SECTOR;
      memcpy (flat + length, pages[j].data + bvec[j].bv_offset,
              bvec[j].bv_len);
      length += bvec[j].bv_len;
    }
    length -= length % d->block;
    if (i % 2 == 0)
      length = MIN (length, d->block * (1 + rng_below (&rng, 20)));
    for (j = 0; j < n; j++) {
      where[j] = somewhere (d, j, length / SECTOR, &rng);
      memcpy (expected_at (d, &where[j]), flat, length);
    }
    g_assert_cmpint (dm_io_sync_bvec (n, where, WRITE, bvec, NULL), ==, 0);
    memset (pages, 0xaa, 512 * PAGE);
    g_assert_cmpint (dm_io_sync_bvec (1, &where[n-1], READ, bvec, NULL),
                     ==, 0);
    for (at = 0, j = 0; at < length; at += bvec[j++].bv_len)
      assert_same (pages[j].data + bvec[j].bv_offset, flat + at,
                   MIN (bvec[j].bv_len, length - at));
  }
  if (possible (d))
    check_contents (d);
  free (pages);
}

static void
test_o3_zeroes (struct direct *d, gconstpointer kind)
{
  static const struct { enum dm_io_op op; unsigned int flags; } cases[] = {
    { DM_IO_WRITE_ZEROES, 0 }, { DM_IO_WRITE_ZEROES, DM_IO_NO_UNMAP },
    { DM_IO_WRITE_ZEROES, DM_IO_FUA }, { DM_IO_DISCARD, 0 },
  };
  struct rng rng = rng_random ();
  struct dm_io_request req;
  struct io_region where[3];
  unsigned int i, j;
  bool can = true;

  for (i = 0; possible (d) && i < 3; i++)
    can = bdev_can_punch (d->where[i].bdev) && can;
  for (i = 0; possible (d) && i < G_N_ELEMENTS (cases); i++) {
    for (j = 0; j < 3; j++) {
      where[j] = somewhere (d, j, (1 + rng_below (&rng, 30)) * d->block /
                            SECTOR, &rng);
      if (can || cases[i].op != DM_IO_DISCARD)
        memset (expected_at (d, &where[j]), 0, where[j].count * SECTOR);
    }
    req = (struct dm_io_request) {
      .op = cases[i].op, .flags = cases[i].flags
    };
    g_assert_cmphex (run_request (&req, 3, where, i % 2), ==, 0);
    check_contents (d);
  }
}

/* What is not whole blocks is refused, and nothing touched. */
static void
test_v3_blocks (struct direct *d, gconstpointer kind)
{
  static const struct { sector_t sector, count; } cases[] = {
    { 0, 1 }, { 1, 8 }, { 7, 1 }, { 8, 7 }, { 4, 4 }, { 0, 12 },
  };
  unsigned char buf[12 * SECTOR];
  struct dm_io_result results[3];
  struct dm_io_request req = vm_request (DM_IO_WRITE, buf);
  struct io_region where[3];
  unsigned int i;

  if (!possible (d))
    return;
  g_assert_cmpuint (d->block, ==, d->kind->loop ? d->kind->loop : d->block);
  fill (buf, sizeof buf, 1);
  req.results = results;
  for (i = 0; d->block == PAGE && i < G_N_ELEMENTS (cases); i++) {
    memcpy (where, d->where, sizeof where);
    where[0].count = where[2].count = 8;
    where[1].sector = cases[i].sector;
    where[1].count = cases[i].count;
    g_assert_cmphex (run_request (&req, 3, where, i % 2), ==, 2);
    g_assert_cmpint (results[1].error, ==, EINVAL);
    memcpy (d->data[0], buf, PAGE);
    memcpy (d->data[2], buf, PAGE);
  }
  check_contents (d);
}

/*----------------------------------------------------------------------
 * Files that are truncated, or may not grow
 */

static void
expect_truncated (void)
{
  g_test_expect_message ("dmio", G_LOG_LEVEL_WARNING,
                         "*was truncated while in use*");
}

/* Read all three at once, which dm_io never does. */
static void
ring_read (const struct io_region *where, unsigned char **buf, int *errors)
{
  struct ring_batch batch = { 0 };
  struct ring_transfer rt[3];
  struct bdev_io io[3];
  uint64_t now = clock_now ();
  unsigned int i;
  bool ring;

  for (i = 0; i < 3; i++) {
    io[i] = (struct bdev_io) {
      .bdev = where[i].bdev, .op = DM_IO_READ, .length = BIG,
      .data = { .type = DM_IO_VM, .at.vm = buf[i] },
    };
    ring_add (&batch, &rt[i], &io[i]);
  }
  ring = ring_begin (&batch, true);
  if (ring)
    ring_end (&batch);
  for (i = 0; i < 3; i++)
    errors[i] = ring ? rt[i].error : bdev_run (&io[i], &now);
}

/* Sizes inside a block, at the end of one, and nothing at all. */
static const off_t sizes[] = {
  0, 1, 1000, PAGE, PAGE + 1000, BIG / 2, BIG / 2 + 1, BIG - PAGE, BIG - 1,
};

static void
check_truncated_read (struct direct *d, off_t size, bool by_ring)
{
  struct page *pages = new_pages (3 * BIG / PAGE);
  unsigned char *buf[3];
  int errors[3] = { 0, EIO, 0 };
  unsigned int i;

  g_assert_cmpint (truncate (d->path[1], size), ==, 0);
  fill (pages, 3 * BIG, 1);
  for (i = 0; i < 3; i++)
    buf[i] = (unsigned char *) pages + i * BIG;
  expect_truncated ();
  if (by_ring)
    ring_read (d->where, buf, errors);
  else
    for (i = 0; i < 3; i++)
      g_assert_cmpint (dm_io_sync_vm (1, &d->where[i], READ, buf[i], NULL),
                       ==, i == 1 ? -EIO : 0);
  g_test_assert_expected_messages ();
  g_assert_cmpint (errors[0], ==, 0);
  g_assert_cmpint (errors[1], ==, EIO);
  g_assert_cmpint (errors[2], ==, 0);
  assert_same (buf[0], d->data[0], BIG);
  assert_same (buf[2], d->data[2], BIG);
  assert_zero (buf[1] + size, BIG - size);
  free (pages);
}

/* Nothing is written to it any more, nor read, also when it has grown
 * again.
 */
static void
check_stays_failed (struct direct *d, off_t size)
{
  unsigned char buf[PAGE];
  struct io_region where[3];
  unsigned long bits;
  unsigned int i;

  g_assert_cmpint (truncate (d->path[1], BIG), ==, 0);
  fill (buf, sizeof buf, size);
  for (i = 0; i < 3; i++) {
    where[i] = d->where[i];
    where[i].count = PAGE / SECTOR;
  }
  g_assert_cmpint (dm_io_sync_vm (3, where, WRITE, buf, &bits), ==, -EIO);
  g_assert_cmphex (bits, ==, 2);
  g_assert_cmpint (dm_io_sync_vm (1, &where[1], READ, buf, &bits), ==, -EIO);
  assert_zero (buf, sizeof buf);
  fill (buf, sizeof buf, size);
  memcpy (d->data[0], buf, PAGE);
  memcpy (d->data[2], buf, PAGE);
  memset (d->data[1] + size, 0, BIG - size);
  check_contents (d);
}

static void
reopen (struct direct *d)
{
  dm_bdev_close (d->where[1].bdev);
  fill (d->data[1], BIG, 7);
  g_assert_true (g_file_set_contents (d->path[1], (char *) d->data[1], BIG,
                                      NULL));
  d->where[1].bdev = open_direct (d->path[1]);
}

static void
test_e3_truncated_read (struct direct *d, gconstpointer kind)
{
  unsigned int i;

  for (i = 0; possible (d) && i < 2 * G_N_ELEMENTS (sizes); i++) {
    check_truncated_read (d, sizes[i / 2], i % 2);
    check_stays_failed (d, sizes[i / 2]);
    reopen (d);
  }
}

static void
test_e4_truncated_write (struct direct *d, gconstpointer kind)
{
  unsigned char *buf = g_malloc (BIG);
  unsigned int i;
  unsigned long bits;
  struct stat st;

  for (i = 0; possible (d) && i < 2 * G_N_ELEMENTS (sizes); i++) {
    g_assert_cmpint (truncate (d->path[1], sizes[i / 2]), ==, 0);
    fill (buf, BIG, i);
    memcpy (d->data[0], buf, BIG);
    memcpy (d->data[2], buf, BIG);
    expect_truncated ();
    if (i % 2)
      g_assert_cmpint (dm_io_sync_vm (3, d->where, WRITE, buf, &bits),
                       ==, -EIO);
    else {
      g_assert_cmpint (dm_io_sync_vm (1, &d->where[1], WRITE, buf, NULL),
                       ==, -EIO);
      g_assert_cmpint (dm_io_sync_vm (3, d->where, WRITE, buf, &bits),
                       ==, -EIO);
    }
    g_test_assert_expected_messages ();
    g_assert_cmphex (bits, ==, 2);
    st = stat_of (d->path[1]);
    g_assert_cmpint (st.st_size, ==, sizes[i / 2]);
    check_stays_failed (d, sizes[i / 2]);
    reopen (d);
  }
  g_free (buf);
}

/* All of what may be written is. */
static void
test_e4_file_size_limit (struct direct *d, gconstpointer kind)
{
  struct dm_io_result results[3];
  struct dm_io_request req;
  struct rlimit old, limit;
  unsigned char *buf;
  unsigned int i;

  if (!possible (d))
    return;
  buf = g_malloc (BIG);
  fill (buf, BIG, 1);
  req = vm_request (DM_IO_WRITE, buf);
  req.results = results;
  d->where[0].count = d->where[2].count = BIG_SECTORS / 2;
  signal (SIGXFSZ, SIG_IGN);
  g_assert_cmpint (getrlimit (RLIMIT_FSIZE, &old), ==, 0);
  limit = old;
  limit.rlim_cur = BIG / 2;
  g_assert_cmpint (setrlimit (RLIMIT_FSIZE, &limit), ==, 0);
  g_assert_cmphex (run_request (&req, 3, d->where, false), ==, 2);
  g_assert_cmpint (results[1].error, ==, EFBIG);
  g_assert_cmphex (run_request (&req, 1, &d->where[1], false), ==, 1);
  g_assert_cmpint (results[0].error, ==, EFBIG);
  g_assert_cmpint (setrlimit (RLIMIT_FSIZE, &old), ==, 0);
  for (i = 0; i < 3; i++)
    memcpy (d->data[i], buf, BIG / 2);
  check_contents (d);
  g_free (buf);
}

int
main (int argc, char *argv[])
{
  unsigned int i;

  direct_init (&argc, &argv, "direct");
  for (i = 0; i < DIRECT_KINDS; i++) {
    add_direct_test ("b1-page-lists", &direct_kinds[i], test_b1_page_lists);
    add_direct_test ("b2-vectors", &direct_kinds[i], test_b2_vectors);
    add_direct_test ("b3-odd-addresses", &direct_kinds[i],
                     test_b3_odd_addresses);
    add_direct_test ("o3-zeroes", &direct_kinds[i], test_o3_zeroes);
    add_direct_test ("v3-blocks", &direct_kinds[i], test_v3_blocks);
  }
  add_direct_test ("e3-truncated-read", &direct_kinds[0],
                   test_e3_truncated_read);
  add_direct_test ("e4-truncated-write", &direct_kinds[0],
                   test_e4_truncated_write);
  add_direct_test ("e4-file-size-limit", &direct_kinds[0],
                   test_e4_file_size_limit);
  return g_test_run ();
}
