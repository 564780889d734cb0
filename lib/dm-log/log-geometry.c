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

/* An extension consists of rows, each with one block of the dirty bitmap and of that of each slot. */
#define ROW (1 + LOG_MAX_LEGS)

/* The longest bitmaps make a copy as large with an extension as without. */
G_STATIC_ASSERT ((LOG_DIRTY_AT + LOG_MAX_LEGS + LOG_MAX_COPIES + ROW * (DM_LOG_MAX_CHUNKS / LOG_BLOCK_BITS + 1)) *
                 LOG_BLOCK_SECTORS <= DM_LOG_MAX_SECTORS);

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

bool
log_layout_init (struct log_geometry *g, sector_t volume, sector_t chunk, unsigned int map_blocks)
{
  struct log_geometry whole;

  if (map_blocks == 0 || !log_geometry_init (&whole, volume, chunk, 0) ||
      !log_geometry_init (g, 1, chunk, map_blocks))
    return false;
  g->volume = volume;
  g->chunks = whole.chunks;
  g->extension = MAX (blocks_for (g->chunks), map_blocks) - map_blocks;
  return true;
}

static unsigned int
row_at (const struct log_geometry *g, unsigned int row)
{
  return log_where_at (g, LOG_MAX_COPIES) + row * ROW;
}

unsigned int
log_layout_limit (const struct log_geometry *g, sector_t sectors)
{
  const uint64_t blocks = sectors / LOG_BLOCK_SECTORS;
  const uint64_t rows = blocks > row_at (g, 0) ? (blocks - row_at (g, 0)) / ROW : 0;

  return MIN (g->map_blocks + MAX (rows, g->extension), blocks_for (DM_LOG_MAX_CHUNKS));
}

sector_t
log_copy_sectors (const struct log_geometry *g)
{
  return (sector_t) (g->extension > 0 ? row_at (g, g->extension) : g->blocks) * LOG_BLOCK_SECTORS;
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

bool
log_used_part (const struct log_geometry *g, unsigned int num_legs, unsigned int i,
               unsigned int *first, unsigned int *end)
{
  *first = i == 0 ? LOG_DIRTY_AT : row_at (g, i - 1);
  *end = i == 0 ? log_used_blocks (g, num_legs) : *first + 1 + num_legs;
  return i <= g->extension;
}

unsigned int
log_leg_at (const struct log_geometry *g, unsigned int slot)
{
  return log_used_blocks (g, slot);
}

unsigned int
log_block_at (const struct log_geometry *g, struct log_place place)
{
  if (place.type != LOG_LEG && place.index >= g->map_blocks)
    return row_at (g, place.index - g->map_blocks) + (place.type == LOG_DIRTY ? 0 : 1 + place.slot);
  if (place.type == LOG_DIRTY)
    return LOG_DIRTY_AT + place.index;
  return log_leg_at (g, place.slot) + (place.type == LOG_LEG ? 0 : 1 + place.index);
}

/* BLOCK is counted from the beginning of the extension. */
static struct log_place
place_in_extension (const struct log_geometry *g, unsigned int block)
{
  const unsigned int index = g->map_blocks + block / ROW;

  if (block % ROW == 0)
    return (struct log_place) { LOG_DIRTY, 0, index };
  return (struct log_place) { LOG_OUT_OF_SYNC, block % ROW - 1, index };
}

struct log_place
log_place (const struct log_geometry *g, unsigned int block)
{
  unsigned int leg, in_leg;

  if (block < LOG_LABEL_AT)
    return (struct log_place) { LOG_SUPER, 0, 0 };
  if (block < LOG_DIRTY_AT)
    return (struct log_place) { LOG_LABEL, 0, 0 };
  if (block >= row_at (g, 0))
    return place_in_extension (g, block - row_at (g, 0));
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
