/* dmio
 * Copyright the dmio authors
 * SPDX-License-Identifier: BSD-3-Clause
 */

/* A survey reads some blocks from all legs in sync, and finds out for each which legs are right:
 * those that have its checksum; or, if none is sure, the majority.
 *
 * The range is locked, so no write can be the reason for a difference (I3).  But a leg may have
 * lost unflushed writes without anybody having heard of it yet.  So the legs are flushed before any
 * is blamed: then such a leg is dropped; or it stays, and the checksums of dirty chunks are no
 * longer sure.  Either way the survey has to be made again.
 *
 * The list of damage is evidence, too (H3).  A block that is listed as lost is judged by its
 * checksum, even if that is no longer sure or known; and on one that is listed as undecided no
 * majority counts, as it may consist of copies.
 */

#include <config.h>

#include <string.h>

#include "dm-mirror/compare.h"
#include "dm-mirror/leg-io.h"
#include "dm-mirror/mirror-damage.h"

/* So many checksums are got or set at once. */
#define BATCH 256
/* How often survey_all tries while the legs keep changing. */
#define TRIES 10

/*----------------------------------------------------------------------
 * Checksums
 */

static unsigned int
batch_of (sector_t count)
{
  return MIN (dm_sum_blocks (count), BATCH);
}

void
compare_whole_blocks (const struct dm_mirror *m, sector_t *sector, sector_t *count)
{
  const sector_t end = MIN (dm_sum_blocks (*sector + *count) * DM_SUM_SECTORS, mirror_sectors (m));

  *sector -= *sector % DM_SUM_SECTORS;
  *count = end - *sector;
}

bool
compare_has_sums (const struct dm_mirror *m, sector_t sector, sector_t count)
{
  return dm_sum_is_on (m->sums) && sector % DM_SUM_SECTORS == 0 &&
         (count % DM_SUM_SECTORS == 0 || sector + count == mirror_sectors (m));
}

uint64_t
compare_ticket (struct dm_mirror *m, sector_t sector, sector_t count)
{
  const uint64_t ticket = dm_sum_ticket (m->sums);

  FOR_EACH_LEG (i, members_in_doubt (m) & members_in_sync (m))
    if (dm_log_in_doubt (m->log, 1UL << i, sector, count))
      return DM_SUM_NO_TICKET;
  return ticket;
}

/* How many of COUNT sectors are in blocks that have their checksums in DATA, or have none that is
 * sure.  With DATA NULL, in blocks that have one that is sure.
 */
static sector_t
count_good (struct dm_mirror *m, const unsigned char *data, sector_t sector, sector_t count)
{
  struct dm_sum_entry entries[BATCH];

  for (sector_t done = 0; done < count; done += DM_SUM_SECTORS) {
    const struct dm_sum_entry *entry = &entries[done / DM_SUM_SECTORS % BATCH];

    if (entry == entries)
      dm_sum_get (m->sums, (sector + done) / DM_SUM_SECTORS, batch_of (count - done), entries);
    if (data == NULL ? !entry->sure :
                       entry->sure && entry->sum != dm_sum_of (data + BYTES (done), count - done))
      return done;
  }
  return count;
}

sector_t
compare_count_right (struct dm_mirror *m, const void *data, sector_t sector, sector_t count)
{
  return count_good (m, data, sector, mirror_damage_count_sound (m, sector, count));
}

bool
compare_sums_are_sure (struct dm_mirror *m, sector_t sector, sector_t count)
{
  return count_good (m, NULL, sector, count) == count;
}

sector_t
compare_count_zero (struct dm_mirror *m, sector_t sector, sector_t count)
{
  const uint64_t first = sector / DM_SUM_SECTORS;
  struct damage_range damage;

  if (mirror_damage_find (m, sector, count, DAMAGE_ANY, &damage))
    count = MAX (damage.sector - damage.sector % DM_SUM_SECTORS, sector) - sector;
  if (count == 0 || !dm_sum_is_on (m->sums))
    return count;
  const uint64_t n = dm_sum_may_be_zero (m->sums, first, dm_sum_blocks (sector + count) - first);
  return n == 0 ? 0 : MIN ((first + n) * DM_SUM_SECTORS - sector, count);
}

void
compare_set_sums (struct dm_mirror *m, uint64_t ticket, const void *data, sector_t sector,
                  sector_t count)
{
  uint64_t sums[BATCH];

  if (data == NULL) {
    dm_sum_set_zero (m->sums, ticket, sector / DM_SUM_SECTORS, dm_sum_blocks (count));
    return;
  }
  for (sector_t done = 0; done < count;) {
    const uint64_t first = (sector + done) / DM_SUM_SECTORS;
    const unsigned int n = batch_of (count - done);

    for (unsigned int i = 0; i < n; i++, done += DM_SUM_SECTORS)
      sums[i] = dm_sum_of ((const unsigned char *)data + BYTES (done), count - done);
    dm_sum_set (m->sums, ticket, first, n, sums);
  }
}

/*----------------------------------------------------------------------
 * Reading the legs
 */

/* The data that follows that of these legs.  Behind the last is room for rescued blocks. */
static unsigned char *
data_behind (const struct survey *s, unsigned long legs, sector_t sector)
{
  return s->data + BYTES (COUNT (legs) * s->count + sector - s->sector);
}

static unsigned char *
data_of (const struct survey *s, unsigned int leg, sector_t sector)
{
  return data_behind (s, s->legs & ((1UL << leg) - 1), sector);
}

static unsigned long
readable (const struct survey *s)
{
  return s->legs & ~s->away & ~s->bad;
}

static bool
make_room (struct survey *s)
{
  const size_t size = BYTES ((COUNT (s->legs) + 1) * s->count);

  if (size > s->size) {
    g_free (s->data);
    s->data = g_try_malloc (size);
    s->size = s->data != NULL ? size : 0;
  }
  return s->data != NULL;
}

void
survey_clear (struct survey *s)
{
  g_clear_pointer (&s->data, g_free);
  s->size = 0;
}

/* A lost connection says nothing about the data. */
static void
read_legs (struct survey *s)
{
  struct dm_mirror *m = s->mirror;

  s->away = s->bad = 0;
  s->bad_sector = false;
  FOR_EACH_LEG (i, s->legs) {
    const int error = leg_io_read (m, i, data_of (s, i, s->sector), s->sector, s->count, NULL);

    if (error != 0 && (error == ENOTCONN || members_offline (m) & 1UL << i))
      s->away |= 1UL << i;
    else if (error != 0) {
      members_log_unread (m, i, s->sector, s->count, error, "its blocks are read one by one");
      s->bad |= 1UL << i;
      s->bad_sector = s->bad_sector || error == EIO;
    }
  }
}

/*----------------------------------------------------------------------
 * Judging a block
 */

/* Those of LEGS that have the same as LEG in F. */
static unsigned long
alike (const struct survey *s, const struct finding *f, unsigned long legs, unsigned int leg)
{
  FOR_EACH_LEG (i, legs & ~(1UL << leg))
    if (memcmp (data_of (s, i, f->sector), data_of (s, leg, f->sector), BYTES (f->count)) != 0)
      legs &= ~(1UL << i);
  return legs;
}

/* Those of LEGS whose block has this checksum. */
static unsigned long
having (const struct survey *s, const struct finding *f, unsigned long legs, uint64_t sum)
{
  for (unsigned long same; legs != 0; legs &= ~same) {
    same = alike (s, f, legs, FIRST (legs));
    if (dm_sum_of (data_of (s, FIRST (legs), f->sector), f->count) == sum)
      return same;
  }
  return 0;
}

/* More than half of LEGS, which have the same block; or 0. */
static unsigned long
majority (const struct survey *s, const struct finding *f, unsigned long legs)
{
  for (unsigned long left = legs, same; left != 0; left &= ~same) {
    same = alike (s, f, left, FIRST (left));
    if (2 * COUNT (same) > COUNT (legs))
      return same;
  }
  return 0;
}

static void
conclude (const struct survey *s, struct finding *f, enum verdict verdict, unsigned int source,
          unsigned long right)
{
  f->verdict = verdict;
  f->source = source;
  f->data = data_of (s, source, f->sector);
  f->wrong = readable (s) & ~right;
}

/* Legs that could not be flushed may have lost writes, so they have no say if there are others.
 * Without a majority, a leg that has what the block had last is better than one that may have
 * something which nobody has written.
 */
static void
judge_without_sum (const struct survey *s, struct finding *f, uint64_t last)
{
  const unsigned long voters = preferably_not (readable (s), s->unflushed);
  const unsigned long most = majority (s, f, voters);
  const unsigned long best = most == 0 && last != 0 ? having (s, f, voters, last) : most;
  const unsigned int source = FIRST (best != 0 ? best : voters);

  conclude (s, f, most != 0 && f->listed != DAMAGE_UNDECIDED ? VERDICT_MAJORITY : VERDICT_UNDECIDED,
            source, alike (s, f, readable (s), source));
  if (f->wrong == 0)
    f->verdict = VERDICT_AGREED;
}

static void
judge (const struct survey *s, struct finding *f, const struct dm_sum_entry *entry)
{
  const unsigned long legs = readable (s);
  const unsigned long right = entry->sure ? having (s, f, legs, entry->sum) : 0;

  if (right != 0)
    conclude (s, f, VERDICT_PROVED, FIRST (preferably_not (right, s->unflushed)), right);
  else if (entry->sure)
    conclude (s, f, legs == s->legs ? VERDICT_LOST : VERDICT_UNPROVED,
              FIRST (legs != 0 ? legs : s->legs), 0);
  else if (legs == 0)
    conclude (s, f, VERDICT_UNREAD, FIRST (s->legs), 0);
  else
    judge_without_sum (s, f, entry->sum);
}

void
survey_overrule (const struct survey *s, struct finding *f, unsigned int leg)
{
  conclude (s, f, VERDICT_MAJORITY, leg, alike (s, f, readable (s), leg));
}

/*----------------------------------------------------------------------
 * Blocks that no leg has right
 */

/* Read the block from a leg.  What cannot be read there is taken from one of OTHERS. */
static bool
piece_together (struct dm_mirror *m, const struct finding *f, unsigned int leg,
                unsigned long others, unsigned char *data)
{
  const sector_t unit = m->block_size / DM_IO_SECTOR_SIZE;
  int error = leg_io_read (m, leg, data, f->sector, f->count, NULL);

  if (error != EIO || unit >= f->count)
    return error == 0;
  for (sector_t at = 0; at < f->count; at += unit) {
    error = leg_io_read (m, leg, data + BYTES (at), f->sector + at, unit, NULL);
    for (unsigned long left = others; error != 0 && left != 0; left &= left - 1)
      error = leg_io_read (m, FIRST (left), data + BYTES (at), f->sector + at, unit, NULL);
    if (error != 0)
      return false;
  }
  return true;
}

/* A leg may return the right data the second time; legs may have bad sectors at different places of
 * the block; and one that is recovering may have the block, whatever the log says.  The checksum
 * proves any of that.
 */
static void
rescue (const struct survey *s, struct finding *f, uint64_t sum)
{
  struct dm_mirror *m = s->mirror;
  const unsigned long legs = members_written (m) & ~members_offline (m);
  unsigned char *data = data_behind (s, s->legs, f->sector);

  FOR_EACH_LEG (i, legs)
    if (piece_together (m, f, i, legs & ~(1UL << i), data) && dm_sum_of (data, f->count) == sum) {
      f->verdict = VERDICT_PROVED;
      f->source = i;
      f->data = data;
      return;
    }
}

static bool
is_dirty (const struct survey *s, const struct finding *f)
{
  const uint64_t chunk = f->sector / dm_log_chunk (s->mirror->log);

  return dm_log_next_dirty (s->mirror->log, chunk) == chunk;
}

/* A leg in sync whose flush has failed can lose what is dirty at any time, until that has been
 * written again (F1).  Then the checksum proves nothing.
 */
static void
judge_again (const struct survey *s, struct finding *f, struct dm_sum_entry *entry)
{
  const uint64_t unknown = 0;

  if (s->unflushed == 0 || f->wrong == 0 || f->listed == DAMAGE_LOST || !is_dirty (s, f)) {
    rescue (s, f, entry->sum);
    return;
  }
  dm_sum_set (s->mirror->sums, DM_SUM_NO_TICKET, f->sector / DM_SUM_SECTORS, 1, &unknown);
  entry->sure = false;
  judge (s, f, entry);
}

/*----------------------------------------------------------------------
 * All blocks
 */

static bool
is_unproved (const struct finding *f)
{
  return f->verdict == VERDICT_LOST || f->verdict == VERDICT_UNPROVED;
}

/* Would it matter for this finding if a leg had lost writes?  Those that are made equal have been
 * flushed before.
 */
static bool
needs_flush (const struct survey *s, const struct finding *f)
{
  if (f->verdict == VERDICT_UNREAD)
    return false;
  if (f->verdict == VERDICT_PROVED || is_unproved (f))
    return (f->wrong | s->bad) != 0;
  if (s->bad != 0 || s->purpose == SURVEY_TO_EQUALIZE)
    return s->bad != 0;
  return f->wrong != 0 ||
         (s->purpose == SURVEY_TO_LEARN && s->ticket != DM_SUM_NO_TICKET && is_dirty (s, f));
}

/* Make one finding of neighbours that are alike. */
static void
join_findings (struct survey *s)
{
  struct finding *last = s->findings;

  for (const struct finding *f = last + 1; f < s->findings + s->n; f++)
    if (f->verdict == last->verdict && f->source == last->source && f->wrong == last->wrong &&
        f->listed == last->listed && f->data == last->data + BYTES (last->count))
      last->count += f->count;
    else
      *++last = *f;
  s->n = last + 1 - s->findings;
}

/* Returns true if the legs have to be flushed. */
static bool
judge_all (struct survey *s, struct dm_sum_entry *entries)
{
  const bool verified = compare_has_sums (s->mirror, s->sector, s->count);
  bool flush = false;

  s->n = dm_sum_blocks (s->count);
  if (verified)
    dm_sum_get (s->mirror->sums, s->sector / DM_SUM_SECTORS, s->n, entries);
  for (struct finding *f = s->findings; f < s->findings + s->n; f++) {
    f->sector = s->sector + (f - s->findings) * DM_SUM_SECTORS;
    f->count = MIN (DM_SUM_SECTORS, s->sector + s->count - f->sector);
    f->listed = mirror_damage_at (s->mirror, f->sector, f->count);
    entries->sure = entries->sure || (verified && f->listed == DAMAGE_LOST);
    judge (s, f, entries++);
    flush = flush || needs_flush (s, f);
  }
  return flush;
}

/* True if the legs are those that were read, and none has lost writes since LOSSES was read. */
static bool
is_unchanged (const struct survey *s, unsigned int losses)
{
  return members_in_sync (s->mirror) == s->legs && members_losses (s->mirror) == losses;
}

int
survey_run (struct survey *s, sector_t sector, sector_t count)
{
  struct dm_mirror *m = s->mirror;
  struct dm_sum_entry entries[SURVEY_BLOCKS] = { 0 };
  const unsigned int losses = members_losses (m);

  s->sector = sector;
  s->count = count;
  s->n = 0;
  s->ticket =
    compare_has_sums (m, sector, count) ? compare_ticket (m, sector, count) : DM_SUM_NO_TICKET;
  s->legs = members_in_sync (m);
  s->unflushed = members_unflushed (m);
  if (!make_room (s))
    return -ENOMEM;
  read_legs (s);
  if (s->bad_sector && count > DM_SUM_SECTORS)
    return 0;
  if (judge_all (s, entries)) {
    leg_io_flush (m, s->legs & members_written (m) & ~s->away & ~members_unflushed (m));
    s->unflushed |= members_snapshot (m).unflushed;
  }
  for (unsigned int i = 0; i < s->n && is_unchanged (s, losses); i++)
    if (is_unproved (&s->findings[i]))
      judge_again (s, &s->findings[i], &entries[i]);
  join_findings (s);
  return is_unchanged (s, losses) ? 0 : -EAGAIN;
}

static int
survey_part (struct survey *s, sector_t sector, sector_t count, finding_fn *found, void *context)
{
  const sector_t half = dm_sum_blocks (count) / 2 * DM_SUM_SECTORS;
  int r = -EAGAIN;

  for (unsigned int i = 0; i < TRIES && r == -EAGAIN; i++)
    r = survey_run (s, sector, count);
  if (r < 0)
    return r;
  if (s->n == 0) {
    r = survey_part (s, sector, half, found, context);
    return worse_result (r, survey_part (s, sector + half, count - half, found, context));
  }
  for (unsigned int i = 0; i < s->n; i++)
    r = worse_result (r, found (context, s, &s->findings[i]));
  return r;
}

int
survey_all (struct dm_mirror *m, enum survey_purpose purpose, sector_t sector, sector_t count,
            finding_fn *found, void *context)
{
  struct survey s = { .mirror = m, .purpose = purpose };
  int r = 0;

  for (const sector_t end = sector + count; sector < end; sector += count) {
    count = MIN (SURVEY_SECTORS, end - sector);
    r = worse_result (r, survey_part (&s, sector, count, found, context));
  }
  survey_clear (&s);
  return r;
}

/*----------------------------------------------------------------------
 * What is kept of a finding
 */

void
survey_learn (const struct survey *s, const struct finding *f)
{
  if (s->ticket != DM_SUM_NO_TICKET && f->verdict >= VERDICT_AGREED && f->verdict != VERDICT_UNREAD)
    compare_set_sums (s->mirror, s->ticket, f->data, f->sector, f->count);
}

/* Of a finding that is not repaired.  DAMAGE_NONE if it shows none, or nothing: a leg that is away
 * or hangs may have the block.
 */
static enum damage_kind
damage_of (const struct survey *s, const struct finding *f)
{
  switch (f->verdict) {
  case VERDICT_LOST:
    return DAMAGE_LOST;
  case VERDICT_UNPROVED:
  case VERDICT_UNREAD:
    if (s->away != 0 || !s->bad_sector)
      return DAMAGE_NONE;
    return f->wrong != 0 ? DAMAGE_LOST : DAMAGE_UNREADABLE;
  case VERDICT_UNDECIDED:
    return DAMAGE_UNDECIDED;
  default:
    return f->wrong != 0 ? DAMAGE_REPAIRABLE : DAMAGE_NONE;
  }
}

/* A difference may be on a leg that was not read, and come back with it. */
void
survey_list_damage (const struct survey *s, const struct finding *f, bool repaired)
{
  const enum damage_kind kind = repaired ? DAMAGE_NONE : damage_of (s, f);
  const unsigned long right = repaired ? s->legs & ~s->away : readable (s);
  const bool all = (members_all (s->mirror) & ~right) == 0;

  if (kind != DAMAGE_NONE)
    mirror_damage_add (s->mirror, kind, f->sector, f->count);
  else if (f->verdict != VERDICT_UNPROVED && f->verdict != VERDICT_UNREAD)
    mirror_damage_remove (s->mirror, all ? DAMAGE_ANY : DAMAGE_FAILS_READS, f->sector, f->count);
}
