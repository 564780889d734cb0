/* dmio
 * Copyright the dmio authors
 * SPDX-License-Identifier: BSD-3-Clause
 */

/* Legs that users add, move and remove while the mirror runs.  legs-private.h describes the locks.
 *
 * The row of a leg that was removed stays until the mirror has closed the leg: so the same file
 * cannot become a leg again while old writes to it are under way.
 */

#include <config.h>

#include <errno.h>
#include <inttypes.h>
#include <string.h>

#include "devices/labelling.h"
#include "devices/overwrite.h"
#include "dm-log/record.h"
#include "inspect/sidecar.h"
#include "volume/members/legs-private.h"

/* Free the rows of removed legs that are closed now. */
static void
free_closed (struct legs *legs)
{
  FOR_EACH (row, legs)
    if (row->removed && dm_mirror_is_closed (legs->mirror, row->slot) &&
        !legs_set (legs, &row->held, true)) {
      legs->retired[row->slot] = devices_hold (legs->devices, row->dev.region.bdev);
      legs_forget (legs, row);
    }
}

struct legs *
legs_begin_change (struct legs *legs)
{
  pthread_mutex_lock (&legs->change_lock);
  free_closed (legs);
  return legs;
}

void
legs_end_change (struct legs *const *legs)
{
  free_closed (*legs);
  pthread_mutex_unlock (&(*legs)->change_lock);
}

int
legs_free_slot (struct legs *legs)
{
  unsigned long kept = 0;

  LOCK_CHANGES (legs);
  FOR_EACH (row, legs)
    kept |= row->removed ? 1UL << row->slot : 0;
  closing_suspend (legs->closing);
  const int slot = dm_mirror_free_slot (legs->mirror, kept);
  closing_resume (legs->closing);
  if (slot >= 0)
    device_let_go (g_steal_pointer (&legs->retired[slot]));
  return slot;
}

bool
legs_are_changing (struct legs *legs)
{
  if (pthread_mutex_trylock (&legs->change_lock) != 0)
    return true;
  pthread_mutex_unlock (&legs->change_lock);
  return false;
}

/* The row of a leg of the mirror; NULL if it was not named at the start. */
static struct leg_row *
row_of (struct legs *legs, unsigned int slot)
{
  return legs_find_id (legs, dm_mirror_leg_id (legs->mirror, slot));
}

/* The leg in SLOT, which had ROW or none, was removed or has moved. */
static void
set_removed (struct legs *legs, struct leg_row *row, unsigned int slot)
{
  closing_await (legs->closing, slot);
  if (row == NULL)
    return;
  row->slot = slot;
  legs_set (legs, &row->removed, true);
}

/* Is the leg in SLOT on a labelled disk whose recorded device is DISK? */
static bool
is_on_labelled (struct legs *legs, unsigned int slot, const struct spec *disk)
{
  struct dm_log_leg known = { .identity = NULL };

  if (legs->log != NULL)
    dm_log_get_leg (legs->log, slot, &known);
  if (disk->has_sector || identity_parse (known.identity).kind != IDENTITY_LABEL)
    return false;
  AUTO_SPEC *leg = spec_parse_region (known.id, NULL);
  return leg != NULL && spec_is_same_path (leg, disk);
}

int
legs_find_slot (struct legs *legs, const char *text)
{
  int slot = dm_mirror_find_leg (legs->mirror, text);
  AUTO_SPEC *spec = slot < 0 ? spec_parse_region (text, NULL) : NULL;
  g_autofree char *id = spec != NULL ? spec_id (spec) : NULL;

  if (id == NULL)
    return slot;
  slot = dm_mirror_find_leg (legs->mirror, id);
  for (unsigned int i = 0; i < dm_mirror_num_legs (legs->mirror) && slot < 0; i++) {
    const char *other = dm_mirror_leg_id (legs->mirror, i);

    if (other != NULL && (spec_ids_meet (other, id) || is_on_labelled (legs, i, spec)))
      slot = dm_mirror_find_leg (legs->mirror, other); /* not one that was removed */
  }
  return slot;
}

/* R is what dm_mirror_fail or dm_mirror_set_aside has returned. */
static bool
close_failed (struct legs *legs, unsigned int slot, int r, char **error)
{
  const char *id = dm_mirror_leg_id (legs->mirror, slot);

  if (r == 0)
    closing_await (legs->closing, slot);
  if (r == -EBUSY)
    return refuse (error,
                   "region '%s' is the last in sync: it holds what no other does; add another "
                   "first with 'dmioctl add', and wait until that is in sync",
                   id);
  if (r == -EDOM)
    return refuse (error,
                   "region '%s' is needed for quorum=, so writes would wait; bring back or remove "
                   "a leg that is not in sync first, or use 'dmioctl replace'",
                   id);
  if (r == -ENODEV)
    return refuse (error, "region '%s' is missing, so it is not used; 'dmioctl remove' forgets it",
                   id);
  if (r == -ENOENT)
    return refuse (error, "region '%s' has just been removed", id);
  return r >= 0 ||
         refuse (error, "region '%s': that cannot be recorded in the log: %s", id, g_strerror (-r));
}

bool
legs_fail (struct legs *legs, unsigned int slot, char **error)
{
  const char *id = dm_mirror_leg_id (legs->mirror, slot);

  pthread_mutex_lock (&legs->lock);

  struct leg_row *row = legs_find_id (legs, id);

  if (row != NULL)
    row->is_awaited = false;
  pthread_mutex_unlock (&legs->lock);
  return close_failed (legs, slot, dm_mirror_fail (legs->mirror, slot), error);
}

bool
legs_remove (struct legs *legs, unsigned int slot, char **error)
{
  LOCK_CHANGES (legs);
  if (dm_mirror_remove (legs->mirror, slot, error) != 0)
    return false;
  set_removed (legs, row_of (legs, slot), slot);
  return true;
}

/*----------------------------------------------------------------------
 * The row that a user names
 */

/* The row of SPEC, or else of a leg at the same location under another path.  A disk with a new
 * device name counts as moved, even if a symbolic link has followed it.
 */
static struct leg_row *
find_by_location (struct legs *legs, const struct spec *spec)
{
  g_autofree char *id = spec_id (spec), *path = spec_canonical_path (spec);
  struct leg_row *found = legs_find_id (legs, id);

  FOR_EACH (row, legs)
    if (found == NULL && spec_ids_meet (row->dev.id, id) &&
        (sidecar_file_mode (path) != 0 || strcmp (row->first_path, path) == 0))
      found = row;
  return found;
}

/* TEXT is a SPEC, or means a leg of the mirror.  Sets *IS_NEW if there was no row for it yet. */
static struct leg_row *
find_or_append (struct legs *legs, const char *text, bool *is_new, char **error)
{
  int slot = dm_mirror_find_leg (legs->mirror, text);
  struct leg_row *row = slot >= 0 ? row_of (legs, slot) : legs_find_name (legs, text);
  AUTO_SPEC *spec = NULL;

  if (row != NULL && !row->removed)
    return row;
  /* Is it another path to a leg that was not named at the start? */
  if (slot < 0 && g_path_is_absolute (text) && (slot = legs_find_slot (legs, text)) >= 0 &&
      row_of (legs, slot) != NULL)
    slot = -1;
  if (slot >= 0 && g_str_has_suffix (dm_mirror_leg_id (legs->mirror, slot), MEMBERSHIP_NOWHERE)) {
    refuse (error, "leg '%s' has no place; name the file or disk that is to be that leg", text);
    return NULL;
  }
  spec = spec_parse_region (slot >= 0 ? dm_mirror_leg_id (legs->mirror, slot) : text, error);
  if (spec == NULL || !spec_is_absolute (spec, error))
    return NULL;
  row = find_by_location (legs, spec);
  *is_new = row == NULL;
  if (row != NULL && row->removed)
    refuse (error, "region '%s' was removed, and requests to it are still under way; try again",
            spec->text);
  else if (row == NULL && (row = legs_append (legs, spec)) == NULL)
    spec_refuse (error, spec, "there can be at most %zu regions", DM_IO_MAX_REGIONS);
  return *error == NULL ? row : NULL;
}

/* Release ROW.  Unless it has become the leg in SLOT, restore the table to what it was. */
static void
release (struct legs *legs, struct leg_row *row, int slot, bool was_open, bool is_new)
{
  if (slot < 0 && is_new) {
    legs_forget (legs, row);
    return;
  }
  if (slot >= 0)
    device_set_in_use (legs->devices, &row->dev);
  else if (!was_open)
    device_close (legs->devices, &row->dev);
  legs_set (legs, &row->held, false);
}

/* A command has judged what ROW has open, so the mirror need not. */
static void
announce (struct legs *legs, struct leg_row *row, uint64_t replica)
{
  pthread_mutex_lock (&legs->lock);
  row->announced = true;
  row->judged_replica = replica;
  row->foreign = identity_parse (NULL); /* its resync may need a second try */
  pthread_mutex_unlock (&legs->lock);
}

/* False if ROW would take the place of the leg in SLOT, which may be -1, without counting for the
 * quorum as that does, and too few such legs would be left (Q10).
 */
static bool
keeps_quorum (struct legs *legs, const struct leg_row *row, int slot, char **error)
{
  g_autoptr (Record) record = dm_log_record (legs->log);
  const unsigned int quorum =
    MAX (dm_log_quorum (legs->log), record_number (record, RECORD_QUORUM, 0));

  if (slot < 0 || row->dev.region.bdev->leg_server != NULL || dm_log_voters (legs->log) == 0 ||
      !record_has (record, RECORD_COUNTED, NULL) || dm_log_counted (legs->log, 1UL << slot) == 0)
    return true;

  const unsigned long answering = dm_mirror_get_slots (legs->mirror).answering;

  return dm_log_count_lasting (legs->log, answering & ~(1UL << slot)) >= quorum ||
         spec_refuse (error, row->dev.spec,
                      "is not on a leg server, so it would not count for quorum=%u, and too few "
                      "other legs answer; name a machine instead",
                      quorum);
}

/*----------------------------------------------------------------------
 * Moving
 */

/* True if NEW is the very file or leg server that OLD, which may be NULL, has open. */
static bool
is_other_way (struct legs *legs, const struct block_device *old, const struct block_device *new)
{
  const struct term_report *server = new->leg_server;

  if (old == NULL || server == NULL)
    return old != NULL && old->file != NULL && old->file == new->file;
  return server->in_use && strcmp (server->term.owner, claim_term (legs->claim)->owner) == 0 &&
         server->term.count == __atomic_load_n (&old->term_count, __ATOMIC_RELAXED);
}

/* Open ROW, and make all checks for moving the leg in SLOT there.  OLD is the leg's device, or
 * NULL.  Nothing is written.
 */
static bool
may_move (struct legs *legs, struct inspections *all, struct leg_row *row, unsigned int slot,
          const struct block_device *old, char **error)
{
  struct dm_mirror_leg leg;

  row->dev.permit = permit_of_user (inspect (all, row->dev.spec));
  device_begin (legs->devices, &row->dev, 0);
  const int err = device_end (legs->devices, &row->dev, 0, old, error);
  if (err == EBUSY && old != NULL && !bdev_is_released (old))
    return refuse (error, "%s (if it is the leg itself, use 'dmioctl fail' first)", *error);
  if (err != 0 || !overwrite_is_unused (&row->dev, dm_log_uuid (legs->log), error) ||
      !keeps_quorum (legs, row, (int)slot, error))
    return false;
  const struct candidate c = { row->dev.spec, (int)slot, .is_accepted = true, .is_moving = true };
  AUTO_JUDGEMENT j = legs_judge (legs, all, c, row->dev.region.bdev, "add");

  if (j.consent == DM_MIRROR_ADD_OVERWRITE)
    return refuse (error, "%s", j.foreign);
  row->verdict = j.verdict;
  legs_identify (legs, row, all);
  leg = legs_describe (row);
  return dm_mirror_may_move (legs->mirror, slot, &leg, error);
}

/* Move the leg in SLOT to the held ROW.  If ROW is another path to what the leg has open, it is
 * opened again after the leg is closed, so that a file's size and mtime are valid and a leg server
 * is free.  Returns the new slot, or -1.
 */
static int
move_to (struct legs *legs, struct inspections *all, struct leg_row *row, unsigned int slot,
         char **error)
{
  const struct dm_mirror_slots s = dm_mirror_get_slots (legs->mirror);
  const bool was_closed = (s.missing | s.by_user) & 1UL << slot;
  struct leg_row *old = row_of (legs, slot);
  const struct block_device *bdev =
    old != NULL && !(s.missing & 1UL << slot) ? old->dev.region.bdev : NULL;
  g_autofree char *why = NULL;
  struct dm_mirror_leg leg;
  int new = -1;

  if (!may_move (legs, all, row, slot, bdev, error))
    return -1;
  const bool reopens = is_other_way (legs, bdev, row->dev.region.bdev);
  if (reopens)
    device_close (legs->devices, &row->dev);
  else if (!legs_claim_row (legs, row, false, error))
    return -1;
  if (!was_closed && !close_failed (legs, slot, dm_mirror_set_aside (legs->mirror, slot), error))
    return -1;
  if (!reopens ||
      (legs_open_row (legs, row, bdev, error) && legs_claim_row (legs, row, false, error))) {
    legs_identify (legs, row, all);
    leg = legs_describe (row);
    announce (legs, row, bdev_replica (row->dev.region.bdev));
    closing_suspend (legs->closing);
    new = dm_mirror_move (legs->mirror, slot, &leg, error);
    closing_resume (legs->closing);
  }
  if (new >= 0)
    set_removed (legs, old, slot);
  else if (bdev != NULL && !was_closed) { /* something has failed since the checks */
    device_close (legs->devices, &row->dev);
    leg = legs_describe (old);
    if (closing_add (legs->closing, &leg, &why) < 0)
      owner_error (legs->owner, "%s", why);
  }
  return new;
}

int
legs_move (struct legs *legs, unsigned int slot, const char *text, char **error)
{
  LOCK_CHANGES (legs);
  bool is_new = false;
  struct leg_row *row = find_or_append (legs, text, &is_new, error);
  int new = -1;

  if (row != NULL && !is_new)
    refuse (error, "region '%s' is a leg already", row->dev.spec->text);
  else if (row != NULL && !legs_set (legs, &row->held, true)) {
    g_autoptr (Inspections) all = inspections_new ();

    new = move_to (legs, all, row, slot, error);
    release (legs, row, new, false, true);
  }
  return new;
}

/*----------------------------------------------------------------------
 * Adding
 */

/* One attempt to add the region of a row. */
struct adding {
  struct legs *legs;
  const struct legs_addition *a;
  struct leg_row *row;
  struct inspections *all;
  int slot;              /* of the leg that it is already, or -1 */
  bool was_open;         /* by the mirror, which may have closed it, or cannot use it */
  struct device *source; /* a leg in sync, held; or NULL */
  struct device target;  /* the row's device, for reading; bdev NULL: an export that is open */
};

static bool
is_used (const struct adding *s)
{
  return s->slot >= 0 && dm_mirror_get_slots (s->legs->mirror).used & 1UL << s->slot;
}

/* The region is open and locked, so no other mirror can begin to use it now.  The user is not asked
 * about a region that the mirror will refuse anyway.
 */
static bool
may_overwrite (const struct adding *s, char **lost, char **error)
{
  const struct device *t = &s->target;

  if (t->region.count < dm_mirror_sectors (s->legs->mirror) || is_used (s))
    return true;
  if (s->slot >= 0 && (s->source == NULL || t->region.bdev == NULL))
    return overwrite_is_unused (t, dm_log_uuid (s->legs->log), error);
  return overwrite_may_add_leg (t, s->slot >= 0 ? s->source : NULL, s->legs->log, s->a->cmd, lost,
                                error);
}

static bool
may_be_leg (const struct adding *s, struct judgement *j, char **error)
{
  const struct candidate c = { s->row->dev.spec, s->slot, .is_accepted = true,
                               .region = s->target.region.bdev != NULL ? &s->target.region : NULL,
                               .source = s->source != NULL ? &s->source->region : NULL };

  *j = legs_judge (s->legs, s->all, c, s->row->dev.region.bdev,
                   s->a->replaces != NULL ? "replace" : "add");
  return s->a->add >= j->consent || refuse (error, "%s", j->foreign);
}

/* False if the device has the identity of a known leg.  The replica of a leg that is not open may
 * only replace that very leg.  A pulled disk stays in sync if it was the last leg, and must not be
 * overwritten as a new one.
 */
static bool
is_new (const struct adding *s, char **error)
{
  const struct spec *spec = s->row->dev.spec;
  const struct identity *identity = &legs_inspect (s->all, spec, s->row->dev.region.bdev)->identity;
  const int replaced =
    s->a->replaces != NULL ? dm_mirror_find_leg (s->legs->mirror, s->a->replaces) : -1;
  g_autoptr (Membership) log = membership_of_log (s->legs->log);

  FOR_EACH_SLOT (i, log) {
    const struct log_leg_description *leg = &log->log.legs[i];

    if (!identity_is_same (&log->legs[i].identity, identity))
      continue;
    if (identity_is_replica (identity) && (int)i != replaced)
      return spec_refuse (
        error, spec,
        "is region '%s' under another address, or a clone of its disk; if that has "
        "moved, use 'dmioctl replace'; of a clone, delete the label first",
        leg->names.id);
    if (identity->kind == IDENTITY_LABEL)
      return spec_refuse (
        error, spec,
        "has the label of region '%s'; the mirror takes that disk back by itself, or "
        "with 'dmioctl add' if it has failed; of a clone, use 'dmioctl label clear' first",
        leg->names.id);
  }
  return true;
}

/* REGION was foreign, and has become a leg.  Remove its sidecar, if that is still the log of
 * another mirror or history, and nobody has it open.
 */
static void
discard_sidecar (const struct legs *legs, const struct spec *region)
{
  g_autoptr (Inspections) all = inspections_new ();
  const struct inspection *seen = inspect (all, region), *sidecar = inspect (all, seen->own_log);
  const struct permit permit = permit_of_user (sidecar);
  const struct dm_bdev_options options = { .flags = DM_BDEV_BUFFERED };
  g_autofree char *whose = NULL;
  struct stat st;

  if (!inspection_is (seen, LOCATION_FILE) || !inspection_is (sidecar, LOCATION_FILE))
    return;

  struct block_device *bdev = write_gate_open (seen->own_log, &permit, &options, NULL);
  const char *path = seen->own_log->absolute;
  const enum dm_log_content content =
    bdev != NULL ?
      dm_log_look_at (legs->log, &(struct io_region){ bdev, 0, dm_bdev_sectors (bdev) }, &whose) :
      DM_LOG_NO_LOG;

  if ((content == DM_LOG_OF_OTHER || content == DM_LOG_SPLIT) && lstat (path, &st) == 0 &&
      write_gate_remove (path, S_ISLNK (st.st_mode) ? &st : &sidecar->medium->st) == 0)
    owner_message (legs->owner, "region '%s': %s, the log of %s, is removed, as the user wishes",
                   region->text, path, whose != NULL ? whose : "this mirror without it");
  dm_bdev_close (bdev);
}

/* The mirror examines a leg as soon as it has it, and may begin a resync.  It must not find a
 * sidecar that the user has given up, which would look like a split brain.  The mirror itself
 * overwrites the sidecar of a known leg, unless that is the log of another mirror.
 */
static int
give_to_mirror (const struct adding *s, const struct dm_mirror_leg *leg, bool is_claimed,
                uint64_t replica, char **error)
{
  struct legs *legs = s->legs;
  struct leg_row *row = s->row;
  const bool forced = leg->add == DM_MIRROR_ADD_OVERWRITE;
  int slot = -1;

  if (s->was_open && !is_used (s) && bdev_is_released (row->dev.region.bdev))
    write_gate_redirect (row->dev.region.bdev, row->dev.spec, inspect (s->all, row->dev.spec));
  legs_set (legs, &row->discarding, forced && (s->slot < 0 || is_claimed));
  announce (legs, row, replica);
  if (s->slot < 0 || s->a->prepare (s->a->context, row->dev.id, error))
    slot = closing_add (legs->closing, leg, error);
  if (slot < 0)
    legs_set (legs, &row->announced, false);
  else if (bdev_replica (row->dev.region.bdev) == replica)
    legs_record_identity (legs, row->dev.spec, row->dev.region.bdev, &row->identity, slot);
  if (slot >= 0 && forced)
    discard_sidecar (legs, row->dev.spec);
  legs_set (legs, &row->discarding, false);
  return slot;
}

/* A leg that returns with its data has its room, and has to keep its mtime. */
static bool
allocate (const struct adding *s, const struct dm_mirror_leg *leg, char **error)
{
  const struct inspection *seen =
    s->row->dev.spec->is_uri ? NULL : inspect (s->all, s->row->dev.spec);
  const struct stat *file =
    seen != NULL && inspection_is (seen, LOCATION_FILE) ? &seen->medium->st : NULL;
  const bool is_empty = file != NULL && file->st_blocks == 0;

  return is_used (s) || (s->slot >= 0 && leg->add == DM_MIRROR_ADD && !is_empty) ||
         legs_allocate (s->legs, &s->row->dev, file, error);
}

static int
add_here (const struct adding *s, char **error)
{
  struct legs *legs = s->legs;
  struct leg_row *row = s->row;
  const bool forced = s->a->add == DM_MIRROR_ADD_OVERWRITE;
  AUTO_JUDGEMENT j = { .foreign = NULL };
  g_autofree char *lost = NULL, *why = NULL;

  if (s->was_open && s->slot >= 0 && !is_used (s))
    bdev_welcome (row->dev.region.bdev, forced);

  const uint64_t replica = bdev_replica (row->dev.region.bdev);

  const int replaced =
    s->a->replaces != NULL ? dm_mirror_find_leg (legs->mirror, s->a->replaces) : -1;

  if ((s->slot < 0 && !is_new (s, error)) || !keeps_quorum (legs, row, replaced, error) ||
      !may_be_leg (s, &j, error) || !may_overwrite (s, &lost, error))
    return -1;
  legs_identify (legs, row, s->all);

  struct dm_mirror_leg leg = legs_describe (row);

  leg.add = s->a->add == DM_MIRROR_ADD && j.verdict.kind != DM_MIRROR_VOUCHED ? DM_MIRROR_ADD_FULL :
                                                                                s->a->add;
  leg.replaces = s->a->replaces;
  if ((s->slot < 0 && !dm_mirror_may_add (legs->mirror, &leg, error)) ||
      (!s->was_open && !legs_claim_row (legs, row, forced, error)) || !allocate (s, &leg, error))
    return -1;
  if (!s->was_open)
    legs_identify (legs, row, s->all);
  leg.identity = identity_text (&row->identity);
  if (!s->was_open && (forced || lost != NULL) &&
      !overwrite_discard_rest (row->dev.spec, &row->dev.region, dm_mirror_sectors (legs->mirror),
                               lost != NULL, &why))
    remark (legs->owner, s->a->cmd, G_LOG_LEVEL_MESSAGE, "%s", why);

  const int slot = give_to_mirror (
    s, &leg, j.is_claimed, s->was_open ? replica : bdev_replica (row->dev.region.bdev), error);

  if (slot >= 0)
    overwrite_report (legs->owner, s->a->cmd, row->dev.spec, lost);
  return slot;
}

/* The slot of the leg that is not used and has moved to the row, or -1. */
static int
find_moved (const struct adding *s)
{
  if (s->slot >= 0 || s->a->replaces != NULL || s->a->add != DM_MIRROR_ADD)
    return -1;

  g_autoptr (Membership) log = membership_of_log (s->legs->log);

  return plan_recognise (s->all, log, ~dm_mirror_get_slots (s->legs->mirror).used,
                         s->row->dev.spec);
}

static int
add_or_move (struct legs *legs, struct leg_row *row, const struct legs_addition *a, char **error)
{
  g_autoptr (Inspections) all = inspections_new ();
  const struct spec *spec = row->dev.spec;
  const struct inspection *seen = inspect (all, spec);
  struct adding s = { legs,
                      a,
                      row,
                      all,
                      dm_mirror_find_leg (legs->mirror, row->dev.id),
                      .was_open = row->dev.region.bdev != NULL };
  const int moved = find_moved (&s);

  if (moved >= 0)
    return move_to (legs, all, row, moved, error);
  if (s.slot >= 0 && a->replaces != NULL) { /* before it is opened, as it may be a clone (L8) */
    refuse (error, "region '%s' is a leg already%s", spec->text,
            is_used (&s) ? "" :
                           "; a new disk or file there is taken by 'dmioctl add [--create] PATH'");
    return -1;
  }
  if (!s.was_open)
    row->dev.permit =
      a->recorded != NULL ?
        permit_of_log (a->recorded, seen) :
        labelling_permit (seen, spec, s.slot < 0 && legs->params->label_disks, a->cmd);

  g_autoptr (Record) record = dm_log_record (legs->log);
  /* A leg's number is no consent to overwrite another device at that leg's location (L8). */
  const bool is_named =
    a->recorded == NULL && (g_path_is_absolute (a->text) || a->add != DM_MIRROR_ADD);

  if ((a->recorded != NULL && identity_differs (a->recorded, &seen->identity)) ||
      (!is_named && judge_is_clone (record, seen)) || labelling_is_other_disk (seen, a->cmd))
    spec_refuse (error, spec, "something else is in its place");
  if (*error != NULL || !legs_open_row (legs, row, NULL, error))
    return -1;
  s.target = (struct device){ .spec = row->dev.spec, .region = row->dev.region };
  if (s.was_open)
    s.target.region.bdev = spec->is_uri ? NULL : inspect_open (spec->absolute, NULL).bdev;
  s.source = legs_hold_source (legs);

  const int slot = add_here (&s, error);

  if (s.was_open)
    dm_bdev_close (s.target.region.bdev);
  device_let_go (s.source);
  return slot;
}

int
legs_add (struct legs *legs, const struct legs_addition *a, char **error)
{
  LOCK_CHANGES (legs);
  bool is_new = false;
  struct leg_row *row = find_or_append (legs, a->text, &is_new, error);
  int slot = -1;

  if (row != NULL && !legs_await_row (legs, row))
    spec_refuse (error, row->dev.spec, "is just being opened; try again");
  else if (row != NULL) {
    const bool was_open = row->dev.region.bdev != NULL;

    slot = add_or_move (legs, row, a, error);
    release (legs, row, slot, was_open, is_new);
  }
  return slot;
}
