/* dmio
 * Copyright the dmio authors
 * SPDX-License-Identifier: BSD-3-Clause
 */

/* The start of a mirror with a log: the legs that are given are compared with those that the log
 * has recorded (S2).  Nothing is written before all checks have passed.
 *
 * A leg can be read if it is in sync according to the log, is there, and has not been changed
 * since (S4).  At least one such leg is needed.  If another leg in sync is missing, it may be the
 * only one that got the last writes, so the user has to agree to a start without it
 * (degraded=yes).
 *
 * The same holds if a copy of the log that was in use is missing: a leg that is out of sync
 * according to the other copies may have been written alone meanwhile, and only the missing copy
 * shows that.  There is one exception: if all legs, in whatever state, are files whose stamps
 * show that nobody has written them since.
 *
 * Neither needs the user's word if a majority of the copies vouches for the log (T4).
 *
 * There are no other threads yet, so no lock is taken.
 */

#include <config.h>

#include <errno.h>
#include <inttypes.h>

#include <glib.h>

#include "dm-mirror/mirror.h"

/* What is found out about the legs.  All but late, other_history and stamps are sets of legs. */
struct findings {
  unsigned long given;          /* named by the caller */
  unsigned long new;            /* never in sync, says the caller */
  unsigned long there;          /* open */
  unsigned long in_sync;        /* according to the log */
  unsigned long lost;           /* changed while they were not served (S4), or perhaps */
  unsigned long set_back;       /* of these: the leg's copy of the log is older than it can be */
  unsigned long unchanged;      /* stamps show that nobody has written them */
  unsigned long stamped;        /* with a stamp in the log */
  unsigned long distrusted;     /* perhaps written without the copies of the log that are there */
  bool other_history;           /* the source may have been, too */
  unsigned long in_doubt;       /* writes of the last server may still land there (S5) */
  uint64_t late;                /* how long after the start they may, nsec */
  unsigned long behind;         /* last written earlier than other legs */
  struct bdev_stamp *stamps;    /* of each leg that is there, now */
};

/* After a crash the mtimes of legs differ as much as writes in flight did, and after a power cut
 * also by what file systems had not yet written.  A leg that is older than the newest by more
 * than this has missed writes.
 */
#define BEHIND_NSEC (60 * NSEC_PER_SEC)

/* The names of the legs in a set. */
static char *
names_of (const struct dm_mirror *m, unsigned long legs)
{
  GString *names = g_string_new (NULL);

  FOR_EACH_LEG (i, legs)
    g_string_append_printf (names, "%s%s", names->len > 0 ? ", " : "",
                            m->legs[i].name);
  return g_string_free (names, FALSE);
}

/*----------------------------------------------------------------------
 * Looking at the legs, and choosing those in sync
 */

static void
take_known (struct dm_mirror *m, struct findings *f)
{
  struct dm_log_leg known;
  unsigned int i;

  m->num_legs = dm_log_num_legs (m->log);
  for (i = 0; i < m->num_legs; i++) {
    dm_log_get_leg (m->log, i, &known);
    m->legs[i].state = DM_MIRROR_REMOVED;
    if (known.state == DM_LOG_VACANT)
      continue;
    m->existing |= 1UL << i;
    m->legs[i].number = known.number;
    m->legs[i].replaces = known.replaces;
    m->legs[i].label = g_strdup (known.name);
    m->legs[i].id = g_strdup (known.id);
    m->legs[i].name = g_strdup (known.id);
    m->legs[i].by_user = known.state == DM_LOG_FAILED;
    m->legs[i].was_written = known.until != 0;
    m->legs[i].delay = MIRROR_FIRST_DELAY;
    if (known.state == DM_LOG_IN_SYNC)
      f->in_sync |= 1UL << i;
  }
}

static bool
take_given (struct dm_mirror *m, const struct dm_mirror_leg *leg,
            struct findings *f, char **error)
{
  int i = dm_mirror_find_leg (m, mirror_id_of (leg));
  g_autofree char *all = NULL;

  if (i < 0) {
    all = names_of (m, mirror_all_legs (m));
    mirror_refuse (error, "region '%s' %sis not a leg of this mirror, whose legs are "
          "%s; %s", leg->name,
          leg->region.bdev == NULL ? "cannot be opened, and " : "", all,
          leg->region.bdev == NULL ? "correct its name, or leave it out" :
          "to add it or to replace one, start without it and use 'dmioctl "
          "add', which copies the volume to it");
    return false;
  }
  if (f->given & 1UL << i) {
    mirror_refuse (error, "region '%s' is given twice", leg->name);
    return false;
  }
  f->given |= 1UL << i;
  g_free (m->legs[i].name);
  m->legs[i].name = g_strdup (leg->name);
  m->legs[i].region = leg->region;
  mirror_give (m, i);
  if (leg->region.bdev != NULL)
    f->there |= 1UL << i;
  if (leg->is_new)
    f->new |= 1UL << i;
  if (leg->write_mostly)
    m->write_mostly |= 1UL << i;
  return true;
}

/* If a leg that is there cannot be used the start fails, so that the user sees it before anything
 * is recorded.
 */
static bool
check_legs (struct dm_mirror *m, struct findings *f, char **error)
{
  enum mirror_change change;
  struct dm_log_leg known;

  FOR_EACH_LEG (i, f->there) {
    dm_log_get_leg (m->log, i, &known);
    if (known.stamp.valid)
      f->stamped |= 1UL << i;
    else                        /* other devices never have a stamp */
      m->legs[i].is_new = known.state != DM_LOG_IN_SYNC &&
        bdev_shows_changes (m->legs[i].region.bdev);
    if (!mirror_check_leg (m, i, m->legs[i].name, &m->legs[i].region, &change,
                           &f->stamps[i], error))
      return false;
    if (dm_log_is_set_back (m->log, i, m->legs[i].region.bdev))
      f->set_back |= 1UL << i;
    if (change == MIRROR_CHANGED || f->set_back & 1UL << i)
      f->lost |= 1UL << i;
    else if (change == MIRROR_UNCHANGED)
      f->unchanged |= 1UL << i;
  }
  return true;
}

/* The user has agreed to a start without some copy of the log, which may have recorded later
 * writes.  That only chooses the source.  All other legs are distrusted, since they may have been
 * written without the source, unless their stamps show that nobody has written them.
 */
static void
trust_one (struct dm_mirror *m, struct findings *f)
{
  unsigned long source = 1UL << mirror_given_first (m, m->in_sync);

  f->distrusted = mirror_all_legs (m) & ~source;
  f->other_history = !(f->unchanged & source);
  if (f->stamped & source)
    f->distrusted &= ~f->unchanged;
  else                          /* nothing shows whether the source has changed */
    f->lost |= f->distrusted;
  m->in_sync = source | (m->in_sync & ~f->distrusted);
}

/* All legs in sync were changed.  COPIES: those of the log that are missing, or NULL. */
static void
refuse_changed (struct dm_mirror *m, unsigned long changed, const char *copies,
                char **error)
{
  g_autofree char *names = names_of (m, changed);

  if (copies == NULL)
    mirror_refuse (error, "%s: changed while the mirror was not served, and no other region is in "
                   "sync; if the contents are what you want, " DM_LOG_SET_ASIDE " and "
                   "start with init=sync and the right region first", names);
  else
    mirror_refuse (error, "%s: changed while the mirror was not served, and no other region is in "
                   "sync, says the log; but a copy of the log that was in use is missing: bring "
                   "back %s, or, if the contents are what you want, " DM_LOG_SET_ASIDE
                   " and start with init=sync and the right region first", names, copies);
}

/* Decide which legs are in sync. */
static bool
choose_legs (struct dm_mirror *m, struct findings *f, char **error)
{
  unsigned long usable = f->in_sync & f->there & ~f->lost;
  unsigned long absent = f->in_sync & ~f->there;
  g_autofree char *names = NULL, *away = NULL;
  g_autofree char *copies = dm_log_missing_copies (m->log);

  if (usable == 0 && f->in_sync & f->lost) {
    refuse_changed (m, f->in_sync & f->lost, copies, error);
    return false;
  }
  if (usable == 0) {
    names = names_of (m, f->in_sync);
    away = names_of (m, f->there);
    mirror_refuse (error, "no region that is in sync is there: in sync is %s, but these are there: "
                   "%s; name one that is in sync", names, *away != '\0' ? away : "none");
    return false;
  }
  if (absent != 0 && !m->options.degraded && !dm_log_is_vouched (m->log)) {
    names = names_of (m, absent);
    mirror_refuse (error, "%s: in sync, according to the log, but missing; bring it back, or "
                   "say degraded=yes to start without it (it is recovered when it is back)", names);
    return false;
  }
  m->in_sync = usable;
  if (copies == NULL || (mirror_all_legs (m) & ~f->unchanged) == 0)
    return true;
  if (!m->options.degraded) {
    mirror_refuse (error, "a copy of the log that was in use is missing or not valid: %s; it may "
                   "have recorded writes that the other copies have not; bring it back, or say "
                   "degraded=yes to rely on the others (it is written again)", copies);
    return false;
  }
  trust_one (m, f);
  return true;
}

/* Compare samples of the legs that are in sync according to the log: one may have been restored
 * from a backup, or be another disk in its place.  Legs whose stamps show that nobody has written
 * them are not compared with each other.
 */
static bool
legs_are_alike (struct dm_mirror *m, const struct findings *f, char **error)
{
  unsigned int source = mirror_given_first (m, m->in_sync);
  unsigned long others = m->in_sync & ~(1UL << source);
  sector_t at;
  int r;

  if (f->unchanged & 1UL << source)
    others &= ~f->unchanged;
  FOR_EACH_LEG (i, others) {
    r = mirror_compare (m, source, i, &m->legs[i].region, &at);
    if (r == -EIO)
      r = 0;                    /* a bad sector is repaired when it is read */
    if (r < 0)
      mirror_refuse (error, "regions '%s' and '%s' cannot be compared: %s; make both "
            "reachable, or start without one and with degraded=yes",
            m->legs[source].name, m->legs[i].name, g_strerror (-r));
    else if (r > 0)
      mirror_refuse (error, "regions '%s' and '%s' are in sync, says the log, but "
            "differ in the block at offset %" PRIu64 ", for one: one of them "
            "is an old copy, or something else in its place; start without "
            "that one and with degraded=yes, and then use 'dmioctl add "
            "--full', which copies the volume to it", m->legs[source].name,
            m->legs[i].name, at * DM_IO_SECTOR_SIZE);
    if (r != 0)
      return false;
  }
  return true;
}

/* After a crash, find the legs in sync that were last written earlier than others.  Such a file
 * may have been restored, with its times, to its state when the mirror was quiet last; or the
 * last writes have reached only other legs.  Either way the leg is no source, and the dirty
 * chunks are copied to it.
 */
static void
choose_behind (struct dm_mirror *m, struct findings *f)
{
  unsigned long stamped = 0, written = 0;
  uint64_t newest = 0;
  struct dm_log_leg known;

  if (!dm_log_is_dirty (m->log))
    return;
  FOR_EACH_LEG (i, m->in_sync & f->stamped) {
    dm_log_get_leg (m->log, i, &known);
    if (!f->stamps[i].valid)
      continue;
    stamped |= 1UL << i;
    if (f->stamps[i].mtime == known.stamp.mtime)
      continue;
    written |= 1UL << i;
    newest = MAX (newest, f->stamps[i].mtime);
  }
  FOR_EACH_LEG (i, stamped)
    if (f->stamps[i].mtime + (written & 1UL << i ? BEHIND_NSEC : 0) < newest)
      f->behind |= 1UL << i;
  /* Those without times may have the last writes. */
  if ((m->in_sync & ~stamped) != 0)
    f->behind |= stamped & ~written;
  m->in_sync &= ~f->behind;
}

/* After a crash, writes of the last server may still land on some legs (S5).  If enough other
 * legs are in sync, the dirty chunks are out of sync on the doubtful legs, and are copied to them
 * when the doubt has ended.  Else all legs in sync are in doubt, and reads and writes of dirty
 * chunks wait until then.  A leg out of sync is in doubt even if nothing is dirty: a chunk that
 * was just being copied to it is not marked as dirty.
 */
static void
choose_doubtful (struct dm_mirror *m, struct findings *f)
{
  unsigned long others;

  FOR_EACH_LEG (i, f->there)
    if (mirror_may_be_late (m, i, m->legs[i].region.bdev)) {
      f->late = MAX (f->late, m->legs[i].region.bdev->late);
      f->in_doubt |= 1UL << i;
    }
  if (!dm_log_is_dirty (m->log)) {
    f->in_doubt &= ~m->in_sync;
    return;
  }
  others = m->in_sync & ~f->in_doubt;
  if (COUNT (others) >= m->quorum)
    m->in_sync = others;
  else if ((m->in_sync & f->in_doubt) != 0)
    f->in_doubt |= m->in_sync;
}

static const char *
why_out_of_sync (const struct findings *f, unsigned int leg)
{
  if (f->distrusted & 1UL << leg)
    return "it may have been written without the copies of the log that are "
      "there";
  if (f->set_back & 1UL << leg)
    return "it was set back to an older state, as its copy of the log was";
  if (f->lost & 1UL << leg)
    return "it changed while it was not served";
  if (f->behind & 1UL << leg)
    return "it was written last before others were, so it may be an old copy";
  if (f->in_sync & 1UL << leg)
    return "writes from before the crash may still reach it";
  /* Else it has missed writes, or its first resync was interrupted. */
  return f->new & 1UL << leg ? "it is new" : "it lacks data, says the log";
}

static const char *
why_missing (const struct findings *f, unsigned int leg)
{
  return f->given & 1UL << leg ? "it cannot be opened" : "it was not given";
}

static void
set_states (struct dm_mirror *m, const struct findings *f)
{
  FOR_EACH_LEG (i, mirror_all_legs (m)) {
    struct leg *l = &m->legs[i];

    if (m->in_sync & 1UL << i)
      l->state = DM_MIRROR_IN_SYNC;
    else if (!(f->there & 1UL << i))
      mirror_set_state (m, i, DM_MIRROR_MISSING, why_missing (f, i));
    else if (l->by_user)
      mirror_set_state (m, i, DM_MIRROR_FAILED, f->lost & 1UL << i ?
                        "failed by the user, and it changed since" :
                        "failed by the user");
    else
      mirror_set_state (m, i, DM_MIRROR_OUT_OF_SYNC, why_out_of_sync (f, i));
  }
}

static void
report_legs (struct dm_mirror *m)
{
  FOR_EACH_LEG (i, mirror_all_legs (m))
    if (m->legs[i].state != DM_MIRROR_IN_SYNC)
      mirror_report (m, i, m->legs[i].state == DM_MIRROR_OUT_OF_SYNC ?
                     NOTICE_LEG_OUT_OF_SYNC : NOTICE_LEG_FAILED, "is %s (%s)",
                     dm_mirror_state_name (m->legs[i].state),
                     m->legs[i].reason);
}

/* All checks have passed: the checksums and the log are written for the first time. */
static bool
start_log (struct dm_mirror *m, const struct findings *f, char **error)
{
  int r;

  if (m->sums != NULL && dm_sum_start (m->sums, m->options.integrity, !f->other_history) < 0) {
    mirror_refuse (error, "not enough memory for the checksums; say integrity-cache= with less");
    return false;
  }
  dm_log_distrust (m->log, f->distrusted & ~f->there);
  r = dm_log_start (m->log, ~m->in_sync, f->lost | (f->distrusted & f->there));
  if (r < 0)
    mirror_refuse (error, "the log cannot be written: %s", g_strerror (-r));
  else if (dm_sum_is_on (m->sums)) {
    dm_sum_confirm (m->sums);
    mirror_make_sum_copies (m);
  }
  return r == 0;
}

bool
mirror_assemble (struct dm_mirror *m, unsigned int num_legs,
                 const struct dm_mirror_leg *legs, char **error)
{
  g_autofree struct bdev_stamp *stamps =
    g_new0 (struct bdev_stamp, DM_IO_MAX_REGIONS);
  struct findings f = { .stamps = stamps };
  uint64_t now = clock_date ();
  unsigned int i;

  m->started = clock_now ();
  m->sectors = dm_log_volume (m->log);
  take_known (m, &f);
  for (i = 0; i < num_legs; i++)
    if (!take_given (m, &legs[i], &f, error))
      return false;
  if (!check_legs (m, &f, error) || !choose_legs (m, &f, error) ||
      !legs_are_alike (m, &f, error))
    return false;
  choose_behind (m, &f);
  choose_doubtful (m, &f);
  if (!start_log (m, &f, error))
    return false;
  set_states (m, &f);
  FOR_EACH_LEG (leg, mirror_used (m))
    mirror_need_size (m, leg);
  mirror_begin_doubt (m, f.in_doubt, m->started + f.late);
  for (i = 0; i < m->num_legs; i++)
    m->legs[i].left = now;      /* check_legs has looked at the leg after that */
  if (!dm_log_is_dirty (m->log))
    mirror_stamp (m);
  m->unreconciled = dm_log_next_unreconciled (m->log, 0, mirror_chunks (m)) <
    mirror_chunks (m);
  report_legs (m);
  return true;
}
