/* dmio
 * Copyright the dmio authors
 * SPDX-License-Identifier: BSD-3-Clause
 */

/* Changes of the bitmaps in memory: dirty chunks, and chunks out of sync on a leg.  All functions
 * but log_get_chunks are called with log->lock.
 */

#include <config.h>

#include <glib.h>

#include "dm-log/log-private.h"

void
log_clear_word (struct dm_log *log, struct log_map *map, uint64_t word,
                uint64_t bits)
{
  if ((map->wanted[word] & bits) == 0)
    return;
  map->wanted[word] &= ~bits;
  log_flag_block (log->clears, log_block_of (log, map, word * 64));
}

void
log_set_dirty_out_of_sync (struct dm_log *log, unsigned int leg)
{
  unsigned int i;

  for (i = 0; i < log->g.map_words; i++)
    if (log->dirty.wanted[i] != 0)
      log_set_word (log, &log->out_of_sync[leg], i, log->dirty.wanted[i]);
}

void
log_set_all_out_of_sync (struct dm_log *log, unsigned int leg)
{
  uint64_t bit, end = log->g.chunks;

  log->lacking |= 1UL << leg;
  for (bit = 0; bit < end; bit = (bit | 63) + 1)
    log_set_word (log, &log->out_of_sync[leg], bit / 64, log_bits (bit, end));
}

bool
log_has_dirty (const struct dm_log *log)
{
  return log_next_bit (log->dirty.wanted, 0, log->g.chunks) < log->g.chunks;
}

void
log_get_chunks (const struct dm_log *log, sector_t sector, sector_t count,
                uint64_t *first, uint64_t *end)
{
  unsigned int shift = __builtin_ctzll (log->g.chunk);

  *first = sector >> shift;
  *end = count == 0 ? *first : ((sector + count - 1) >> shift) + 1;
}
