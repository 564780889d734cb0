/* dmio
 * Copyright the dmio authors
 * SPDX-License-Identifier: BSD-3-Clause
 */

/* A survey reads some blocks from all legs in sync, and finds out for each which legs are right: those that have its
 * checksum; or, if none is sure, the majority.  It writes no data.
 *
 * The range is locked, so no write can be the reason for a difference (I3).  But a leg may have lost writes that were
 * not flushed, without anybody having heard of it yet.  So the legs are flushed before any is blamed: then such a leg
 * is dropped; or it stays, and the checksums of dirty chunks are no longer sure.  Either way the survey has to be made
 * again.
 *
 * The list of damage is evidence, too (H3).  A block that is listed as lost is judged by its checksum, even if that is no
 * longer sure or known; and on one that is listed as undecided no majority counts, as it may consist of copies.
 */

#include <config.h>

#include <errno.h>
#include <string.h>

#include <glib.h>

#include "dm-mirror/mirror-damage.h"
#include "dm-mirror/mirror-integrity.h"
#include "dm-mirror/mirror.h"

/* How often mirror_survey_all tries while the legs keep changing. */
#define TRIES 10

/*----------------------------------------------------------------------
 * Reading
 */

/* What LEG has at SECTOR.  Behind the data of the last leg is room for blocks that are rescued. */
static unsigned char *
data_at (const struct mirror_survey *s, unsigned int place, sector_t sector)
{
  return s->data + (place * s->count + sector - s->sector) * DM_IO_SECTOR_SIZE;
}

static const unsigned char *
data_of (const struct mirror_survey *s, unsigned int leg, sector_t sector)
{
  return data_at (s, COUNT (s->legs & ((1UL << leg) - 1)), sector);
}

static unsigned long
readable (const struct mirror_survey *s)
{
  return s->legs & ~s->away & ~s->bad;
}

static bool
make_room (struct mirror_survey *s)
{
  size_t size = (COUNT (s->legs) + 1) * s->count * DM_IO_SECTOR_SIZE;

  if (size > s->size) {
    g_free (s->data);
    s->data = g_try_malloc (size);
    s->size = s->data != NULL ? size : 0;
  }
  return s->data != NULL;
}

void
mirror_survey_clear (struct mirror_survey *s)
{
  g_clear_pointer (&s->data, g_free);
  s->size = 0;
}

/* A lost connection says nothing about the data. */
static void
read_legs (struct mirror_survey *s)
{
  struct dm_mirror *m = s->mirror;
  struct dm_io_result result;

  s->away = s->bad = 0;
  s->bad_sector = false;
  FOR_EACH_LEG (i, s->legs) {
    if (mirror_read_leg (m, i, (void *) data_of (s, i, s->sector), s->sector, s->count, &result) == 0)
      continue;
    if (result.error == ENOTCONN || mirror_offline (m) & 1UL << i) {
      s->away |= 1UL << i;
      continue;
    }
    mirror_log_unread (m, i, s->sector, s->count, result.error, "its blocks are read one by one");
    s->bad |= 1UL << i;
    s->bad_sector = s->bad_sector || result.error == EIO;
  }
}

/*----------------------------------------------------------------------
 * Judging a block
 */

/* Those of LEGS that have the same as LEG in F. */
static unsigned long
alike (const struct mirror_survey *s, const struct mirror_finding *f, unsigned long legs, unsigned int leg)
{
  FOR_EACH_LEG (i, legs & ~(1UL << leg))
    if (memcmp (data_of (s, i, f->sector), data_of (s, leg, f->sector), f->count * DM_IO_SECTOR_SIZE) != 0)
      legs &= ~(1UL << i);
  return legs;
}

/* Those of LEGS whose block has this checksum. */
static unsigned long
having (const struct mirror_survey *s, const struct mirror_finding *f, unsigned long legs, uint64_t sum)
{
  unsigned long same;

  for (; legs != 0; legs &= ~same) {
    same = alike (s, f, legs, FIRST (legs));
    if (dm_sum_of (data_of (s, FIRST (legs), f->sector), f->count) == sum)
      return same;
  }
  return 0;
}

/* More than half of LEGS, which have the same block; or 0. */
static unsigned long
majority (const struct mirror_survey *s, const struct mirror_finding *f, unsigned long legs)
{
  unsigned long left, same;

  for (left = legs; left != 0; left &= ~same) {
    same = alike (s, f, left, FIRST (left));
    if (2 * COUNT (same) > COUNT (legs))
      return same;
  }
  return 0;
}

static void
conclude (const struct mirror_survey *s, struct mirror_finding *f, enum mirror_verdict verdict, unsigned int source,
          unsigned long right)
{
  f->verdict = verdict;
  f->source = source;
  f->data = data_of (s, source, f->sector);
  f->wrong = readable (s) & ~right;
}

/* Legs that could not be flushed may have lost writes, so they have no say if there are others.  Without a majority, a
 * leg that has what the block had last is better than one that may have something which nobody has written.
 */
static void
judge_without_sum (const struct mirror_survey *s, struct mirror_finding *f, uint64_t last)
{
  unsigned long voters = preferably_not (readable (s), s->unflushed), best = majority (s, f, voters);
  bool decided = best != 0;
  unsigned int source;

  if (!decided && last != 0)
    best = having (s, f, voters, last);
  source = FIRST (best != 0 ? best : voters);
  conclude (s, f, decided && f->listed != DAMAGE_UNDECIDED ? MIRROR_MAJORITY : MIRROR_UNDECIDED, source,
            decided && voters == readable (s) ? best : alike (s, f, readable (s), source));
  if (f->wrong == 0)
    f->verdict = MIRROR_AGREED;
}

static void
judge (const struct mirror_survey *s, struct mirror_finding *f, const struct dm_sum_entry *entry)
{
  unsigned long legs = readable (s), right = entry->sure ? having (s, f, legs, entry->sum) : 0;

  if (right != 0)
    conclude (s, f, MIRROR_PROVED, FIRST (preferably_not (right, s->unflushed)), right);
  else if (entry->sure)
    conclude (s, f, legs == s->legs ? MIRROR_LOST : MIRROR_UNPROVED, FIRST (legs != 0 ? legs : s->legs), 0);
  else if (legs == 0)
    conclude (s, f, MIRROR_UNREAD, FIRST (s->legs), 0);
  else
    judge_without_sum (s, f, entry->sum);
}

/*----------------------------------------------------------------------
 * Blocks that no leg has right
 */

/* Read the block from a leg.  What cannot be read there is taken from one of OTHERS. */
static bool
piece_together (struct dm_mirror *m, const struct mirror_finding *f, unsigned int leg, unsigned long others,
                unsigned char *data)
{
  sector_t unit = m->block_size / DM_IO_SECTOR_SIZE, at;
  struct dm_io_result result;
  unsigned long left;
  int error = mirror_read_leg (m, leg, data, f->sector, f->count, &result);

  if (error != EIO || unit >= f->count)
    return error == 0;
  for (at = 0; at < f->count; at += unit, data += unit * DM_IO_SECTOR_SIZE) {
    error = mirror_read_leg (m, leg, data, f->sector + at, unit, &result);
    for (left = others; error != 0 && left != 0; left &= left - 1)
      error = mirror_read_leg (m, FIRST (left), data, f->sector + at, unit, &result);
    if (error != 0)
      return false;
  }
  return true;
}

/* A leg may return the right data the second time; legs may have bad sectors at different places of the block; and one
 * that is recovering may have the block, whatever the log says.  The checksum proves any of that.
 */
static void
rescue (const struct mirror_survey *s, struct mirror_finding *f, uint64_t sum)
{
  struct dm_mirror *m = s->mirror;
  unsigned long legs = mirror_used (m) & ~mirror_offline (m);
  unsigned char *data = data_at (s, COUNT (s->legs), f->sector);

  FOR_EACH_LEG (i, legs)
    if (piece_together (m, f, i, legs & ~(1UL << i), data) && dm_sum_of (data, f->count) == sum) {
      f->verdict = MIRROR_PROVED;
      f->source = i;
      f->data = data;
      return;
    }
}

/* A leg in sync whose flush has failed can lose what is dirty at any time, until that has been written again (F1). */
static bool
may_have_been_lost (const struct mirror_survey *s, const struct mirror_finding *f)
{
  uint64_t chunk = f->sector / dm_log_chunk (s->mirror->log);

  return s->unflushed != 0 && f->wrong != 0 && f->listed != DAMAGE_LOST &&
    dm_log_next_dirty (s->mirror->log, chunk) == chunk;
}

static void
look_again (const struct mirror_survey *s, struct mirror_finding *f, struct dm_sum_entry *entry)
{
  const uint64_t unknown = 0;

  if (!may_have_been_lost (s, f)) {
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
is_unproved (const struct mirror_finding *f)
{
  return f->verdict == MIRROR_LOST || f->verdict == MIRROR_UNPROVED;
}

/* Would it matter for this finding if a leg had lost writes?  Those that are made equal have been flushed before. */
static bool
needs_flush (const struct mirror_survey *s, const struct mirror_finding *f)
{
  sector_t chunk = dm_log_chunk (s->mirror->log);

  if (f->verdict == MIRROR_UNREAD)
    return false;
  if (f->verdict == MIRROR_PROVED || is_unproved (f))
    return (f->wrong | s->bad) != 0;
  if (s->bad != 0 || s->purpose == MIRROR_TO_EQUALIZE)
    return s->bad != 0;
  return f->wrong != 0 || (s->purpose == MIRROR_TO_LEARN && s->ticket != DM_SUM_NO_TICKET &&
                           dm_log_next_dirty (s->mirror->log, f->sector / chunk) == f->sector / chunk);
}

/* Whoever has seen a leg fail holds state_lock until the loss is noted. */
static void
hear_of_losses (struct mirror_survey *s)
{
  struct dm_mirror *m = s->mirror;

  mirror_flush_legs (m, s->legs & mirror_used (m) & ~s->away & ~mirror_unflushed (m));
  pthread_mutex_lock (&m->state_lock);
  s->unflushed |= m->unflushed;
  pthread_mutex_unlock (&m->state_lock);
}

/* Make one finding of neighbours that are alike. */
static void
join_findings (struct mirror_survey *s)
{
  struct mirror_finding *last = s->findings, *f;

  for (f = last + 1; f < s->findings + s->n; f++)
    if (f->verdict == last->verdict && f->source == last->source && f->wrong == last->wrong &&
        f->listed == last->listed &&
        f->data == last->data + last->count * DM_IO_SECTOR_SIZE)
      last->count += f->count;
    else
      *++last = *f;
  s->n = last + 1 - s->findings;
}

/* Returns true if the legs have to be flushed. */
static bool
judge_all (struct mirror_survey *s, struct dm_sum_entry *entries)
{
  struct mirror_finding *f;
  bool flush = false, verified = mirror_can_verify (s->mirror, s->sector, s->count);

  s->n = dm_sum_blocks (s->count);
  if (verified)
    dm_sum_get (s->mirror->sums, s->sector / DM_SUM_SECTORS, s->n, entries);
  for (f = s->findings; f < s->findings + s->n; f++) {
    f->sector = s->sector + (f - s->findings) * DM_SUM_SECTORS;
    f->count = MIN (DM_SUM_SECTORS, s->sector + s->count - f->sector);
    f->listed = mirror_damage_at (s->mirror, f->sector, f->count);
    entries->sure = entries->sure || (verified && f->listed == DAMAGE_LOST);
    judge (s, f, entries++);
    flush = flush || needs_flush (s, f);
  }
  return flush;
}

/* True if the legs are those that were read, and none of them has lost writes since LOSSES was read. */
static bool
is_unchanged (const struct mirror_survey *s, unsigned int losses)
{
  return mirror_in_sync (s->mirror) == s->legs && __atomic_load_n (&s->mirror->losses, __ATOMIC_ACQUIRE) == losses;
}

int
mirror_survey (struct mirror_survey *s, sector_t sector, sector_t count)
{
  struct dm_mirror *m = s->mirror;
  struct dm_sum_entry entries[MIRROR_SURVEY_BLOCKS] = { 0 };
  unsigned int losses = __atomic_load_n (&m->losses, __ATOMIC_ACQUIRE), i;

  s->sector = sector;
  s->count = count;
  s->n = 0;
  s->ticket = mirror_can_verify (m, sector, count) ? mirror_ticket (m, sector, count) : DM_SUM_NO_TICKET;
  s->legs = mirror_in_sync (m);
  s->unflushed = mirror_unflushed (m);
  if (!make_room (s))
    return -ENOMEM;
  read_legs (s);
  if (s->bad_sector && count > DM_SUM_SECTORS)
    return 0;
  if (judge_all (s, entries))
    hear_of_losses (s);
  for (i = 0; i < s->n && is_unchanged (s, losses); i++)
    if (is_unproved (&s->findings[i]))
      look_again (s, &s->findings[i], &entries[i]);
  join_findings (s);
  return is_unchanged (s, losses) ? 0 : -EAGAIN;
}

void
mirror_overrule (const struct mirror_survey *s, struct mirror_finding *f, unsigned int leg)
{
  conclude (s, f, MIRROR_MAJORITY, leg, alike (s, f, readable (s), leg));
}

/* Of several results, the one to return. */
static int
worse (int a, int b)
{
  return a == 0 || (a == -ENODATA && b != 0) ? b : a;
}

static int
survey_part (struct mirror_survey *s, sector_t sector, sector_t count, mirror_finding_fn *found, void *context)
{
  sector_t half = dm_sum_blocks (count) / 2 * DM_SUM_SECTORS;
  unsigned int i;
  int r = -EAGAIN;

  for (i = 0; i < TRIES && r == -EAGAIN; i++)
    r = mirror_survey (s, sector, count);
  if (r < 0)
    return r;
  if (s->n == 0) {
    r = survey_part (s, sector, half, found, context);
    return worse (r, survey_part (s, sector + half, count - half, found, context));
  }
  for (i = 0; i < s->n; i++)
    r = worse (r, found (context, s, &s->findings[i]));
  return r;
}

int
mirror_survey_all (struct dm_mirror *m, enum mirror_purpose purpose, sector_t sector, sector_t count,
                   mirror_finding_fn *found, void *context)
{
  struct mirror_survey s = { .mirror = m, .purpose = purpose };
  sector_t end = sector + count;
  int r = 0;

  for (; sector < end; sector += count) {
    count = MIN (MIRROR_SURVEY, end - sector);
    r = worse (r, survey_part (&s, sector, count, found, context));
  }
  mirror_survey_clear (&s);
  return r;
}
