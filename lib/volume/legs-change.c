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

#include "inspect/backup-header.h"
#include "inspect/identity.h"
#include "volume/legs-private.h"
#include "devices/overwrite.h"
#include "inspect/sidecar.h"

/* Free the rows of removed legs that are closed now. */
static void
free_closed (struct legs *legs)
{
  FOR_EACH (row, legs)
    if (row->removed && dm_mirror_is_closed (legs->mirror, row->slot) &&
        !legs_set (legs, &row->held, true)) {
      legs->retired[row->slot] = row->dev.region.bdev;
      device_retire (legs->devices, &row->dev);
      legs_forget (legs, row);
    }
}

static void
begin_change (struct legs *legs)
{
  pthread_mutex_lock (&legs->change_lock);
  free_closed (legs);
}

static void
end_change (struct legs *legs)
{
  free_closed (legs);
  pthread_mutex_unlock (&legs->change_lock);
}

int
legs_free_slot (struct legs *legs)
{
  unsigned long kept = 0;

  begin_change (legs);
  FOR_EACH (row, legs)
    kept |= row->removed ? 1UL << row->slot : 0;
  const int slot = dm_mirror_free_slot (legs->mirror, kept);
  if (slot >= 0)
    device_close_retired (legs->devices, g_steal_pointer (&legs->retired[slot]));
  end_change (legs);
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
  if (row == NULL)
    return;
  row->slot = slot;
  legs_set (legs, &row->removed, true);
}

/* Is the leg in SLOT on a labelled disk that is, or was, the whole device DISK? */
static bool
is_on_labelled (struct legs *legs, unsigned int slot, const struct spec *disk)
{
  struct dm_log_leg known = { .identity = NULL };

  if (legs->log != NULL)
    dm_log_get_leg (legs->log, slot, &known);
  if (disk->has_sector || !identity_is (known.identity, IDENTITY_LABEL))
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

/* The legs of the mirror, as sets of slots. */
struct slots {
  unsigned long in_sync;
  unsigned long used; /* in sync, or recovering */
  unsigned long missing;
  unsigned long closed; /* missing, or failed by the user */
};

static struct slots
get_slots (struct legs *legs)
{
  struct dm_mirror_status *status = g_new (struct dm_mirror_status, 1);
  struct slots s = { 0 };

  dm_mirror_get_status (legs->mirror, status);
  for (unsigned int i = 0; i < status->num_legs; i++) {
    const struct dm_mirror_leg_status *leg = &status->legs[i];
    const unsigned long bit = 1UL << leg->slot;

    s.in_sync |= leg->state == DM_MIRROR_IN_SYNC ? bit : 0;
    s.used |= leg->state == DM_MIRROR_IN_SYNC || leg->state == DM_MIRROR_RECOVERING ? bit : 0;
    s.missing |= leg->state == DM_MIRROR_MISSING ? bit : 0;
    s.closed |= leg->state == DM_MIRROR_MISSING || leg->by_user ? bit : 0;
  }
  dm_mirror_status_clear (status);
  g_free (status);
  return s;
}

/* R is what dm_mirror_fail or dm_mirror_set_aside has returned. */
static bool
check_failed (struct legs *legs, unsigned int slot, int r, char **error)
{
  const char *id = dm_mirror_leg_id (legs->mirror, slot);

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
  return check_failed (legs, slot, dm_mirror_fail (legs->mirror, slot), error);
}

bool
legs_remove (struct legs *legs, unsigned int slot, char **error)
{
  bool ok;

  begin_change (legs);
  ok = dm_mirror_remove (legs->mirror, slot, error) == 0;
  if (ok)
    set_removed (legs, row_of (legs, slot), slot);
  end_change (legs);
  return ok;
}

/*----------------------------------------------------------------------
 * The row that a user names
 */

/* The row of SPEC, or else of a region that is at the same place by another path.  A disk that has
 * got another device name is not at its place, though a link has followed it: it has to move.
 */
static struct leg_row *
find_place (struct legs *legs, const struct spec *spec)
{
  g_autofree char *id = spec_id (spec), *path = spec_canonical_path (spec);
  struct leg_row *found = legs_find_id (legs, id);

  FOR_EACH (row, legs)
    if (found == NULL && spec_ids_meet (row->id, id) &&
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
  if (slot >= 0 && g_str_has_suffix (dm_mirror_leg_id (legs->mirror, slot), WHEREABOUTS_NOWHERE)) {
    refuse (error, "leg '%s' has no place; name the file or disk that is to be that leg", text);
    return NULL;
  }
  spec = spec_parse_region (slot >= 0 ? dm_mirror_leg_id (legs->mirror, slot) : text, error);
  if (spec == NULL || !spec_is_absolute (spec, error))
    return NULL;
  row = find_place (legs, spec);
  *is_new = row == NULL;
  if (row != NULL && row->removed)
    refuse (error, "region '%s' was removed, and requests to it are still under way; try again",
            spec->text);
  else if (row == NULL && (row = legs_append (legs, spec)) == NULL)
    spec_refuse (error, spec, "there can be at most %zu regions", DM_IO_MAX_REGIONS);
  return *error == NULL ? row : NULL;
}

/* Release ROW.  Unless it is a leg now (SLOT), the table becomes what it was before. */
static void
release (struct legs *legs, struct leg_row *row, int slot, bool was_open, bool is_new)
{
  if (slot < 0 && is_new) {
    legs_forget (legs, row);
    return;
  }
  if (slot >= 0) {
    legs_set (legs, &row->added, true);
  }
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
  g_clear_pointer (&row->stranger, g_free); /* its recovery may need a second try */
  pthread_mutex_unlock (&legs->lock);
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
    return old != NULL && new->file != NULL &&new->file == old->file;
  return server->in_use && strcmp (server->term.owner, claim_term (legs->claim)->owner) == 0 &&
         server->term.count == __atomic_load_n (&old->term_count, __ATOMIC_RELAXED);
}

/* Open ROW, and check all that can refuse its taking the place of the leg in SLOT, whose device is
 * OLD or NULL.  Neither the leg nor the region is changed.
 */
static bool
may_move (struct legs *legs, struct leg_row *row, unsigned int slot, const struct block_device *old,
          char **error)
{
  struct dm_mirror_leg leg;

  device_begin (legs->devices, &row->dev, 0);
  const int err = device_end (legs->devices, &row->dev, 0, old, error);
  if (err == EBUSY && old != NULL && !bdev_is_released (old))
    return refuse (error, "%s (if it is the leg itself, use 'dmioctl fail' first)", *error);
  if (err != 0 || !overwrite_is_unused (&row->dev, error))
    return false;
  struct candidate c = legs_candidate (legs, row->dev.spec, row->dev.region.bdev, (int)slot);
  c.is_moving = true;
  AUTO_JUDGEMENT j = judge_region (legs->log, &c, "add");
  if (j.is_claimed)
    return refuse (error, "%s", j.foreign);
  row->verdict = j.verdict;
  legs_identify (row);
  leg = legs_describe (row);
  return dm_mirror_may_move (legs->mirror, slot, &leg, error);
}

/* ROW, which is held, is where the leg in SLOT is now.  If it is another way to what the leg has
 * open, it is opened anew when that is closed: so the stamp of a file is valid, and a leg server is
 * free.  Returns the new slot, or -1.
 */
static int
move_to (struct legs *legs, struct leg_row *row, unsigned int slot, char **error)
{
  const struct slots s = get_slots (legs);
  const bool was_closed = s.closed & 1UL << slot;
  struct leg_row *old = row_of (legs, slot);
  const struct block_device *bdev =
    old != NULL && !(s.missing & 1UL << slot) ? old->dev.region.bdev : NULL;
  g_autofree char *why = NULL;
  struct dm_mirror_leg leg;
  int new = -1;

  if (!may_move (legs, row, slot, bdev, error))
    return -1;
  const bool reopens = is_other_way (legs, bdev, row->dev.region.bdev);
  if (reopens)
    device_close (legs->devices, &row->dev);
  else if (!legs_claim_row (legs, row, false, error))
    return -1;
  if (!was_closed && !check_failed (legs, slot, dm_mirror_set_aside (legs->mirror, slot), error))
    return -1;
  if (!reopens ||
      (legs_open_row (legs, row, bdev, error) && legs_claim_row (legs, row, false, error))) {
    legs_identify (row);
    leg = legs_describe (row);
    announce (legs, row, bdev_replica (row->dev.region.bdev));
    new = dm_mirror_move (legs->mirror, slot, &leg, error);
  }
  if (new >= 0)
    set_removed (legs, old, slot);
  else if (bdev != NULL && !was_closed) { /* something has failed since the checks */
    device_close (legs->devices, &row->dev);
    leg = legs_describe (old);
    if (dm_mirror_add (legs->mirror, &leg, &why) < 0)
      owner_error (legs->owner, "%s", why);
  }
  return new;
}

int
legs_move (struct legs *legs, unsigned int slot, const char *text, char **error)
{
  struct leg_row *row;
  bool is_new = false;
  int new = -1;

  begin_change (legs);
  row = find_or_append (legs, text, &is_new, error);
  if (row != NULL && !is_new)
    refuse (error, "region '%s' is a leg already", row->dev.spec->text);
  else if (row != NULL && !legs_set (legs, &row->held, true)) {
    new = move_to (legs, row, slot, error);
    release (legs, row, new, false, true);
  }
  end_change (legs);
  return new;
}

/*----------------------------------------------------------------------
 * Adding
 */

/* A leg in sync that can be read now, or NULL. */
static const struct device *
find_source (struct legs *legs, unsigned long in_sync)
{
  for (unsigned int i = 0; i < DM_IO_MAX_REGIONS; i++) {
    const struct leg_row *row = in_sync & 1UL << i ? row_of (legs, i) : NULL;

    if (row != NULL && row->dev.region.bdev != NULL && !bdev_is_away (row->dev.region.bdev))
      return &row->dev;
  }
  return NULL;
}

/* The region is open and locked, so no other mirror can begin to use it now.  Nobody is asked about
 * one that the mirror will refuse.  If the mirror has had it open, it has closed it or cannot use
 * it: then a file or disk is opened once more to be read, and an NBD server is not asked.
 */
static bool
may_overwrite (struct legs *legs, const struct leg_row *row, bool was_open,
               const struct legs_addition *a, char **lost, char **error)
{
  const int slot = dm_mirror_find_leg (legs->mirror, row->id);
  const struct slots s = get_slots (legs);
  const struct device *source = find_source (legs, s.in_sync);
  struct block_device *again = NULL;
  struct device target = row->dev;
  bool may;

  if (target.region.count < dm_mirror_sectors (legs->mirror) || (slot >= 0 && s.used & 1UL << slot))
    return true;
  if (slot < 0)
    return overwrite_may_add_leg (&target, NULL, legs->log, a->dialogue, lost, error);
  if (was_open && !target.spec->is_uri)
    target.region.bdev = again = sidecar_open_to_read (target.spec->absolute, NULL).bdev;
  if (source == NULL || (was_open && again == NULL))
    may = overwrite_is_unused (&target, error);
  else
    may = overwrite_may_add_leg (&target, source, legs->log, a->dialogue, lost, error);
  dm_bdev_close (again);
  return may;
}

/* A device that the mirror has had open may be closed: then it is opened once more to be sampled.
 */
static struct judgement
judge_row (struct legs *legs, const struct leg_row *row, bool was_open,
           const struct legs_addition *a)
{
  const struct device *source = find_source (legs, get_slots (legs).in_sync);
  struct candidate c = legs_candidate (legs, row->dev.spec, row->dev.region.bdev,
                                       dm_mirror_find_leg (legs->mirror, row->id));
  struct io_region region = row->dev.region;
  struct judgement j;

  if (was_open)
    region.bdev =
      row->dev.spec->is_uri ? NULL : sidecar_open_to_read (row->dev.spec->absolute, NULL).bdev;
  c.region = region.bdev != NULL ? &region : NULL;
  c.source = source != NULL ? &source->region : NULL;
  j = judge_region (legs->log, &c, a->replaces != NULL ? "replace" : "add");
  if (was_open)
    dm_bdev_close (region.bdev);
  return j;
}

static bool
is_used (struct legs *legs, const struct leg_row *row)
{
  const int slot = dm_mirror_find_leg (legs->mirror, row->id);

  return slot >= 0 && get_slots (legs).used & 1UL << slot;
}

/* A replica that a leg has which is not open.  It may only replace that very leg. */
static bool
is_new_replica (struct legs *legs, const struct leg_row *row, const char *replaces, char **error)
{
  g_autofree char *identity = identity_of_open (row->dev.spec, row->dev.region.bdev);
  const int replaced = replaces != NULL ? dm_mirror_find_leg (legs->mirror, replaces) : -1;
  struct dm_log_leg leg;

  for (unsigned int i = 0;
       identity_replica (identity) != NULL && dm_log_next_leg (legs->log, &i, &leg); i++)
    if ((int)i != replaced && same_identity (leg.identity, identity))
      return spec_refuse (error, row->dev.spec,
                          "is region '%s' under another address, or a clone of its disk; if that "
                          "has moved, use 'dmioctl replace'; of a clone, delete the label first",
                          leg.id);
  return true;
}

/* A disk that was pulled stays in sync if it was the last.  As a new leg it would be overwritten.
 */
static bool
is_new_disk (struct legs *legs, const struct leg_row *row, char **error)
{
  g_autofree char *identity = identity_of_open (row->dev.spec, row->dev.region.bdev);
  const unsigned long in_sync = get_slots (legs).in_sync;
  struct dm_log_leg leg;

  for (unsigned int i = 0; dm_log_next_leg (legs->log, &i, &leg); i++)
    if (in_sync & 1UL << i && identity_is (identity, IDENTITY_LABEL) &&
        same_identity (leg.identity, identity) && row_of (legs, i) != NULL &&
        !spec_exists (row_of (legs, i)->dev.spec))
      return spec_refuse (
        error, row->dev.spec,
        "is region '%s' under a new name, and that is in sync; use 'dmioctl fail' "
        "first, or if it is the last one, restart the server",
        leg.id);
  return true;
}

/* The mirror examines a leg as soon as it has it, and may begin to recover it.  It must not find a
 * sidecar that the user gives up: that would be a split brain.  That of a KNOWN leg it overwrites
 * itself, unless it is the log of another mirror.
 */
static int
add_here (struct legs *legs, struct leg_row *row, bool known, const struct legs_addition *a,
          char **error)
{
  const bool was_open = row->dev.region.bdev != NULL, forced = a->add == DM_MIRROR_ADD_OVERWRITE;
  g_autofree char *lost = NULL;
  struct dm_mirror_leg leg;
  int slot;

  if (!legs_open_row (legs, row, NULL, error) ||
      (!known &&
       !(is_new_replica (legs, row, a->replaces, error) && is_new_disk (legs, row, error))))
    return -1;
  if (was_open && known && !is_used (legs, row))
    bdev_welcome (row->dev.region.bdev, forced);
  uint64_t replica = bdev_replica (row->dev.region.bdev);
  AUTO_JUDGEMENT j = judge_row (legs, row, was_open, a);
  if (a->add < j.consent)
    refuse (error, "%s", j.foreign);
  if (*error != NULL || !may_overwrite (legs, row, was_open, a, &lost, error))
    return -1;
  legs_identify (row);
  leg = legs_describe (row);
  leg.add = a->add;
  if (a->add == DM_MIRROR_ADD && j.verdict.kind != DM_MIRROR_VOUCHED)
    leg.add = DM_MIRROR_ADD_FULL;
  leg.replaces = a->replaces;
  if ((!known && !dm_mirror_may_add (legs->mirror, &leg, error)) ||
      (!was_open && !legs_claim_row (legs, row, forced, error)))
    return -1;
  if (!was_open)
    replica = bdev_replica (row->dev.region.bdev);
  if (forced && !was_open) {
    g_autofree char *why =
      backup_header_discard (row->dev.spec, &row->dev.region, dm_mirror_sectors (legs->mirror));

    if (why != NULL)
      remark (legs->owner, a->dialogue, G_LOG_LEVEL_MESSAGE, "%s", why);
  }
  legs_set (legs, &row->discarding, forced && (!known || j.is_claimed));
  announce (legs, row, replica);
  slot = dm_mirror_add (legs->mirror, &leg, error);
  if (slot >= 0) {
    overwrite_report (legs->owner, a->dialogue, row->dev.spec, lost);
    if (bdev_replica (row->dev.region.bdev) == replica)
      legs_record_identity (legs, row->dev.spec, row->dev.region.bdev, slot);
    if (forced)
      sidecar_discard (row->dev.spec, legs->log, legs->owner);
  }
  else
    legs_set (legs, &row->announced, false);
  legs_set (legs, &row->discarding, false);
  return slot;
}

static int
add_or_move (struct legs *legs, struct leg_row *row, const struct legs_addition *a, char **error)
{
  const bool known = dm_mirror_find_leg (legs->mirror, row->id) >= 0;
  int moved = -1;

  if (!known && a->add == DM_MIRROR_ADD && a->replaces == NULL) {
    legs_identify (row);
    moved = legs_match_moved (legs, row, ~get_slots (legs).used);
  }
  return moved >= 0 ? move_to (legs, row, moved, error) : add_here (legs, row, known, a, error);
}

int
legs_add (struct legs *legs, const struct legs_addition *a, char **error)
{
  struct leg_row *row;
  bool is_new = false;
  int slot = -1;

  begin_change (legs);
  row = find_or_append (legs, a->text, &is_new, error);
  if (row != NULL && legs_set (legs, &row->held, true))
    spec_refuse (error, row->dev.spec, "is just being opened; try again");
  else if (row != NULL) {
    const bool was_open = row->dev.region.bdev != NULL;

    slot = add_or_move (legs, row, a, error);
    release (legs, row, slot, was_open, is_new);
  }
  end_change (legs);
  return slot;
}

/*----------------------------------------------------------------------
 * A larger volume
 */

/* Set SECTORS to the size that the region in each slot has now.  Returns the smallest, or NULL. */
static const struct device *
find_sizes (struct legs *legs, sector_t *sectors, char **error)
{
  const unsigned long missing = get_slots (legs).missing;
  const struct device *smallest = NULL;
  struct dm_log_leg leg;

  for (unsigned int i = 0; dm_log_next_leg (legs->log, &i, &leg); i++) {
    struct leg_row *row = missing & 1UL << i ? NULL : row_of (legs, i);

    if (row == NULL || row->dev.region.bdev == NULL || bdev_is_released (row->dev.region.bdev)) {
      refuse (error,
              "region '%s' is not used, so its size is not known; use 'dmioctl add' or 'dmioctl "
              "remove' first",
              dm_mirror_leg_id (legs->mirror, i));
      return NULL;
    }
    if (!device_resize (legs->devices, &row->dev, error))
      return NULL;
    sectors[i] = row->dev.region.count;
    if (smallest == NULL || sectors[i] < smallest->region.count)
      smallest = &row->dev;
  }
  return smallest;
}

/* The sizes of the regions are recorded also if the volume keeps its own, as the next start
 * compares them.
 */
static bool
grow (struct legs *legs, legs_make_room *make_room, void *context, struct dialogue *dialogue,
      char **error)
{
  const sector_t unit = dm_mirror_block_size (legs->mirror) / DM_IO_SECTOR_SIZE;
  const sector_t before = dm_mirror_sectors (legs->mirror);
  sector_t sectors[DM_IO_MAX_REGIONS] = { 0 }, volume;
  const struct device *smallest = find_sizes (legs, sectors, error);
  g_autofree char *limit = NULL;
  int r;

  if (smallest == NULL)
    return false;
  volume = MAX (smallest->region.count / unit * unit, before);
  if (volume > before)
    volume = make_room (context, volume, dialogue, &limit);
  r = dm_mirror_grow (legs->mirror, volume, sectors);
  if (r < 0)
    return refuse (error, "the volume cannot grow: %s: %s",
                   r == -EIO ? "the log cannot be written" :
                               "its log or checksums cannot be made larger",
                   g_strerror (-r));
  if (volume == before && limit != NULL)
    return refuse (error, "the volume cannot grow: %s", limit);
  if (limit != NULL)
    remark (legs->owner, dialogue, G_LOG_LEVEL_CRITICAL,
            "the volume stays smaller than its regions: %s", limit);
  if (volume == before &&
      (bdev_is_away (smallest->region.bdev) || bdev_is_given_up (smallest->region.bdev)))
    return refuse (error,
                   "the volume cannot grow: region '%s' cannot be reached, so its size is not "
                   "known; try again after 'dmioctl wait'",
                   smallest->spec->text);
  return volume != before ||
         refuse (error,
                 "the volume cannot grow: region '%s' has %" PRIu64 " bytes; make it and all "
                 "others larger first%s",
                 smallest->spec->text, smallest->region.count * DM_IO_SECTOR_SIZE,
                 smallest->spec->is_uri ?
                   ", and then restart their servers one by one, or start this one again with "
                   "grow=yes, as an NBD server tells its new size only to new connections" :
                   "");
}

bool
legs_grow (struct legs *legs, legs_make_room *make_room, void *context, struct dialogue *dialogue,
           char **error)
{
  bool ok;

  begin_change (legs);
  ok = grow (legs, make_room, context, dialogue, error);
  end_change (legs);
  return ok;
}
