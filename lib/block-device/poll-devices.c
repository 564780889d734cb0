/* dmio
 * Copyright the dmio authors
 * SPDX-License-Identifier: BSD-3-Clause
 */

#include <config.h>

#include <semaphore.h>

#include "base/clock.h"
#include "block-device/poll-devices.h"

/* False if poll fails, or UNTIL comes first. */
static bool
await_events (struct bdev_attendance *a, uint64_t until)
{
  if (until == UINT64_MAX)
    return poll (a->fds, 2 * a->n, -1) > 0;

  const uint64_t now = clock_now ();

  return now < until && poll (a->fds, 2 * a->n, (int)((until - now) / (NSEC_PER_SEC / 1000))) > 0;
}

/* A device that is called without an event leaves the rest to its own thread. */
void
bdev_attend (struct bdev_attendance *a, uint64_t until)
{
  while (a->n > 0) {
    const bool has_failed = !await_events (a, until);

    for (size_t i = a->n; i-- > 0;) {
      struct pollfd *fds = &a->fds[2 * i];

      if ((!has_failed && (fds[0].revents | fds[1].revents) == 0) ||
          a->bdevs[i]->ops->attend (a->bdevs[i], fds))
        continue;
      a->bdevs[i] = a->bdevs[--a->n];
      fds[0] = a->fds[2 * a->n];
      fds[1] = a->fds[2 * a->n + 1];
    }
  }
}

struct waited {
  struct bdev_io io;
  sem_t ended;
  int error;
};

static void
waited_done (struct bdev_io *io, int error)
{
  struct waited *w = (struct waited *)io;

  w->error = error;
  sem_post (&w->ended);
}

int
bdev_start_and_wait (const struct bdev_io *io, void (*start) (struct bdev_io *io))
{
  struct waited w = { .io = *io };

  w.io.done = waited_done;
  sem_init (&w.ended, 0, 0);
  start (&w.io);
  while (sem_wait (&w.ended) == -1)
    continue; /* a signal came */
  sem_destroy (&w.ended);
  return w.error;
}
