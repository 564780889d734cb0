/* dmio
 * Copyright the dmio authors
 * SPDX-License-Identifier: BSD-3-Clause
 */

/* The closer starts when a call blocks, without any watchdog, and nothing of it is left when the
 * calls have ended (P2).  names/test-hung-kill.sh shows what it does.
 */

#include <config.h>

#include <semaphore.h>
#include <sys/wait.h>

#include "base/clock.h"
#include "base/io-thread.h"
#include "block-device/file/timeout/timeout.h"
#include "test-files.h"

#define AWAIT(condition)                                                                           \
  for (const uint64_t end = clock_now () + WAIT_SECONDS * NSEC_PER_SEC; !(condition);              \
       g_usleep (1000))                                                                            \
  g_assert_cmpuint (clock_now (), <, end)

static sem_t may_return;

static bool
has_child (void)
{
  siginfo_t info;

  return waitid (P_ALL, 0, &info, WEXITED | WNOHANG | WNOWAIT | __WALL) == 0;
}

static unsigned int
count_threads (void)
{
  g_autoptr (GDir) tasks = g_dir_open ("/proc/self/task", 0, NULL);
  unsigned int n = 0;

  while (g_dir_read_name (tasks) != NULL)
    n++;
  return n;
}

static void
block (void *unused)
{
  semaphore_wait (&may_return, UINT64_MAX);
}

static void *
call_device (void *bdev)
{
  timeout_use_device (bdev, &(struct timeout_task){ block, &(char){ 0 }, .size = 1 });
  return NULL;
}

/* ThreadSanitizer starts a thread of its own with the first other one. */
static void *
count_others (void *n)
{
  *(unsigned int *)n = count_threads () - 1;
  return NULL;
}

static void
test_starts_and_ends (struct files *f, gconstpointer unused)
{
  unsigned int threads;

  g_thread_join (g_thread_new ("count", count_others, &threads));
  timeout_let_go_at_death ();

  struct block_device *bdev = dm_bdev_open (f->path[0], 0, NULL);

  g_assert_nonnull (bdev);
  timeout_attach (bdev, 0);
  for (unsigned int i = 0; i < 2 && bdev_is_guarded (bdev); i++) {
    GThread *caller = g_thread_new ("call", call_device, bdev);

    AWAIT (has_child ());
    sem_post (&may_return);
    g_thread_join (caller);
    bdev->ops->quiesce (bdev);
    AWAIT (count_threads () <= threads);
    g_assert_false (has_child ());
  }
  if (!bdev_is_guarded (bdev))
    g_test_skip ("a file in memory has no timeout layer");
  dm_bdev_close (bdev);
}

int
main (int argc, char *argv[])
{
  test_init (&argc, &argv);
  sem_init (&may_return, 0, 0);
  g_test_add ("/closer/starts-and-ends", struct files, NULL, set_up, test_starts_and_ends,
              tear_down);
  return g_test_run ();
}
