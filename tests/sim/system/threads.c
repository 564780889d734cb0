/* dmio
 * Copyright the dmio authors
 * SPDX-License-Identifier: BSD-3-Clause
 */

/* POSIX threads, locks, clocks and random numbers as the product sees them.  A lock keeps its state
 * in its own memory, where all zero means unlocked.  Misuse is a finding.
 */

#include <config.h>

#include <errno.h>
#include <pthread.h>
#include <semaphore.h>
#include <stdarg.h>
#include <string.h>
#include <sys/random.h>
#include <time.h>
#include <unistd.h>

#include "base/clock.h"
#include "fiber.h"

WRAP (pthread_mutex_init);
WRAP (pthread_mutex_destroy);
WRAP (pthread_mutex_lock);
WRAP (pthread_mutex_trylock);
WRAP (pthread_mutex_unlock);
WRAP (pthread_rwlock_destroy);
WRAP (pthread_rwlock_rdlock);
WRAP (pthread_rwlock_wrlock);
WRAP (pthread_rwlock_unlock);
WRAP (pthread_cond_init);
WRAP (pthread_cond_destroy);
WRAP (pthread_cond_wait);
WRAP (pthread_cond_timedwait);
WRAP (pthread_cond_clockwait);
WRAP (pthread_cond_signal);
WRAP (pthread_cond_broadcast);
WRAP (sem_init);
WRAP (sem_destroy);
WRAP (sem_getvalue);
WRAP (sem_post);
WRAP (sem_wait);
WRAP (sem_clockwait);
WRAP (pthread_create);
WRAP (pthread_detach);
WRAP (pthread_join);
extern pthread_t __wrap_pthread_self (void);
WRAP (clock_gettime);
WRAP (g_usleep);
WRAP (nanosleep);
WRAP (getrandom);
WRAP (getpid);
WRAP (g_random_int);
WRAP (g_uuid_string_random);
WRAP (g_get_host_name);
WRAP (g_get_monotonic_time);
WRAP (g_log);

/*----------------------------------------------------------------------
 * Clocks
 */

static uint64_t
read_clock (clockid_t clock)
{
  if (clock == CLOCK_BOOTTIME)
    return sim_now;
  return clock == CLOCK_MONOTONIC ? sim_monotonic () : sim_date ();
}

/* When the clock will show that time. */
static uint64_t
deadline (clockid_t clock, const struct timespec *time)
{
  return sim_now + clock_nsec (*time) - MIN (clock_nsec (*time), read_clock (clock));
}

int
__wrap_clock_gettime (clockid_t clock, struct timespec *t)
{
  *t = clock_timespec (read_clock (clock));
  return 0;
}

gint64
__wrap_g_get_monotonic_time (void)
{
  return (gint64)(sim_monotonic () / USEC);
}

void
__wrap_g_usleep (gulong usec)
{
  sim_sleep (usec * USEC);
}

int
__wrap_nanosleep (const struct timespec *t, struct timespec *left)
{
  sim_sleep (clock_nsec (*t));
  return 0;
}

/*----------------------------------------------------------------------
 * Locks
 */

struct lock {
  struct sim_fiber *owner;
  unsigned int waiters, readers;
};
static_assert (sizeof (struct lock) <= sizeof (pthread_mutex_t));

bool
sim_holds (const pthread_mutex_t *mutex)
{
  return ((const struct lock *)mutex)->owner == sim_self ();
}

static void
await_release (struct lock *lock)
{
  lock->waiters++;
  sim_block (lock, SIM_NEVER, "lock");
  lock->waiters--;
}

static void
acquire (struct lock *lock)
{
  if (lock->owner == sim_self ())
    sim_fail ("%s takes a lock that it holds", sim_fiber_name ());
  while (lock->owner != NULL)
    await_release (lock);
  lock->owner = sim_self ();
}

static void
release (struct lock *lock)
{
  if (lock->owner == sim_self ())
    lock->owner = NULL;
  else if (lock->readers-- == 0)
    sim_fail ("%s releases a lock that it does not hold", sim_fiber_name ());
  if (lock->waiters > 0)
    sim_wake (lock, true);
}

static int
destroy (const struct lock *lock)
{
  if (lock->owner != NULL || lock->waiters > 0 || lock->readers > 0)
    sim_fail ("a lock is destroyed while it is in use");
  return 0;
}

int
__wrap_pthread_mutex_init (pthread_mutex_t *mutex, const pthread_mutexattr_t *attr)
{
  memset (mutex, 0, sizeof (pthread_mutex_t));
  return 0;
}

int
__wrap_pthread_mutex_destroy (pthread_mutex_t *mutex)
{
  return destroy ((struct lock *)mutex);
}

int
__wrap_pthread_mutex_lock (pthread_mutex_t *mutex)
{
  sim_yield ();
  acquire ((struct lock *)mutex);
  return 0;
}

int
__wrap_pthread_mutex_trylock (pthread_mutex_t *mutex)
{
  sim_yield ();
  if (((struct lock *)mutex)->owner != NULL)
    return EBUSY;
  acquire ((struct lock *)mutex);
  return 0;
}

int
__wrap_pthread_mutex_unlock (pthread_mutex_t *mutex)
{
  release ((struct lock *)mutex);
  sim_yield ();
  return 0;
}

int
__wrap_pthread_rwlock_destroy (pthread_rwlock_t *rwlock)
{
  return destroy ((struct lock *)rwlock);
}

int
__wrap_pthread_rwlock_rdlock (pthread_rwlock_t *rwlock)
{
  struct lock *lock = (struct lock *)rwlock;

  sim_yield ();
  while (lock->owner != NULL)
    await_release (lock);
  lock->readers++;
  return 0;
}

/* Writers come first. */
int
__wrap_pthread_rwlock_wrlock (pthread_rwlock_t *rwlock)
{
  struct lock *lock = (struct lock *)rwlock;

  sim_yield ();
  acquire (lock);
  while (lock->readers > 0)
    await_release (lock);
  return 0;
}

int
__wrap_pthread_rwlock_unlock (pthread_rwlock_t *rwlock)
{
  release ((struct lock *)rwlock);
  sim_yield ();
  return 0;
}

/*----------------------------------------------------------------------
 * Conditions
 */

struct condition {
  unsigned int waiters;
  clockid_t clock;
};
static_assert (CLOCK_REALTIME == 0);

int
__wrap_pthread_cond_init (pthread_cond_t *cond, const pthread_condattr_t *attr)
{
  memset (cond, 0, sizeof (pthread_cond_t));
  return attr != NULL ? pthread_condattr_getclock (attr, &((struct condition *)cond)->clock) : 0;
}

int
__wrap_pthread_cond_destroy (pthread_cond_t *cond)
{
  if (((struct condition *)cond)->waiters > 0)
    sim_fail ("a condition is destroyed while threads wait for it");
  return 0;
}

/* Now and then it is woken for no reason. */
static int
wait_for (pthread_cond_t *cond, pthread_mutex_t *mutex, uint64_t until)
{
  struct condition *c = (struct condition *)cond;
  const bool is_spurious = sim_pick (STREAM_SCHEDULER, 0, 255) == 0;

  c->waiters++;
  release ((struct lock *)mutex);
  const bool woken = sim_block (cond, is_spurious ? 0 : until, "condition");

  c->waiters--;
  acquire ((struct lock *)mutex);
  return woken || is_spurious ? 0 : ETIMEDOUT;
}

int
__wrap_pthread_cond_wait (pthread_cond_t *cond, pthread_mutex_t *mutex)
{
  return wait_for (cond, mutex, SIM_NEVER);
}

int
__wrap_pthread_cond_timedwait (pthread_cond_t *cond, pthread_mutex_t *mutex,
                               const struct timespec *until)
{
  return wait_for (cond, mutex, deadline (((struct condition *)cond)->clock, until));
}

int
__wrap_pthread_cond_clockwait (pthread_cond_t *cond, pthread_mutex_t *mutex, clockid_t clock,
                               const struct timespec *until)
{
  return wait_for (cond, mutex, deadline (clock, until));
}

int
__wrap_pthread_cond_signal (pthread_cond_t *cond)
{
  if (((struct condition *)cond)->waiters > 0)
    sim_wake (cond, false);
  return 0;
}

int
__wrap_pthread_cond_broadcast (pthread_cond_t *cond)
{
  if (((struct condition *)cond)->waiters > 0)
    sim_wake (cond, true);
  return 0;
}

/*----------------------------------------------------------------------
 * Semaphores
 */

struct semaphore {
  unsigned int value, waiters;
};

int
__wrap_sem_init (sem_t *sem, int shared, unsigned int value)
{
  *(struct semaphore *)sem = (struct semaphore){ .value = value };
  return 0;
}

int
__wrap_sem_destroy (sem_t *sem)
{
  if (((struct semaphore *)sem)->waiters > 0)
    sim_fail ("a semaphore is destroyed while threads wait for it");
  return 0;
}

int
__wrap_sem_getvalue (sem_t *sem, int *value)
{
  *value = (int)((struct semaphore *)sem)->value;
  return 0;
}

int
__wrap_sem_post (sem_t *sem)
{
  ((struct semaphore *)sem)->value++;
  if (((struct semaphore *)sem)->waiters > 0)
    sim_wake (sem, false);
  return 0;
}

static int
take (sem_t *sem, uint64_t until)
{
  struct semaphore *s = (struct semaphore *)sem;
  bool woken = true;

  s->waiters++;
  while (s->value == 0 && woken)
    woken = sim_block (sem, until, "semaphore");
  s->waiters--;
  if (s->value == 0) {
    errno = ETIMEDOUT;
    return -1;
  }
  s->value--;
  return 0;
}

int
__wrap_sem_clockwait (sem_t *sem, clockid_t clock, const struct timespec *until)
{
  return take (sem, deadline (clock, until));
}

int
__wrap_sem_wait (sem_t *sem)
{
  return take (sem, SIM_NEVER);
}

/*----------------------------------------------------------------------
 * Threads
 */

int
__wrap_pthread_create (pthread_t *thread, const pthread_attr_t *attr, void *(*run) (void *),
                       void *arg)
{
  *thread = (pthread_t)sim_spawn (sim_process (), run, arg, "thread");
  sim_yield ();
  return 0;
}

pthread_t
__wrap_pthread_self (void)
{
  return (pthread_t)sim_self ();
}

int
__wrap_pthread_detach (pthread_t thread)
{
  sim_detach ((struct sim_fiber *)thread);
  return 0;
}

int
__wrap_pthread_join (pthread_t thread, void **result)
{
  void *r = sim_join ((struct sim_fiber *)thread);

  if (result != NULL)
    *result = r;
  return 0;
}

/*----------------------------------------------------------------------
 * Random numbers, names and log lines
 */

ssize_t
__wrap_getrandom (void *buffer, size_t n, unsigned int flags)
{
  for (size_t i = 0; i < n; i++)
    ((unsigned char *)buffer)[i] = DRAW (STREAM_PRODUCT, sim_random ()) >> 56;
  return (ssize_t)n;
}

guint32
__wrap_g_random_int (void)
{
  return DRAW (STREAM_PRODUCT, sim_random ()) >> 32;
}

char *
__wrap_g_uuid_string_random (void)
{
  return g_strdup_printf ("%08x-0000-4000-8000-000000000000", __wrap_g_random_int ());
}

pid_t
__wrap_getpid (void)
{
  return 1000;
}

const char *
__wrap_g_get_host_name (void)
{
  return sim_process ()->machine->name;
}

[[gnu::format (printf, 3, 4)]] void
__wrap_g_log (const char *domain, GLogLevelFlags level, const char *fmt, ...)
{
  const bool is_fault = level & (G_LOG_LEVEL_ERROR | G_LOG_LEVEL_CRITICAL);
  va_list args;

  if (!sim_verbose && !is_fault)
    return;
  va_start (args, fmt);
  g_autofree char *line = g_strdup_vprintf (fmt, args);
  va_end (args);
  sim_trace ("log: %s", line);
  if (is_fault)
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

GChecksum *sim_checksum_new (GChecksumType) __asm__ ("__wrap_g_checksum_new");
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

void sim_checksum_update (GChecksum *, const guchar *, gssize) __asm__ ("__wrap_g_checksum_update");
void
sim_checksum_update (GChecksum *checksum, const guchar *data, gssize length)
{
  typedef uint64_t pair __attribute__ ((__vector_size__ (16), __aligned__ (1), __may_alias__));
  struct sum *sum = (struct sum *)checksum;
  pair *pairs = (pair *)sum->word;
  uint64_t word;

  g_assert (length % sizeof word == 0);
  for (int i = 0; i < 8; i += 4) {
    pair a = pairs[i], b = pairs[i + 1], c = pairs[i + 2], d = pairs[i + 3];

    for (gssize at = 0; at + (gssize)sizeof *sum <= length; at += sizeof *sum) {
      const pair *p = (const pair *)(data + at) + i;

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

void sim_checksum_get_digest (GChecksum *, guint8 *,
                              gsize *) __asm__ ("__wrap_g_checksum_get_digest");
void
sim_checksum_get_digest (GChecksum *checksum, guint8 *digest, gsize *length)
{
  const struct sum *sum = (const struct sum *)checksum;
  uint64_t all[4] = { 0 };

  for (int i = 0; i < 16; i++)
    all[i % 4] = MIX (all[i % 4], sum->word[i]);
  memcpy (digest, all, sizeof all);
  *length = sizeof all;
}
