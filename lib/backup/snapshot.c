/* dmio
 * Copyright the dmio authors
 * SPDX-License-Identifier: BSD-3-Clause
 */

#include <config.h>

#include <string.h>

#include "base/clock.h"
#include "config/owner.h"
#include "backup/tracker.h"

#define MAX_SAVED_BYTES ((size_t)64 << 20)
#define STALL_NSEC (2 * NSEC_PER_SEC)

enum { UNWANTED, WANTED, READING };

struct snapshot {
  struct dm_mirror *mirror;
  struct extents extents;

  pthread_mutex_t lock; /* owns the rest; a leaf, not held over I/O */
  pthread_cond_t progress;
  uint8_t *states;
  uint64_t cursor;      /* no extent before it is WANTED */
  unsigned int reading; /* how many are READING */
  GQueue saved;         /* struct extent */
  size_t saved_bytes;
  uint64_t deadline; /* for the reader to come back; UINT64_MAX while it is here */
  char *failure;
};

struct snapshot *
snapshot_new (struct dm_mirror *m, struct extents extents, uint8_t *wanted)
{
  struct snapshot *s = g_new (struct snapshot, 1);

  *s = (struct snapshot){ m, extents, .deadline = clock_now () + STALL_NSEC };
  s->states = wanted;
  pthread_mutex_init (&s->lock, NULL);
  clock_cond_init (&s->progress);
  return s;
}

void
snapshot_free (struct snapshot *s)
{
  if (s == NULL)
    return;
  g_queue_clear_full (&s->saved, g_free);
  pthread_cond_destroy (&s->progress);
  pthread_mutex_destroy (&s->lock);
  g_free (s->failure);
  g_free (s->states);
  g_free (s);
}

/* Locked. */
static void
abandon (struct snapshot *s, const char *why)
{
  if (s->failure == NULL)
    s->failure = g_strdup (why);
  pthread_cond_broadcast (&s->progress);
}

/* Locked, but not during the read. */
static void
save (struct snapshot *s, uint64_t index)
{
  g_autofree char *why = NULL;

  s->states[index] = READING;
  s->reading++;
  pthread_mutex_unlock (&s->lock);
  struct extent *extent = extent_read (s->mirror, s->extents, index, &why);
  pthread_mutex_lock (&s->lock);
  s->states[index] = UNWANTED;
  s->reading--;
  if (extent == NULL)
    abandon (s, why);
  else {
    s->saved_bytes += sizeof *extent + extent->bytes;
    g_queue_push_tail (&s->saved, extent);
  }
  pthread_cond_broadcast (&s->progress);
}

void
snapshot_preserve (struct snapshot *s, uint64_t index)
{
  pthread_mutex_lock (&s->lock);
  while (s->failure == NULL && s->states[index] != UNWANTED)
    if (s->states[index] == READING)
      pthread_cond_wait (&s->progress, &s->lock);
    else if (s->saved_bytes < MAX_SAVED_BYTES)
      save (s, index);
    else if (clock_now () < s->deadline)
      clock_wait (&s->progress, &s->lock, s->deadline);
    else
      abandon (s, "the instant was given up, since dmioctl stalled and clients would have had to "
                  "wait; try again, with TMPDIR on a quicker disk");
  pthread_mutex_unlock (&s->lock);
}

/* Locked.  False if all extents have been saved. */
static bool
advance (struct snapshot *s)
{
  const uint64_t n = extents_count (s->extents);
  const uint8_t *next = memchr (s->states + s->cursor, WANTED, n - s->cursor);

  s->cursor = next != NULL ? (uint64_t)(next - s->states) : n;
  if (next != NULL)
    save (s, s->cursor);
  else if (s->reading > 0)
    pthread_cond_wait (&s->progress, &s->lock);
  else
    return false;
  return true;
}

struct extent *
snapshot_take (struct snapshot *s, char **error)
{
  struct extent *extent = NULL;

  pthread_mutex_lock (&s->lock);
  s->deadline = UINT64_MAX;
  while (s->failure == NULL && s->saved.length == 0 && advance (s))
    continue;
  if (s->failure != NULL)
    refuse (error, "%s", s->failure);
  else if ((extent = g_queue_pop_head (&s->saved)) != NULL)
    s->saved_bytes -= sizeof *extent + extent->bytes;
  s->deadline = clock_now () + STALL_NSEC;
  pthread_cond_broadcast (&s->progress);
  pthread_mutex_unlock (&s->lock);
  return extent;
}

void
snapshot_abandon (struct snapshot *s)
{
  pthread_mutex_lock (&s->lock);
  abandon (s, "it was abandoned");
  pthread_mutex_unlock (&s->lock);
}
