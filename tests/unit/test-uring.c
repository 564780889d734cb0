/* dmio
 * Copyright the dmio authors
 * SPDX-License-Identifier: BSD-3-Clause
 */

/* A ring whose calls are all abandoned passes to an I/O thread, which ends them (P2). */

#include <config.h>

#include <liburing.h>

#include "test-util.h"

/* A read of a pipe, which hangs until the test writes to that. */
struct reader {
  struct uring_call call;
  int fds[2];
  char byte;
  int32_t result; /* atomic */
};

static void
note_result (struct uring_call *call, int32_t result)
{
  __atomic_store_n (&((struct reader *)call)->result, result, __ATOMIC_SEQ_CST);
}

static bool
always (const struct uring_call *call)
{
  return true;
}

static void
begin (struct reader *r, bool (*is_abandoned) (const struct uring_call *call))
{
  struct io_uring_sqe sqe = { 0 };

  *r = (struct reader){ .call = { .done = note_result, .is_abandoned = is_abandoned } };
  g_assert_cmpint (pipe (r->fds), ==, 0);
  io_uring_prep_read (&sqe, r->fds[0], &r->byte, 1, 0);
  g_assert_true (uring_prepare ());
  uring_add (&r->call, &sqe);
}

static void
answer (const struct reader *r)
{
  g_assert_cmpint (write (r->fds[1], "x", 1), ==, 1);
}

static void
test_abandoned (void)
{
  struct reader hung, awaited, next;

  begin (&hung, always);
  begin (&awaited, NULL);
  uring_wait ();
  g_assert_true (uring_has_timed_calls ());
  answer (&awaited);
  while (uring_has_timed_calls ())
    uring_wait ();
  g_assert_cmpint (awaited.result, ==, 1);
  g_assert_cmpint (__atomic_load_n (&hung.result, __ATOMIC_SEQ_CST), ==, 0);

  begin (&next, NULL);
  answer (&next);
  while (next.result == 0)
    uring_wait ();
  g_assert_cmpint (next.result, ==, 1);

  answer (&hung);
  for (unsigned int ms = 0; __atomic_load_n (&hung.result, __ATOMIC_SEQ_CST) != 1; ms++) {
    g_assert_cmpuint (ms, <, WAIT_SECONDS * 1000);
    g_usleep (1000);
  }
  uring_quiesce ();
}

int
main (int argc, char *argv[])
{
  test_init (&argc, &argv);
  if (uring_probe () == 0)
    g_test_add_func ("/uring/abandoned", test_abandoned);
  return g_test_run ();
}
