/* dmio
 * Copyright the dmio authors
 * SPDX-License-Identifier: BSD-3-Clause
 */

/* What dmio(7) promises of a volume with checksums, with the exceptions of evidence-exceptions.h:
 *
 *   - A read never returns a block wrong.
 *   - It fails only if no leg has the block.
 *   - No leg that has a block right gets something else written there.
 *   - A resync does not write what a leg has already (E1).
 *   - After a scrub, all legs have a block right if any had, and else it is listed.
 */

#include <config.h>

#include <glib.h>

#include "evidence-exceptions.h"

/*----------------------------------------------------------------------
 * Legs change
 */

void
oracle_leg_changed (const struct disk *d, uint32_t b)
{
  blocks[b].leg_changed[d - history.disks] = tick ();
  review (b, NULL);
}

void
oracle_lie (const struct disk *d, uint32_t b)
{
  history.lied = blocks[b].lied = true;
  oracle_leg_changed (d, b);
}

/* The repair that may follow is a write to the chunk, too. */
void
oracle_leg_read (const struct disk *d, uint32_t b)
{
  if (blocks[b].lied && !has_right (d, b))
    note_recent (b);
}

void
oracle_misread (const struct disk *d, uint32_t b)
{
  blocks[b].misreads++;
  note_recent (b);
  oracle_lie (d, b);
  review (b, d);
}

void
oracle_leg_write (const struct disk *d, uint32_t sector, sim_value value)
{
  static const sim_value zeroes[BLOCK_SECTORS];
  const uint32_t b = sector / BLOCK_SECTORS;
  const struct block *block = &blocks[b];

  if (value == d->leg->cached[sector] || !block->was_right[d - history.disks] ||
      !contents_is_certain (b, tick ()) || !has_right (d, b))
    return;
  if (block->lied && block->exception != NO_EXCEPTION)
    sim_count (block->exception);
  else if (block->lied && block->bare && !block->was_kept[d - history.disks]) {
    sim_count (EV_EXCEPT_NO_CHECKSUM);
    except (b, EV_EXCEPT_NO_CHECKSUM);
  }
  else if (block->lied && !can_read_sums (tick ()) &&
           (block->misreads > 0 || has_values (d, b, zeroes)))
    sim_count (EV_EXCEPT_SUMS_UNREAD);
  else
    sim_fail ("%s copy of block %u%s is overwritten, on %s",
              take_census (b, NULL).right == 1 ? "the last right" : "a right", b,
              block->bare ? ", which has no checksum," : "", d->leg->name);
}

void
oracle_leg_request (const struct disk *d, uint32_t sector, uint32_t count)
{
  const struct request write = { .sector = sector, .count = count };

  contents_reach_leg (sector, count);
  FOR_EACH_BLOCK (b, &write) {
    const bool right = contents_is_certain (b, tick ()) && has_right (d, b);

    blocks[b].was_right[d - history.disks] = right;
    blocks[b].was_kept[d - history.disks] = right && is_kept_without_sum (d, b);
    if (right && d->must_compare && !blocks[b].lied)
      sim_fail ("E1: block %u is written to %s, which has it", b, d->leg->name);
  }
}

/*----------------------------------------------------------------------
 * Requests
 */

static bool
covers (const struct request *request, uint32_t b)
{
  return request->sector <= b * BLOCK_SECTORS &&
         (b + 1) * BLOCK_SECTORS <= request->sector + request->count;
}

static void
note_write (uint32_t b)
{
  note_recent (b);
  FOR_EACH_DISK (d)
    if (!d->in_sync)
      d->missed |= chunk_bit (b);
}

void
oracle_write_begin (struct request *write)
{
  write->begun = tick ();
  FOR_EACH_BLOCK (b, write) {
    blocks[b].requests += !covers (write, b);
    review (b, NULL);
    note_write (b);
  }
  contents_write_begin (write);
}

void
oracle_write_end (const struct request *write, bool ok, bool fua)
{
  const bool is_torn = contents_write_end (write, ok, fua);

  FOR_EACH_BLOCK (b, write) {
    struct block *block = &blocks[b];

    note_write (b);
    if (ok && covers (write, b)) {
      end_exception (block, block->bare ? EV_EXCEPT_NO_CHECKSUM : block->exception);
      block->bare = block->bare && !gets_checksum (write->begun);
      block->slipped = block->was_lost = block->write_failed = false;
    }
    block->write_failed |= !ok && history.troubled;
    if (is_torn)
      except (b, EV_EXCEPT_UNFLUSHED);
    review (b, NULL);
    block->requests -= !covers (write, b);
  }
}

void
oracle_read_begin (struct request *read)
{
  read->begun = tick ();
  FOR_EACH_BLOCK (b, read) {
    blocks[b].requests++;
    review (b, NULL);
  }
}

/* By which a read that began at this tick need not get the block right. */
static enum evidence_event
exception_for (uint32_t b, uint32_t begun)
{
  const struct block *block = &blocks[b];

  if (!block->lied)
    return NO_EXCEPTION;
  return block->exception == NO_EXCEPTION && block->ended_at > begun ? block->ended :
                                                                       block->exception;
}

/* A leg that could be read and had the block right, all the time since that tick; or NULL. */
static const struct disk *
find_holder (uint32_t b, uint32_t since)
{
  FOR_EACH_DISK (d)
    if (d->used_since != 0 && d->used_since < since && has_right (d, b) &&
        blocks[b].leg_changed[d - history.disks] < since)
      return d;
  return NULL;
}

static bool
is_any_in_sync (uint32_t since)
{
  FOR_EACH_DISK (d)
    if (d->in_sync && d->in_sync_since < since)
      return true;
  return false;
}

/* True, and counted, if perhaps no copy could be read during a request that began at this tick. */
static bool
are_sums_unreadable (uint32_t begun)
{
  if (can_read_sums (begun))
    return false;
  sim_count (EV_EXCEPT_SUMS_UNREAD);
  return true;
}

static bool
may_fail (uint32_t b, uint32_t begun)
{
  if (!blocks[b].lied)
    return are_sums_unreadable (begun);
  if (exception_for (b, begun) != NO_EXCEPTION) {
    sim_count (exception_for (b, begun));
    return true;
  }
  if (!contents_is_certain (b, begun) || are_sums_unreadable (begun))
    return true;
  if (blocks[b].bare && blocks[b].was_lost) {
    sim_count (EV_EXCEPT_NO_CHECKSUM);
    return true;
  }
  if (find_holder (b, begun) != NULL)
    return false;
  sim_count (take_census (b, NULL).right == 0 ? EV_REFUSED_READ : EV_EXCEPT_NOT_READ);
  return true;
}

static void
judge_failure (const struct request *read)
{
  if (!is_any_in_sync (read->begun))
    return;
  FOR_EACH_BLOCK (b, read)
    if (may_fail (b, read->begun))
      return;
  if (history.log_since != 0 && history.log_since < read->begun)
    sim_fail ("a read of %u+%u fails, although a leg has each block", read->sector, read->count);
  sim_count (EV_EXCEPT_NO_LOG);
}

static void
count_right_read (uint32_t b)
{
  const struct census c = take_census (b, NULL);

  if (c.right == c.legs)
    return;
  if (!blocks[b].bare)
    sim_count (c.right_in_sync == 0 ? EV_SERVED_FROM_BEHIND : EV_SERVED_RIGHT);
}

static void
judge_data (const struct request *read, uint32_t b, const sim_value *values)
{
  struct block *block = &blocks[b];
  const uint32_t end = MIN ((b + 1) * BLOCK_SECTORS, read->sector + read->count);
  const bool unverified = block->bare && block->lied;
  uint32_t s = MAX (b * BLOCK_SECTORS, read->sector);

  while (s < end && contents_allow (s, values[s - read->sector], read->begun))
    s++;
  const bool is_excepted = unverified || exception_for (b, read->begun) != NO_EXCEPTION;

  if (s < end && !is_excepted && !(block->lied && are_sums_unreadable (read->begun)))
    sim_fail ("block %u is served wrong: sector %u is %u", b, s, values[s - read->sector]);
  if (s < end && is_excepted)
    sim_count (unverified ? EV_EXCEPT_NO_CHECKSUM : exception_for (b, read->begun));
  else if (s == end && block->lied)
    count_right_read (b);
  if (block->exception == NO_EXCEPTION || unverified || !can_read_sums (read->begun) ||
      !covers (read, b) || !contents_is_unchanged (b, read->begun))
    return;
  FOR_EACH_DISK (d)
    if (d->in_sync && !has_values (d, b, values + b * BLOCK_SECTORS - read->sector))
      return;
  contents_settle (b, values + b * BLOCK_SECTORS - read->sector);
  end_exception (block, block->exception);
}

void
oracle_read_end (const struct request *read, const sim_value *values)
{
  if (values == NULL)
    judge_failure (read);
  FOR_EACH_BLOCK (b, read) {
    if (values != NULL)
      judge_data (read, b, values);
    blocks[b].requests--;
  }
}

/*----------------------------------------------------------------------
 * Starts, and the end
 */

bool
oracle_has_undecided (void)
{
  for (const struct block *block = blocks; block < blocks + history.blocks; block++)
    if (block->lied && (block->bare || block->exception != NO_EXCEPTION))
      return true;
  return false;
}

static bool
do_legs_differ (uint32_t b)
{
  const struct disk *first = disk_pick_leg ();

  FOR_EACH_DISK (d)
    if (d->named && !has_values (d, b, leg_block (first, b)))
      return true;
  return false;
}

void
oracle_scrubbed (const struct damage_list *damage)
{
  struct damage_range range;

  for (uint32_t b = 0; b < history.blocks; b++) {
    const struct block *block = &blocks[b];
    const struct census c = take_census (b, NULL);
    const bool listed = damage_find (damage, b * BLOCK_SECTORS, BLOCK_SECTORS, DAMAGE_ANY, &range);
    const bool is_promised = !block->lied || (!block->bare && block->exception == NO_EXCEPTION);

    if (!listed && do_legs_differ (b))
      sim_fail ("after a scrub the legs differ in block %u, which is not listed", b);
    if (is_promised && c.right < c.legs && (c.right > 0 || !listed))
      sim_fail ("after a scrub %u of %u legs have block %u right", c.right, c.legs, b);
    if (is_promised && c.right == c.legs && listed && range.exact)
      sim_fail ("after a scrub block %u is listed, which all legs have right", b);
    if (history.plain && block->lied && c.right >= 3)
      sim_count (EV_MAJORITY_KEPT);
  }
}
