/* dmio
 * Copyright the dmio authors
 * SPDX-License-Identifier: BSD-3-Clause
 */

/* Discards and fast zeroes on two NBD servers, of which one may refuse: both have the same bytes
 * afterwards (W7), and no hole is written to.
 */

#include <config.h>

#include "nbd-fixture.h"

#define MIB (UINT64_C (1024) * 1024)
#define BIG (8 * MIB)

/* Each export begins with data, has a hole from 1 to 2 MiB, data again, and a hole from 5 MiB on.
 * Block status tells that only if a test sets these extents.
 */
static const struct fake_server_extent layout[] = {
  { MIB, 0 }, { MIB, 3 }, { 3 * MIB, 0 }, { 3 * MIB, 3 }, { 0, 0 },
};
static unsigned char before[BIG];

struct pair {
  struct nbd first, second;
};

static void
start_one (struct nbd *f)
{
  struct fake_server_options options = ordinary;

  options.size = BIG;
  set_up (f, NULL);
  start (f, &options);
  memcpy (fake_server_data (f->server), before, BIG);
}

static void
set_up_pair (struct pair *p, gconstpointer unused)
{
  memset (before, 0x11, MIB);
  memset (before + 2 * MIB, 0x22, 3 * MIB);
  start_one (&p->first);
  start_one (&p->second);
}

static void
tear_down_pair (struct pair *p, gconstpointer unused)
{
  g_assert_cmpuint (log_lines_count ("*"), ==, 0);
  tear_down (&p->first, NULL);
  tear_down (&p->second, NULL);
}

/* Fast zeroes that touch OFFSET; 0: all. */
static void
refuse (struct nbd *f, enum fake_server_misdeed how, uint64_t offset)
{
  fake_server_fault (
    f->server, &(struct fake_server_fault){ .ops = SERVER_ZERO, .offset = offset, .what = how });
}

static void
check_results (struct pair *p, enum dm_io_op op, unsigned int flags, uint64_t offset,
               uint64_t length, int first, int second)
{
  const struct io_region where[] = { part_of (&p->first, offset / SECTOR, length / SECTOR),
                                     part_of (&p->second, offset / SECTOR, length / SECTOR) };
  struct dm_io_result results[2];
  const struct dm_io_request req = { .op = op, .flags = flags, .results = results };

  dm_io (&req, 2, where, NULL);
  g_assert_cmpint (results[0].error, ==, first);
  g_assert_cmpint (results[1].error, ==, second);
}

/* Both are as before, but for zeroes in this range. */
static void
assert_zeroed (struct pair *p, uint64_t offset, uint64_t length)
{
  g_autofree unsigned char *expected = g_memdup2 (before, BIG);

  memset (expected + offset, 0, length);
  assert_same (fake_server_data (p->first.server), expected, BIG);
  assert_same (fake_server_data (p->second.server), expected, BIG);
}

/* No change has touched a hole, except perhaps those with one of the flags EXCEPT. */
static void
assert_not_filled (struct nbd *f, unsigned int except)
{
  size_t n = fake_server_count (f->server, SERVER_CHANGES);
  const struct fake_server_event *e = fake_server_trace (f->server, SERVER_CHANGES, n);

  for (size_t i = 0; i < n; i++)
    if (!(e[i].flags & except))
      g_assert_null (memchr (before + e[i].offset, 0, e[i].length));
}

/* What a trial has zeroed may have been flushed before: a power cut must not take it. */
static void
assert_undone_durably (struct nbd *f)
{
  size_t n = fake_server_count (f->server, SERVER_WRITE);
  const struct fake_server_event *e = fake_server_trace (f->server, SERVER_WRITE, n);

  g_assert_cmpuint (n, >, 0);
  for (size_t i = 0; i < n; i++)
    g_assert_true (e[i].flags & SERVER_FUA);
}

static void
test_accepted (struct pair *p, gconstpointer unused)
{
  check_results (p, DM_IO_WRITE_ZEROES, BDEV_FAST_ZERO, SECTOR, 6 * MIB, 0, 0);
  assert_zeroed (p, SECTOR, 6 * MIB);
  g_assert_cmpuint (fake_server_count (p->first.server, SERVER_WRITE), ==, 0);
  check_results (p, DM_IO_DISCARD, DM_IO_FUA, 0, BIG, 0, 0);
  assert_zeroed (p, 0, BIG);
  g_assert_cmpuint (fake_server_count (p->first.server, SERVER_FLUSH), ==, 1);
}

/* A server may allocate what it zeroes fast. */
static void
test_discard_leaves_holes (struct pair *p, gconstpointer unused)
{
  fake_server_set_extents (p->second.server, layout);
  check_results (p, DM_IO_DISCARD, 0, 0, BIG, 0, 0);
  assert_zeroed (p, 0, BIG);
  assert_not_filled (&p->second, 0);
}

/* The first has accepted its part by then.  After an aligned range the server is left alone. */
static void
test_refused (struct pair *p, gconstpointer how)
{
  refuse (&p->second, GPOINTER_TO_INT (how), 0);
  check_results (p, DM_IO_WRITE_ZEROES, BDEV_FAST_ZERO, MIB / 2, MIB, BDEV_REFUSED, BDEV_REFUSED);
  assert_zeroed (p, 0, 0);
  g_assert_true (bdev_can_punch (p->second.bdev));

  check_results (p, DM_IO_WRITE_ZEROES, BDEV_FAST_ZERO, 0, BIG, BDEV_REFUSED, BDEV_REFUSED);
  assert_zeroed (p, 0, 0);
  assert_not_filled (&p->first, SERVER_FAST_ZERO);
  assert_not_filled (&p->second, SERVER_FAST_ZERO);
  g_assert_false (bdev_can_punch (p->second.bdev));
  assert_undone_durably (&p->first);
}

/* A long one does nothing; a short one is done by hand. */
static void
test_discard_refused (struct pair *p, gconstpointer unused)
{
  static const struct fake_server_extent all_hole[] = { { BIG, 3 }, { 0, 0 } };

  refuse (&p->second, SERVER_REFUSES_FAST_HALFWAY, 0);
  check_results (p, DM_IO_DISCARD, 0, MIB / 2, MIB, 0, 0);
  assert_zeroed (p, MIB / 2, MIB);
  fake_server_set_extents (p->second.server, all_hole); /* which is not true */
  check_results (p, DM_IO_DISCARD, 0, 0, MIB, 0, 0);
  assert_zeroed (p, 0, MIB);

  check_results (p, DM_IO_DISCARD, 0, 2 * MIB, 6 * MIB, 0, 0);
  check_results (p, DM_IO_DISCARD, BDEV_FAST_ZERO, 2 * MIB, 6 * MIB, BDEV_REFUSED, BDEV_REFUSED);
  assert_zeroed (p, 0, MIB);
  assert_not_filled (&p->second, SERVER_FAST_ZERO);
}

/* As qemu does with a part of a cluster. */
static void
test_end_refused (struct pair *p, gconstpointer unused)
{
  refuse (&p->second, SERVER_REFUSES_FAST_HALFWAY, 4 * MIB + 1);
  check_results (p, DM_IO_WRITE_ZEROES, BDEV_FAST_ZERO, 0, 4 * MIB + SECTOR, 0, 0);
  assert_zeroed (p, 0, 4 * MIB + SECTOR);
  g_assert_true (bdev_can_punch (p->second.bdev));
}

static void
test_refused_late (struct pair *p, gconstpointer op)
{
  bool discard = GPOINTER_TO_INT (op) == DM_IO_DISCARD;

  refuse (&p->second, SERVER_REFUSES_FAST, 7 * MIB);
  check_results (p, GPOINTER_TO_INT (op), BDEV_FAST_ZERO, 0, BIG, 0,
                 discard ? 0 : BDEV_DONE_SLOWLY);
  assert_zeroed (p, 0, BIG);
  assert_not_filled (&p->second, SERVER_FAST_ZERO);
}

/* A region that does not get its data back has failed. */
static void
test_undo_fails (struct pair *p, gconstpointer unused)
{
  const struct fake_server_fault fault = { .ops = SERVER_WRITE,
                                           .what = SERVER_SAYS_ERROR,
                                           .error = ENOSPC };

  fake_server_fault (p->first.server, &fault);
  refuse (&p->second, SERVER_REFUSES_FAST, 0);
  check_results (p, DM_IO_DISCARD, 0, 0, BIG, ENOSPC, 0);
}

/* After a failed flush, zeroes that are read may be in the server's cache only. */
static void
test_sparse (struct pair *p, gconstpointer unused)
{
  const struct fake_server_fault fault = { .ops = SERVER_FLUSH,
                                           .what = SERVER_SAYS_ERROR,
                                           .error = EIO };

  refuse (&p->second, SERVER_REFUSES_FAST, 0);
  check_results (p, DM_IO_WRITE_ZEROES, BDEV_SPARSE, 0, BIG, 0, 0);
  assert_zeroed (p, 0, BIG);
  assert_not_filled (&p->second, SERVER_FAST_ZERO);

  fake_server_fault (p->second.server, &fault);
  g_assert_cmpint (run_all (&p->second, DM_IO_FLUSH, 0, NULL), ==, EIO);
  fake_server_clear_trace (p->second.server);
  check_results (p, DM_IO_WRITE_ZEROES, BDEV_SPARSE, 0, MIB, 0, 0);
  g_assert_cmpuint (only_event (&p->second, SERVER_CHANGES).length, ==, MIB);
}

static void
add (const char *name, void (*test) (struct pair *p, gconstpointer variant), int variant)
{
  g_test_add (name, struct pair, GINT_TO_POINTER (variant), set_up_pair, test, tear_down_pair);
}

int
main (int argc, char *argv[])
{
  test_init (&argc, &argv);
  log_lines_keep ();
  add ("/fast-zero/accepted", test_accepted, 0);
  add ("/fast-zero/discard-leaves-holes", test_discard_leaves_holes, 0);
  add ("/fast-zero/refused", test_refused, SERVER_REFUSES_FAST);
  add ("/fast-zero/refused-halfway", test_refused, SERVER_REFUSES_FAST_HALFWAY);
  add ("/fast-zero/discard-refused", test_discard_refused, 0);
  add ("/fast-zero/end-refused", test_end_refused, 0);
  add ("/fast-zero/refused-late", test_refused_late, DM_IO_WRITE_ZEROES);
  add ("/fast-zero/discard-refused-late", test_refused_late, DM_IO_DISCARD);
  add ("/fast-zero/undo-fails", test_undo_fails, 0);
  add ("/fast-zero/sparse", test_sparse, 0);
  return g_test_run ();
}
