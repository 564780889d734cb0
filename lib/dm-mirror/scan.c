/* dmio
 * Copyright the dmio authors
 * SPDX-License-Identifier: BSD-3-Clause
 */

/* Legs in sync are read and compared, with each other and with the checksums, to find data that a
 * disk has changed by itself.  Where they differ nothing is written, unless the user wants that.  A
 * block that one leg cannot read is written again there (R1), but only if the others agree on it.
 *
 * A difference is no proof while a write is under way, so what is compared is locked; nor where
 * legs may differ since a crash (R2) or an old write may still land (S5), nor on a leg that
 * recovers. Other jobs end all that, and the caller tries again later.
 */

#include <config.h>

#include <inttypes.h>

#include "dm-mirror/jobs.h"
#include "dm-mirror/leg-io.h"
#include "dm-mirror/mirror-damage.h"
#include "dm-mirror/reconcile.h"
#include "dm-mirror/repair.h"
#include "dm-mirror/resync.h"
#include "dm-mirror/scan.h"

/* How many sectors are compared in one call; and how many zeroes, if they have checksums. */
#define WINDOW 4096
#define ZERO_WINDOW (2 * 1024 * 1024)

/* The delay of the job if it can do nothing; how long its progress may wait until it is durable;
 * and how long a checkpoint retakes checksums.
 */
#define FILL_NSEC (2 * NSEC_PER_SEC)
#define KEEP_NSEC (10 * NSEC_PER_SEC)
#define RETAKE_NSEC NSEC_PER_SEC

struct scan {
  struct dm_mirror *mirror;
  const struct dm_mirror_scrub *scrub; /* NULL: it is for the checksums; legs may be recovering */
  uint64_t ticket;                     /* then: for dm_sum_fill */
  unsigned long legs;
  struct survey survey;
  sector_t undecided; /* in all pieces: sectors that differ without a majority */
  bool unread;        /* of the last piece: no leg can read it */
  unsigned int n;     /* its differences */
  struct dm_mirror_difference differences[SURVEY_BLOCKS];
};

#define SCAN(m, how)                                                                               \
  {                                                                                                \
    m, how, .survey = { m, .purpose = SURVEY_TO_LEARN }                                            \
  }

/*----------------------------------------------------------------------
 * One piece
 */

/* The legs to compare; 0 if that has to wait. */
static unsigned long
comparable (const struct scan *c)
{
  const struct dm_mirror *m = c->mirror;
  const unsigned long legs = members_in_sync (m);

  if ((c->scrub != NULL && members_recovering (m) != 0) || mirror_is_superseded (m) ||
      legs & (members_offline (m) | members_unflushed (m) | members_in_doubt (m)))
    return 0;
  return COUNT (legs) > 1 || legs == members_all (m) || dm_sum_is_on (m->sums) ? legs : 0;
}

/* Called with the range locked.  False if the legs have changed, or may differ here (R2, W4). */
static bool
should_be_alike (const struct scan *c, sector_t sector, sector_t count)
{
  return comparable (c) == c->legs && reconcile_count_equal (c->mirror, sector, count) == count;
}

/* Called with the range locked.  True if the legs that were wrong have been written again. */
static bool
repair (struct scan *c, struct finding *f)
{
  const struct survey *s = &c->survey;

  if (c->scrub == NULL || !c->scrub->repair || f->verdict == VERDICT_UNPROVED)
    return false;
  if (f->verdict != VERDICT_PROVED && c->scrub->from >= 0 &&
      s->legs & ~s->bad & 1UL << c->scrub->from)
    survey_overrule (s, f, c->scrub->from);
  return f->verdict != VERDICT_UNDECIDED && f->verdict != VERDICT_LOST &&
         repair_finding (s, f, f->wrong | s->bad);
}

/* Called with the range locked. */
static void
take_finding (struct scan *c, struct finding *f)
{
  const struct survey *s = &c->survey;
  struct dm_mirror_difference d = { f->sector, f->count, s->legs & ~s->bad, f->wrong,
                                    .by_sum = f->verdict < VERDICT_AGREED };

  if (f->verdict == VERDICT_AGREED || (f->verdict == VERDICT_MAJORITY && c->scrub == NULL))
    survey_learn (s, f);
  c->unread = s->bad == s->legs && f->verdict != VERDICT_PROVED;
  d.repaired = d.wrong != 0 && repair (c, f);
  survey_list_damage (s, f, d.repaired);
  if (d.wrong == 0)
    return;
  if (!d.by_sum)
    d.wrong = f->verdict == VERDICT_UNDECIDED ? 0 : f->wrong;
  c->undecided += d.wrong == 0 ? d.count : 0;
  c->differences[c->n++] = d;
}

/* True if no leg could be read, and none has a bad sector: they hang, or are in other trouble that
 * may pass.  Blocks that are passed over for that would stay without checksums.
 */
static bool
must_wait (const struct scan *c)
{
  return c->scrub == NULL && c->survey.bad == c->survey.legs && !c->survey.bad_sector;
}

/* Compare COUNT sectors, and tell of differences if all legs can read them or ANYHOW is set.
 * Returns 0 or -EAGAIN.
 */
static int
compare (struct scan *c, sector_t sector, sector_t count, bool anyhow)
{
  struct survey *s = &c->survey;
  struct range_lock range;

  c->n = 0;
  range_lock (c->mirror->ranges, &range, sector, count);
  const bool ok = should_be_alike (c, sector, count) && survey_run (s, sector, count) == 0 &&
                  s->away == 0 && s->legs == c->legs && comparable (c) == c->legs && !must_wait (c);
  for (unsigned int i = 0; ok && (s->bad == 0 || anyhow) && i < s->n; i++)
    take_finding (c, &s->findings[i]);
  range_unlock (c->mirror->ranges, &range);
  for (unsigned int i = 0; c->scrub != NULL && i < c->n; i++)
    c->scrub->found (c->scrub->context, &c->differences[i]);
  return ok ? 0 : -EAGAIN;
}

/* Compare *COUNT sectors; or if a leg cannot read all of them, only up to the block that it cannot
 * read, as a disk may need long for each try.  Sets *COUNT to how many are done.
 */
static int
scan_piece (struct scan *c, sector_t sector, sector_t *count)
{
  const struct survey *s = &c->survey;
  int r = compare (c, sector, *count, false);

  for (sector_t done = 0; r == 0 && (done > 0 || s->bad != 0) && done < *count;
       done += DM_SUM_SECTORS) {
    const sector_t n = MIN (DM_SUM_SECTORS, *count - done);

    r = compare (c, sector + done, n, true);
    if (r == 0 && s->bad == 0)
      continue;
    if (r < 0 || c->unread) {
      *count = done > 0 ? done : n;
      return done > 0 ? 0 : r < 0 ? r : -EIO; /* the next call tells of it */
    }
    if (c->n == 0)
      repair_unreadable (c->mirror, s->bad, sector + done, n);
    *count = done + n;
  }
  return r;
}

/*----------------------------------------------------------------------
 * Scanning
 */

/* How many of COUNT sectors need not be read, in whole blocks: they are zero on all legs, and
 * neither a checksum nor the list of damage says otherwise.
 */
static sector_t
skip_zeroes (struct scan *c, sector_t sector, sector_t count)
{
  struct dm_mirror *m = c->mirror;
  sector_t zero = leg_io_count_zero (m, c->legs, sector, count);
  struct range_lock range;

  zero -= zero < count ? zero % DM_SUM_SECTORS : 0;
  if (zero == 0 || !dm_sum_is_on (m->sums))
    return compare_count_zero (m, sector, zero);
  count = MIN (zero, ZERO_WINDOW);
  range_lock (m->ranges, &range, sector, count);
  const uint64_t ticket = compare_ticket (m, sector, count);
  zero = compare_count_zero (m, sector, leg_io_count_zero (m, c->legs, sector, count));
  zero -= sector + zero < mirror_sectors (m) ? zero % DM_SUM_SECTORS : 0;
  if (ticket == DM_SUM_NO_TICKET || !should_be_alike (c, sector, zero))
    zero = 0;
  dm_sum_found_zero (m->sums, c->scrub == NULL ? c->ticket : ticket, sector / DM_SUM_SECTORS,
                     dm_sum_blocks (zero), c->scrub == NULL);
  range_unlock (m->ranges, &range);
  return zero;
}

/* Set *COUNT to how many of the sectors from SECTOR on can be compared.  If their chunk may differ
 * since a crash: returns -EAGAIN until the resync has made it equal; or if that cannot, as no leg
 * can read all of it, -EIO, and *COUNT is up to its end.
 */
static int
find_alike (struct dm_mirror *m, sector_t sector, sector_t *count)
{
  const sector_t chunk = dm_log_chunk (m->log), left = mirror_sectors (m) - sector;

  *count = members_may_differ (m) ? reconcile_count_equal (m, sector, left) : left;
  if (*count > 0)
    return 0;
  *count = MIN (left, chunk - sector % chunk);
  return resync_is_stuck (m) && reconcile_chunks (m, sector, 1) == -ENODATA ? -EIO : -EAGAIN;
}

/* Compare up to *COUNT sectors, piece by piece.  Sets *COUNT to how many are done. */
static int
scan_window (struct scan *c, sector_t sector, sector_t *count)
{
  sector_t done = 0, n = 0;
  int r = 0;

  if (c->scrub != NULL)
    leg_io_uncache (c->mirror, c->legs, sector, *count);
  for (; r == 0 && done < *count; done += r == 0 ? n : 0) {
    n = MIN (SURVEY_SECTORS, *count - done);
    r = scan_piece (c, sector + done, &n);
  }
  *count = done > 0 ? done : n;
  return done > 0 ? 0 : r; /* the next call tells of it */
}

/* Returns what dm_mirror_scrub does. */
static int
scan_from (struct scan *c, sector_t sector, sector_t *count)
{
  const uint64_t begun = clock_now ();

  c->legs = comparable (c);
  int r = c->legs == 0 ? -EAGAIN : find_alike (c->mirror, sector, count);
  if (r < 0)
    return r;
  const sector_t zero = skip_zeroes (c, sector, *count);
  if (zero > 0) {
    *count = zero;
    return 1;
  }
  *count = MIN (*count, WINDOW - sector % WINDOW);
  r = scan_window (c, sector, count);
  survey_clear (&c->survey);
  jobs_yield (c->mirror, begun);
  return r;
}

/* SECTOR is inside a block if the volume ended there, and has grown: that block is compared again.
 */
int
dm_mirror_scrub (struct dm_mirror *m, const struct dm_mirror_scrub *scrub, sector_t sector,
                 sector_t *count)
{
  struct scan c = SCAN (m, scrub);
  const sector_t before = sector % DM_SUM_SECTORS;
  const int r = scan_from (&c, sector - before, count);

  mirror_damage_record (m);
  if (r != -EAGAIN)
    *count -= before;
  return r;
}

/*----------------------------------------------------------------------
 * Filling in checksums
 */

/* It belongs to the job. */
struct sum_fill {
  uint64_t keep_at;
  sector_t without; /* sectors that have got no checksum, since all were last filled in */
  bool resumed;     /* another server has filled in the first of them */
};

struct sum_fill *
scan_fill_new (struct dm_sum *sums, sector_t sectors)
{
  struct sum_fill *fill = g_new0 (struct sum_fill, 1);
  const sector_t filled = dm_sum_is_on (sums) ? dm_sum_filled (sums) * DM_SUM_SECTORS : 0;

  fill->keep_at = clock_now () + KEEP_NSEC;
  fill->resumed = filled > 0 && filled < sectors;
  return fill;
}

void
scan_fill_free (struct sum_fill *fill)
{
  g_free (fill);
}

bool
scan_sums_are_complete (const struct dm_mirror *m)
{
  return dm_sum_filled (m->sums) * DM_SUM_SECTORS >= mirror_sectors (m);
}

/* While nothing is filled in, new copies have little to get. */
void
scan_make_sum_copies (struct dm_mirror *m)
{
  while (dm_sum_filled (m->sums) == 0 && dm_sum_tend (m->sums))
    continue;
}

static void
tell_complete (struct dm_mirror *m, struct sum_fill *fill)
{
  if (fill->without > 0)
    notice (&m->options.sink, NOTICE_SUMS_COMPLETE, -1, NULL,
            "all blocks of the volume have checksums, but for %" PRIu64 " bytes that differ "
            "between the regions or cannot be read: 'dmioctl scrub start' shows where",
            BYTES (fill->without));
  else
    notice (&m->options.sink, NOTICE_SUMS_COMPLETE, -1, NULL, "%s",
            fill->resumed ? "the rest of the checksums has been taken; 'dmioctl scrub start' "
                            "shows if the last server has left blocks without one" :
                            "all blocks of the volume have checksums");
  fill->without = 0;
  fill->resumed = false;
}

/* From the majority, if legs differ.  Returns true if there may be more to do now. */
static bool
fill_next (struct dm_mirror *m, struct sum_fill *fill)
{
  struct scan c = SCAN (m, NULL);
  struct dm_sum_status status;
  sector_t count;

  c.ticket = dm_sum_ticket (m->sums);
  dm_sum_get_status (m->sums, &status);
  const sector_t sector = status.filled * DM_SUM_SECTORS;
  const int r =
    status.copies > 0 && sector < mirror_sectors (m) ? scan_from (&c, sector, &count) : -EAGAIN;
  if (r == -EAGAIN)
    return false;
  if (r == 0 || r == -EIO)
    dm_sum_fill (m->sums, c.ticket, dm_sum_blocks (sector + count));
  fill->without += c.undecided + (r == -EIO ? count : 0);
  const bool complete = scan_sums_are_complete (m);
  if (complete || clock_now () >= fill->keep_at) {
    dm_sum_sync (m->sums, false);
    fill->keep_at = clock_now () + KEEP_NSEC;
  }
  if (complete)
    tell_complete (m, fill);
  return true;
}

uint64_t
scan_fill_job (struct dm_mirror *m)
{
  if (m->sums == NULL)
    return JOB_NEVER;
  if (!dm_sum_tend (m->sums) && !fill_next (m, m->sum_fill))
    return clock_now () + FILL_NSEC;
  dm_mirror_rouse (m);
  return JOB_NOW;
}

/* Also those that do not count as filled in yet: the job may just have passed them.  False if it
 * has to wait.
 */
static bool
retake (struct dm_mirror *m, sector_t sector, sector_t end)
{
  struct scan c = SCAN (m, NULL);
  int r = 0;

  for (sector_t count; r != -EAGAIN && sector < end; sector += count) {
    count = MIN (SURVEY_SECTORS, end - sector);
    if (compare_sums_are_sure (m, sector, count))
      continue;
    c.legs = comparable (&c);
    r = c.legs == 0 ? -EAGAIN : scan_piece (&c, sector, &count);
  }
  survey_clear (&c.survey);
  return r != -EAGAIN;
}

/* Chunks that are not reconciled stay dirty anyway.  An empty write keeps the others so. */
void
scan_retake_sums (struct dm_mirror *m)
{
  const sector_t chunk = dm_log_chunk (m->log);
  const uint64_t until = clock_now () + RETAKE_NSEC;
  unsigned long absent;

  for (uint64_t i = 0, since; (i = dm_sum_next_lacking (m->sums, i, &since)) < mirror_chunks (m);
       i++)
    if (dm_log_next_unreconciled (m->log, i, i + 1) == i)
      continue;
    else if (clock_now () < until &&
             retake (m, i * chunk, MIN ((i + 1) * chunk, mirror_sectors (m))))
      dm_sum_retaken (m->sums, i, since);
    else if (dm_log_begin (m->log, i * chunk, 1, &absent) == 0)
      dm_log_end (m->log, i * chunk, 1);
}
