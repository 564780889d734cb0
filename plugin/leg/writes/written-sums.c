/* dmio
 * Copyright the dmio authors
 * SPDX-License-Identifier: BSD-3-Clause
 */

/* Writes are frequent, and lookups come only after a crash.  So each write is appended to a list,
 * which is searched from its end.  When the list is full it takes the place of the one before it.
 */

#include <config.h>

#include <pthread.h>
#include <string.h>

#include <glib.h>

#include "leg/writes/written-sums.h"

/* A list ends when it has so many words: for 2 GiB of large writes, or 170,000 small ones. */
#define MOST_WORDS (1U << 19)

/* An entry is its checksums, its first block, and the number of its blocks.  With this bit in the
 * last word there is one checksum for all of them.
 */
#define ALL_ALIKE (UINT64_C (1) << 63)

struct written_sums {
  pthread_mutex_t lock; /* owns the rest; a leaf */
  GArray *older, *newer;
};

static GArray *
new_list (void)
{
  return g_array_new (FALSE, FALSE, sizeof (uint64_t));
}

struct written_sums *
written_sums_new (void)
{
  struct written_sums *w = g_new (struct written_sums, 1);

  pthread_mutex_init (&w->lock, NULL);
  w->older = new_list ();
  w->newer = new_list ();
  return w;
}

void
written_sums_free (struct written_sums *w)
{
  g_array_unref (w->older);
  g_array_unref (w->newer);
  pthread_mutex_destroy (&w->lock);
  g_free (w);
}

/* Called with the lock. */
static void
begin_list (struct written_sums *w)
{
  g_array_unref (w->older);
  w->older = w->newer;
  w->newer = new_list ();
}

static void
append (struct written_sums *w, const uint64_t *sums, uint64_t count, uint64_t first, uint64_t last)
{
  const uint64_t trailer[] = { first, last };

  pthread_mutex_lock (&w->lock);
  if (w->newer->len + count + G_N_ELEMENTS (trailer) > MOST_WORDS)
    begin_list (w);
  g_array_append_vals (w->newer, sums, count);
  g_array_append_vals (w->newer, trailer, G_N_ELEMENTS (trailer));
  pthread_mutex_unlock (&w->lock);
}

void
written_sums_set (struct written_sums *w, uint64_t first, uint64_t n, const uint64_t *sums)
{
  append (w, sums, n, first, n);
}

void
written_sums_fill (struct written_sums *w, uint64_t first, uint64_t n, uint64_t sum)
{
  append (w, &sum, 1, first, n | ALL_ALIKE);
}

/* Take from LIST the checksums of the blocks that are not yet IS_FOUND. */
static void
search (const GArray *list, uint64_t first, uint64_t n, uint64_t *sums, bool *is_found)
{
  const uint64_t *const words = (const void *)list->data;

  for (size_t at = list->len; at > 0;) {
    const bool are_alike = words[at - 1] & ALL_ALIKE;
    const uint64_t from = words[at - 2], count = words[at - 1] & ~ALL_ALIKE;

    at -= 2 + (are_alike ? 1 : count);
    for (uint64_t block = MAX (from, first); block < MIN (from + count, first + n); block++)
      if (!is_found[block - first]) {
        is_found[block - first] = true;
        sums[block - first] = words[at + (are_alike ? 0 : block - from)];
      }
  }
}

void
written_sums_get (struct written_sums *w, uint64_t first, uint64_t n, uint64_t *sums)
{
  bool *is_found = g_new0 (bool, n);

  memset (sums, 0, n * sizeof *sums);
  pthread_mutex_lock (&w->lock);
  search (w->newer, first, n, sums, is_found);
  search (w->older, first, n, sums, is_found);
  pthread_mutex_unlock (&w->lock);
  g_free (is_found);
}

void
written_sums_age (struct written_sums *w)
{
  pthread_mutex_lock (&w->lock);
  begin_list (w);
  pthread_mutex_unlock (&w->lock);
}

void
written_sums_forget (struct written_sums *w)
{
  pthread_mutex_lock (&w->lock);
  begin_list (w);
  begin_list (w);
  pthread_mutex_unlock (&w->lock);
}
