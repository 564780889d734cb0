/* dmio
 * Copyright the dmio authors
 * SPDX-License-Identifier: BSD-3-Clause
 */

/* Copies of the log that the user adds, removes or moves while the mirror runs.
 *
 * Without log=, the next start looks for copies beside the regions.  So when a copy there is out of
 * use, a symbolic link to another copy takes its place, and links that lead to a copy which is
 * removed are changed (copies-elsewhere.c).  At each step a start finds a copy that is in use.
 */

#include <config.h>

#include <errno.h>
#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>

#include <glib.h>

#include "base/clock.h"
#include "block-device/block-device.h"
#include "volume/beside.h"
#include "volume/copies-private.h"
#include "volume/part.h"
#include "volume/remarks.h"
#include "volume/sum-files.h"
#include "volume/claim.h"

/* How long the removal of a copy waits for requests to its checksums. */
#define CLOSE_NSEC (10 * NSEC_PER_SEC)

static void refuse_place (char **error, const struct spec *spec, const char *fmt, ...)
  __attribute__ ((__format__ (__printf__, 3, 4)));

static void
refuse_place (char **error, const struct spec *spec, const char *fmt, ...)
{
  g_autofree char *message = NULL;
  va_list args;

  va_start (args, fmt);
  message = g_strdup_vprintf (fmt, args);
  va_end (args);
  *error = g_strdup_printf ("log copy '%s': %s", spec->text, message);
}

/*----------------------------------------------------------------------
 * Adding
 */

/* The id of the leg beside which a copy at PATH is, to be freed with g_free; or NULL. */
static char *
leg_beside (const struct copies *copies, const char *path)
{
  struct spec *regions[DM_IO_MAX_REGIONS];
  unsigned int n = legs_specs (copies->legs, regions), i;
  char *id = NULL;

  for (i = 0; i < n; i++) {
    g_autofree char *region = spec_canonical_path (regions[i]);
    g_autofree char *beside = g_strconcat (region, BESIDE_SUFFIX, NULL);

    if (id == NULL && copies->are_beside && !regions[i]->is_uri && strcmp (beside, path) == 0)
      id = spec_id (regions[i]);
    spec_unref (regions[i]);
  }
  return id;
}

static bool
may_add (struct copies *copies, const struct spec *spec, char **error)
{
  struct copy *same = copies_find (copies, spec);

  if (!spec->is_uri && !g_path_is_absolute (spec->device))
    refuse_place (error, spec,
                  "give an absolute path: the server is in another "
                  "directory");
  else if (same != NULL)
    refuse_place (error, spec, "is a copy of the log already, as '%s'", same->spec->text);
  else if (copies->n == DM_IO_MAX_REGIONS)
    refuse_place (error, spec, "there can be at most %zu copies of the log", DM_IO_MAX_REGIONS);
  return *error == NULL && copies_check_name (copies, spec, error);
}

static bool
zero_start (const struct copy *copy, char **error)
{
  struct io_region start = copy->region;
  g_autofree void *zeroes = g_malloc0 (LOG_START_SECTORS * DM_IO_SECTOR_SIZE);

  start.count = MIN (start.count, LOG_START_SECTORS);
  if (dm_io_sync_vm (1, &start, WRITE, zeroes, NULL) == 0)
    return true;
  refuse_place (error, copy->spec, "cannot be written; name another place");
  return false;
}

/* Make the place of a copy, which is open, one that the log takes. */
static bool
take_place (struct copies *copies, const struct copy *copy, struct dm_log *log,
            struct dialogue *consent, char **error)
{
  const struct target target = { copy->spec, copy->region };
  g_autofree char *lost = NULL;

  if (!overwrite_may_add_copy (&target, log, consent, &lost, error) ||
      !claim_device (copies->claim, copy->spec, copy->region.bdev, false, error))
    return false;
  overwrite_report (copy->spec, lost);
  return lost == NULL || zero_start (copy, error);
}

/* Bring a copy in the list into use.  False with a message in *ERROR; then it is not known to the
 * log, and no new file is left.
 */
static bool
begin_to_use (struct copies *copies, struct copy *copy, struct dm_log *log,
              struct dialogue *consent, char **error)
{
  struct dm_log_copy description;
  bool used;

  if (!copies_open_new (copies, copy, log, error) ||
      !take_place (copies, copy, log, consent, error))
    return false;
  description = copies_describe (copy);
  dm_log_add_copy (log, &description);
  used = dm_log_restore_copy (log, copy->region.bdev);
  if (!used) {
    if (copy->region.bdev->late > 0) /* S5 */
      refuse_place (error, copy->spec,
                    "cannot be brought into use now: writes from "
                    "before the start of this server may still reach it; try again "
                    "%" PRIu64 " s after the start",
                    copy->region.bdev->late / NSEC_PER_SEC);
    else
      refuse_place (error, copy->spec,
                    "cannot be brought into use; the log of the "
                    "server says why");
    /* The caller closes the device, and the kernel may still be writing there: no bound is safe. */
    while (dm_log_remove_copy (log, copy->region.bdev, NULL, NULL) == -EAGAIN)
      g_usleep (100000);
  }
  return used;
}

/* Returns the new copy, or NULL with a message in *ERROR. */
static struct copy *
add (struct copies *copies, struct dm_log *log, const char *text, struct dialogue *consent,
     char **error)
{
  struct spec *spec = spec_parse_log (text, error);
  struct copy *copy = NULL;
  bool used;

  if (spec != NULL && may_add (copies, spec, error)) {
    copy = copies_append (copies, spec, S_IRUSR | S_IWUSR);
    copy->leg = leg_beside (copies, spec->device);
    used = begin_to_use (copies, copy, log, consent, error);
    if (!used && copy->created)
      unlink (spec->device);
    copy->created = false;
    if (!used) {
      copies_drop (copies, copy);
      copy = NULL;
    }
  }
  spec_unref (spec);
  return copy;
}

/*----------------------------------------------------------------------
 * Removing
 */

struct removal {
  struct copies *copies;
  struct dm_log *log;
  struct copy *copy;
  const struct copy *instead; /* to which links lead; NULL: any */
  bool leg_goes;              /* the leg beside which it is is removed, too */
  char **error;
};

/* The number of the copy in the log, or -1. */
static int
number_of (struct dm_log *log, const struct copy *copy, bool *in_use)
{
  struct dm_log_copy_status status;
  unsigned int i;

  *in_use = false;
  for (i = 0; dm_log_get_copy (log, i, &status); i++)
    if (copy->region.bdev != NULL && status.bdev == copy->region.bdev) {
      *in_use = status.in_use;
      return status.number;
    }
  return -1;
}

/* Can a symbolic link lead to the copy? */
static bool
can_be_linked (const struct removal *r, const struct copy *copy)
{
  bool in_use;

  return copy != r->copy && !copy->spec->is_uri && !copy->spec->has_sector &&
         !copy->spec->has_count && number_of (r->log, copy, &in_use) >= 0 && in_use;
}

static const struct copy *
choose_instead (const struct removal *r)
{
  const struct copy *copy = r->copies->list;

  if (r->instead != NULL && can_be_linked (r, r->instead))
    return r->instead;
  while (copy < r->copies->list + r->copies->n && !can_be_linked (r, copy))
    copy++;
  return copy < r->copies->list + r->copies->n ? copy : NULL;
}

static bool
make_link (const struct removal *r, const char *path)
{
  const struct copy *instead = choose_instead (r);
  g_autofree char *target = NULL;
  int err;

  if (instead == NULL) {
    refuse_place (r->error, r->copy->spec,
                  "the next start would not find the log: "
                  "there is no other copy to which a link beside the region can lead; "
                  "add one on a file with 'dmioctl log add', or start the server with log=");
    return false;
  }
  target = spec_canonical_path (instead->spec);
  err = beside_make_link (path, target);
  if (err != 0)
    refuse_place (r->error, r->copy->spec, "%s cannot be made a link to another copy: %s", path,
                  g_strerror (err));
  return err == 0;
}

/* Change the link beside REGION if it leads to PATH, the copy that is removed. */
static bool
change_link (const struct removal *r, const struct spec *region, const char *path)
{
  g_autofree char *leads_to = beside_link (region);
  g_autofree char *file = spec_canonical_path (region);
  g_autofree char *link = g_strconcat (file, BESIDE_SUFFIX, NULL);

  return g_strcmp0 (leads_to, path) != 0 || make_link (r, link);
}

/* For dm_log_remove_copy. */
static bool
detach (void *arg)
{
  const struct removal *r = arg;
  g_autofree char *path = spec_canonical_path (r->copy->spec);
  struct spec *regions[DM_IO_MAX_REGIONS];
  unsigned int n, i;
  bool ok = true;

  if (!r->copies->are_beside || r->copy->spec->is_uri)
    return true;
  n = legs_specs (r->copies->legs, regions);
  for (i = 0; i < n; i++) {
    ok = ok && change_link (r, regions[i], path);
    spec_unref (regions[i]);
  }
  return ok && (r->copy->leg == NULL || r->leg_goes || make_link (r, path));
}

static void
remove_path (const char *path)
{
  if (unlink (path) == -1 && errno != ENOENT)
    remark_shortfall ("%s is not used any more, but the server cannot remove it: %s", path,
                      g_strerror (errno));
}

/* Remove the file of a copy that was removed, unless it may hold something else, or is a link now.
 */
static void
remove_file (const struct copy *copy)
{
  const struct spec *spec = copy->spec;
  struct stat st;

  if (!spec->is_uri && !spec->has_sector && !spec->has_count &&
      (lstat (spec->absolute, &st) == 0 ? S_ISREG (st.st_mode) : errno == EACCES))
    remove_path (spec->absolute);
}

/* A copy beside a leg that has failed is closed: open it, so that it can be erased, if it is there.
 */
static void
open_to_erase (const struct copy *copy)
{
  char *error = NULL;

  if (!bdev_is_released (copy->region.bdev) ||
      (!copy->spec->is_uri && access (copy->spec->absolute, F_OK) == -1))
    return;
  if (bdev_reopen (copy->region.bdev, &error) < 0)
    remark_shortfall ("log copy '%s': is removed, but cannot be erased (%s): do not start a server "
                      "with it alone, since what it knows is old",
                      copy->spec->text, error != NULL ? error : "it cannot be opened");
  free (error);
}

/* A file can be removed only when the requests have ended that were under way on it.  One that
 * hangs is left. */
static void
remove_sums (const struct removal *r)
{
  uint64_t until = clock_now () + CLOSE_NSEC;
  g_autofree char *path = beside_copy_path (r->copy->place, ".dmsum");

  while (!dm_sum_close_unused (r->copies->sums) && clock_now () < until)
    g_usleep (G_USEC_PER_SEC / 100);
  sum_files_remove (r->copy->place);
  if (path != NULL && access (path, F_OK) == 0)
    remark_shortfall ("%s is not used any more, but the server has not removed it", path);
}

/* The last copy of the log is refused for its own sake. */
static bool
take_away (const struct removal *r)
{
  unsigned int all;
  int err = 0;

  if (!dm_sum_hand_over (r->copies->sums, r->copy->place) && dm_log_copies (r->log, &all) > 1) {
    refuse_place (r->error, r->copy->spec,
                  "has the only checksums that are up to date beside it; make another copy with "
                  "'dmioctl log add FILE' first, or say 'dmioctl integrity off'");
    return false;
  }
  if (r->copy->region.bdev != NULL) {
    open_to_erase (r->copy);
    err = -dm_log_remove_copy (r->log, r->copy->region.bdev, detach, (void *)r);
  }

  if (err == EBUSY)
    refuse_place (r->error, r->copy->spec,
                  "is the last that is in use; add another "
                  "first, with 'dmioctl log add'");
  else if (err == EAGAIN)
    refuse_place (r->error, r->copy->spec, "does not answer; try again when it does");
  else if (err != 0 && *r->error == NULL)
    refuse_place (r->error, r->copy->spec, "cannot be removed: %s", g_strerror (err));
  if (err != 0)
    return false;
  remove_sums (r);
  if (r->copy->region.bdev != NULL)
    remove_file (r->copy);
  copies_drop (r->copies, r->copy);
  return true;
}

/* The copy with this number, place or SPEC; NULL with a message in *ERROR if there is none. */
static struct copy *
find (struct copies *copies, struct dm_log *log, const char *text, char **error)
{
  g_autofree char *message = NULL;
  struct copy *copy = NULL, *each;
  struct spec *spec;
  guint64 number;
  bool in_use;

  if (g_ascii_string_to_unsigned (text, 10, 0, DM_IO_MAX_REGIONS, &number, NULL)) {
    for (each = copies->list; each < copies->list + copies->n; each++)
      if (number_of (log, each, &in_use) == (int)number)
        copy = each;
  }
  else if ((spec = spec_parse_log (text, &message)) != NULL) {
    copy = copies_find (copies, spec);
    spec_unref (spec);
  }
  if (copy == NULL)
    *error = g_strdup_printf ("there is no copy of the log '%s'; 'dmioctl log "
                              "list' shows them: give a number or a place",
                              text);
  return copy;
}

/*----------------------------------------------------------------------
 * The commands
 */

/* Other servers count on the same copies for a majority. */
static bool
may_change (struct dm_log *log, char **error)
{
  if (dm_log_voters (log) != 0)
    *error = g_strdup ("with log-quorum=majority the copies of the log cannot be changed while the "
                       "mirror runs: start "
                       "it with other log=, the same on all hosts");
  return dm_log_voters (log) == 0;
}

bool
copies_add (struct copies *copies, struct dm_log *log, const char *text, struct dialogue *consent,
            char **error)
{
  bool ok;

  pthread_mutex_lock (&copies->lock);
  ok = may_change (log, error) && add (copies, log, text, consent, error) != NULL;
  pthread_mutex_unlock (&copies->lock);
  return ok;
}

bool
copies_remove (struct copies *copies, struct dm_log *log, const char *text, char **error)
{
  struct removal r = { .copies = copies, .log = log, .error = error };
  bool ok;

  pthread_mutex_lock (&copies->lock);
  r.copy = may_change (log, error) ? find (copies, log, text, error) : NULL;
  ok = r.copy != NULL && take_away (&r);
  pthread_mutex_unlock (&copies->lock);
  return ok;
}

/* The copy that TEXT, a SPEC, names, if it is another than OLD and in use; or NULL.  The server may
 * have died when a copy was being moved there.
 */
static struct copy *
find_moved (struct copies *copies, struct dm_log *log, const char *text, const struct copy *old)
{
  g_autofree char *message = NULL;
  struct spec *spec = spec_parse_log (text, &message);
  struct copy *copy = spec != NULL ? copies_find (copies, spec) : NULL;
  bool in_use = false;

  spec_unref (spec);
  if (copy != NULL && copy != old)
    number_of (log, copy, &in_use);
  return in_use ? copy : NULL;
}

/* If the old copy cannot be removed, a new one is. */
bool
copies_move (struct copies *copies, struct dm_log *log, const char *from, const char *to,
             struct dialogue *consent, char **error)
{
  struct removal r = { .copies = copies, .log = log, .error = error };
  g_autofree char *ignored = NULL;
  struct copy *new = NULL;
  bool ok = false, existed = false;

  pthread_mutex_lock (&copies->lock);
  r.copy = may_change (log, error) ? find (copies, log, from, error) : NULL;
  if (r.copy != NULL) {
    new = find_moved (copies, log, to, r.copy);
    existed = new != NULL;
    if (!existed)
      new = add (copies, log, to, consent, error);
  }
  if (new != NULL) {
    r.instead = new;
    ok = take_away (&r);
    if (!ok && !existed) {
      r = (struct removal){
        .copies = copies,
        .log = log,
        .copy = new,
        .error = &ignored,
      };
      take_away (&r);
    }
  }
  pthread_mutex_unlock (&copies->lock);
  return ok;
}

/*----------------------------------------------------------------------
 * Copies beside legs that are removed, or are elsewhere now
 */

/* Called with the lock.  Where a copy was moved away from, a link was left. */
static void
remove_link (const char *id)
{
  g_autofree char *message = NULL, *file = NULL, *link = NULL;
  struct spec *region = spec_parse_region (id, &message);
  g_autofree char *target = region != NULL ? beside_link (region) : NULL;

  if (target != NULL) {
    file = spec_canonical_path (region);
    link = g_strconcat (file, BESIDE_SUFFIX, NULL);
    remove_path (link);
  }
  spec_unref (region);
}

/* Called with the lock. */
static bool
give_up (struct copies *copies, struct dm_log *log, const char *id, char **error)
{
  struct removal r = { .copies = copies, .log = log, .leg_goes = true, .error = error };
  unsigned int i;

  for (i = copies->n; i > 0; i--) {
    r.copy = &copies->list[i - 1];
    if (g_strcmp0 (r.copy->leg, id) == 0 && !take_away (&r))
      return false;
  }
  if (copies->are_beside)
    remove_link (id);
  return true;
}

bool
copies_give_up (struct copies *copies, struct dm_log *log, const char *id, char **error)
{
  bool ok;

  pthread_mutex_lock (&copies->lock);
  ok = give_up (copies, log, id, error);
  pthread_mutex_unlock (&copies->lock);
  return ok;
}

static bool
is_leg (struct dm_log *log, const char *id)
{
  struct dm_log_leg leg;
  unsigned int i;

  for (i = 0; i < dm_log_num_legs (log); i++) {
    dm_log_get_leg (log, i, &leg);
    if (leg.state != DM_LOG_VACANT && strcmp (leg.id, id) == 0)
      return true;
  }
  return false;
}

void
copies_give_up_lost (struct copies *copies, struct dm_log *log)
{
  unsigned int i;

  pthread_mutex_lock (&copies->lock);
  for (i = copies->n; i > 0; i = MIN (i - 1, copies->n)) {
    g_autofree char *id = g_strdup (copies->list[i - 1].leg), *error = NULL;

    if (id != NULL && !is_leg (log, id) && !give_up (copies, log, id, &error))
      report_error ("%s", error);
  }
  pthread_mutex_unlock (&copies->lock);
}

bool
copies_give_up_left (struct copies *copies, struct dm_log *log, const char *id)
{
  bool found = false, in_use;
  unsigned int i;

  pthread_mutex_lock (&copies->lock);
  for (i = copies->n; i > 0; i--) {
    g_autofree char *error = NULL;
    const struct removal r = {
      .copies = copies,
      .log = log,
      .copy = &copies->list[i - 1],
      .leg_goes = true,
      .error = &error,
    };

    if (g_strcmp0 (r.copy->leg, id) != 0 || !copies_is_left_behind (copies, r.copy))
      continue;
    found = true;
    number_of (log, r.copy, &in_use);
    if (!in_use && !take_away (&r))
      report_error ("%s", error);
  }
  pthread_mutex_unlock (&copies->lock);
  return found;
}

/*----------------------------------------------------------------------
 * The checksums beside the copies
 */

bool
copies_any_file (struct copies *copies)
{
  const struct copy *copy;
  bool any = false;

  pthread_mutex_lock (&copies->lock);
  for (copy = copies->list; copy < copies->list + copies->n; copy++)
    any = any || (copy->region.bdev != NULL ? sum_files_possible (copy->place) : copy->mode != 0);
  pthread_mutex_unlock (&copies->lock);
  return any;
}

void
copies_set_sums (struct copies *copies, struct dm_sum *sums)
{
  copies->sums = sums;
}

void
copies_remove_sums (struct copies *copies)
{
  unsigned int i;

  for (i = 0; i < copies->n; i++)
    sum_files_remove (copies->list[i].place);
}
