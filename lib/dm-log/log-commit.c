/* dmio
 * Copyright the dmio authors
 * SPDX-License-Identifier: BSD-3-Clause
 */

/* Commits: they make the state of the log in memory durable on all copies in use.
 *
 * One thread at a time leads a commit.  Threads that need one meanwhile wait; the first of them to
 * wake leads the next commit, which serves them all (W2).
 *
 * A commit takes a snapshot of the state when it begins.  It has up to four steps.  Each is durable
 * on all copies in use before the next one begins:
 *
 * 1. Write the blocks in which bits have to be set.  Bits that have to be cleared stay set.
 * 2. If the superblock has changed, write it into the older of its two slots.  Now all that had to
 *    be set is durable, and threads that wait for nothing else go on.
 * 3. If a thread waits for cleared bits, write the blocks in which bits have to be cleared.
 * 4. If a copy failed in step 3, write the superblock again.
 *
 * So a copy never loses a bit before what replaces it is durable.  For example, a chunk that is
 * out of sync on a leg that has failed becomes clean only after its out-of-sync bit is durable.
 *
 * When a copy fails, the others get a new epoch, in step 2 or 4, before the commit counts as done.
 * If the copy comes back, its old epoch shows that it has missed commits.
 *
 * A copy that comes into use (log-join.c) gets everything but the superblock first.  Then the
 * superblocks of the other copies record that it is in use, and then it gets its own.  So a start
 * that finds only the other copies notices that this one is missing.  For the same reason,
 * when all copies in use have failed, only one of these can be used again: they could not record
 * that any other copy came into use.
 *
 * With log-quorum=majority a commit fails, as if all copies had, once fewer than a majority are left (T4).
 */

#include <config.h>

#include <errno.h>
#include <string.h>

#include <glib.h>

#include "base/clock.h"
#include "base/notice.h"
#include "dm-io/window.h"
#include "dm-log/log-exact.h"
#include "dm-log/log-private.h"
#include "dm-log/log-read.h"

/*----------------------------------------------------------------------
 * The superblock
 */

/* True if a copy that misses this commit may miss a change of the legs: chunks are dirty, and
 * not just from the last server; or see legs_change.
 */
static bool
is_changing (const struct dm_log *log)
{
  uint64_t n = log->g.chunks;

  return log->legs_change ||
    (!log->only_inherits && (log_next_bit (log->dirty.staged, 0, n) < n ||
                             log_next_bit (log->dirty.disk, 0, n) < n));
}

/* Begin a new epoch, since a copy that was in use no longer is.  The old epoch goes into the
 * history, by which copies that still have it are recognised as outdated.  The epoch before that
 * one leaves the history if no copy can have it any more: so the history does not grow while one
 * copy keeps failing and returning and another is missing.  A backup may have any epoch, so none
 * leaves while there is much room.
 */
static void
new_epoch (struct dm_log *log)
{
  struct log_super *super = &log->super;

  if (super->num_history < LOG_HISTORY / 2 ||
      (log->may_have_heard_last & ~log->heard) != 0) {
    memmove (super->history + 1, super->history,
             sizeof super->history - sizeof super->history[0]);
    super->num_history = MIN (super->num_history + 1, LOG_HISTORY);
  }
  else if (super->quiet > 0)    /* the old epoch covers the forgotten one, too */
    super->quiet--;
  super->quiet = is_changing (log) ? 0 :
    MIN (super->quiet + 1, super->num_history);
  super->history[0] = super->epoch;
  super->epoch = log_next_epoch (super);
  super->generation++;
  log->may_have_heard_last = log->may_have_heard;
  log->heard = log->may_have_heard = 0;
}

static unsigned long
put_super (struct dm_log *log, unsigned long copies)
{
  unsigned long failed = 0, left, same;

  log->may_have_heard |= log_numbers (log, copies);
  for (left = copies; left != 0; left &= ~same) {
    same = log_same_layout (log, left);
    log->super.map_blocks = log->copies[__builtin_ctzl (same)].layout.map_blocks;
    log_encode_super (log->writer.buffer, &log->super, log->writer.checksum);
    failed |= log_copies_io (log, &log->writer, same, DM_IO_WRITE, DM_IO_FUA, LOG_SUPER_AT, 1);
  }
  for (copies &= ~failed; copies != 0; copies &= copies - 1)
    log->copies[__builtin_ctzl (copies)].newest ^= 1;
  return failed;
}

/* Sets superseded only where it is not set: a thread that has set restoring may be reading it in
 * copies that are out of use.
 */
static void
mark_superseded (struct dm_log *log, unsigned long in_use)
{
  unsigned int i;

  for (i = 0; i < log->num_copies; i++)
    if (in_use & 1UL << i)
      log->copies[i].superseded = false;
    else if (!log->copies[i].superseded)
      log->copies[i].superseded = true;
}

/* Write the superblock until all copies that have not failed have it: first those in use, *COPIES,
 * of which FAILED have failed already, then those that are joining.  A new epoch is written into
 * both superblocks of each copy, so that either of them shows it.  Sets *COPIES to the copies that
 * are in use then.
 *
 * False if all copies in use have failed.  The joining ones must not go on without them: the old
 * copies would not record that, and a start that finds only these would believe them.  If IS_COMMIT,
 * also false if too few are left.
 */
static bool
write_super (struct dm_log *log, unsigned long *copies, unsigned long failed, bool is_commit)
{
  unsigned long left = *copies | log->joining;
  /* If all copies had failed, some may have a superblock that the others have missed, so sequence
   * numbers do not show which copy is outdated: a new epoch does.
   */
  bool is_new, missing = log->copy_missing || log->dead;
  uint64_t numbers;

  do {
    left &= ~failed;
    if ((left & *copies) == 0 || (is_commit && !log_are_enough (log, left)))
      return false;
    log->last = left & *copies;
    numbers = log_numbers (log, left);
    is_new = missing || (log->super.copies & ~numbers) != 0;
    if (is_new)
      new_epoch (log);
    missing = log->copy_missing = false;
    log->super.inherited = log->super.quiet > 0 && (log->super.inherited || log->only_inherits);
    log->super.copies = numbers;
    log->super.term = log->term;
    log->super.orderly = log->ended && !log->unseen && !log_is_doubtful (log);
    if (log->ended && clock_now () >= log->old_lease_ends)
      log->super.read_lease = 0;
    log->super.sequence++;
    log->super.date = clock_date ();
    /* A start may look for them from now on, also if this commit fails. */
    for (unsigned long joining = left & ~*copies; joining != 0; joining &= joining - 1)
      log->copies[__builtin_ctzl (joining)].superseded = false;
    failed = put_super (log, left & *copies);
    if (failed == 0)
      failed = put_super (log, left & ~*copies);
  } while (failed != 0 || is_new);
  log->heard |= log_numbers (log, left);
  mark_superseded (log, left);
  *copies = left;
  __atomic_store_n (&log->joining, 0, __ATOMIC_RELAXED);
  return true;
}

/*----------------------------------------------------------------------
 * Commits
 */

/* Locked.  Stage a block, in which bits have to be set or, with CLEARS, cleared.  True if it has
 * to be written for that.
 */
static bool
stage_block (struct dm_log *log, unsigned int block, bool clears)
{
  unsigned int word, i;
  struct log_map *map = log_map_at (log, block, &word);
  uint64_t differs = 0, old;

  if (map == NULL)
    return true;
  for (i = word; i < word + LOG_BLOCK_WORDS; i++) {
    old = clears ? 0 : map->disk[i];
    map->staged[i] = old | map->wanted[i] | (map == &log->dirty ? log->wide.marks[i] : 0);
    differs |= clears ? map->disk[i] & ~map->staged[i] :
      map->staged[i] & ~map->disk[i];
  }
  return differs != 0;
}

/* Locked.  Whether BLOCK is the description of a leg that has been renamed or removed since the
 * block was flagged.  It stays as it is: the superblock on the disk may still refer to it.
 */
static bool
is_old_description (const struct dm_log *log, unsigned int block)
{
  const struct log_place place = log_place (&log->g, block);

  return place.type == LOG_LEG && log_described_at (log, place.slot) < 0;
}

/* Locked.  Stage the blocks of FROM, and add those that have to be written to TO. */
static void
stage_blocks (struct dm_log *log, uint64_t *from, uint64_t *to, bool clears)
{
  unsigned int n = log->g.blocks, block;

  for (block = log_next_bit (from, 0, n); block < n;
       block = log_next_bit (from, block + 1, n)) {
    if (!is_old_description (log, block) && (stage_block (log, block, clears) || log->starting || log->growing))
      log_flag_block (to, block);
    from[block / 64] &= ~(UINT64_C (1) << block % 64);
  }
}

/* Locked. */
static bool
is_recovering (const struct dm_log *log)
{
  unsigned int i;

  for (i = 0; i < log->num_legs; i++)
    if (!(log->absent & 1UL << i) &&
        log->legs[i].info.state != DM_LOG_IN_SYNC)
      return true;
  return false;
}

static bool
are_all_in_sync (const struct dm_log *log)
{
  for (unsigned long legs = log_all_legs (log); legs != 0; legs &= legs - 1)
    if (log->legs[__builtin_ctzl (legs)].info.state != DM_LOG_IN_SYNC)
      return false;
  return true;
}

/* Locked.  A superblock records the number that labels have already (L2). */
static void
note_labels (struct dm_log *log)
{
  for (unsigned long copies = log->dead ? 0 : log->current | log->joining; copies != 0; copies &= copies - 1) {
    const int leg = log_leg_of (log, &log->copies[__builtin_ctzl (copies)]);

    if (leg >= 0)
      log->legs[leg].info.label = log->durable_sequence;
  }
}

/* Locked. */
static void
snapshot (struct dm_log *log, bool clears, uint64_t *super_version)
{
  size_t bytes = log->block_words * sizeof *log->sets;
  const unsigned long kept = log_still_kept (log);
  unsigned int i;

  memset (log->set_blocks, 0, bytes);
  memset (log->clear_blocks, 0, bytes);
  stage_blocks (log, log->sets, log->set_blocks, false);
  if (clears)
    stage_blocks (log, log->clears, log->clear_blocks, true);

  log_exact_check (log);
  log->legs_change = log->legs_changed || is_recovering (log);
  log->legs_changed = false;
  /* A copy that joins may have been all that showed its leg to be old. */
  if (log->dirty_use == LOG_DIRTY_INHERITED &&
      (log->growing || log->joining != 0 || log->voters != 0))
    log->dirty_use = LOG_DIRTY_CLAIMED;
  log->only_inherits = log->dirty_use == LOG_DIRTY_INHERITED;
  if (log->super.quiet > 0 && is_changing (log)) {
    log->super.quiet = 0;
    log->super_wanted++;
  }
  *super_version = log->super_staged = log->super_wanted;
  log->super.sums = log->sums;
  log->super.exact = log->exact.token;
  log->super.damage = log->damage;
  if (are_all_in_sync (log))
    log->overruled.n = 0;
  log->super.overruled = log->overruled;
  log->super.unproven = log->unproven;
  log->super.only_damaged = log->unproven && log->only_damaged;
  log->super.features = log->features;
  log->super.seats = log->seats;
  log->super.move = log->move;
  log->super.voters = log_count_voters (log);
  log->super.loss = log->loss;
  log->super.legs[LOG_RECORD] = log->legs[LOG_RECORD].info;
  log->super.num_legs = log->num_legs;
  note_labels (log);
  for (i = 0; i < log->num_legs; i++) {
    log->super.legs[i] = log->legs[i].info;
    if (kept & 1UL << i)
      log->super.legs[i].state = DM_LOG_IN_SYNC;
    if (log->super.legs[i].state == DM_LOG_IN_SYNC)
      log->maybe_in_sync |= 1UL << i;
  }
  log_note_leases (log, log->current | log->joining);
}

/* Locked.  These blocks have been written to all copies in use. */
static void
blocks_done (struct dm_log *log, const uint64_t *blocks, bool clears)
{
  unsigned int n = log->g.blocks, block, word, i;
  struct log_map *map;

  for (block = log_next_bit (blocks, 0, n); block < n;
       block = log_next_bit (blocks, block + 1, n)) {
    log_flag_block (log->missed, block);
    map = log_map_at (log, block, &word);
    if (map == NULL)
      continue;
    for (i = word; i < word + LOG_BLOCK_WORDS; i++)
      map->disk[i] = clears ? map->staged[i] :
        map->disk[i] | map->staged[i];
  }
}

void
log_keep_descriptions (struct dm_log *log)
{
  for (unsigned int i = 0; i < log->super.num_legs; i++)
    if (log->super.legs[i].state != DM_LOG_VACANT)
      log->kept_descriptions |= UINT64_C (1) << log->super.legs[i].described;
  if (log->super.legs[LOG_RECORD].revision != 0)
    log->kept_descriptions |= UINT64_C (1) << log->super.legs[LOG_RECORD].described;
}

/* Locked. */
static void
super_done (struct dm_log *log, uint64_t version)
{
  unsigned int i;

  log->super_durable = version;
  log->kept_descriptions = 0;
  log_keep_descriptions (log);
  log->quiet = log->super.quiet;
  if (!log->only_inherits)
    log->dirty_use = LOG_DIRTY_OWN;
  log->maybe_in_sync = 0;
  for (i = 0; i < log->super.num_legs; i++) {
    log->legs[i].until = log->super.legs[i].until;
    log->legs[i].stamp = log_stamp_time (&log->super.legs[i]);
    if (log->super.legs[i].state == DM_LOG_IN_SYNC)
      log->maybe_in_sync |= 1UL << i;
  }
  log->recorded = log->maybe_in_sync;
  log_recompute_lease (log);
}

/* Locked.  These copies have the superblock, and are in use. */
static void
copies_done (struct dm_log *log, unsigned long copies)
{
  if (log->changed != NULL && log->durable_sequence != log->super.sequence)
    log->changed (log->context);
  log->current = copies;
  __atomic_and_fetch (&log->stumbled, ~copies, __ATOMIC_RELAXED);
  log->durable_epoch = log->super.epoch;
  log->durable_sequence = log->super.sequence;
  log->known = log_position_of (&log->super);
}

/* Locked, but for the I/O.  Give COPIES all blocks again.  Returns those that failed. */
static unsigned long
rewrite_blocks (struct dm_log *log, unsigned long copies)
{
  g_autofree uint64_t *blocks = g_new0 (uint64_t, log->block_words);

  log_flag_all (log, blocks);
  log->super_wanted++;
  log->copy_missing = true;     /* a new epoch, which replaces both superblocks */
  pthread_mutex_unlock (&log->lock);
  log_write_where (log, &log->writer, copies);
  const unsigned long failed = log_write_blocks (log, &log->writer, copies, blocks, LOG_AS_ON_DISK);
  pthread_mutex_lock (&log->lock);
  return failed;
}

/* Locked.  The legs that would be restored together with this copy, and have no mtime to show that.
 */
static unsigned long
legs_dated_by (const struct dm_log *log, const struct log_copy *copy)
{
  const int own = log_leg_of (log, copy);
  unsigned long legs = (own >= 0 ? 1UL << own : copy->pace.legs) & log_all_legs (log);

  for (unsigned long left = legs; left != 0; left &= left - 1)
    if (log->legs[__builtin_ctzl (left)].info.stamp.valid)
      legs &= ~(left & -left);
  return legs;
}

/* Locked.  True if all copies in use have the superblock of log->durable_sequence. */
static bool
knows_supers (const struct dm_log *log)
{
  return log->durable_sequence != 0 && !log->starting && !log->growing && !log->dead &&
    !log->is_remade;
}

/* Locked, but for the I/O.  A new superblock would hide that a copy was restored from an image
 * while it was in use (L2), so the old ones are read first.  Such a copy fails; if no other is
 * left, it is written again from memory.  A witness is not read, since a slow one would hold up
 * clients twice.  Returns the copies that fail.
 */
static unsigned long
check_supers (struct dm_log *log)
{
  const unsigned long in_use = log->current & ~log->unwanted;
  const uint64_t sequence = log->durable_sequence;
  const bool writes_super = log->super_wanted != log->super_durable || log->super.quiet > 0;
  unsigned long copies = 0;

  for (unsigned long left = in_use; left != 0; left &= left - 1) {
    const struct log_copy *copy = &log->copies[__builtin_ctzl (left)];

    copies |= !bdev_is_on_server (copy->region.bdev) || legs_dated_by (log, copy) != 0 ? left & -left : 0;
  }
  if (!writes_super || copies == 0 || !knows_supers (log))
    return 0;
  pthread_mutex_unlock (&log->lock);
  const unsigned long older = log_find_older (log, copies, sequence);
  pthread_mutex_lock (&log->lock);
  for (unsigned long left = older; left != 0; left &= left - 1) {
    const struct log_copy *copy = &log->copies[__builtin_ctzl (left)];

    log->rolled_back |= legs_dated_by (log, copy);
    window_tell_loss (copy->region.bdev);
    notice (&log->sink, NOTICE_LOG_COPY_FAILED, -1, copy->name,
            "log copy %s: it was set back to an older state while it was in use: it is written again",
            copy->name);
  }
  if (older != 0 && older == in_use && log->voters == 0)
    return rewrite_blocks (log, older);
  return older | (log_hanging (log) & copies);
}

/* Locked, but for the I/O.  Steps 1 and 2.  Some of the copies may have FAILED already. */
static bool
commit_sets (struct dm_log *log, unsigned long *copies, unsigned long failed, uint64_t version)
{
  bool changed = version != log->super_durable || log->joining != 0 ||
    log->dead;
  bool ok = true;

  failed |= (*copies | log->joining) & log->unwanted;
  pthread_mutex_unlock (&log->lock);
  failed |= log_write_blocks (log, &log->writer,
                              (*copies | log->joining) & ~failed,
                              log->set_blocks, LOG_BEFORE_CLEARING);
  if (changed || failed != 0)
    ok = write_super (log, copies, failed, true);
  pthread_mutex_lock (&log->lock);

  if (!ok)
    return false;
  copies_done (log, *copies);
  blocks_done (log, log->set_blocks, false);
  super_done (log, version);
  log_seats_done (log, *copies);
  return true;
}

/* Locked, but for the I/O.  Steps 3 and 4. */
static bool
commit_clears (struct dm_log *log, unsigned long *copies)
{
  unsigned long failed;
  bool ok = true;

  pthread_mutex_unlock (&log->lock);
  failed = log_write_blocks (log, &log->writer, *copies, log->clear_blocks,
                             LOG_AFTER_CLEARING);
  if (failed != 0)
    ok = write_super (log, copies, failed, true);
  pthread_mutex_lock (&log->lock);

  if (!ok)
    return false;
  copies_done (log, *copies);
  log->quiet = log->super.quiet;
  blocks_done (log, log->clear_blocks, true);
  return true;
}

/* Locked.  It is not known any more what the copies have.  Assume that every bit which may be set
 * on one of them is set: it is written so when a copy is used again, and later commits clear it.
 */
static void
forget_disk (struct dm_log *log)
{
  unsigned int n = log_used_blocks (&log->g, log->num_legs), block, word, i;
  struct log_map *map;

  log_keep_descriptions (log);
  log_flag_all (log, log->missed);      /* a copy being brought in needs them, too */
  for (block = LOG_DIRTY_AT; block < n; block++) {
    map = log_map_at (log, block, &word);
    if (map == NULL)
      continue;
    for (i = word; i < word + LOG_BLOCK_WORDS; i++) {
      map->disk[i] |= map->staged[i] | map->wanted[i];
      map->staged[i] = map->disk[i];
    }
    log_flag_block (log->clears, block);
  }
}

bool
log_is_fenced (const struct dm_log *log)
{
  unsigned long outbid = 0;

  for (unsigned int i = 0; i < log->num_copies; i++)
    if (log_is_there (&log->copies[i]) && bdev_is_outbid (log->copies[i].region.bdev))
      outbid |= 1UL << i;
  const unsigned int theirs = __builtin_popcountl (log_seated (log, outbid));
  return log->voters == 0 ? outbid != 0 : 2 * theirs >= log_count_voters (log);
}

/* Locked. */
void
log_died (struct dm_log *log)
{
  if (!log->dead)
    log->before_death = log->current;
  log->dead = true;
  log->current = 0;
  log->joining = 0;
  log->legs_changed |= log->legs_change; /* not every copy has recorded it */
  log_defer_drops (log);
  forget_disk (log);
  if (log_is_fenced (log))      /* the takeover is reported instead */
    return;
  notice (&log->sink, NOTICE_LOG_LOST, -1, NULL, "%s", log->voters == 0 ?
          "no copy of the log can be written: all writes to the volume are refused until one can be" :
          "no majority of the copies of the log can be written: requests to the volume wait until it can be");
}

/* Locked, but for the I/O.  Sets *AGAIN as log_review_drops says. */
static void
run_commit (struct dm_log *log, bool *again)
{
  const unsigned long failed = check_supers (log);
  const unsigned long recorded = log->recorded;
  unsigned long copies = log->current;
  bool clears = log->clear_waiters > 0;
  uint64_t number = ++log->begun, drops = log->drops_wanted, version;

  if (!log->dead)
    log->last = copies;
  snapshot (log, clears, &version);
  if (!commit_sets (log, &copies, failed, version)) {
    log_died (log);
    return;
  }
  if (log->dead)
    notice (&log->sink, NOTICE_LOG_BACK, -1, NULL, "the log can be written again");
  log->dead = false;
  log->last = copies;
  log->done = number;
  log->drops_durable = drops;
  *again = log_review_drops (log, recorded);
  if (!clears)
    return;
  pthread_cond_broadcast (&log->progress);
  if (commit_clears (log, &copies))
    log->done_clears = number;
  else
    log_died (log);
}

/* Those who waited for cleared bits when the log died have left.  So the commit that revives it
 * waits in their place.  A start clears bits itself.
 */
void
log_run_commit (struct dm_log *log)
{
  const bool revives = log->dead && !log->starting;
  bool again = false;

  log->clear_waiters += revives;
  run_commit (log, &again);
  log->clear_waiters -= revives;
  if (again && !log->dead)
    run_commit (log, &again);
}

static void
lead (struct dm_log *log)
{
  log->leading = true;
  log_run_commit (log);
  log->leading = false;
  pthread_cond_broadcast (&log->progress);
}

void
log_step (struct dm_log *log)
{
  if (log->leading)
    pthread_cond_wait (&log->progress, &log->lock);
  else
    lead (log);
}

int
log_claim_dirty (struct dm_log *log)
{
  if (log->dirty_use == LOG_DIRTY_INHERITED)
    log->dirty_use = LOG_DIRTY_CLAIMED;
  while (log->dirty_use != LOG_DIRTY_OWN && !log->dead)
    log_step (log);
  return log->dirty_use == LOG_DIRTY_OWN ? 0 : -EIO;
}

/* Locked.  True if all that has to be set is durable or part of the commit under way. */
static bool
all_is_staged (const struct dm_log *log)
{
  unsigned int n = log->g.blocks;

  return log->super_wanted == log->super_staged &&
    log_next_bit (log->sets, 0, n) == n;
}

int
log_commit (struct dm_log *log, bool clears)
{
  const uint64_t *done = clears ? &log->done_clears : &log->done;
  uint64_t ticket = log->begun + 1;

  if (!clears && all_is_staged (log))
    ticket = log->begun;
  log->clear_waiters += clears;
  while (*done < ticket && !log->dead)
    log_step (log);
  log->clear_waiters -= clears;
  return log->dead ? -EIO : 0;
}

/* A clean mirror reads its voters so seldom that the threads for that can end in between. */
#define ROLLBACK_CHECK_NSEC (60 * NSEC_PER_SEC)

/* Locked, but for the I/O.  True if one of COPIES shows an old superblock, or its read was given
 * up.  Then a commit has to follow.
 */
static bool
is_any_older (struct dm_log *log, unsigned long copies)
{
  const uint64_t sequence = log->durable_sequence;

  if (copies == 0 || log->leading || !knows_supers (log) || clock_now () < log->next_rollback_check)
    return false;
  log->next_rollback_check = clock_now () + ROLLBACK_CHECK_NSEC;
  log_wait_to_lead (log);
  pthread_mutex_unlock (&log->lock);
  const unsigned long older = log_find_older (log, copies, sequence);
  pthread_mutex_lock (&log->lock);
  log_end_to_lead (log);
  return (older | (log_hanging (log) & copies)) != 0;
}

/* Local disks of a clean mirror are not read, so that they can sleep. */
void
dm_log_check_rollbacks (struct dm_log *log)
{
  unsigned long dating = 0, on_servers = 0;

  pthread_mutex_lock (&log->lock);
  for (unsigned long left = log->current & ~log->unwanted; left != 0; left &= left - 1) {
    const struct log_copy *copy = &log->copies[__builtin_ctzl (left)];

    if (legs_dated_by (log, copy) & ~log->absent)
      dating |= left & -left;
    if (bdev_is_on_server (copy->region.bdev) && !bdev_is_away (copy->region.bdev))
      on_servers |= left & -left;
  }
  if (log_has_dirty (log) ? dating != 0 : is_any_older (log, dating & on_servers)) {
    log->super_wanted++;
    log_commit (log, false);
  }
  pthread_mutex_unlock (&log->lock);
}

/* Overwrite torn superblocks, which the last server did not write to the end.  If the next
 * superblock were torn in the same slot, the parts of both could make up the old one, whose epoch
 * may be unknown to all other copies.
 */
static unsigned long
spoil_torn (struct dm_log *log, unsigned long copies)
{
  memset (log->writer.buffer, 0xff, LOG_BLOCK);
  return log_copies_io (log, &log->writer, log->torn & copies, DM_IO_WRITE,
                        DM_IO_FUA, LOG_SUPER_AT, 1);
}

/* Write the record of dm_log_bind_record, for the next superblock.  Returns the COPIES that fail. */
static unsigned long
put_first_record (struct dm_log *log, unsigned long copies)
{
  const struct log_leg *record = &log->first_record;
  unsigned long failed = 0, same;

  pthread_mutex_lock (&log->lock);
  const bool has_room = record->info.revision != 0 &&
    (copies & ~log_room_for (log, record->info.described, 0)) == 0;
  pthread_mutex_unlock (&log->lock);
  if (!has_room)
    return 0;
  for (; copies != 0; copies &= ~same) {
    same = log_same_layout (log, copies);
    log_encode_leg (log->writer.buffer, log->uuid, LOG_RECORD, record->info.revision, &record->names,
                    log->writer.checksum);
    failed |= log_copies_io (log, &log->writer, same, DM_IO_WRITE, DM_IO_FUA,
                             log_leg_at (&log->copies[__builtin_ctzl (same)].layout, record->info.described), 1);
  }
  log->super.legs[LOG_RECORD] = record->info;
  log->legs[LOG_RECORD].recorded = record->names;
  return failed;
}

/* If the flush of the loaded superblock has failed under the last server, no later flush makes it durable.  But
 * bitmaps and labels will refer to its number.  So it is written over itself, which no crash can tear.  A voter that
 * loses it only has to join again.  Returns the COPIES that fail.
 */
static unsigned long
write_super_again (struct dm_log *log, unsigned long copies)
{
  unsigned long failed = 0;

  for (; copies != 0 && log->voters == 0; copies &= copies - 1) {
    struct log_copy *copy = &log->copies[__builtin_ctzl (copies)];
    struct log_super found;

    if (log_read_blocks (&copy->region, LOG_SUPER_AT + copy->newest, 1, log->writer.buffer) != 0 ||
        log_decode_super (log->writer.buffer, &found, log->writer.checksum) != LOG_VALID ||
        found.sequence != log->super.sequence)
      continue;
    copy->newest ^= 1;          /* log_copies_io takes the other slot */
    failed |= log_copies_io (log, &log->writer, copies & -copies, DM_IO_WRITE, DM_IO_FUA, LOG_SUPER_AT, 1);
    copy->newest ^= 1;
  }
  return failed;
}

/* The flush comes first since what was read may have been only in a cache.  Copies that are behind
 * need nothing but the superblock: the commit that they have missed wrote its blocks before it.
 */
int
log_catch_up (struct dm_log *log)
{
  unsigned long copies = log->current, failed;

  log->last = copies;
  failed = log_copies_io (log, &log->writer, copies, DM_IO_FLUSH, 0, 0, 0);
  if (!log->super.orderly)
    failed |= write_super_again (log, copies & ~failed & ~log->behind);
  failed |= spoil_torn (log, copies & ~failed);
  if (log->behind & ~failed)
    failed |= put_super (log, log->behind & ~failed);
  log->behind = 0;
  if (!log->super.orderly && failed == 0)
    return 0;
  failed |= put_first_record (log, copies & ~failed);
  if (write_super (log, &copies, failed, false)) {
    log->current = copies;
    return 0;
  }
  pthread_mutex_lock (&log->lock);
  log_died (log);
  pthread_mutex_unlock (&log->lock);
  return -EIO;
}

void
log_wait_to_lead (struct dm_log *log)
{
  while (log->leading)
    pthread_cond_wait (&log->progress, &log->lock);
  log->leading = true;
}

void
log_end_to_lead (struct dm_log *log)
{
  log->leading = false;
  pthread_cond_broadcast (&log->progress);
}

void
log_expel (struct dm_log *log, unsigned long copies)
{
  log->unwanted |= copies;
  log->super_wanted++;
  log_commit (log, false);
  log->unwanted &= ~copies;
  log_exact_drain (log);
}
