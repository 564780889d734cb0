/* dmio
 * Copyright the dmio authors
 * SPDX-License-Identifier: BSD-3-Clause
 */

/* Each probe has a thread that is joined if it ends in time, so that the process can fork. */

#include <config.h>

#include <fcntl.h>
#include <linux/loop.h>
#include <sys/ioctl.h>
#include <sys/stat.h>
#include <unistd.h>

#include <glib.h>

#include "base/clock.h"
#include "base/worker.h"
#include "block-device/file/loop-probe.h"

#define PATIENCE_NSEC (2 * NSEC_PER_SEC)

struct probe {
  char *device, *file;
  pid_t process; /* a child has not its thread */
  pthread_t thread;
  bool has_ended; /* atomic */
};

static pthread_mutex_t lock = PTHREAD_MUTEX_INITIALIZER; /* owns overdue; a leaf */
static GSList *overdue;

static void *
ask (void *probe)
{
  struct probe *p = probe;
  const int fd = open (p->device, O_RDONLY | O_NONBLOCK | O_CLOEXEC);
  struct loop_info64 info;
  struct stat st;

  if (fd == -1)
    stat (p->file, &st);
  else {
    ioctl (fd, LOOP_GET_STATUS64, &info);
    close (fd);
  }
  __atomic_store_n (&p->has_ended, true, __ATOMIC_RELEASE);
  return NULL;
}

static void
free_probe (struct probe *p)
{
  g_free (p->device);
  g_free (p->file);
  g_free (p);
}

static bool
is_overdue (const char *device)
{
  bool found = false;

  pthread_mutex_lock (&lock);
  for (GSList *l = overdue, *next; l != NULL; l = next) {
    struct probe *p = l->data;

    next = l->next;
    if (p->process == getpid () && !__atomic_load_n (&p->has_ended, __ATOMIC_ACQUIRE))
      found = found || strcmp (p->device, device) == 0;
    else {
      overdue = g_slist_delete_link (overdue, l);
      free_probe (p);
    }
  }
  pthread_mutex_unlock (&lock);
  return found;
}

bool
loop_probe_hangs (const char *device, const char *file)
{
  if (is_overdue (device))
    return true;
  const struct timespec until = clock_timespec (clock_date () + PATIENCE_NSEC);
  struct probe *p = g_new (struct probe, 1);

  *p = (struct probe){ g_strdup (device), g_strdup (file), .process = getpid () };
  if (create_thread (&p->thread, ask, p) != 0 ||
      pthread_timedjoin_np (p->thread, NULL, &until) == 0) {
    free_probe (p);
    return false;
  }
  pthread_detach (p->thread);
  pthread_mutex_lock (&lock);
  overdue = g_slist_prepend (overdue, p);
  pthread_mutex_unlock (&lock);
  return true;
}
