/* dmio
 * Copyright the dmio authors
 * SPDX-License-Identifier: BSD-3-Clause
 */

/* Handing a copy in memory to another thread costs more than making it.  So a client's thread
 * writes to the page cache itself, from one of the device's few seats.  Taking and leaving a seat
 * needs no lock.  Whoever takes the sitter out of a seat owns it: the thread when it leaves, or the
 * guard when it gives the device up.
 */

#include <config.h>

#include <semaphore.h>

#include "base/clock.h"
#include "block-device/file/timeout/timeout-private.h"

struct guard_sitter {
  struct work work;
  struct guard_deputy *deputy;
  sem_t relieved; /* from when it is caught */
  bool has_runner;
};

/* In the seat of a thread that is caught. */
static struct guard_sitter caught;

static __thread struct guard_deputy *own_deputy;

struct guard_deputy *
guard_set_deputy (struct guard_deputy *deputy)
{
  struct guard_deputy *former = own_deputy;

  own_deputy = deputy;
  return former;
}

bool
guard_has_deputy (void)
{
  return own_deputy != NULL;
}

static bool
swap_sitter (struct guard_seat *seat, struct guard_sitter *from, struct guard_sitter *to)
{
  return __atomic_compare_exchange_n (&seat->sitter, &from, to, false, __ATOMIC_SEQ_CST,
                                      __ATOMIC_SEQ_CST);
}

/* The number of the seat; or -1. */
static int
try_seats (struct guard *g, struct guard_sitter *sitter)
{
  for (int i = 0; i < GUARD_SEATS; i++)
    if (swap_sitter (&g->seats[i], NULL, sitter))
      return i;
  return -1;
}

/* -1 if the device is given up. */
static int
await_seat (const struct block_device *bdev, struct guard_sitter *sitter)
{
  struct guard *g = guard_of (bdev);
  int number = -1;

  pthread_mutex_lock (&guard_lock);
  __atomic_add_fetch (&g->standing, 1, __ATOMIC_SEQ_CST);
  while (!bdev_is_given_up (bdev) && (number = try_seats (g, sitter)) < 0)
    pthread_cond_wait (&g->seat_is_free, &guard_lock);
  __atomic_sub_fetch (&g->standing, 1, __ATOMIC_SEQ_CST);
  pthread_mutex_unlock (&guard_lock);
  return number;
}

static void
relieve (struct work *work)
{
  struct guard_sitter *sitter = (struct guard_sitter *)work;

  sitter->deputy->take_over (sitter->deputy);
  sem_post (&sitter->relieved);
}

void
guard_call_deputies (struct guard *g)
{
  for (unsigned int i = 0; i < GUARD_SEATS; i++) {
    struct guard_sitter *sitter = __atomic_load_n (&g->seats[i].sitter, __ATOMIC_SEQ_CST);

    if (sitter == NULL || sitter == &caught || !swap_sitter (&g->seats[i], sitter, &caught))
      continue;
    sem_init (&sitter->relieved, 0, 0);
    sitter->work.run = relieve;
    sitter->has_runner = runner_start (&sitter->work);
  }
  pthread_cond_broadcast (&g->seat_is_free);
}

/* The thread was caught, and is back.  Returns the result of its write. */
static int
await_deputy (struct guard_seat *seat, struct guard_sitter *sitter)
{
  pthread_mutex_lock (&guard_lock);
  const bool has_runner = sitter->has_runner;
  pthread_mutex_unlock (&guard_lock);
  while (has_runner && sem_wait (&sitter->relieved) == -1)
    continue;
  sem_destroy (&sitter->relieved);
  __atomic_store_n (&seat->sitter, NULL, __ATOMIC_SEQ_CST);
  if (!has_runner)
    return ETIMEDOUT;
  guard_set_deputy (NULL)->has_taken_over = true;
  return BDEV_CAUGHT;
}

int
guard_write_here (struct bdev_io *io, uint64_t *now)
{
  struct guard *g = guard_of (io->bdev);
  struct guard_sitter sitter;

  sitter.deputy = own_deputy;
  int number = try_seats (g, &sitter);
  if (number < 0) {
    number = await_seat (io->bdev, &sitter);
    *now = clock_now ();
  }
  if (number < 0)
    return ETIMEDOUT;
  struct guard_seat *seat = &g->seats[number];

  __atomic_store_n (&seat->since, *now, __ATOMIC_RELAXED);
  const int error = bdev_is_given_up (io->bdev) ? ETIMEDOUT : bdev_run_here (io, now);
  __atomic_store_n (&seat->since, 0, __ATOMIC_RELAXED);
  if (!swap_sitter (seat, &sitter, NULL))
    return await_deputy (seat, &sitter);
  if (__atomic_load_n (&g->standing, __ATOMIC_SEQ_CST) > 0) {
    pthread_mutex_lock (&guard_lock); /* who has not seen the seat is waiting after this */
    pthread_mutex_unlock (&guard_lock);
    pthread_cond_signal (&g->seat_is_free);
  }
  return error;
}
