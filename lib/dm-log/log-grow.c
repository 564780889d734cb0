/* dmio
 * Copyright the dmio authors
 * SPDX-License-Identifier: BSD-3-Clause
 */

/* The volume gets larger.  Where the bitmaps of a copy have no room for that, they go on in its
 * extension; nothing moves.  A commit first writes the bits of what is new, which a start ignores
 * as long as the superblock has the old size.  So the volume has its old size or, with all its new bits,
 * the new one, whenever the power goes.  The same holds if the copies fail meanwhile, and are written
 * again later.
 */

#include <config.h>

#include <errno.h>

#include <glib.h>

#include "base/clock.h"
#include "dm-log/log-private.h"
#include "dm-log/log-wide.h"

sector_t
dm_log_largest (const struct dm_log *log)
{
  return DM_LOG_MAX_CHUNKS * log->g.chunk;
}

sector_t
dm_log_sectors_to_grow (const struct dm_log *log, sector_t volume)
{
  return dm_log_least_sectors (volume, log->g.chunk) + (sector_t) LOG_MAX_COPIES * LOG_BLOCK_SECTORS;
}

void
dm_log_resize_copy (struct dm_log *log, const struct io_region *region, sector_t room)
{
  pthread_mutex_lock (&log->lock);
  log_begin_to_look (log);
  log_wait_to_lead (log);
  for (struct log_copy *copy = log->copies; copy < log->copies + log->num_copies; copy++)
    if (copy->region.bdev == region->bdev) {
      copy->region.count = region->count;
      copy->room = room;
      if (copy->too_small)
        log_lay_out (log, copy);
    }
  log_end_to_lead (log);
  log_end_to_look (log);
  pthread_mutex_unlock (&log->lock);
}

/* Locked.  Copies that are out of use count, too: they could not come back otherwise. */
static sector_t
find_largest (const struct dm_log *log, const char **smallest)
{
  unsigned int map_blocks = log_least_blocks (dm_log_largest (log), log->g.chunk);
  const struct log_copy *copy;

  for (copy = log->copies; copy < log->copies + log->num_copies; copy++)
    if (log_is_there (copy) && !copy->too_small && log_layout_limit (&copy->layout, copy->room) < map_blocks) {
      map_blocks = log_layout_limit (&copy->layout, copy->room);
      if (smallest != NULL)
        *smallest = copy->name;
    }
  return MIN ((uint64_t) map_blocks * LOG_BLOCK_BITS, DM_LOG_MAX_CHUNKS) * log->g.chunk;
}

sector_t
dm_log_growth_limit (struct dm_log *log, const char **smallest)
{
  sector_t largest;

  if (smallest != NULL)
    *smallest = NULL;
  pthread_mutex_lock (&log->lock);
  largest = find_largest (log, smallest);
  pthread_mutex_unlock (&log->lock);
  return largest;
}

/* Locked.  Set these bits of a word, as of chunks that may differ between legs. */
static void
set_new (struct dm_log *log, uint64_t word, uint64_t bits)
{
  unsigned long legs = log_all_legs (log);
  unsigned int i;

  log_set_word (log, &log->dirty, word, bits);
  log->unreconciled[word] |= bits;
  for (; legs != 0; legs &= legs - 1) {
    i = __builtin_ctzl (legs);
    if (log->legs[i].info.state != DM_LOG_IN_SYNC)
      log_set_word (log, &log->out_of_sync[i], word, bits);
  }
}

/* Locked.  Clear the bits from chunk FIRST on, which are beyond the end, in all images of a map. */
static void
forget_map (const struct dm_log *log, struct log_map *map, uint64_t first)
{
  uint64_t bits;
  unsigned int i;

  for (i = first / 64; i < log->g.map_words; i++) {
    bits = i == first / 64 ? ~(~UINT64_C (0) << first % 64) : 0;
    map->wanted[i] &= bits;
    map->staged[i] &= bits;
    map->disk[i] &= bits;
  }
}

/* Locked.  The files of legs in use have become larger, and so have a new time: that is no change by others
 * (S4).  A start believes that only while a chunk is dirty, and the volume may have got no new one.
 */
static void
excuse_changes (struct dm_log *log, const struct bdev_stamp *stamps)
{
  unsigned long legs = log_all_legs (log) & ~log->absent;
  const uint64_t last = log->g.chunks - 1;
  struct bdev_stamp *known;

  for (; legs != 0; legs &= legs - 1) {
    known = &log->legs[__builtin_ctzl (legs)].info.stamp;
    if (!stamps[__builtin_ctzl (legs)].valid || known->size == stamps[__builtin_ctzl (legs)].size)
      continue;
    known->size = stamps[__builtin_ctzl (legs)].size;
    set_new (log, last / 64, log_bits (last, last + 1));
  }
  log_extend_lease (log, clock_date ());
}

/* What a commit that fails has to restore of each leg. */
struct old_leg {
  sector_t sectors;
  struct bdev_stamp stamp;
};

/* Locked.  The chunks that would have been new, with the last one if it was shorter. */
static void
note_lost (struct dm_log *log, const struct log_geometry *old)
{
  uint64_t chunk = old->volume / old->chunk;

  if (log->g.volume == old->volume)
    return;
  if (log->lost == NULL)
    log->lost = g_new0 (uint64_t, log->g.map_words);
  for (; chunk < log->g.chunks; chunk = (chunk | 63) + 1)
    log->lost[chunk / 64] |= log_bits (chunk, log->g.chunks);
}

/* Locked, after a commit that has failed.  Chunks that were there before may stay dirty. */
static void
shrink (struct dm_log *log, const struct log_geometry *old, const struct old_leg *legs)
{
  unsigned int i;

  note_lost (log, old);
  log_wide_end (log);
  log->g.volume = log->super.volume = old->volume;
  log->g.chunks = old->chunks;
  forget_map (log, &log->dirty, old->chunks);
  for (i = old->chunks; i < log->g.map_words * 64; i++)
    log->unreconciled[i / 64] &= ~(UINT64_C (1) << i % 64);
  for (i = 0; i < log->num_legs; i++) {
    forget_map (log, &log->out_of_sync[i], old->chunks);
    log->legs[i].info.sectors = legs[i].sectors;
    log->legs[i].info.stamp = legs[i].stamp;
  }
}

/* Locked.  Give the bitmaps room for VOLUME, in memory and on all copies, and have the next commit write all their
 * blocks that are new: an extension may hold anything.  A copy keeps its extension also if that commit fails.  False:
 * no memory.
 */
static bool
make_room (struct dm_log *log, sector_t volume)
{
  const unsigned int blocks = log_least_blocks (volume, log->g.chunk);

  if (blocks > log->g.map_blocks && !log_enlarge (log, blocks))
    return false;
  for (struct log_copy *copy = log->copies; copy < log->copies + log->num_copies; copy++)
    if (log_is_there (copy) && !copy->too_small && log_layout_blocks (&copy->layout) < blocks)
      copy->layout.extension = blocks - copy->layout.map_blocks;
  for (unsigned int i = log_least_blocks (log->g.volume, log->g.chunk); i < blocks; i++) {
    log_flag_block (log->sets, log_block_at (&log->g, (struct log_place) { LOG_DIRTY, 0, i }));
    for (unsigned int slot = 0; slot < log->num_legs; slot++)
      log_flag_block (log->sets, log_block_at (&log->g, (struct log_place) { LOG_OUT_OF_SYNC, slot, i }));
  }
  return true;
}

/* Locked, with restoring and leading set. */
static int
grow (struct dm_log *log, sector_t volume, const sector_t *sectors,
      const struct bdev_stamp *stamps)
{
  const struct log_geometry old = log->g;
  struct log_geometry g;
  struct old_leg before[LOG_MAX_LEGS];
  uint64_t chunk;
  unsigned int i;

  if (volume == 0 || volume > find_largest (log, NULL))
    return -EFBIG;
  if (!make_room (log, volume))
    return -ENOMEM;
  g = log->g;
  log_geometry_resize (&g, volume);
  log->g.volume = log->super.volume = g.volume;
  log->g.chunks = g.chunks;
  chunk = volume > old.volume ? old.volume / old.chunk : g.chunks;
  if (chunk < old.chunks)       /* who is just making the old part equal has not made the new one so */
    log->differs[chunk]++;
  for (; chunk < g.chunks; chunk = (chunk | 63) + 1)
    set_new (log, chunk / 64, log_bits (chunk, g.chunks));
  for (i = 0; i < log->num_legs; i++) {
    before[i] = (struct old_leg) { log->legs[i].info.sectors, log->legs[i].info.stamp };
    log->legs[i].info.sectors = sectors[i];
  }
  excuse_changes (log, stamps);
  log->super_wanted++;
  log->growing = true;
  log_run_commit (log);
  log->growing = false;
  if (!log->dead) {
    g_clear_pointer (&log->lost, g_free);
    return 0;
  }
  shrink (log, &old, before);
  return -EIO;
}

int
dm_log_grow (struct dm_log *log, sector_t volume, const sector_t *sectors,
      const struct bdev_stamp *stamps)
{
  int r;

  pthread_mutex_lock (&log->lock);
  log_begin_to_look (log);
  log_wait_to_lead (log);
  r = log->dead ? -EIO : grow (log, volume, sectors, stamps);
  log_end_to_lead (log);
  log_end_to_look (log);
  pthread_mutex_unlock (&log->lock);
  return r;
}
