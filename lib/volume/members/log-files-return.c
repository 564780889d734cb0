/* dmio
 * Copyright the dmio authors
 * SPDX-License-Identifier: BSD-3-Clause
 */

/* Copies that are opened while the mirror runs: on a retry, or when their leg or disk returns. */

#include <config.h>

#include <errno.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "assemble/judge.h"
#include "base/clock.h"
#include "block-device/file/open-file.h"
#include "block-device/file/timeout/timeout.h"
#include "cluster/machine.h"
#include "devices/overwrite.h"
#include "dm-log/record.h"
#include "inspect/sidecar.h"
#include "volume/members/log-files-private.h"

/* Between two attempts to open copies that log= names. */
#define RETRY_NSEC (5 * NSEC_PER_SEC)

/*----------------------------------------------------------------------
 * Copies that were not open when the mirror started
 */

/* A leg's own copy must be on that leg's open disk; any other copy on the recorded disk. */
static bool
find_permit (struct log_files *f, struct copy *c, char **error)
{
  const struct admitted disk = devices_admitted_leg (f->devices, c->leg);

  c->dev.permit = (struct permit){ .recorded = disk.identity,
                                   .hardware = disk.hardware,
                                   .is_no_disk = disk.identity.kind == IDENTITY_NONE };
  if (c->leg != NULL || c->dev.spec->is_uri)
    return true;

  g_autoptr (Inspections) all = inspections_new ();
  const struct inspection *seen = inspect (all, c->dev.spec);
  g_autoptr (Membership) log = membership_of_log (f->log);

  c->dev.permit = permit_of_log (&seen->identity, seen);
  c->is_other = copy_is_other (c, &c->dev.known, seen, log);
  *error = judge_copy (log, c->dev.spec, &c->dev.known, seen,
                       judge_is_clone (log->log.record, seen), f->params->state == NULL);
  return *error == NULL;
}

/* Open a copy and give it to the log.  Returns 0, or a positive errno and a message. */
static int
open_late (struct log_files *f, struct copy *c, char **error)
{
  int err = find_permit (f, c, error) ? copy_open (f, c, 0, error) : EXDEV;
  g_autofree char *lost = NULL;

  if (err == 0 && ((c->is_other && !overwrite_may_start_copy (&c->dev, true, &lost, error)) ||
                   !claim_device (f->claim, c->dev.spec, c->dev.region.bdev, true, false, error))) {
    device_close (f->devices, &c->dev);
    err = EBUSY;
  }
  if (err != 0)
    return err;
  copy_catch_up (f, c, f->log);
  copy_give_to_log (f, c);
  return 0;
}

/* The start may not have been able to create its file. */
static void
retry_named (struct log_files *f, struct copy *c)
{
  g_autofree char *why = NULL;
  sector_t least, whole;

  dm_log_copy_sizes (f->log, &least, &whole);
  if (c->is_other &&
      c->dev.known.kind == IDENTITY_FILE) /* create it again once the other file has gone */
    c->mode = S_IRUSR | S_IWUSR;
  if (c->mode != 0 && !timeout_path_hangs (c->dev.spec->absolute, NULL) &&
      (c->dev.remains != REMAINS_NONE || access (c->dev.spec->absolute, F_OK) == -1) &&
      copy_create (c, whole, &why))
    owner_message (
      f->owner, "log copy '%s': did not exist or was cut short, and is made from the other copies",
      c->dev.spec->text);
  copy_settle (c, true);
  if (why != NULL || open_late (f, c, &why) != 0)
    owner_debug (f->owner, "%s", why);
}

/* No parameter names this file, so it is neither created nor taken unless it holds the log (L7). */
static void
retry_added (struct log_files *f, struct copy *c)
{
  g_autoptr (Inspections) all = inspections_new ();
  g_autofree char *why = NULL;

  if (strcmp (inspect (all, c->dev.spec)->uuid, dm_log_uuid (f->log)) == 0 &&
      open_late (f, c, &why) != 0)
    owner_debug (f->owner, "%s", why);
}

/* It leaves the log without being erased, and is replaced by a copy that is not open. */
static void
close_read_only (struct log_files *f, struct copy *c)
{
  AUTO_SPEC *spec = spec_ref (c->dev.spec);
  g_autofree char *leg = g_strdup (c->leg);
  const struct identity known = c->dev.known;
  const mode_t mode = c->mode;
  const bool stays = copy_is_awaited (c), is_added = c->dev.is_added;

  if (bdev_release (c->dev.region.bdev) < 0 ||
      dm_log_remove_copy (f->log, c->dev.region.bdev, NULL, NULL) != 0) {
    owner_error (f->owner,
                 "log copy '%s' is read-only, and cannot be closed; restart the server when its "
                 "disk is repaired",
                 spec->text);
    return;
  }
  copies_drop (f, c);
  if (stays && (c = copies_append (f, spec, leg)) != NULL) {
    c->dev.known = known;
    c->dev.is_added = is_added;
    c->dev.fault = "it is read-only";
    c->mode = mode;
  }
}

void
log_files_close_read_only (struct log_files *f)
{
  LOCK_COPIES (f, NULL);
  FOR_EACH_COPY (c, f)
    if (copy_is_read_only (c))
      close_read_only (f, c);
}

static bool
is_occupied (const struct copy *c)
{
  g_autoptr (Inspections) all = inspections_new ();

  return inspection_exists (inspect (all, c->dev.spec));
}

/* Nobody has named this file, so it is checked as at a start.  It gets its leg's permissions. */
static void
make_sidecar (struct log_files *f, struct copy *c)
{
  const char *path = c->dev.spec->device;
  const bool is_file = g_str_has_suffix (path, SIDECAR_LOG);
  g_autofree char *leg = g_strndup (path, strlen (path) - (is_file ? strlen (SIDECAR_LOG) : 0));
  g_autofree char *why = NULL, *lost = NULL;

  c->mode = is_file ? sidecar_file_mode (leg) : 0;
  const bool is_open = find_permit (f, c, &why) && copy_open_or_create (f, c, &why);

  c->is_owed |= is_file && !is_open && c->leg != NULL && !is_occupied (c);
  if (is_open && overwrite_may_start_copy (&c->dev, false, &lost, &why)) {
    overwrite_report (f->owner, f->cmd, c->dev.spec, lost);
    copy_give_to_log (f, c);
    c->reported = 0;
  }
  else {
    if (f->cmd != NULL || g_str_hash (why) != c->reported)
      shortfall (f, "%s", why);
    c->reported = g_str_hash (why);
    device_close (f->devices, &c->dev);
  }
  copy_settle (c, IS_OPEN (c));
}

/* A leg in sync has no resync that would create its sidecar. */
static void
retry_sidecars (struct log_files *f, struct dm_mirror *mirror)
{
  FOR_EACH_COPY (c, f) {
    const int slot = c->is_owed && !IS_OPEN (c) ? dm_mirror_find_leg (mirror, c->leg) : -1;

    if (slot >= 0 && dm_mirror_get_slots (mirror).in_sync >> slot & 1 &&
        !timeout_path_hangs (c->dev.spec->absolute, NULL))
      make_sidecar (f, c);
    if (slot >= 0 && IS_OPEN (c))
      dm_log_restore_copy (f->log, c->dev.region.bdev);
  }
}

static bool
is_missed (const struct log_files *f, const struct copy *c)
{
  return !IS_OPEN (c) &&
         (f->in_sidecars ? is_log_disk (c) || c->is_owed || c->dev.is_added : c->leg == NULL);
}

/* Called with the lock. */
static unsigned int
count_unopened (struct log_files *f, bool retry)
{
  unsigned int n = 0;

  retry = retry && clock_now () >= f->not_before;
  FOR_EACH_COPY (c, f) {
    if (retry && !IS_OPEN (c) && c->dev.is_added)
      retry_added (f, c);
    else if (retry && !IS_OPEN (c) && c->leg == NULL && !f->in_sidecars)
      retry_named (f, c);
    n += is_missed (f, c);
  }
  if (retry && n > 0)
    f->not_before = clock_now () + RETRY_NSEC;
  return n;
}

unsigned int
log_files_unopened (struct log_files *f, struct dm_mirror *mirror, bool retry)
{
  g_autoptr (GString) names = g_string_new (NULL);

  copies_lock (f, NULL);
  if (retry && clock_now () >= f->not_before)
    retry_sidecars (f, mirror);

  const unsigned int n = count_unopened (f, retry);

  FOR_EACH_COPY (c, f)
    if (is_missed (f, c))
      g_string_append_printf (names, "%s%s%s%s", names->len > 0 ? "; " : "", c->dev.spec->text,
                              c->dev.fault != NULL ? ": " : "", c->dev.fault ?: "");
  copies_unlock (&f);
  if (mirror != NULL) {
    dm_mirror_set_concern (mirror, DM_MIRROR_COPIES_UNOPENED, n > 0 ? names->str : NULL);
    dm_mirror_set_unopened_copies (mirror, n);
  }
  return n;
}

/* The last server may have changed the voters after this start had opened them.  Until voters have
 * been changed, log= names them, perhaps by other addresses than the log.
 */
void
log_files_follow_voters (struct log_files *f)
{
  LOCK_COPIES (f, NULL);
  g_auto (GStrv) locations = dm_log_voter_places (f->log);

  for (char **location = locations; *location != NULL; location++) {
    AUTO_SPEC *spec = spec_parse_log (*location, NULL);
    g_autoptr (Membership) log =
      spec != NULL && copies_find (f, spec) == NULL ? membership_of_log (f->log) : NULL;

    if (log != NULL && log->log.super.appointed)
      copies_append (f, spec, NULL);
  }
}

/* C is closed, or was never open.  It is at SPEC now, and its leg has this ID, or none. */
static void
relocate (struct log_files *f, struct copy *c, struct spec *spec, const char *id)
{
  g_autofree char *location = strcmp (spec->absolute, c->dev.spec->absolute) != 0 ?
                                spec_absolute_text (spec) :
                                g_strdup (c->dev.id);
  char *leg = g_strdup (id);

  if (IS_OPEN (c))
    dm_log_move_copy (f->log,
                      &(struct dm_log_copy){ c->dev.region, spec->text, location, .leg = id });
  device_relocate (f->devices, &c->dev, spec, location);
  g_free (c->leg);
  c->leg = leg;
}

/* Its disk has gone, or it has never been found. */
static bool
is_away (const struct copy *c)
{
  return !IS_OPEN (c) || bdev_is_pulled (c->dev.region.bdev) || c->is_closed_here;
}

/* The labelled DISK has got the device name of an absent disk, whose copy must give up LOCATION. */
static void
vacate (struct log_files *f, const struct spec *location, const struct identity *disk)
{
  FOR_EACH_COPY (c, f) {
    const struct identity known =
      IS_OPEN (c) ? write_gate_admitted (c->dev.region.bdev).identity : c->dev.known;

    if (is_away (c) && disk->kind == IDENTITY_LABEL && identity_differs (&known, disk) &&
        c->dev.spec->sector == location->sector && spec_is_same_path (c->dev.spec, location)) {
      AUTO_SPEC *nowhere = spec_nowhere (c->dev.spec);

      relocate (f, c, nowhere, c->leg);
    }
  }
}

/* The own copy of the leg with this id, or the copy to which a link there leads; NULL if there
 * cannot be one.  If the leg was added or found after the start, it is put into the table here.
 */
static struct copy *
find_sidecar (struct log_files *f, const char *id)
{
  FOR_EACH_COPY (c, f)
    if (g_strcmp0 (c->leg, id) == 0 && !copy_is_left_behind (f, c))
      return c;

  /* The disk label is read only if the disk is not open: it may be unreadable for a moment. */
  AUTO_OWN_LOCATION o = own_location_of (f, id);
  const struct admitted disk = devices_admitted_leg (f->devices, id);
  const bool is_open = disk.identity.kind == IDENTITY_LABEL;
  const struct identity *identity = is_open ? &disk.identity : &o.seen->identity;
  const bool has_own = identity->kind == IDENTITY_LABEL ?
                         f->in_sidecars || f->params->label_disks :
                         f->in_sidecars && inspection_is (o.seen, LOCATION_FILE);
  AUTO_SPEC *on_disk =
    is_open && o.region != NULL ? inspect_log_on_disk (o.region, &disk.label) : NULL;
  struct spec *link = f->in_sidecars ? o.seen->link : NULL;
  struct spec *location = link != NULL ? link :
                          !has_own     ? NULL :
                          is_open      ? on_disk :
                                         o.seen->own_log;

  if (location != NULL)
    vacate (f, location, identity);

  struct copy *c = location != NULL ? copies_find (f, location) : NULL;

  /* The start may have found it by its recorded location, while a link did not lead there. */
  if (location == NULL || (c != NULL && (link != NULL || c->leg == NULL)))
    return c;
  return copies_append (f, location, link != NULL ? NULL : id);
}

/* A link may now lead to a leg of another mirror, which must not be overwritten.  The leg waits for
 * its sidecar, which may be newer than the log, unless that is absent, a directory or too small.
 */
static int
open_sidecar (struct log_files *f, const char *id, char **error)
{
  struct copy *c = find_sidecar (f, id);
  int err;

  if (c == NULL || IS_OPEN (c))
    return 0;
  if (!legs_is_unclaimed (f->legs, id, error))
    return -EEXIST;
  err = open_late (f, c, error);
  if (err != ENOENT && err != EISDIR && err != EINVAL)
    return -err;
  g_clear_pointer (error, g_free);
  return 0;
}

/* With a majority log a returning leg need not wait for all copies, unless the user has forced the
 * start of a rival server.
 */
static bool
may_have_seen_more (const struct log_files *f)
{
  return dm_log_voters (f->log) == 0 || claim_number (f->claim) != claim_term (f->claim)->number;
}

/* The voter on a leg's machine may have newer commits, so it must be read before the leg is written
 * (Q7).  If that voter is not known, all are tried.
 */
static int
open_votes (struct log_files *f, const char *id)
{
  g_autofree char *location = machine_log_of (id);
  int r = 0;

  FOR_EACH_COPY (c, f)
    if (!IS_OPEN (c) && c->leg == NULL &&
        (location == NULL || g_strcmp0 (c->dev.id, location) == 0)) {
      retry_named (f, c);
      r = location != NULL && !IS_OPEN (c) ? -EAGAIN : r;
    }
  return r;
}

/* Another file is at the path of an open copy, as when a disk is mounted late.  It may be newer. */
static bool
has_unread_file (struct log_files *f)
{
  FOR_EACH_COPY (c, f)
    if (IS_OPEN (c) && c->kind == COPY_NAMED && !c->dev.spec->is_uri &&
        bdev_place (c->dev.region.bdev) == BDEV_REPLACED)
      return true;
  return false;
}

/* A copy that is only read-only still shows that it has recorded nothing new. */
static bool
may_unopened_know_more (struct log_files *f)
{
  g_autoptr (Inspections) all = inspections_new ();
  g_autoptr (Membership) log = membership_of_log (f->log);

  FOR_EACH_COPY (c, f)
    if (is_missed (f, c)) {
      const struct inspection *seen = inspect (all, c->dev.spec);

      if (seen->log == NULL || !identity_is_same (&c->dev.known, &seen->identity) ||
          !log_description_knows_no_more (&seen->log->log, &log->log))
        return true;
    }
  return false;
}

/* Each copy that log= names may have been used with any leg. */
int
log_files_open_for_leg (struct log_files *f, const char *id, char **error)
{
  LOCK_COPIES (f, NULL);

  const int r = open_sidecar (f, id, error);

  if (r != 0 || f->in_sidecars)
    return r;
  if (!legs_is_unclaimed (f->legs, id, error))
    return -EEXIST;
  if (!may_have_seen_more (f))
    return open_votes (f, id);

  const unsigned int unopened = count_unopened (f, true);

  return has_unread_file (f) ? -ESTALE : unopened > 0 && may_unopened_know_more (f) ? -EAGAIN : 0;
}

void
log_files_add_sidecar (struct log_files *f, const char *id, struct command_context *cmd)
{
  AUTO_SPEC *region = legs_find_spec (f->legs, id);
  g_autofree char *why = NULL;
  struct copy *c;

  LOCK_COPIES (f, cmd);
  c = region != NULL ? find_sidecar (f, id) : NULL;
  if (c != NULL && !IS_OPEN (c) && c->leg != NULL)
    make_sidecar (f, c);
  else if (c != NULL && !IS_OPEN (c) && open_late (f, c, &why) != 0)
    owner_error (f->owner, "%s" SIDECAR_LOG " leads to the %s", region->device, why);
  if (c != NULL && IS_OPEN (c))
    dm_log_restore_copy (f->log, c->dev.region.bdev);
}

void
log_files_heal_sidecar (struct log_files *f, const char *id)
{
  LOCK_COPIES (f, NULL);
  FOR_EACH_COPY (c, f)
    if (g_strcmp0 (c->leg, id) == 0 && !IS_OPEN (c) && !copy_is_left_behind (f, c))
      make_sidecar (f, c);
}

/*----------------------------------------------------------------------
 * Copies on disks that have been away
 */

static void
reopen (struct log_files *f, struct copy *c, const struct inspection *seen)
{
  char *why = NULL;

  write_gate_redirect (c->dev.region.bdev, c->dev.spec, seen);
  if (bdev_is_pulled (c->dev.region.bdev) || c->is_closed_here)
    c->is_closed_here = bdev_reopen (c->dev.region.bdev, &why) < 0;
  if (why != NULL)
    owner_debug (f->owner, "log copy '%s': %s", c->dev.spec->text, why);
  free (why);
}

void
log_files_follow_leg (void *context, const char *old_id, const char *id,
                      const struct inspection *seen)
{
  struct log_files *f = context;

  LOCK_COPIES (f, NULL);
  FOR_EACH_COPY (c, f) {
    if (g_strcmp0 (c->leg, old_id) != 0)
      continue;
    if (IS_OPEN (c) && !bdev_is_released (c->dev.region.bdev) &&
        (seen == NULL || c->dev.region.bdev->file->st.st_rdev != seen->medium->st.st_rdev))
      c->is_closed_here = bdev_release (c->dev.region.bdev) >= 0;

    AUTO_SPEC *spec = seen != NULL ? spec_ref (seen->own_log) : spec_nowhere (c->dev.spec);

    if (seen != NULL)
      vacate (f, spec, &seen->identity);
    relocate (f, c, spec, id);
  }
}

void
log_files_reopen_own (struct log_files *f, const char *id, bool only_if_away)
{
  const struct admitted leg = devices_admitted_leg (f->devices, id);

  LOCK_COPIES (f, NULL);
  FOR_EACH_COPY (c, f)
    if (g_strcmp0 (c->leg, id) == 0 && IS_OPEN (c) && bdev_is_released (c->dev.region.bdev) &&
        (is_away (c) || !only_if_away)) {
      g_autoptr (Inspections) all = inspections_new ();
      const struct inspection *seen = inspect (all, c->dev.spec);

      if (identity_is_same (&leg.identity, &seen->identity) &&
          !identity_differs (&leg.hardware, &seen->medium->hardware))
        reopen (f, c, seen);
    }
}

/* A start that could not find a disk may have expected it under two of its names. */
static bool
is_open_as_other (struct log_files *f, const struct identity *disk)
{
  FOR_EACH_COPY (c, f) {
    const struct admitted other = write_gate_admitted (c->dev.region.bdev);

    if (disk->kind == IDENTITY_LABEL && identity_is_same (&other.identity, disk))
      return true;
  }
  return false;
}

/* Returns true if it is still away. */
static bool
follow_disk (struct log_files *f, struct copy *c, struct inspections *all)
{
  if (c->leg != NULL || c->dev.spec->is_uri || !is_away (c))
    return false;

  g_autoptr (Record) record = dm_log_record (f->log) ?: record_new ();
  const struct admitted disk = write_gate_admitted (c->dev.region.bdev);
  const struct identity known = IS_OPEN (c) ? disk.identity : c->dev.known;

  if (known.kind != IDENTITY_LABEL && known.kind != IDENTITY_DEVICE)
    return false;
  if (!IS_OPEN (c) && is_open_as_other (f, &known)) {
    copies_drop (f, c);
    return false;
  }
  if (disk.identity.kind == IDENTITY_LABEL) /* the log may have been unable to record that */
    record_set_hardware (record, known.text, identity_text (&disk.hardware));

  AUTO_SPEC *spec =
    all != NULL ? judge_find_disk (inspect, all, inspect_disks (all), c->dev.spec, &known, record) :
                  NULL;
  g_autofree char *why = NULL;
  g_autoptr (Membership) log = spec != NULL && IS_OPEN (c) ? membership_of_log (f->log) : NULL;

  if (spec == NULL || (log != NULL && judge_was_served_since (log, inspect (all, spec)->log)))
    return true;
  vacate (f, spec, &inspect (all, spec)->identity);
  relocate (f, c, spec, NULL);
  if (IS_OPEN (c))
    reopen (f, c, inspect (all, spec));
  else if (open_late (f, c, &why) != 0)
    owner_debug (f->owner, "%s", why);
  dm_log_restore (f->log);
  return is_away (c);
}

bool
log_files_follow_disks (struct log_files *f, struct inspections *all)
{
  bool any = false;

  LOCK_COPIES (f, NULL);
  FOR_EACH_COPY (c, f)
    any |= follow_disk (f, c, all);
  return any;
}
