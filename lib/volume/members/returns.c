/* dmio
 * Copyright the dmio authors
 * SPDX-License-Identifier: BSD-3-Clause
 */

/* Reading disk labels wakes sleeping disks.  So they are read when a member has left, and after
 * that only for a while after the kernel has announced a change of its devices.
 */

#include <config.h>

#include "assemble/judge.h"
#include "base/clock.h"
#include "block-device/file/timeout/timeout.h"
#include "volume/machines/retire.h"
#include "volume/members/returns.h"
#include "volume/registry.h"
#include "volume/volume-private.h"

#define ROUND_NSEC NSEC_PER_SEC
#define DISKS_NSEC (2 * NSEC_PER_SEC)
#define AGES_NSEC (60 * NSEC_PER_SEC)
#define LABELS_NSEC (86400 * NSEC_PER_SEC)

#define ANNOUNCEMENTS "/sys/kernel/uevent_seqnum"
/* A disk that has just appeared may not answer yet.  After so many searches, each waits twice as
 * long. */
#define QUICK_SEARCHES 3
#define MOST_DOUBLINGS 11

struct returns {
  struct volume *v;
  returns_change *remove_replaced, *take_back;
  struct job *reopen, *remove, *disks, *ages;
  uint64_t ages_delay; /* it doubles up to AGES_NSEC, since a disk may stay unreadable */
  uint64_t remove_at;  /* back-off: a failed removal may change the log, which wakes the job */

  /* What the job for disks saw when it last read the disk labels. */
  unsigned long away, in_sync;
  bool copies_away;
  char *announcements;
  unsigned int searches;
  uint64_t search_at, verify_at;
  GHashTable *reported;
};

static bool
has_open_disk (const struct volume *v)
{
  g_autoptr (GPtrArray) disks = devices_hold_disks (v->devices);

  return disks->len > 0;
}

static uint64_t
reopen_job (void *context)
{
  const struct returns *r = context;
  struct volume *v = r->v;
  const bool had_disk = has_open_disk (v), lacks_legs = legs_reopen (v->legs);

  if (dm_log_voters (v->log) != 0)
    log_files_remove_retired (v->files);

  const unsigned int unopened = log_files_unopened (v->files, v->mirror, true);
  unsigned int all;

  if (!had_disk && has_open_disk (v))
    job_schedule (r->disks, JOB_NOW);
  dm_log_copies (v->log, &all);
  return lacks_legs || unopened > 0 ||
             (dm_log_voters (v->log) != 0 && all > dm_log_voters (v->log)) ?
           clock_now () + ROUND_NSEC :
           JOB_NEVER;
}

static void
take_back_if_cleared (const struct returns *r, unsigned int slot)
{
  struct volume *v = r->v;
  const char *id = dm_mirror_leg_id (v->mirror, slot);
  AUTO_SPEC *spec = legs_find_spec (v->legs, id);
  g_autofree char *why = NULL;

  if (spec == NULL || timeout_path_hangs (spec->absolute, NULL))
    return;
  /* The user may have failed the leg while it was read. */
  if (legs_is_unclaimed (v->legs, id, &why) && legs_awaited (v->legs) & 1UL << slot &&
      r->take_back (v, slot, &why))
    owner_message (&v->owner,
                   "region '%s': its copy of the log shows that it has no newer data, so it is "
                   "taken back",
                   spec->text);
  else if (why != NULL)
    owner_debug (&v->owner, "%s", why);
}

/* A leg of unknown age stays out until its own log copy can be read (L8). */
static uint64_t
ages_job (void *context)
{
  struct returns *r = context;
  const unsigned long awaited = legs_awaited (r->v->legs);

  for (unsigned int slot = 0; slot < DM_IO_MAX_REGIONS; slot++)
    if (awaited & 1UL << slot)
      take_back_if_cleared (r, slot);
  r->ages_delay = CLAMP (2 * r->ages_delay, ROUND_NSEC, AGES_NSEC);
  return awaited != 0 ? clock_now () + r->ages_delay : JOB_NEVER;
}

static bool
has_successor (struct dm_log *log)
{
  struct dm_log_leg leg;

  for (unsigned int slot = 0; dm_log_next_leg (log, &slot, &leg); slot++)
    if (leg.replaces >= 0)
      return true;
  return false;
}

static uint64_t
remove_job (void *context)
{
  struct returns *r = context;
  struct volume *v = r->v;
  const unsigned long replaced = dm_mirror_replaced (v->mirror);

  if (clock_now () < r->remove_at)
    return r->remove_at;
  if (replaced != 0)
    r->remove_at = clock_now () + ROUND_NSEC;
  for (unsigned int slot = 0; slot < DM_IO_MAX_REGIONS; slot++) {
    g_autofree char *why = NULL;

    if (replaced & 1UL << slot)
      dm_mirror_note_not_replaced (v->mirror, slot,
                                   r->remove_replaced (v, slot, &why) ? NULL : why);
  }

  const bool owes_vote = retire_return_votes (v);

  if (owes_vote)
    r->remove_at = clock_now () + ROUND_NSEC;
  return replaced != 0 || owes_vote || has_successor (v->log) ? clock_now () + ROUND_NSEC :
                                                                JOB_NEVER;
}

/*----------------------------------------------------------------------
 * Disks
 */

static bool
is_pulled (const struct returns *r, const char *id)
{
  AUTO_HELD *d = devices_hold_id (r->v->devices, DEVICE_LEG, id);

  return d != NULL && bdev_is_pulled (d->region.bdev);
}

/* True if the disk that is SEEN is not on the hardware of the leg in SLOT.  The log may have been
 * unable to record that.
 */
static bool
is_clone_of (const struct returns *r, const struct membership *log, unsigned int slot,
             const struct inspection *seen)
{
  const struct admitted disk = devices_admitted_leg (r->v->devices, log->log.legs[slot].names.id);

  return disk.identity.kind == IDENTITY_LABEL ?
           identity_differs (&disk.hardware, &seen->medium->hardware) :
           judge_is_clone (log->log.record, seen);
}

/* The slots of the legs whose disks are absent, including a last leg that has stayed in sync.  A
 * leg that the user has failed counts only if no copy of the log can be written.
 */
static unsigned long
find_away (const struct returns *r)
{
  const struct dm_mirror_slots slots = dm_mirror_get_slots (r->v->mirror);
  struct dm_log_leg leg;
  unsigned long away = 0;

  for (unsigned int slot = 0; dm_log_next_leg (r->v->log, &slot, &leg); slot++) {
    const enum identity_kind kind = identity_parse (leg.identity).kind;

    if ((kind == IDENTITY_LABEL && !(slots.used & 1UL << slot)) ||
        (kind != IDENTITY_FILE && kind != IDENTITY_EXPORT && is_pulled (r, leg.id)))
      away |= 1UL << slot;
  }
  return dm_log_copies (r->v->log, &(unsigned int){ 0 }) > 0 ? away & ~slots.by_user : away;
}

/* Is OWN the log copy of another leg with the same identity as the leg in SLOT?  Such duplicate ids
 * come from cloning (L1).
 */
static bool
is_of_duplicate (const struct membership *log, unsigned int slot, const struct membership *own)
{
  return own != NULL && own->log.leg >= 0 && own->log.leg != (int)slot &&
         membership_slots_of (log, &log->legs[slot].identity) & 1UL << own->log.leg;
}

/* The region on DISK that the leg in SLOT would be, to be released; or NULL. */
static struct spec *
region_on (struct inspections *all, const struct membership *log, unsigned int slot,
           const struct spec *disk)
{
  const struct membership_leg *leg = &log->legs[slot];
  const char *options = log->log.legs[slot].names.options;
  struct spec *region = leg->identity.kind == IDENTITY_LABEL ?
                          inspection_expand (inspect (all, disk), disk) :
                        leg->place != NULL ? spec_moved_to (leg->place, disk->absolute) :
                                             NULL;

  if (region != NULL && identity_is_same (&leg->identity, &inspect (all, region)->identity))
    spec_inherit (&region, options, true);
  else
    g_clear_pointer (&region, spec_unref);
  return region;
}

static void
report_once (struct returns *r, unsigned int number, const struct spec *disk, char *why)
{
  if (g_hash_table_add (r->reported, why))
    notice (&r->v->owner.notices, NOTICE_LEG_STUCK, (int)number, disk->text, "%s", why);
}

/* A disk that another program has written can only come back by a copy from another leg. */
static bool
is_unverifiable (const struct returns *r, const struct inspection *seen)
{
  return seen->medium->is_suspect &&
         (dm_mirror_get_slots (r->v->mirror).in_sync & ~find_away (r)) == 0;
}

/* The only disk that is the leg in SLOT, to be released; or NULL.  An old image or a clone of it is
 * left to the user (L8).
 */
static struct spec *
find_disk (struct returns *r, struct inspections *all, const struct membership *log,
           unsigned int slot, bool reports)
{
  const GPtrArray *disks = inspect_disks (all);
  AUTO_SPEC *found = NULL;
  g_autofree char *left = NULL;

  for (guint i = 0; i < disks->len; i++) {
    AUTO_SPEC *region = region_on (all, log, slot, disks->pdata[i]);
    const struct inspection *seen = inspect (all, region);
    const struct membership *own = inspect (all, seen->own_log)->log;
    const bool is_clone = is_clone_of (r, log, slot, seen);

    if (region == NULL || is_of_duplicate (log, slot, own))
      continue;
    if (log->log.legs[slot].state == DM_LOG_IN_SYNC && judge_was_served_since (log, own))
      report_once (
        r, log->log.legs[slot].number, region,
        g_strdup_printf ("%s has been served on host %s since it was pulled, and is left "
                         "as it is; stop this server, and "
                         "start it again",
                         seen->medium->path, term_host (&own->log.term)));
    else if (is_unverifiable (r, seen))
      report_once (
        r, log->log.legs[slot].number, region,
        g_strdup_printf ("%s has been written by another program, and no leg is there to "
                         "compare it with; bring back another, or stop this server and "
                         "start it again",
                         seen->medium->path));
    else if (!is_clone && judge_disk (log, seen, own) == DISK_IS_LEG) {
      if (found != NULL)
        return NULL;
      found = g_steal_pointer (&region);
    }
    else if (reports) {
      g_free (left);
      left = judge_why_left (log, (int)slot, seen, own, is_clone);
      if (!inspections_meet (inspect (all, log->legs[slot].place), seen))
        report_once (r, log->log.legs[slot].number, region, g_strdup (left));
    }
  }
  if (found == NULL && left != NULL)
    dm_mirror_note_left (r->v->mirror, slot, left, false);
  return g_steal_pointer (&found);
}

/* A name that still leads to the disk is kept, such as a link in /dev/disk/by-id. */
static void
follow (const struct returns *r, struct inspections *all, const struct membership *log,
        unsigned int slot, struct spec *region, bool is_command)
{
  struct volume *v = r->v;
  AUTO_SPEC *old = legs_find_spec (v->legs, log->log.legs[slot].names.id);
  struct spec *spec = old != NULL && log->legs[slot].place != NULL &&
                          inspections_meet (inspect (all, old), inspect (all, region)) ?
                        old :
                        region;

  if (legs_follow_disk (v->legs, slot, spec, inspect (all, spec), is_command, log_files_follow_leg,
                        v->files) &&
      !is_command) {
    log_files_reopen_own (v->files, dm_mirror_leg_id (v->mirror, slot), false);
    dm_mirror_rouse (v->mirror);
    job_schedule (r->reopen, JOB_NOW);
  }
  registry_update (v->registry);
}

static void
search (struct returns *r, unsigned long away)
{
  g_autoptr (Inspections) all = inspections_new ();

  for (unsigned int slot = 0; slot < DM_IO_MAX_REGIONS; slot++) {
    g_autoptr (Membership) log = away & 1UL << slot ? membership_of_log (r->v->log) : NULL;
    AUTO_SPEC *region = log != NULL ? find_disk (r, all, log, slot, true) : NULL;

    if (region != NULL)
      follow (r, all, log, slot, region, false);
  }
  if (r->copies_away && !log_files_follow_disks (r->v->files, all))
    registry_update (r->v->registry);
}

bool
returns_find_last (struct returns *r, const struct spec *disk)
{
  devices_release_pulled (r->v->devices);

  g_autoptr (Inspections) all = inspections_new ();
  g_autoptr (Membership) log = membership_of_log (r->v->log);
  const unsigned long last = find_away (r) & dm_mirror_get_slots (r->v->mirror).in_sync;

  FOR_EACH_SLOT (i, log) {
    AUTO_SPEC *region = last & 1UL << i ? region_on (all, log, i, disk) : NULL;
    const struct inspection *seen = inspect (all, region);
    const struct membership *own = inspect (all, seen->own_log)->log;

    if (region != NULL && judge_disk (log, seen, own) == DISK_IS_LEG &&
        !is_unverifiable (r, seen) && !judge_was_served_since (log, own)) {
      follow (r, all, log, i, region, false);
      return !is_pulled (r, dm_mirror_leg_id (r->v->mirror, i));
    }
  }
  return false;
}

void
returns_find (struct returns *r, int slot, const struct spec *spec)
{
  g_autoptr (Inspections) all = inspections_new ();
  g_autoptr (Membership) log = membership_of_log (r->v->log);
  const unsigned long used = dm_mirror_get_slots (r->v->mirror).used;

  devices_release_pulled (r->v->devices);
  FOR_EACH_SLOT (i, log) {
    if (log->legs[i].identity.kind != IDENTITY_LABEL || used & 1UL << i ||
        (slot >= 0 && (int)i != slot))
      continue;

    AUTO_SPEC *region =
      spec != NULL ? region_on (all, log, i, spec) : find_disk (r, all, log, i, false);

    if (region != NULL &&
        !is_of_duplicate (log, i, inspect (all, inspect (all, region)->own_log)->log)) {
      follow (r, all, log, i, region, true);
      return;
    }
  }
}

static bool
is_time_to_search (struct returns *r, unsigned long away, bool copies_away)
{
  g_autofree char *announcements = NULL;

  if (away != 0 || copies_away)
    g_file_get_contents (ANNOUNCEMENTS, &announcements, NULL, NULL);
  if ((away & ~r->away) != 0 || (copies_away && !r->copies_away) ||
      g_strcmp0 (announcements, r->announcements) != 0)
    r->search_at = r->searches = 0;
  r->away = away;
  r->copies_away = copies_away;
  g_free (r->announcements);
  r->announcements = g_steal_pointer (&announcements);
  if ((away == 0 && !copies_away) || clock_now () < r->search_at)
    return false;

  /* Where the kernel announces nothing, as in some containers, only searches find a disk. */
  const unsigned int doublings = r->searches - MIN (r->searches, QUICK_SEARCHES);

  r->search_at =
    clock_now () + (DISKS_NSEC << MIN (doublings, r->announcements != NULL ? MOST_DOUBLINGS : 1));
  r->searches++;
  return true;
}

static void
retry_own_logs (const struct volume *v, unsigned long slots)
{
  struct dm_log_leg leg;

  for (unsigned int slot = 0; dm_log_next_leg (v->log, &slot, &leg); slot++)
    if (slots & 1UL << slot)
      log_files_reopen_own (v->files, leg.id, true);
}

/* Disk labels are verified at the start, when a disk is back, and once a day. */
static uint64_t
disks_job (void *context)
{
  struct returns *r = context;
  struct volume *v = r->v;
  const unsigned long in_sync = dm_mirror_get_slots (v->mirror).in_sync;

  if (devices_release_pulled (v->devices))
    dm_mirror_rouse (v->mirror);
  if (is_time_to_search (r, find_away (r), log_files_follow_disks (v->files, NULL)))
    search (r, r->away);
  retry_own_logs (v, in_sync & ~r->away);
  if ((in_sync & ~r->in_sync) != 0 || clock_now () >= r->verify_at) {
    const bool have_answered = labels_verify (v->labels, false);

    r->verify_at = clock_now () + (have_answered ? LABELS_NSEC : 0);
  }
  if (r->away == 0)
    g_hash_table_remove_all (r->reported);
  r->in_sync = in_sync;
  return clock_now () + DISKS_NSEC;
}

/*----------------------------------------------------------------------
 * The jobs
 */

struct returns *
returns_new (struct volume *v, returns_change *remove_replaced, returns_change *take_back)
{
  struct returns *r = g_new0 (struct returns, 1);

  r->v = v;
  r->remove_replaced = remove_replaced;
  r->take_back = take_back;
  r->reported = g_hash_table_new_full (g_str_hash, g_str_equal, g_free, NULL);
  r->reopen = job_new (v->scheduler, reopen_job, r);
  r->remove = job_new (v->scheduler, remove_job, r);
  r->disks = job_new (v->scheduler, disks_job, r);
  r->ages = job_new (v->scheduler, ages_job, r);
  if (legs_awaited (v->legs) != 0)
    job_schedule (r->ages, clock_now () + ROUND_NSEC);
  returns_review (r);
  return r;
}

void
returns_wake (struct returns *r)
{
  job_schedule (r->reopen, clock_now () + ROUND_NSEC / 4);
  job_schedule (r->remove, JOB_NOW);
}

void
returns_review (struct returns *r)
{
  if (has_open_disk (r->v) || find_away (r) != 0 || log_files_follow_disks (r->v->files, NULL))
    job_schedule (r->disks, JOB_NOW);
  returns_wake (r);
}

void
returns_stop (struct returns *r)
{
  if (r == NULL)
    return;
  job_stop (r->ages);
  job_stop (r->reopen);
  job_stop (r->disks);
  job_stop (r->remove);

  /* A disk that has just been resynchronised must not stay marked as suspect. */
  const unsigned long in_sync = dm_mirror_get_slots (r->v->mirror).in_sync;

  if (r->verify_at != 0 && (in_sync & ~r->in_sync) != 0)
    labels_verify (r->v->labels, false);
  r->in_sync = in_sync;
}

void
returns_free (struct returns *r)
{
  job_free (r->ages);
  job_free (r->disks);
  job_free (r->reopen);
  job_free (r->remove);
  g_hash_table_destroy (r->reported);
  g_free (r->announcements);
  g_free (r);
}
