/* dmio
 * Copyright the dmio authors
 * SPDX-License-Identifier: BSD-3-Clause
 */

/* bdev_look for regular files: their times, and whether inotify has seen them opened or closed.
 * Writes are not watched, since inotify would report our own, too, and slow them down.
 *
 * A user has few instances of inotify, so all files of the process share one.  lock owns it, the
 * list and each struct file_watch; it is a leaf, and is not held over I/O.
 */

#include <config.h>

#include <sys/inotify.h>

#include <glib.h>

#include "base/clock.h"
#include "block-device/file/file-bdev.h"

static pthread_mutex_t lock = PTHREAD_MUTEX_INITIALIZER;
static int instance = -1;
static GSList *watches;

/* Equal events that follow each other are merged, so the count of openers is an estimate. */
static void
take_event (struct file_watch *w, uint32_t mask)
{
  if (mask & IN_OPEN && w->openers++ == 0 && !w->closed)
    w->opened = true;
  if (mask & IN_CLOSE && w->openers > 0)
    w->openers--;
  if (mask & (IN_CLOSE_WRITE | IN_Q_OVERFLOW))
    w->closed = true;
}

static void
read_events (void)
{
  /* An event of a file has no name. */
  char buffer[64 * sizeof (struct inotify_event)];
  struct inotify_event event;
  ssize_t n;

  do {
    /* NOLINTNEXTLINE(clang-analyzer-unix.BlockInCriticalSection): it is IN_NONBLOCK */
    n = instance != -1 ? read (instance, buffer, sizeof buffer) : 0;
    for (ssize_t at = 0; at < n; at += sizeof event + event.len) {
      memcpy (&event, buffer + at, sizeof event);
      for (const GSList *l = watches; l != NULL; l = l->next)
        if (event.wd == -1 || event.wd == ((struct file_watch *)l->data)->wd)
          take_event (l->data, event.mask);
    }
  } while (n == sizeof buffer);
}

/* Returns the inotify instance, which stays open while F is on the list. */
static int
enlist (struct file_bdev *f)
{
  pthread_mutex_lock (&lock);
  if (instance == -1)
    instance = inotify_init1 (IN_NONBLOCK | IN_CLOEXEC);
  f->watch = (struct file_watch){ .begun = true, .wd = -1 };
  watches = g_slist_prepend (watches, &f->watch);
  const int fd = instance;
  pthread_mutex_unlock (&lock);
  return fd;
}

/* With f->choice, so that the descriptor stays that of one file. */
static void
begin_watch (struct file_bdev *f)
{
  g_autofree char *link = g_strdup_printf ("/proc/self/fd/%d", f->fd);
  const bool is_local = fd_is_local (f->fd);
  const int fd = enlist (f);
  int wd = inotify_add_watch (fd, link, IN_OPEN | IN_CLOSE);

  if (wd == -1 && fd != -1 && errno == ENOENT)
    wd = inotify_add_watch (fd, f->path, IN_OPEN | IN_CLOSE);
  if (wd == -1)
    g_message ("%s: inotify cannot watch it, so a change by another program is missed while the "
               "volume is being written; see fs.inotify.max_user_instances in inotify(7)",
               f->common.name);
  pthread_mutex_lock (&lock);
  f->watch.wd = wd;
  f->watch.is_local = is_local;
  pthread_mutex_unlock (&lock);
}

void
file_end_watch (struct file_bdev *f)
{
  int unused = -1;

  pthread_mutex_lock (&lock);
  if (f->watch.begun) {
    watches = g_slist_remove (watches, &f->watch);
    if (f->watch.wd != -1)
      inotify_rm_watch (instance, f->watch.wd);
    if (watches == NULL) {
      unused = instance;
      instance = -1;
    }
  }
  f->watch = (struct file_watch){ .wd = -1 };
  pthread_mutex_unlock (&lock);
  if (unused != -1)
    close (unused);
}

/* False if the file is not watched yet. */
static bool
take_events (struct file_bdev *f, struct bdev_look *look)
{
  struct file_watch *w = &f->watch;

  pthread_mutex_lock (&lock);
  read_events ();
  const bool begun = w->begun;
  *look = (struct bdev_look){
    .is_local = w->is_local, .is_watched = w->wd != -1, .opened = w->opened, .closed = w->closed
  };
  w->opened = w->closed = false;
  pthread_mutex_unlock (&lock);
  return begun;
}

static bool
is_alone (const struct file_bdev *f)
{
  return f->file != NULL && __atomic_load_n (&f->file->users, __ATOMIC_RELAXED) == 1;
}

/* The events come first: what a program wrote before it closed the file is in the times then. */
bool
file_look (struct block_device *bdev, struct bdev_look *look)
{
  struct file_bdev *f = (struct file_bdev *)bdev;
  struct stat st;

  if (!is_alone (f))
    return false;
  if (!take_events (f, look)) {
    /* Tests set this when they imitate silent corruption by writing to the file. */
    if (g_getenv ("DMIO_IGNORE_EDITS") != NULL)
      return false;
    pthread_mutex_lock (&f->choice);
    if (!bdev_is_released (bdev))
      begin_watch (f);
    pthread_mutex_unlock (&f->choice);
    take_events (f, look);
  }
  if (!file_status (f, &st))
    return false;
  look->size = st.st_size;
  look->atime = clock_nsec (st.st_atim);
  look->mtime = clock_nsec (st.st_mtim);
  look->ctime = clock_nsec (st.st_ctim);
  return true;
}
