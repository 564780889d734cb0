/* dmio
 * Copyright the dmio authors
 * SPDX-License-Identifier: BSD-3-Clause
 */

#include <config.h>

#include <sys/inotify.h>
#include <unistd.h>

#include "backup/target/target-private.h"
#include "base/clock.h"
#include "block-device/file/open-file.h"

static uint64_t
mtime_of (const struct watch *w)
{
  struct stat st;

  return w->file != -1 && fstat (w->file, &st) == 0 ? clock_nsec (st.st_mtim) : 0;
}

void
watch_resume (struct watch *w)
{
  w->mtime = mtime_of (w);
}

void
watch_end (const struct watch *w)
{
  if (w->events != -1)
    close (w->events);
}

void
watch_image (struct watch *w, struct task *task, const struct block_device *bdev, bool has_mtime)
{
  watch_end (w);
  *w = (struct watch){ .file = -1, .events = -1 };
  if (bdev->file == NULL)
    return;
  w->file = has_mtime ? bdev->file->fd : -1;
  w->events = inotify_init1 (IN_NONBLOCK | IN_CLOEXEC);
  w->has_sign =
    w->events == -1 || inotify_add_watch (w->events, bdev->name, IN_OPEN | IN_CLOSE) == -1;
  if (w->has_sign)
    task->report ("%s: cannot be watched for other writers (%m), so all of it is read back; "
                  "raise fs.inotify.max_user_instances and max_user_watches",
                  bdev->name);
  watch_resume (w);
}

bool
watch_poll (struct watch *w)
{
  struct inotify_event event; /* that of a file has no name */

  while (w->events != -1 && read (w->events, &event, sizeof event) == sizeof event) {
    if (event.mask & IN_OPEN)
      w->openers++;
    if (event.mask & IN_CLOSE && w->openers > 0)
      w->openers--;
    w->has_sign |= (event.mask & (IN_CLOSE_WRITE | IN_Q_OVERFLOW)) != 0;
  }
  w->has_sign |= mtime_of (w) != w->mtime;
  return w->has_sign || w->openers > 0;
}
