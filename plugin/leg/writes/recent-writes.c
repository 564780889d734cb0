/* dmio
 * Copyright the dmio authors
 * SPDX-License-Identifier: BSD-3-Clause
 */

/* There are two sets: the writes since the last checkpoint began, and those before it, which are
 * forgotten when it ends.  A set is a table from the number of a word to its bits.  One that would
 * become too large is NULL, which stands for all blocks.
 */

#include <config.h>

#include <pthread.h>
#include <string.h>

#include "dm-sum/dm-sum.h"
#include "leg/writes/recent-writes.h"

#define WORD_BLOCKS 64
#define MOST_WORDS (REPLICA_MOST_RECENT / 2) /* in one set */

static_assert (sizeof (void *) == sizeof (uint64_t));

struct recent_writes {
  pthread_mutex_t lock; /* owns the rest; a leaf */
  GHashTable *older, *newer;
  uint64_t checkpoint; /* that has begun, and not ended; or 0 */
  uint64_t sectors;    /* of the last one that has ended */
};

struct recent_writes *
recent_writes_new (void)
{
  struct recent_writes *r = g_new0 (struct recent_writes, 1);

  pthread_mutex_init (&r->lock, NULL);
  return r;
}

void
recent_writes_free (struct recent_writes *r)
{
  recent_writes_forget (r);
  pthread_mutex_destroy (&r->lock);
  g_free (r);
}

static uint64_t
get_bits (GHashTable *set, uint64_t word)
{
  return set != NULL ? GPOINTER_TO_SIZE (g_hash_table_lookup (set, GSIZE_TO_POINTER (word))) :
                       UINT64_MAX;
}

static void
add_bits (GHashTable **set, uint64_t word, uint64_t bits)
{
  const uint64_t before = get_bits (*set, word);

  if (before == 0 && g_hash_table_size (*set) == MOST_WORDS)
    g_clear_pointer (set, g_hash_table_destroy);
  else if ((bits & ~before) != 0)
    g_hash_table_insert (*set, GSIZE_TO_POINTER (word), GSIZE_TO_POINTER (before | bits));
}

void
recent_writes_add (struct recent_writes *r, uint64_t offset, uint64_t length)
{
  const uint64_t end = (offset + length + DM_SUM_BYTES - 1) / DM_SUM_BYTES;

  pthread_mutex_lock (&r->lock);
  for (uint64_t at = offset / DM_SUM_BYTES, n; at < end && r->newer != NULL; at += n) {
    n = MIN (WORD_BLOCKS - at % WORD_BLOCKS, end - at);
    add_bits (&r->newer, at / WORD_BLOCKS, UINT64_MAX >> (WORD_BLOCKS - n) << at % WORD_BLOCKS);
  }
  pthread_mutex_unlock (&r->lock);
}

/* Called with the lock. */
static void
begin_checkpoint (struct recent_writes *r, uint64_t checkpoint)
{
  GHashTableIter iter;
  void *word, *bits;

  if (r->newer == NULL) {
    g_clear_pointer (&r->older, g_hash_table_destroy);
    r->newer = g_hash_table_new (NULL, NULL);
  }
  for (g_hash_table_iter_init (&iter, r->newer); g_hash_table_iter_next (&iter, &word, &bits);)
    add_bits (&r->older, GPOINTER_TO_SIZE (word), GPOINTER_TO_SIZE (bits));
  g_hash_table_remove_all (r->newer);
  r->checkpoint = checkpoint;
}

void
recent_writes_checkpoint (struct recent_writes *r, uint64_t checkpoint, uint64_t sectors)
{
  pthread_mutex_lock (&r->lock);
  if (sectors == 0)
    begin_checkpoint (r, checkpoint);
  else if (checkpoint == r->checkpoint) {
    g_clear_pointer (&r->older, g_hash_table_destroy);
    r->older = g_hash_table_new (NULL, NULL);
    r->sectors = sectors;
    r->checkpoint = 0;
  }
  pthread_mutex_unlock (&r->lock);
}

void
recent_writes_forget (struct recent_writes *r)
{
  pthread_mutex_lock (&r->lock);
  g_clear_pointer (&r->older, g_hash_table_destroy);
  g_clear_pointer (&r->newer, g_hash_table_destroy);
  r->checkpoint = 0;
  pthread_mutex_unlock (&r->lock);
}

uint64_t
recent_writes_word (struct recent_writes *r, uint64_t word)
{
  pthread_mutex_lock (&r->lock);
  const uint64_t bits = word >= r->sectors / DM_SUM_SECTORS / WORD_BLOCKS ?
                          UINT64_MAX :
                          get_bits (r->older, word) | get_bits (r->newer, word);
  pthread_mutex_unlock (&r->lock);
  return bits;
}

static void
append_set (GByteArray *list, GHashTable *set)
{
  GHashTableIter iter;
  void *word, *bits;

  for (g_hash_table_iter_init (&iter, set); g_hash_table_iter_next (&iter, &word, &bits);) {
    const struct replica_recent_entry entry = { GUINT64_TO_LE (GPOINTER_TO_SIZE (word)),
                                                GUINT64_TO_LE (GPOINTER_TO_SIZE (bits)) };

    g_byte_array_append (list, (const guint8 *)&entry, sizeof entry);
  }
}

/* Called with the lock. */
static GBytes *
make_list (const struct recent_writes *r, uint64_t replica, uint32_t cache)
{
  const uint64_t entries = g_hash_table_size (r->older) + g_hash_table_size (r->newer);
  struct replica_recent_header header = { .replica = GUINT64_TO_LE (replica),
                                          .cache = GUINT64_TO_LE (cache),
                                          .sectors = GUINT64_TO_LE (r->sectors),
                                          .entries = GUINT64_TO_LE (entries) };
  GByteArray *list = g_byte_array_new ();

  memcpy (header.magic, REPLICA_RECENT_MAGIC, sizeof header.magic);
  g_byte_array_append (list, (const guint8 *)&header, sizeof header);
  append_set (list, r->older);
  append_set (list, r->newer);
  return g_byte_array_free_to_bytes (list);
}

GBytes *
recent_writes_list (struct recent_writes *r, uint64_t replica, uint32_t cache)
{
  pthread_mutex_lock (&r->lock);
  GBytes *list = r->older != NULL && r->newer != NULL ? make_list (r, replica, cache) :
                                                        g_bytes_new_static ("", 1);
  pthread_mutex_unlock (&r->lock);
  return list;
}
