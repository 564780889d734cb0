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

struct inline_writer {
  struct work work;
  struct timeout_handler *handler;
  sem_t relieved; /* from when it is caught */
  bool has_io_thread;
};

/* In the seat of a thread that is caught. */
static struct inline_writer blocked;

static __thread struct timeout_handler *own_handler;

struct timeout_handler *
timeout_set_handler (struct timeout_handler *handler)
{
  struct timeout_handler *former = own_handler;

  own_handler = handler;
  return former;
}

bool
timeout_has_handler (void)
{
  return own_handler != NULL;
}

static bool
swap_writer (struct inline_slot *slot, struct inline_writer *from, struct inline_writer *to)
{
  return __atomic_compare_exchange_n (&slot->writer, &from, to, false, __ATOMIC_SEQ_CST,
                                      __ATOMIC_SEQ_CST);
}

/* The number of the seat; or -1. */
static int
try_slots (struct timeout_layer *g, struct inline_writer *writer)
{
  for (int i = 0; i < INLINE_SLOTS; i++)
    if (swap_writer (&g->slots[i], NULL, writer))
      return i;
  return -1;
}

/* -1 if the device is given up. */
static int
await_slot (const struct block_device *bdev, struct inline_writer *writer)
{
  struct timeout_layer *g = layer_of (bdev);
  int number = -1;

  pthread_mutex_lock (&timeout_lock);
  __atomic_add_fetch (&g->waiting, 1, __ATOMIC_SEQ_CST);
  while (!bdev_is_given_up (bdev) && (number = try_slots (g, writer)) < 0)
    pthread_cond_wait (&g->slot_is_free, &timeout_lock);
  __atomic_sub_fetch (&g->waiting, 1, __ATOMIC_SEQ_CST);
  pthread_mutex_unlock (&timeout_lock);
  return number;
}

static void
relieve (struct work *work)
{
  struct inline_writer *writer = (struct inline_writer *)work;

  writer->handler->take_over (writer->handler);
  sem_post (&writer->relieved);
}

void
timeout_call_handlers (struct timeout_layer *g)
{
  for (unsigned int i = 0; i < INLINE_SLOTS; i++) {
    struct inline_writer *writer = __atomic_load_n (&g->slots[i].writer, __ATOMIC_SEQ_CST);

    if (writer == NULL || writer == &blocked || !swap_writer (&g->slots[i], writer, &blocked))
      continue;
    sem_init (&writer->relieved, 0, 0);
    writer->work.run = relieve;
    writer->has_io_thread = io_thread_start (&writer->work);
  }
  pthread_cond_broadcast (&g->slot_is_free);
}

/* The thread was caught, and is back.  Returns the result of its write. */
static int
await_handler (struct inline_slot *slot, struct inline_writer *writer)
{
  pthread_mutex_lock (&timeout_lock);
  const bool has_io_thread = writer->has_io_thread;
  pthread_mutex_unlock (&timeout_lock);
  while (has_io_thread && sem_wait (&writer->relieved) == -1)
    continue;
  sem_destroy (&writer->relieved);
  __atomic_store_n (&slot->writer, NULL, __ATOMIC_SEQ_CST);
  if (!has_io_thread)
    return ETIMEDOUT;
  timeout_set_handler (NULL)->has_taken_over = true;
  return BDEV_CAUGHT;
}

int
timeout_write_inline (struct bdev_io *io, uint64_t *now)
{
  struct timeout_layer *g = layer_of (io->bdev);
  struct inline_writer writer;

  writer.handler = own_handler;
  int number = try_slots (g, &writer);
  if (number < 0) {
    number = await_slot (io->bdev, &writer);
    *now = clock_now ();
  }
  if (number < 0)
    return ETIMEDOUT;
  struct inline_slot *slot = &g->slots[number];

  __atomic_store_n (&slot->since, *now, __ATOMIC_RELAXED);
  const int error = bdev_is_given_up (io->bdev) ? ETIMEDOUT : bdev_run_here (io, now);
  __atomic_store_n (&slot->since, 0, __ATOMIC_RELAXED);
  if (!swap_writer (slot, &writer, NULL))
    return await_handler (slot, &writer);
  if (__atomic_load_n (&g->waiting, __ATOMIC_SEQ_CST) > 0) {
    pthread_mutex_lock (&timeout_lock); /* who has not seen the seat is waiting after this */
    pthread_mutex_unlock (&timeout_lock);
    pthread_cond_signal (&g->slot_is_free);
  }
  return error;
}
