/* dmio
 * Copyright the dmio authors
 * SPDX-License-Identifier: BSD-3-Clause
 */

/* The start of a mirror with a log: gathers the evidence on the legs, answers the questions of the
 * choice (choice.h), and records its result.  Nothing is written before all checks have passed.
 */

#include <config.h>

#include <errno.h>
#include <inttypes.h>
#include <string.h>

#include "dm-io/samples.h"
#include "dm-log/log-handover.h"
#include "dm-log/log-unread.h"
#include "dm-mirror/choice.h"
#include "dm-mirror/io/leg-io.h"
#include "dm-mirror/io/verify.h"
#include "dm-mirror/members/examine.h"
#include "dm-mirror/monitor/monitor-private.h"
#include "dm-mirror/repair/recent-set.h"
#include "dm-mirror/repair/scrub.h"

/* How long a start compares a leg with the sources, unless it needs a full result. */
#define COMPARE_NSEC (10 * NSEC_PER_SEC)

struct findings {
  struct evidence evidence;
  struct choice choice;
  const char *why_missing[DM_IO_MAX_REGIONS]; /* see struct dm_mirror_leg */
  bool sums_loaded;
  unsigned long told_legs; /* see tell_legs */
  uint64_t late;           /* how long after the start writes of the last server may land (S5) */
  struct {
    unsigned int source, leg;
    sector_t at;
    int result;
  } sampled; /* the last comparison, for a refusal */
};

static char *
names_of (const struct dm_mirror *m, unsigned long legs)
{
  GString *names = g_string_new (NULL);

  FOR_EACH_LEG (i, legs)
    g_string_append_printf (names, "%s%s", names->len > 0 ? ", " : "", members_leg (m, i)->name);
  return g_string_free (names, FALSE);
}

/*----------------------------------------------------------------------
 * The evidence
 */

char *
dm_mirror_no_leg (const struct dm_mirror_leg *leg, const char *legs)
{
  const bool is_open = leg->region.bdev != NULL;

  return g_strdup_printf (
    "region '%s' %sis not a leg of this mirror, whose legs are %s; %s", leg->name,
    is_open ? "" : "cannot be opened, and ", legs,
    is_open ? "to add it or to replace one, start without it and use 'dmioctl add', which copies "
              "the volume to it; if it is one of them at a new place, add ,name=OLD-PLACE to it" :
              "correct its name, or leave it out");
}

static bool
take_given (struct dm_mirror *m, const struct dm_mirror_leg *leg, struct findings *f, char **error)
{
  const int i = dm_mirror_find_leg (m, members_id_of (leg));
  const bool is_open = leg->region.bdev != NULL;

  if (i < 0) {
    g_autofree char *all = names_of (m, members_all (m));

    *error = dm_mirror_no_leg (leg, all);
    return false;
  }

  struct leg_evidence *l = &f->evidence.legs[i];

  if (l->facts & FACT_GIVEN)
    return REFUSE (error, "region '%s' is given twice", leg->name);
  members_give (m, i, leg);
  f->why_missing[i] = is_open ? "it cannot be flushed" : leg->why_missing; /* see do_without */
  l->verdict = leg->verdict;
  l->rank = COUNT (evidence_legs (&f->evidence, FACT_GIVEN));
  l->facts = FACT_GIVEN | (is_open ? FACT_OPEN : 0) | (leg->is_new ? FACT_NEW : 0) |
             (leg->verdict.is_unreadable ? FACT_UNREADABLE : 0);
  return true;
}

static void
note_volume (struct dm_mirror *m, struct evidence *e)
{
  g_autofree char *copies = dm_log_missing_copies (m->log);

  e->all = members_all (m);
  e->quorum = mirror_quorum (m);
  e->degraded = m->options.degraded;
  e->log_is_last = m->options.log_is_last;
  e->is_dirty = dm_log_is_dirty (m->log);
  e->ended_in_order = dm_log_ended_in_order (m->log);
  e->lacks_copy = copies != NULL;
  e->has_majority = m->has_majority;
  e->is_vouched = dm_log_is_vouched (m->log);
}

static bool
has_own_sums (struct dm_mirror *m, unsigned int leg)
{
  return (dm_log_features (m->log) & DM_LOG_OWN_CHECKSUMS || m->options.log_is_last) &&
         dm_log_has_own_copy (m->log, leg);
}

static uint32_t
facts_of_log (struct dm_mirror *m, unsigned int leg, const struct dm_log_leg *known)
{
  uint32_t facts = known->state == DM_LOG_IN_SYNC ? FACT_IN_SYNC : 0;

  facts |= known->state == DM_LOG_FAILED ? FACT_FAILED : 0;
  facts |= known->foreign ? FACT_FOREIGN : 0;
  facts |= m->options.labelled & 1UL << leg ? FACT_LABELLED : 0;
  facts |= dm_log_has_own_copy (m->log, leg) ? FACT_OWN_LOG : 0;
  facts |= has_own_sums (m, leg) ? FACT_OWN_SUMS : 0;
  facts |= log_is_own_copy_unread (m->log, leg) ? FACT_LOG_UNREAD : 0;
  facts |= log_is_written_off (m->log, leg) ? FACT_WRITTEN_OFF : 0;
  return facts;
}

/* An unfit leg fails the start, so that the user sees it before anything is recorded.  But one that
 * cannot be flushed, for the reason WHY, does not if legs may be missing (Q5), or if it would not
 * be used (S8).  While no copy of the log is missing, a leg that hangs has no data that the others
 * lack (P2).
 */
static bool
do_without (struct dm_mirror *m, struct evidence *e, unsigned int leg, const char *why,
            char **error)
{
  if (!e->lacks_copy && bdev_is_given_up (members_bdev (m, leg))) {
    e->legs[leg].facts |= FACT_HUNG;
    return true;
  }
  if (!e->degraded && !e->is_vouched && !(e->legs[leg].facts & FACT_FAILED))
    return REFUSE (error, "%s", why);
  g_warning ("%s", why);
  members_give (m, leg, &(struct dm_mirror_leg){ .name = members_leg (m, leg)->name });
  e->legs[leg].facts &= ~(uint32_t)FACT_OPEN;
  return true;
}

static bool
check_leg (struct dm_mirror *m, struct evidence *e, unsigned int leg,
           const struct dm_log_leg *known, char **error)
{
  const struct member *member = members_leg (m, leg);
  struct leg_evidence *l = &e->legs[leg];
  g_autofree char *why = NULL;
  enum leg_change change;

  if (e->is_dirty)
    STORE (member->region.bdev->has_old_changes, true);

  const uint64_t cache = bdev_cache_id (member->region.bdev);
  if (cache != 0 && known->cache != 0)
    l->facts |= cache == known->cache ? FACT_KEPT_CACHE : FACT_LOST_CACHE;
  l->facts |= known->stamp.valid ? FACT_STAMPED : 0;

  const bool resumes = l->facts & FACT_IN_SYNC && l->facts & FACT_KEPT_CACHE && e->is_dirty;
  if (!examine_leg (m, leg, member->name, &member->region, resumes, &change, &l->now, &why))
    return examine_geometry (m, member->name, &member->region, known->sectors, error) &&
           do_without (m, e, leg, why, error);
  l->facts |= dm_log_is_set_back (m->log, leg, member->region.bdev) ? FACT_SET_BACK : 0;
  if (dm_log_has_forked (m->log, leg)) {
    l->facts |= FACT_FORKED;
    return true;
  }
  l->facts |= change == LEG_CHANGED ? FACT_CHANGED : change == LEG_UNCHANGED ? FACT_UNCHANGED : 0;
  l->facts |= examine_was_only_suspect (m, known, &l->now) ? FACT_SUSPECT : 0;
  return true;
}

static bool
check_legs (struct dm_mirror *m, struct findings *f, char **error)
{
  struct evidence *e = &f->evidence;

  FOR_EACH_LEG (i, e->all) {
    struct dm_log_leg known;

    dm_log_get_leg (m->log, i, &known);
    e->legs[i].then = known.stamp;
    e->legs[i].facts |= facts_of_log (m, i, &known);
    if (e->legs[i].facts & FACT_OPEN && !check_leg (m, e, i, &known, error))
      return false;
  }
  FOR_EACH_LEG (i, evidence_legs (e, FACT_OPEN)) {
    struct block_device *bdev = members_bdev (m, i);
    struct leg_evidence *l = &e->legs[i];

    l->facts |= bdev_replica (bdev) != 0 ? FACT_REPLICA : 0;
    if (e->lacks_copy && l->facts & FACT_IN_SYNC && bdev_place (bdev) == BDEV_PULLED)
      l->facts |= FACT_PULLED;
    if (members_leg (m, i)->was_written && bdev->late > 0) {
      f->late = MAX (f->late, bdev->late);
      l->facts |= FACT_LATE;
    }
  }
  return true;
}

/*----------------------------------------------------------------------
 * Answers
 */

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

/* IN_SYNC: the legs that are likely to be chosen. */
static bool
load_sums (struct dm_mirror *m, struct findings *f, struct choice_past chosen,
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

/* The same for a question, before the legs are chosen. */
static bool
load_sums_early (struct dm_mirror *m, struct findings *f, const struct question *q, char **error)
{
  return load_sums (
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
 * the legs are unverified, since they may differ anywhere.
 */
static void
find_recent (struct dm_mirror *m, struct evidence *e, unsigned long legs)
{
  e->is_recent_asked = true;
  if (dm_log_is_unproven (m->log, 0, mirror_sectors (m)))
    return;
  FOR_EACH_LEG (i, recent_load (m, legs))
    e->legs[i].facts |= FACT_KNOWS_RECENT;
}

/* False if the checksums cannot be loaded. */
static bool
answer (struct dm_mirror *m, struct findings *f, const struct question *q, char **error)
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

/*----------------------------------------------------------------------
 * Refusals
 */

static const char *
name_in_log (struct dm_mirror *m, unsigned int leg)
{
  struct dm_log_leg known;

  dm_log_get_leg (m->log, leg, &known);
  return known.name != NULL ? known.name : known.id;
}

/* Refuse the start, since no leg can be read.  COPIES names the missing log copies, or is NULL. */
static bool
refuse_all (struct dm_mirror *m, const struct findings *f, const char *copies, char **error)
{
  const unsigned long recorded = evidence_legs (&f->evidence, FACT_IN_SYNC);
  const unsigned long changed = recorded & f->choice.lost;
  g_autofree char *names = names_of (m, changed != 0 ? changed : recorded);
  g_autofree char *there = names_of (m, evidence_legs (&f->evidence, FACT_OPEN));
  g_autofree char *hint =
    copies == NULL ? g_strdup (";") :
                     g_strdup_printf (", says the log; but a copy of the log that was in use is "
                                      "missing: bring back %s, or,",
                                      copies);

  if (changed == 0)
    return REFUSE (error,
                   "no region that is in sync is there: in sync is %s, but these are there: %s; "
                   "name one that is in sync; if all are lost, 'dmioctl create --from LEG' rescues "
                   "what another has",
                   names, *there != '\0' ? there : "none");
  FOR_EACH_LEG (i, changed)
    if (f->evidence.legs[i].verdict.is_twin)
      return REFUSE (
        error,
        "%s: cannot be told from a leg that is stale, which has the same serial number "
        "or inode, and they may have been swapped; find out which has the last writes, "
        "and start with that one alone, with degraded=yes and ,name=%s after it",
        members_leg (m, i)->name, name_in_log (m, i));
  return REFUSE (error,
                 "%s: changed while the mirror was not served, and no other region is in sync%s if "
                 "the contents are what you want, " DM_LOG_SET_ASIDE " and start with init=sync "
                 "and the right region first; for a named mirror, 'dmioctl destroy' it and use "
                 "'dmioctl create --from LEG'",
                 names, hint);
}

static bool
may_start (struct dm_mirror *m, const struct findings *f, char **error)
{
  const struct evidence *e = &f->evidence;
  g_autofree char *copies = dm_log_missing_copies (m->log);
  g_autofree char *absent =
    names_of (m, evidence_legs (e, FACT_IN_SYNC) & ~evidence_legs (e, FACT_OPEN));
  const struct member *source = members_leg (m, f->sampled.source),
                      *leg = members_leg (m, f->sampled.leg);

  switch (f->choice.refusal) {
  case REFUSAL_NONE:
    break;
  case REFUSAL_NO_SOURCE:
    return refuse_all (m, f, copies, error);
  case REFUSAL_ALL_CHANGED:
    return refuse_all (m, f, NULL, error);
  case REFUSAL_LEG_MISSING:
    return REFUSE (error,
                   "%s: in sync, according to the log, but missing; bring it back, or say "
                   "degraded=yes to start without it (it is recovered when it is back)",
                   absent);
  case REFUSAL_COPY_MISSING:
    return REFUSE (error,
                   "a copy of the log that was in use is missing or not valid: %s; it may have "
                   "recorded writes that the other copies have not; bring it back, or say "
                   "degraded=yes to rely on the others (it is written again)",
                   copies);
  case REFUSAL_NOT_COMPARED:
    return REFUSE (error,
                   "regions '%s' and '%s' cannot be compared: %s; make both reachable, or start "
                   "without one and with degraded=yes",
                   source->name, leg->name, g_strerror (-f->sampled.result));
  case REFUSAL_DIFFERENT:
    return REFUSE (error,
                   "regions '%s' and '%s' are in sync, says the log, but differ in the block at "
                   "offset %" PRIu64 ", for one: one of them is an old copy, or something else in "
                   "its place; start without that one and with degraded=yes, and then use "
                   "'dmioctl add --full', which copies the volume to it",
                   source->name, leg->name, BYTES (f->sampled.at));
  }
  return true;
}

/* A later start may find only the copy that cannot be written now.  Nothing but the state file can
 * then show that it is outdated (S9).
 */
static bool
may_hand_over (const struct dm_mirror *m, const struct findings *f, char **error)
{
  const char *copy = log_read_only_copy (m->log);
  const bool leaves_trace = m->options.has_state_file;

  if (leaves_trace && f->evidence.degraded) {
    log_allow_handover (m->log);
    return true;
  }
  return copy == NULL ||
         REFUSE (
           error, "log copy %s: it is the newest, but is read-only; make it writable, or %s", copy,
           leaves_trace ? "say degraded=auto to let another copy take over" :
                          "copy it and its checksums to a writable place, and name that instead");
}

/* After a crash, a leg that is there may lack writes although the log has it in sync. */
static bool
check_none_dropped (const struct dm_mirror *m, const struct findings *f, char **error)
{
  FOR_EACH_LEG (i, evidence_legs (&f->evidence, FACT_IN_SYNC)) {
    const uint32_t facts = f->evidence.legs[i].facts;
    const char *why = NULL;

    if (!(facts & FACT_OPEN) || facts & FACT_HUNG)
      why = f->why_missing[i] ?: "it is missing";
    else if (members_bdev (m, i)->read_only)
      why = "it is read-only";
    else if (!(f->choice.in_sync & 1UL << i) && !f->evidence.is_dirty)
      why = f->choice.legs[i].reason;
    if (why != NULL)
      return REFUSE (error,
                     "leg %s would be put out of sync (%s); mend that, or accept it by a start "
                     "without keep-legs=yes, such as 'dmioctl start'",
                     members_leg (m, i)->name, why);
  }
  return true;
}

static bool
choose_legs (struct dm_mirror *m, struct findings *f, char **error)
{
  do {
    choice_make (&f->evidence, &f->choice);
    if (!answer (m, f, &f->choice.question, error))
      return false;
  } while (f->choice.question.kind != ASK_NOTHING);
  return may_start (m, f, error) && may_hand_over (m, f, error) &&
         (!m->options.keeps_legs || check_none_dropped (m, f, error));
}

/*----------------------------------------------------------------------
 * The result
 */

/* To be freed with g_free.  A failed leg does not return by itself, so its status says that first.
 */
static char *
explain_missing (const struct findings *f, unsigned int i)
{
  const uint32_t facts = f->evidence.legs[i].facts;
  const char *state = facts & FACT_FOREIGN ?
                        "it may have newer data, which 'dmioctl add --overwrite' gives up; " :
                      facts & FACT_FAILED ? "it is failed until 'dmioctl add'; " :
                                            "";

  return g_strconcat (state, f->why_missing[i] ?: f->choice.legs[i].reason, NULL);
}

/* A file that has no stamp in the log has never been in sync; other devices never have one. */
static void
start_leg (struct dm_mirror *m, const struct findings *f, unsigned int i)
{
  const uint32_t facts = f->evidence.legs[i].facts;
  const enum dm_mirror_state state = f->choice.legs[i].state;
  const bool is_new = facts & FACT_OPEN &&
                      !(facts & (FACT_STAMPED | FACT_IN_SYNC | FACT_FOREIGN)) &&
                      !(f->choice.foreign & 1UL << i) && bdev_shows_changes (members_bdev (m, i));
  g_autofree char *reason =
    state == DM_MIRROR_MISSING ? explain_missing (f, i) : g_strdup (f->choice.legs[i].reason);

  members_start_leg (m, i, state, state != DM_MIRROR_IN_SYNC ? reason : NULL, is_new);
}

/* A leg in sync that did not contribute to the recent set may have a write that no other has.  A
 * damaged one may differ anywhere.
 */
static void
check_recent (struct dm_mirror *m, const struct findings *f)
{
  if ((f->choice.in_sync & ~evidence_legs (&f->evidence, FACT_KNOWS_RECENT)) == 0 &&
      f->choice.damaged == 0)
    return;
  recent_forget (m);
  if (f->sums_loaded)
    dm_sum_forget_recent (m->sums);
}

/* So may a leg whose lead was not asked for. */
static void
check_leads (struct dm_mirror *m, const struct findings *f)
{
  if (f->sums_loaded && find_staying (m, &f->evidence, f->choice.in_sync) & ~f->told_legs)
    dm_sum_forget_legs (m->sums);
}

/* Record the cache ids of the legs.  The log keeps the old id of a lost cache until the legs are
 * reconciled, in case of another crash.  A leg that left at an orderly stop, or has never been
 * written, has nothing in its cache that its medium lacks.
 */
static void
note_caches (struct dm_mirror *m, const struct findings *f)
{
  const unsigned long crashed = dm_log_is_dirty (m->log) ? f->choice.in_sync : 0;
  const unsigned long sound =
    evidence_legs (&f->evidence, FACT_NEW) |
    (dm_log_is_dirty (m->log) ? 0 : evidence_legs (&f->evidence, FACT_IN_SYNC));

  FOR_EACH_LEG (i, f->choice.in_sync & ~(evidence_legs (&f->evidence, FACT_LOST_CACHE) & crashed))
    dm_log_set_cache (m->log, i, bdev_cache_id (members_bdev (m, i)));
  members_set_caches (m, members_all (m) & ~sound,
                      evidence_legs (&f->evidence, FACT_KEPT_CACHE) & crashed,
                      evidence_legs (&f->evidence, FACT_LOST_CACHE) & crashed);
}

/* Take over from the last server.  Its clients may have lost writes (Q3), and it may still be
 * reading a leg that does not obey the new term (Q6).
 */
static void
take_over (struct dm_mirror *m, const struct findings *f)
{
  unsigned long unfenced = members_all (m);

  members_inherit_loss (m, dm_log_is_dirty (m->log) &&
                             (f->choice.in_sync & ~evidence_legs (&f->evidence, FACT_LOST_CACHE)) ==
                               0);
  FOR_EACH_LEG (i, evidence_legs (&f->evidence, FACT_OPEN) & ~f->choice.lost)
    if (members_bdev (m, i)->leg_server != NULL)
      unfenced &= ~(1UL << i);
  if (unfenced == 0)
    dm_log_end_old_lease (m->log);
}

/* All checks have passed: the checksums and the log are written for the first time. */
static bool
start_log (struct dm_mirror *m, struct findings *f, char **error)
{
  if (!load_sums (m, f, f->choice.past, f->choice.in_sync, error))
    return false;
  if (m->sums != NULL)
    dm_sum_start (m->sums);
  note_caches (m, f);
  take_over (m, f);
  if ((f->choice.unverified | f->choice.damaged) != 0)
    dm_log_set_unproven (m->log, f->choice.unverified == 0);
  FOR_EACH_LEG (i, f->choice.foreign)
    dm_log_disown (m->log, i);
  FOR_EACH_LEG (i, f->choice.foreign | evidence_legs (&f->evidence, FACT_FOREIGN))
    if (f->evidence.legs[i].facts & FACT_LOG_UNREAD) /* a rescue needs its log and checksums */
      dm_log_set_away (m->log, i, true);
  dm_log_distrust (m->log, f->choice.distrusted & ~evidence_legs (&f->evidence, FACT_OPEN));
  const int r = dm_log_start (m->log, ~f->choice.in_sync,
                              f->choice.lost |
                                (f->choice.distrusted & evidence_legs (&f->evidence, FACT_OPEN)));
  if (r < 0)
    return REFUSE (error, "the log cannot be written: %s", g_strerror (-r));
  if (m->has_majority && !members_adopt_cached_writes (m, f->choice.in_sync))
    members_inherit_loss (m, true);
  if (dm_sum_is_on (m->sums)) {
    dm_sum_confirm (m->sums);
    dm_sum_make_writable (m->sums);
    fill_make_sum_copies (m);
  }
  return true;
}

bool
assemble_mirror (struct dm_mirror *m, unsigned int num_legs, const struct dm_mirror_leg *legs,
                 char **error)
{
  g_autofree struct findings *f = g_new0 (struct findings, 1);

  note_volume (m, &f->evidence);
  for (unsigned int i = 0; i < num_legs; i++)
    if (!take_given (m, &legs[i], f, error))
      return false;
  if (!check_legs (m, f, error) || !choose_legs (m, f, error))
    return false;
  m->current_at_start = f->choice.current;
  check_recent (m, f);
  check_leads (m, f);
  if (!start_log (m, f, error))
    return false;
  FOR_EACH_LEG (i, members_all (m))
    start_leg (m, f, i);
  members_start (m, f->choice.in_doubt, f->late);
  FOR_EACH_LEG (i, f->choice.unverified & f->choice.in_sync)
    members_notify (
      m, i, NOTICE_LEG_CHANGED,
      " is unverified (%s), as all regions in sync are: each chunk is compared before "
      "it is read%s",
      f->choice.legs[i].reason,
      dm_sum_is_on (m->sums) ?
        "; the checksums decide: blocks that were edited on all of them cannot be read "
        "until 'dmioctl scrub start --repair-from LEG' takes them" :
        "");
  FOR_EACH_LEG (i, f->choice.damaged)
    members_notify (m, i, NOTICE_LEG_CHANGED,
                    " is damaged, since a sample of it does not have its checksum: each chunk is "
                    "compared before it is read");
  if (!dm_log_is_dirty (m->log) ||
      f->choice.unverified & evidence_legs (&f->evidence, FACT_CHANGED))
    checkpoint_stamp (m);
  return true;
}
