/* dmio
 * Copyright the dmio authors
 * SPDX-License-Identifier: BSD-3-Clause
 */

/* Scrub: legs in sync are read and compared, with each other and with the checksums, to find data that a disk has
 * changed by itself.  Where they differ nothing is written, unless the user wants that.  A block that one leg cannot
 * read is written again there (R1), but only if the others agree on it.  Checksums that are new are taken in the same
 * way.
 *
 * A difference is no proof while a write is under way, so what is compared is locked; nor where legs may
 * differ since a crash (R2) or an old write may still land (S5), nor on a leg that recovers.  The copiers
 * and the keeper end all that, and the caller tries again later.
 */

#include <config.h>

#include <errno.h>
#include <string.h>

#include <glib.h>

#include "dm-mirror/mirror-damage.h"
#include "dm-mirror/leg-io.h"
#include "dm-mirror/repair.h"
#include "dm-mirror/mirror.h"

/* How many sectors are compared in one call; and how many zeroes, if their checksums have to be looked at. */
#define WINDOW 4096
#define ZERO_WINDOW (2 * 1024 * 1024)

/* One call of dm_mirror_scrub or mirror_take_sums. */
struct scrubber {
  struct dm_mirror *mirror;
  const struct dm_mirror_scrub *scrub;
  bool filling;                 /* it is for the checksums, so legs may be recovering */
  uint64_t ticket;              /* then: for dm_sum_fill */
  unsigned long legs;
  struct survey survey;
  bool unread;                  /* of the last piece: no leg can read it */
  unsigned int n;               /* its differences */
  struct dm_mirror_difference differences[SURVEY_BLOCKS];
};

/*----------------------------------------------------------------------
 * One piece
 */

/* The legs to compare; 0 if that has to wait. */
static unsigned long
comparable (const struct scrubber *c)
{
  const struct dm_mirror *m = c->mirror;
  unsigned long legs = mirror_in_sync (m);
  unsigned long not_now = mirror_offline (m) | mirror_unflushed (m) |
    __atomic_load_n (&m->in_doubt, __ATOMIC_ACQUIRE);

  return (c->filling || mirror_recovering (m) == 0) && (legs & not_now) == 0 &&
    (COUNT (legs) > 1 || legs == mirror_all_legs (m) || dm_sum_is_on (m->sums)) ? legs : 0;
}

/* Called with the range locked.  False if the legs have changed; or if some of these chunks may differ, since a crash
 * (R2) or a write that failed on all legs (W4).
 */
static bool
should_be_alike (const struct scrubber *c, sector_t sector, sector_t count)
{
  return comparable (c) == c->legs && mirror_is_reconciled (c->mirror, sector, count);
}

/* Called with the range locked.  True if the legs that were wrong have been written again. */
static bool
repair (struct scrubber *c, struct finding *f)
{
  struct survey *s = &c->survey;
  int from = c->scrub->from;

  if (!c->scrub->repair || f->verdict == VERDICT_UNPROVED)
    return false;
  if (f->verdict != VERDICT_PROVED && from >= 0 && s->legs & ~s->bad & 1UL << from)
    survey_overrule (s, f, from);
  return f->verdict != VERDICT_UNDECIDED && f->verdict != VERDICT_LOST && repair_finding (s, f, f->wrong | s->bad);
}

/* Called with the range locked. */
static void
take_finding (struct scrubber *c, struct finding *f)
{
  struct survey *s = &c->survey;
  bool by_sum = f->verdict == VERDICT_PROVED || f->verdict == VERDICT_LOST || f->verdict == VERDICT_UNPROVED;
  bool repaired;

  if (f->verdict == VERDICT_AGREED || (f->verdict == VERDICT_MAJORITY && c->filling))
    survey_learn (s, f);
  c->unread = s->bad == s->legs && f->verdict != VERDICT_PROVED;
  if (f->wrong == 0) {
    survey_list_damage (s, f, false);
    return;
  }
  c->differences[c->n] = (struct dm_mirror_difference) {
    .sector = f->sector, .count = f->count, .legs = s->legs & ~s->bad, .wrong = f->wrong, .by_sum = by_sum,
  };
  repaired = repair (c, f);
  survey_list_damage (s, f, repaired);
  if (!by_sum)
    c->differences[c->n].wrong = f->verdict == VERDICT_UNDECIDED ? 0 : f->wrong;
  c->differences[c->n++].repaired = repaired;
}

/* True if no leg could be read, and none has a bad sector: they hang, or are in other trouble that may pass.  Blocks
 * that are passed over for that would stay without checksums.
 */
static bool
must_wait (const struct scrubber *c)
{
  return c->filling && c->survey.bad == c->survey.legs && !c->survey.bad_sector;
}

/* Compare COUNT sectors, and tell of differences if all legs can read them or ANYHOW is set.  Returns 0 or
 * -EAGAIN.
 */
static int
look (struct scrubber *c, sector_t sector, sector_t count, bool anyhow)
{
  struct survey *s = &c->survey;
  struct range_lock range;
  unsigned int i;
  bool ok;

  c->n = 0;
  range_lock (c->mirror->ranges, &range, sector, count);
  ok = should_be_alike (c, sector, count) && survey_run (s, sector, count) == 0 && s->away == 0 &&
    s->legs == c->legs && comparable (c) == c->legs && !must_wait (c);
  for (i = 0; ok && (s->bad == 0 || anyhow) && i < s->n; i++)
    take_finding (c, &s->findings[i]);
  range_unlock (c->mirror->ranges, &range);
  for (i = 0; i < c->n; i++)
    c->scrub->found (c->scrub->context, &c->differences[i]);
  return ok ? 0 : -EAGAIN;
}

/* Compare *COUNT sectors; or if a leg cannot read all of them, only up to the block that it cannot read,
 * as a disk may need long for each try.  Sets *COUNT to how many are done.
 */
static int
scrub_piece (struct scrubber *c, sector_t sector, sector_t *count)
{
  const struct survey *s = &c->survey;
  sector_t all = *count, done, n = 0;
  int r = look (c, sector, all, false);

  if (r < 0 || s->bad == 0)
    return r;
  for (done = 0; done < all; done += n) {
    n = MIN (DM_SUM_SECTORS, all - done);
    r = look (c, sector + done, n, true);
    if (r < 0 || s->bad != 0)
      break;
  }
  *count = done;
  if (done == all)
    return 0;                   /* it could be read now */
  if (r < 0 || c->unread) {
    *count = done > 0 ? done : n;
    return done > 0 ? 0 : r < 0 ? r : -EIO; /* the next call tells of it */
  }
  if (c->n == 0)
    repair_unreadable (c->mirror, s->bad, sector + done, n);
  *count += n;
  return 0;
}

/*----------------------------------------------------------------------
 * Scrubbing
 */

/* How many of COUNT sectors all LEGS have as zeroes, as their extents say; there may be more. */
static sector_t
zero_on_all (struct dm_mirror *m, unsigned long legs, sector_t sector, sector_t count)
{
  struct bdev_extent extent;
  struct io_region where;

  FOR_EACH_LEG (i, legs) {
    where = mirror_on_leg (m, i, sector, count);
    if (bdev_extents (where.bdev, where.sector * DM_IO_SECTOR_SIZE, where.count * DM_IO_SECTOR_SIZE,
                      &extent, 1) != 1 || !extent.zero)
      return 0;
    count = MIN (count, extent.length / DM_IO_SECTOR_SIZE);
  }
  return count;
}

/* How many of COUNT sectors need not be read, in whole blocks: they are zero on all legs, and neither a checksum nor
 * the list of damage says otherwise.
 */
static sector_t
skip_zeroes (struct scrubber *c, sector_t sector, sector_t count)
{
  struct dm_mirror *m = c->mirror;
  sector_t zero = zero_on_all (m, c->legs, sector, count);
  struct range_lock range;
  uint64_t ticket;

  zero -= zero < count ? zero % DM_SUM_SECTORS : 0;
  if (zero == 0 || !dm_sum_is_on (m->sums))
    return compare_count_zero (m, sector, zero);
  count = MIN (zero, ZERO_WINDOW);
  range_lock (m->ranges, &range, sector, count);
  ticket = compare_ticket (m, sector, count);
  zero = compare_count_zero (m, sector, zero_on_all (m, c->legs, sector, count));
  zero -= sector + zero < mirror_sectors (m) ? zero % DM_SUM_SECTORS : 0;
  if (ticket == DM_SUM_NO_TICKET || !should_be_alike (c, sector, zero))
    zero = 0;
  dm_sum_found_zero (m->sums, c->filling ? c->ticket : ticket, sector / DM_SUM_SECTORS, dm_sum_blocks (zero),
                     c->filling);
  range_unlock (m->ranges, &range);
  return zero;
}

/* True if the copiers have tried to make all chunks equal, and have failed with some. */
static bool
copiers_are_stuck (struct dm_mirror *m)
{
  bool stuck;

  pthread_mutex_lock (&m->work.lock);
  stuck = m->work.stuck && !m->work.in_pass;
  pthread_mutex_unlock (&m->work.lock);
  return stuck;
}

/* Set *COUNT to how many of the sectors from SECTOR on can be compared.  If their chunk may differ since a
 * crash: returns -EAGAIN until the copiers have made it equal; or if they cannot, as no leg can read all of
 * it, -EIO, and *COUNT is up to its end.
 */
static int
find_alike (struct dm_mirror *m, sector_t sector, sector_t *count)
{
  sector_t chunk = dm_log_chunk (m->log), left = mirror_sectors (m) - sector;
  uint64_t next;

  *count = left;
  if (!__atomic_load_n (&m->unreconciled, __ATOMIC_ACQUIRE))
    return 0;
  next = dm_log_next_unreconciled (m->log, sector / chunk, mirror_chunks (m));
  if (next > sector / chunk) {
    *count = MIN (left, next * chunk - sector);
    return 0;
  }
  if (!copiers_are_stuck (m) || mirror_reconcile (m, sector, 1) != -ENODATA)
    return -EAGAIN;
  *count = MIN (left, chunk - sector % chunk);
  return -EIO;
}

/* Compare up to *COUNT sectors, piece by piece.  Sets *COUNT to how many are done. */
static int
scrub_window (struct scrubber *c, sector_t sector, sector_t *count)
{
  sector_t all = *count, done = 0, n = 0;
  int r = 0;

  if (!c->filling)
    leg_io_uncache (c->mirror, c->legs, sector, all);
  while (r == 0 && done < all) {
    n = MIN (SURVEY_SECTORS, all - done);
    r = scrub_piece (c, sector + done, &n);
    if (r == 0)
      done += n;
  }
  *count = done > 0 ? done : n;
  return done > 0 ? 0 : r;      /* the next call tells of it */
}

static int
scrub_from (struct scrubber *c, sector_t sector, sector_t *count)
{
  struct dm_mirror *m = c->mirror;
  uint64_t begun = clock_now ();
  sector_t zero;
  int r;

  c->survey = (struct survey) { .mirror = m, .purpose = SURVEY_TO_LEARN };
  c->legs = comparable (c);
  r = c->legs == 0 ? -EAGAIN : find_alike (m, sector, count);
  if (r < 0)
    return r;
  zero = skip_zeroes (c, sector, *count);
  if (zero > 0) {
    *count = zero;
    return 1;
  }
  *count = MIN (*count, WINDOW - sector % WINDOW);
  r = scrub_window (c, sector, count);
  survey_clear (&c->survey);
  mirror_leave_time (m, begun);
  return r;
}

/* SECTOR is inside a block if the volume ended there, and has grown: that block is compared again. */
int
dm_mirror_scrub (struct dm_mirror *m, const struct dm_mirror_scrub *scrub, sector_t sector, sector_t *count)
{
  struct scrubber c = { .mirror = m, .scrub = scrub };
  sector_t before = sector % DM_SUM_SECTORS;
  int r = scrub_from (&c, sector - before, count);

  mirror_damage_record (m);
  if (r != -EAGAIN)
    *count -= before;
  return r;
}

int
mirror_take_sums (struct dm_mirror *m, const struct dm_mirror_scrub *scrub, sector_t *count)
{
  struct scrubber c = { .mirror = m, .scrub = scrub, .filling = true, .ticket = dm_sum_ticket (m->sums) };
  struct dm_sum_status status;
  sector_t sector;
  int r;

  dm_sum_get_status (m->sums, &status);
  sector = status.filled * DM_SUM_SECTORS;
  if (status.copies == 0 || sector >= mirror_sectors (m))
    return -EAGAIN;
  r = scrub_from (&c, sector, count);
  if (r == 0 || r == -EIO)
    dm_sum_fill (m->sums, c.ticket, dm_sum_blocks (sector + *count));
  return r;
}

/*----------------------------------------------------------------------
 * Checksums that were lost
 */

static void
ignore_difference (void *context, const struct dm_mirror_difference *difference)
{
}

/* Also those that do not count as filled in yet: the summer may just have passed them.  False if it has to wait. */
static bool
retake (struct dm_mirror *m, sector_t sector, sector_t end)
{
  static const struct dm_mirror_scrub quietly = { .from = -1, .found = ignore_difference };
  struct scrubber c = {
    .mirror = m, .scrub = &quietly, .filling = true, .survey = { .mirror = m, .purpose = SURVEY_TO_LEARN },
  };
  sector_t count;
  int r = 0;

  for (; r != -EAGAIN && sector < end; sector += count) {
    count = MIN (SURVEY_SECTORS, end - sector);
    if (compare_sums_are_sure (m, sector, count))
      continue;
    c.legs = comparable (&c);
    r = c.legs == 0 ? -EAGAIN : scrub_piece (&c, sector, &count);
  }
  survey_clear (&c.survey);
  return r != -EAGAIN;
}

/* How long the custodian does this at a time. */
#define RETAKE_NSEC NSEC_PER_SEC

/* Chunks that are not reconciled stay dirty anyway.  An empty write keeps the others so. */
void
mirror_retake_sums (struct dm_mirror *m)
{
  sector_t chunk = dm_log_chunk (m->log);
  unsigned long absent;
  uint64_t until = clock_now () + RETAKE_NSEC, i, since;

  for (i = 0; (i = dm_sum_next_lacking (m->sums, i, &since)) < mirror_chunks (m); i++)
    if (dm_log_next_unreconciled (m->log, i, i + 1) == i)
      continue;
    else if (clock_now () < until && retake (m, i * chunk, MIN ((i + 1) * chunk, mirror_sectors (m))))
      dm_sum_retaken (m->sums, i, since);
    else if (dm_log_begin (m->log, i * chunk, 1, &absent) == 0)
      dm_log_end (m->log, i * chunk, 1);
}
