/* dmio
 * Copyright the dmio authors
 * SPDX-License-Identifier: BSD-3-Clause
 */

/* The suspects are the blocks of doubtful chunks whose writes may really be lost (E7).
 *
 * A leg that loses its cache loses only writes that were not flushed.  If the journal knows those,
 * the other checksums of dirty chunks stay sure (E4).  After a crash, leg servers may know what was
 * written lately.  NULL stands for all blocks.  A leg whose flush has failed may lose its writes
 * later, so the list is kept until no chunk is dirty.
 */

#include <config.h>

#include "base/block-list.h"
#include "dm-sum/sum-private.h"

void
sum_suspects_free (struct dm_sum *s)
{
  g_clear_pointer (&s->suspects, g_array_unref);
  s->suspects_are_recent = false;
}

void
sum_suspects_reset (struct dm_sum *s)
{
  sum_suspects_free (s);
  s->suspects = block_list_new ();
}

void
sum_suspects_add_change (struct dm_sum *s, const struct sum_change *change)
{
  block_list_add (s->suspects, change->run.first, change->run.first + change->run.n);
}

void
sum_suspects_add_recent (struct dm_sum *s, const GArray *recent)
{
  if (recent != NULL)
    g_array_append_vals (s->suspects, recent->data, recent->len);
  block_list_sort (s->suspects);
  s->suspects_are_recent = recent != NULL;
}

/* After a loss, a leg may go on that has not contributed to the recent set. */
void
sum_suspects_add (struct dm_sum *s, bool unflushed_only)
{
  if (s->suspects != NULL && !s->suspects_are_recent && unflushed_only &&
      sum_replay_unflushed (s, sum_suspects_add_change))
    block_list_sort (s->suspects);
  else
    sum_suspects_free (s);
}

bool
sum_suspects_next (const struct dm_sum *s, uint64_t *first, uint64_t *n, uint64_t end)
{
  if (s->suspects != NULL)
    return block_list_next (s->suspects, first, n, end);
  *n = end - MIN (*first, end);
  return *n > 0;
}

bool
dm_sum_was_doubted (struct dm_sum *s, uint64_t block)
{
  uint64_t n;

  pthread_mutex_lock (&s->lock);
  const bool is_suspect = sum_suspects_next (s, &block, &n, block + 1);
  pthread_mutex_unlock (&s->lock);
  return is_suspect;
}
