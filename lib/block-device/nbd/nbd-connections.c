/* dmio
 * Copyright the dmio authors
 * SPDX-License-Identifier: BSD-3-Clause
 */

/* Established connections to an NBD server: polling and closing them.  No locks: the caller
 * serialises the use of a handle.
 */

#include <config.h>

#include <sys/socket.h>
#include <unistd.h>

#include <glib.h>
#include <libnbd.h>

#include "base/clock.h"
#include "block-device/nbd/nbd-connections.h"

short
nbdev_poll_events (struct nbd_handle *nbd)
{
  unsigned int direction = nbd_aio_get_direction (nbd);

  return (direction & LIBNBD_AIO_DIRECTION_READ ? POLLIN : 0) |
    (direction & LIBNBD_AIO_DIRECTION_WRITE ? POLLOUT : 0);
}

bool
nbdev_has_failed (struct nbd_handle *nbd)
{
  return nbd_aio_is_dead (nbd) || nbd_aio_is_closed (nbd);
}

/* Only one notification for each poll, since libnbd may want another event after
 * it.  POLLHUP and POLLERR count as the event that libnbd waits for: its read or
 * write then finds the error.
 */
bool
nbdev_notify (struct nbd_handle *nbd, const struct pollfd *fd)
{
  const short error = POLLHUP | POLLERR;
  int r = 0;

  if (fd->events & POLLIN && fd->revents & (POLLIN | error))
    r = nbd_aio_notify_read (nbd);
  else if (fd->events & POLLOUT && fd->revents & (POLLOUT | error))
    r = nbd_aio_notify_write (nbd);
  return r == 0 && !nbdev_has_failed (nbd);
}

int
nbdev_poll_timeout (uint64_t until)
{
  uint64_t now = clock_now ();
  uint64_t msec = until > now ? (until - now + 999999) / 1000000 : 0;

  return MIN (msec, 60000);
}

bool
nbdev_same_export (const struct nbdev_export *a, const struct nbdev_export *b)
{
  return a->size == b->size && a->block_size == b->block_size &&
    a->can.max_transfer == b->can.max_transfer && a->read_only == b->read_only &&
    a->can.flush == b->can.flush && a->can.fua == b->can.fua &&
    a->can.zero == b->can.zero && a->can.fast_zero == b->can.fast_zero &&
    a->can.cache == b->can.cache &&
    a->can.block_status == b->can.block_status && a->can.batch_writes == b->can.batch_writes &&
    a->can.multi_conn == b->can.multi_conn && a->is_leg_server == b->is_leg_server &&
    replica_equal (&a->report.replica, &b->report.replica);
}

static void
forget_last (struct nbdev_connections *connections)
{
  const unsigned int i = --connections->n;

  nbd_close (connections->nbd[i]);
  if (connections->fds[i] != -1)
    close (connections->fds[i]);
}

void
nbdev_connections_forget (struct nbdev_connections *connections)
{
  while (connections->n > 0)
    forget_last (connections);
}

void
nbdev_set_reset (int fd)
{
  const struct linger reset = { .l_onoff = 1, .l_linger = 0 };

  setsockopt (fd, SOL_SOCKET, SO_LINGER, &reset, sizeof reset);
}

void
nbdev_connections_abort (struct nbdev_connections *connections)
{
  unsigned int i;

  for (i = 0; i < connections->n; i++)
    nbdev_set_reset (connections->fds[i]);
  nbdev_connections_forget (connections);
}

void
nbdev_connections_close_last (struct nbdev_connections *connections)
{
  nbd_aio_disconnect (connections->nbd[connections->n - 1], 0);
  forget_last (connections);
}

void
nbdev_connections_close (struct nbdev_connections *connections)
{
  while (connections->n > 0)
    nbdev_connections_close_last (connections);
}
