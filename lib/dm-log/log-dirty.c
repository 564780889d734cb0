/* dmio
 * Copyright the dmio authors
 * SPDX-License-Identifier: BSD-3-Clause
 */

/* Writes, cleaning and the start of a log: changes of the state in memory, and waiting until they
 * are durable.  log-commit.c makes them so.
 *
 * log->lock owns all that changes.  It is a leaf, held for some words of bitmaps, at most for the
 * whole bitmaps, and never over I/O.  A thread that waits for the copies waits on log->progress,
 * or leads a commit.
 *
 * W1 dm_log_begin returns only when the dirty bits of the write are durable.  The write counts in
 *    in_flight from before that until dm_log_end.
 * W2 Only dm_log_clean_end clears a dirty bit.  The chunk had no write in flight at
 *    dm_log_clean_begin, then the legs were flushed, and no write has begun since: it would have
 *    set touched.  Nor may the legs differ there since, as when the volume has grown.  As soon as a
 *    commit has begun to clear a bit, the bit does not count as durable for dm_log_begin.
 * W3 dm_log_begin also waits until the log has recorded durably that no absent leg is in sync.  A start
 *    takes dirty chunks as out of sync on such legs, and their own bits are durable before the chunks
 *    become clean.  It reads the set of absent legs last, under the lock, and returns it.
 *    dm_log_await_drops waits for the same, but for all dirty chunks.
 */

#include <config.h>

#include <errno.h>
#include <string.h>

#include <glib.h>

#include "base/clock.h"
#include "dm-log/log-exact.h"
#include "dm-log/log-handover.h"
#include "dm-log/log-private.h"
#include "dm-log/log-read.h"
#include "dm-log/log-wide.h"

/*----------------------------------------------------------------------
 * Writes
 */

/* Locked.  Set the bits that a write needs in one word.  True if the dirty ones were durable already. */
static bool
mark_word (struct dm_log *log, uint64_t word, uint64_t bits)
{
  unsigned long legs = log->absent;

  log->touched[word] |= bits;
  log_set_word (log, &log->dirty, word, bits);
  for (; legs != 0; legs &= legs - 1)
    log_set_word (log, &log->out_of_sync[__builtin_ctzl (legs)], word, bits);
  return log_is_durable (&log->dirty, word, bits);
}

/* Locked. */
static bool
mark (struct dm_log *log, uint64_t first, uint64_t end, uint64_t now)
{
  bool durable = (log->absent & log->maybe_in_sync & ~(log->voters != 0 ? log_kept (log) : 0)) == 0 && log->quiet == 0;

  for (; first < end; first = (first | 63) + 1)
    if (!mark_word (log, first / 64, log_bits (first, end)))
      durable = false;
  durable = log_want_lease (log, now) && durable;
  return log_want_lead (log) && durable;
}

/* Locked. */
static void
count_in_flight (struct dm_log *log, uint64_t first, uint64_t end, int n)
{
  for (; first < end; first++) {
    g_assert (n < 0 ? log->in_flight[first] > 0 :
              log->in_flight[first] < UINT16_MAX);
    log->in_flight[first] += n;
  }
}

enum write_kind { WRITE_LONE, WRITE_PLAIN, WRITE_JOURNALLED };

static int
begin (struct dm_log *log, sector_t sector, sector_t count, enum write_kind kind, unsigned long *absent)
{
  const bool widens = kind != WRITE_LONE;
  uint64_t first, end, now = clock_date ();

  log_get_chunks (log, sector, count, &first, &end);
  pthread_mutex_lock (&log->lock);
  count_in_flight (log, first, end, 1);
  if (log->dirty_use != LOG_DIRTY_OWN && log_claim_dirty (log) == 0)
    now = clock_date ();
  if (widens)
    log_wide_count (log, first, end);
  for (; !log->dead; now = clock_date ()) {
    const bool is_durable = mark (log, first, end, now);

    if (!is_durable && widens)
      log_wide_step (log, first, end);
    else if (!is_durable || log_exact_needs_commit (log))
      log_step (log);
    else if (log_exact_note (log, first, end, kind == WRITE_JOURNALLED))
      break;
  }
  if (log->dead) {
    count_in_flight (log, first, end, -1);
    pthread_mutex_unlock (&log->lock);
    return -EIO;
  }
  *absent = log->absent;
  pthread_mutex_unlock (&log->lock);
  return 0;
}

int
dm_log_begin (struct dm_log *log, sector_t sector, sector_t count, unsigned long *absent)
{
  return begin (log, sector, count, WRITE_PLAIN, absent);
}

int
dm_log_begin_lone (struct dm_log *log, sector_t sector, sector_t count, unsigned long *absent)
{
  return begin (log, sector, count, WRITE_LONE, absent);
}

int
dm_log_begin_journalled (struct dm_log *log, sector_t sector, sector_t count, unsigned long *absent)
{
  return begin (log, sector, count, WRITE_JOURNALLED, absent);
}

int
dm_log_complete_record (struct dm_log *log)
{
  pthread_mutex_lock (&log->lock);
  const int r = log_exact_complete (log) ? log_commit (log, false) : 0;
  pthread_mutex_unlock (&log->lock);
  return r;
}

void
dm_log_end (struct dm_log *log, sector_t sector, sector_t count)
{
  uint64_t first, end;

  log_get_chunks (log, sector, count, &first, &end);
  pthread_mutex_lock (&log->lock);
  count_in_flight (log, first, end, -1);
  pthread_mutex_unlock (&log->lock);
}

/*----------------------------------------------------------------------
 * Cleaning
 */

/* Locked.  Those of these chunks of a word that have no write in flight. */
static uint64_t
idle_bits (const struct dm_log *log, unsigned int word, uint64_t bits)
{
  uint64_t left = bits;
  unsigned int bit;

  for (; left != 0; left &= left - 1) {
    bit = __builtin_ctzll (left);
    if (log->in_flight[(uint64_t) word * 64 + bit] != 0)
      bits &= ~(UINT64_C (1) << bit);
  }
  return bits;
}

/* Locked.  The chunks of a word that are in doubt on any leg.  They stay dirty, so that after a
 * crash the next start puts them in doubt again.
 */
static uint64_t
doubtful_bits (const struct dm_log *log, unsigned int word)
{
  unsigned long legs = log_all_legs (log);
  uint64_t bits = 0;

  for (; legs != 0; legs &= legs - 1)
    bits |= log->out_of_sync[__builtin_ctzl (legs)].doubtful[word];
  return bits;
}

uint64_t
dm_log_clean_begin (struct dm_log *log)
{
  uint64_t bits, n = 0;
  unsigned int i;

  pthread_mutex_lock (&log->lock);
  const bool is_short = log_is_short (log);
  for (i = 0; i < log->g.map_words; i++) {
    bits = log->dirty.wanted[i] & ~log->unreconciled[i] & ~log->touched[i] &
      ~doubtful_bits (log, i);
    bits = is_short ? 0 : idle_bits (log, i, bits);
    log->chosen[i] = bits;
    log->touched[i] &= log->unreconciled[i];    /* see dm_log_was_written */
    n += __builtin_popcountll (bits);
  }
  pthread_mutex_unlock (&log->lock);
  return n;
}

/* Locked.  True if the superblock has to say so. */
static bool
end_unproven (struct dm_log *log)
{
  if (!log->unproven || log_next_bit (log->unreconciled, 0, log->g.chunks) < log->g.chunks)
    return false;
  log->unproven = false;
  log->super_wanted++;
  return true;
}

int
dm_log_clean_end (struct dm_log *log)
{
  uint64_t bits, n = 0;
  unsigned int i;
  int r = 0;

  pthread_mutex_lock (&log->lock);
  const bool is_short = log_is_short (log);
  for (i = 0; i < log->g.map_words; i++) {
    bits = is_short ? 0 : log->chosen[i] & ~log->touched[i] & ~log->unreconciled[i];
    log->chosen[i] = 0;
    log_clear_word (log, &log->dirty, i, bits);
    n += __builtin_popcountll (bits);
  }
  if (!log_has_dirty (log)) {
    log_wide_end (log);
    log_end_lease (log);
    log->is_written = false;
  }
  if (n > 0 && log->sums != 0 && log->next_sums != 0) {
    log->sums = log->next_sums; /* a commit writes the superblock before it clears bits (I1) */
    log->super_wanted++;
  }
  log->next_sums = 0;
  end_unproven (log);
  for (i = 0; n > 0 && i < log->num_legs; i++)
    log->lacking |= log->legs[i].info.state != DM_LOG_IN_SYNC ? 1UL << i : 0;
  if (n > 0)
    log_advance_labels (log);
  if (n > 0)
    r = log_commit (log, true);
  if (n > 0 && r == 0)
    log_exact_cleaned (log);
  pthread_mutex_unlock (&log->lock);
  return r;
}

/*----------------------------------------------------------------------
 * Start
 */

/* Locked. */
static void
set_absent (struct dm_log *log, unsigned long absent, unsigned long lost)
{
  log_drop_legs (log, absent);
  for (lost &= absent & log_all_legs (log); lost != 0; lost &= lost - 1)
    log_set_all_out_of_sync (log, __builtin_ctzl (lost));
}

void
dm_log_set_unproven (struct dm_log *log, bool only_damaged)
{
  pthread_mutex_lock (&log->lock);
  log->only_damaged = only_damaged && (!log->unproven || log->only_damaged);
  for (uint64_t i = 0; i < log->g.chunks; i += 64) {
    log_set_word (log, &log->dirty, i / 64, log_bits (i, log->g.chunks));
    log->unreconciled[i / 64] |= log_bits (i, log->g.chunks);
  }
  log->unproven = true;
  log->unproven_end = log->g.volume;
  log->super_wanted++;
  pthread_mutex_unlock (&log->lock);
}

bool
dm_log_is_only_damaged (struct dm_log *log)
{
  pthread_mutex_lock (&log->lock);
  const bool is = log->only_damaged;
  pthread_mutex_unlock (&log->lock);
  return is;
}

void
dm_log_end_unproven (struct dm_log *log)
{
  pthread_mutex_lock (&log->lock);
  if (end_unproven (log))
    log_commit (log, false);
  pthread_mutex_unlock (&log->lock);
}

bool
dm_log_is_unproven (struct dm_log *log, sector_t sector, sector_t count)
{
  uint64_t first, end;
  bool is;

  log_get_chunks (log, sector, count, &first, &end);
  pthread_mutex_lock (&log->lock);
  is = log->unproven && sector < log->unproven_end && log_next_bit (log->unreconciled, first, end) < end;
  pthread_mutex_unlock (&log->lock);
  return is;
}

/* Locked.  The copies in use that are labelled for another leg than they are beside now. */
static unsigned long
mislabelled (const struct dm_log *log)
{
  unsigned long found = 0;

  for (unsigned long copies = log->current; copies != 0; copies &= copies - 1) {
    const struct log_copy *copy = &log->copies[__builtin_ctzl (copies)];

    if (copy->leg != NULL && log_leg_of (log, copy) != copy->labelled_leg)
      found |= copies & -copies;
  }
  return found;
}

/* Locked.  A mark whose flush has failed under the last server is read from the cache, and no flush
 * makes it durable any more.
 */
static void
write_marks_again (struct dm_log *log)
{
  for (uint64_t i = 0; i < log->g.chunks; i += 64)
    if (log->dirty.wanted[i / 64] != 0)
      log_flag_block (log->sets, log_block_of (log, &log->dirty, i));
}

int
dm_log_start (struct dm_log *log, unsigned long absent, unsigned long lost)
{
  const uint32_t version = log->super.version; /* 0: the log is new */
  const bool is_read_only = log->current != 0 &&
    bdev_whole (log->copies[__builtin_ctzl (log->current)].region.bdev)->read_only;
  unsigned long copies;
  const bool hands_over = log_read_only_copy (log) != NULL;

  /* A start that serves nothing leaves only quiet epochs, which contradict no other copy (S2). */
  log->only_inherits = version != 0 && log->voters == 0 && !log->unproven && log_has_dirty (log);
  log->dirty_use = log->only_inherits ? LOG_DIRTY_INHERITED : LOG_DIRTY_OWN;

  int r = hands_over ? 0 : log_catch_up (log);

  if (r < 0 && !log->may_hand_over)
    return r;
  if (hands_over)
    log->current = log->behind = 0;
  log_write_where (log, &log->writer, log->current);
  pthread_mutex_lock (&log->lock);
  log_defer_descriptions (log);
  log_reserve (log, log->current);
  set_absent (log, absent, lost);
  write_marks_again (log);
  if ((hands_over || r < 0) && !log_hand_over (log)) {
    pthread_mutex_unlock (&log->lock);
    return hands_over ? -EROFS : r;
  }
  /* What could not be read may have a vote, which overwriting would take: dm_log_restore reads first. */
  copies = log_unused_copies (log) & ~(log->seats != 0 ? log->unread : 0) & ~log_forked (log);
  log->unlabelled |= version != 0 ? mislabelled (log) : 0;
  /* The superblocks may name a copy that could not be read as one in use.  It is overwritten only
   * after they have durably recorded that it is not: otherwise, after a power cut in between, the
   * next start would report it as missing.  With a majority no copy is missed, and those in use may
   * be too few for a commit.  An old label is all that shows that its leg is LOST.
   */
  if (copies != 0 && (log->copy_missing || lost != 0 || log->unproven) && log->voters == 0 &&
      log_commit (log, false) < 0)
    copies = 0;

  /* What rules may be on one machine alone, which can be lost while other copies are erased. */
  const unsigned long first = log->seats != 0 ? log_oldest_needed (log, copies) : 0;
  if (first != 0)
    copies &= ~log_bring_in (log, first, LOG_LABEL_USED);
  if (first != 0 && log->dead)  /* one has failed, which has put the good ones out of use, too */
    copies |= log->before_death & log_unused_copies (log);
  if (copies != 0)
    log_bring_in (log, copies, LOG_LABEL_USED);
  r = log_commit (log, true);
  if (r < 0 && log_hand_over (log))
    r = log_commit (log, true);
  if (r == 0 && log->seats != log->super.seats)
    r = log_commit (log, false);
  log->starting = false;
  pthread_mutex_unlock (&log->lock);
  log_put_labels (log, log->unlabelled & log->current);
  if (r == 0 && version != 0 && version < LOG_PLAIN_VERSION && !is_read_only)
    g_message ("the log is upgraded from format version %u to %d: the older version of dmio that "
               "wrote it cannot use it any more", version, LOG_PLAIN_VERSION);
  return r;
}
