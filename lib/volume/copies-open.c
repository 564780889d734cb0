/* dmio
 * Copyright the dmio authors
 * SPDX-License-Identifier: BSD-3-Clause
 */

/* Finds and opens the copies of the log: those that log= names or, without log=, one
 * beside each region that is a file.  Missing files are created (copies-create.c) only
 * when everything else has been checked, so a start that is refused leaves none behind.
 *
 * After the start, the keeper of the mirror and a thread that adds a leg open copies that
 * could not be opened before.  Then copies->lock owns the list.  It is held while a copy is
 * opened, for up to the timeout of an NBD server, so that no copy is opened twice.  It is
 * taken after change_lock of the legs, and before the locks of their table and of the log.
 */

#include <config.h>

#include <errno.h>
#include <fcntl.h>
#include <inttypes.h>
#include <pthread.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>

#include <glib.h>

#include "base/clock.h"
#include "volume/remarks.h"
#include "block-device/block-device.h"
#include "block-device/file/open-file.h"
#include "dm-io/open-bdev.h"
#include "volume/beside.h"
#include "volume/copies-private.h"
#include "volume/part.h"
#include "volume/claim.h"

/* Between two attempts to open copies that log= names. */
#define RETRY_NSEC (5 * NSEC_PER_SEC)

/* A larger file beside a region is something else: no log needs more than 70 MB. */
#define MAX_BESIDE_BYTES (UINT64_C (1) << 30)

/*----------------------------------------------------------------------
 * At the start
 */

/* Check a copy that has just been opened, and take its sectors.  Returns 0, or an errno
 * and a message.  A copy beside a missing region may be read-only: it is worth reading,
 * and is not written before the next start.
 */
static int
check_copy (struct copy *copy, bool may_be_read_only, char **message)
{
  const struct spec *spec = copy->spec;
  const struct block_device *bdev = copy->region.bdev;
  const sector_t least = dm_log_least_sectors (DM_LOG_MIN_CHUNK, DM_LOG_MIN_CHUNK);

  if (copy->leg != NULL && bdev_size (bdev) > MAX_BESIDE_BYTES) {
    *message =
      g_strdup_printf ("log copy '%s': is too large: it has %" PRIu64 " bytes, and a log beside "
                       "a region at most 1 GiB; move it away, or name another place with "
                       "log=",
                       spec->text, bdev_size (bdev));
    return EFBIG;
  }
  if (dm_bdev_sectors (bdev) < least)
    *message = copies_too_small (copy, dm_bdev_sectors (bdev), least);
  else if (!bdev_can_be_written (bdev) && !may_be_read_only)
    *message = g_strdup_printf ("log copy '%s': cannot be written; make it "
                                "writable for the user of this process",
                                spec->text);
  else if (part_take (spec, copy->region.bdev, NULL, &copy->region, message))
    return 0;
  return EINVAL;
}

/* Is a region on the same file or device?  Then *DIRECT is the direct= of that region. */
static bool
is_on_region (const struct copies *copies, const struct spec *spec, unsigned int *direct)
{
  struct spec *regions[DM_IO_MAX_REGIONS];
  unsigned int n = legs_specs (copies->legs, regions), i;
  bool found = false;

  for (i = 0; i < n; i++) {
    if (!found && spec_is_same_path (spec, regions[i])) {
      found = true;
      *direct = regions[i]->direct;
    }
    spec_unref (regions[i]);
  }
  return found;
}

/* A device is direct in all of its parts or in none.  So a copy on the device of a
 * region is opened as the region is, also if the region is opened later.
 */
static unsigned int
open_flags (const struct copies *copies, const struct spec *spec)
{
  unsigned int flags = spec->is_uri ? 0 : DM_BDEV_BUFFERED;

  is_on_region (copies, spec, &flags);
  return flags;
}

void
copies_begin_one (const struct copies *copies, struct copy *copy, const char *device)
{
  const struct spec *spec = copy->spec;
  const struct dm_bdev_options options = {
    .flags = open_flags (copies, spec) | BDEV_IN_PARTS | BDEV_REMAKE,
    .timeout = copies->timeout,
  };

  copy->opening = bdev_open_begin (device, &options);
}

int
copies_end_one (struct copy *copy, bool may_be_read_only, char **message)
{
  char *error;
  int err;

  copy->region.bdev = bdev_open_end (g_steal_pointer (&copy->opening), &error);
  if (copy->region.bdev != NULL)
    return check_copy (copy, may_be_read_only, message);
  err = errno;
  *message =
    g_strdup_printf ("log copy '%s': %s", copy->spec->text, error != NULL ? error : strerror (err));
  free (error);
  return err;
}

struct copy *
copies_append (struct copies *copies, struct spec *spec, mode_t mode)
{
  struct copy *copy = &copies->list[copies->n++];

  *copy = (struct copy){
    .spec = spec_ref (spec),
    .place = spec_absolute_text (spec),
    .mode = mode,
  };
  return copy;
}

static void
clear_copy (struct copy *copy)
{
  if (copy->opening != NULL)
    bdev_open_cancel (copy->opening);
  part_close (copy->region.bdev);
  spec_unref (copy->spec);
  g_free (copy->place);
  g_free (copy->leg);
  g_free (copy->lost);
}

void
copies_drop (struct copies *copies, struct copy *copy)
{
  clear_copy (copy);
  for (copies->n--; copy < copies->list + copies->n; copy++)
    copy[0] = copy[1];
}

struct copy *
copies_find (struct copies *copies, const struct spec *spec)
{
  struct copy *copy;

  for (copy = copies->list; copy < copies->list + copies->n; copy++)
    if (copy->spec->sector == spec->sector &&
        (spec_is_same_path (copy->spec, spec) ||
         (spec->is_uri && strcmp (copy->spec->absolute, spec->absolute) == 0)))
      return copy;
  return NULL;
}

/* Not if the copy is on the file of a region: that region is missing, not new.  Nor in the place of
 * a disk. */
static bool
is_creatable (const struct copies *copies, const struct spec *spec)
{
  unsigned int direct;

  return !spec->is_uri && !spec->is_absent && !is_on_region (copies, spec, &direct);
}

struct copies *
copies_begin (const struct params *params, struct claim *claim, struct legs *legs)
{
  struct copies *copies = g_new0 (struct copies, 1);
  struct copy *copy;
  unsigned int i;

  pthread_mutex_init (&copies->lock, NULL);
  copies->claim = claim;
  copies->legs = legs;
  copies->timeout = params->timeout;
  copies->are_beside = params->num_logs == 0;
  for (i = 0; i < params->num_logs; i++) {
    copy = copies_append (copies, params->logs[i],
                          is_creatable (copies, params->logs[i]) ? S_IRUSR | S_IWUSR : 0);
    copies_begin_one (copies, copy, copy->spec->device);
  }
  return copies;
}

/* Wait until a copy that log= names is open.  Returns false if the mirror must not be
 * started: a copy that cannot be reached may be newer than the others, so a start without
 * it needs degraded=yes (S2), or a majority of the others.
 */
static bool
use_given (struct copy *copy, const struct params *params)
{
  const struct spec *spec = copy->spec;
  bool majority = params->log_quorum == LOG_QUORUM_MAJORITY,
       dispensable = params->degraded || majority;
  /* A file that is not here may be on another host, and would then have two votes. */
  bool creatable = copy->mode != 0 && (!majority || params->init != INIT_NOT_SAID);
  g_autofree char *message = NULL;
  int err = copies_end_one (copy, false, &message);

  if (err == 0 || (err == ENOENT && creatable))
    return true;
  if (params->init != INIT_NOT_SAID || !may_come_back (spec, err)) {
    report_error ("%s", message);
    return false;
  }
  report_error ("%s%s", message,
                dispensable ? "" :
                              "; it may be newer than other copies of the log: make it "
                              "reachable, or say degraded=yes to start without it");
  copy->mode = 0;
  return dispensable;
}

/* The list must have room for another copy. */
static struct copy *
append_beside (struct copies *copies, const struct spec *region, const char *id, mode_t mode)
{
  g_autofree char *path = spec_canonical_path (region);
  g_autoptr (GString) text = g_string_new (path);
  g_autofree char *message = NULL;
  struct spec *spec;
  struct copy *copy;

  g_string_append (text, BESIDE_SUFFIX);
  g_string_replace (text, ",", ",,", 0);
  spec = spec_parse_log (text->str, &message);
  copy = copies_append (copies, spec, mode);
  copy->leg = g_strdup (id);
  spec_unref (spec);
  return copy;
}

/* Open the copy beside a region.  Beside a missing region it is used, but not created. */
static bool
use_beside (struct copies *copies, unsigned int i)
{
  const struct spec *region = legs_spec (copies->legs, i);
  bool missing = legs_get (copies->legs, i).region.bdev == NULL;
  g_autofree char *path = spec_canonical_path (region);
  g_autofree char *message = NULL;
  struct copy *copy;
  int err;

  if (region->is_uri || (!missing && beside_file_mode (path) == 0))
    return true;
  copy = append_beside (copies, region, legs_get (copies->legs, i).id,
                        missing ? 0 : beside_file_mode (path));
  copies_begin_one (copies, copy, copy->spec->device);
  err = copies_end_one (copy, missing, &message);
  if (err == 0 || err == ENOENT || (missing && may_come_back (copy->spec, err)))
    return true;
  report_error ("%s", message);
  return false;
}

static void
report_unreachable (void)
{
  report_error ("no copy of the log can be reached, so nothing is known of "
                "the regions; make one reachable");
}

static bool
open_given (struct copies *copies, const struct params *params)
{
  unsigned int i, usable = 0;

  for (i = 0; i < copies->n; i++)
    if (!use_given (&copies->list[i], params))
      return false;
  for (i = 0; i < copies->n; i++)
    if (copies->list[i].region.bdev != NULL || copies->list[i].mode != 0)
      usable++;
  if (usable == 0)
    report_unreachable ();
  return usable > 0;
}

static bool
open_beside (struct copies *copies)
{
  bool linked = false;
  unsigned int i;

  for (i = 0; i < legs_count (copies->legs); i++) {
    g_autofree char *link = beside_link (legs_spec (copies->legs, i));

    linked = linked || link != NULL;
    if (link == NULL && !use_beside (copies, i))
      return false;
  }
  if (!copies_open_elsewhere (copies))
    return false;
  if (copies->n > 0)
    return true;
  if (linked) {
    report_unreachable ();
    return false;
  }
  report_error ("no region is a file, so there is no place for the log beside "
                "one: say log=FILE, best several times on different disks, "
                "or log=none if failed and interrupted writes need not be "
                "remembered");
  return false;
}

bool
copies_open (struct copies *copies, const struct params *params)
{
  return params->num_logs > 0 ? open_given (copies, params) : open_beside (copies);
}

void
copies_close_unclaimed (struct copies *copies)
{
  struct copy *copy;

  for (copy = copies->list; copy < copies->list + copies->n; copy++)
    if (copy->region.bdev != NULL && bdev_is_unclaimed (copy->region.bdev))
      part_close (g_steal_pointer (&copy->region.bdev));
}

/*----------------------------------------------------------------------
 * While the mirror runs
 */

struct dm_log_copy
copies_describe (const struct copy *copy)
{
  return (struct dm_log_copy){
    .region = copy->region,
    .name = copy->spec->text,
    .place = copy->place,
    .leg = copy->leg,
  };
}

int
copies_open_one_later (struct copies *copies, struct dm_log *log, struct copy *copy, char **message)
{
  struct dm_log_copy description;
  int err;

  copies_begin_one (copies, copy, copy->spec->absolute);
  err = copies_end_one (copy, false, message);
  if (err == 0 && !claim_device (copies->claim, copy->spec, copy->region.bdev, true, message))
    err = EBUSY;
  if (err != 0) {
    part_close (copy->region.bdev);
    copy->region.bdev = NULL;
    return err;
  }
  description = copies_describe (copy);
  dm_log_add_copy (log, &description);
  return 0;
}

/* Try to open all copies that log= names and that are not open: each may have been used
 * with any leg.  Returns 0, or -EAGAIN if one is still not open.
 */
static int
open_named_later (struct copies *copies, struct dm_log *log)
{
  bool again = clock_now () >= copies->not_before;
  unsigned int i;
  int r = 0;

  for (i = 0; i < copies->n; i++) {
    struct copy *copy = &copies->list[i];
    g_autofree char *message = NULL;

    if (copy->region.bdev == NULL && again && !copies->are_beside)
      copies_create_later (copy, log);
    if (copy->region.bdev == NULL && again &&
        copies_open_one_later (copies, log, copy, &message) != 0)
      g_debug ("%s", message);
    if (copy->region.bdev == NULL)
      r = -EAGAIN;
  }
  if (again && r < 0)
    copies->not_before = clock_now () + RETRY_NSEC;
  return r;
}

unsigned int
copies_count_unopened (struct copies *copies)
{
  unsigned int n = 0;

  pthread_mutex_lock (&copies->lock);
  for (unsigned int i = 0; !copies->are_beside && i < copies->n; i++)
    n += copies->list[i].region.bdev == NULL;
  pthread_mutex_unlock (&copies->lock);
  return n;
}

void
copies_find_named (struct copies *copies, struct dm_log *log)
{
  pthread_mutex_lock (&copies->lock);
  open_named_later (copies, log);
  pthread_mutex_unlock (&copies->lock);
}

bool
copies_is_left_behind (const struct copies *copies, const struct copy *copy)
{
  struct spec *region = legs_find_spec (copies->legs, copy->leg);
  g_autofree char *path = region != NULL ? spec_canonical_path (region) : NULL;

  spec_unref (region);
  return path != NULL && beside_file_mode (path) != 0 && !beside_is_place (copy->place, copy->leg);
}

/* The copy beside REGION, which is the leg with this id: a new one, unless the start has found it
 * by its recorded place while a link did not lead there.
 */
static struct copy *
find_or_append_beside (struct copies *copies, const struct spec *region, const char *id)
{
  unsigned int i;

  for (i = 0; i < copies->n; i++)
    if (copies->list[i].leg == NULL && beside_is_place (copies->list[i].place, id))
      return &copies->list[i];
  return copies->n < DM_IO_MAX_REGIONS ? append_beside (copies, region, id, 0) : NULL;
}

struct copy *
copies_find_beside (struct copies *copies, const char *id)
{
  g_autofree char *path = NULL;
  struct copy *copy;
  struct spec *region;
  unsigned int i;

  for (i = 0; i < copies->n; i++)
    if (g_strcmp0 (copies->list[i].leg, id) == 0 &&
        !copies_is_left_behind (copies, &copies->list[i]))
      return &copies->list[i];
  region = legs_find_spec (copies->legs, id);
  if (region == NULL)
    return NULL;
  path = spec_canonical_path (region);
  copy = copies_follow (copies, region);
  if (copy == NULL && !region->is_uri && beside_file_mode (path) != 0)
    copy = find_or_append_beside (copies, region, id);
  spec_unref (region);
  return copy;
}

/* What is beside the leg may be a copy of the log that has seen more, unless nothing is there, or a
 * directory, or something too small.
 */
static bool
is_no_copy (int err)
{
  return err == ENOENT || err == EISDIR || err == EINVAL;
}

/* A link may lead the leg with this id to a leg of another mirror now, which must not be
 * overwritten. */
static bool
is_ours (struct copies *copies, struct dm_log *log, const char *id, char **message)
{
  struct spec *region = legs_find_spec (copies->legs, id);
  bool allowed =
    region == NULL || (copies->are_beside ? beside_allows (region, log, true, message) :
                                            beside_allows_return (region, log, message));

  spec_unref (region);
  return allowed;
}

/* Open the copy beside the leg with this id.  Returns 0, or a positive errno and a message. */
static int
open_beside_later (struct copies *copies, struct dm_log *log, const char *id, char **message)
{
  struct copy *copy = copies_find_beside (copies, id);

  if (copy == NULL || copy->region.bdev != NULL)
    return 0;
  return is_ours (copies, log, id, message) ? copies_open_one_later (copies, log, copy, message) :
                                              EEXIST;
}

int
copies_open_later (struct copies *copies, struct dm_log *log, const char *id, char **error)
{
  g_autofree char *message = NULL;
  int err = 0, r = 0;

  pthread_mutex_lock (&copies->lock);
  if (copies->are_beside)
    err = open_beside_later (copies, log, id, &message);
  else if (is_ours (copies, log, id, &message))
    r = dm_log_voters (log) == 0 ? open_named_later (copies, log) :
                                   0; /* with a majority none has seen more */
  else
    err = EEXIST;
  pthread_mutex_unlock (&copies->lock);
  if (err == 0 || is_no_copy (err))
    return r;
  *error = g_steal_pointer (&message);
  return -err;
}

void
copies_free (struct copies *copies)
{
  unsigned int i;

  if (copies == NULL)
    return;
  for (i = 0; i < copies->n; i++)
    clear_copy (&copies->list[i]);
  pthread_mutex_destroy (&copies->lock);
  g_free (copies);
}

void
copies_quiesce (struct copies *copies)
{
  unsigned int i;

  for (i = 0; i < copies->n; i++)
    if (copies->list[i].region.bdev != NULL)
      bdev_quiesce (copies->list[i].region.bdev);
}

static unsigned int
collect (const struct copies *copies, bool created, struct dm_log_copy *list)
{
  unsigned int i, n = 0;

  for (i = 0; i < copies->n; i++) {
    const struct copy *copy = &copies->list[i];

    if (copy->region.bdev != NULL && copy->created == created)
      list[n++] = copies_describe (copy);
  }
  return n;
}

unsigned int
copies_get (const struct copies *copies, struct dm_log_copy *list)
{
  unsigned int n = collect (copies, false, list);

  return n + collect (copies, true, list + n);
}

char *
copies_names (const struct copies *copies)
{
  GString *names = g_string_new (NULL);
  unsigned int i;

  for (i = 0; i < copies->n; i++)
    g_string_append_printf (names, "%s%s", i > 0 ? ", " : "", copies->list[i].spec->text);
  return g_string_free (names, FALSE);
}
