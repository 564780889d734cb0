/* dmio
 * Copyright the dmio authors
 * SPDX-License-Identifier: BSD-3-Clause
 */

/* Where the blocks of a copy of the log are: see log-format.h. */

#include <config.h>

#include "dm-log/log-format.h"

/* A new log has bitmaps for so many times the size of its volume, but not more blocks for that. */
#define GROWTH 4
#define GROWTH_BLOCKS 64

static uint64_t
count_chunks (sector_t volume, sector_t chunk)
{
  return volume / chunk + (volume % chunk != 0);
}

static unsigned int
blocks_for (uint64_t chunks)
{
  return (chunks + LOG_BLOCK_BITS - 1) / LOG_BLOCK_BITS;
}

unsigned int
log_least_blocks (sector_t volume, sector_t chunk)
{
  return chunk == 0 ? 0 : blocks_for (count_chunks (volume, chunk));
}

bool
log_geometry_resize (struct log_geometry *g, sector_t volume)
{
  uint64_t chunks = count_chunks (volume, g->chunk);

  if (volume == 0 || chunks > DM_LOG_MAX_CHUNKS || blocks_for (chunks) > g->map_blocks)
    return false;
  g->volume = volume;
  g->chunks = chunks;
  return true;
}

bool
log_geometry_init (struct log_geometry *g, sector_t volume, sector_t chunk,
                   unsigned int map_blocks)
{
  uint64_t chunks;

  *g = (struct log_geometry) { .chunk = chunk, .map_blocks = map_blocks };
  if (chunk < DM_LOG_MIN_CHUNK || chunk > DM_LOG_MAX_CHUNK ||
      (chunk & (chunk - 1)) != 0 || map_blocks > blocks_for (DM_LOG_MAX_CHUNKS))
    return false;
  chunks = count_chunks (volume, chunk);
  if (map_blocks == 0)
    g->map_blocks = MAX (blocks_for (chunks), MIN (blocks_for (GROWTH * chunks), GROWTH_BLOCKS));
  if (!log_geometry_resize (g, volume))
    return false;
  g->map_words = g->map_blocks * LOG_BLOCK_WORDS;
  g->blocks = log_used_blocks (g, LOG_MAX_LEGS);
  return true;
}

/* The places of the copies count for more than a part of the room to grow. */
bool
log_geometry_fit (struct log_geometry *g, sector_t sectors)
{
  const unsigned int least = blocks_for (g->chunks);

  if (log_copy_sectors (g) <= sectors)
    return true;
  while (g->map_blocks > least && log_where_at (g, LOG_MAX_COPIES) > sectors / LOG_BLOCK_SECTORS)
    log_geometry_init (g, g->volume, g->chunk, g->map_blocks - 1);
  return log_copy_sectors (g) <= sectors;
}

unsigned int
log_used_blocks (const struct log_geometry *g, unsigned int num_legs)
{
  return LOG_DIRTY_AT + g->map_blocks + num_legs * (1 + g->map_blocks);
}

unsigned int
log_leg_at (const struct log_geometry *g, unsigned int slot)
{
  return log_used_blocks (g, slot);
}

unsigned int
log_block_at (const struct log_geometry *g, struct log_place place)
{
  if (place.type == LOG_DIRTY)
    return LOG_DIRTY_AT + place.index;
  return log_leg_at (g, place.slot) + (place.type == LOG_LEG ? 0 : 1 + place.index);
}

struct log_place
log_place (const struct log_geometry *g, unsigned int block)
{
  unsigned int leg, in_leg;

  if (block < LOG_LABEL_AT)
    return (struct log_place) { LOG_SUPER, 0, 0 };
  if (block < LOG_DIRTY_AT)
    return (struct log_place) { LOG_LABEL, 0, 0 };
  block -= LOG_DIRTY_AT;
  if (block < g->map_blocks)
    return (struct log_place) { LOG_DIRTY, 0, block };
  block -= g->map_blocks;
  leg = block / (1 + g->map_blocks);
  in_leg = block % (1 + g->map_blocks);
  if (in_leg == 0)
    return (struct log_place) { LOG_LEG, leg, 0 };
  return (struct log_place) { LOG_OUT_OF_SYNC, leg, in_leg - 1 };
}
