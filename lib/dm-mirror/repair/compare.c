/* dmio
 * Copyright the dmio authors
 * SPDX-License-Identifier: BSD-3-Clause
 */

/* Which data of a block is right (E2)?  The first rule that applies decides:
 *
 * 1. A leg that matches the checksum is right, even if the log says that the leg is behind.  But a
 *    checksum from before a crash does not overrule legs that all agree, and a weak checksum
 *    overrules no leg (E3).
 * 2. The majority of the legs that have missed nothing is right.  Legs that may have lost writes
 *    from their caches do not outvote a leg that has kept its cache.
 * 3. Where a write may have been in flight, any of these legs will do.
 * 4. Otherwise the block is undecided.
 *
 * The range is locked, so no write can be the reason for a difference (I3).  But a leg may have
 * lost unflushed writes without an error so far.  So the legs are flushed before any is blamed:
 * then such a leg is dropped; or it stays, and the checksums of dirty chunks are no longer sure.
 * Either way the comparison has to be made again.
 *
 * The list of damage is evidence, too (H3).  A block that is listed as lost is judged by its
 * checksum, even if that is no longer sure or known.  For a block that is listed as undecided no
 * majority counts, since it may consist of copies of one leg.
 *
 * Where a resync has skipped a block (S7), the legs that may lack it count as unreadable.  Only a
 * sure checksum can show that one of them has it.
 *
 * A block is disputed if two legs agree against its checksum after a crash, while another leg is
 * stale (E8).  It is listed as lost, and its checksum is weak.  Reads of it fail, and each leg
 * keeps what it has, until the block is written or the user names the leg that is right.  A list
 * that has grown too long says only roughly where blocks are lost, so the checksum also gets a mark
 * that tells it from one that is merely outdated.
 */

#include <config.h>

#include <errno.h>
#include <string.h>

#include "base/memory.h"
#include "dm-mirror/io/leg-io.h"
#include "dm-mirror/io/verify.h"
#include "dm-mirror/monitor/outside-writes.h"
#include "dm-mirror/repair/compare.h"
#include "dm-mirror/repair/mirror-damage.h"
#include "dm-mirror/repair/remote-compare.h"

unsigned int
compare_choose_source (const struct dm_mirror *m, unsigned long legs)
{
  legs = outside_writes_prefer (m, preferably_not (legs, members_offline (m)));
  legs = preferably_not (legs, members_unflushed (m));
  return FIRST (preferably_not (legs, members_write_mostly (m)));
}

bool
compare_is_dirty (const struct comparison *s, const struct finding *f)
{
  struct dm_log *log = s->mirror->log;
  const sector_t chunk = dm_log_chunk (log);

  return dm_log_next_dirty (log, f->sector / chunk) * chunk < f->sector + f->count;
}

bool
compare_may_differ (const struct comparison *s, const struct finding *f)
{
  struct dm_mirror *m = s->mirror;

  FOR_EACH_LEG (i, members_in_doubt (m) & s->legs)
    if (dm_log_in_doubt (m->log, 1UL << i, f->sector, f->count))
      return true;
  return members_count_equal (m, f->sector, f->count) < f->count ||
         (s->unflushed != 0 && compare_is_dirty (s, f));
}

/*----------------------------------------------------------------------
 * Reading the legs
 */

/* The buffer that follows the buffers of LEGS.  Behind the last buffer is room for rescued blocks.
 */
static unsigned char *
room_behind (const struct comparison *s, unsigned long legs, sector_t sector)
{
  return s->data + BYTES (COUNT (legs & (s->legs | s->targets)) * s->count + sector - s->sector);
}

/* For an empty leg, the result has only one block. */
static const unsigned char *
data_of (const struct comparison *s, unsigned int leg, sector_t sector)
{
  static const unsigned char zeroes[DM_SUM_BYTES];

  return s->empty & 1UL << leg ? zeroes : room_behind (s, (1UL << leg) - 1, sector);
}

static bool
make_room (struct comparison *s)
{
  const size_t size = BYTES ((COUNT (s->legs | s->targets) + 1) * s->count);

  if (s->findings == NULL)
    s->findings = g_try_new (struct finding, COMPARE_BLOCKS);
  if (size > s->size) {
    g_free (s->data);
    s->data = g_try_malloc (size);
    s->size = s->data != NULL ? size : 0;
  }
  return s->data != NULL && s->findings != NULL;
}

void
compare_clear (struct comparison *s)
{
  g_clear_pointer (&s->data, g_free);
  g_clear_pointer (&s->findings, g_free);
  s->size = 0;
}

/* A lost connection says nothing about the data. */
static void
read_legs (struct comparison *s, unsigned long legs)
{
  struct dm_mirror *m = s->mirror;

  s->bad |= s->lacking;
  FOR_EACH_LEG (i, legs & ~(s->read | s->away | s->bad)) {
    const unsigned long leg = 1UL << i;

    if (leg_io_burst_get (m, s->ahead, i, room_behind (s, leg - 1, s->sector), s->sector,
                          s->count)) {
      s->read |= leg;
      continue;
    }
    /* For one block, asking a server costs as much as reading. */
    const bool spares =
      s->sparing && (s->count > DM_SUM_SECTORS || members_bdev (m, i)->leg_server == NULL);

    if ((spares || !(s->legs & leg)) && leg_io_count_zero (m, leg, s->sector, s->count) == s->count)
      s->empty |= leg;
    const int error = s->empty & leg ? 0 :
                                       leg_io_read (m, i, room_behind (s, leg - 1, s->sector),
                                                    s->sector, s->count, NULL);
    if (error == 0)
      s->read |= leg;
    else if (error == ENOTCONN || members_offline (m) & leg)
      s->away |= leg;
    else {
      members_log_unread (m, i, s->sector, s->count, error, "its blocks are read one by one");
      s->bad |= leg;
      s->bad_sector = s->bad_sector || (error == EIO && s->legs & leg);
    }
  }
}

/*----------------------------------------------------------------------
 * Judging a block
 */

/* Those of LEGS that have DATA in the block of F. */
static unsigned long
having_data (const struct comparison *s, const struct finding *f, unsigned long legs,
             const unsigned char *data)
{
  FOR_EACH_LEG (i, legs) {
    const unsigned char *other = data_of (s, i, f->sector);

    if (other != data && memcmp (other, data, BYTES (f->count)) != 0)
      legs &= ~(1UL << i);
  }
  return legs;
}

static unsigned long
like_first (const struct comparison *s, const struct finding *f, unsigned long legs)
{
  return having_data (s, f, legs, data_of (s, FIRST (legs), f->sector));
}

static bool
has_sum (const unsigned char *data, sector_t count, uint64_t sum)
{
  const uint64_t own = dm_sum_of (data, count);

  return own == sum || compare_mark (own) == sum;
}

/* The first of LEGS whose block has this checksum, as a set. */
static unsigned long
having_sum (const struct comparison *s, const struct finding *f, unsigned long legs, uint64_t sum)
{
  for (; legs != 0 && sum != 0; legs &= ~like_first (s, f, legs))
    if (has_sum (data_of (s, FIRST (legs), f->sector), f->count, sum))
      return legs & -legs;
  return 0;
}

/* Returns the LEGS that have the most common data, or one of several.  *COUNT is how common it is.
 */
static unsigned long
most_alike (const struct comparison *s, const struct finding *f, unsigned long legs,
            unsigned int *count)
{
  unsigned long most = 0;

  *count = 0;
  for (unsigned long left = legs, same; left != 0; left &= ~same) {
    same = like_first (s, f, left);
    most = COUNT (same) > *count ? same : COUNT (same) == *count ? most | same : most;
    *count = MAX (*count, COUNT (same));
  }
  return most;
}

/* Returns the legs that have the same block, if they are more than half of LEGS; else 0. */
static unsigned long
majority (const struct comparison *s, const struct finding *f, unsigned long legs)
{
  unsigned int count;
  const unsigned long most = most_alike (s, f, legs, &count);

  return 2 * count > COUNT (legs) ? most : 0;
}

static void
conclude (const struct comparison *s, struct finding *f, enum verdict verdict, unsigned int source,
          const unsigned char *data)
{
  f->verdict = verdict;
  f->source = source;
  f->right = having_data (s, f, s->read, data);
  f->wrong = s->read & s->legs & ~f->right;
  f->stale = s->targets & ~s->legs & ~f->right;
  f->data = memory_is_zero (data, BYTES (f->count)) ? NULL : data;
}

static void
conclude_for (const struct comparison *s, struct finding *f, enum verdict verdict,
              unsigned long legs)
{
  const unsigned int source = members_given_first (s->mirror, legs);

  conclude (s, f, verdict, source, data_of (s, source, f->sector));
}

/* Choose among LEGS where any will do.  Prefer the block's previous data to something that nobody
 * may have written; then the data that more legs have; then data to zeroes, which would take space
 * away from a fully allocated file.
 */
static unsigned long
choose (const struct comparison *s, const struct finding *f, unsigned long legs,
        const struct dm_sum_entry *entry)
{
  const unsigned long kept = legs & members_kept_cache (s->mirror);

  legs = kept != 0 ? kept : legs;
  const unsigned long known =
    having_sum (s, f, legs, entry->before != 0 ? entry->before : entry->sum);
  unsigned int count;

  if (known != 0)
    return known;
  legs = most_alike (s, f, legs, &count);
  FOR_EACH_LEG (i, legs)
    if (memory_is_zero (data_of (s, i, f->sector), BYTES (f->count)))
      legs = preferably_not (legs, 1UL << i);
  return legs;
}

/* All chunks are compared after a start that has found unverified or damaged legs (L4), though
 * nothing was written.  On verified legs, a checksum that a crash has put in doubt shows where a
 * write may have been.
 */
static bool
is_unproven (const struct comparison *s, const struct finding *f)
{
  struct dm_log *log = s->mirror->log;

  return dm_log_is_unproven (log, f->sector, f->count) &&
         !(f->trust == DM_SUM_EARLIER && dm_log_is_only_damaged (log));
}

/* A write in flight explains no difference if the legs were known to differ before, are unproven,
 * or the journal does not know the write.
 */
static bool
may_have_been_in_flight (const struct comparison *s, const struct finding *f)
{
  return (f->listed == DAMAGE_NONE || f->listed == DAMAGE_UNREADABLE) &&
         compare_may_differ (s, f) && !is_unproven (s, f) &&
         (f->trust != DM_SUM_WEAK || !dm_sum_is_exact (s->mirror->sums));
}

/* Legs that have lost their caches have no vote where a write may have been in flight.  They do
 * count in a majority that includes another leg, or if no leg is known to have kept its cache.
 */
static unsigned long
find_voters (const struct comparison *s, const struct finding *f, unsigned long legs,
             bool in_flight)
{
  const unsigned long lost = in_flight ? members_lost_cache (s->mirror) : 0;
  const unsigned long most = majority (s, f, legs);

  if (most & ~lost || (most != 0 && !(legs & members_kept_cache (s->mirror))))
    return legs;
  return preferably_not (legs, lost);
}

static void
judge_by_legs (const struct comparison *s, struct finding *f, const struct dm_sum_entry *entry)
{
  const unsigned long legs = s->read & s->legs;

  conclude_for (s, f, VERDICT_AGREED, legs);
  if (f->wrong == 0)
    return;
  const bool in_flight = may_have_been_in_flight (s, f);
  const unsigned long voters = find_voters (
    s, f, preferably_not (outside_writes_prefer (s->mirror, legs), s->unflushed), in_flight);
  const unsigned long most = f->listed != DAMAGE_UNDECIDED ? majority (s, f, voters) : 0;

  if (most != 0)
    conclude_for (s, f, VERDICT_MAJORITY, most);
  else if (in_flight)
    conclude_for (s, f, VERDICT_CHOSEN, choose (s, f, voters, entry));
  else {
    const unsigned long known = having_sum (s, f, voters, entry->sum);

    conclude_for (s, f, VERDICT_UNDECIDED, known != 0 ? known : voters);
    FOR_EACH_LEG (i, f->wrong) /* a target that has one of the versions keeps it */
      f->stale &= ~having_data (s, f, f->stale & s->read, data_of (s, i, f->sector));
  }
}

static bool
is_binding (const struct finding *f)
{
  return f->trust == DM_SUM_SURE || f->listed == DAMAGE_LOST;
}

static bool
is_disputed (const struct finding *f)
{
  return f->trust == DM_SUM_WEAK && f->listed == DAMAGE_LOST;
}

/* True if a weak checksum may reveal corruption.  That of zeroes cannot: a blank disk matches it.
 */
static bool
may_show_rot (const struct comparison *s, const struct finding *f, uint64_t sum)
{
  return f->trust == DM_SUM_WEAK && !f->matches && sum != dm_sum_of (NULL, 0) &&
         dm_sum_none_was_stale (s->mirror->sums) && !may_have_been_in_flight (s, f);
}

/* True if no leg in sync matches the checksum, and it would matter if another leg did. */
static bool
is_outranked (const struct comparison *s, const struct finding *f)
{
  if (f->verdict == VERDICT_LOST || f->verdict == VERDICT_UNPROVED)
    return true;
  if (f->keeps_sum)
    return f->verdict == VERDICT_AGREED;
  return f->trust == DM_SUM_EARLIER && !f->matches && COUNT (f->right & s->legs) < 2;
}

/* No leg in sync that was read matches the checksum; or some do, and the block is disputed. */
static void
conclude_lost (const struct comparison *s, struct finding *f, uint64_t sum)
{
  const unsigned long legs = s->read & s->legs, known = having_sum (s, f, legs, sum);
  const unsigned long others =
    known != 0 ?
      preferably_not (legs, having_data (s, f, legs, data_of (s, FIRST (known), f->sector))) :
      legs;
  const unsigned long most = majority (s, f, others);

  conclude_for (s, f, legs == s->legs ? VERDICT_LOST : VERDICT_UNPROVED, most != 0 ? most : others);
  f->wrong = legs;
}

/* A dispute ends by itself only when all legs have the checksum. */
static unsigned long
find_proved (const struct comparison *s, const struct finding *f, uint64_t sum)
{
  const unsigned long legs = s->read & s->legs;

  if (is_disputed (f) && (legs != members_all (s->mirror) || like_first (s, f, legs) != legs))
    return 0;
  return is_binding (f) || f->trust == DM_SUM_EARLIER ? having_sum (s, f, legs, sum) : 0;
}

static void
judge (const struct comparison *s, struct finding *f, const struct dm_sum_entry *entry)
{
  const unsigned long legs = s->read & s->legs, right = find_proved (s, f, entry->sum);

  if (right != 0)
    conclude_for (s, f, VERDICT_PROVED, right);
  else if (legs == 0) {
    f->verdict = is_binding (f) ? VERDICT_UNPROVED : VERDICT_UNREAD;
    f->source = FIRST (s->legs);
    f->data = NULL;
    f->right = f->wrong = f->stale = 0;
  }
  else if (is_binding (f))
    conclude_lost (s, f, entry->sum);
  else
    judge_by_legs (s, f, entry);

  const unsigned long source = legs != 0 && !is_binding (f) ? 1UL << f->source : 0;

  f->matches =
    right != 0 || (f->trust == DM_SUM_WEAK && having_sum (s, f, source, entry->sum) != 0);
  f->was_before = !f->matches && having_sum (s, f, source, entry->before) != 0;
  f->keeps_sum = s->legs != members_all (s->mirror) && may_show_rot (s, f, entry->sum);
  f->by_user = false;
}

void
compare_overrule (const struct comparison *s, struct finding *f, unsigned int leg)
{
  conclude_for (s, f, VERDICT_MAJORITY, 1UL << leg);
  f->matches = f->keeps_sum = false;
  f->by_user = true;
}

/*----------------------------------------------------------------------
 * Blocks whose checksum no leg in sync has
 */

/* Read the block from a leg.  What cannot be read there is taken from one of OTHERS, and then
 * *HAS_GAP is set.  Returns 0 or an errno, positive.
 */
static int
piece_together (struct dm_mirror *m, const struct finding *f, unsigned int leg,
                unsigned long others, unsigned char *data, bool *has_gap)
{
  const sector_t unit = m->block_size / DM_IO_SECTOR_SIZE;
  int error = leg_io_read (m, leg, data, f->sector, f->count, NULL);

  *has_gap = false;
  if (error != EIO || unit >= f->count)
    return error;
  for (sector_t at = 0; at < f->count; at += unit) {
    error = leg_io_read (m, leg, data + BYTES (at), f->sector + at, unit, NULL);
    *has_gap = *has_gap || error != 0;
    for (unsigned long left = others; error != 0 && left != 0; left &= left - 1)
      error = leg_io_read (m, FIRST (left), data + BYTES (at), f->sector + at, unit, NULL);
    if (error != 0)
      return EIO;
  }
  return 0;
}

/* The legs that are written, and those that wait for their resync. */
static unsigned long
find_rescuers (struct dm_mirror *m)
{
  unsigned long legs = 0;

  FOR_EACH_LEG (i, members_all (m) & ~members_written (m))
    if (members_get (m, i).state == DM_MIRROR_OUT_OF_SYNC && !bdev_is_away (members_bdev (m, i)))
      legs |= 1UL << i;
  return legs | (members_written (m) & ~members_offline (m));
}

/* Read the block from LEG, with the help of OTHERS, to DATA.  True if it has this checksum.  A
 * target that does not answer must not be overwritten, so it is dropped.  A target that cannot be
 * read there may have the block, so it does not get data that is known to be wrong.
 */
static bool
has_block (const struct comparison *s, struct finding *f, unsigned int leg, unsigned long others,
           uint64_t sum, unsigned char *data)
{
  struct dm_mirror *m = s->mirror;

  if (having_sum (s, f, s->read & ~s->legs & 1UL << leg, sum) != 0) {
    memcpy (data, data_of (s, leg, f->sector), BYTES (f->count));
    return true;
  }

  bool has_gap;
  int error = piece_together (m, f, leg, others, data, &has_gap);

  if (error == 0 && !(s->read & 1UL << leg) && !has_sum (data, f->count, sum))
    error = piece_together (m, f, leg, others, data, &has_gap);
  if (error != 0 && error != EIO && s->targets & ~s->legs & 1UL << leg) {
    struct leg_failure failure = { DM_IO_READ, f->sector, f->count, .source = s->legs };

    leg_failure_add (&failure, leg, error);
    members_drop (m, &failure);
  }
  if ((error != 0 || has_gap) && f->verdict == VERDICT_LOST)
    f->stale &= ~(1UL << leg);
  return error == 0 && has_sum (data, f->count, sum);
}

/* A resync needs no leg for a block that a sure checksum shows to be zero. */
static bool
is_unreadable_zero (const struct comparison *s, const struct finding *f, uint64_t sum)
{
  return s->targets != 0 && s->bad_sector && (s->legs & ~s->bad) == 0 && f->trust == DM_SUM_SURE &&
         f->listed < DAMAGE_LOST && sum == dm_sum_of (NULL, f->count);
}

/* Search further for data that matches the checksum.  A leg that is behind may have the block,
 * whatever the log says; a leg may return the right data the second time; and legs may have
 * different bad sectors in the block.  A weak checksum proves no such data right, but keeps the
 * legs that match it from being overwritten.
 */
static void
rescue (const struct comparison *s, struct finding *f, uint64_t sum)
{
  struct dm_mirror *m = s->mirror;
  const unsigned long legs =
    find_rescuers (m) | ((s->read | (s->targets & members_written (m))) & ~s->legs);
  unsigned char *data = room_behind (s, ~0UL, f->sector);
  unsigned long having = 0;

  FOR_EACH_LEG (i, sum != 0 ? legs : 0) {
    if (!has_block (s, f, i, legs & ~(1UL << i), sum, data))
      continue;
    if (f->trust != DM_SUM_WEAK) {
      conclude (s, f, VERDICT_PROVED, i, data);
      f->matches = true;
      return;
    }
    having |= 1UL << i;
  }
  if (is_unreadable_zero (s, f, sum)) {
    conclude (s, f, VERDICT_PROVED, f->source, memset (data, 0, BYTES (f->count)));
    f->matches = true;
  }
  if (having != 0 && !is_binding (f))
    f->verdict = VERDICT_UNDECIDED;
  f->stale &= ~having;
}

/* True if the servers of the legs in sync know that the block was last written with this SUM. */
static bool
is_of_last_write (const struct comparison *s, const struct finding *f, uint64_t sum)
{
  uint64_t written;

  return s->unflushed == 0 &&
         remote_compare_written (s->mirror, s->read & s->legs & members_kept_cache (s->mirror),
                                 f->sector, 1, &written) &&
         written == sum;
}

/* After a crash, the copies of the checksums may have lost their last writes.  Two legs that agree
 * against a checksum are then as likely to be right as a stale leg is (E8).  One of the two may
 * have returned only later.  But the crash explains nothing in a chunk that was clean, or has been
 * reconciled without such a finding.
 */
static bool
must_dispute (const struct comparison *s, const struct finding *f, uint64_t sum)
{
  struct dm_mirror *m = s->mirror;

  if (f->trust != DM_SUM_SURE || COUNT (f->right) < 2 ||
      (members_all (m) & ~(s->legs | f->right)) == 0)
    return false;
  if (COUNT (f->right & s->legs) < 2)
    return f->data != NULL && !dm_log_ended_in_order (m->log) &&
           (f->listed == DAMAGE_LOST || members_count_equal (m, f->sector, f->count) < f->count);
  return members_differ_since_start (m) &&
         members_count_equal (m, f->sector, f->count) < f->count && !is_of_last_write (s, f, sum);
}

/* True if the legs in sync fail a checksum from before the crash, and their servers know of no
 * later write that would explain it (E7).
 */
static bool
is_known_damage (const struct comparison *s, const struct finding *f, uint64_t sum)
{
  return f->trust == DM_SUM_EARLIER && !f->matches && is_of_last_write (s, f, sum);
}

static bool
is_as_written (const struct comparison *s, const struct finding *f, unsigned int leg)
{
  uint64_t written[COMPARE_BLOCKS];

  if (!remote_compare_written (s->mirror, 1UL << leg, f->sector, dm_sum_blocks (f->count), written))
    return false;
  for (sector_t at = 0; at < f->count; at += DM_SUM_SECTORS)
    if (written[at / DM_SUM_SECTORS] != dm_sum_of (data_of (s, leg, f->sector + at), f->count - at))
      return false;
  return true;
}

unsigned long
compare_as_written (const struct comparison *s, const struct finding *f, unsigned long legs)
{
  FOR_EACH_LEG (i, legs)
    if (!is_as_written (s, f, i))
      legs &= ~(1UL << i);
  return legs;
}

/* The list is recorded first, since a weak checksum alone fails no read.  The checksum does not
 * come from the legs, so any ticket will do.
 */
static void
record_dispute (struct dm_mirror *m, uint64_t block, uint64_t sum)
{
  const uint64_t marked = compare_mark (sum);
  const struct dm_sum_run run = { block, 1, &marked, DM_SUM_WEAK };

  if (mirror_damage_record (m) && !dm_sum_learn (m->sums, dm_sum_ticket (m->sums), &run, true))
    dm_sum_distrust (m->sums, block, 1, DM_SUM_WEAK);
}

/* A leg in sync whose flush has failed can lose those writes at any time, until they have been
 * written again (F1).  Then the checksum is not sure.
 */
static void
judge_again (const struct comparison *s, struct finding *f, const struct dm_sum_entry *entry)
{
  struct dm_mirror *m = s->mirror;
  const uint64_t block = f->sector / DM_SUM_SECTORS;

  if (f->trust == DM_SUM_SURE && s->unflushed != 0 && f->wrong != 0 && compare_is_dirty (s, f) &&
      dm_sum_was_doubted (m->sums, block)) {
    f->trust = DM_SUM_EARLIER;
    dm_sum_distrust (m->sums, block, 1, f->trust);
    judge (s, f, entry);
  }
  if (must_dispute (s, f, entry->sum)) {
    f->trust = DM_SUM_WEAK;
    f->listed = DAMAGE_LOST;
    mirror_damage_add (m, f->listed, f->sector, f->count);
  }
  if (is_disputed (f) && !compare_is_marked (entry->sum))
    record_dispute (m, block, entry->sum);
  if (is_outranked (s, f) && (is_binding (f) || !dm_log_is_overruled (m->log, f->sector)))
    rescue (s, f, entry->sum);
}

/*----------------------------------------------------------------------
 * All blocks
 */

static enum damage_kind
find_listed (const struct comparison *s, const struct finding *f, uint64_t sum, bool verified)
{
  const enum damage_kind kind = mirror_damage_at (s->mirror, f->sector, f->count);
  struct damage_range range;

  if (kind == DAMAGE_NONE && f->trust == DM_SUM_WEAK && compare_is_marked (sum) &&
      mirror_damage_find (s->mirror, f->sector, f->count, 1U << DAMAGE_LOST, &range))
    return DAMAGE_LOST;
  return kind == DAMAGE_LOST && !verified ? DAMAGE_UNDECIDED : kind;
}

static void
judge_all (struct comparison *s, const struct dm_sum_entry *entries, bool verified)
{
  s->n = dm_sum_blocks (s->count);
  for (unsigned int i = 0; i < s->n; i++) {
    struct finding *f = &s->findings[i];

    f->sector = s->sector + (sector_t)i * DM_SUM_SECTORS;
    f->count = MIN (DM_SUM_SECTORS, s->sector + s->count - f->sector);
    f->trust = entries[i].trust;
    f->listed = find_listed (s, f, entries[i].sum, verified);
    f->unverified = entries[i].unread;
    judge (s, f, &entries[i]);
  }
}

/* Only one leg in sync was read: returns the legs that have to be read, too.  Where no checksum
 * confirms the data, the others are read before a target's data is overwritten; but no write-mostly
 * leg is read for that alone.
 */
static unsigned long
find_witnesses (const struct comparison *s)
{
  unsigned long legs = 0;

  FOR_EACH_FINDING (f, s)
    if (f->listed != DAMAGE_NONE || f->unverified || f->verdict == VERDICT_UNREAD ||
        (f->trust != DM_SUM_UNKNOWN && !f->matches))
      return s->legs;
    else if (f->verdict != VERDICT_PROVED && f->stale & s->read & ~s->empty)
      legs = s->legs & ~members_write_mostly (s->mirror);
  return legs;
}

/* Would it matter for a finding if a leg had lost writes? */
static bool
needs_flush (const struct comparison *s)
{
  FOR_EACH_FINDING (f, s)
    if (f->verdict != VERDICT_UNREAD &&
        ((f->wrong | (s->bad & s->legs)) != 0 || (f->trust >= DM_SUM_EARLIER && !f->matches)))
      return true;
  return false;
}

static bool
continues (const struct finding *last, const struct finding *f)
{
  return f->verdict == last->verdict && f->source == last->source && f->right == last->right &&
         f->wrong == last->wrong && f->stale == last->stale && f->listed == last->listed &&
         f->trust == last->trust && f->matches == last->matches &&
         f->was_before == last->was_before && f->keeps_sum == last->keeps_sum &&
         f->unverified == last->unverified &&
         f->data == (last->data != NULL ? last->data + BYTES (last->count) : NULL);
}

/* Make one finding of neighbours that are alike. */
static void
join_findings (struct comparison *s)
{
  struct finding *last = s->findings;

  for (const struct finding *f = last + 1; f < s->findings + s->n; f++)
    if (continues (last, f) &&
        (f->wrong == 0 || compare_may_differ (s, f) == compare_may_differ (s, last)))
      last->count += f->count;
    else
      *++last = *f;
  s->n = last + 1 - s->findings;
}

static unsigned long
find_legs (const struct comparison *s)
{
  return members_readable (s->mirror, s->sector, s->in_part ? s->count : 0);
}

/* True if the legs are those that were read, and none has lost writes since LOSSES was read. */
static bool
is_unchanged (const struct comparison *s, unsigned int losses)
{
  return find_legs (s) == s->legs && members_losses (s->mirror) == losses;
}

static bool
must_split (const struct comparison *s)
{
  return s->bad_sector && s->count > DM_SUM_SECTORS;
}

int
compare_run (struct comparison *s, sector_t sector, sector_t count)
{
  struct dm_mirror *m = s->mirror;
  struct dm_sum_entry entries[COMPARE_BLOCKS];
  const unsigned int losses = members_losses (m);
  const bool verified = verify_has_sums (m, sector, count);

  outside_writes_stat (m);
  s->sector = sector;
  s->count = count;
  s->ticket = verify_ticket (m, sector, count);
  s->legs = find_legs (s);
  s->unflushed = members_unflushed (m);
  s->read = s->empty = s->away = s->bad = s->n = 0;
  s->bad_sector = mirror_damage_is_skipped (m, sector, count);
  s->lacking = s->bad_sector ? s->legs & mirror_damage_lacking (m) & ~s->named : 0;
  if (must_split (s))
    return 0;
  if (!make_room (s))
    return -ENOMEM;
  if (verified)
    dm_sum_get (m->sums, sector / DM_SUM_SECTORS, dm_sum_blocks (count), entries);
  else
    memset (entries, 0, dm_sum_blocks (count) * sizeof *entries);
  unsigned long wanted =
    (s->sparing ? 1UL << compare_choose_source (m, s->legs) : s->legs) | (s->targets & ~s->forced);

  while ((wanted & ~(s->read | s->away | s->bad)) != 0) {
    read_legs (s, wanted);
    s->n = 0;
    if (must_split (s))
      return 0;
    judge_all (s, entries, verified);
    wanted = s->sparing ? find_witnesses (s) : 0;
  }
  if (needs_flush (s) && (COUNT (members_written (m)) > 1 || verified)) {
    leg_io_flush (m, s->legs & members_written (m) & ~s->away & ~members_unflushed (m));
    s->unflushed |= members_snapshot (m).unflushed;
  }
  for (unsigned int i = 0; i < s->n && is_unchanged (s, losses); i++) {
    struct finding *f = &s->findings[i];

    if (f->listed == DAMAGE_SKIPPED) {
      if (f->trust == DM_SUM_SURE && is_outranked (s, f))
        rescue (s, f, entries[i].sum);
    }
    else if (is_known_damage (s, f, entries[i].sum)) {
      f->trust = DM_SUM_SURE;
      judge (s, f, &entries[i]);
      rescue (s, f, entries[i].sum);
    }
    else if (is_outranked (s, f))
      judge_again (s, f, &entries[i]);
  }
  join_findings (s);
  return is_unchanged (s, losses) ? 0 : -EAGAIN;
}
