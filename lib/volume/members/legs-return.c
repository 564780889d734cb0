/* dmio
 * Copyright the dmio authors
 * SPDX-License-Identifier: BSD-3-Clause
 */

/* Legs that return by themselves: they are judged, and opened if they were missing. */

#include <config.h>

#include <stdlib.h>
#include <string.h>

#include "base/clock.h"
#include "block-device/file/open-file.h"
#include "block-device/nbd/block-device-nbd.h"
#include "devices/overwrite.h"
#include "dm-log/log-unread.h"
#include "volume/members/legs-private.h"

/* The back-off after the mirror has refused a leg that was missing. */
#define REFUSED_NSEC (60 * NSEC_PER_SEC)

/* True, with the verdict in *KNOWN, if a command has just judged the leg, or if it is the same
 * foreign device as before, which is then not opened or read again.  IDENTITY may be NULL.
 */
static bool
is_judged (struct legs *legs, const char *id, const struct identity *identity, uint64_t replica,
           struct dm_mirror_verdict *known)
{
  bool is = true;

  pthread_mutex_lock (&legs->lock);

  const struct leg_row *row = legs_find_id (legs, id);

  if (row != NULL && row->announced && (replica == 0 || replica == row->judged_replica))
    *known = (struct dm_mirror_verdict){ .kind = DM_MIRROR_VOUCHED };
  else if (row == NULL || (identity != NULL && identity->kind != IDENTITY_NONE &&
                           strcmp (row->foreign.text, identity->text) == 0))
    *known = (struct dm_mirror_verdict){ .kind = DM_MIRROR_FOREIGN };
  else
    is = false;
  pthread_mutex_unlock (&legs->lock);
  return is;
}

static void
remember_foreign (struct legs *legs, const char *id, const struct identity *identity)
{
  pthread_mutex_lock (&legs->lock);

  struct leg_row *row = legs_find_id (legs, id);

  if (row != NULL)
    row->foreign = identity != NULL ? *identity : identity_parse (NULL);
  pthread_mutex_unlock (&legs->lock);
}

/* REGION is NULL if the leg is not open yet.  A foreign device is remembered only if samples have
 * shown it.
 */
static struct judgement
judge (struct legs *legs, struct inspections *all, const char *id, const struct io_region *region,
       const struct io_region *source)
{
  AUTO_SPEC *spec = legs_find_spec (legs, id);
  struct block_device *bdev = region != NULL ? region->bdev : NULL;
  const struct identity *identity = spec != NULL ? &legs_inspect (all, spec, bdev)->identity : NULL;
  const struct candidate c = { spec,
                               dm_mirror_find_leg (legs->mirror, id),
                               .is_open = bdev != NULL,
                               .is_accepted = bdev != NULL,
                               .region = region,
                               .source = source };
  struct judgement j = { .verdict.kind = DM_MIRROR_FOREIGN };

  if (spec == NULL || c.slot < 0 ||
      is_judged (legs, id, identity, bdev != NULL ? bdev_replica (bdev) : 0, &j.verdict))
    return j;
  j = legs_judge (legs, all, c, bdev, "add");
  remember_foreign (
    legs, id,
    j.foreign != NULL && !j.is_claimed && identity->kind != IDENTITY_LABEL ? identity : NULL);

  /* It, or each leg in sync, cannot be read now; or what is open is not what has been judged. */
  if (bdev != NULL && (j.needs_samples || bdev_place (bdev) != BDEV_IN_PLACE ||
                       inspection_is (inspect (all, spec), LOCATION_SILENT)))
    j.verdict.kind = DM_MIRROR_FOREIGN;
  return j;
}

void
legs_admit (struct legs *legs, const char *id, const struct io_region *region,
            const struct io_region *source, struct dm_mirror_admission *admission)
{
  g_autoptr (Inspections) all = inspections_new ();
  const struct judgement j = judge (legs, all, id, region, source);

  admission->verdict = j.verdict;
  admission->foreign = j.foreign;
  if (j.is_log_unread)
    admission->reason = JUDGE_LOG_UNREAD ": see the log of the server";
}

bool
legs_is_unclaimed (struct legs *legs, const char *id, char **error)
{
  g_autoptr (Inspections) all = inspections_new ();
  AUTO_SPEC *spec = legs_find_spec (legs, id);
  const struct candidate c = { spec, dm_mirror_find_leg (legs->mirror, id), .is_open = true,
                               .is_accepted = true };
  struct dm_mirror_verdict verdict;

  if (spec == NULL || c.slot < 0 || is_judged (legs, id, NULL, 0, &verdict))
    return true;

  AUTO_JUDGEMENT j = legs_judge (legs, all, c, NULL, "add");

  return !j.is_claimed || refuse (error, "%s", j.foreign);
}

unsigned long
legs_awaited (struct legs *legs)
{
  struct dm_log_leg leg;
  unsigned long slots = 0;

  for (unsigned int slot = 0; dm_log_next_leg (legs->log, &slot, &leg); slot++) {
    pthread_mutex_lock (&legs->lock);

    const struct leg_row *row = legs_find_id (legs, leg.id);

    slots |= leg.foreign && row != NULL && row->is_awaited ? 1UL << slot : 0;
    pthread_mutex_unlock (&legs->lock);
  }
  return slots;
}

bool
legs_is_free (struct legs *legs, const struct spec *spec, char **error)
{
  g_autoptr (Inspections) all = inspections_new ();
  AUTO_JUDGEMENT j = legs_judge (legs, all, (struct candidate){ spec, .slot = -1 }, NULL, "add");

  return !j.is_claimed || refuse (error, "%s", j.foreign);
}

bool
legs_has_own_history (struct legs *legs, unsigned int slot)
{
  g_autoptr (Inspections) all = inspections_new ();
  AUTO_SPEC *spec = legs_find_spec (legs, dm_mirror_leg_id (legs->mirror, slot));
  const struct inspection *seen = inspect (all, spec);
  const struct membership *own = inspect (all, seen->own_log)->log;
  g_autoptr (Membership) log = membership_of_log (legs->log);

  if (log->log.super.legs[slot].foreign)
    return inspection_exists (seen);
  return own != NULL && strcmp (own->log.uuid, log->log.uuid) == 0 &&
         (!log_description_knows_no_more (&own->log, &log->log) ||
          membership_is_ahead (own, inspection_mtime (seen), log));
}

/* Report what is overwritten in a file or disk, unless init=sync or a command has done so. */
void
legs_before_recovery (struct legs *legs, const char *id, const struct io_region *region,
                      const struct io_region *source)
{
  AUTO_SPEC *spec = legs_find_spec (legs, id);
  const int slot = dm_mirror_find_leg (legs->mirror, id);

  pthread_mutex_lock (&legs->lock);

  struct leg_row *row = legs_find_id (legs, id);
  const bool announced = row == NULL || row->announced;

  if (row != NULL) {
    row->announced = false;
    g_clear_pointer (&row->refusal, g_free);
  }
  pthread_mutex_unlock (&legs->lock);
  if (spec == NULL || source == NULL || slot < 0)
    return;

  g_autoptr (Inspections) all = inspections_new ();
  const struct admitted disk = write_gate_admitted (region->bdev);

  legs_record_identity (
    legs, spec, region->bdev,
    region->bdev->gate != NULL ? &disk.identity : &legs_inspect (all, spec, region->bdev)->identity,
    slot);
  if (!announced && !spec->is_uri)
    overwrite_report_resync (legs->owner, spec, region, source);
}

/*----------------------------------------------------------------------
 * Legs that are missing
 */

static bool
is_foreign (struct legs *legs, struct leg_row *row, unsigned int slot, struct inspections *all,
            const struct io_region *source)
{
  const struct io_region *region = row->dev.region.bdev != NULL ? &row->dev.region : NULL;
  AUTO_JUDGEMENT j = judge (legs, all, row->dev.id, region, source);

  if (j.foreign != NULL)
    legs_report_foreign (legs, row, dm_mirror_leg_number (legs->mirror, slot), j.foreign);
  if (j.is_ahead && inspect (all, row->dev.spec)->identity.kind == IDENTITY_LABEL)
    log_write_off (legs->log, slot);
  if (j.is_ahead)
    dm_mirror_note_left (legs->mirror, slot, j.foreign, true);
  return j.verdict.kind == DM_MIRROR_FOREIGN;
}

/* A device with the log of another mirror is not even opened: that mirror may be starting. */
static bool
open_missing (struct legs *legs, struct leg_row *row, unsigned int slot, char **error)
{
  g_autoptr (Inspections) all = inspections_new ();
  struct dm_log_leg known;

  if (inspection_is (inspect (all, row->dev.spec), LOCATION_ABSENT))
    return refuse (error, "region '%s': is not there", row->dev.spec->text);
  if (is_foreign (legs, row, slot, all, NULL))
    return refuse (error, "region '%s': is foreign", row->dev.spec->text);
  dm_log_get_leg (legs->log, slot, &known);

  const struct identity recorded = identity_parse (known.identity);

  row->dev.permit = permit_of_log (&recorded, inspect (all, row->dev.spec));
  if (!legs_open_row (legs, row, NULL, error) || !legs_claim_row (legs, row, false, error))
    return false;
  legs_identify (legs, row, all);

  AUTO_HELD *source = legs_hold_source (legs);

  return !is_foreign (legs, row, slot, all, source != NULL ? &source->region : NULL) ||
         refuse (error, "region '%s': is foreign", row->dev.spec->text);
}

static void
reopen (struct legs *legs, struct leg_row *row, unsigned int slot)
{
  g_autofree char *why = NULL;
  const char *const fault = row->dev.fault;

  if (!open_missing (legs, row, slot, &why)) {
    owner_debug (legs->owner, "%s", why);
    if (row->dev.fault != fault)
      dm_mirror_note_left (legs->mirror, slot, row->dev.fault ?: why, false);
  }
  else if (dm_mirror_attach (legs->mirror, slot, &row->dev.region, &why)) {
    device_set_in_use (legs->devices, &row->dev);
    return;
  }
  else if (why != NULL) {
    legs_report_foreign (legs, row, dm_mirror_leg_number (legs->mirror, slot), why);
    row->retry_at = clock_now () + REFUSED_NSEC;
  }
  device_close (legs->devices, &row->dev);
}

static bool
hold (struct legs *legs, struct leg_row *row)
{
  pthread_mutex_lock (&legs->lock);
  const bool ok = !row->held && !row->removed;

  row->held |= ok;
  pthread_mutex_unlock (&legs->lock);
  return ok;
}

bool
legs_reopen (struct legs *legs)
{
  bool any = false;

  FOR_EACH (row, legs) {
    const struct dm_mirror_slots slots = dm_mirror_get_slots (legs->mirror);
    const int slot =
      dm_mirror_find_leg (legs->mirror, __atomic_load_n (&row->dev.id, __ATOMIC_ACQUIRE));

    if (slot < 0 || !(slots.missing & ~slots.by_user & 1UL << slot))
      continue;
    any = true;
    if (!hold (legs, row))
      continue;
    if (row->dev.region.bdev == NULL && clock_now () >= row->retry_at &&
        !g_str_has_suffix (row->dev.id, MEMBERSHIP_NOWHERE) && !claim_is_lost (legs->claim))
      reopen (legs, row, slot);
    legs_set (legs, &row->held, false);
  }
  return any;
}

/*----------------------------------------------------------------------
 * Disks that have another name now
 */

struct following {
  struct legs *legs;
  legs_follower *follow;
  void *context;
  bool stays_closed; /* the leg */
};

/* Give the leg in SLOT this ID, in memory.  Its ROW may be NULL. */
static void
set_id (struct legs *legs, unsigned int slot, struct leg_row *row, const char *name, const char *id)
{
  dm_mirror_set_place (legs->mirror, slot, name, id);
  if (row != NULL)
    device_relocate (legs->devices, &row->dev, NULL, id);
}

/* The same, and in the log. */
static bool
change_id (const struct following *f, unsigned int slot, struct leg_row *row, const char *name,
           const char *id)
{
  if (dm_log_move_leg (f->legs->log, slot, id) < 0)
    return false;
  set_id (f->legs, slot, row, name, id);
  return true;
}

/* Take the location ID from another absent leg that still has it.  The last leg in sync stays in
 * use.
 */
static bool
vacate (const struct following *f, const char *id)
{
  struct dm_mirror *mirror = f->legs->mirror;
  const int slot = dm_mirror_find_leg (mirror, id);
  struct leg_row *row = legs_find_id (f->legs, id);

  if (slot < 0 || strcmp (dm_mirror_leg_id (mirror, slot), id) != 0)
    return row == NULL;
  if (row != NULL && !legs_await_row (f->legs, row))
    return false;

  g_autofree char *nowhere = legs_id_nowhere (id, dm_mirror_leg_number (mirror, slot));
  const bool ok = change_id (f, slot, row, nowhere, nowhere);

  AUTO_SPEC *spec = ok && row != NULL ? spec_nowhere (row->dev.spec) : NULL;

  if (spec != NULL)
    device_relocate (f->legs->devices, &row->dev, spec, NULL);
  if (ok)
    f->follow (f->context, id, nowhere, NULL);
  if (row != NULL)
    legs_set (f->legs, &row->held, false);
  return ok;
}

int
legs_find_displaced (struct legs *legs, const struct spec *spec)
{
  g_autoptr (Inspections) all = inspections_new ();
  g_autofree char *id = spec_id (spec);
  const int slot = dm_mirror_find_leg (legs->mirror, id);
  struct dm_log_leg leg;

  if (slot < 0 || dm_mirror_get_slots (legs->mirror).used & 1UL << slot)
    return -1;
  dm_log_get_leg (legs->log, slot, &leg);

  const struct identity known = identity_parse (leg.identity), *is = &inspect (all, spec)->identity;

  return is->kind == IDENTITY_LABEL && identity_differs (&known, is) ? slot : -1;
}

void
legs_vacate (struct legs *legs, const struct spec *spec, legs_follower *follow, void *context)
{
  g_autofree char *id = spec_id (spec);

  pthread_mutex_lock (&legs->change_lock);
  if (legs_find_displaced (legs, spec) >= 0)
    vacate (&(struct following){ legs, follow, .context = context }, id);
  pthread_mutex_unlock (&legs->change_lock);
}

/* ROW is held, and closed. */
static bool
relocate (const struct following *f, unsigned int slot, struct leg_row *row, struct spec *spec,
          const struct inspection *seen)
{
  struct legs *legs = f->legs;
  const char *old_id = dm_mirror_leg_id (legs->mirror, slot);
  g_autofree char *id = spec_id (spec);
  const bool moves = strcmp (id, old_id) != 0;
  char *why = NULL;

  if (moves && !(vacate (f, id) && change_id (f, slot, row, spec->text, id)))
    return false;
  if (moves)
    notice (&legs->owner->notices, NOTICE_LEG_MOVED, (int)dm_mirror_leg_number (legs->mirror, slot),
            spec->text, "region '%s': is leg %u of the mirror, which has moved from %s", spec->text,
            dm_mirror_leg_number (legs->mirror, slot), old_id);
  if (row == NULL)
    return legs_append (legs, spec) != NULL;
  device_relocate (legs->devices, &row->dev, spec, NULL);
  g_free (row->first_path);
  row->first_path = g_strdup (seen->medium->path);
  row->retry_at = 0;
  f->follow (f->context, old_id, row->dev.id, seen);
  if (row->dev.region.bdev == NULL || f->stays_closed)
    return true;
  write_gate_redirect (row->dev.region.bdev, spec, seen);
  closing_reopen_pulled (legs->closing, slot, &why);
  if (why != NULL)
    legs_report_foreign (legs, row, dm_mirror_leg_number (legs->mirror, slot), why);
  free (why);
  return !bdev_is_released (row->dev.region.bdev);
}

bool
legs_follow_disk (struct legs *legs, unsigned int slot, struct spec *spec,
                  const struct inspection *seen, bool is_command, legs_follower *follow,
                  void *context)
{
  bool ok = false;

  if ((is_command ? pthread_mutex_lock : pthread_mutex_trylock) (&legs->change_lock) != 0)
    return false;

  const char *id = dm_mirror_leg_id (legs->mirror, slot);
  struct leg_row *row = legs_find_id (legs, id);
  const bool is_wanted = dm_mirror_find_leg (legs->mirror, id) == (int)slot;
  const bool stays_closed = is_command || dm_mirror_get_slots (legs->mirror).by_user & 1UL << slot;

  if (is_wanted && (row == NULL || hold (legs, row))) {
    struct block_device *bdev = row != NULL ? row->dev.region.bdev : NULL;

    /* A disk that is open under this very name has only failed. */
    if (bdev != NULL && !bdev_is_released (bdev) && spec == row->dev.spec &&
        bdev->file->st.st_rdev == seen->medium->st.st_rdev)
      ok = true;
    else if (bdev == NULL || bdev_release (bdev) >= 0)
      ok = relocate (&(struct following){ legs, follow, context, stays_closed }, slot, row, spec,
                     seen);
    if (row != NULL)
      legs_set (legs, &row->held, false);
  }
  pthread_mutex_unlock (&legs->change_lock);
  return ok;
}

/*----------------------------------------------------------------------
 * Machines that have another address now
 */

/* A leg keeps its options.  Its ROW is held, or NULL. */
static struct spec *
moved_spec (const struct leg_row *row, struct spec *to)
{
  return row != NULL ? spec_moved_to (row->dev.spec, to->absolute) : spec_ref (to);
}

/* The log has the leg in SLOT at SPEC now. */
static bool
redirect (struct legs *legs, unsigned int slot, struct leg_row *row, struct spec *spec)
{
  g_autofree char *id = spec_id (spec);

  set_id (legs, slot, row, spec->text, id);
  if (row == NULL)
    return legs_append (legs, spec) != NULL;
  device_relocate (legs->devices, &row->dev, spec, NULL);
  row->retry_at = 0;
  if (row->dev.region.bdev != NULL)
    nbdev_redirect (row->dev.region.bdev, spec->absolute);
  return true;
}

/* REPLICA was seen at TO.  But the leg may just have taken a new one at its present location, and
 * then stays.  It is first sent to TO, so that it cannot do that after this check.
 */
static bool
move_leg (struct legs *legs, unsigned int slot, struct leg_row *row, struct spec *to,
          uint64_t replica)
{
  struct block_device *bdev = row != NULL ? row->dev.region.bdev : NULL;
  const bool is_open = bdev != NULL && !bdev_is_released (bdev);
  AUTO_SPEC *spec = moved_spec (row, to);
  g_autofree char *id = spec_id (spec);

  if (is_open)
    nbdev_redirect (bdev, spec->absolute);

  const bool stays = is_open && bdev_replica (bdev) != 0 && bdev_replica (bdev) != replica;

  if (!stays && dm_log_move_leg (legs->log, slot, id) == 0)
    return redirect (legs, slot, row, spec);
  if (is_open)
    nbdev_redirect (bdev, row->dev.spec->absolute);
  return false;
}

/* True if the leg of ROW has taken REPLICA for its own, at its present location, and has a source
 * for its resync; the two legs then swap their identities instead (Q1).  The leg is first sent to
 * SPEC, so that it cannot take the replica after this check.
 */
static bool
has_taken_replica (struct legs *legs, struct leg_row *row, uint64_t replica,
                   const struct spec *spec)
{
  struct block_device *bdev = row != NULL ? row->dev.region.bdev : NULL;

  if (bdev == NULL || bdev_is_released (bdev))
    return false;
  nbdev_redirect (bdev, spec->absolute);

  AUTO_HELD *source = legs_hold_source (legs);

  return bdev_replica (bdev) == replica && source != NULL;
}

/* The same if the leg in OTHER is at TO, where REPLICA was seen.  No two legs may have one id
 * meanwhile.
 */
static bool
trade_locations (struct legs *legs, unsigned int slot, struct leg_row *row, unsigned int other,
                 struct spec *to, uint64_t replica)
{
  const char *id = dm_mirror_leg_id (legs->mirror, other);
  struct leg_row *other_row = legs_find_id (legs, id);
  g_autofree char *nowhere = legs_id_nowhere (id, dm_mirror_leg_number (legs->mirror, other));
  AUTO_SPEC *from = spec_parse_region (dm_mirror_leg_id (legs->mirror, slot), NULL);
  bool ok = false;

  if (from == NULL || (other_row != NULL && !legs_await_row (legs, other_row)))
    return false;

  AUTO_SPEC *spec = moved_spec (row, to);
  AUTO_SPEC *other_spec = moved_spec (other_row, from);
  g_autofree char *new_id = spec_id (spec), *other_id = spec_id (other_spec);
  const bool is_taken = has_taken_replica (legs, other_row, replica, other_spec);
  if (!is_taken && dm_log_move_two_legs (legs->log, (unsigned int[]){ slot, other },
                                         (const char *[]){ new_id, other_id }) == 0) {
    set_id (legs, other, other_row, nowhere, nowhere);
    ok = redirect (legs, slot, row, spec);
    ok &= redirect (legs, other, other_row, other_spec);
  }
  else if (other_row != NULL && other_row->dev.region.bdev != NULL)
    nbdev_redirect (other_row->dev.region.bdev, other_row->dev.spec->absolute);
  if (other_row != NULL)
    legs_set (legs, &other_row->held, false);
  return ok || is_taken;
}

bool
legs_follow_machine (struct legs *legs, unsigned int slot, const char *from, struct spec *spec,
                     uint64_t replica, char **error)
{
  LOCK_CHANGES (legs);
  g_autofree char *id = spec_id (spec);
  const int other = dm_mirror_find_leg (legs->mirror, id);
  struct leg_row *row = legs_find_id (legs, from);

  if (other == (int)slot)
    return true;
  if (dm_mirror_find_leg (legs->mirror, from) != (int)slot ||
      (row != NULL && !legs_await_row (legs, row)))
    return refuse (error, "its leg is just being changed");

  const bool ok = other >= 0 ? trade_locations (legs, slot, row, other, spec, replica) :
                               move_leg (legs, slot, row, spec, replica);
  if (row != NULL)
    legs_set (legs, &row->held, false);
  return ok || refuse (error, "the new address cannot be recorded now");
}
