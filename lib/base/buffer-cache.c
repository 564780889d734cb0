/* dmio
 * Copyright the dmio authors
 * SPDX-License-Identifier: BSD-3-Clause
 */

#include <config.h>

#include <pthread.h>
#include <stdlib.h>
#include <sys/mman.h>

#include <glib.h>

#include "base/buffer-cache.h"
#include "base/clock.h"
#include "dm-io.h"

/* Buffers of these sizes are rounded up to a power of two, and kept. */
#define LEAST_BYTES ((size_t)64 << 10)
#define MOST_BYTES ((size_t)4 << 20)
#define KEPT_BYTES ((size_t)16 << 20)

/* The beginning of a buffer that is kept. */
struct kept {
  struct kept *next;
  size_t size;
};

static pthread_mutex_t lock = PTHREAD_MUTEX_INITIALIZER; /* owns the next three */
static struct kept *newest;
static size_t kept_bytes;
static uint64_t put_at;

/* 0 if such a buffer is not kept. */
static size_t
kept_size (size_t size)
{
  return size >= LEAST_BYTES && size <= MOST_BYTES ? (size_t)1 << g_bit_storage (size - 1) : 0;
}

static void *
take (size_t size)
{
  struct kept **link = &newest, *found;

  pthread_mutex_lock (&lock);
  while ((found = *link) != NULL && found->size != size)
    link = &found->next;
  if (found != NULL) {
    *link = found->next;
    kept_bytes -= size;
  }
  pthread_mutex_unlock (&lock);
  return found;
}

/* Large aligned buffers would fragment the heap of each thread, so they are mapped. */
void *
buffer_cache_get (size_t size)
{
  void *buffer = kept_size (size) != 0 ? take (kept_size (size)) : NULL;

  if (buffer != NULL)
    return buffer;
  if (size < LEAST_BYTES)
    return posix_memalign (&buffer, DM_IO_PAGE_SIZE, size) == 0 ? buffer : NULL;
  buffer = mmap (NULL, MAX (size, kept_size (size)), PROT_READ | PROT_WRITE,
                 MAP_PRIVATE | MAP_ANONYMOUS, -1, 0);
  return buffer != MAP_FAILED ? buffer : NULL;
}

/* Called with the lock.  Frees the oldest buffers. */
static void
shrink (size_t most)
{
  struct kept **link = &newest;

  for (kept_bytes = 0; *link != NULL && kept_bytes + (*link)->size <= most; link = &(*link)->next)
    kept_bytes += (*link)->size;
  while (*link != NULL) {
    struct kept *old = *link;

    *link = old->next;
    munmap (old, old->size);
  }
}

void
buffer_cache_put (void *buffer, size_t size)
{
  struct kept *k = buffer;

  if (size < LEAST_BYTES)
    free (buffer);
  else if (size > MOST_BYTES)
    munmap (buffer, size);
  if (kept_size (size) == 0)
    return;
  pthread_mutex_lock (&lock);
  *k = (struct kept){ newest, kept_size (size) };
  newest = k;
  kept_bytes += k->size;
  put_at = clock_now ();
  if (kept_bytes > KEPT_BYTES)
    shrink (KEPT_BYTES);
  pthread_mutex_unlock (&lock);
}

void
buffer_cache_clear (void)
{
  pthread_mutex_lock (&lock);
  shrink (0);
  pthread_mutex_unlock (&lock);
}

void
buffer_cache_expire (void)
{
  pthread_mutex_lock (&lock);
  if (newest != NULL && clock_now () - put_at >= NSEC_PER_SEC)
    shrink (0);
  pthread_mutex_unlock (&lock);
}
