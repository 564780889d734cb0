/* dmio
 * Copyright the dmio authors
 * SPDX-License-Identifier: BSD-3-Clause
 */

/* Reads and writes through io_uring do what the same calls do one by one.  Each thread has
 * a ring of its own, which waits as long as calls would, and for all that is in flight.
 *
 * Linked with --wrap for g_usleep and for what ring-faults.h asks for.
 */

#include <config.h>

#include <liburing.h>
#include <sys/wait.h>

#include "base/clock.h"
#include "ring-faults.h"

/*----------------------------------------------------------------------
 * The same as calls one by one
 */

#define MAX_PAIRS 8
#define MOCK_SIZE (3 * 1024 * 1024)

/* Two mocks alike: calls go to the first, a ring uses the second. */
struct pair {
  struct block_device *bdev[2];
  struct bdev_io io[2];
  unsigned char *buf[2];
  int error;
};

static struct mock_fault
random_fault (struct rng *rng)
{
  static const int errors[] = { EIO, ENOSPC, EINTR, EINTR, EAGAIN, 0, 0, 0 };
  struct mock_fault fault = {
    .ops = MOCK_ANY,
    .after = rng_below (rng, 4),
    .times = 1 + rng_below (rng, 3),
    .error = errors[rng_below (rng, G_N_ELEMENTS (errors))],
    .shorten = true,
  };

  if (rng_below (rng, 2) == 0) {
    fault.offset = rng_below (rng, MOCK_SIZE / PAGE) * PAGE;
    fault.length = PAGE * 64;
  }
  fault.transfer = rng_below (rng, 10) == 0 ? 0 :
    rng_below (rng, 2) == 0 ? rng_below (rng, 5000) :
    rng_below (rng, 512) * SECTOR;
  return fault;
}

static void
open_pair (struct pair *p, struct rng *rng)
{
  static const size_t aligns[] = { 1, 16, 512, PAGE };
  static const unsigned int blocks[] = { 512, 1024, 4096 };
  struct mock_options options = { .max_trace = 8192 };
  unsigned int block = blocks[rng_below (rng, G_N_ELEMENTS (blocks))];
  enum dm_io_op op = rng_below (rng, 2) == 0 ? DM_IO_READ : DM_IO_WRITE;
  unsigned int odd = rng_below (rng, 2) == 0 ? 0 : rng_below (rng, 600);
  uint64_t offset, length;
  struct mock_fault fault;
  unsigned int i;
  int faults;

  offset = rng_below (rng, MOCK_SIZE / block) * block;
  length = rng_below (rng, 10) == 0 ? MOCK_SIZE / block :
    1 + rng_below (rng, 40);
  length = MIN (length * block, MOCK_SIZE - offset);
  options.mem_align = aligns[rng_below (rng, G_N_ELEMENTS (aligns))];
  for (i = 0; i < 2; i++) {
    options.ring = i;
    p->bdev[i] = mock_open ("mock", MOCK_SIZE, &options);
    p->bdev[i]->block_size = block;
    fill (mock_data (p->bdev[i]), MOCK_SIZE, 1);
    p->buf[i] = (unsigned char *) new_pages (length / PAGE + 2);
    fill (p->buf[i], length + PAGE, 2);
    p->io[i] = (struct bdev_io) {
      .bdev = p->bdev[i], .op = op, .offset = offset, .length = length,
      .data = { .type = DM_IO_VM, .at.vm = p->buf[i] + odd },
    };
  }
  for (faults = rng_below (rng, 4); faults > 0; faults--) {
    fault = random_fault (rng);
    mock_fault (p->bdev[0], &fault);
    mock_fault (p->bdev[1], &fault);
  }
}

/* Both mocks were asked for the same, answered the same, and hold the same. */
static void
compare_pair (struct pair *p, uint64_t length)
{
  const struct mock_event *trace[2];
  size_t n[2], i;

  for (i = 0; i < 2; i++)
    trace[i] = mock_trace (p->bdev[i], &n[i]);
  g_assert_cmpuint (n[0], ==, n[1]);
  for (i = 0; i < n[0]; i++) {
    g_assert_cmpint (trace[0][i].op, ==, trace[1][i].op);
    g_assert_cmpuint (trace[0][i].offset, ==, trace[1][i].offset);
    g_assert_cmpuint (trace[0][i].length, ==, trace[1][i].length);
    g_assert_cmpint (trace[0][i].result, ==, trace[1][i].result);
  }
  assert_same (p->buf[1], p->buf[0], length + PAGE);
  assert_same (mock_data (p->bdev[1]), mock_data (p->bdev[0]), MOCK_SIZE);
}

static void
check_pairs (struct rng *rng)
{
  unsigned int n = 1 + rng_below (rng, MAX_PAIRS), i;
  struct pair pairs[MAX_PAIRS];
  struct ring_transfer rt[MAX_PAIRS];
  struct bdev_io io[MAX_PAIRS];
  uint64_t length[MAX_PAIRS], now = clock_now ();

  for (i = 0; i < n; i++) {
    open_pair (&pairs[i], rng);
    io[i] = pairs[i].io[1];
    length[i] = io[i].length;
    pairs[i].error = bdev_run (&pairs[i].io[0], &now);
  }
  run_ring (rt, io, n, rng_below (rng, 2));
  for (i = 0; i < n; i++) {
    g_assert_cmpint (rt[i].error, ==, pairs[i].error);
    g_assert_cmpuint (rt[i].nsec, >, 0);
    compare_pair (&pairs[i], length[i]);
    mock_close (pairs[i].bdev[0]);
    mock_close (pairs[i].bdev[1]);
    free (pairs[i].buf[0]);
    free (pairs[i].buf[1]);
  }
}

static void
test_same_as_calls (void)
{
  struct rng rng = rng_random ();
  unsigned int i;

  for (i = 0; i < 60; i++)
    check_pairs (&rng);
}

/* Any number of devices, also one that is named several times, and memory
 * in more pieces than one call takes.
 */
static void
test_full (void)
{
  const struct mock_options options = { .ring = true, .mem_align = SECTOR };
  struct page *page = new_pages (3 * RING_IOVECS);
  struct bio_vec bvec[3 * RING_IOVECS];
  struct io_region where[DM_IO_MAX_REGIONS];
  struct dm_io_request req = {
    .op = DM_IO_WRITE,
    .mem = { .type = DM_IO_BVEC, .length = sizeof bvec / sizeof bvec[0] *
             SECTOR, .ptr.bvec = bvec },
  };
  unsigned int n, i, j, before;

  for (i = 0; i < 3 * RING_IOVECS; i++)
    bvec[i] = (struct bio_vec) { page + i, SECTOR, i % 8 * SECTOR };
  for (n = 1; n <= DM_IO_MAX_REGIONS; n += n < 4 ? 1 : 20) {
    fill (page, 3 * RING_IOVECS * PAGE, n);
    open_mocks (where, n, 3 * RING_IOVECS, &options);
    for (i = 1; i < n; i += 3) {
      mock_close (where[i].bdev);
      where[i].bdev = where[i-1].bdev;
    }
    before = count (&ring_calls.submitted);
    __atomic_store_n (&ring_calls.together, 0, __ATOMIC_SEQ_CST);
    g_assert_cmphex (run_request (&req, n, where, false), ==, 0);
    /* A third entry goes with two, which is faster. */
    g_assert_cmpuint (count (&ring_calls.together), ==, n == 1 ? 0 : n == 2 ? 3 : n);
    g_assert_cmpuint (count (&ring_calls.submitted) - before, >=, n > 1 ? 3 : 0);
    if (n > 1)
      g_assert_cmpuint (count (&ring_calls.submitted) - before, <=, 3 * n);
    for (i = 0; i < n; i++)
      for (j = 0; j < 3 * RING_IOVECS; j++)
        assert_same (mock_data (where[i].bdev) + j * SECTOR,
                     page[j].data + j % 8 * SECTOR, SECTOR);
    for (i = 0; i < n; i++)
      if (i % 3 != 1)
        mock_close (where[i].bdev);
  }
  free (page);
}

/* Data that needs a bounce buffer is transferred in large pieces, not page by page. */
static void
test_bounce_size (void)
{
  const struct mock_options options = { .ring = true, .mem_align = PAGE };
  unsigned char *buf = (unsigned char *) new_pages (257);
  struct io_region where[2];
  unsigned int n;

  open_mocks (where, 2, 2048, &options);
  fill (buf, 257 * PAGE, 1);
  for (n = 1; n <= 2; n++) {
    mock_clear_trace (where[0].bdev);
    g_assert_cmpint (dm_io_sync_vm (n, where, WRITE, buf + 16, NULL), ==, 0);
    g_assert_cmpuint (mock_count (where[0].bdev, MOCK_WRITE), ==, 4);
    assert_same (mock_data (where[0].bdev), buf + 16, 256 * PAGE);
  }
  close_mocks (where, 2);
  free (buf);
}

/* A device that is busy does not delay others, and each result has the time of its device. */
static void
test_nsec (void)
{
  const struct mock_options options = { .ring = true };
  const struct mock_fault busy = {
    .ops = MOCK_ANY, .times = 20, .error = EAGAIN
  };
  unsigned char buf[SECTOR];
  struct io_region where[3];
  struct dm_io_result results[3];
  struct dm_io_request req = vm_request (DM_IO_WRITE, buf);

  open_mocks (where, 3, 1, &options);
  mock_fault (where[1].bdev, &busy);
  req.results = results;
  g_assert_cmphex (run_request (&req, 3, where, false), ==, 0);
  g_assert_cmpuint (results[1].nsec, >=, 20 * 1000000);
  g_assert_cmpuint (results[0].nsec, <, results[1].nsec);
  g_assert_cmpuint (results[2].nsec, <, results[1].nsec);
  g_assert_cmpuint (results[0].nsec, >, 0);
  g_assert_cmpuint (mock_count (where[1].bdev, MOCK_ANY), ==, 21);
  close_mocks (where, 3);
}

/*----------------------------------------------------------------------
 * Whose ring it is
 */

/* Each thread has one ring, until it ends. */
static void
test_threads (void)
{
  const struct mock_options options = { .ring = true };
  unsigned int before = count (&ring_calls.made), gone = count (&ring_calls.ended), i;
  struct io_region where[3];
  pthread_t threads[5];

  open_mocks (where, 3, 1, &options);
  for (i = 0; i < 5; i++)
    g_assert_cmpint (pthread_create (&threads[i], NULL, write_three, where),
                     ==, 0);
  for (i = 0; i < 5; i++)
    pthread_join (threads[i], NULL);
  g_assert_cmpuint (count (&ring_calls.made) - before, ==, 5);
  g_assert_cmpuint (count (&ring_calls.ended) - gone, ==, 5);
  close_mocks (where, 3);
}

static void
assert_child_passed (pid_t pid)
{
  int status;

  g_assert_cmpint (waitpid (pid, &status, 0), ==, pid);
  g_assert_cmpint (status, ==, 0);
}

/* A child process makes a ring of its own, and leaves its parent's alone. */
static void
test_fork (void)
{
  const struct mock_options options = { .ring = true };
  struct io_region where[3];
  unsigned int before;
  pid_t pid;

  open_mocks (where, 3, 1, &options);
  write_three (where);
  before = count (&ring_calls.made);
  pid = fork ();
  g_assert_cmpint (pid, >=, 0);
  if (pid == 0) {
    alarm (WAIT_SECONDS);
    write_three (where);
    _exit (count (&ring_calls.made) - before == 1 ? 0 : 1);
  }
  assert_child_passed (pid);
  write_three (where);
  g_assert_cmpuint (count (&ring_calls.made), ==, before);
  close_mocks (where, 3);
}

/* A ring takes one batch at a time.  What its thread reads or writes meanwhile, for example in a
 * handler of log messages, does not use it.
 */
static void
test_nested (void)
{
  const struct mock_options options = { .ring = true };
  struct ring_batch batch = { 0 }, inner = { 0 };
  struct ring_transfer rt, inner_rt;
  unsigned char buf[SECTOR];
  struct io_region where[3];
  struct bdev_io io, inner_io;

  open_mocks (where, 3, 1, &options);
  io = (struct bdev_io) {
    .bdev = where[0].bdev, .op = DM_IO_WRITE, .length = SECTOR,
    .data = { .type = DM_IO_VM, .at.vm = buf },
  };
  inner_io = io;
  fill (buf, sizeof buf, 1);
  ring_add (&batch, &rt, &io);
  ring_add (&inner, &inner_rt, &inner_io);
  g_assert_true (ring_begin (&batch, false));
  g_assert_false (ring_begin (&inner, false));
  write_three (where);
  ring_end (&batch);
  g_assert_cmpint (rt.error, ==, 0);
  g_assert_true (ring_begin (&inner, false));
  ring_end (&inner);
  close_mocks (where, 3);
}

/*----------------------------------------------------------------------
 * Patience
 */

static bool no_sleep;           /* set while there is no I/O */

extern void __real_g_usleep (gulong usec);
extern void __wrap_g_usleep (gulong usec);
void
__wrap_g_usleep (gulong usec)
{
  if (!no_sleep)
    __real_g_usleep (usec);
}

/* Returns the error of a long read from a device that is busy FIRST times at its beginning, and
 * SECOND times at SECOND_AT.
 */
#define SECOND_AT (512 * 1024)

static int
read_busy (bool ring, unsigned int first, unsigned int second,
           unsigned char *buf)
{
  const struct mock_options options = { .ring = ring, .max_trace = 1 };
  const struct mock_fault faults[2] = {
    { .ops = MOCK_ANY, .length = PAGE, .times = first, .error = EAGAIN },
    { .ops = MOCK_ANY, .length = PAGE, .offset = SECOND_AT,
      .times = second, .error = EAGAIN },
  };
  struct block_device *bdev = mock_open ("busy", MOCK_SIZE, &options);
  struct ring_transfer rt;
  struct bdev_io io = {
    .bdev = bdev, .op = DM_IO_READ, .length = MOCK_SIZE,
    .data = { .type = DM_IO_VM, .at.vm = buf },
  };
  uint64_t now = clock_now ();
  int error;

  fill (mock_data (bdev), MOCK_SIZE, 3);
  fill (buf, MOCK_SIZE, 4);
  if (first > 0)
    mock_fault (bdev, &faults[0]);
  if (second > 0)
    mock_fault (bdev, &faults[1]);
  if (ring)
    run_ring (&rt, &io, 1, false);
  error = ring ? rt.error : bdev_run (&io, &now);
  if (error == 0)
    assert_same (buf, mock_data (bdev), MOCK_SIZE);
  mock_close (bdev);
  return error;
}

/* At each place the library tries for half a minute; then it gives up. */
static void
test_e4_patience (void)
{
  unsigned char *buf = g_malloc (MOCK_SIZE);
  unsigned char *expected = g_malloc (MOCK_SIZE);
  unsigned int ring;

  fill (expected, MOCK_SIZE, 3);
  no_sleep = true;
  for (ring = 0; ring < 2; ring++) {
    g_assert_cmpint (read_busy (ring, 20000, 20000, buf), ==, 0);
    g_assert_cmpint (read_busy (ring, 40000, 0, buf), ==, EAGAIN);
    assert_zero (buf, MOCK_SIZE);
    g_assert_cmpint (read_busy (ring, 0, 40000, buf), ==, EAGAIN);
    assert_same (buf, expected, SECOND_AT);
    assert_zero (buf + SECOND_AT, MOCK_SIZE - SECOND_AT);
  }
  no_sleep = false;
  g_free (buf);
  g_free (expected);
}

/* If several parts of a transfer fail, the error is that of the first. */
static void
test_e4_first_error (void)
{
  const struct mock_fault faults[2] = {
    { .ops = MOCK_ANY, .length = PAGE, .error = ENOSPC },
    { .ops = MOCK_ANY, .length = PAGE, .offset = 2 << 20, .error = EIO },
  };
  unsigned char *buf = g_malloc0 (MOCK_SIZE);
  struct mock_options options = { .max_trace = 1 };
  struct dm_io_result results[2];
  struct dm_io_request req = vm_request (DM_IO_WRITE, buf);
  struct io_region where[2];
  unsigned int ring;

  req.results = results;
  for (ring = 0; ring < 2; ring++) {
    options.ring = ring;
    open_mocks (where, 2, MOCK_SIZE / SECTOR, &options);
    mock_fault (where[1].bdev, &faults[0]);
    mock_fault (where[1].bdev, &faults[1]);
    g_assert_cmphex (run_request (&req, 2, where, false), ==, 2);
    g_assert_cmpint (results[1].error, ==, ENOSPC);
    close_mocks (where, 2);
  }
  g_free (buf);
}

/*----------------------------------------------------------------------
 * What is in flight
 */

/* A device whose calls take their time in the kernel. */
struct slow {
  struct block_device bdev;
  unsigned int results, calls;
};

static ssize_t
slow_writev (struct block_device *bdev, const struct iovec *iov, int iovcnt,
             uint64_t offset, bool fua)
{
  ((struct slow *) bdev)->calls++;
  return iov->iov_len;
}

static int
slow_ring_prepare (struct block_device *bdev, enum dm_io_op op,
                   const struct iovec *iov, int iovcnt, uint64_t offset,
                   struct io_uring_sqe *sqe)
{
  static struct __kernel_timespec timeout = { .tv_nsec = 20000000 };

  io_uring_prep_timeout (sqe, &timeout, 0, 0);
  return 0;
}

static ssize_t
slow_ring_result (struct block_device *bdev, enum dm_io_op op, ssize_t r)
{
  g_assert_cmpint (r, ==, -ETIME);
  ((struct slow *) bdev)->results++;
  return SECTOR;
}

/* N transfers, of which the last HIDE are not submitted with the others, nor later. */
struct in_flight {
  unsigned int n, hide;
};

static void *
write_slow (void *context)
{
  static const struct bdev_ops ops = {
    .writev = slow_writev, .ring_prepare = slow_ring_prepare,
    .ring_result = slow_ring_result,
  };
  const struct in_flight *f = context;
  unsigned char buf[SECTOR];
  struct slow slow[3] = { 0 };
  struct ring_transfer rt[3];
  struct bdev_io io[3];
  unsigned int i, results = 0, calls = 0;

  inject.hide = f->hide;
  if (f->n == 2 && f->hide > 0)
    inject.hide++;              /* the third entry, see test_full */
  inject.after = 1;
  inject.times = UINT_MAX;
  for (i = 0; i < f->n; i++) {
    g_assert_cmpint (bdev_init (&slow[i].bdev, &ops, "slow", SECTOR), ==, 0);
    io[i] = (struct bdev_io) {
      .bdev = &slow[i].bdev, .op = DM_IO_WRITE, .length = SECTOR,
      .data = { .type = DM_IO_VM, .at.vm = buf },
    };
  }
  run_ring (rt, io, f->n, false);
  for (i = 0; i < f->n; i++) {
    g_assert_cmpint (rt[i].error, ==, 0);
    g_assert_cmpuint (slow[i].results + slow[i].calls, ==, 1);
    results += slow[i].results;
    calls += slow[i].calls;
    bdev_fini (&slow[i].bdev);
  }
  g_assert_cmpuint (results, ==, f->n - f->hide);
  g_assert_cmpuint (calls, ==, f->hide);
  return NULL;
}

/* Each transfer is made once, and ring_end returns after the last. */
static void
test_in_flight (void)
{
  static const int errors[] = { EAGAIN, EBUSY, EBADF };
  struct in_flight f;
  pthread_t thread;
  unsigned int i;

  for (i = 0; i < G_N_ELEMENTS (errors); i++)
    for (f.n = 1; f.n <= 3; f.n++)
      for (f.hide = 0; f.hide < f.n; f.hide++) {
        inject.submit_error = f.hide > 0 ? errors[i] : 0;
        g_assert_cmpint (pthread_create (&thread, NULL, write_slow, &f),
                         ==, 0);
        pthread_join (thread, NULL);
      }
  inject_nothing ();
}

static void
add_ring_test (const char *name, GTestFunc test)
{
  if (have_io_uring ())
    g_test_add_func (name, test);
}

int
main (int argc, char *argv[])
{
  test_init (&argc, &argv);
  add_ring_test ("/ring/same-as-calls", test_same_as_calls);
  add_ring_test ("/ring/full", test_full);
  add_ring_test ("/ring/bounce-size", test_bounce_size);
  add_ring_test ("/ring/nsec", test_nsec);
  add_ring_test ("/ring/e4-patience", test_e4_patience);
  add_ring_test ("/ring/e4-first-error", test_e4_first_error);
  add_ring_test ("/ring/in-flight", test_in_flight);
  add_ring_test ("/ring/threads", test_threads);
  add_ring_test ("/ring/fork", test_fork);
  add_ring_test ("/ring/nested", test_nested);
  return g_test_run ();
}
