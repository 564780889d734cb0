/* dmio
 * Copyright the dmio authors
 * SPDX-License-Identifier: BSD-3-Clause
 */

/* Copies of the log that are added, removed or moved while the mirror runs.
 *
 * Without log=, the next start looks for sidecars of the regions.  So when a sidecar is out of use,
 * a symbolic link to another copy takes its location, and links that lead to a copy which is
 * removed are changed.  At each step a start finds a copy that is in use.
 */

#include <config.h>

#include <errno.h>
#include <inttypes.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>

#include "base/clock.h"
#include "block-device/file/open-file.h"
#include "block-device/file/timeout/timeout.h"
#include "cluster/leftovers.h"
#include "cluster/tombstone.h"
#include "devices/labelling.h"
#include "devices/overwrite.h"
#include "inspect/sidecar.h"
#include "volume/members/log-files-private.h"

/* How long the removal of a copy waits for requests to its checksums. */
#define CLOSE_NSEC (10 * NSEC_PER_SEC)

/* A copy with a request that is older than this is not asked for its history. */
#define HANG_NSEC (5 * NSEC_PER_SEC)

struct dm_log_copy_status
copy_status (const struct log_files *f, const struct copy *c)
{
  struct dm_log_copy_status status;

  for (unsigned int i = 0; IS_OPEN (c) && dm_log_get_copy (f->log, i, &status); i++)
    if (status.bdev == c->dev.region.bdev)
      return status;
  return (struct dm_log_copy_status){ .number = UINT_MAX };
}

static bool
is_whole_file (const struct spec *spec)
{
  return !spec->is_uri && !spec->has_sector && !spec->has_count;
}

/*----------------------------------------------------------------------
 * Adding
 */

/* The id of the leg whose sidecar is at PATH, to be freed with g_free; or NULL. */
static char *
leg_of_sidecar (const struct log_files *f, const char *path)
{
  g_autoptr (GPtrArray) regions = legs_specs (f->legs);

  for (unsigned int i = 0; i < regions->len && f->in_sidecars; i++) {
    g_autofree char *sidecar = sidecar_name (regions->pdata[i], SIDECAR_LOG);

    if (g_strcmp0 (sidecar, path) == 0)
      return spec_id (regions->pdata[i]);
  }
  return NULL;
}

bool
copies_may_add (struct log_files *f, const struct spec *spec, char **error)
{
  const struct copy *same = copies_find (f, spec);

  if (!spec_is_absolute (spec, error))
    return false;
  if (same != NULL)
    return spec_refuse (error, spec, "is a copy of the log already, as '%s'", same->dev.spec->text);
  if (devices_count (f->devices, DEVICE_COPY) == DM_IO_MAX_REGIONS)
    return spec_refuse (error, spec, "there can be at most %zu copies of the log",
                        DM_IO_MAX_REGIONS);
  return copies_check_name (f, spec, error);
}

/* The log accepts only a location that begins with zeroes. */
static bool
zero_start (const struct device *d, char **error)
{
  struct io_region start = d->region;
  void *zeroes = g_malloc0 (LOG_START_SECTORS * DM_IO_SECTOR_SIZE);
  int r;

  start.count = MIN (start.count, LOG_START_SECTORS);
  r = dm_io_sync_vm (1, &start, WRITE, zeroes, NULL);
  g_free (zeroes);
  return r == 0 || spec_refuse (error, d->spec, "cannot be written; name another place");
}

bool
copy_prepare (struct log_files *f, struct copy *c, char **error)
{
  const struct spec *spec = c->dev.spec;
  g_autofree char *lost = NULL;

  c->dev.permit = labelling_permit (
    NULL, spec, f->params->label_disks && dm_log_features (f->log) & DM_LOG_DISK_LABELS, f->cmd);
  if (!copy_open_or_create (f, c, error) ||
      !overwrite_may_add_copy (&c->dev, f->log, f->cmd, &lost, error) ||
      !claim_device (f->claim, spec, c->dev.region.bdev, false, f->cmd != NULL && f->cmd->overwrite,
                     error))
    return false;
  overwrite_report (f->owner, f->cmd, spec, lost);
  return lost == NULL || zero_start (&c->dev, error);
}

bool
copy_keep_or_refuse (struct log_files *f, const struct copy *c, char **error)
{
  const struct spec *spec = c->dev.spec;
  struct block_device *bdev = c->dev.region.bdev;

  /* The caller closes the device, and the kernel may still be writing there: no bound is safe. */
  int r;
  while ((r = dm_log_remove_copy (f->log, bdev, NULL, NULL)) == -EAGAIN)
    g_usleep (100000);
  if (r == -EBUSY || r == -EIO) /* it has come into use meanwhile, and the log keeps it */
    return true;
  if (bdev->late > 0) /* S5 */
    return spec_refuse (error, spec,
                        "cannot be brought into use now: writes from before the start of this "
                        "server may still reach it; try again %" PRIu64 " s after the start",
                        bdev->late / NSEC_PER_SEC);
  return spec_refuse (error, spec, "cannot be brought into use; the log of the server says why");
}

/* If this fails, the log does not know the copy. */
static bool
begin_to_use (struct log_files *f, struct copy *c, char **error)
{
  if (!copy_prepare (f, c, error))
    return false;
  copy_give_to_log (f, c);
  return dm_log_restore_copy (f->log, c->dev.region.bdev) || copy_keep_or_refuse (f, c, error);
}

/* Returns the new copy; or NULL, and then no new file is left. */
static struct copy *
add (struct log_files *f, struct spec *spec, char **error)
{
  g_autofree char *leg = leg_of_sidecar (f, spec->device);
  struct copy *c = copies_may_add (f, spec, error) ? copies_append (f, spec, leg) : NULL;
  bool used;

  if (c == NULL)
    return NULL;
  c->mode = S_IRUSR | S_IWUSR;
  used = begin_to_use (f, c, error);
  copy_settle (c, used);
  if (!used)
    copies_drop (f, c);
  else if (dm_sum_is_on (f->sums))
    copy_report_no_sums (f, c);
  return used ? c : NULL;
}

/*----------------------------------------------------------------------
 * Removing
 */

struct removal {
  struct log_files *files;
  struct copy *copy;
  const struct copy *successor; /* to which links are to lead; NULL: any */
  bool leg_goes;                /* it is the sidecar of a leg that is removed, too */
  char **error;
  bool may_erase; /* the file or sectors at its location */
  bool closes;    /* instead of erasing */
};

static bool
can_be_linked (const struct removal *r, const struct copy *c)
{
  return c != NULL && c != r->copy && is_whole_file (c->dev.spec) &&
         copy_status (r->files, c).in_use;
}

/* What is at the location of a copy now: anything may have replaced it while it was closed. */
enum occupant {
  OCCUPANT_NONE,
  OCCUPANT_COPY,    /* this copy, or what is left of it */
  OCCUPANT_HISTORY, /* it has changes that this mirror has not */
  OCCUPANT_OTHER,
};

/* What a voter on a server holds.  *EPOCH is set for OCCUPANT_HISTORY.  One that does not answer is
 * not waited for: the log checks again before it erases one.
 */
static enum occupant
find_on_server (const struct log_files *f, const struct copy *c, uint64_t *epoch)
{
  const struct dm_log_copy_status status = copy_status (f, c);

  if (status.in_use || !status.reachable || status.oldest_request > HANG_NSEC)
    return OCCUPANT_COPY;

  g_autoptr (Membership) own = membership_read (&c->dev.region), log = membership_of_log (f->log);

  if (own == NULL || strcmp (own->log.uuid, log->log.uuid) != 0 ||
      log_description_knows_no_more (&own->log, &log->log))
    return OCCUPANT_COPY;
  *epoch = own->log.super.epoch;
  return OCCUPANT_HISTORY;
}

/* The occupant is another copy of this log if a disk has got a second name.  A symbolic link to
 * another copy does not count as one.
 */
static enum occupant
find_occupant (const struct log_files *f, const struct copy *c)
{
  g_autoptr (Inspections) all = inspections_new ();
  const struct inspection *seen = inspect (all, c->dev.spec);
  const struct admitted disk = write_gate_admitted (c->dev.region.bdev);
  const bool is_link = inspection_exists (seen) && is_whole_file (c->dev.spec) &&
                       g_file_test (c->dev.spec->absolute, G_FILE_TEST_IS_SYMLINK);
  struct dm_log_copy_status other;

  if (!inspection_exists (seen))
    return inspection_is (seen, LOCATION_ABSENT) ? OCCUPANT_NONE : OCCUPANT_COPY;
  if (disk.identity.kind != IDENTITY_NONE &&
      (!identity_is_same (&disk.identity, &seen->identity) ||
       identity_differs (&disk.hardware, &seen->medium->hardware)))
    return OCCUPANT_OTHER;
  if (inspection_is (seen, LOCATION_DISK) && !copy_status (f, c).in_use &&
      (seen->medium->overlay != NULL || (seen->uuid[0] == '\0' && !seen->is_unreadable)))
    return OCCUPANT_OTHER;
  if (seen->is_unreadable && f->cmd == NULL && !copy_status (f, c).in_use)
    return OCCUPANT_OTHER; /* it may have a history of its own (L8) */
  if (seen->log == NULL)
    return !IS_OPEN (c) || c->dev.region.bdev->file->st.st_ino == seen->medium->st.st_ino ||
               strcmp (seen->uuid, dm_log_uuid (f->log)) == 0 ?
             OCCUPANT_COPY :
             OCCUPANT_OTHER;
  if (strcmp (seen->uuid, dm_log_uuid (f->log)) != 0)
    return OCCUPANT_OTHER;
  for (unsigned int i = 0; !is_link && dm_log_get_copy (f->log, i, &other); i++)
    if ((int)other.number == seen->log->log.copy && other.bdev != c->dev.region.bdev)
      return OCCUPANT_OTHER;

  g_autoptr (Membership) log = copy_status (f, c).in_use ? NULL : membership_of_log (f->log);

  return log != NULL && !log_description_knows_no_more (&seen->log->log, &log->log) ?
           OCCUPANT_HISTORY :
           OCCUPANT_COPY;
}

/* Put a link to another copy at PATH.  Once it is there the removal goes on: the copy must not come
 * into use again when no name leads to it.
 */
static bool
make_link (const struct removal *r, const char *path)
{
  const struct copy *successor = can_be_linked (r, r->successor) ? r->successor : NULL;
  g_autofree char *target = NULL;
  int err;

  FOR_EACH_COPY (c, r->files)
    if (successor == NULL && can_be_linked (r, c))
      successor = c;
  if (successor == NULL)
    return spec_refuse (r->error, r->copy->dev.spec,
                        "the next start would not find the log: there is no other copy to which a "
                        "link beside the region can lead; add one on a file with 'dmioctl log "
                        "add', or start the server with log=");
  target = spec_canonical_path (successor->dev.spec);

  struct stat st = { 0 };

  /* A file is replaced only if it is the copy. */
  if (timeout_path_hangs (path, NULL) || lstat (path, &st) == -1 ||
      (!S_ISLNK (st.st_mode) && !r->may_erase))
    st = (struct stat){ 0 };
  err = write_gate_link (path, &st, target);
  if (err != 0)
    return spec_refuse (r->error, r->copy->dev.spec, "%s cannot be made a link to another copy: %s",
                        path, g_strerror (err));
  err = -open_file_sync_directory (path);
  if (err != 0)
    shortfall (r->files, "the link %s may not outlast a power cut: %s; then start with log=%s",
               path, g_strerror (err), target);
  return true;
}

static bool
is_on_leg_disk (const struct copy *c)
{
  return c->leg != NULL && !c->dev.spec->is_uri && c->dev.spec->has_sector;
}

static bool
redirect_links (const struct removal *r)
{
  g_autofree char *path = spec_canonical_path (r->copy->dev.spec);
  g_autoptr (GPtrArray) regions = legs_specs (r->files->legs);
  g_autoptr (Inspections) all = inspections_new ();

  if (!r->files->in_sidecars || r->copy->dev.spec->is_uri || is_on_leg_disk (r->copy))
    return true;
  for (unsigned int i = 0; i < regions->len; i++) {
    const struct inspection *seen = inspect (all, regions->pdata[i]);

    if (seen->link != NULL && strcmp (seen->link->absolute, path) == 0 &&
        !make_link (r, seen->own_log->absolute))
      return false;
  }
  return r->copy->leg == NULL || r->leg_goes || make_link (r, path);
}

/* For dm_log_remove_copy.  A copy that must not be erased is closed, but only now that it surely
 * goes: the log may need it to revive.
 */
static bool
detach (void *arg)
{
  const struct removal *r = arg;
  struct block_device *bdev = r->copy->dev.region.bdev;

  if (!redirect_links (r))
    return false;
  if (r->closes)
    r->copy->is_closed_here |= !bdev_is_released (bdev) && bdev_release (bdev) >= 0;
  return true;
}

/* A copy that is closed is opened again to be erased. */
static bool
remove_from_log (struct removal *r)
{
  const struct spec *spec = r->copy->dev.spec;
  struct block_device *bdev = r->copy->dev.region.bdev;
  char *why = NULL;
  int err;

  r->closes = !r->may_erase && !copy_status (r->files, r->copy).in_use;
  if (r->may_erase && bdev_is_released (bdev) && bdev_reopen (bdev, &why) < 0)
    shortfall (r->files,
               "log copy '%s': is removed, but cannot be erased (%s): do not start a server with "
               "it alone, since what it knows is old",
               spec->text, why != NULL ? why : "it cannot be opened");
  free (why);

  err = -dm_log_remove_copy (r->files->log, bdev, detach, r);
  if (err == EBUSY)
    spec_refuse (r->error, spec,
                 "is the last that is in use; add another first, with 'dmioctl log add'");
  else if (err == EAGAIN)
    spec_refuse (r->error, spec, "does not answer; try again when it does");
  else if (err != 0 && *r->error == NULL)
    spec_refuse (r->error, spec, "cannot be removed: %s", g_strerror (err));
  return err == 0;
}

static void
remove_path (struct log_files *f, const char *path, const struct stat *seen)
{
  const int err = write_gate_remove (path, seen);

  if (err == ETIMEDOUT)
    shortfall (f, "%s is not used any more, but does not answer: remove it when it does", path);
  else if (err != 0 && err != ENOENT)
    shortfall (f, "%s is not used any more, but the server cannot remove it: %s", path,
               g_strerror (err));
}

/* The checksums can be removed only after all requests to them have ended.  A file that hangs is
 * left.  So is the file of the copy, if it may hold something else or has become a link.
 */
static void
remove_files (struct log_files *f, struct copy *c, bool may_erase)
{
  const uint64_t until = clock_now () + CLOSE_NSEC;
  g_autofree char *sums = sidecar_path (c->dev.id, SIDECAR_SUMS);
  const char *path = c->dev.spec->absolute;
  struct stat st;

  if (timeout_path_hangs (path, NULL)) {
    shortfall (f,
               "log copy '%s': is removed, but does not answer, so it is not erased: do not start "
               "a server with it alone, since what it knows is old",
               c->dev.spec->text);
    return;
  }
  while (!dm_sum_close_unused (f->sums) && clock_now () < until)
    g_usleep (G_USEC_PER_SEC / 100);
  if (!may_erase || (is_on_leg_disk (c) && IS_OPEN (c) && bdev_is_released (c->dev.region.bdev)))
    return;
  sum_store_remove (&c->dev);
  if (sums != NULL && access (sums, F_OK) == 0)
    shortfall (f, "%s is not used any more, but the server has not removed it", sums);
  if (IS_OPEN (c) && is_whole_file (c->dev.spec) &&
      (lstat (path, &st) == 0 ? S_ISREG (st.st_mode) : errno == EACCES))
    remove_path (f, path, &c->dev.region.bdev->file->st);
}

/* A host that knows only retired voters finds the present ones by this note (Q8). */
static void
leave_forwarding_note (struct log_files *f, const struct copy *c)
{
  g_autofree char *name = machine_volume_of (c->dev.id, REPLICA_LOG), *why = NULL;

  if (name == NULL || !IS_OPEN (c) || bdev_is_away (c->dev.region.bdev))
    return;

  g_auto (GStrv) voters = dm_log_voter_places (f->log);
  g_autofree char *note =
    tombstone_of_retired (dm_log_uuid (f->log), c->dev.id, (const char *const *)voters);

  if (!machine_note (c->dev.id, NOTE_VOTERS, note, f->params->timeout, &why))
    owner_message (f->owner, "%s; other hosts need 'dmioctl import' to find the new machines", why);
}

static void
mark_split_brain (struct log_files *f, const struct copy *c, uint64_t epoch)
{
  g_autofree char *note = g_strdup_printf ("%" PRIu64, epoch), *why = NULL;

  if (!machine_note (c->dev.id, NOTE_SPLIT_BRAIN, note, f->params->timeout, &why))
    shortfall (f, "%s; save the data of that replica before any 'dmioctl machine prune'", why);
}

/* The last copy is refused by the log, with a better message than the check of the checksums would
 * give.
 */
bool
copy_remove (struct log_files *f, struct copy *c, const struct copy *successor, bool leg_goes,
             char **error)
{
  unsigned int all;

  if (is_on_leg_disk (c) && !leg_goes)
    return spec_refuse (error, c->dev.spec, "is the label of its leg, and goes only with that");
  dm_log_copies (f->log, &all);
  if (!dm_sum_hand_over (f->sums, c->dev.id) && all > 1)
    return spec_refuse (error, c->dev.spec,
                        "has the only checksums that are up to date beside it; make another copy "
                        "with 'dmioctl log add' first, in a file or a place of %" PRIu64
                        " sectors, or say 'dmioctl integrity off'",
                        sidecar_area_sectors (dm_log_volume (f->log)));

  /* A copy with the changes of another history is erased only by a user's command (L8).  A
   * voter on a server never is, since its replica would then pass for a leftover (Q13).
   */
  g_autofree char *replica = machine_volume_of (c->dev.id, REPLICA_LOG);
  const bool is_on_server = c->dev.spec->is_uri && dm_log_voters (f->log) != 0;
  uint64_t epoch = 0;
  const enum occupant occupant =
    is_on_server ? find_on_server (f, c, &epoch) : find_occupant (f, c);
  const bool may_erase =
    occupant == OCCUPANT_COPY || (occupant == OCCUPANT_HISTORY && f->cmd != NULL && !is_on_server);

  if (IS_OPEN (c) &&
      !remove_from_log (&(struct removal){ f, c, successor, leg_goes, error, may_erase, false }))
    return false;
  if (occupant == OCCUPANT_HISTORY && !may_erase)
    remark (f->owner, f->cmd, G_LOG_LEVEL_MESSAGE,
            "log copy '%s': has changes that this mirror has not, and is left as it is%s",
            c->dev.spec->text, replica != NULL ? "; its replica stays (split brain)" : "");
  if (occupant == OCCUPANT_HISTORY && replica != NULL)
    mark_split_brain (f, c, epoch);
  leave_forwarding_note (f, c);
  remove_files (f, c, may_erase || occupant == OCCUPANT_NONE);
  copies_drop (f, c);
  return true;
}

/*----------------------------------------------------------------------
 * The user's commands
 */

/* A copy that could not be opened under this name, which a leg's disk may have got since. */
static struct copy *
find_missing (struct log_files *f, const char *name)
{
  FOR_EACH_COPY (c, f)
    if (!IS_OPEN (c) && strcmp (c->dev.spec->text, name) == 0)
      return c;
  return NULL;
}

/* The copy with this number, location or SPEC; or NULL. */
static struct copy *
find (struct log_files *f, const char *text)
{
  AUTO_SPEC *spec = NULL;
  guint64 number;

  if (g_ascii_string_to_unsigned (text, 10, 0, DM_IO_MAX_REGIONS, &number, NULL)) {
    FOR_EACH_COPY (c, f)
      if (copy_status (f, c).number == number)
        return c;
    return NULL;
  }
  spec = spec_parse_log (text, NULL);
  FOR_EACH_COPY (c, f) /* a labelled disk by its plain name */
    if (spec != NULL && !spec->has_sector && c->dev.spec->sector == DISK_LABEL_LOG_SECTOR &&
        spec_is_same_path (c->dev.spec, spec))
      return is_on_leg_disk (c) ? find_missing (f, text) ?: c : c;
  return spec != NULL ? copies_find (f, spec) : NULL;
}

/* As add, for a copy that replaces OLD, which may be NULL.  An added copy that is away can be made
 * again at its location.
 */
static struct copy *
add_by_command (struct log_files *f, const struct copy *old, struct spec *spec, char **error)
{
  struct copy *away = copies_find (f, spec);
  const bool is_again = away != NULL && away != old && away->dev.is_added && !IS_OPEN (away);
  const struct identity known = is_again ? away->dev.known : identity_parse (NULL);

  if (is_again)
    copies_drop (f, away);

  struct copy *c = add (f, spec, error);

  if (c != NULL)
    c->dev.is_added =
      (old == NULL || old->dev.is_added) && c->leg == NULL && device_is_file (&c->dev);
  else if (is_again && (away = copies_append (f, spec, NULL)) != NULL) {
    away->dev.is_added = true;
    away->dev.known = known;
  }
  return c;
}

bool
log_files_change (struct log_files *f, const char *from, const char *to,
                  struct command_context *cmd, char **error)
{
  LOCK_COPIES (f, cmd);
  struct copy *old = from != NULL ? find (f, from) : NULL, *added;
  g_autofree char *ignored = NULL;
  AUTO_SPEC *spec = NULL;

  if (from != NULL && old == NULL)
    return refuse (error,
                   "there is no copy of the log '%s'; 'dmioctl log list' shows them: give a number "
                   "or a place",
                   from);
  if (to == NULL && dm_log_voters (f->log) != 0)
    return copies_change_voter (f, old, NULL, error);
  if (to == NULL)
    return old != NULL && copy_remove (f, old, NULL, false, error);
  spec = spec_parse_log (to, error);
  if (spec == NULL)
    return false;
  if (dm_log_voters (f->log) != 0)
    return copies_change_voter (f, old, spec, error);

  /* The server may have died when the copy was being moved there. */
  added = old != NULL ? copies_find (f, spec) : NULL;
  if (added != NULL && added != old && copy_status (f, added).in_use)
    return copy_remove (f, old, added, false, error);
  added = add_by_command (f, old, spec, error);
  if (added == NULL || old == NULL || copy_remove (f, old, added, false, error))
    return added != NULL;
  /* The log would be left with a working copy less, and perhaps depend on a single one. */
  if (!copy_status (f, old).in_use)
    return refuse (error, "%s; the new copy '%s' stays in use: the same command ends the move",
                   *error, added->dev.spec->text);
  copy_remove (f, added, NULL, false, &ignored);
  return false;
}

/*----------------------------------------------------------------------
 * Sidecars of legs that are removed, or are elsewhere now
 */

/* Where the copy was moved away, there is a link to remove. */
static bool
remove_sidecar (struct log_files *f, const char *id, char **error)
{
  FOR_EACH_COPY (c, f)
    if (g_strcmp0 (c->leg, id) == 0 && !copy_remove (f, c, NULL, true, error))
      return false;
  if (!f->in_sidecars)
    return true;

  AUTO_OWN_LOCATION o = own_location_of (f, id);
  struct stat st;

  if (o.seen->link != NULL && lstat (o.seen->own_log->absolute, &st) == 0 && S_ISLNK (st.st_mode))
    remove_path (f, o.seen->own_log->absolute, &st);
  return true;
}

bool
log_files_remove_sidecar (struct log_files *f, const char *id, struct command_context *cmd,
                          char **error)
{
  LOCK_COPIES (f, cmd);
  return remove_sidecar (f, id, error);
}

static bool
is_leg (struct dm_log *log, const char *id)
{
  struct dm_log_leg leg;

  for (unsigned int i = 0; dm_log_next_leg (log, &i, &leg); i++)
    if (strcmp (leg.id, id) == 0)
      return true;
  return false;
}

void
log_files_remove_orphans (struct log_files *f, struct command_context *cmd)
{
  LOCK_COPIES (f, cmd);
  FOR_EACH_COPY (c, f) {
    g_autofree char *id = g_strdup (c->leg), *why = NULL;

    if (id != NULL && !is_leg (f->log, id) && !remove_sidecar (f, id, &why))
      owner_error (f->owner, "%s", why);
  }
}

bool
log_files_remove_left (struct log_files *f, const char *id, struct command_context *cmd)
{
  bool found = false;

  LOCK_COPIES (f, cmd);
  FOR_EACH_COPY (c, f) {
    g_autofree char *why = NULL;

    if (g_strcmp0 (c->leg, id) != 0 || !copy_is_left_behind (f, c))
      continue;
    found = true;
    if (!copy_status (f, c).in_use && !copy_remove (f, c, NULL, true, &why))
      owner_error (f->owner, "%s", why);
  }
  return found;
}
