/* dmio
 * Copyright the dmio authors
 * SPDX-License-Identifier: BSD-3-Clause
 */

/* Locks: users_lock owns current and the number of users.  A watcher's lock owns the fields below
 * it and the watches that are added.  Both are leaves: the thread only tries the lock of a watch.
 *
 * The thread polls copies of the descriptors, so a watch can be removed and freed at any time.
 */

#include <config.h>

#include <errno.h>
#include <sys/eventfd.h>
#include <unistd.h>

#include "base/clock.h"
#include "base/io-thread.h"
#include "block-device/watcher.h"

#define NSEC_PER_MSEC (NSEC_PER_SEC / 1000)

/* How soon the lock of a watch is tried again. */
#define RETRY_NSEC NSEC_PER_MSEC

struct watcher {
  pid_t pid; /* the child of a fork does not have the thread */
  unsigned int users;
  pthread_t thread;
  int wake_fd;
  struct pollfd *fds; /* the thread's; the first is wake_fd */
  unsigned int room;

  pthread_mutex_t lock;
  GQueue watches;
  bool is_polling, stop;
};

static pthread_mutex_t users_lock = PTHREAD_MUTEX_INITIALIZER;
static struct watcher *current;

static void
make_room (struct watcher *w)
{
  unsigned int needed = 1;

  for (const GList *l = w->watches.head; l != NULL; l = l->next)
    needed += ((const struct watch *)l->data)->n;
  if (needed <= w->room)
    return;
  g_free (w->fds);
  w->room = 2 * needed;
  w->fds = g_new (struct pollfd, w->room);
}

/* Fills in w->fds.  Returns their number, and the timeout for poll. */
static unsigned int
gather (struct watcher *w, int *timeout)
{
  const uint64_t now = clock_now ();
  uint64_t until = UINT64_MAX;
  unsigned int n = 0;

  make_room (w);
  w->fds[n++] = (struct pollfd){ .fd = w->wake_fd, .events = POLLIN };
  for (const GList *l = w->watches.head; l != NULL; l = l->next) {
    struct watch *watch = l->data;

    until = MIN (until, watch->is_due ? now + RETRY_NSEC : MAX (watch->until, now));
    watch->place = watch->is_due ? 0 : n;
    for (unsigned int i = 0; i < watch->n && !watch->is_due; i++)
      w->fds[n++] = watch->fds[i];
  }
  *timeout = until == UINT64_MAX ?
               -1 :
               (int)MIN ((until - now + NSEC_PER_MSEC - 1) / NSEC_PER_MSEC, G_MAXINT);
  return n;
}

static void
scatter (const struct watcher *w)
{
  const uint64_t now = clock_now ();

  for (const GList *l = w->watches.head; l != NULL; l = l->next) {
    struct watch *watch = l->data;

    if (watch->place == 0)
      continue;
    watch->is_due = watch->until <= now;
    for (unsigned int i = 0; i < watch->n; i++) {
      watch->fds[i].revents = w->fds[watch->place + i].revents;
      watch->is_due |= watch->fds[i].revents != 0;
    }
  }
}

static void
poll_all (struct watcher *w)
{
  int timeout;
  const unsigned int n = gather (w, &timeout);
  eventfd_t count;

  w->is_polling = true;
  pthread_mutex_unlock (&w->lock);
  if (poll (w->fds, n, timeout) > 0 && w->fds[0].revents != 0)
    eventfd_read (w->wake_fd, &count);
  pthread_mutex_lock (&w->lock);
  w->is_polling = false;
  scatter (w);
}

static void
unlink_watch (struct watcher *w, struct watch *watch)
{
  g_queue_unlink (&w->watches, &watch->link);
  watch->link.data = NULL;
}

/* Removes a watch that is due, and returns it with its lock held; or NULL. */
static struct watch *
take_due (struct watcher *w)
{
  for (const GList *l = w->watches.head; l != NULL; l = l->next) {
    struct watch *watch = l->data;

    if (watch->is_due && pthread_mutex_trylock (watch->lock) == 0) {
      unlink_watch (w, watch);
      return watch;
    }
  }
  return NULL;
}

static void *
watcher_thread (void *watcher)
{
  struct watcher *w = watcher;

  pthread_mutex_lock (&w->lock);
  while (!w->stop) {
    const struct watch *watch = take_due (w);

    if (watch == NULL) {
      poll_all (w);
      continue;
    }
    pthread_mutex_unlock (&w->lock);
    watch->ready (watch->context);
    pthread_mutex_unlock (watch->lock);
    pthread_mutex_lock (&w->lock);
  }
  pthread_mutex_unlock (&w->lock);
  return NULL;
}

static void
wake_from_poll (struct watcher *w)
{
  if (w->is_polling)
    eventfd_write (w->wake_fd, 1);
  w->is_polling = false;
}

void
watcher_add (struct watcher *w, struct watch *watch)
{
  for (unsigned int i = 0; i < watch->n; i++)
    watch->fds[i].revents = 0;
  pthread_mutex_lock (&w->lock);
  watch->is_due = false;
  watch->place = 0;
  watch->link.data = watch;
  g_queue_push_tail_link (&w->watches, &watch->link);
  wake_from_poll (w);
  pthread_mutex_unlock (&w->lock);
}

/* A poll would keep the sockets open after they are closed. */
void
watcher_remove (struct watcher *w, struct watch *watch)
{
  pthread_mutex_lock (&w->lock);
  if (watch->link.data != NULL) {
    unlink_watch (w, watch);
    wake_from_poll (w);
  }
  pthread_mutex_unlock (&w->lock);
}

static void
free_watcher (struct watcher *w)
{
  close (w->wake_fd);
  pthread_mutex_destroy (&w->lock);
  g_free (w->fds);
  g_free (w);
}

static struct watcher *
start_watcher (void)
{
  const int wake_fd = eventfd (0, EFD_CLOEXEC | EFD_NONBLOCK);

  if (wake_fd == -1)
    return NULL;
  struct watcher *w = g_new (struct watcher, 1);

  *w = (struct watcher){ .pid = getpid (), .wake_fd = wake_fd };
  pthread_mutex_init (&w->lock, NULL);
  const int err = create_thread (&w->thread, watcher_thread, w);
  if (err == 0)
    return w;
  free_watcher (w);
  errno = err;
  return NULL;
}

struct watcher *
watcher_get (void)
{
  pthread_mutex_lock (&users_lock);
  if (current == NULL || current->pid != getpid ())
    current = start_watcher ();
  struct watcher *w = current;
  if (w != NULL)
    w->users++;
  pthread_mutex_unlock (&users_lock);
  return w;
}

void
watcher_put (struct watcher *w)
{
  if (w == NULL)
    return;
  pthread_mutex_lock (&users_lock);
  const bool is_last = --w->users == 0;
  if (is_last && current == w)
    current = NULL;
  pthread_mutex_unlock (&users_lock);
  if (!is_last)
    return;
  pthread_mutex_lock (&w->lock);
  w->stop = true;
  wake_from_poll (w);
  pthread_mutex_unlock (&w->lock);
  pthread_join (w->thread, NULL);
  free_watcher (w);
}
