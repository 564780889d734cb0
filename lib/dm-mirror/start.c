/* dmio
 * Copyright the dmio authors
 * SPDX-License-Identifier: BSD-3-Clause
 */

/* The start of a mirror with a log: gathers the evidence on the legs, lets the choice (choice.h)
 * decide, and records its result.  Nothing is written before all checks have passed.
 */

#include <config.h>

#include <errno.h>
#include <inttypes.h>
#include <string.h>

#include "dm-log/log-handover.h"
#include "dm-log/log-unread.h"
#include "dm-mirror/io/verify.h"
#include "dm-mirror/members/examine.h"
#include "dm-mirror/monitor/monitor-private.h"
#include "dm-mirror/repair/recent-set.h"
#include "dm-mirror/repair/scrub.h"
#include "dm-mirror/start-answers.h"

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
    if (!start_answer (m, f, &f->choice.question, error))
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

/* A leg in sync that did not contribute to the recent set may have a write that no other has. */
static void
check_recent (struct dm_mirror *m, const struct findings *f)
{
  if ((f->choice.in_sync & ~evidence_legs (&f->evidence, FACT_KNOWS_RECENT)) == 0)
    return;
  recent_forget (m);
  if (f->sums_loaded)
    dm_sum_forget_recent (m->sums);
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
  if (!start_load_sums (m, f, f->choice.past, f->choice.in_sync, error))
    return false;
  if (m->sums != NULL)
    dm_sum_start (m->sums);
  note_caches (m, f);
  take_over (m, f);
  if ((f->choice.unverified | f->choice.damaged) != 0)
    dm_log_set_unproven (m->log, f->choice.unverified == 0);
  /* A damaged leg may differ anywhere.  But only the checksums of recent blocks are in doubt. */
  if (dm_log_is_unproven (m->log, 0, mirror_sectors (m)))
    recent_forget (m);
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
  start_check_leads (m, f);
  if (!start_log (m, f, error))
    return false;
  FOR_EACH_LEG (i, members_all (m))
    start_leg (m, f, i);
  members_start (m, f->choice.in_doubt, f->late,
                 !f->evidence.is_dirty && f->choice.unverified == 0);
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
