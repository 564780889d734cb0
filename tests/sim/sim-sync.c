/* dmio
 * Copyright the dmio authors
 * SPDX-License-Identifier: BSD-3-Clause
 */

/* POSIX threads, locks, conditions and clocks as the library sees them:
 * the linker sends its calls here (--wrap).  A lock keeps its state in
 * the memory of the pthread_mutex_t; one that is all zero is unlocked, so
 * PTHREAD_MUTEX_INITIALIZER works.  Misuse is a finding.
 */

#include <config.h>

#include <errno.h>
#include <pthread.h>
#include <semaphore.h>
#include <signal.h>
#include <stdarg.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/random.h>
#include <time.h>

#include <glib.h>

#include "base/clock.h"
#include "base/worker.h"
#include "sim.h"

struct lock {
  struct sim_fiber *owner;
  unsigned int waiters;
};
_Static_assert (sizeof (struct lock) <= sizeof (pthread_mutex_t), "");

struct condition {
  unsigned int waiters;
};

static struct lock *
lock_of (pthread_mutex_t *mutex)
{
  return (struct lock *) mutex;
}

bool
sim_holds (pthread_mutex_t *mutex)
{
  return lock_of (mutex)->owner == sim_self ();
}

static void
acquire (struct lock *lock)
{
  if (lock->owner == sim_self ())
    sim_fail ("%s takes a lock that it holds", sim_fiber_name (sim_self ()));
  while (lock->owner != NULL) {
    lock->waiters++;
    sim_block (lock, SIM_NEVER, "lock");
    lock->waiters--;
  }
  lock->owner = sim_self ();
}

static void
release (struct lock *lock)
{
  if (lock->owner != sim_self ())
    sim_fail ("%s releases a lock that it does not hold",
              sim_fiber_name (sim_self ()));
  lock->owner = NULL;
  if (lock->waiters > 0)
    sim_wake (lock, true);
}

/*----------------------------------------------------------------------
 * Locks
 */

int sim_mutex_init (pthread_mutex_t *, const pthread_mutexattr_t *)
  __asm__ ("__wrap_pthread_mutex_init");
int
sim_mutex_init (pthread_mutex_t *mutex, const pthread_mutexattr_t *attr)
{
  memset (mutex, 0, sizeof *mutex);
  return 0;
}

int sim_mutex_destroy (pthread_mutex_t *)
  __asm__ ("__wrap_pthread_mutex_destroy");
int
sim_mutex_destroy (pthread_mutex_t *mutex)
{
  if (lock_of (mutex)->owner != NULL || lock_of (mutex)->waiters > 0)
    sim_fail ("a lock is destroyed while it is in use");
  return 0;
}

int sim_mutex_lock (pthread_mutex_t *) __asm__ ("__wrap_pthread_mutex_lock");
int
sim_mutex_lock (pthread_mutex_t *mutex)
{
  sim_yield ();
  acquire (lock_of (mutex));
  return 0;
}

int sim_mutex_trylock (pthread_mutex_t *)
  __asm__ ("__wrap_pthread_mutex_trylock");
int
sim_mutex_trylock (pthread_mutex_t *mutex)
{
  sim_yield ();
  if (lock_of (mutex)->owner != NULL)
    return EBUSY;
  acquire (lock_of (mutex));
  return 0;
}

int sim_mutex_unlock (pthread_mutex_t *)
  __asm__ ("__wrap_pthread_mutex_unlock");
int
sim_mutex_unlock (pthread_mutex_t *mutex)
{
  release (lock_of (mutex));
  sim_yield ();
  return 0;
}

/*----------------------------------------------------------------------
 * Conditions
 */

int sim_cond_init (pthread_cond_t *, const pthread_condattr_t *)
  __asm__ ("__wrap_pthread_cond_init");
int
sim_cond_init (pthread_cond_t *cond, const pthread_condattr_t *attr)
{
  memset (cond, 0, sizeof *cond);
  return 0;
}

int sim_cond_destroy (pthread_cond_t *)
  __asm__ ("__wrap_pthread_cond_destroy");
int
sim_cond_destroy (pthread_cond_t *cond)
{
  if (((struct condition *) cond)->waiters > 0)
    sim_fail ("a condition is destroyed while threads wait for it");
  return 0;
}

/* False: it timed out. */
static bool
wait_for (pthread_cond_t *cond, pthread_mutex_t *mutex, uint64_t until)
{
  struct condition *c = (struct condition *) cond;
  bool woken;

  if (sim_style.spurious > 0 &&
      sim_below (&sim_schedule, 1000) < sim_style.spurious) {
    release (lock_of (mutex));
    sim_yield ();
    acquire (lock_of (mutex));
    return true;
  }
  c->waiters++;
  release (lock_of (mutex));
  woken = sim_block (cond, until, "condition");
  c->waiters--;
  acquire (lock_of (mutex));
  return woken;
}

/* An absolute time, of either clock, in virtual time. */
static uint64_t
virtual_time (const struct timespec *t)
{
  uint64_t nsec = (uint64_t) t->tv_sec * NSEC_PER_SEC + t->tv_nsec;
  uint64_t epoch = sim_date () - sim_now;

  return nsec >= epoch / 2 ? nsec - epoch : nsec;
}

int sim_cond_wait (pthread_cond_t *, pthread_mutex_t *)
  __asm__ ("__wrap_pthread_cond_wait");
int
sim_cond_wait (pthread_cond_t *cond, pthread_mutex_t *mutex)
{
  wait_for (cond, mutex, SIM_NEVER);
  return 0;
}

int sim_cond_timedwait (pthread_cond_t *, pthread_mutex_t *,
                        const struct timespec *)
  __asm__ ("__wrap_pthread_cond_timedwait");
int
sim_cond_timedwait (pthread_cond_t *cond, pthread_mutex_t *mutex,
                    const struct timespec *until)
{
  return wait_for (cond, mutex, virtual_time (until)) ? 0 : ETIMEDOUT;
}

int sim_cond_clockwait (pthread_cond_t *, pthread_mutex_t *, clockid_t,
                        const struct timespec *)
  __asm__ ("__wrap_pthread_cond_clockwait");
int
sim_cond_clockwait (pthread_cond_t *cond, pthread_mutex_t *mutex,
                    clockid_t clock, const struct timespec *until)
{
  return wait_for (cond, mutex, virtual_time (until)) ? 0 : ETIMEDOUT;
}

int sim_cond_signal (pthread_cond_t *)
  __asm__ ("__wrap_pthread_cond_signal");
int
sim_cond_signal (pthread_cond_t *cond)
{
  sim_wake (cond, false);
  return 0;
}

int sim_cond_broadcast (pthread_cond_t *)
  __asm__ ("__wrap_pthread_cond_broadcast");
int
sim_cond_broadcast (pthread_cond_t *cond)
{
  sim_wake (cond, true);
  return 0;
}

/*----------------------------------------------------------------------
 * Semaphores
 */

struct semaphore {
  unsigned int value, waiters;
};
_Static_assert (sizeof (struct semaphore) <= sizeof (sem_t), "");

int sim_sem_init (sem_t *, int, unsigned int) __asm__ ("__wrap_sem_init");
int
sim_sem_init (sem_t *sem, int shared, unsigned int value)
{
  *(struct semaphore *) sem = (struct semaphore) { .value = value };
  return 0;
}

int sim_sem_destroy (sem_t *) __asm__ ("__wrap_sem_destroy");
int
sim_sem_destroy (sem_t *sem)
{
  if (((struct semaphore *) sem)->waiters > 0)
    sim_fail ("a semaphore is destroyed while threads wait for it");
  return 0;
}

/* The scheduler calls this, too, so it does not yield. */
int sim_sem_post (sem_t *) __asm__ ("__wrap_sem_post");
int
sim_sem_post (sem_t *sem)
{
  ((struct semaphore *) sem)->value++;
  sim_wake (sem, false);
  return 0;
}

int sim_sem_clockwait (sem_t *, clockid_t, const struct timespec *)
  __asm__ ("__wrap_sem_clockwait");
int
sim_sem_clockwait (sem_t *sem, clockid_t clock, const struct timespec *until)
{
  struct semaphore *s = (struct semaphore *) sem;
  bool woken = true;

  while (s->value == 0 && woken) {
    s->waiters++;
    woken = sim_block (sem, until != NULL ? virtual_time (until) : SIM_NEVER, "semaphore");
    s->waiters--;
  }
  if (s->value == 0) {
    errno = ETIMEDOUT;
    return -1;
  }
  s->value--;
  return 0;
}

int sim_sem_wait (sem_t *) __asm__ ("__wrap_sem_wait");
int
sim_sem_wait (sem_t *sem)
{
  return sim_sem_clockwait (sem, CLOCK_MONOTONIC, NULL);
}

/*----------------------------------------------------------------------
 * Threads
 */

int
create_thread (pthread_t *thread, void *(*run) (void *), void *arg)
{
  *thread = (pthread_t) sim_spawn (run, arg, "thread");
  sim_yield ();
  return 0;
}

int sim_pthread_create (pthread_t *, const pthread_attr_t *,
                        void *(*) (void *), void *)
  __asm__ ("__wrap_pthread_create");
int
sim_pthread_create (pthread_t *thread, const pthread_attr_t *attr,
                    void *(*run) (void *), void *arg)
{
  return create_thread (thread, run, arg);
}

pthread_t sim_pthread_self (void) __asm__ ("__wrap_pthread_self");
pthread_t
sim_pthread_self (void)
{
  return (pthread_t) sim_self ();
}

int sim_pthread_detach (pthread_t) __asm__ ("__wrap_pthread_detach");
int
sim_pthread_detach (pthread_t thread)
{
  sim_detach ((struct sim_fiber *) thread);
  return 0;
}

int sim_pthread_join (pthread_t, void **) __asm__ ("__wrap_pthread_join");
int
sim_pthread_join (pthread_t thread, void **result)
{
  void *r = sim_join ((struct sim_fiber *) thread);

  if (result != NULL)
    *result = r;
  return 0;
}

/*----------------------------------------------------------------------
 * Clocks and random numbers
 */

int sim_clock_gettime (clockid_t, struct timespec *)
  __asm__ ("__wrap_clock_gettime");
int
sim_clock_gettime (clockid_t clock, struct timespec *t)
{
  uint64_t now = clock == CLOCK_MONOTONIC || clock == CLOCK_BOOTTIME ? sim_now : sim_date ();

  t->tv_sec = now / NSEC_PER_SEC;
  t->tv_nsec = now % NSEC_PER_SEC;
  return 0;
}

gint64 sim_monotonic_time (void) __asm__ ("__wrap_g_get_monotonic_time");
gint64
sim_monotonic_time (void)
{
  return sim_now / 1000;
}

gint64 sim_real_time (void) __asm__ ("__wrap_g_get_real_time");
gint64
sim_real_time (void)
{
  return sim_date () / 1000;
}

void sim_usleep (gulong) __asm__ ("__wrap_g_usleep");
void
sim_usleep (gulong usec)
{
  sim_sleep (usec * UINT64_C (1000));
}

int sim_nanosleep (const struct timespec *, struct timespec *)
  __asm__ ("__wrap_nanosleep");
int
sim_nanosleep (const struct timespec *t, struct timespec *left)
{
  sim_sleep ((uint64_t) t->tv_sec * NSEC_PER_SEC + t->tv_nsec);
  return 0;
}

ssize_t sim_getrandom (void *, size_t, unsigned int)
  __asm__ ("__wrap_getrandom");
ssize_t
sim_getrandom (void *buf, size_t n, unsigned int flags)
{
  unsigned char *p = buf;
  size_t i;

  for (i = 0; i < n; i++)
    p[i] = sim_next (&sim_media) >> 56;
  return n;
}

/*----------------------------------------------------------------------
 * The library's log lines
 */

void sim_log (const gchar *, GLogLevelFlags, const gchar *, ...)
  __asm__ ("__wrap_g_log") G_GNUC_PRINTF (3, 4);
void
sim_log (const gchar *domain, GLogLevelFlags level, const gchar *fmt, ...)
{
  g_autofree char *line = NULL;
  va_list args;

  if (!sim_verbose && !(level & (G_LOG_LEVEL_ERROR | G_LOG_LEVEL_CRITICAL)))
    return;
  va_start (args, fmt);
  line = g_strdup_vprintf (fmt, args);
  va_end (args);
  sim_trace ("log: %s", line);
  if (level & (G_LOG_LEVEL_ERROR | G_LOG_LEVEL_CRITICAL))
    sim_fail ("%s", line);
}

/*----------------------------------------------------------------------
 * Checksums: any will do, if it is quick
 */

/* Sixteen of them run side by side, each over every sixteenth word. */
struct sum {
  uint64_t word[16];
};

#define MIX(sum, data) (((sum) + ((sum) << 13) + ((sum) << 29)) ^ (data))

GChecksum *sim_checksum_new (GChecksumType)
  __asm__ ("__wrap_g_checksum_new");
GChecksum *
sim_checksum_new (GChecksumType type)
{
  return g_malloc0 (sizeof (struct sum));
}

void sim_checksum_free (GChecksum *) __asm__ ("__wrap_g_checksum_free");
void
sim_checksum_free (GChecksum *checksum)
{
  g_free (checksum);
}

void sim_checksum_reset (GChecksum *) __asm__ ("__wrap_g_checksum_reset");
void
sim_checksum_reset (GChecksum *checksum)
{
  memset (checksum, 0, sizeof (struct sum));
}

void sim_checksum_update (GChecksum *, const guchar *, gssize)
  __asm__ ("__wrap_g_checksum_update");
void
sim_checksum_update (GChecksum *checksum, const guchar *data, gssize length)
{
  typedef uint64_t pair __attribute__ ((__vector_size__ (16), __aligned__ (1), __may_alias__));
  struct sum *sum = (struct sum *) checksum;
  pair *pairs = (pair *) sum->word;
  uint64_t word;

  g_assert (length % sizeof word == 0);
  for (int i = 0; i < 8; i += 4) {
    pair a = pairs[i], b = pairs[i + 1], c = pairs[i + 2], d = pairs[i + 3];

    for (gssize at = 0; at + (gssize) sizeof *sum <= length; at += sizeof *sum) {
      const pair *p = (const pair *) (data + at) + i;

      a = MIX (a, p[0]), b = MIX (b, p[1]), c = MIX (c, p[2]), d = MIX (d, p[3]);
    }
    pairs[i] = a, pairs[i + 1] = b, pairs[i + 2] = c, pairs[i + 3] = d;
  }
  data += length - length % sizeof *sum;
  for (size_t i = 0; i < length % sizeof *sum / sizeof word; i++) {
    memcpy (&word, data + i * sizeof word, sizeof word);
    sum->word[i] = MIX (sum->word[i], word);
  }
}

void sim_checksum_get_digest (GChecksum *, guint8 *, gsize *)
  __asm__ ("__wrap_g_checksum_get_digest");
void
sim_checksum_get_digest (GChecksum *checksum, guint8 *digest, gsize *length)
{
  const struct sum *sum = (const struct sum *) checksum;
  uint64_t all[4] = { 0 };

  for (int i = 0; i < 16; i++)
    all[i % 4] = MIX (all[i % 4], sum->word[i]);
  memcpy (digest, all, sizeof all);
  *length = sizeof all;
}
