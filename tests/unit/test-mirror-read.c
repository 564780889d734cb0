/* dmio
 * Copyright the dmio authors
 * SPDX-License-Identifier: BSD-3-Clause
 */

/* Reading a mirror: which leg is read, of those in sync, those that can be reached and those that
 * are write-mostly; and what happens when reads fail.  The choice among legs that are equally fit
 * is in test-read-balance.c, reads beside writes are in test-mirror-read-order.c, and how legs get
 * out of sync is in test-mirror.c.
 */

#include <config.h>

#include "mirror-fixture.h"

#define SECTORS (16 * 1024)

/* So far apart that reads are not taken for one stream. */
#define FAR (6 * 1024)

/* More than a busy machine lets a read of a quick leg wait for a processor. */
#define SLOW_MSEC 1000

static const struct mock_options plain = { 0 };

static void
set_up (struct fixture *f, gconstpointer unused)
{
  open_mirror (f, SECTORS, DM_MIRROR_READ_BALANCE, 0, &plain);
}

static void
set_up_write_mostly (struct fixture *f, gconstpointer set)
{
  open_mirror (f, SECTORS, DM_MIRROR_READ_BALANCE, GPOINTER_TO_UINT (set), &plain);
}

static void
set_up_first (struct fixture *f, gconstpointer write_mostly)
{
  open_mirror (f, SECTORS, DM_MIRROR_READ_FIRST, GPOINTER_TO_UINT (write_mostly),
               &plain);
}

static void
slow_leg (struct fixture *f, unsigned int leg)
{
  struct mock_fault fault = { .ops = MOCK_READ, .msec = SLOW_MSEC };

  mock_fault (f->where[leg].bdev, &fault);
}

/* Random sectors, the same each time. */
static sector_t
nth_sector (unsigned int n)
{
  struct rng rng = { n };

  return rng_below (&rng, SECTORS);
}

/* Read N sectors, one after another, and count the reads on each leg. */
static void
read_many (struct fixture *f, unsigned int n, unsigned int *counts)
{
  unsigned int before[LEGS], i, leg;

  for (leg = 0; leg < LEGS; leg++)
    before[leg] = mock_count (f->where[leg].bdev, MOCK_READ);
  for (i = 0; i < n; i++)
    g_assert_cmpint (read_byte (f, nth_sector (i)), ==, 0);
  for (leg = 0; leg < LEGS; leg++)
    counts[leg] = mock_count (f->where[leg].bdev, MOCK_READ) - before[leg];
}

/* All of N reads go to one leg. */
static void
assert_reads (struct fixture *f, unsigned int n, unsigned int leg)
{
  unsigned int counts[LEGS], i;

  read_many (f, n, counts);
  for (i = 0; i < LEGS; i++)
    g_assert_cmpuint (counts[i], ==, i == leg ? n : 0);
}

/* The leg is quicker than the others, so it gets nearly all reads after a few. */
static void
assert_prefers (struct fixture *f, unsigned int leg)
{
  unsigned int counts[LEGS];

  read_many (f, 10, counts);
  read_many (f, 20, counts);
  g_assert_cmpuint (counts[leg], >=, 16);
}

/* The leg misses a write and is out of sync.  LEFT legs are still in sync, as the expected
 * messages say.
 */
static void
drop_leg (struct fixture *f, unsigned int leg, unsigned int left)
{
  g_autofree char *pattern =
    g_strdup_printf ("region %u *now out of sync*%u of 3*", leg, left);
  struct mock_fault once = { .ops = MOCK_WRITE, .times = 1, .error = EIO };

  mock_fault (f->where[leg].bdev, &once);
  expect ("region * write of 512 bytes * failed: *");
  expect (pattern);
  g_assert_false (write_bytes (f, 0, 0, 1));
}

/*----------------------------------------------------------------------
 * Which leg
 */

/* The quickest leg gets nearly all reads. */
static void
test_quicker (struct fixture *f, gconstpointer leg_pointer)
{
  unsigned int leg = GPOINTER_TO_UINT (leg_pointer), i;

  for (i = 0; i < LEGS; i++)
    if (i != leg)
      slow_leg (f, i);
  assert_prefers (f, leg);
}

/* While one leg has a read in flight, the next read goes to another. */
static void
test_not_behind (struct fixture *f, gconstpointer unused)
{
  static struct mock_gate gate = MOCK_GATE_INIT (0);
  struct mock_fault slow = { .ops = MOCK_READ, .gate = &gate };
  struct request readers[2] = { reader_of (f, 0), reader_of (f, FAR) };
  unsigned int i;

  for (i = 0; i < LEGS; i++)
    mock_fault (f->where[i].bdev, &slow);
  for (i = 0; i < 2; i++) {
    request_start (&readers[i]);
    mock_gate_await (&gate, i + 1);
  }
  for (i = 0; i < LEGS; i++)
    g_assert_cmpuint (mock_count (f->where[i].bdev, MOCK_READ), <=, 1);
  mock_gate_open (&gate);
  for (i = 0; i < 2; i++)
    g_assert_cmpint (request_finish (&readers[i]), ==, 0);
}

/* With read=first it is the first leg, also if that is slower or busy. */
static void
test_first (struct fixture *f, gconstpointer unused)
{
  static struct mock_gate gate = MOCK_GATE_INIT (2);
  struct mock_fault slow = { .ops = MOCK_READ, .times = 2, .gate = &gate };
  struct request readers[2] = { reader_of (f, 0), reader_of (f, FAR) };
  unsigned int i;

  mock_fault (f->where[0].bdev, &slow); /* until both are there */
  for (i = 0; i < 2; i++)
    request_start (&readers[i]);
  for (i = 0; i < 2; i++)
    g_assert_cmpint (request_finish (&readers[i]), ==, 0);

  slow_leg (f, 0);
  assert_reads (f, 20, 0);
  set_offline (f, 0, true);
  assert_reads (f, 20, 1);
  set_offline (f, 0, false);
  drop_leg (f, 0, 2);
  assert_reads (f, 20, 1);
}

/* R1: a leg that has missed a write is not read, although it is the quickest. */
static void
test_out_of_sync (struct fixture *f, gconstpointer unused)
{
  slow_leg (f, 0);
  slow_leg (f, 2);
  assert_prefers (f, 1);
  drop_leg (f, 1, 2);
  mock_clear_trace (f->where[1].bdev);
  g_assert_cmpint (read_byte (f, 0), ==, 0);
  g_assert_cmpint (read_byte (f, FAR), ==, 0);
  set_offline (f, 0, true);
  set_offline (f, 2, true);
  g_assert_cmpint (read_byte (f, 0), ==, 0);

  /* Not even when no other can be read. */
  fail_leg (f, 0, MOCK_READ, EIO);
  fail_leg (f, 2, MOCK_READ, EIO);
  expect ("region * read of 512 *; reading from the next region in sync");
  expect ("region * read of 512 *; no other region in sync is left to read");
  g_assert_cmpint (read_byte (f, 0), ==, -1);
  g_assert_cmpuint (mock_count (f->where[1].bdev, MOCK_READ), ==, 0);
}

/* A leg that cannot be reached is not read, although it is the quickest.  If none can be, one is
 * tried, as it may be back already.
 */
static void
test_offline (struct fixture *f, gconstpointer unused)
{
  unsigned int i;

  slow_leg (f, 0);
  slow_leg (f, 2);
  assert_prefers (f, 1);
  set_offline (f, 1, true);
  set_offline (f, 2, true);
  assert_reads (f, 10, 0);
  set_offline (f, 0, true);
  for (i = 0; i < 3; i++)
    g_assert_cmpint (read_byte (f, nth_sector (i)), ==, 0);

  for (i = 0; i < LEGS; i++)
    mock_clear_faults (f->where[i].bdev);
  set_offline (f, 2, false);
  assert_reads (f, 10, 2);
  set_offline (f, 1, false);
  slow_leg (f, 2);
  assert_prefers (f, 1);
}

/* A write-mostly leg is not read, also if it would answer first or is the only idle one. */
static void
test_write_mostly (struct fixture *f, gconstpointer unused)
{
  static struct mock_gate gate = MOCK_GATE_INIT (4);
  struct mock_fault slow = { .ops = MOCK_READ, .times = 4, .gate = &gate };
  struct request readers[4];
  unsigned int i;

  mock_fault (f->where[1].bdev, &slow); /* until all are there */
  set_offline (f, 2, true);
  for (i = 0; i < 4; i++) {
    readers[i] = reader_of (f, i * FAR / 2);
    request_start (&readers[i]);
  }
  for (i = 0; i < 4; i++)
    g_assert_cmpint (request_finish (&readers[i]), ==, 0);
  set_offline (f, 2, false);

  slow_leg (f, 1);
  slow_leg (f, 2);
  for (i = 0; i < 10; i++)
    g_assert_cmpint (read_byte (f, nth_sector (i)), ==, 0);
  g_assert_cmpuint (mock_count (f->where[0].bdev, MOCK_READ), ==, 0);

  /* It is written like the others. */
  g_assert_true (write_bytes (f, 5, 7, 1));
  g_assert_cmpint (mock_data (f->where[0].bdev)[7 * SECTOR], ==, 5);
}

/* It is read when the others are offline, have failed or are not in sync, and no longer when one
 * of them can be read again.
 */
static void
test_write_mostly_offline (struct fixture *f, gconstpointer unused)
{
  set_offline (f, 1, true);
  set_offline (f, 2, true);
  assert_reads (f, 5, 0);
  set_offline (f, 0, true);
  assert_reads (f, 1, 1);
  set_offline (f, 0, false);
  set_offline (f, 2, false);
  assert_reads (f, 5, 2);
}

static void
test_write_mostly_failed (struct fixture *f, gconstpointer unused)
{
  unsigned int counts[LEGS];

  fail_leg (f, 1, MOCK_READ, EIO);
  fail_leg (f, 2, MOCK_READ, EIO);
  expect ("region * read of 512 *; reading from the next region in sync");
  expect ("region * read of 512 *; reading from the next region in sync");
  read_many (f, 1, counts);
  g_assert_cmpuint (counts[0], ==, 1);
  g_assert_cmpuint (counts[1], ==, 1);
  g_assert_cmpuint (counts[2], ==, 1);

  mock_clear_faults (f->where[1].bdev);
  mock_clear_faults (f->where[2].bdev);
  read_many (f, 10, counts);
  g_assert_cmpuint (counts[0], ==, 0);
}

static void
test_write_mostly_out_of_sync (struct fixture *f, gconstpointer unused)
{
  drop_leg (f, 1, 2);
  assert_reads (f, 5, 2);
  drop_leg (f, 2, 1);
  assert_reads (f, 5, 0);
}

/* If all legs are write-mostly, that changes nothing. */
static void
test_all_write_mostly (struct fixture *f, gconstpointer unused)
{
  slow_leg (f, 0);
  slow_leg (f, 1);
  assert_prefers (f, 2);
}

/* The same with read=first. */
static void
test_write_mostly_first (struct fixture *f, gconstpointer unused)
{
  assert_reads (f, 5, 1);
  drop_leg (f, 1, 2);
  assert_reads (f, 5, 2);
  set_offline (f, 2, true);
  assert_reads (f, 5, 0);
}

/*----------------------------------------------------------------------
 * Failures
 */

/* R10: a read that fails goes on to other legs, each once, until one can be read.  A leg that has
 * failed is not the first choice for the next read.
 */
static void
test_failover (struct fixture *f, gconstpointer good_pointer)
{
  unsigned int good = GPOINTER_TO_UINT (good_pointer), counts[LEGS], i;

  for (i = 0; i < LEGS; i++)
    if (i != good)
      fail_leg (f, i, MOCK_READ, EIO);
  /* Slower than a leg that has not been tried, and far quicker than one that has failed. */
  mock_fault (f->where[good].bdev, &(struct mock_fault) { .ops = MOCK_READ, .msec = 10 });
  for (i = 0; i < LEGS; i++)
    if (i != good)
      expect ("region * read of 512 *; reading from the next region in *");
  while (mock_count (f->where[(good + 1) % LEGS].bdev, MOCK_READ) == 0 ||
         mock_count (f->where[(good + 2) % LEGS].bdev, MOCK_READ) == 0)
    g_assert_cmpint (read_byte (f, 0), ==, 0);
  for (i = 0; i < LEGS; i++)
    if (i != good)
      g_assert_cmpuint (mock_count (f->where[i].bdev, MOCK_READ), ==, 1);

  assert_reads (f, 50, good);

  /* They are still in sync. */
  for (i = 0; i < LEGS; i++)
    mock_clear_faults (f->where[i].bdev);
  set_offline (f, good, true);
  read_many (f, 10, counts);
  g_assert_cmpuint (counts[good], ==, 0);
}

/* All legs fail: each has been tried once, and the client gets no bytes of any of them. */
static void
test_all_fail (struct fixture *f, gconstpointer unused)
{
  unsigned char buf[SECTOR];
  unsigned int i;

  memset (buf, 0x77, SECTOR);
  for (i = 0; i < LEGS; i++)
    fail_leg (f, i, MOCK_READ, i == 1 ? ENXIO : EIO);
  expect ("region * read of 512 *; reading from the next region in sync");
  expect ("region * read of 512 *; reading from the next region in sync");
  expect ("region * read of 512 *; no other region in sync is left to read");
  g_assert_false (dm_mirror_read (f->mirror, buf, 3, 1, f->results));
  for (i = 0; i < LEGS; i++) {
    g_assert_cmpint (f->results[i].error, ==, i == 1 ? ENXIO : EIO);
    g_assert_cmpuint (mock_count (f->where[i].bdev, MOCK_READ), ==, 1);
    mock_clear_faults (f->where[i].bdev);
  }
  assert_zero (buf, SECTOR);
  g_assert_cmpint (read_byte (f, 3), ==, 0);
  for (i = 0; i < LEGS; i++)
    g_assert_cmpint (f->results[i].error, ==, 0);
}

/* A leg that is dropped while a read of another fails is not the next one. */
static void
test_dropped_meanwhile (struct fixture *f, gconstpointer unused)
{
  static struct mock_gate gate = MOCK_GATE_INIT (0);
  struct mock_fault slow = { .ops = MOCK_READ, .gate = &gate, .error = EIO };
  struct request reader = reader_of (f, FAR);

  mock_fault (f->where[0].bdev, &slow);
  request_start (&reader);
  mock_gate_await (&gate, 1);
  drop_leg (f, 1, 2);
  expect ("region 0 (a): read*reading from the next region in sync");
  mock_gate_open (&gate);
  g_assert_cmpint (request_finish (&reader), ==, 0);
  g_assert_cmpuint (mock_count (f->where[1].bdev, MOCK_READ), ==, 0);
  g_assert_cmpuint (mock_count (f->where[2].bdev, MOCK_READ), ==, 1);
}

/* W4: all legs fail a write, and the one that stays in sync is one that can be reached. */
static void
test_last_leg_online (struct fixture *f, gconstpointer unused)
{
  unsigned int i;

  for (i = 0; i < LEGS; i++)
    fail_leg (f, i, MOCK_WRITE, EIO);
  set_offline (f, 0, true);
  expect ("region 0 *now out of sync");
  expect ("region 1 *it is the last one in sync, and stays so");
  expect ("region 2 *now out of sync");
  expect ("region 0 *is now out of sync*1 of 3*");
  expect ("region 2 *is now out of sync*1 of 3*");
  g_assert_false (write_bytes (f, 1, 0, 1));
  assert_reads (f, 5, 1);
  set_offline (f, 0, false);
  set_offline (f, 1, true);
  assert_reads (f, 5, 1);
}

int
main (int argc, char *argv[])
{
  test_init (&argc, &argv);
  add_mirror_test ("/mirror-read/quicker/0", set_up, test_quicker, 0);
  add_mirror_test ("/mirror-read/quicker/1", set_up, test_quicker, 1);
  add_mirror_test ("/mirror-read/quicker/2", set_up, test_quicker, 2);
  add_mirror_test ("/mirror-read/not-behind-another", set_up, test_not_behind, 0);
  add_mirror_test ("/mirror-read/first", set_up_first, test_first, 0);
  add_mirror_test ("/mirror-read/out-of-sync", set_up, test_out_of_sync, 0);
  add_mirror_test ("/mirror-read/offline", set_up, test_offline, 0);
  add_mirror_test ("/mirror-read/write-mostly/not-read", set_up_write_mostly, test_write_mostly, 1);
  add_mirror_test ("/mirror-read/write-mostly/others-offline", set_up_write_mostly,
                   test_write_mostly_offline, 1);
  add_mirror_test ("/mirror-read/write-mostly/others-fail", set_up_write_mostly,
                   test_write_mostly_failed, 1);
  add_mirror_test ("/mirror-read/write-mostly/others-out-of-sync", set_up_write_mostly,
                   test_write_mostly_out_of_sync, 1);
  add_mirror_test ("/mirror-read/write-mostly/all", set_up_write_mostly, test_all_write_mostly, 7);
  add_mirror_test ("/mirror-read/write-mostly/first", set_up_first, test_write_mostly_first, 1);
  add_mirror_test ("/mirror-read/failover/0", set_up, test_failover, 0);
  add_mirror_test ("/mirror-read/failover/1", set_up, test_failover, 1);
  add_mirror_test ("/mirror-read/failover/2", set_up, test_failover, 2);
  add_mirror_test ("/mirror-read/all-fail", set_up, test_all_fail, 0);
  add_mirror_test ("/mirror-read/dropped-meanwhile", set_up, test_dropped_meanwhile, 0);
  add_mirror_test ("/mirror-read/last-leg-online", set_up, test_last_leg_online, 0);
  return g_test_run ();
}
