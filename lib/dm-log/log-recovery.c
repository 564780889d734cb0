/* dmio
 * Copyright the dmio authors
 * SPDX-License-Identifier: BSD-3-Clause
 */

/* Recovery of legs (S1).  Only dm_log_copied clears out-of-sync bits.  Only dm_log_join sets the
 * state of a leg to in sync, when no such bit is left.  log->lock owns both.
 */

#include <config.h>

#include <errno.h>

#include <glib.h>

#include "dm-log/log-private.h"

void
dm_log_recover (struct dm_log *log, unsigned int leg, const struct bdev_stamp *stamp)
{
  pthread_mutex_lock (&log->lock);
  log->absent &= ~(1UL << leg);
  log_recompute_lease (log);
  if (stamp != NULL)
    log_set_stamp (log, leg, stamp);
  /* The leg is about to be written: before that, the superblock must not count this epoch as quiet
   * any more.  A commit under way may be writing one that does.
   */
  log->super_wanted += log->quiet > 0 || log->leading;
  pthread_mutex_unlock (&log->lock);
}

void
dm_log_set_dirty_out_of_sync (struct dm_log *log, unsigned int leg)
{
  pthread_mutex_lock (&log->lock);
  log_set_dirty_out_of_sync (log, leg);
  pthread_mutex_unlock (&log->lock);
}

/* Locked.  The chunks of one word that have to be copied to the leg. */
static uint64_t
to_copy (const struct dm_log *log, unsigned int leg, uint64_t word)
{
  const struct log_map *map = &log->out_of_sync[leg];

  return map->wanted[word] & ~map->doubtful[word];
}

/* Locked.  Those of LEGS to which any of these chunks of one word has to be copied. */
static unsigned long
which_out_of_sync (const struct dm_log *log, unsigned long legs, uint64_t word,
           uint64_t bits)
{
  unsigned long out_of_sync = 0;
  unsigned int i;

  for (; legs != 0; legs &= legs - 1) {
    i = __builtin_ctzl (legs);
    if (to_copy (log, i, word) & bits)
      out_of_sync |= 1UL << i;
  }
  return out_of_sync;
}

/* Locked.  The first chunk in [first, end) that has to be copied to the leg, or end. */
static uint64_t
next_to_copy (const struct dm_log *log, unsigned int leg, uint64_t first,
              uint64_t end)
{
  uint64_t bits;

  for (; first < end; first = (first | 63) + 1) {
    bits = to_copy (log, leg, first / 64) & log_bits (first, end);
    if (bits != 0)
      return first - first % 64 + __builtin_ctzll (bits);
  }
  return end;
}

/* Locked.  The first chunk in [first, end) that has to be copied to any of LEGS, or end. */
static uint64_t
next_out_of_sync (const struct dm_log *log, unsigned long legs, uint64_t first,
              uint64_t end)
{
  for (; legs != 0 && first < end; legs &= legs - 1)
    end = next_to_copy (log, __builtin_ctzl (legs), first, end);
  return end;
}

/* Locked.  The end of the run of chunks, beginning with FIRST, that have to be copied to
 * OUT_OF_SYNC and not to the rest of LEGS.
 */
static uint64_t
run_end (const struct dm_log *log, unsigned long legs, unsigned long out_of_sync,
         uint64_t first, uint64_t end)
{
  unsigned long left;
  uint64_t differs, bits;
  unsigned int i;

  for (; first < end; first = (first | 63) + 1) {
    differs = 0;
    for (left = legs; left != 0; left &= left - 1) {
      i = __builtin_ctzl (left);
      bits = to_copy (log, i, first / 64);
      differs |= out_of_sync & 1UL << i ? ~bits : bits;
    }
    differs &= log_bits (first, end);
    if (differs != 0)
      return first - first % 64 + __builtin_ctzll (differs);
  }
  return end;
}

bool
dm_log_next_out_of_sync (struct dm_log *log, unsigned long legs, uint64_t *first,
                     uint64_t end, uint64_t *after, unsigned long *out_of_sync)
{
  bool found;

  pthread_mutex_lock (&log->lock);
  legs &= log_all_legs (log);
  end = MIN (end, log->g.chunks);
  *first = next_out_of_sync (log, legs, *first, end);
  found = *first < end;
  if (found) {
    *out_of_sync = which_out_of_sync (log, legs, *first / 64,
                          UINT64_C (1) << *first % 64);
    *after = run_end (log, legs, *out_of_sync, *first, end);
  }
  pthread_mutex_unlock (&log->lock);
  return found;
}

bool
dm_log_is_partial (struct dm_log *log, unsigned int leg)
{
  const struct log_map *map = &log->out_of_sync[leg];
  uint64_t any = 0, others = 0;
  unsigned int i;

  pthread_mutex_lock (&log->lock);
  for (i = 0; i < log->g.map_words; i++) {
    any |= map->wanted[i];
    others |= map->wanted[i] & ~(map->doubtful[i] & log->dirty.wanted[i]);
  }
  pthread_mutex_unlock (&log->lock);
  return any != 0 && others == 0;
}

unsigned long
dm_log_in_sync_for (struct dm_log *log, unsigned long legs, sector_t sector,
               sector_t count)
{
  unsigned long left = legs;
  uint64_t first, end;
  unsigned int i;

  log_get_chunks (log, sector, count, &first, &end);
  pthread_mutex_lock (&log->lock);
  for (; left != 0; left &= left - 1) {
    i = __builtin_ctzl (left);
    if (log_next_bit (log->out_of_sync[i].wanted, first, end) < end)
      legs &= ~(1UL << i);
  }
  pthread_mutex_unlock (&log->lock);
  return legs;
}

uint64_t
dm_log_out_of_sync (struct dm_log *log, unsigned int leg)
{
  uint64_t n;

  pthread_mutex_lock (&log->lock);
  n = log_count_bits (log->out_of_sync[leg].wanted, log->g.map_words);
  pthread_mutex_unlock (&log->lock);
  return n;
}

bool
dm_log_is_quiet (struct dm_log *log, unsigned int leg, sector_t sector,
                 sector_t count)
{
  uint64_t first, end;
  bool quiet;

  log_get_chunks (log, sector, count, &first, &end);
  pthread_mutex_lock (&log->lock);
  quiet = log_next_bit (log->dirty.wanted, first, end) == end &&
    log_next_bit (log->out_of_sync[leg].wanted, first, end) == end;
  pthread_mutex_unlock (&log->lock);
  return quiet;
}

void
dm_log_copied (struct dm_log *log, unsigned int leg, uint64_t first,
               uint64_t end)
{
  uint64_t bits;

  pthread_mutex_lock (&log->lock);
  for (; first < end; first = (first | 63) + 1) {
    /* The source of an unreconciled chunk may differ from what the legs in sync will have. */
    bits = log_bits (first, end) & ~log->unreconciled[first / 64] &
      ~log->out_of_sync[leg].doubtful[first / 64];
    log_clear_word (log, &log->out_of_sync[leg], first / 64, bits);
  }
  pthread_mutex_unlock (&log->lock);
}

int
dm_log_confirm (struct dm_log *log)
{
  pthread_mutex_lock (&log->lock);
  log->super_wanted++;
  pthread_mutex_unlock (&log->lock);
  return dm_log_sync (log);
}

int
dm_log_sync (struct dm_log *log)
{
  int r;

  pthread_mutex_lock (&log->lock);
  r = log_commit (log, true);
  pthread_mutex_unlock (&log->lock);
  return r;
}

/* Locked. */
static bool
can_join (const struct dm_log *log, unsigned int leg)
{
  const uint64_t *map = log->out_of_sync[leg].wanted;

  if (log->absent & 1UL << leg)
    return false;
  return log_next_bit (map, 0, log->g.chunks) == log->g.chunks;
}

bool
dm_log_join (struct dm_log *log, unsigned int leg,
             const struct bdev_stamp *stamp)
{
  bool joins;

  pthread_mutex_lock (&log->lock);
  joins = can_join (log, leg);
  if (joins)
    log_set_state (log, leg, DM_LOG_IN_SYNC);
  if (joins && stamp != NULL)
    log_set_stamp (log, leg, stamp);
  pthread_mutex_unlock (&log->lock);
  return joins;
}

bool
dm_log_reinstate (struct dm_log *log, unsigned int leg)
{
  pthread_mutex_lock (&log->lock);
  const bool is_kept = log_still_kept (log) & 1UL << leg;
  if (is_kept) {
    log->absent &= ~(1UL << leg);
    for (unsigned int i = 0; i < log->g.map_words; i++)
      log_clear_word (log, &log->out_of_sync[leg], i, ~UINT64_C (0));
    log_set_state (log, leg, DM_LOG_IN_SYNC);
    log_recompute_lease (log);
  }
  pthread_mutex_unlock (&log->lock);
  return is_kept;
}
