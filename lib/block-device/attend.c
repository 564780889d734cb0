/* dmio
 * Copyright the dmio authors
 * SPDX-License-Identifier: BSD-3-Clause
 */

#include <config.h>

#include "block-device/attend.h"

/* If poll fails, each device is called without an event, and leaves the rest to its own thread. */
void
bdev_attend (struct bdev_attendance *a)
{
  while (a->n > 0) {
    const bool has_failed = poll (a->fds, 2 * a->n, -1) == -1;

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
