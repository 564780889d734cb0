/* dmio
 * Copyright the dmio authors
 * SPDX-License-Identifier: BSD-3-Clause
 */

/* A leg can be read if the log has it in sync, it is present, and it is verified: its own log copy
 * and its identity match (L3), and it has not been changed since (S4).  At least one such leg is
 * needed.  If another leg in sync is missing, it may be the only one that got the last writes, so
 * the user has to agree to a start without it (degraded=yes).
 *
 * The same holds if a copy of the log that was in use is missing: a leg that the other copies list
 * as out of sync may have been written alone meanwhile, and only the missing copy shows that.  The
 * exception is when all legs, in whatever state, are files whose stamps show that nobody has
 * written them since.
 *
 * Neither case needs the user's consent if a majority of the copies confirms the log (T4).
 *
 * If no leg is verified, the legs in sync may still be read, each chunk after it has been compared
 * (L4).  Where samples differ, checksums decide if they can.
 */

#include <config.h>

#include "dm-mirror/choice.h"
#include "dm-mirror/mirror-private.h"

/* After a crash the mtimes of legs differ as much as writes in flight did, and after a power cut
 * also by what file systems had not yet written.  A leg that is older than the newest by more than
 * this has missed writes.
 */
#define BEHIND_NSEC (60 * NSEC_PER_SEC)
/* The mtimes of legs that were stamped together differ by less than this, unless one was slow. */
#define ALIKE_NSEC NSEC_PER_SEC

/* A choice in the making.  The other fields are sets of legs. */
struct chooser {
  const struct evidence *e;
  struct choice *c;
  unsigned long there, recorded, stamped, changed, unchanged; /* from the facts */
  unsigned long outvoted;    /* a sample did not match its checksum */
  unsigned long unreadable;  /* no sample could be read */
  unsigned long behind;      /* last written earlier than other legs */
  unsigned long unknown_age; /* foreign for that reason */
};

unsigned long
evidence_legs (const struct evidence *e, uint32_t facts)
{
  unsigned long legs = 0;

  FOR_EACH_LEG (i, e->all)
    legs |= (e->legs[i].facts & facts) == facts ? 1UL << i : 0;
  return legs;
}

static unsigned int
given_first (const struct evidence *e, unsigned long legs)
{
  unsigned int first = FIRST (legs);

  FOR_EACH_LEG (i, legs)
    if (e->legs[i].rank < e->legs[first].rank)
      first = i;
  return first;
}

/*----------------------------------------------------------------------
 * Questions
 */

static struct choice_past
past_of (const struct chooser *s)
{
  return (struct choice_past){ s->c->past.lapsed,
                               s->recorded == s->e->all && (s->c->unverified | s->c->lost) == 0 };
}

/* Only the first question counts, since all that follows it rests on a guess. */
static void
ask (const struct chooser *s, struct question question)
{
  question.past = past_of (s);
  if (s->c->question.kind == ASK_NOTHING)
    s->c->question = question;
}

static bool
is_blank (const struct chooser *s, unsigned int leg)
{
  if (s->e->legs[leg].is_blank == ANSWER_NOT_ASKED)
    ask (s, (struct question){ ASK_BLANK, .leg = leg });
  return s->e->legs[leg].is_blank == ANSWER_YES;
}

static bool
sums_decide (const struct chooser *s)
{
  if (s->e->sums_decide == ANSWER_NOT_ASKED)
    ask (s, (struct question){ .kind = ASK_SUMS });
  return s->e->sums_decide == ANSWER_YES;
}

/*----------------------------------------------------------------------
 * The sources
 */

/* If no leg has been written, a file whose own log cannot be read is equal to the others (L8). */
static bool
is_verified (const struct chooser *s, unsigned int leg)
{
  const struct leg_evidence *l = &s->e->legs[leg];

  if (l->facts & (FACT_HUNG | FACT_FORKED | FACT_CHANGED | FACT_SET_BACK))
    return false;
  return l->verdict.kind == DM_MIRROR_VOUCHED ||
         (l->facts & FACT_LOG_UNREAD && (s->unchanged & s->recorded) == s->e->all &&
          l->verdict.is_same && !l->verdict.is_ambiguous && !l->verdict.is_no_source);
}

/* True if LEGS are all the legs, and none of them is blank, resized or older than its stamp. */
static bool
are_peers (const struct chooser *s, unsigned long legs)
{
  FOR_EACH_LEG (i, legs & s->stamped) {
    const struct leg_evidence *l = &s->e->legs[i];

    if (l->now.mtime < l->then.mtime || l->now.size != l->then.size)
      return false;
  }
  FOR_EACH_LEG (i, legs & (s->stamped | evidence_legs (s->e, FACT_REPLICA)))
    if (is_blank (s, i))
      return false;
  return legs == s->e->all;
}

/* True if LEGS are only new files on leg servers.  The real legs may yet return (Q1). */
static bool
are_blank_replicas (const struct chooser *s, unsigned long legs)
{
  FOR_EACH_LEG (i, legs)
    if (!(s->e->legs[i].facts & FACT_REPLICA) || !is_blank (s, i))
      return false;
  return true;
}

/* True if an unverified leg is unchanged, and cannot be mistaken for a stale one. */
static bool
is_identified (const struct chooser *s, unsigned int leg)
{
  const struct leg_evidence *l = &s->e->legs[leg];

  if (l->verdict.is_suspect)
    return false;
  FOR_EACH_LEG (i, l->verdict.is_twin ? s->e->all & ~s->recorded : 0)
    if (s->e->legs[i].then.valid && s->e->legs[i].then.mtime == l->now.mtime)
      return false;
  return (l->verdict.is_twin || l->verdict.is_ambiguous ? s->unchanged : ~s->changed) & 1UL << leg;
}

/* No leg in sync is verified (L4).  Take the legs that their stamps identify, as in a copy that has
 * kept its mtimes; else the legs that the last server would have gone on with; else all legs, if
 * they are peers or if checksums decide.
 */
static void
take_unverified (const struct chooser *s)
{
  const struct evidence *e = s->e;
  unsigned long legs = s->recorded & s->there & ~evidence_legs (e, FACT_SET_BACK), taken = 0;

  FOR_EACH_LEG (i, legs)
    if (e->legs[i].verdict.is_no_source)
      legs &= ~(1UL << i);
    else if (is_identified (s, i))
      taken |= 1UL << i;
  FOR_EACH_LEG (i, taken == 0 ? legs & evidence_legs (e, FACT_SUSPECT) : 0)
    taken |= e->legs[i].verdict.kind == DM_MIRROR_VOUCHED ? 1UL << i : 0;
  if (taken == 0 && legs != 0 && !e->lacks_copy && (s->recorded & ~s->there) == 0 &&
      (are_peers (s, legs) || (!are_blank_replicas (s, legs) && sums_decide (s))))
    taken = legs;
  s->c->in_sync = s->c->unverified = taken;
  s->c->lost &= ~taken;
}

/* After a crash, find the legs in sync that were last written earlier than others.  Such a file may
 * have been restored, with its times, to its state when the mirror was quiet last; or the last
 * writes have reached only other legs.  Either way the leg is no source, and the dirty chunks are
 * copied to it.
 *
 * Legs without times may have later writes, too, or none.  So this returns the other files that
 * have not been written since their stamps, if there is such a leg.
 */
static unsigned long
choose_behind (struct chooser *s)
{
  unsigned long stamped = 0, written = 0;
  uint64_t newest = 0;

  if (!s->e->is_dirty || s->c->unverified & s->changed)
    return 0;
  FOR_EACH_LEG (i, s->c->in_sync & s->stamped) {
    const struct leg_evidence *l = &s->e->legs[i];

    stamped |= l->now.valid ? 1UL << i : 0;
    if (l->now.valid && l->now.mtime != l->then.mtime) {
      written |= 1UL << i;
      newest = MAX (newest, l->now.mtime);
    }
    else if (l->now.valid && l->now.mtime > ALIKE_NSEC) /* it may have been stamped alone */
      newest = MAX (newest, l->now.mtime - ALIKE_NSEC);
  }
  FOR_EACH_LEG (i, stamped)
    if (s->e->legs[i].now.mtime + (written & 1UL << i ? BEHIND_NSEC : 0) < newest)
      s->behind |= 1UL << i;
  s->c->in_sync &= ~s->behind;
  return (s->c->in_sync & ~stamped) != 0 ? s->c->in_sync & stamped & ~written : 0;
}

static void
leave_behind (struct chooser *s, unsigned long legs)
{
  s->behind |= legs;
  s->c->in_sync &= ~legs;
}

/* The times do not show whether these FILES are behind, so their dirty chunks decide.  A file that
 * has the same as the other legs lacks no write, and the mirror may soon need it.  If the others go
 * away before that is known, nothing is recorded, since neither side can be called stale.
 */
static enum choice_refusal
compare_unwritten (struct chooser *s, unsigned long files)
{
  const unsigned long others = s->c->in_sync & ~files;

  FOR_EACH_LEG (i, files) {
    const enum answer is_level = s->e->legs[i].is_level;

    if (is_level == ANSWER_NOT_ASKED)
      ask (s, (struct question){ ASK_LEVEL, .leg = i, .legs = others });
    else if (is_level == ANSWER_UNKNOWN)
      return REFUSAL_NOT_COMPARED;
    else if (is_level == ANSWER_NO)
      leave_behind (s, 1UL << i);
  }
  return REFUSAL_NONE;
}

/* The user has agreed to a start without some copy of the log, which may have recorded later
 * writes.  That consent only chooses the source.  All other legs may have been written without the
 * source, and are distrusted unless their own log copies or their stamps rule that out.
 */
static void
trust_one (const struct chooser *s)
{
  const struct evidence *e = s->e;
  struct choice *c = s->c;
  const unsigned long with_copies = c->in_sync & ~c->unverified & evidence_legs (e, FACT_OWN_SUMS);
  unsigned long sources = c->in_sync;

  FOR_EACH_LEG (i, evidence_legs (e, FACT_PULLED)) /* just now, and so is its copy */
    sources = preferably_not (sources, 1UL << i);
  if (e->log_is_last) /* then the others have no writes of their own */
    sources = preferably_not (sources, ~with_copies);

  const unsigned long source = 1UL << given_first (e, sources);

  c->distrusted = e->all & ~source & ~(source & with_copies ? with_copies : 0);
  if (e->log_is_last && e->ended_in_order)
    c->distrusted &= s->there | ~evidence_legs (e, FACT_LABELLED) |
                     evidence_legs (e, FACT_IN_SYNC | FACT_UNREADABLE);
  c->past.lapsed = !((s->unchanged | with_copies) & source);
  if (s->stamped & source)
    c->distrusted &= ~s->unchanged;
  else /* nothing shows whether the source has changed */
    c->lost |= c->distrusted;
  c->in_sync &= ~c->distrusted;
  FOR_EACH_LEG (i, c->distrusted & s->changed)
    c->foreign |= e->legs[i].now.mtime > e->legs[i].then.mtime && !is_blank (s, i) ? 1UL << i : 0;
}

static enum choice_refusal
choose_sources (struct chooser *s)
{
  const struct evidence *e = s->e;

  s->c->in_sync = s->recorded & s->there & ~s->c->lost;
  if (s->c->in_sync == 0)
    take_unverified (s);
  if (s->c->in_sync == 0)
    return REFUSAL_NO_SOURCE;
  if ((s->recorded & ~s->there) != 0 && !e->degraded && !e->is_vouched)
    return REFUSAL_LEG_MISSING;
  if (!e->lacks_copy || s->unchanged == e->all)
    return REFUSAL_NONE;
  if (!e->degraded)
    return REFUSAL_COPY_MISSING;
  leave_behind (s, choose_behind (s)); /* the missing copy may have had more dirty chunks */
  trust_one (s);
  return REFUSAL_NONE;
}

/* While no copy of the log is missing, a leg that hangs has no data that the others lack (P2). */
static bool
may_leave_unreadable (const struct chooser *s, unsigned int source, unsigned int leg)
{
  const struct evidence *e = s->e;

  return s->c->unverified == 0 && (e->degraded || e->is_vouched ||
                                   (!e->lacks_copy && e->legs[leg].samples_hung & 1UL << source));
}

/* A few wrong samples on a leg whose age is known are local damage.  The leg may be the only one
 * that has another block right, so it stays in sync if checksums can tell its good blocks.
 */
static bool
is_only_damaged (const struct chooser *s, unsigned int source, unsigned int leg, unsigned int wrong)
{
  return s->e->legs[leg].samples_few & 1UL << source &&
         s->e->legs[wrong].facts & (FACT_OWN_LOG | FACT_REPLICA) && sums_decide (s);
}

static enum choice_refusal
follow_samples (struct chooser *s, unsigned int source, unsigned int leg)
{
  const enum sampling found = s->e->legs[leg].samples[source];
  const unsigned int wrong = found == SAMPLES_LEG_WRONG ? leg : source;

  switch (found) {
  case SAMPLES_NOT_ASKED:
    ask (s, (struct question){ ASK_SAMPLES, .leg = leg, .source = source });
    break;
  case SAMPLES_ALIKE:
    break;
  case SAMPLES_DIFFER:
    s->c->lost |= s->c->unverified;
    return s->c->unverified & s->changed ? REFUSAL_ALL_CHANGED : REFUSAL_DIFFERENT;
  case SAMPLES_LEG_WRONG:
  case SAMPLES_SOURCE_WRONG:
    if (is_only_damaged (s, source, leg, wrong))
      s->c->damaged |= 1UL << wrong;
    else
      s->outvoted |= 1UL << wrong;
    break;
  case SAMPLES_LEG_UNREADABLE:
  case SAMPLES_SOURCE_UNREADABLE:
    if (!may_leave_unreadable (s, source, leg))
      return REFUSAL_NOT_COMPARED;
    s->unreadable |= 1UL << (found == SAMPLES_LEG_UNREADABLE ? leg : source);
    break;
  }
  s->c->lost |= s->outvoted;
  s->c->in_sync &= ~(s->outvoted | s->unreadable);
  return REFUSAL_NONE;
}

/* Compare samples of the legs in sync: one may have been restored from a backup, or be another
 * disk.  Legs whose stamps show that nobody has written them are not compared with each other.
 */
static enum choice_refusal
compare_sources (struct chooser *s)
{
  const unsigned int source = given_first (s->e, s->c->in_sync);
  const unsigned long same = s->unchanged & 1UL << source ? s->unchanged : 1UL << source;

  FOR_EACH_LEG (i, s->c->in_sync & ~same) {
    const enum choice_refusal refusal = follow_samples (s, source, i);

    if (refusal != REFUSAL_NONE)
      return refusal;
    if (!(s->c->in_sync & 1UL << source))
      return compare_sources (s);
  }
  return REFUSAL_NONE;
}

/* Take legs that have lost their caches out of sync, if others have kept theirs.  Else they would
 * be trusted after the next crash (Q3), and all their dirty chunks would be compared (E9).
 */
static void
prefer_kept_caches (const struct evidence *e, struct choice *c)
{
  if (e->has_majority ? e->is_dirty && (c->in_sync & evidence_legs (e, FACT_KEPT_CACHE)) != 0 :
                        COUNT (c->in_sync & evidence_legs (e, FACT_KNOWS_RECENT)) >= e->quorum)
    c->in_sync &= ~evidence_legs (e, FACT_LOST_CACHE);
}

/* After a crash, writes of the last server may still land on some legs (S5).  If enough other legs
 * are in sync, the dirty chunks are out of sync on the doubtful legs, and are copied to them when
 * the doubt has ended.  Else all legs in sync are in doubt, and reads and writes of dirty chunks
 * wait until then.  A leg out of sync is in doubt even if nothing is dirty: a chunk that was just
 * being copied to it is not marked as dirty.
 */
static void
choose_doubtful (const struct evidence *e, struct choice *c)
{
  c->in_doubt = evidence_legs (e, FACT_OPEN | FACT_LATE);
  if (!e->is_dirty)
    c->in_doubt &= ~c->in_sync;
  else if (COUNT (c->in_sync & ~c->in_doubt) >= e->quorum)
    c->in_sync &= ~c->in_doubt;
  else if ((c->in_sync & c->in_doubt) != 0)
    c->in_doubt |= c->in_sync;
}

/*----------------------------------------------------------------------
 * Legs of unknown age (L8)
 */

/* A stale leg is older than the sources if the log knows what it lacks.  But an earlier start may
 * have written it off without seeing it, and it may have been resynced from a leg that is missing.
 */
static bool
has_unknown_age (const struct chooser *s, unsigned int leg)
{
  const uint32_t facts = s->e->legs[leg].facts;

  if (s->e->is_vouched || s->e->legs[leg].verdict.is_no_newer ||
      facts & (FACT_UNCHANGED | FACT_SET_BACK | FACT_FOREIGN))
    return false;
  if (facts & FACT_LOG_UNREAD)
    return facts & FACT_IN_SYNC || (!(facts & FACT_STAMPED) &&
                                    (facts & FACT_WRITTEN_OFF || (s->recorded & ~s->there) != 0));
  /* Its own log copy may also have been destroyed. */
  return facts & FACT_LABELLED && !(facts & FACT_OWN_LOG) && !s->e->log_is_last &&
         s->recorded & s->c->distrusted & 1UL << leg;
}

/* Such a leg is resynced only if that destroys nothing.  The state file cannot show that, since the
 * leg may have served on another host.
 */
static void
protect_unknown_ages (struct chooser *s)
{
  struct choice *c = s->c;

  FOR_EACH_LEG (i, s->there & ~c->in_sync & ~c->foreign) {
    const enum answer is_equal = s->e->legs[i].is_equal;

    if (!has_unknown_age (s, i))
      continue;
    if (is_equal == ANSWER_NOT_ASKED)
      ask (s, (struct question){ ASK_EQUAL, .leg = i, .source = given_first (s->e, c->in_sync) });
    else if (is_equal != ANSWER_YES)
      s->unknown_age |= 1UL << i;
  }
  c->foreign |= s->unknown_age;
  c->lost |= s->unknown_age;
}

/*----------------------------------------------------------------------
 * The result
 */

static const char *
why_unverified (const struct leg_evidence *l)
{
  if (l->facts & FACT_HUNG)
    return "it does not answer";
  if (l->facts & FACT_FORKED)
    return "its machine has commits that this mirror has not";
  return l->facts & FACT_CHANGED || l->verdict.why == NULL ? "it changed while it was not served" :
                                                             l->verdict.why;
}

static const char *
why_out_of_sync (const struct chooser *s, unsigned int i)
{
  const struct leg_evidence *l = &s->e->legs[i];
  const unsigned long leg = 1UL << i;

  if (s->c->distrusted & leg)
    return "it may have been written without the copies of the log that are there";
  if (l->facts & FACT_SET_BACK)
    return "it was set back to an older state, as its copy of the log was";
  if (s->outvoted & leg)
    return "a sample of it does not have its checksum";
  if (s->c->lost & leg)
    return why_unverified (l);
  if (s->unreadable & leg)
    return "it cannot be read";
  if (s->behind & leg)
    return "it was written last before others were, so it may be an old copy";
  if (s->recorded & ~s->c->in_doubt & leg && l->facts & FACT_LOST_CACHE)
    return "it has lost its cache, and another has not";
  if (s->recorded & leg)
    return "writes from before the crash may still reach it";
  /* Else it has missed writes, or its first resync was interrupted. */
  return l->facts & FACT_NEW ? "it is new" : "it lacks data, says the log";
}

static const char *
why_failed (const struct chooser *s, unsigned int i)
{
  if ((s->unknown_age | evidence_legs (s->e, FACT_FOREIGN | FACT_LOG_UNREAD)) & 1UL << i)
    return "its copy of the log cannot be read, and it may have newer data than the other legs; "
           "make that copy readable, or give the data up with 'dmioctl add --overwrite'";
  if (s->c->foreign & 1UL << i || s->e->legs[i].facts & FACT_FOREIGN)
    return "it was written while a copy of the log was missing; 'dmioctl add --overwrite' gives "
           "that up";
  return s->c->lost & 1UL << i ? "failed by the user, and it changed since" : "failed by the user";
}

static enum dm_mirror_state
state_of (const struct chooser *s, unsigned int i, const char **reason)
{
  const struct leg_evidence *l = &s->e->legs[i];

  if (s->c->in_sync & 1UL << i) {
    *reason = s->c->unverified & 1UL << i ? why_unverified (l) : NULL;
    return DM_MIRROR_IN_SYNC;
  }
  if (!(l->facts & FACT_OPEN)) {
    *reason = l->facts & FACT_GIVEN ? "it cannot be opened" : "it was not given";
    return DM_MIRROR_MISSING;
  }
  if (s->c->foreign & 1UL << i || l->facts & (FACT_FOREIGN | FACT_FAILED)) {
    *reason = why_failed (s, i);
    return DM_MIRROR_FAILED;
  }
  *reason = why_out_of_sync (s, i);
  return DM_MIRROR_OUT_OF_SYNC;
}

void
choice_make (const struct evidence *e, struct choice *c)
{
  struct chooser s = {
    e,
    c,
    .there = evidence_legs (e, FACT_OPEN),
    .recorded = evidence_legs (e, FACT_IN_SYNC),
    .stamped = evidence_legs (e, FACT_STAMPED),
    .changed = evidence_legs (e, FACT_CHANGED),
    .unchanged = evidence_legs (e, FACT_UNCHANGED) & ~evidence_legs (e, FACT_SET_BACK),
  };

  *c = (struct choice){ .refusal = REFUSAL_NONE };
  FOR_EACH_LEG (i, s.there)
    c->lost |= is_verified (&s, i) ? 0 : 1UL << i;
  if (e->is_dirty && !e->is_recent_asked)
    ask (&s, (struct question){
               ASK_RECENT, .legs = evidence_legs (e, FACT_IN_SYNC | FACT_KEPT_CACHE) & ~c->lost });
  c->refusal = choose_sources (&s);
  if (c->refusal == REFUSAL_NONE)
    c->refusal = compare_sources (&s);
  if (c->refusal == REFUSAL_NONE)
    c->refusal = compare_unwritten (&s, choose_behind (&s));
  if (c->refusal != REFUSAL_NONE)
    return;
  c->current = c->in_sync | s.outvoted | s.unreadable;
  prefer_kept_caches (e, c);
  choose_doubtful (e, c);
  c->lost |= c->damaged & ~c->in_sync;
  c->damaged &= c->in_sync;
  protect_unknown_ages (&s);
  c->past = past_of (&s);
  FOR_EACH_LEG (i, e->all)
    c->legs[i].state = state_of (&s, i, &c->legs[i].reason);
}
