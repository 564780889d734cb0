/* dmio
 * Copyright the dmio authors
 * SPDX-License-Identifier: BSD-3-Clause
 */

/* The start of a mirror with a log.  Nothing is written before all checks have passed.
 *
 * A leg can be read if the log has it in sync, it is present, and it is verified: its own log copy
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

#include <errno.h>
#include <inttypes.h>

#include "dm-io/samples.h"
#include "dm-mirror/io/verify.h"
#include "dm-mirror/members/examine.h"
#include "dm-mirror/monitor/monitor-private.h"
#include "dm-mirror/repair/recent-set.h"
#include "dm-mirror/repair/scrub.h"

/* After a crash the mtimes of legs differ as much as writes in flight did, and after a power cut
 * also by what file systems had not yet written.  A leg that is older than the newest by more than
 * this has missed writes.
 */
#define BEHIND_NSEC (60 * NSEC_PER_SEC)
/* The mtimes of legs that were stamped together differ by less than this, unless one was slow. */
#define ALIKE_NSEC NSEC_PER_SEC

/* What the start has found out about the legs.  Most fields are sets of legs. */
struct findings {
  unsigned long given;      /* named by the caller */
  unsigned long new;        /* never in sync, says the caller */
  unsigned long there;      /* open */
  unsigned long recorded;   /* in sync according to the log */
  unsigned long in_sync;    /* of these, those that can be believed */
  unsigned long lost;       /* changed while they were not served (S4), or perhaps */
  unsigned long changed;    /* of these: its stamp shows that */
  unsigned long suspect;    /* of these: only because the last server's check is unfinished (S6) */
  unsigned long set_back;   /* of these: the leg's copy of the log is older than it can be */
  unsigned long foreign;    /* of these: written after the copies of the log that are there */
  unsigned long unchanged;  /* stamps show that nobody has written them */
  unsigned long stamped;    /* with a stamp in the log */
  unsigned long distrusted; /* perhaps written without the copies of the log that are there */
  bool sums_lapsed;         /* the source, too, and so without its checksums (E6) */
  bool sums_loaded;
  unsigned long unverified;             /* in sync although they are unverified */
  unsigned long outvoted;               /* of the lost ones: a sample did not match its checksum */
  unsigned long unreadable;             /* no sample could be read */
  unsigned long kept_cache, lost_cache; /* since the last server used them (Q3) */
  unsigned long know_recent;            /* their servers supply the recent set (E7) */
  unsigned long in_doubt;               /* writes of the last server may still land there (S5) */
  uint64_t late;                        /* how long after the start they may */
  unsigned long behind;                 /* last written earlier than other legs */
  struct dm_mirror_verdict verdicts[DM_IO_MAX_REGIONS];
  struct bdev_stamp then[DM_IO_MAX_REGIONS], now[DM_IO_MAX_REGIONS];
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
 * Examining the legs, and choosing those in sync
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
  if (f->given & 1UL << i)
    return REFUSE (error, "region '%s' is given twice", leg->name);
  members_give (m, i, leg);
  f->verdicts[i] = leg->verdict;
  f->given |= 1UL << i;
  f->there |= is_open ? 1UL << i : 0;
  f->new |= leg->is_new ? 1UL << i : 0;
  return true;
}

/* While no copy of the log is missing, a leg that hangs has no data that the others lack (P2). */
static bool
may_leave_hung (const struct dm_mirror *m, unsigned int leg)
{
  g_autofree char *copies = dm_log_missing_copies (m->log);

  return copies == NULL && bdev_is_given_up (members_bdev (m, leg));
}

/* If legs may be missing, a leg that fails during the start does not stop it either (Q5). */
static bool
may_lack_legs (const struct dm_mirror *m)
{
  return m->options.degraded || dm_log_is_vouched (m->log);
}

/* An unfit leg fails the start, so that the user sees it before anything is recorded. */
static bool
check_legs (struct dm_mirror *m, struct findings *f, char **error)
{
  FOR_EACH_LEG (i, members_all (m)) {
    const struct member *l = members_leg (m, i);
    struct dm_log_leg known;
    enum leg_change change;

    dm_log_get_leg (m->log, i, &known);
    f->recorded |= known.state == DM_LOG_IN_SYNC ? 1UL << i : 0;
    if (!(f->there & 1UL << i))
      continue;
    if (dm_log_is_dirty (m->log))
      STORE (l->region.bdev->has_old_changes, true);

    const uint64_t cache = bdev_cache_id (l->region.bdev);
    if (cache != 0 && known.cache != 0)
      *(cache == known.cache ? &f->kept_cache : &f->lost_cache) |= 1UL << i;
    f->then[i] = known.stamp;
    f->stamped |= known.stamp.valid ? 1UL << i : 0;
    const bool resumes = f->recorded & f->kept_cache & 1UL << i && dm_log_is_dirty (m->log);
    if (!examine_leg (m, i, l->name, &l->region, resumes, &change, &f->now[i], error)) {
      g_autofree char *why = g_steal_pointer (error);

      if (!examine_geometry (m, l->name, &l->region, known.sectors, error))
        return false;
      if (!may_leave_hung (m, i) && !may_lack_legs (m))
        return REFUSE (error, "%s", why);
      if (!may_leave_hung (m, i)) {
        g_warning ("%s", why);
        members_give (m, i, &(struct dm_mirror_leg){ .name = l->name });
        f->there &= ~(1UL << i);
        continue;
      }
      f->lost |= 1UL << i; /* it has shown no stamp */
      f->verdicts[i].why = "it does not answer";
      continue;
    }
    if (dm_log_is_set_back (m->log, i, l->region.bdev))
      f->set_back |= 1UL << i;
    if (dm_log_has_forked (m->log, i)) {
      f->lost |= 1UL << i;
      f->verdicts[i].why = "its machine has commits that this mirror has not";
      continue;
    }
    f->changed |= change == LEG_CHANGED ? 1UL << i : 0;
    f->suspect |= examine_was_only_suspect (m, &known, &f->now[i]) ? 1UL << i : 0;
    if ((f->changed | f->set_back) & 1UL << i || f->verdicts[i].kind != DM_MIRROR_VOUCHED)
      f->lost |= 1UL << i;
    if (change == LEG_UNCHANGED && !(f->set_back & 1UL << i))
      f->unchanged |= 1UL << i;
  }
  return true;
}

static bool
is_blank (struct dm_mirror *m, unsigned int leg)
{
  const struct io_region *region = &members_leg (m, leg)->region;
  struct samples_tally n;

  return samples_count (region, region, mirror_sectors (m), NULL, &n) == 0 && n.with_data == 0;
}

/* True if the leg cannot have been written without its own log copy and checksums (E6). */
static bool
has_own_sums (struct dm_mirror *m, const struct findings *f, unsigned int leg)
{
  return (dm_log_features (m->log) & DM_LOG_OWN_CHECKSUMS || m->options.log_is_last) &&
         !(f->unverified & 1UL << leg) && dm_log_has_own_copy (m->log, leg);
}

/* The user has agreed to a start without some copy of the log, which may have recorded later
 * writes.  That consent only chooses the source.  All other legs may have been written without the
 * source, and are distrusted unless their own log copies or their stamps rule that out.
 */
static void
trust_one (struct dm_mirror *m, struct findings *f)
{
  unsigned long with_copies = 0, sources = f->in_sync;

  FOR_EACH_LEG (i, f->in_sync) {
    with_copies |= has_own_sums (m, f, i) ? 1UL << i : 0;
    if (bdev_place (members_bdev (m, i)) == BDEV_PULLED) /* just now, and so is its copy */
      sources = preferably_not (sources, 1UL << i);
  }
  if (m->options.log_is_last) /* then the others have no writes of their own */
    sources = preferably_not (sources, ~with_copies);

  const unsigned long source = 1UL << members_given_first (m, sources);

  f->distrusted = members_all (m) & ~source & ~(source & with_copies ? with_copies : 0);
  if (m->options.log_is_last && dm_log_ended_in_order (m->log))
    f->distrusted &= f->there | ~m->options.labelled;
  f->sums_lapsed = !((f->unchanged | with_copies) & source);
  if (f->stamped & source)
    f->distrusted &= ~f->unchanged;
  else /* nothing shows whether the source has changed */
    f->lost |= f->distrusted;
  f->in_sync &= ~f->distrusted;
  FOR_EACH_LEG (i, f->distrusted & f->changed)
    f->foreign |= f->now[i].mtime > f->then[i].mtime && !is_blank (m, i) ? 1UL << i : 0;
}

static bool
load_sums (struct dm_mirror *m, struct findings *f, char **error)
{
  if (m->sums == NULL || f->sums_loaded)
    return true;
  f->sums_loaded = true;

  const struct dm_sum_past past = { .lapsed = f->sums_lapsed,
                                    .none_stale = f->recorded == members_all (m) &&
                                                  (f->unverified | f->lost) == 0,
                                    .degraded = m->options.degraded,
                                    .recent = recent_blocks (m) };

  return dm_sum_load (m->sums, m->options.integrity, &past, error);
}

static bool
has_sums (const struct dm_mirror *m)
{
  return m->sums != NULL && m->options.integrity && dm_log_sums (m->log) != 0;
}

/* True if the checksums can judge every block.  Sets *ERROR if they cannot be loaded. */
static bool
sums_decide (struct dm_mirror *m, struct findings *f, char **error)
{
  return has_sums (m) && load_sums (m, f, error) && verify_decides_all (m) &&
         dm_sum_is_exact (m->sums);
}

/* True if LEGS are all the legs, and none of them is blank, resized or older than its stamp. */
static bool
are_peers (struct dm_mirror *m, const struct findings *f, unsigned long legs)
{
  FOR_EACH_LEG (i, legs & f->stamped)
    if (f->now[i].mtime < f->then[i].mtime || f->now[i].size != f->then[i].size)
      return false;
  FOR_EACH_LEG (i, legs)
    if ((f->stamped & 1UL << i || bdev_replica (members_bdev (m, i)) != 0) && is_blank (m, i))
      return false;
  return legs == members_all (m);
}

/* True if the stamp of LEG is unchanged, and cannot be mistaken for that of a stale leg. */
static bool
has_own_stamp (struct dm_mirror *m, const struct findings *f, unsigned int leg)
{
  struct dm_log_leg stale;

  FOR_EACH_LEG (i, members_all (m) & ~f->recorded) {
    dm_log_get_leg (m->log, i, &stale);
    if (stale.stamp.valid && stale.stamp.mtime == f->now[leg].mtime)
      return false;
  }
  return f->unchanged & 1UL << leg;
}

/* No leg in sync is verified (L4).  Take the legs that their stamps identify, as in a copy that has
 * kept its mtimes; else the legs that the last server would have gone on with; else all legs, if
 * they are peers or if checksums decide.  IS_COMPLETE: no copy of the log is missing.  False if the
 * checksums cannot be loaded.
 */
static bool
take_unverified (struct dm_mirror *m, struct findings *f, bool is_complete, char **error)
{
  unsigned long legs = f->recorded & f->there & ~f->set_back, taken = 0;

  FOR_EACH_LEG (i, legs)
    if (f->verdicts[i].is_no_source)
      legs &= ~(1UL << i);
    else if (f->verdicts[i].is_suspect)
      continue;
    else if (f->verdicts[i].is_twin      ? has_own_stamp (m, f, i) :
             f->verdicts[i].is_ambiguous ? f->unchanged & 1UL << i :
                                           !(f->changed & 1UL << i))
      taken |= 1UL << i;
  FOR_EACH_LEG (i, taken == 0 ? legs & f->suspect : 0)
    taken |= f->verdicts[i].kind == DM_MIRROR_VOUCHED ? 1UL << i : 0;
  if (taken == 0 && legs != 0 && is_complete && (f->recorded & ~f->there) == 0 &&
      (are_peers (m, f, legs) || sums_decide (m, f, error)))
    taken = legs;
  f->in_sync = f->unverified = taken;
  f->lost &= ~taken;
  return *error == NULL;
}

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
  const unsigned long changed = f->recorded & f->lost;
  g_autofree char *names = names_of (m, changed != 0 ? changed : f->recorded);
  g_autofree char *there = names_of (m, f->there);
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
    if (f->verdicts[i].is_twin)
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

/* After a crash, find the legs in sync that were last written earlier than others.  Such a file may
 * have been restored, with its times, to its state when the mirror was quiet last; or the last
 * writes have reached only other legs.  Either way the leg is no source, and the dirty chunks are
 * copied to it.
 */
static void
choose_behind (struct dm_mirror *m, struct findings *f)
{
  unsigned long stamped = 0, written = 0;
  uint64_t newest = 0;

  if (!dm_log_is_dirty (m->log) || f->unverified & f->changed)
    return;
  FOR_EACH_LEG (i, f->in_sync & f->stamped) {
    stamped |= f->now[i].valid ? 1UL << i : 0;
    if (f->now[i].valid && f->now[i].mtime != f->then[i].mtime) {
      written |= 1UL << i;
      newest = MAX (newest, f->now[i].mtime);
    }
    else if (f->now[i].valid && f->now[i].mtime > ALIKE_NSEC) /* it may have been stamped alone */
      newest = MAX (newest, f->now[i].mtime - ALIKE_NSEC);
  }
  FOR_EACH_LEG (i, stamped)
    if (f->now[i].mtime + (written & 1UL << i ? BEHIND_NSEC : 0) < newest)
      f->behind |= 1UL << i;
  if ((f->in_sync & ~stamped) != 0) /* those without times may have the last writes */
    f->behind |= stamped & ~written;
  f->in_sync &= ~f->behind;
}

static bool
choose_legs (struct dm_mirror *m, struct findings *f, char **error)
{
  g_autofree char *copies = dm_log_missing_copies (m->log);
  g_autofree char *absent = names_of (m, f->recorded & ~f->there);

  f->in_sync = f->recorded & f->there & ~f->lost;
  if (f->in_sync == 0 && !take_unverified (m, f, copies == NULL, error))
    return false;
  if (f->in_sync == 0)
    return refuse_all (m, f, copies, error);
  if (*absent != '\0' && !may_lack_legs (m))
    return REFUSE (error,
                   "%s: in sync, according to the log, but missing; bring it back, or say "
                   "degraded=yes to start without it (it is recovered when it is back)",
                   absent);
  if (copies == NULL || (members_all (m) & ~f->unchanged) == 0)
    return true;
  if (!m->options.degraded)
    return REFUSE (error,
                   "a copy of the log that was in use is missing or not valid: %s; it may have "
                   "recorded writes that the other copies have not; bring it back, or say "
                   "degraded=yes to rely on the others (it is written again)",
                   copies);
  choose_behind (m, f);
  trust_one (m, f);
  return true;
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

static bool
is_unreadable (struct dm_mirror *m, unsigned int leg)
{
  sector_t at;

  return examine_samples (m, leg, leg, &members_leg (m, leg)->region, 0, &at) < 0;
}

static bool
leave_unreadable (struct dm_mirror *m, struct findings *f, unsigned int source, unsigned int leg)
{
  if (!(may_lack_legs (m) || may_leave_hung (m, source) || may_leave_hung (m, leg)) ||
      f->unverified != 0)
    return false;
  const unsigned long bad = 1UL << (is_unreadable (m, source) ? source : leg);
  f->unreadable |= bad;
  f->in_sync &= ~bad;
  return true;
}

/* Compare samples of the legs in sync: one may have been restored from a backup, or be another
 * disk.  Legs whose stamps show that nobody has written them are not compared with each other.  A
 * bad sector is repaired when it is read.
 */
static bool
legs_are_alike (struct dm_mirror *m, struct findings *f, char **error)
{
  const unsigned int source = members_given_first (m, f->in_sync);
  const unsigned long same = f->unchanged & 1UL << source ? f->unchanged : 1UL << source;
  const char *first = members_leg (m, source)->name;
  sector_t at;

  FOR_EACH_LEG (i, f->in_sync & ~same) {
    const struct member *l = members_leg (m, i);
    int r = examine_samples (m, source, i, &l->region, 0, &at);
    unsigned long right = 0;

    if (r > 0 && has_sums (m) && !load_sums (m, f, error))
      return false;
    if (r > 0 && has_sums (m))
      r = find_decisive_sample (m, source, i, &at, &right);
    if (r < 0 && r != -EIO && leave_unreadable (m, f, source, i))
      return legs_are_alike (m, f, error);
    if (r < 0 && r != -EIO)
      return REFUSE (error,
                     "regions '%s' and '%s' cannot be compared: %s; make both reachable, or start "
                     "without one and with degraded=yes",
                     first, l->name, g_strerror (-r));
    if (right != 0) {
      f->outvoted |= (1UL << source | 1UL << i) & ~right;
      f->lost |= f->outvoted;
      f->in_sync &= ~f->outvoted;
      return legs_are_alike (m, f, error);
    }
    if (r > 0 && f->unverified & f->changed) {
      f->lost |= f->unverified;
      return refuse_all (m, f, NULL, error);
    }
    if (r > 0)
      return REFUSE (error,
                     "regions '%s' and '%s' are in sync, says the log, but differ in the block at "
                     "offset %" PRIu64
                     ", for one: one of them is an old copy, or something else in "
                     "its place; start without that one and with degraded=yes, and then use "
                     "'dmioctl add --full', which copies the volume to it",
                     first, l->name, BYTES (at));
  }
  return true;
}

/* After a crash, ask the leg servers which blocks were written last (E7).  That is of no use while
 * the legs are unverified, since they may differ anywhere.
 */
static void
find_recent (struct dm_mirror *m, struct findings *f)
{
  if (dm_log_is_dirty (m->log) && !dm_log_is_unproven (m->log, 0, mirror_sectors (m)))
    f->know_recent = recent_load (m, f->recorded & f->kept_cache & ~f->lost);
}

/* Take legs that have lost their caches out of sync, if others have kept theirs.  Else they would
 * be trusted after the next crash (Q3), and all their dirty chunks would be compared (E9).
 */
static void
prefer_kept_caches (const struct dm_mirror *m, struct findings *f)
{
  if (m->has_majority ? dm_log_is_dirty (m->log) && (f->in_sync & f->kept_cache) != 0 :
                        COUNT (f->in_sync & f->know_recent) >= mirror_quorum (m))
    f->in_sync &= ~f->lost_cache;
}

/* A leg in sync that did not contribute to the recent set may have a write that no other has. */
static void
check_recent (struct dm_mirror *m, const struct findings *f)
{
  if ((f->in_sync & ~f->know_recent) == 0)
    return;
  recent_forget (m);
  if (f->sums_loaded)
    dm_sum_forget_recent (m->sums);
}

/* After a crash, writes of the last server may still land on some legs (S5).  If enough other legs
 * are in sync, the dirty chunks are out of sync on the doubtful legs, and are copied to them when
 * the doubt has ended.  Else all legs in sync are in doubt, and reads and writes of dirty chunks
 * wait until then.  A leg out of sync is in doubt even if nothing is dirty: a chunk that was just
 * being copied to it is not marked as dirty.
 */
static void
choose_doubtful (struct dm_mirror *m, struct findings *f)
{
  FOR_EACH_LEG (i, f->there)
    if (members_leg (m, i)->was_written && members_bdev (m, i)->late > 0) {
      f->late = MAX (f->late, members_bdev (m, i)->late);
      f->in_doubt |= 1UL << i;
    }
  if (!dm_log_is_dirty (m->log))
    f->in_doubt &= ~f->in_sync;
  else if (COUNT (f->in_sync & ~f->in_doubt) >= mirror_quorum (m))
    f->in_sync &= ~f->in_doubt;
  else if ((f->in_sync & f->in_doubt) != 0)
    f->in_doubt |= f->in_sync;
}

/*----------------------------------------------------------------------
 * The result
 */

static const char *
why_out_of_sync (const struct findings *f, unsigned int i)
{
  const unsigned long leg = 1UL << i;

  if (f->distrusted & leg)
    return "it may have been written without the copies of the log that are there";
  if (f->set_back & leg)
    return "it was set back to an older state, as its copy of the log was";
  if (f->outvoted & leg)
    return "a sample of it does not have its checksum";
  if (f->lost & leg)
    return f->changed & leg || f->verdicts[i].why == NULL ? "it changed while it was not served" :
                                                            f->verdicts[i].why;
  if (f->unreadable & leg)
    return "it cannot be read";
  if (f->behind & leg)
    return "it was written last before others were, so it may be an old copy";
  if (f->recorded & f->lost_cache & ~f->in_doubt & leg)
    return "it has lost its cache, and another has not";
  if (f->recorded & leg)
    return "writes from before the crash may still reach it";
  /* Else it has missed writes, or its first resync was interrupted. */
  return f->new &leg ? "it is new" : "it lacks data, says the log";
}

/* A file that has no stamp in the log has never been in sync; other devices never have one. */
static void
start_leg (struct dm_mirror *m, const struct findings *f, unsigned int i)
{
  const unsigned long leg = 1UL << i;
  const bool is_new =
    f->there & ~f->stamped & ~f->recorded & leg && bdev_shows_changes (members_bdev (m, i));
  struct dm_log_leg known;

  dm_log_get_leg (m->log, i, &known);
  if (f->in_sync & leg)
    members_start_leg (m, i, DM_MIRROR_IN_SYNC, NULL, false);
  else if (!(f->there & leg))
    members_start_leg (m, i, DM_MIRROR_MISSING,
                       f->given & leg ? "it cannot be opened" : "it was not given", false);
  else if (known.foreign)
    members_start_leg (m, i, DM_MIRROR_FAILED,
                       "it was written while a copy of the log was missing; 'dmioctl add "
                       "--overwrite' gives that up",
                       false);
  else if (members_get (m, i).by_user)
    members_start_leg (
      m, i, DM_MIRROR_FAILED,
      f->lost & leg ? "failed by the user, and it changed since" : "failed by the user", is_new);
  else
    members_start_leg (m, i, DM_MIRROR_OUT_OF_SYNC, why_out_of_sync (f, i), is_new);
}

/* Record the cache ids of the legs.  The log keeps the old id of a lost cache until the legs are
 * reconciled, in case of another crash.  A leg that left at an orderly stop, or has never been
 * written, has nothing in its cache that its medium lacks.
 */
static void
note_caches (struct dm_mirror *m, const struct findings *f)
{
  const unsigned long crashed = dm_log_is_dirty (m->log) ? f->in_sync : 0;
  const unsigned long sound = f->new | (dm_log_is_dirty (m->log) ? 0 : f->recorded);

  FOR_EACH_LEG (i, f->in_sync & ~(f->lost_cache & crashed))
    dm_log_set_cache (m->log, i, bdev_cache_id (members_bdev (m, i)));
  members_set_caches (m, members_all (m) & ~sound, f->kept_cache & crashed,
                      f->lost_cache & crashed);
}

/* Take over from the last server.  Its clients may have lost writes (Q3), and it may still be
 * reading a leg that does not obey the new term (Q6).
 */
static void
take_over (struct dm_mirror *m, const struct findings *f)
{
  unsigned long unfenced = members_all (m);

  members_inherit_loss (m, dm_log_is_dirty (m->log) && (f->in_sync & ~f->lost_cache) == 0);
  FOR_EACH_LEG (i, f->there & ~f->lost)
    if (members_bdev (m, i)->leg_server != NULL)
      unfenced &= ~(1UL << i);
  if (unfenced == 0)
    dm_log_end_old_lease (m->log);
}

/* All checks have passed: the checksums and the log are written for the first time. */
static bool
start_log (struct dm_mirror *m, struct findings *f, char **error)
{
  if (!load_sums (m, f, error))
    return false;
  if (m->sums != NULL)
    dm_sum_start (m->sums);
  note_caches (m, f);
  take_over (m, f);
  if (f->unverified != 0)
    dm_log_set_unproven (m->log);
  FOR_EACH_LEG (i, f->foreign)
    dm_log_disown (m->log, i);
  dm_log_distrust (m->log, f->distrusted & ~f->there);
  const int r = dm_log_start (m->log, ~f->in_sync, f->lost | (f->distrusted & f->there));
  if (r < 0)
    return REFUSE (error, "the log cannot be written: %s", g_strerror (-r));
  if (m->has_majority && !members_adopt_cached_writes (m, f->in_sync))
    members_inherit_loss (m, true);
  if (dm_sum_is_on (m->sums)) {
    dm_sum_confirm (m->sums);
    fill_make_sum_copies (m);
  }
  return true;
}

bool
assemble_mirror (struct dm_mirror *m, unsigned int num_legs, const struct dm_mirror_leg *legs,
                 char **error)
{
  struct findings *f = &(struct findings){ 0 };

  for (unsigned int i = 0; i < num_legs; i++)
    if (!take_given (m, &legs[i], f, error))
      return false;
  if (!check_legs (m, f, error))
    return false;
  find_recent (m, f);
  if (!choose_legs (m, f, error) || !legs_are_alike (m, f, error))
    return false;
  choose_behind (m, f);
  m->current_at_start = f->in_sync | f->outvoted | f->unreadable;
  prefer_kept_caches (m, f);
  choose_doubtful (m, f);
  check_recent (m, f);
  if (!start_log (m, f, error))
    return false;
  FOR_EACH_LEG (i, members_all (m))
    start_leg (m, f, i);
  members_start (m, f->in_doubt, f->late);
  FOR_EACH_LEG (i, f->unverified & f->in_sync)
    members_notify (
      m, i, NOTICE_LEG_CHANGED,
      " is unverified (%s), as all regions in sync are: each chunk is compared before "
      "it is read%s",
      f->changed & 1UL << i ? "it changed while it was not served" : f->verdicts[i].why,
      dm_sum_is_on (m->sums) ?
        "; the checksums decide: blocks that were edited on all of them cannot be read "
        "until 'dmioctl scrub start --repair-from LEG' takes them" :
        "");
  if (!dm_log_is_dirty (m->log) || f->unverified & f->changed)
    checkpoint_stamp (m);
  return true;
}
