/* dmio
 * Copyright the dmio authors
 * SPDX-License-Identifier: BSD-3-Clause
 */

/* P1: the timeout of an NBD device measures silence, not queueing, and little is in flight to a
 * server that is slow.
 */

#include <config.h>

#include "block-device/nbd/nbd-bdev.h"
#include "dm-io/window.h"
#include "nbd-fixture.h"

#define TIMEOUT 2
#define LARGE ((size_t)8 << 20)
#define QUEUED 30
#define SLOW_COMMAND_US 100000 /* so QUEUED take longer than TIMEOUT */
#define SLOW_KIB_US 400        /* and so does LARGE */

static unsigned char large[LARGE];

struct started {
  struct bdev_io io;
  sem_t ended;
  int error; /* atomic; -1 until it has ended */
};

static void
started_done (struct bdev_io *io, int error)
{
  struct started *s = (struct started *)io;

  __atomic_store_n (&s->error, error, __ATOMIC_RELAXED);
  sem_post (&s->ended);
}

static void
begin (struct started *s, const struct nbd *f, enum dm_io_op op, size_t offset, size_t length)
{
  const struct dm_io_memory mem = { .type = DM_IO_VM, .length = length, .ptr.vm = large + offset };

  *s = (struct started){ .io = { .bdev = f->bdev, .op = op, .offset = offset, .length = length },
                         .error = -1 };
  s->io.data = memory_begin (&mem);
  s->io.done = started_done;
  sem_init (&s->ended, 0, 0);
  bdev_start (&s->io);
}

static bool
has_ended (const struct started *s)
{
  return __atomic_load_n (&s->error, __ATOMIC_RELAXED) != -1;
}

static int
result_of (struct started *s)
{
  test_sem_wait (&s->ended);
  sem_destroy (&s->ended);
  return s->error;
}

static void
start_paced (struct nbd *f, unsigned int command_us, unsigned int kib_us)
{
  struct fake_server_options options = ordinary;

  options.size = LARGE;
  start_server (f, &options);
  fake_server_set_pace (f->server, command_us, kib_us);
  open_it (f, TIMEOUT);
}

static void
swallow_writes (const struct nbd *f, uint64_t offset)
{
  const struct fake_server_fault fault = { SERVER_WRITE, offset, .what = SERVER_SAYS_NOTHING };

  fake_server_fault (f->server, &fault);
}

/* The lease counts from sending (Q6), and a write may land as much later as it was queued (S5). */
static void
test_queue (struct nbd *f, gconstpointer unused)
{
  struct started writes[QUEUED + 1];

  start_paced (f, SLOW_COMMAND_US, 0);
  swallow_writes (f, (uint64_t)QUEUED * SECTOR);
  for (size_t i = 0; i <= QUEUED; i++)
    begin (&writes[i], f, DM_IO_WRITE, i * SECTOR, SECTOR);
  const uint64_t sent = clock_since_boot ();
  for (size_t i = 0; i < QUEUED; i++)
    g_assert_cmpint (result_of (&writes[i]), ==, 0);
  g_assert_cmpuint (bdev_heard_at (f->bdev), >, 0);
  g_assert_cmpuint (bdev_heard_at (f->bdev), <=, sent);

  const uint64_t lost = clock_now ();
  fake_server_hang_up (f->server, false);
  g_assert_cmpint (result_of (&writes[QUEUED]), ==, ENOTCONN);
  g_assert_cmpuint (f->bdev->late_until, >, lost + NSEC_PER_SEC * 2 * TIMEOUT);
}

/* A small request does not wait for the end of a large one. */
static void
check_large (struct nbd *f, enum dm_io_op op)
{
  unsigned char buf[SECTOR];
  struct started s;

  start_paced (f, 0, SLOW_KIB_US);
  fill (op == DM_IO_WRITE ? large : fake_server_data (f->server), LARGE, op + 2);
  begin (&s, f, op, 0, LARGE);
  g_assert_cmpint (run_at (f, DM_IO_READ, 0, buf, 1, 1), ==, 0);
  g_assert_cmpuint (fake_server_count (f->server, SERVER_ANY), <, 24);
  g_assert_cmpint (result_of (&s), ==, 0);
  assert_same (large, fake_server_data (f->server), LARGE);
  stop (f);
}

static void
test_large (struct nbd *f, gconstpointer unused)
{
  check_large (f, DM_IO_WRITE);
  check_large (f, DM_IO_READ);
}

/* A link that has become slow gets no more than it carries in a second, which leaves room for
 * the log.  When it is silent, all that waits ends with the first timeout.
 */
static void
test_bounded (struct nbd *f, gconstpointer unused)
{
  struct started writes[4];
  uint64_t bytes = 0;

  start_paced (f, 0, 0);
  g_assert_cmpint (run_all (f, DM_IO_WRITE, 0, large), ==, 0);
  fake_server_set_pace (f->server, 0, SLOW_KIB_US);
  g_assert_cmpint (run_all (f, DM_IO_WRITE, 0, large), ==, 0);

  fake_server_set_pace (f->server, 0, 0);
  fake_server_clear_trace (f->server);
  swallow_writes (f, 0);
  const uint64_t begun = clock_now ();
  for (size_t i = 0; i < G_N_ELEMENTS (writes); i++)
    begin (&writes[i], f, DM_IO_WRITE, 0, LARGE);
  for (size_t i = 0; i < G_N_ELEMENTS (writes); i++)
    g_assert_cmpint (result_of (&writes[i]), ==, ETIMEDOUT);
  g_assert_cmpuint (clock_now () - begun, <, (TIMEOUT + 1) * NSEC_PER_SEC);

  const size_t n = fake_server_count (f->server, SERVER_WRITE);
  const struct fake_server_event *events = fake_server_trace (f->server, SERVER_WRITE, n);
  for (size_t i = 0; i < n; i++)
    bytes += events[i].length;
  g_assert_cmpuint (bytes / 1024 * SLOW_KIB_US, <, G_USEC_PER_SEC);
}

static void
test_overtaken (struct nbd *f, gconstpointer unused)
{
  unsigned char buf[SECTOR] = { 0 };
  unsigned int answered = 0;
  struct started s;

  start_paced (f, SLOW_COMMAND_US, 0);
  swallow_writes (f, SECTOR);
  begin (&s, f, DM_IO_WRITE, SECTOR, SECTOR);
  while (run_at (f, answered % 2 ? DM_IO_READ : DM_IO_WRITE, 0, buf, 8, 1) == 0) {
    answered++;
    g_assert_cmpuint (answered, <, (TIMEOUT + 1) * G_USEC_PER_SEC / SLOW_COMMAND_US);
  }
  g_assert_cmpuint (answered, >, 1);
  g_assert_cmpint (result_of (&s), ==, ETIMEDOUT);
}

static void
test_release (struct nbd *f, gconstpointer unused)
{
  struct started sent, waiting;

  start_paced (f, 0, 0);
  fake_server_close_gate (f->server, true);
  begin (&sent, f, DM_IO_WRITE, 0, LARGE);
  begin (&waiting, f, DM_IO_WRITE, 0, LARGE);
  fake_server_await (f->server, SERVER_WRITE, 1);
  g_assert_cmpint (bdev_release (f->bdev), ==, 0);
  g_assert_true (has_ended (&sent) && has_ended (&waiting));
  g_assert_cmpint (result_of (&sent), ==, ENOTCONN);
  g_assert_cmpint (result_of (&waiting), ==, ENOTCONN);
  g_assert_cmpuint (f->bdev->late_until, >, 0);
}

static void *
set_mark (void *bdev)
{
  g_assert_cmpint (bdev_set_mark (bdev, 2), ==, -ENOTCONN);
  return NULL;
}

/* A leg server that has been silent is asked nothing more, and nobody waits for its label. */
static void
test_release_leg_server (struct nbd *f, gconstpointer unused)
{
  static const struct term_claim claim = { .term = { 1, "x-one" } };
  struct fake_server_options options = ordinary;
  g_autofree char *error = NULL;
  struct started s;

  options.description = "dmio-leg term 1.x-one.1";
  start_server (f, &options);
  open_it (f, 3600);
  g_assert_cmpint (bdev_claim (f->bdev, &claim, &error), ==, 0);
  fake_server_close_gate (f->server, true);
  begin (&s, f, DM_IO_WRITE, 0, SECTOR);

  g_assert_cmpint (g_unlink (f->socket), ==, 0);
  struct pollfd listener = { .fd = listen_silently (f), .events = POLLIN };
  GThread *marker = g_thread_new ("mark", set_mark, f->bdev);
  g_assert_cmpint (poll (&listener, 1, WAIT_SECONDS * 1000), ==, 1);
  const int marking = accept (listener.fd, NULL, NULL);
  g_usleep (G_USEC_PER_SEC);

  g_assert_cmpint (bdev_release (f->bdev), ==, 0);
  g_assert_cmpint (poll (&listener, 1, 0), ==, 0);
  g_assert_cmpint (result_of (&s), ==, ENOTCONN);
  g_assert_cmpint (poll (&(struct pollfd){ marking, POLLIN, 0 }, 1, WAIT_SECONDS * 1000), ==, 1);
  g_thread_join (marker);
  close (marking);
  close (listener.fd);
}

/* One write after another, until this thread reads its own answers (nbd-lend-connection.c). */
static void
begin_to_borrow (struct nbd *f)
{
  bool is_offered = false;

  start_paced (f, 1000, 0);
  struct nbdev *nbd = (struct nbdev *)f->bdev;
  for (unsigned int i = 0; i < 20 || !is_offered; i++) {
    g_assert_cmpuint (i, <, 100);
    g_assert_cmpint (run_at (f, DM_IO_WRITE, 0, data, 8, 1), ==, 0);
    pthread_mutex_lock (&nbd->lock);
    is_offered = nbd->loan.is_offered;
    pthread_mutex_unlock (&nbd->lock);
  }
  fake_server_clear_trace (f->server);
}

static void *
read_meanwhile (void *context)
{
  struct nbd *f = context;
  unsigned char buf[SECTOR];

  fake_server_await (f->server, SERVER_WRITE, 1);
  g_assert_cmpint (run_at (f, DM_IO_READ, 0, buf, 8, 1), ==, 0);
  assert_same (buf, data, SECTOR);
  return NULL;
}

static void *
release_meanwhile (void *context)
{
  const struct nbd *f = context;

  fake_server_await (f->server, SERVER_WRITE, 1);
  g_assert_cmpint (bdev_release (f->bdev), ==, 0);
  return NULL;
}

static void *
hang_up_meanwhile (void *context)
{
  const struct nbd *f = context;

  fake_server_await (f->server, SERVER_WRITE, 1);
  fake_server_hang_up (f->server, false);
  return NULL;
}

/* The write is answered only after a second command. */
static void
check_borrower (struct nbd *f, GThreadFunc meanwhile, int error)
{
  begin_to_borrow (f);
  fake_server_reverse (f->server, 2);
  GThread *other = meanwhile != NULL ? g_thread_new ("other", meanwhile, f) : NULL;
  g_assert_cmpint (run_at (f, DM_IO_WRITE, 0, data, 1, 1), ==, error);
  g_clear_pointer (&other, g_thread_join);
  stop (f);
}

static void
test_borrower (struct nbd *f, gconstpointer unused)
{
  check_borrower (f, NULL, ETIMEDOUT);
  check_borrower (f, read_meanwhile, 0);
  check_borrower (f, release_meanwhile, ENOTCONN);
  check_borrower (f, hang_up_meanwhile, ENOTCONN);
}

/* The time of a region does not include the wait for another, in either order. */
static void
test_own_time (struct nbd *f, gconstpointer unused)
{
  struct dm_io_request request = flagged_request (DM_IO_WRITE, 0, data);
  struct dm_io_result results[2];
  struct io_region where[2];
  struct nbd slow = { 0 };

  set_up (&slow, NULL);
  begin_to_borrow (&slow);
  begin_to_borrow (f);
  fake_server_set_pace (slow.server, 6 * SLOW_COMMAND_US, 0);
  request.results = results;
  for (unsigned int i = 0; i < 2; i++) {
    where[i] = part_of (f, 1, 1);
    where[1 - i] = part_of (&slow, 1, 1);
    g_assert_cmphex (run_request (&request, 2, where, false), ==, 0);
    g_assert_cmpuint (results[i].nsec, <, results[1 - i].nsec / 10 * 9);
  }
  tear_down (&slow, NULL);
}

static void
post_ended (unsigned long error_bits, void *ended)
{
  sem_post (ended);
}

/* The server holds the write, so the thread has to stop waiting by itself. */
static void
check_window_write (struct nbd *f, bool is_lost)
{
  struct dm_io_request request = flagged_request (DM_IO_WRITE, 0, data);
  struct dm_io_result result = { .error = -1 };
  unsigned char buf[SECTOR];
  struct bdev_attendance attendance = { .n = 0 };
  struct window_io write;
  sem_t ended;

  begin_to_borrow (f);
  const struct io_region behind = part_of (f, 16, 16), where = { window_open (&behind), 3, 1 };

  sem_init (&ended, 0, 0);
  request.fn = post_ended;
  request.context = &ended;
  request.results = &result;
  fake_server_close_gate (f->server, true);
  g_assert_true (window_start (&write, &request, &where, NULL, &attendance));
  bdev_attend (&attendance, clock_now () + NSEC_PER_SEC / 100);
  g_assert_cmpint (sem_trywait (&ended), ==, -1);
  if (is_lost)
    window_tell_loss (f->bdev);
  fake_server_close_gate (f->server, false);
  test_sem_wait (&ended);
  g_assert_cmpint (result.error, ==, is_lost ? EIO : 0);
  g_assert_cmpint (run_at (f, DM_IO_READ, 0, buf, 19, 1), ==, 0);
  assert_same (buf, data, SECTOR);
  if (is_lost)
    g_assert_false (window_start (&write, &request, &where, NULL, NULL));
  sem_destroy (&ended);
  dm_bdev_close (where.bdev);
  stop (f);
}

static void
test_window_write (struct nbd *f, gconstpointer unused)
{
  check_window_write (f, false);
  check_window_write (f, true);
}

int
main (int argc, char *argv[])
{
  test_init (&argc, &argv);
  log_lines_keep ();
  add_nbd_test ("/silence/queue", test_queue);
  add_nbd_test ("/silence/large", test_large);
  add_nbd_test ("/silence/bounded", test_bounded);
  add_nbd_test ("/silence/overtaken", test_overtaken);
  add_nbd_test ("/silence/release", test_release);
  add_nbd_test ("/silence/release-leg-server", test_release_leg_server);
  add_nbd_test ("/silence/borrower", test_borrower);
  add_nbd_test ("/silence/own-time", test_own_time);
  add_nbd_test ("/silence/window-write", test_window_write);
  return g_test_run ();
}
