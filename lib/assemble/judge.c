/* dmio
 * Copyright the dmio authors
 * SPDX-License-Identifier: BSD-3-Clause
 */

#include <config.h>

#include <string.h>
#include <sys/stat.h>

#include "base/clock.h"
#include "dm-io/samples.h"
#include "inspect/disk-label.h"
#include "inspect/identity.h"
#include "assemble/judge.h"
#include "volume/label.h"
#include "config/record.h"
#include "inspect/sidecar.h"

struct facts {
  struct dm_log *log;
  const struct candidate *c;
  struct dm_log_leg known; /* all zero for a new leg */
  char *identity;
  struct spec *place; /* of its label, or NULL */
  bool is_labelled;   /* that is valid: */
  struct log_description label;
};

/* The slots of the legs that have this identity, and those of them that are not in sync. */
static unsigned long
legs_with (struct dm_log *log, const char *identity, unsigned long *stale)
{
  unsigned long legs = 0;
  struct dm_log_leg leg;

  *stale = 0;
  for (unsigned int i = 0; dm_log_next_leg (log, &i, &leg); i++)
    if (same_identity (leg.identity, identity)) {
      legs |= 1UL << i;
      *stale |= leg.state != DM_LOG_IN_SYNC ? 1UL << i : 0;
    }
  return legs;
}

/* A server that has no label for it is not the one that had. */
static bool
is_other_thing (const struct facts *f)
{
  return other_identity (f->known.identity, f->identity) ||
         (f->c->bdev != NULL && identity_replica (f->known.identity) != NULL &&
          identity_replica (f->identity) == NULL);
}

/* Is it a leg of the log that its label is a copy of, and none of ours? */
static bool
is_known_only_there (const struct facts *f)
{
  unsigned long stale;

  return label_knows (&f->label, f->identity) && legs_with (f->log, f->identity, &stale) == 0;
}

/* A file that was renamed may have left its sidecar behind.  One with a link in place of a sidecar
 * has no label, as the user wishes.
 */
static bool
lacks_label (const struct facts *f)
{
  g_autofree char *link = sidecar_read_link (f->c->spec);
  AUTO_SPEC *before = spec_parse_region (f->known.id, NULL);
  AUTO_SPEC *left = before != NULL ? label_find_log (before) : NULL;

  if (!f->c->has_labels || link != NULL || f->is_labelled ||
      (f->place == NULL && sidecar_file_mode (f->c->spec->absolute) == 0))
    return false;
  return !label_is_of (f->place, dm_log_uuid (f->log)) && !label_is_of (left, dm_log_uuid (f->log));
}

/*----------------------------------------------------------------------
 * Foreign.  These return what shows it, or NULL.
 */

/* Where the log is elsewhere, a sidecar may be left over from a file that had this name.  For a
 * split brain of one of our legs, the mirror looks at all copies that may have been used with it.
 */
static char *
claim_of_label (const struct facts *f)
{
  const struct io_region log = sidecar_open_to_read (f->place->absolute, NULL);
  const struct io_region copy = { log.bdev, f->place->sector, log.count - f->place->sector };
  g_autofree char *whose = NULL, *record = dm_log_record (f->log), *id = spec_id (f->c->spec);
  const enum dm_log_content content =
    log.bdev != NULL ? dm_log_look_at (f->log, &copy, &whose) : DM_LOG_NO_LOG;
  const bool is_new = f->c->slot < 0 || f->c->is_moving;

  dm_bdev_close (log.bdev);
  if (content == DM_LOG_OF_OTHER && (is_new || f->c->has_labels || is_known_only_there (f)))
    return g_strdup_printf ("%s is the log of %s, so this may be a leg of that", f->place->text,
                            whose);
  if (content == DM_LOG_SPLIT && is_new)
    return g_strdup_printf ("%s has seen changes that this mirror has not (split brain)",
                            f->place->text);
  if (content == DM_LOG_OLDER && is_new && is_known_only_there (f) && record != NULL &&
      !record_has_place (record, id) && label_is_at_home (&f->label, f->place))
    return g_strdup ("is a leg of a copy of this mirror, or of the one that this is a copy of");
  return NULL;
}

static char *
claim_of_replica (const struct facts *f)
{
  const struct term_report *server = f->c->bdev != NULL ? f->c->bdev->leg_server : NULL;
  char use[REPLICA_USE];

  replica_set_use (use, false, dm_log_uuid (f->log));
  if (server == NULL || !replica_is_foreign (&server->replica, use))
    return NULL;
  g_autofree char *what = replica_describe (&server->replica);
  return g_strconcat ("is ", what, NULL);
}

/* With its label may have gone all that showed a split brain. */
static bool
was_written_unlabelled (const struct facts *f)
{
  struct stat st;

  return f->known.stamp.valid && f->known.state != DM_LOG_IN_SYNC && !is_other_thing (f) &&
         f->place == NULL && lacks_label (f) && spec_stat (f->c->spec, &st) && st.st_blocks > 0 &&
         clock_nsec (st.st_mtim) > MAX (f->known.stamp.mtime, f->known.until);
}

static bool
is_ahead (const struct facts *f)
{
  const struct log_leg_description known = { .names.identity = f->known.identity,
                                             .stamp = f->known.stamp,
                                             .until = f->known.until,
                                             .label = f->known.label };

  return f->c->slot >= 0 && f->is_labelled && f->label.leg == f->c->slot &&
         strcmp (f->label.uuid, dm_log_uuid (f->log)) == 0 &&
         label_is_ahead (&f->label, label_mtime (f->c->spec), dm_log_progress (f->log).generation,
                         &known);
}

/* A copy that has kept its times has the stamp that its label records. */
static bool
is_copied_with_label (const struct facts *f)
{
  const struct bdev_stamp *stamp = f->c->slot >= 0 ? &f->label.legs[f->c->slot].stamp : NULL;
  struct stat st;

  return is_other_thing (f) && f->is_labelled && stamp != NULL && stamp->valid &&
         spec_stat (f->c->spec, &st) && (uint64_t)st.st_size == stamp->size &&
         clock_nsec (st.st_mtim) == stamp->mtime;
}

/* The label on a leg server shows that only the mirror has written there (Q1).  So a leg at the
 * address of another has nothing to lose, however much it has missed.
 */
static bool
is_misplaced_replica (const struct facts *f)
{
  unsigned long stale;

  return identity_replica (f->identity) != NULL && legs_with (f->log, f->identity, &stale) != 0;
}

static bool
is_always (void *context, sector_t sector, sector_t count)
{
  return true;
}

/* A blank region has nothing to lose.  But on a disk without a label, a leg that had one would lie
 * in the midst of whatever else is there.
 */
static bool
is_stranger (const struct facts *f, bool *needs_samples)
{
  const struct samples_filter all = { is_always, NULL };
  struct samples_tally n;

  if (identity_is (f->known.identity, IDENTITY_LABEL) &&
      !same_identity (f->known.identity, f->identity))
    return !f->c->is_moving && disk_is_block_device (f->c->spec->absolute);
  if (!is_other_thing (f) || is_copied_with_label (f))
    return false;
  *needs_samples = f->c->region == NULL || f->c->source == NULL ||
                   samples_count (f->c->source, f->c->region, dm_log_volume (f->log), &all, &n) < 0;
  return !*needs_samples && n.different > n.equal && n.with_data > 0 && !is_misplaced_replica (f);
}

static void
find_foreign (const struct facts *f, const char *command, struct judgement *j)
{
  g_autofree char *claim = f->place != NULL ? claim_of_label (f) : claim_of_replica (f);
  const bool is_file = sidecar_file_mode (f->c->spec->absolute) != 0;
  const char *kind = is_file ? "file" : f->c->spec->is_uri ? "export" : "disk";

  j->is_ahead = claim == NULL && (is_ahead (f) || was_written_unlabelled (f));
  if (j->is_ahead || (claim == NULL && f->known.foreign))
    claim = g_strdup ("was written while a copy of the log was missing, so it may have writes "
                      "that this mirror has not");
  j->is_claimed = claim != NULL;
  if (claim != NULL)
    spec_refuse (&j->foreign, f->c->spec,
                 "%s; use 'dmioctl %s --overwrite' if what it holds may be lost", claim, command);
  else if (is_stranger (f, &j->needs_samples))
    spec_refuse (&j->foreign, f->c->spec,
                 "is not leg %u of the mirror but another %s, and is not used (a start without the "
                 "leg may need degraded=yes); if what it holds may be lost, use 'dmioctl add%s'",
                 f->known.number, kind, is_file ? "" : " --full");
  if (claim != NULL)
    j->consent = DM_MIRROR_ADD_OVERWRITE;
  else if (j->foreign != NULL && !is_file)
    j->consent = DM_MIRROR_ADD_FULL;
}

/*----------------------------------------------------------------------
 * Unverified
 */

/* Is it a file without a label that may be a leg which has left, with the identity of this one? */
static bool
may_have_left (const struct facts *f)
{
  g_autofree char *record = dm_log_record (f->log), *id = spec_id (f->c->spec);
  g_autofree char *place = record_place_with (id, f->identity);

  return f->c->is_at_old_place && !f->is_labelled &&
         sidecar_file_mode (f->c->spec->absolute) != 0 &&
         (f->c->has_labels || f->identity == NULL || record_has_place (record, place));
}

/* Legs that have one identity are told apart by their labels, or by the user's name=.  Which is
 * which does not matter while all are in sync.
 */
static bool
is_ambiguous (const struct facts *f)
{
  unsigned long stale;
  const unsigned long twins = legs_with (f->log, f->identity, &stale);

  if (may_have_left (f))
    return true;
  if ((twins & (twins - 1)) == 0 || stale == 0)
    return false;
  if (f->c->has_labels && f->is_labelled && f->label.leg >= 0)
    return f->label.leg != f->c->slot;
  return g_strcmp0 (f->c->spec->name, f->known.name != NULL ? f->known.name : f->known.id) != 0;
}

static bool
is_set_back (const struct facts *f)
{
  const uint64_t mark = f->c->bdev != NULL && !is_other_thing (f) ? bdev_mark (f->c->bdev) : 0;

  return mark != 0 ? mark < f->known.label : f->is_labelled && f->label.sequence < f->known.label;
}

/* A label is erased before it comes into use again, and a crash may leave its older superblock. */
static bool
may_be_torn (const struct facts *f)
{
  return f->is_labelled && f->label.has_one_super && f->label.sequence + 1 == f->known.label;
}

/* A file shows by its stamp if it is a copy; of an export the user has said so with name=. */
static bool
is_other_disk (const struct facts *f)
{
  return is_other_thing (f) && !f->c->spec->is_uri && sidecar_file_mode (f->c->spec->absolute) == 0;
}

/* Another file where the leg was may be anything, whatever the lease says of its time. */
static bool
has_taken_place (const struct facts *f)
{
  g_autofree char *id = spec_id (f->c->spec);

  return is_other_thing (f) && spec_ids_meet (id, f->known.id);
}

/* Is it, or a copy of it, another leg, or one that has left?  Their times may be alike by chance.
 */
static bool
is_other_leg (const struct facts *f)
{
  const bool is_ours =
    f->c->has_labels && f->is_labelled && strcmp (f->label.uuid, dm_log_uuid (f->log)) == 0;
  const int owner = is_ours && f->label.leg != f->c->slot ? f->label.leg : -1;
  unsigned long stale;

  if (is_other_thing (f))
    return owner >= 0 || legs_with (f->log, f->identity, &stale) != 0;
  if (owner >= 0)
    return same_identity (f->label.legs[owner].names.identity, f->identity);
  return may_have_left (f) && label_mtime (f->c->spec) != f->known.stamp.mtime;
}

static const char *
why_unverified (const struct facts *f)
{
  if (f->c->slot < 0)
    return "it is new";
  if (is_set_back (f))
    return "it was set back to an older state, as its label was";
  if (is_other_thing (f))
    return "it is a copy of the leg, or something else in its place";
  if (is_ambiguous (f) || is_other_leg (f))
    return "another leg has the same serial number or inode, or may have had";
  return lacks_label (f) ? "its label is missing" : NULL;
}

struct judgement
judge_region (struct dm_log *log, const struct candidate *c, const char *command)
{
  struct facts *f = g_new0 (struct facts, 1);
  struct judgement j = { .foreign = NULL };

  f->log = log;
  f->c = c;
  f->identity = identity_of_open (c->spec, c->bdev);
  f->place = label_find_log (c->spec);
  f->is_labelled = label_read (f->place, &f->label);
  if (c->slot >= 0)
    dm_log_get_leg (log, c->slot, &f->known);
  j.is_copy = is_copied_with_label (f);
  if (c->is_upgrade && has_taken_place (f) && g_str_has_prefix (f->known.identity, IDENTITY_FILE) &&
      g_str_has_prefix (f->identity, IDENTITY_FILE)) {
    f->known.identity = f->identity;
    j.is_copy = true;
  }
  find_foreign (f, command, &j);
  j.verdict = (struct dm_mirror_verdict){
    .why = why_unverified (f),
    .is_ambiguous = c->slot >= 0 && (is_ambiguous (f) || has_taken_place (f)),
    .is_twin = is_ambiguous (f),
    .is_no_source = (is_set_back (f) && !may_be_torn (f)) || is_other_disk (f) || is_other_leg (f)
  };
  if (j.foreign != NULL)
    j.verdict.kind = DM_MIRROR_FOREIGN;
  else if (j.verdict.why != NULL)
    j.verdict.kind = DM_MIRROR_UNVERIFIED;
  log_description_clear (&f->label);
  spec_unref (f->place);
  g_free (f->identity);
  g_free (f);
  return j;
}
