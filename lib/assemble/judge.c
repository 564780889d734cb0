/* dmio
 * Copyright the dmio authors
 * SPDX-License-Identifier: BSD-3-Clause
 */

#include <config.h>

#include <inttypes.h>
#include <string.h>

#include "assemble/judge.h"
#include "dm-io/samples.h"
#include "dm-log/record.h"

struct facts {
  const struct membership *log;
  struct inspections *all;
  const struct candidate *c;
  const struct inspection *seen, *own_seen; /* the region; its own log copy, if any */
  const struct membership *own;             /* that copy, if it is valid */
  bool needs_own_log;                       /* the region is meant to have such a copy */

  /* Of the leg; all zero for a new one. */
  struct log_leg_description known;
  struct membership_leg leg;
};

static bool
is_file (const struct facts *f)
{
  return inspection_is (f->seen, LOCATION_FILE);
}

static bool
is_ours (const struct membership *log, const struct membership *own)
{
  return own != NULL && strcmp (own->log.uuid, log->log.uuid) == 0;
}

static unsigned long
legs_with_identity (const struct facts *f)
{
  return membership_slots_of (f->log, &f->seen->identity);
}

/* An export without a replica label differs from a recorded one that had such a label. */
static bool
has_other_identity (const struct facts *f)
{
  return identity_differs (&f->leg.identity, &f->seen->identity) ||
         (f->seen->export.is_connected && identity_is_replica (&f->leg.identity) &&
          !identity_is_replica (&f->seen->identity));
}

/* Does the region's own log copy know it as a leg, while our log does not? */
static bool
is_known_only_there (const struct facts *f)
{
  return f->own != NULL && membership_slots_of (f->own, &f->seen->identity) != 0 &&
         legs_with_identity (f) == 0;
}

/* A renamed file may have left its sidecar at the old location.  If a link has replaced the
 * sidecar, the user wants no own log copy.
 */
static bool
lacks_own_log (const struct facts *f)
{
  const char *uuid = f->log->log.uuid;

  if (!f->needs_own_log || f->seen->link != NULL || f->own != NULL ||
      (f->own_seen == NULL && !is_file (f)))
    return false;
  return (f->own_seen == NULL || strcmp (f->own_seen->uuid, uuid) != 0) &&
         strcmp (inspect (f->all, inspect (f->all, f->leg.place)->own_log)->uuid, uuid) != 0;
}

/*----------------------------------------------------------------------
 * Labelled disks, and copies of the log
 */

/* How far OWN has followed LOG.  A start that has changed no leg does not make an old image newer.
 */
static uint64_t
sequence_reached (const struct membership *log, const struct membership *own)
{
  uint64_t sequence;

  log_description_left_quietly (&own->log, &log->log, &sequence);
  return sequence;
}

/* A leg's own log copy is erased before it is used again, and a crash may leave only its older
 * superblock.  A start with that copy hides that the other was missing.
 */
static bool
may_be_torn (const struct membership *log, const struct membership *own, uint64_t recorded)
{
  return own != NULL && sequence_reached (log, own) + 1 == recorded &&
         (own->log.has_one_super || own->log.sequence >= recorded);
}

enum disk_verdict
judge_disk (const struct membership *log, const struct inspection *seen,
            const struct membership *own)
{
  const int slot = g_bit_nth_lsf (membership_slots_of (log, &seen->identity), -1);

  if (seen->identity.kind != IDENTITY_LABEL || slot < 0)
    return DISK_IS_LEG;
  if (seen->medium->overlay != NULL)
    return DISK_IS_OVERLAID;
  if (!is_ours (log, own))
    return DISK_IS_LEG;

  const bool says_slot =
    own->log.leg >= 0 && identity_is_same (&log->legs[own->log.leg].identity, &seen->identity);
  const uint64_t recorded = log->log.legs[says_slot ? own->log.leg : slot].label;

  return sequence_reached (log, own) < recorded && !may_be_torn (log, own, recorded) ?
           DISK_IS_OLD_IMAGE :
           DISK_IS_LEG;
}

char *
judge_why_left (const struct membership *log, int slot, const struct inspection *seen,
                const struct membership *own, bool is_clone)
{
  const enum disk_verdict verdict = judge_disk (log, seen, own);
  const unsigned int number = log->log.legs[slot].number;
  const char *path = seen->medium->path;

  if (verdict == DISK_IS_OVERLAID)
    return g_strdup_printf (
      "%s was leg %u, but has got %s since, and is left as it is; if that was a "
      "mistake, use 'dmioctl label repair --overwrite %s'",
      path, number, seen->medium->overlay, path);
  return g_strdup_printf (
    "%s %s leg %u, and is left as it is; if what it holds may be lost, 'dmioctl add %s%s' makes it "
    "that leg",
    path,
    verdict == DISK_IS_OLD_IMAGE ? "is an older image of" :
    is_clone                     ? "is on other hardware, so it may be a clone of" :
               "is one of several disks, or of another history, with the label of",
    number,
    (own != NULL && !log_description_knows_no_more (&own->log, &log->log)) ||
        inspection_is_of_copy (seen, own, log) ?
      "--overwrite " :
      "",
    path);
}

bool
judge_was_served_since (const struct membership *log, const struct membership *own)
{
  return is_ours (log, own) && own->log.term.number >= log->log.term.number &&
         strcmp (own->log.term.owner, log->log.term.owner) != 0;
}

/* True if the file of the leg in SLOT was last written under LOG, and later than OLD allows. */
static bool
has_taken_leg (struct inspections *all, const struct membership *old, const struct membership *log,
               unsigned int slot)
{
  const struct log_leg_description *was = &old->log.legs[slot], *is = &log->log.legs[slot];
  const struct inspection *seen = inspected (all, log->legs[slot].place);
  const uint64_t mtime = inspection_mtime (seen);

  return is->state == DM_LOG_IN_SYNC && was->stamp.valid && is->stamp.valid &&
         identity_is_same (&seen->identity, &log->legs[slot].identity) &&
         mtime > MAX (was->stamp.mtime, was->until) && mtime >= is->stamp.mtime &&
         mtime <= MAX (is->stamp.mtime, is->until);
}

bool
judge_is_superseded (struct inspections *all, const struct membership *old,
                     const struct membership *log)
{
  bool has_leg = false;

  if (log == NULL || !is_ours (log, old) || old->log.voters != 0 || log->log.voters != 0 ||
      log->log.super.unproven || !log_descriptions_conflict (&old->log, &log->log))
    return false;
  FOR_EACH_SLOT (i, old) {
    const bool is_in_sync = old->log.legs[i].state == DM_LOG_IN_SYNC;

    if (!identity_is_same (&old->legs[i].identity, &log->legs[i].identity) ||
        membership_has_duplicate_id (log, i) || (is_in_sync && !has_taken_leg (all, old, log, i)))
      return false;
    has_leg |= is_in_sync;
  }
  return has_leg;
}

struct identity
judge_recorded_copy (const struct membership *log, const struct spec *location)
{
  g_autofree char *id = spec_id (location);
  const char *text = record_identity (log->log.record, RECORD_COPY, id);

  return identity_parse (text);
}

bool
judge_is_clone (const struct record *record, const struct inspection *seen)
{
  const struct identity label = identity_of_label (seen->medium->label.id);

  return record_hardware (record, label.text, identity_text (&seen->medium->hardware)) ==
         HARDWARE_OTHER;
}

struct spec *
judge_find_disk (inspector *look, struct inspections *all, const GPtrArray *disks,
                 const struct spec *location, const struct identity *known,
                 const struct record *record)
{
  AUTO_SPEC *found = NULL;

  for (guint i = 0; i < disks->len; i++) {
    const struct spec *disk = disks->pdata[i];
    const struct inspection *seen = look (all, disk);
    AUTO_SPEC *whole = spec_of_path (disk->absolute, true);
    AUTO_SPEC *there = known->kind == IDENTITY_LABEL && location->is_log ?
                         inspection_expand (seen, whole) :
                         spec_moved_to (location, disk->absolute);

    if (there != NULL && !judge_is_clone (record, seen) && seen->medium->overlay == NULL &&
        (known->kind == IDENTITY_LABEL ||
         g_str_has_prefix (known->text, seen->medium->hardware.text)) &&
        identity_is_same (known, &look (all, there)->identity)) {
      if (found != NULL)
        return NULL;
      found = g_steal_pointer (&there);
    }
  }
  return g_steal_pointer (&found);
}

/* A file that has replaced a copy is checked by its contents later, when it is open. */
char *
judge_copy (const struct membership *log, const struct spec *location, const struct identity *known,
            const struct inspection *seen, bool is_clone, bool is_named)
{
  const bool is_other =
    known->kind == IDENTITY_LABEL ? !identity_is_same (known, &seen->identity) :
    known->kind == IDENTITY_NONE  ? !is_named && strcmp (seen->uuid, log->log.uuid) != 0 :
                                    identity_differs (known, &seen->identity);
  const bool is_current = known->kind != IDENTITY_LABEL && is_ours (log, seen->log) &&
                          seen->log->log.sequence + 1 >= log->log.sequence;
  char *why = NULL;

  if (inspection_is (seen, LOCATION_DISK) &&
      (is_clone || seen->medium->overlay != NULL || (is_other && !is_current)))
    spec_refuse (
      &why, location,
      "is another disk than it was, and is left as it is; if what that holds may be lost, "
      "use 'dmioctl log remove' and 'dmioctl log add'");
  return why;
}

/*----------------------------------------------------------------------
 * Foreign devices.  These functions return the evidence, or NULL.
 */

/* If the log is not in sidecars, a sidecar may be left over from an earlier file of this name.  A
 * split brain of one of our own legs is found by the mirror, which reads all copies that may have
 * been used with the leg.
 */
static char *
claim_of_own_log (const struct facts *f)
{
  const bool is_new = f->c->slot < 0 || f->c->is_moving;
  const char *text = f->seen->own_log->text;
  const struct record *record = f->log->log.record;
  g_autofree char *id = spec_id (f->c->spec);

  if (f->own_seen->later_version != 0 && (is_new || f->needs_own_log))
    return g_strdup_printf (
      "%s is the log of a mirror of a newer program, with format version %" PRIu32
      ", so this may be a leg of that",
      text, f->own_seen->later_version);
  if (f->own != NULL && !is_ours (f->log, f->own) &&
      (is_new || f->needs_own_log || is_known_only_there (f)))
    return g_strdup_printf ("%s is the log of mirror %s, so this may be a leg of that", text,
                            f->own->log.uuid);
  if (inspection_is_of_copy (f->seen, f->own, f->log))
    return g_strdup (OF_COPY);
  if (!is_ours (f->log, f->own) || !is_new)
    return NULL;
  if (!log_description_knows_no_more (&f->own->log, &f->log->log))
    return g_strdup_printf ("%s has seen changes that this mirror has not (split brain)", text);
  if (is_known_only_there (f) && record != NULL && !record_has_location (record, id) &&
      f->own->log.copy >= 0 &&
      inspections_meet (inspect (f->all, f->own->copies[f->own->log.copy]), f->own_seen))
    return g_strdup (OF_COPY);
  return NULL;
}

static char *
claim_of_replica (const struct facts *f)
{
  const struct export_report *export = &f->seen->export;
  char use[REPLICA_USE];

  replica_set_use (use, false, f->log->log.uuid);
  if (!export->is_leg_server || !replica_is_foreign (&export->replica, use))
    return NULL;

  g_autofree char *what = replica_describe (&export->replica);

  return g_strconcat ("is ", what, NULL);
}

/* Its own log copy is there, or a link says where it is, but it cannot be read. */
static bool
is_own_log_unread (const struct facts *f)
{
  if (f->own_seen == NULL)
    return f->needs_own_log && f->seen->link != NULL;
  return f->own_seen->is_unreadable &&
         (f->needs_own_log || f->seen->identity.kind == IDENTITY_LABEL);
}

/* Only its own log copy could show whose leg another file is, or what has happened to a disk while
 * it was away (L8).  The leg's own file shows that by its mtime.
 */
static bool
has_unknown_age (const struct facts *f)
{
  if (!is_own_log_unread (f))
    return false;
  if (f->own_seen == NULL)
    return !f->c->is_at_start && has_other_identity (f);
  return is_file (f) ? f->c->slot < 0 || has_other_identity (f) : !f->c->is_at_start;
}

/* A leg that has lost its own log copy may have lost all evidence of a split brain with it. */
static bool
was_written_without_own_log (const struct facts *f)
{
  return f->known.stamp.valid && f->known.state != DM_LOG_IN_SYNC && !has_other_identity (f) &&
         (is_own_log_unread (f) || (f->own_seen == NULL && lacks_own_log (f))) &&
         f->seen->medium->st.st_blocks > 0 &&
         inspection_mtime (f->seen) > MAX (f->known.stamp.mtime, f->known.until);
}

static bool
is_ahead (const struct facts *f)
{
  return f->c->slot >= 0 && is_ours (f->log, f->own) && f->own->log.leg == f->c->slot &&
         membership_is_ahead (f->own, inspection_mtime (f->seen), f->log);
}

static bool
is_no_newer (const struct facts *f)
{
  return f->c->slot >= 0 && is_ours (f->log, f->own) && f->own->log.leg == f->c->slot &&
         !is_ahead (f) && log_description_knows_no_more (&f->own->log, &f->log->log);
}

/* A leg stays recorded as foreign only for want of better evidence, which its own log copy gives if
 * it is still the one from before that record.  A copy that the mirror has written since has the
 * record itself, and says nothing about the leg.
 */
static bool
is_cleared (const struct facts *f)
{
  const struct bdev_stamp *stamp = &f->known.stamp;

  return is_no_newer (f) && !f->own->log.super.legs[f->c->slot].foreign &&
         identity_is_same (&f->leg.identity, &f->seen->identity) &&
         (!stamp->valid || ((uint64_t)f->seen->medium->st.st_size >= stamp->size &&
                            inspection_mtime (f->seen) <= MAX (stamp->mtime, f->known.until)));
}

/* A copied file that has kept its mtime has the size and mtime that its own log copy records. */
static bool
is_copied_with_own_log (const struct facts *f)
{
  const struct bdev_stamp *stamp =
    f->c->slot >= 0 && f->own != NULL ? &f->own->log.legs[f->c->slot].stamp : NULL;

  return has_other_identity (f) && stamp != NULL && stamp->valid &&
         (uint64_t)f->seen->medium->st.st_size == stamp->size &&
         inspection_mtime (f->seen) == stamp->mtime;
}

static bool
is_always (void *context, sector_t sector, sector_t count)
{
  return true;
}

/* A blank file has nothing to lose.  Nor has one of our replicas at the address of another leg,
 * since its replica label shows that only the mirror has written it (Q1).  But a disk's device name
 * proves nothing.
 */
static bool
is_foreign_device (const struct facts *f, bool *needs_samples)
{
  const struct samples_filter all = { is_always, NULL };
  const bool is_disk = inspection_is (f->seen, LOCATION_DISK);
  struct samples_tally n;

  if (f->leg.identity.kind == IDENTITY_LABEL &&
      !identity_is_same (&f->leg.identity, &f->seen->identity))
    return !f->c->is_moving && is_disk && !f->seen->medium->is_unreadable;
  if (!has_other_identity (f) || is_copied_with_own_log (f))
    return false;
  if (is_disk && !f->c->is_accepted)
    return true;
  *needs_samples = f->c->region == NULL || f->c->source == NULL ||
                   samples_count (f->c->source, f->c->region, f->log->log.volume, &all, &n) < 0;
  return !*needs_samples && n.different > n.equal && n.with_data > 0 &&
         !(identity_is_replica (&f->seen->identity) && legs_with_identity (f) != 0);
}

static char *
why_left (const struct facts *f)
{
  const bool is_clone = !f->c->is_accepted && judge_is_clone (f->log->log.record, f->seen);

  if (f->c->slot < 0 || f->c->is_open || f->seen->identity.kind != IDENTITY_LABEL ||
      (!is_clone && judge_disk (f->log, f->seen, f->own) == DISK_IS_LEG))
    return NULL;
  return judge_why_left (f->log, f->c->slot, f->seen, f->own, is_clone);
}

static void
find_foreign (const struct facts *f, const char *command, struct judgement *j)
{
  g_autofree char *claim = f->own_seen != NULL ? claim_of_own_log (f) : claim_of_replica (f);
  const char *kind = is_file (f) ? "file" : f->c->spec->is_uri ? "export" : "disk";

  j->is_ahead = claim == NULL && (is_ahead (f) || was_written_without_own_log (f));

  const bool may_be_ahead =
    j->is_ahead ||
    (f->c->slot >= 0 && f->log->log.super.legs[f->c->slot].foreign && !is_cleared (f));

  if (claim == NULL && (may_be_ahead || has_unknown_age (f)))
    claim = g_strconcat (is_own_log_unread (f) ? JUDGE_LOG_UNREAD :
                                                 "was written while a copy of the log was missing",
                         ", so it may have writes that this mirror has not", NULL);
  j->is_claimed = claim != NULL;
  if (claim != NULL) {
    spec_refuse (&j->foreign, f->c->spec,
                 "%s; use 'dmioctl %s --overwrite' if what it holds may be lost", claim, command);
    j->consent = DM_MIRROR_ADD_OVERWRITE;
  }
  else if (is_foreign_device (f, &j->needs_samples)) {
    spec_refuse (&j->foreign, f->c->spec,
                 "is not leg %u of the mirror but another %s, and is not used (a start without the "
                 "leg may need degraded=yes); if what it holds may be lost, use 'dmioctl add%s'",
                 f->known.number, kind, is_file (f) ? "" : " --full");
    j->consent = is_file (f) ? DM_MIRROR_ADD : DM_MIRROR_ADD_FULL;
  }
  else if ((j->foreign = why_left (f)) != NULL && f->seen->medium->overlay != NULL)
    j->consent = DM_MIRROR_ADD_OVERWRITE;
}

/*----------------------------------------------------------------------
 * Unverified
 */

/* Could this file, which has no own log copy, be a former leg with the same identity? */
static bool
may_have_left (const struct facts *f)
{
  g_autofree char *id = spec_id (f->c->spec);
  g_autofree char *location = record_location_with (id, identity_text (&f->seen->identity));

  return f->c->is_at_old_location && f->own == NULL && is_file (f) &&
         (f->needs_own_log || f->seen->identity.kind == IDENTITY_NONE ||
          record_has_location (f->log->log.record, location));
}

/* Legs with a duplicate id are distinguished by their own log copies, or by the user's name=.
 * Which is which does not matter while all are in sync.
 */
static bool
is_ambiguous (const struct facts *f)
{
  const unsigned long duplicates = legs_with_identity (f);
  bool any_stale = false;

  FOR_EACH_SLOT (i, f->log)
    any_stale |= duplicates & 1UL << i && f->log->log.legs[i].state != DM_LOG_IN_SYNC;
  if (may_have_left (f))
    return true;
  if ((duplicates & (duplicates - 1)) == 0 || !any_stale)
    return false;
  if (f->needs_own_log && f->own != NULL && f->own->log.leg >= 0)
    return f->own->log.leg != f->c->slot;
  return g_strcmp0 (f->c->spec->name,
                    f->known.names.name != NULL ? f->known.names.name : f->known.names.id) != 0;
}

static bool
is_set_back (const struct facts *f)
{
  const uint64_t mark = has_other_identity (f) ? 0 : f->seen->export.mark;

  return mark != 0 ? mark < f->known.label :
                     f->own != NULL && sequence_reached (f->log, f->own) < f->known.label;
}

/* Another file at the leg's location may hold anything, whatever the mtime window says. */
static bool
has_replaced_leg (const struct facts *f)
{
  return has_other_identity (f) && inspections_meet (inspect (f->all, f->leg.place), f->seen);
}

/* Is this another leg, a former leg, or a copy of either?  Their mtimes may match by chance. */
static bool
is_other_leg (const struct facts *f)
{
  const int owner = f->needs_own_log && is_ours (f->log, f->own) && f->own->log.leg != f->c->slot ?
                      f->own->log.leg :
                      -1;

  if (has_other_identity (f))
    return owner >= 0 || legs_with_identity (f) != 0;
  if (owner >= 0)
    return identity_is_same (&f->own->legs[owner].identity, &f->seen->identity);
  return may_have_left (f) && inspection_mtime (f->seen) != f->known.stamp.mtime;
}

static const char *
why_unverified (const struct facts *f, bool *is_log_unread)
{
  if (f->c->slot < 0)
    return "it is new";
  if (is_set_back (f))
    return "it was set back to an older state, as its label was";
  if (has_other_identity (f))
    return "it is a copy of the leg, or something else in its place";
  if (is_ambiguous (f) || is_other_leg (f))
    return "another leg has the same serial number or inode, or may have had";
  if (f->seen->medium->overlay != NULL || f->seen->medium->is_suspect)
    return "something else was put over its label";
  if (!lacks_own_log (f))
    return NULL;
  *is_log_unread = is_own_log_unread (f);
  return *is_log_unread ? JUDGE_LOG_UNREAD : "its label is missing";
}

static struct facts
gather (const struct membership *log, struct inspections *all, const struct candidate *c)
{
  struct facts f = { log, all, c, .seen = inspect (all, c->spec) };
  const struct inspection *own = inspect (all, f.seen->own_log);

  f.own_seen =
    inspection_is (own, LOCATION_FILE) || inspection_is (own, LOCATION_DISK) ? own : NULL;
  f.own = own->log;
  f.needs_own_log =
    c->in_sidecars || (f.seen->identity.kind == IDENTITY_LABEL && is_ours (log, f.own));
  if (c->slot >= 0) {
    f.known = log->log.legs[c->slot];
    f.leg = log->legs[c->slot];
  }
  return f;
}

/* A file's size and mtime show whether it is a copy of the leg.  For an export, the user says so
 * with name=.
 */
struct judgement
judge_region (const struct membership *log, struct inspections *all, const struct candidate *c,
              const char *command)
{
  struct facts facts = gather (log, all, c), *f = &facts;
  struct judgement j = { .is_copy = is_copied_with_own_log (f) };

  if (c->is_upgrade && has_replaced_leg (f) && f->leg.identity.kind == IDENTITY_FILE &&
      f->seen->identity.kind == IDENTITY_FILE) {
    f->leg.identity = f->seen->identity;
    j.is_copy = true;
  }
  find_foreign (f, command, &j);
  j.verdict = (struct dm_mirror_verdict){
    .why = why_unverified (f, &j.is_log_unread),
    .is_ambiguous = c->slot >= 0 && (is_ambiguous (f) || has_replaced_leg (f)),
    .is_twin = is_ambiguous (f),
    .is_no_newer = is_no_newer (f),
    .is_same = identity_is_same (&f->leg.identity, &f->seen->identity),
    .is_no_source = (is_set_back (f) && !may_be_torn (f->log, f->own, f->known.label)) ||
                    (has_other_identity (f) && !c->spec->is_uri && !is_file (f)) ||
                    is_other_leg (f),
  };
  if (j.foreign != NULL)
    j.verdict.kind = DM_MIRROR_FOREIGN;
  else if (j.verdict.why != NULL)
    j.verdict.kind = DM_MIRROR_UNVERIFIED;
  return j;
}
