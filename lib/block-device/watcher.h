/* dmio
 * Copyright the dmio authors
 * SPDX-License-Identifier: BSD-3-Clause
 */

/* One thread of the process that polls for all who seldom have anything to do, so that they need no
 * thread of their own meanwhile.  It waits for no lock of theirs.
 */

#ifndef DMIO_WATCHER_H
#define DMIO_WATCHER_H

#include <poll.h>
#include <pthread.h>
#include <stdint.h>

#include <glib.h>

struct watcher;

/* What to wait for.  Its user must not touch it from watcher_add until watcher_remove or ready. */
struct watch {
  struct pollfd *fds;
  unsigned int n;
  uint64_t until;        /* clock_now; UINT64_MAX: no limit */
  pthread_mutex_t *lock; /* is held for ready, watcher_add and watcher_remove */
  /* Called once, when one of fds has revents or the time has come.  It must not block. */
  void (*ready) (void *context);
  void *context;

  /* The watcher's; all zero at first. */
  GList link; /* data is NULL while it is not added */
  bool is_due;
  unsigned int place; /* of fds in the poll that is under way; or 0 */
};

/* The thread runs from the first watcher_get to the last watcher_put, which waits for its end.  The
 * first returns NULL with errno set if it cannot be started.  The second ignores NULL.
 */
extern struct watcher *watcher_get (void);
extern void watcher_put (struct watcher *w);

extern void watcher_add (struct watcher *w, struct watch *watch);
/* Does nothing if WATCH is not added. */
extern void watcher_remove (struct watcher *w, struct watch *watch);

#endif /* DMIO_WATCHER_H */
