/* dmio
 * Copyright the dmio authors
 * SPDX-License-Identifier: BSD-3-Clause
 */

/* What the timeout layer asks of the kernel, apart from the operations of a device. */

#include <config.h>

#include <sched.h>
#include <signal.h>

#include "block-device/file/file-bdev.h"
#include "block-device/file/ring.h"
#include "../descriptors.h"

WRAP (gettid);
WRAP (tgkill);
WRAP (syscall);
extern typeof (clone) __wrap___clone;

/*----------------------------------------------------------------------
 * Threads and processes
 */

pid_t
__wrap_gettid (void)
{
  return getpid () + (pid_t)sim_fiber_number ();
}

/* The closer asks whether a thread in a call has survived a fork, and no process forks here. */
int
__wrap_tgkill (pid_t process, pid_t thread, int signal)
{
  g_assert (signal == 0);
  return 0;
}

/* The closer gets no process: one that is killed ends at once here, even if its calls hang. */
int
__wrap___clone (int (*run) (void *), void *stack, int flags, void *arg, ...)
{
  errno = EAGAIN;
  return -1;
}

/*----------------------------------------------------------------------
 * No file is in memory, and nobody truncates one that is open
 */

bool
fd_is_local (int fd)
{
  return sim_is_local (sim_fd (fd)->node.drive);
}

bool
fd_has_local_cache (int fd)
{
  return fd_is_local (fd);
}

bool
fd_is_in_memory (int fd)
{
  return false;
}

int
file_check_after_read (struct file_bdev *f)
{
  return 0;
}

/*----------------------------------------------------------------------
 * There is neither cachestat nor io_uring
 */

long
__wrap_syscall (long number, ...)
{
  errno = ENOSYS;
  return -1;
}

bool
uring_prepare (void)
{
  return false;
}

unsigned int
uring_room (void)
{
  return 0;
}

bool
uring_has_timed_calls (void)
{
  return false;
}

void
uring_submit (void)
{
}

void
uring_quiesce (void)
{
}

void
uring_add (struct uring_call *call, const struct io_uring_sqe *sqe)
{
  g_assert_not_reached ();
}

void
uring_wait (void)
{
  g_assert_not_reached ();
}

void
ring_add (struct ring_batch *batch, struct ring_transfer *transfer, struct bdev_io *io)
{
  g_assert_not_reached ();
}

bool
ring_begin (struct ring_batch *batch, bool submit)
{
  g_assert_not_reached ();
}

void
ring_end (struct ring_batch *batch)
{
  g_assert_not_reached ();
}
