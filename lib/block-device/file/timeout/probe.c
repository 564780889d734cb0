/* dmio
 * Copyright the dmio authors
 * SPDX-License-Identifier: BSD-3-Clause
 */

/* Each probe has a thread that is joined if it ends in time, so that the process can fork. */

#include <config.h>

#include <fcntl.h>
#include <linux/loop.h>
#include <stdlib.h>
#include <sys/ioctl.h>
#include <sys/stat.h>
#include <sys/statfs.h>
#include <unistd.h>

#include <glib.h>

#include "base/clock.h"
#include "base/io-thread.h"
#include "base/path.h"
#include "block-device/file/timeout/closer.h"
#include "block-device/file/timeout/probe.h"

#define LOOP_NSEC (2 * NSEC_PER_SEC)
/* A path that has answered is not probed again for so long. */
#define FRESH_NSEC (NSEC_PER_SEC / 2)
#define POLL_USEC 10000
#define BLOCK 4096

struct settings {
  _Alignas (8) unsigned int seconds; /* 0: no path is probed */
  bool will_write;
};

struct probe {
  void (*ask) (const struct probe *p);
  char *path, *file;
  bool will_write;
  pid_t process; /* that has the thread; a forked child does not */
  uint64_t since;
  uint64_t ended_at; /* atomic; or 0 */
  sem_t ended;
  bool is_awaited; /* by the thread that has started it, so it must not be freed */
};

static pthread_mutex_t lock = PTHREAD_MUTEX_INITIALIZER; /* owns probes; a leaf */
static GSList *probes;
static struct settings last_settings; /* atomic; for threads that have none of their own */
static __thread struct settings own_settings;
static __thread unsigned int hangs;

/*----------------------------------------------------------------------
 * What a probe does.  It only matters that these calls return, not what they return.
 */

static bool
read_medium (const char *path)
{
  const int flags = O_RDONLY | O_DIRECT | O_NONBLOCK | O_CLOEXEC;
  _Alignas (BLOCK) char block[BLOCK];
  const int quiet = open (path, flags | O_NOATIME); /* only its owner may */
  const int fd = quiet != -1 ? quiet : open (path, flags);
  const bool ok = fd != -1 && read (fd, block, sizeof block) >= 0;

  if (fd != -1)
    close (fd);
  return ok;
}

/* Removing a directory that does not exist changes nothing, but waits while the file system is
 * frozen.
 */
static void
await_thaw (const char *path)
{
  g_autofree char *real = realpath (path, NULL);
  g_autofree char *directory = g_path_get_dirname (real != NULL ? real : path);
  g_autofree char *nothing = g_build_filename (directory, ".dmio-probe", NULL);

  rmdir (nothing);
}

/* No cache answers statfs.  The log copy is read, as it never begins with a hole; a leg may. */
static void
ask_path (const struct probe *p)
{
  g_autofree char *log = g_strconcat (p->path, SIDECAR_LOG, NULL);
  struct statfs fs;
  struct stat st;

  statfs (p->path, &fs);
  if (stat (p->path, &st) == 0 && S_ISBLK (st.st_mode)) {
    read_medium (p->path);
    return;
  }
  if (stat (log, &st) == 0 && S_ISREG (st.st_mode))
    read_medium (log);
  if (p->will_write)
    await_thaw (p->path);
}

/* The leg may have no log copy next to it. */
void
probe_ask_leg (const char *path, bool will_write)
{
  ask_path (&(struct probe){ .path = (char *)path, .will_write = will_write });
  read_medium (path);
}

static void
ask_loop (const struct probe *p)
{
  const int fd = open (p->path, O_RDONLY | O_NONBLOCK | O_CLOEXEC);
  struct loop_info64 info;
  struct stat st;

  if (fd == -1)
    stat (p->file, &st);
  else {
    ioctl (fd, LOOP_GET_STATUS64, &info);
    close (fd);
  }
}

/*----------------------------------------------------------------------
 * Threads
 */

static void *
probe_main (void *probe)
{
  struct probe *p = probe;
  struct blocking_call *call = closer_call_begin (0);

  p->ask (p);
  closer_call_end (call);
  sem_post (&p->ended);
  __atomic_store_n (&p->ended_at, clock_now (), __ATOMIC_RELEASE);
  return NULL;
}

/* With the lock.  Returns the probe of the same kind and path, or NULL.  Frees outdated probes. */
static const struct probe *
find (const struct probe *like)
{
  const struct probe *found = NULL;

  for (GSList *l = probes, *next; l != NULL; l = next) {
    struct probe *p = l->data;
    const uint64_t ended_at = __atomic_load_n (&p->ended_at, __ATOMIC_ACQUIRE);

    next = l->next;
    if (p->process != getpid () ||
        (ended_at != 0 && !p->is_awaited && clock_now () >= ended_at + FRESH_NSEC)) {
      probes = g_slist_delete_link (probes, l);
      sem_destroy (&p->ended);
      g_free (p->path);
      g_free (p->file);
      g_free (p);
    }
    else if (p->ask == like->ask && strcmp (p->path, like->path) == 0)
      found = p;
  }
  return found;
}

/* With the lock, which it releases meanwhile.  If no thread can be started, the path counts as
 * answering.
 */
static void
run (const struct probe *like, uint64_t timeout)
{
  struct probe *p = g_new (struct probe, 1);
  pthread_t thread;

  *p = (struct probe){ like->ask, g_strdup (like->path), g_strdup (like->file), like->will_write,
                       getpid (), .since = clock_now (), .is_awaited = true };
  sem_init (&p->ended, 0, 0);
  probes = g_slist_prepend (probes, p);
  pthread_mutex_unlock (&lock);
  if (create_thread (&thread, probe_main, p) != 0)
    __atomic_store_n (&p->ended_at, clock_now (), __ATOMIC_RELEASE);
  else if (semaphore_wait (&p->ended, p->since + timeout))
    pthread_join (thread, NULL);
  else
    pthread_detach (thread);
  pthread_mutex_lock (&lock);
  p->is_awaited = false;
}

static bool
is_overdue (const struct probe *like, uint64_t timeout)
{
  bool is_stalled;

  pthread_mutex_lock (&lock);
  if (find (like) == NULL)
    run (like, timeout);
  for (;;) {
    const struct probe *p = find (like);

    is_stalled = p != NULL && __atomic_load_n (&p->ended_at, __ATOMIC_ACQUIRE) == 0;
    if (!is_stalled || clock_now () >= p->since + timeout)
      break;
    pthread_mutex_unlock (&lock);
    g_usleep (POLL_USEC);
    pthread_mutex_lock (&lock);
  }
  pthread_mutex_unlock (&lock);
  hangs += is_stalled;
  return is_stalled;
}

void
probe_set_timeout (unsigned int seconds, bool will_write)
{
  own_settings = (struct settings){ seconds, will_write };
  __atomic_store (&last_settings, &own_settings, __ATOMIC_RELAXED);
}

bool
probe_path_hangs (const char *path)
{
  struct settings s = own_settings;

  if (s.seconds == 0)
    __atomic_load (&last_settings, &s, __ATOMIC_RELAXED);
  if (s.seconds == 0 || strstr (path, "://") != NULL)
    return false;
  g_autofree char *given = g_strndup (path, path_stem_length (path));
  g_autofree char *here = g_path_is_absolute (given) ? NULL : g_get_current_dir ();
  g_autofree char *stem = g_build_filename (here != NULL ? here : "/", given, NULL);

  return is_overdue (&(struct probe){ ask_path, .path = stem, .will_write = s.will_write },
                     s.seconds * NSEC_PER_SEC);
}

bool
probe_loop_hangs (const char *device, const char *file)
{
  return is_overdue (&(struct probe){ ask_loop, (char *)device, .file = (char *)file }, LOOP_NSEC);
}

bool
probe_is_under_way (void)
{
  bool any = false;

  pthread_mutex_lock (&lock);
  for (const GSList *l = probes; l != NULL; l = l->next) {
    const struct probe *p = l->data;

    any = any || (p->process == getpid () && __atomic_load_n (&p->ended_at, __ATOMIC_ACQUIRE) == 0);
  }
  pthread_mutex_unlock (&lock);
  return any;
}

unsigned int
probe_count_hangs (void)
{
  return hangs;
}
