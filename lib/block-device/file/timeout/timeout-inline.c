/* dmio
 * Copyright the dmio authors
 * SPDX-License-Identifier: BSD-3-Clause
 */

/* A write to the page cache is a copy in memory, which costs less than handing it to another
 * thread.  So a client's thread writes inline, while it holds one of the device's few slots.
 *
 * Taking and leaving a slot needs no lock.  The writer is removed from its slot by a compare and
 * swap, which only one side can win.  If the writing thread wins, its write has ended normally.  If
 * timeout_call_handlers wins, the thread counts as blocked, and its takeover handler runs.
 */

#include <config.h>

#include "base/clock.h"
#include "block-device/file/timeout/timeout-private.h"

struct inline_writer {
  struct work work;
  struct timeout_handler *handler;
  sem_t handler_done; /* initialised only when the thread is found blocked */
  bool has_io_thread; /* else the handler could not be started */
};

/* Takes the place of a blocked writer, so that the slot stays busy until its call returns. */
static struct inline_writer blocked;

thread_local struct timeout_handler *timeout_own_handler;

struct timeout_handler *
timeout_set_handler (struct timeout_handler *handler)
{
  struct timeout_handler *former = timeout_own_handler;

  timeout_own_handler = handler;
  return former;
}

static bool
swap_writer (struct inline_slot *slot, struct inline_writer *from, struct inline_writer *to)
{
  return __atomic_compare_exchange_n (&slot->writer, &from, to, false, __ATOMIC_SEQ_CST,
                                      __ATOMIC_SEQ_CST);
}

/* Returns the number of the slot that WRITER has got, or -1. */
static int
try_slots (struct timeout_layer *layer, struct inline_writer *writer)
{
  for (int i = 0; i < INLINE_SLOTS; i++)
    if (swap_writer (&layer->slots[i], NULL, writer))
      return i;
  return -1;
}

/* The same, but waits for a slot.  -1 if the device is abandoned. */
static int
await_slot (const struct block_device *bdev, struct inline_writer *writer)
{
  struct timeout_layer *layer = layer_of (bdev);
  int number = -1;

  pthread_mutex_lock (&timeout_lock);
  __atomic_add_fetch (&layer->waiting, 1, __ATOMIC_SEQ_CST);
  while (!bdev_is_given_up (bdev) && (number = try_slots (layer, writer)) < 0)
    pthread_cond_wait (&layer->slot_is_free, &timeout_lock);
  __atomic_sub_fetch (&layer->waiting, 1, __ATOMIC_SEQ_CST);
  pthread_mutex_unlock (&timeout_lock);
  return number;
}

static void
run_handler (struct work *work)
{
  struct inline_writer *writer = (struct inline_writer *)work;

  writer->handler->take_over (writer->handler);
  sem_post (&writer->handler_done);
}

void
timeout_call_handlers (struct timeout_layer *layer)
{
  for (unsigned int i = 0; i < INLINE_SLOTS; i++) {
    struct inline_writer *writer = __atomic_load_n (&layer->slots[i].writer, __ATOMIC_SEQ_CST);

    if (writer == NULL || writer == &blocked || !swap_writer (&layer->slots[i], writer, &blocked))
      continue;
    sem_init (&writer->handler_done, 0, 0);
    writer->work.run = run_handler;
    writer->has_io_thread = io_thread_start (&writer->work);
  }
  pthread_cond_broadcast (&layer->slot_is_free);
}

/* For a blocked thread whose system call has returned.  Returns the result of its write.  Taking
 * the lock waits until timeout_call_handlers has finished with WRITER.
 */
static int
await_handler (struct inline_slot *slot, struct inline_writer *writer)
{
  pthread_mutex_lock (&timeout_lock);
  const bool has_io_thread = writer->has_io_thread;
  pthread_mutex_unlock (&timeout_lock);
  if (has_io_thread)
    semaphore_wait (&writer->handler_done, UINT64_MAX);
  sem_destroy (&writer->handler_done);
  __atomic_store_n (&slot->writer, NULL, __ATOMIC_SEQ_CST);
  if (!has_io_thread)
    return ETIMEDOUT;
  timeout_set_handler (NULL)->has_taken_over = true;
  return BDEV_CAUGHT;
}

int
timeout_write_inline (struct bdev_io *io, uint64_t *now)
{
  struct timeout_layer *layer = layer_of (io->bdev);
  struct inline_writer writer;

  writer.handler = timeout_own_handler;
  int number = try_slots (layer, &writer);
  if (number < 0) {
    number = await_slot (io->bdev, &writer);
    *now = clock_now ();
  }
  if (number < 0)
    return ETIMEDOUT;
  struct inline_slot *slot = &layer->slots[number];
  struct blocking_call *call = closer_call_begin (layer->medium);

  __atomic_store_n (&slot->since, *now, __ATOMIC_RELAXED);
  const int error = bdev_is_given_up (io->bdev) ? ETIMEDOUT : bdev_run_here (io, now);
  __atomic_store_n (&slot->since, 0, __ATOMIC_RELAXED);
  closer_call_end (call);
  if (!swap_writer (slot, &writer, NULL))
    return await_handler (slot, &writer);
  if (__atomic_load_n (&layer->waiting, __ATOMIC_SEQ_CST) > 0) {
    /* A thread that has missed the free slot holds the lock until it waits for the signal. */
    pthread_mutex_lock (&timeout_lock);
    pthread_mutex_unlock (&timeout_lock);
    pthread_cond_signal (&layer->slot_is_free);
  }
  return error;
}
