/* dmio
 * Copyright the dmio authors
 * SPDX-License-Identifier: BSD-3-Clause
 */

/* Each probe has a thread that is joined if it ends in time, so that the process can fork. */

#include <config.h>

#include <fcntl.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <sys/statfs.h>
#include <unistd.h>

#include <glib.h>

#include "base/clock.h"
#include "base/io-thread.h"
#include "base/path.h"
#include "block-device/file/timeout/closer.h"
#include "block-device/file/timeout/probe.h"

/* A path that has answered is not probed again for so long. */
#define FRESH_NSEC (NSEC_PER_SEC / 2)
#define POLL_USEC 10000
/* A lookup is given up when its thread was asleep at so many polls.  Unlike a timeout, that holds
 * on a machine of any speed.
 */
#define MOST_SLEEPS 20
#define BLOCK 4096

struct settings {
  alignas (8) unsigned int seconds; /* 0: no path is probed */
  bool will_write;
};

struct probe {
  char *path;
  bool will_write;
  struct probe_lookup lookup; /* find is NULL unless it is one; the thread's until it has ended */
  pid_t process;              /* that has the thread; a forked child does not */
  pid_t task;                 /* atomic: the id of the thread, once that runs; or 0 */
  struct probe_reader reader; /* run is NULL unless it is one */
  pthread_t thread;
  _Atomic uint64_t since; /* its start, or its last answer */
  uint64_t ended_at;      /* atomic; or 0 */
  sem_t ended;
  bool is_abandoned;    /* atomic */
  unsigned int waiters; /* it is not freed while it has any */
};

static pthread_mutex_t lock = PTHREAD_MUTEX_INITIALIZER; /* owns probes; a leaf */
static GSList *probes;
static struct settings last_settings; /* atomic; for threads that have none of their own */
static bool shuns_paths;              /* atomic */
static thread_local struct settings own_settings;
static thread_local unsigned int hangs;
static thread_local struct probe *own_probe; /* that this thread is running, or NULL */

/*----------------------------------------------------------------------
 * What a probe does.  It only matters that these calls return, not what they return.
 */

static bool
read_medium (const char *path)
{
  const int flags = O_RDONLY | O_DIRECT | O_NONBLOCK | O_CLOEXEC;
  alignas (BLOCK) char block[BLOCK];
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

/*----------------------------------------------------------------------
 * Threads
 */

static bool
has_ended (const struct probe *p)
{
  return __atomic_load_n (&p->ended_at, __ATOMIC_ACQUIRE) != 0;
}

static void *
probe_main (void *probe)
{
  struct probe *p = probe;
  struct blocking_call *call = closer_call_begin (0);

  __atomic_store_n (&p->task, gettid (), __ATOMIC_RELAXED);
  own_probe = p;
  if (p->reader.run != NULL)
    p->reader.run (p->reader.data);
  else if (p->lookup.find != NULL)
    p->lookup.is_found = p->lookup.find (p->path, &p->lookup.storage);
  else
    ask_path (p);
  own_probe = NULL;
  closer_call_end (call);
  sem_post (&p->ended);
  __atomic_store_n (&p->ended_at, clock_now (), __ATOMIC_RELEASE);
  return NULL;
}

static bool
is_abandoned_reader (const struct probe *p)
{
  return p->reader.run != NULL && __atomic_load_n (&p->is_abandoned, __ATOMIC_RELAXED);
}

static void
free_probe (struct probe *p)
{
  if (is_abandoned_reader (p) && has_ended (p))
    p->reader.free (p->reader.data);
  sem_destroy (&p->ended);
  g_free (p->path);
  g_free (p);
}

/* A reader speaks for its path only once it is abandoned. */
static bool
is_like (const struct probe *p, const struct probe *like)
{
  return p->lookup.find == like->lookup.find && strcmp (p->path, like->path) == 0 &&
         (is_abandoned_reader (p) || (p->reader.run == NULL && like->reader.run == NULL));
}

/* With the lock.  Returns the probe of the same kind and path, or NULL.  Frees outdated probes; the
 * result of a lookup or a reader is outdated at once.
 */
static struct probe *
find (const struct probe *like)
{
  struct probe *found = NULL;

  for (GSList *l = probes, *next; l != NULL; l = next) {
    struct probe *p = l->data;
    const uint64_t ended_at = __atomic_load_n (&p->ended_at, __ATOMIC_ACQUIRE);
    const bool is_outdated = ended_at != 0 && (p->lookup.find != NULL || p->reader.run != NULL ||
                                               clock_now () >= ended_at + FRESH_NSEC);

    next = l->next;
    if (p->process != getpid () || (is_outdated && p->waiters == 0)) {
      probes = g_slist_delete_link (probes, l);
      free_probe (p);
    }
    else if (!is_outdated && is_like (p, like) && (found == NULL || !has_ended (p)))
      found = p;
  }
  return found;
}

/* With the lock.  The caller is its first waiter. */
static struct probe *
add (const struct probe *like)
{
  struct probe *p = g_new (struct probe, 1);

  *p = (struct probe){ g_strdup (like->path),  like->will_write,      like->lookup, getpid (),
                       .reader = like->reader, .since = clock_now (), .waiters = 1 };
  sem_init (&p->ended, 0, 0);
  probes = g_slist_prepend (probes, p);
  return p;
}

static void
abandon (struct probe *p)
{
  __atomic_store_n (&p->is_abandoned, true, __ATOMIC_RELAXED);
  pthread_detach (p->thread);
}

/* Joins or abandons its thread. */
static bool
await_end (struct probe *p, uint64_t timeout)
{
  for (uint64_t since = p->since; !semaphore_wait (&p->ended, since + timeout); since = p->since)
    if (p->since == since) {
      abandon (p);
      return false;
    }
  pthread_join (p->thread, NULL);
  return true;
}

/* With the lock, which it releases meanwhile.  False if the probe is abandoned.  If no thread can
 * be started, the path counts as answering.
 */
static bool
run (const struct probe *like, uint64_t timeout)
{
  struct probe *p = add (like);
  bool is_back = true;

  pthread_mutex_unlock (&lock);
  if (create_thread (&p->thread, probe_main, p) == 0)
    is_back = await_end (p, timeout);
  else if (p->reader.run != NULL)
    probe_main (p);
  else
    __atomic_store_n (&p->ended_at, clock_now (), __ATOMIC_RELEASE);
  pthread_mutex_lock (&lock);
  p->waiters--;
  return is_back;
}

static bool
is_overdue (const struct probe *like, uint64_t timeout)
{
  bool is_stalled;

  pthread_mutex_lock (&lock);
  if (like->reader.run == NULL && find (like) == NULL)
    run (like, timeout);
  for (;;) {
    const struct probe *p = find (like);

    is_stalled = p != NULL && !has_ended (p);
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

void
probe_shun_paths (void)
{
  __atomic_store_n (&shuns_paths, true, __ATOMIC_RELAXED);
}

/* A probe starts no others. */
static struct settings
get_settings (void)
{
  struct settings s = own_settings;

  if (s.seconds == 0 && own_probe == NULL)
    __atomic_load (&last_settings, &s, __ATOMIC_RELAXED);
  return s;
}

static char *
absolute_stem (const char *path)
{
  g_autofree char *given = g_strndup (path, path_stem_length (path));
  g_autofree char *here = g_path_is_absolute (given) ? NULL : g_get_current_dir ();

  return g_build_filename (here != NULL ? here : "/", given, NULL);
}

bool
probe_path_hangs (const char *path)
{
  const struct settings s = get_settings ();

  if (__atomic_load_n (&shuns_paths, __ATOMIC_RELAXED))
    return strstr (path, "://") == NULL;
  if (s.seconds == 0 || strstr (path, "://") != NULL)
    return false;
  g_autofree char *stem = absolute_stem (path);

  return is_overdue (&(struct probe){ .path = stem, .will_write = s.will_write },
                     s.seconds * NSEC_PER_SEC);
}

bool
probe_read (const char *path, const struct probe_reader *reader)
{
  const uint64_t timeout = get_settings ().seconds * NSEC_PER_SEC;
  g_autofree char *stem = absolute_stem (path);
  const struct probe like = { .path = stem, .reader = *reader };

  if (timeout == 0) {
    reader->run (reader->data);
    return true;
  }
  if (is_overdue (&like, timeout)) {
    reader->free (reader->data);
    return false;
  }
  pthread_mutex_lock (&lock);
  const bool is_back = run (&like, timeout);
  pthread_mutex_unlock (&lock);
  hangs += !is_back;
  return is_back;
}

void
probe_note_answer (void)
{
  if (own_probe != NULL)
    own_probe->since = clock_now ();
}

bool
probe_is_under_way (void)
{
  bool any = false;

  pthread_mutex_lock (&lock);
  for (const GSList *l = probes; l != NULL; l = l->next) {
    const struct probe *p = l->data;

    any = any || (p->process == getpid () && !has_ended (p));
  }
  pthread_mutex_unlock (&lock);
  return any;
}

unsigned int
probe_count_hangs (void)
{
  return hangs;
}

/*----------------------------------------------------------------------
 * Lookups
 */

/* One caller's wait for a probe, which other callers may share. */
struct wait {
  struct probe *probe;
  bool has_thread; /* this caller has to join or abandon it */
  unsigned int sleeps;
};

/* Most lookups end at once, so they are given a moment, and few threads exist at a time.  If none
 * can be started, the caller does the lookup, since it must not miss a user of its file.
 */
static struct wait
begin_lookup (const struct probe_lookup *lookup)
{
  const struct probe like = { .path = (char *)lookup->path, .lookup.find = lookup->find };

  pthread_mutex_lock (&lock);
  struct probe *const shared = find (&like), *p = shared != NULL ? shared : add (&like);
  p->waiters += shared != NULL;
  pthread_mutex_unlock (&lock);

  if (shared != NULL)
    return (struct wait){ .probe = p };
  if (create_thread (&p->thread, probe_main, p) != 0)
    probe_main (p);
  else if (semaphore_wait (&p->ended, clock_now () + POLL_USEC * UINT64_C (1000)))
    pthread_join (p->thread, NULL);
  else
    return (struct wait){ .probe = p, .has_thread = true };
  return (struct wait){ .probe = p };
}

/* False if the thread runs, or waits only for a processor. */
static bool
is_asleep (const struct probe *p)
{
  const pid_t task = __atomic_load_n (&p->task, __ATOMIC_RELAXED);
  g_autofree char *path = g_strdup_printf ("/proc/self/task/%d/status", task), *text = NULL;

  return task != 0 &&
         (!g_file_get_contents (path, &text, NULL, NULL) || strstr (text, "\nState:\tR") == NULL);
}

static bool
may_answer (struct wait *w, const struct probe_lookup *lookup)
{
  if (has_ended (w->probe) || w->sleeps == MOST_SLEEPS)
    return false;
  if (!lookup->is_awaited && is_asleep (w->probe))
    w->sleeps =
      __atomic_load_n (&w->probe->is_abandoned, __ATOMIC_RELAXED) ? MOST_SLEEPS : w->sleeps + 1;
  return w->sleeps < MOST_SLEEPS;
}

static void
end_lookup (const struct wait *w, struct probe_lookup *lookup)
{
  struct probe *p = w->probe;
  const bool is_back = has_ended (p);

  lookup->is_found = is_back && p->lookup.is_found;
  if (lookup->is_found)
    lookup->storage = p->lookup.storage;
  if (w->has_thread && is_back)
    pthread_join (p->thread, NULL);
  else if (w->has_thread)
    abandon (p);
  pthread_mutex_lock (&lock);
  p->waiters--;
  pthread_mutex_unlock (&lock);
}

/* OWN is asked before each poll: if that is slow, so are the lookups that lead to it. */
void
probe_look_up (struct probe_lookup *lookups, size_t n, const struct probe_lookup *own)
{
  g_autofree struct wait *waits = g_new (struct wait, n);
  struct storage unused;

  for (size_t i = 0; i < n; i++)
    waits[i] = begin_lookup (&lookups[i]);
  for (;;) {
    bool any = false;

    own->find (own->path, &unused);
    for (size_t i = 0; i < n; i++)
      any |= may_answer (&waits[i], &lookups[i]);
    if (!any)
      break;
    g_usleep (POLL_USEC);
  }
  for (size_t i = 0; i < n; i++)
    end_lookup (&waits[i], &lookups[i]);
}
