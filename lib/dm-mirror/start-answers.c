/* dmio
 * Copyright the dmio authors
 * SPDX-License-Identifier: BSD-3-Clause
 */

#include <config.h>

#include <errno.h>
#include <inttypes.h>
#include <string.h>

#include "dm-io/samples.h"
#include "dm-mirror/io/leg-io.h"
#include "dm-mirror/io/verify.h"
#include "dm-mirror/members/examine.h"
#include "dm-mirror/repair/recent-set.h"
#include "dm-mirror/start-answers.h"

/* How long a start compares a leg with the sources, unless it needs a full result. */
#define COMPARE_NSEC (10 * NSEC_PER_SEC)

static bool
is_blank (struct dm_mirror *m, unsigned int leg)
{
  const struct io_region *region = &members_leg (m, leg)->region;
  struct samples_tally n;

  return samples_count (region, region, mirror_sectors (m), NULL, &n) == 0 && n.with_data == 0;
}

/* The legs that the log has in sync after a start with those of IN_SYNC: if these are too few, it
 * keeps the others (Q2).
 */
static unsigned long
find_staying (const struct dm_mirror *m, const struct evidence *e, unsigned long in_sync)
{
  return mirror_count (m, in_sync) >= e->quorum ? in_sync :
                                                  in_sync | evidence_legs (e, FACT_IN_SYNC);
}

/* Tell PAST which legs the journal has to be right for, and what their servers remember (E4). */
static void
tell_legs (struct dm_mirror *m, struct findings *f, unsigned long in_sync, struct dm_sum_past *past)
{
  const unsigned long kept = evidence_legs (&f->evidence, FACT_OPEN | FACT_KEPT_CACHE);

  f->told_legs = find_staying (m, &f->evidence, in_sync);
  FOR_EACH_LEG (i, f->told_legs) {
    const struct term_report *said = kept & 1UL << i ? members_bdev (m, i)->leg_server : NULL;
    const struct journal_position flushed =
      said != NULL ? said->flushed : (struct journal_position){ 0 };

    if (past->num_legs == 0)
      past->flushed = flushed;
    past->flushed.position =
      flushed.run == past->flushed.run ? MIN (flushed.position, past->flushed.position) : 0;
    past->legs[past->num_legs++] = said != NULL ? bdev_replica (members_bdev (m, i)) : 0;
  }
}

bool
start_load_sums (struct dm_mirror *m, struct findings *f, struct choice_past chosen,
                 unsigned long in_sync, char **error)
{
  if (m->sums == NULL || f->sums_loaded)
    return true;
  f->sums_loaded = true;

  struct dm_sum_past past = { .lapsed = chosen.lapsed,
                              .none_stale = chosen.none_stale,
                              .degraded = m->options.degraded,
                              .recent = recent_blocks (m) };

  tell_legs (m, f, in_sync, &past);
  return dm_sum_load (m->sums, m->options.integrity, &past, error);
}

void
start_check_leads (struct dm_mirror *m, const struct findings *f)
{
  if (f->sums_loaded && find_staying (m, &f->evidence, f->choice.in_sync) & ~f->told_legs)
    dm_sum_forget_legs (m->sums);
}

/* Load the checksums for a question, before the legs are chosen. */
static bool
load_sums_early (struct dm_mirror *m, struct findings *f, const struct question *q, char **error)
{
  return start_load_sums (
    m, f, q->past, evidence_legs (&f->evidence, FACT_IN_SYNC | FACT_OPEN | FACT_KEPT_CACHE), error);
}

static bool
has_sums (const struct dm_mirror *m)
{
  return m->sums != NULL && m->options.integrity && dm_log_sums (m->log) != 0;
}

/* SOURCE and LEG differ at *AT.  If both or neither match the checksum there, that is local damage
 * which reads will find, so go on with the next sample.  Returns what examine_samples does, and
 * sets *RIGHT to the leg that alone matches its checksum, if there is one.
 */
static int
find_decisive_sample (struct dm_mirror *m, unsigned int source, unsigned int leg, sector_t *at,
                      unsigned long *right)
{
  int r = 1;

  for (unsigned int n = 0; r > 0 && n < DAMAGED_SAMPLES; n++) {
    const unsigned long having = examine_by_checksum (m, 1UL << source | 1UL << leg, *at);

    *right = COUNT (having) == 1 ? having : 0;
    if (*right != 0 || verify_count_trusted (m, *at, 1, DM_SUM_EARLIER) == 0)
      break;
    r = examine_samples (m, source, leg, &members_leg (m, leg)->region, *at + 1, at);
  }
  return r;
}

/* SOURCE and LEG differ at AT.  True if they do so in no more than DAMAGED_SAMPLES. */
static bool
differ_in_few (struct dm_mirror *m, unsigned int source, unsigned int leg, sector_t at)
{
  int r = 1;

  for (unsigned int n = 0; r > 0 && n < DAMAGED_SAMPLES; n++)
    r = examine_samples (m, source, leg, &members_leg (m, leg)->region, at + 1, &at);
  return r == 0;
}

static bool
is_unreadable (struct dm_mirror *m, unsigned int leg)
{
  sector_t at;

  return examine_samples (m, leg, leg, &members_leg (m, leg)->region, 0, &at) < 0;
}

/* A bad sector is no difference: it is repaired when it is read. */
static bool
take_samples (struct dm_mirror *m, struct findings *f, const struct question *q, char **error)
{
  struct leg_evidence *l = &f->evidence.legs[q->leg];

  /* Dirty chunks are not compared, and the journal may show that most are clean (P4). */
  if (has_sums (m) && !q->past.lapsed && dm_log_wants_journal (m->log) &&
      !load_sums_early (m, f, q, error))
    return false;

  int r =
    examine_samples (m, q->source, q->leg, &members_leg (m, q->leg)->region, 0, &f->sampled.at);
  unsigned long right = 0;

  if (r > 0 && has_sums (m)) {
    if (!load_sums_early (m, f, q, error))
      return false;
    r = find_decisive_sample (m, q->source, q->leg, &f->sampled.at, &right);
  }
  if (right != 0 && differ_in_few (m, q->source, q->leg, f->sampled.at))
    l->samples_few |= 1UL << q->source;
  if (bdev_is_given_up (members_bdev (m, q->source)) || bdev_is_given_up (members_bdev (m, q->leg)))
    l->samples_hung |= 1UL << q->source;
  if (r < 0 && r != -EIO)
    l->samples[q->source] =
      is_unreadable (m, q->source) ? SAMPLES_SOURCE_UNREADABLE : SAMPLES_LEG_UNREADABLE;
  else if (right != 0)
    l->samples[q->source] = right & 1UL << q->leg ? SAMPLES_SOURCE_WRONG : SAMPLES_LEG_WRONG;
  else
    l->samples[q->source] = r > 0 ? SAMPLES_DIFFER : SAMPLES_ALIKE;
  f->sampled.source = q->source;
  f->sampled.leg = q->leg;
  f->sampled.result = r;
  return true;
}

/* BUFFERS has room for twice COMPARE_SECTORS.  Unknown if either leg cannot be read. */
static enum answer
compare_range (struct dm_mirror *m, unsigned int source, unsigned int leg, sector_t at,
               sector_t count, char *buffers)
{
  char *ours = buffers, *theirs = buffers + BYTES (COMPARE_SECTORS);

  if (leg_io_read (m, leg, theirs, at, count, NULL) != 0 ||
      leg_io_read (m, source, ours, at, count, NULL) != 0)
    return ANSWER_UNKNOWN;
  return memcmp (ours, theirs, BYTES (count)) == 0 ? ANSWER_YES : ANSWER_NO;
}

/* Only the start can show that a leg is equal, since clients then change the source.  So it takes
 * the time, unless the state file shows that the source is what this host last served.  Samples
 * come first, since they reach all over the leg.
 */
static enum answer
compare_in_full (struct dm_mirror *m, unsigned int source, unsigned int leg)
{
  const uint64_t until = clock_now () + COMPARE_NSEC;
  const sector_t size = mirror_sectors (m);
  enum answer is_equal = ANSWER_YES;
  bool is_announced = false;
  sector_t at;

  if (samples_compare (&members_leg (m, source)->region, &members_leg (m, leg)->region, size, NULL,
                       &at) > 0)
    return ANSWER_NO;

  char *buffers = g_malloc (2 * BYTES (COMPARE_SECTORS));

  for (at = 0; at < size && is_equal == ANSWER_YES; at += COMPARE_SECTORS) {
    if (clock_now () >= until) {
      if (m->options.log_is_last || m->options.read_only)
        break;
      if (!is_announced)
        g_warning (
          "region '%s': its copy of the log cannot be read, so the start compares all of it "
          "with '%s'; %" PRIu64 " bytes are left.  To serve sooner, start without it",
          members_leg (m, leg)->name, members_leg (m, source)->name, BYTES (size - at));
      is_announced = true;
    }
    is_equal = compare_range (m, source, leg, at, MIN (COMPARE_SECTORS, size - at), buffers);
  }
  g_free (buffers);
  return at < size && is_equal == ANSWER_YES ? ANSWER_UNKNOWN : is_equal;
}

/* False also if the time UNTIL comes before all dirty chunks have been compared. */
static bool
has_equal_dirty_chunks (struct dm_mirror *m, unsigned int source, unsigned int leg, uint64_t until)
{
  const sector_t size = mirror_sectors (m), chunk = dm_log_chunk (m->log);
  char *buffers = g_malloc (2 * BYTES (COMPARE_SECTORS));
  bool is_equal = true;

  for (sector_t at = 0, count; at < size && is_equal; at += count) {
    at = MAX (at, dm_log_next_dirty (m->log, at / chunk) * chunk);
    if (at >= size)
      break;
    count = MIN (MIN (COMPARE_SECTORS, chunk - at % chunk), size - at);
    is_equal =
      clock_now () < until && compare_range (m, source, leg, at, count, buffers) == ANSWER_YES;
  }
  g_free (buffers);
  return is_equal;
}

/* Any of the other legs may be an old copy, too, so the leg is compared with each. */
static enum answer
compare_dirty_chunks (struct dm_mirror *m, struct findings *f, const struct question *q)
{
  const uint64_t until = clock_now () + COMPARE_NSEC;
  bool is_level = true;

  FOR_EACH_LEG (i, q->legs)
    is_level = is_level && has_equal_dirty_chunks (m, i, q->leg, until);
  if (is_level)
    return ANSWER_YES;
  FOR_EACH_LEG (i, q->legs)
    if (!bdev_is_away (members_bdev (m, i)) && !bdev_is_given_up (members_bdev (m, i)))
      return ANSWER_NO;
  f->sampled.source = FIRST (q->legs);
  f->sampled.leg = q->leg;
  f->sampled.result = -ENOTCONN;
  return ANSWER_UNKNOWN;
}

/* After a crash, ask the leg servers which blocks were written last (E7).  That is of no use while
 * the legs are unverified, since they may have been written without their servers.
 */
static void
find_recent (struct dm_mirror *m, struct evidence *e, unsigned long legs)
{
  e->is_recent_asked = true;
  if (dm_log_is_unproven (m->log, 0, mirror_sectors (m)) && !dm_log_is_only_damaged (m->log))
    return;
  FOR_EACH_LEG (i, recent_load (m, legs))
    e->legs[i].facts |= FACT_KNOWS_RECENT;
}

bool
start_answer (struct dm_mirror *m, struct findings *f, const struct question *q, char **error)
{
  struct evidence *e = &f->evidence;

  switch (q->kind) {
  case ASK_NOTHING:
    break;
  case ASK_RECENT:
    find_recent (m, e, q->legs);
    break;
  case ASK_BLANK:
    e->legs[q->leg].is_blank = is_blank (m, q->leg) ? ANSWER_YES : ANSWER_NO;
    break;
  case ASK_SUMS:
    if (has_sums (m) && !load_sums_early (m, f, q, error))
      return false;
    e->sums_decide =
      has_sums (m) && verify_decides_all (m) && dm_sum_is_exact (m->sums) ? ANSWER_YES : ANSWER_NO;
    break;
  case ASK_SAMPLES:
    return take_samples (m, f, q, error);
  case ASK_EQUAL:
    e->legs[q->leg].is_equal = compare_in_full (m, q->source, q->leg);
    break;
  case ASK_LEVEL:
    e->legs[q->leg].is_level = compare_dirty_chunks (m, f, q);
    break;
  }
  return true;
}
