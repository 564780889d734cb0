/* dmio
 * Copyright the dmio authors
 * SPDX-License-Identifier: BSD-3-Clause
 */

/* See descriptors.h.  Numbers begin far above those of the simulator's own process. */

#include <config.h>

#include <errno.h>
#include <fcntl.h>
#include <poll.h>
#include <string.h>
#include <sys/eventfd.h>
#include <unistd.h>

#include "descriptors.h"
#include "network.h"

#define FIRST_FD 10000
#define MAX_FDS 1024

WRAP (close);
WRAP (fcntl);
WRAP (eventfd);
WRAP (eventfd_read);
WRAP (eventfd_write);
WRAP (poll);
extern int __wrap___poll_chk (struct pollfd *fds, nfds_t n, int timeout, size_t room);

static struct descriptor {
  struct sim_description *description; /* NULL: it is free */
  struct sim_process *process;
} descriptors[MAX_FDS];
static int num_descriptors;

void
sim_descriptors_reset (void)
{
  num_descriptors = 0;
}

int
sim_fd_new (struct sim_description *description)
{
  int i = 0;

  while (i < num_descriptors && descriptors[i].description != NULL)
    i++;
  if (i == MAX_FDS)
    sim_fail ("more than %d descriptors are open", MAX_FDS);
  num_descriptors = MAX (num_descriptors, i + 1);
  descriptors[i] = (struct descriptor){ description, sim_process () };
  description->users++;
  return FIRST_FD + i;
}

int
sim_fd_open (struct sim_node node)
{
  struct sim_description *d = g_new0 (struct sim_description, 1);

  d->node = node;
  d->attachment = node.drive != NULL ? node.drive->attachment : 0;
  return sim_fd_new (d);
}

struct sim_description *
sim_fd (int fd)
{
  const int i = fd - FIRST_FD;

  if (i < 0 || i >= num_descriptors || descriptors[i].description == NULL ||
      descriptors[i].process != sim_process ())
    sim_fail ("descriptor %d is not open", fd);
  return descriptors[i].description;
}

int
sim_fd_error (int fd, unsigned int kind)
{
  const struct sim_description *d = sim_fd (fd);

  if (d->attachment != d->node.drive->attachment)
    return EIO;
  return d->node.medium != NULL ? sim_fault_error (d->node.medium, kind) : 0;
}

int
sim_result (int error)
{
  if (error != 0)
    errno = error;
  return error != 0 ? -1 : 0;
}

static void
close_descriptor (struct descriptor *fd)
{
  struct sim_description *d = g_steal_pointer (&fd->description);

  if (--d->users > 0)
    return;
  if (d->is_unnamed)
    medium_resize (d->node.medium, 0);
  if (d->connection != NULL)
    connection_close (d->connection);
  else
    g_free (d);
}

void
sim_kill (struct sim_process *process)
{
  sim_end_fibers (process);
  for (struct descriptor *fd = descriptors; fd < descriptors + num_descriptors; fd++)
    if (fd->description != NULL && fd->process == process)
      close_descriptor (fd);
  network_note_end (process);
}

int
__wrap_close (int fd)
{
  if (sim_self () == NULL)
    return __real_close (fd);
  sim_fd (fd);
  close_descriptor (&descriptors[fd - FIRST_FD]);
  return 0;
}

int
__wrap_fcntl (int fd, int command, ...)
{
  if (sim_self () == NULL)
    return 0; /* a profiler locks its files */
  if (command == F_OFD_GETLK)
    return sim_result (ENOLCK); /* only dmioctl pins restore points */
  g_assert (command == F_DUPFD_CLOEXEC);
  return sim_fd_new (sim_fd (fd));
}

/*----------------------------------------------------------------------
 * Waiting
 */

void
sim_fd_wake (const struct sim_description *d)
{
  for (size_t i = 0; i < G_N_ELEMENTS (d->pollers); i++)
    if (d->pollers[i] != NULL)
      sim_wake ((char *)d->pollers[i] + 1, true);
}

int
__wrap_eventfd (unsigned int count, int flags)
{
  return sim_fd_open ((struct sim_node){ .type = NODE_NONE });
}

int
__wrap_eventfd_read (int fd, eventfd_t *value)
{
  *value = sim_fd (fd)->events;
  sim_fd (fd)->events = 0;
  errno = EAGAIN;
  return *value != 0 ? 0 : -1;
}

int
__wrap_eventfd_write (int fd, eventfd_t value)
{
  sim_fd (fd)->events += value;
  sim_fd_wake (sim_fd (fd));
  return 0;
}

/* Another thread may have closed it. */
static short
look (const struct pollfd *fd)
{
  const struct descriptor *open = fd->fd >= FIRST_FD ? &descriptors[fd->fd - FIRST_FD] : NULL;

  if (open == NULL || open->description == NULL || open->process != sim_process ())
    return open != NULL ? POLLNVAL : 0;

  struct sim_description *d = open->description;

  if (d->pollers[0] != sim_self ()) {
    d->pollers[1] = d->pollers[0];
    d->pollers[0] = sim_self ();
  }
  if (d->connection != NULL)
    return (short)(connection_events (d->connection) & fd->events);
  return d->events != 0 ? POLLIN : 0;
}

int
__wrap_poll (struct pollfd *fds, nfds_t n, int timeout)
{
  const uint64_t until = timeout < 0 ? SIM_NEVER : sim_now + timeout * MSEC;
  bool is_over = timeout == 0;

  for (;;) {
    int ready = 0;

    for (nfds_t i = 0; i < n; i++)
      ready += (fds[i].revents = look (&fds[i])) != 0;
    if (ready > 0 || is_over)
      return ready;
    is_over = !sim_block ((char *)sim_self () + 1, until, "poll");
  }
}

/* What poll becomes with _FORTIFY_SOURCE. */
int
__wrap___poll_chk (struct pollfd *fds, nfds_t n, int timeout, size_t room)
{
  return __wrap_poll (fds, n, timeout);
}
