/* dmio
 * Copyright the dmio authors
 * SPDX-License-Identifier: BSD-3-Clause
 */

/* Creates the files of copies of the log that do not exist. */

#include <config.h>

#include <errno.h>
#include <inttypes.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>

#include <glib.h>

#include "block-device/file/open-file.h"
#include "volume/beside.h"
#include "volume/contents.h"
#include "volume/copies-private.h"
#include "volume/part.h"
#include "volume/remarks.h"

/* True if the copy has a regular file to itself, so that nothing else is lost with that. */
static bool
is_whole_file (const struct copy *copy)
{
  const struct open_file *file = copy->region.bdev->file;

  return !copy->spec->has_sector && !copy->spec->has_count && file != NULL &&
         S_ISREG (file->st.st_mode) && __atomic_load_n (&file->users, __ATOMIC_RELAXED) == 1;
}

/* The file is smaller than a log, and may end within a sector. */
static bool
is_blank_file (const struct copy *copy)
{
  char buffer[4096];
  off_t at = 0;
  ssize_t n;

  while ((n = pread (copy->region.bdev->file->fd, buffer, sizeof buffer, at)) > 0 &&
         memory_is_zero (buffer, n))
    at += n;
  return n == 0;
}

static const char *
remedy_for_size (const struct copy *copy)
{
  if (copy->spec->has_count)
    return "give it more room with count=, or name another place";
  if (!is_whole_file (copy))
    return "give it more room, or name another place";
  return is_blank_file (copy) ?
           "the file is blank: remove it to have it made, or give it more room" :
           "the file is not blank: move it away to have another made, or name another place";
}

char *
copies_too_small (const struct copy *copy, sector_t has, sector_t needed)
{
  return g_strdup_printf ("log copy '%s': is too small: it has %" PRIu64 " sectors of %d bytes, "
                          "and the log needs at least %" PRIu64 "; %s",
                          copy->spec->text, has, DM_IO_SECTOR_SIZE, needed, remedy_for_size (copy));
}

sector_t
copies_least_room (const struct copies *copies)
{
  sector_t least = UINT64_MAX;
  const struct copy *copy;

  for (copy = copies->list; copy < copies->list + copies->n; copy++)
    if (copy->region.bdev != NULL)
      least = MIN (least, copy->region.count);
    else if (copy->spec->has_count)
      least = MIN (least, copy->spec->count);
  return least;
}

static bool
check_size (const struct copy *copy, sector_t sectors, char **message)
{
  if (copy->region.bdev == NULL || copy->region.count >= sectors)
    return true;
  *message = copies_too_small (copy, copy->region.count, sectors);
  return false;
}

static void
check_sidecar (const struct spec *file, const struct spec *owner, char **error)
{
  if (*error == NULL && beside_is_sidecar (file, owner))
    *error = g_strdup_printf (
      "%s '%s': has the name of a sidecar of %s '%s'; name another place for the log", file->what,
      file->text, owner->what, owner->text);
}

bool
copies_check_name (const struct copies *copies, const struct spec *spec, char **error)
{
  struct spec *regions[DM_IO_MAX_REGIONS];
  unsigned int n = legs_specs (copies->legs, regions), i;

  for (i = 0; i < n; i++) {
    check_sidecar (spec, regions[i], error);
    spec_unref (regions[i]);
  }
  for (i = 0; i < copies->n; i++) {
    check_sidecar (spec, copies->list[i].spec, error);
    check_sidecar (copies->list[i].spec, spec, error);
  }
  return *error == NULL;
}

/* A log that is there has to open, whatever its name. */
static bool
check_new_name (const struct copies *copies, const struct copy *copy, char **error)
{
  g_autofree char *holds = NULL;

  if (copies->are_beside || (copy->region.bdev == NULL && copy->mode == 0) ||
      copies_check_name (copies, copy->spec, error))
    return true;
  holds = copy->region.bdev != NULL ? contents_describe (&copy->region) : NULL;
  if (g_strcmp0 (holds, CONTENTS_LOG) == 0)
    g_clear_pointer (error, g_free);
  return *error == NULL;
}

bool
copies_look (struct copies *copies)
{
  const sector_t least = dm_log_least_sectors (DM_LOG_MIN_CHUNK, DM_LOG_MIN_CHUNK);
  g_autofree char *error = NULL;
  struct copy *copy;

  for (copy = copies->list; copy < copies->list + copies->n && error == NULL; copy++) {
    const struct target target = { copy->spec, copy->region };

    if (check_new_name (copies, copy, &error) && copy->region.bdev != NULL &&
        check_size (copy, least, &error))
      overwrite_may_start_copy (&target, &copy->lost, &error);
  }
  if (error != NULL)
    report_error ("%s", error);
  return error == NULL;
}

static bool
create_file (struct copy *copy, sector_t sectors, char **message)
{
  const struct stat like = { .st_mode = copy->mode, .st_uid = -1, .st_gid = -1 }; /* our own */
  const char *path = copy->spec->device;
  int r = open_file_create (
    copy->spec->absolute,
    (copy->spec->sector + MAX (sectors, copy->spec->count)) * DM_IO_SECTOR_SIZE, &like);

  copy->created = r == 0;
  if (r < 0)
    *message = g_strdup_printf ("log copy '%s': %s: cannot be created: %s; make "
                                "that possible, or name another place",
                                copy->spec->text, path, strerror (-r));
  return r == 0;
}

/* *MESSAGE says why a file cannot be created.  True if the start goes on; then it is NULL. */
static bool
do_without (const struct copies *copies, enum copies_need need, char **message)
{
  g_autofree char *why = NULL;

  if (need == COPIES_NEED_ALL || copies->are_beside)
    return false;
  why = g_steal_pointer (message);
  if (need == COPIES_NEED_NONE)
    report_error ("%s; it is missing until then", why);
  else
    *message = g_strdup_printf ("%s, or say degraded=yes to start without it", why);
  return need == COPIES_NEED_NONE;
}

static bool
create (struct copies *copies, struct copy *copy, sector_t least, sector_t sectors,
        enum copies_need need, char **message)
{
  if (copy->region.bdev != NULL || copy->mode == 0)
    return true;
  if (!create_file (copy, sectors, message))
    return do_without (copies, need, message);
  copies_begin_one (copies, copy, copy->spec->device);
  return copies_end_one (copy, false, message) == 0 && check_size (copy, least, message);
}

bool
copies_create (struct copies *copies, sector_t least, sector_t sectors, enum copies_need need)
{
  g_autofree char *message = NULL;
  unsigned int i;

  for (i = 0; i < copies->n && message == NULL; i++)
    check_size (&copies->list[i], least, &message);
  for (i = 0; i < copies->n && message == NULL; i++)
    create (copies, &copies->list[i], least, sectors, need, &message);
  for (i = 0; i < copies->n && message == NULL; i++)
    overwrite_report (copies->list[i].spec, copies->list[i].lost);
  if (message == NULL)
    return true;
  report_error ("%s", message);
  copies_remove_created (copies);
  return false;
}

void
copies_remove_created (struct copies *copies)
{
  unsigned int i;

  for (i = 0; i < copies->n; i++)
    if (copies->list[i].created) {
      unlink (copies->list[i].spec->device);
      copies->list[i].created = false;
    }
}

/*----------------------------------------------------------------------
 * While the mirror runs
 */

bool
copies_open_new (struct copies *copies, struct copy *copy, struct dm_log *log, char **message)
{
  sector_t least, whole;
  int err;

  dm_log_copy_sizes (log, &least, &whole);
  copies_begin_one (copies, copy, copy->spec->device);
  err = copies_end_one (copy, false, message);
  if (err == ENOENT) {
    g_clear_pointer (message, g_free);
    return create (copies, copy, least, whole, COPIES_NEED_ALL, message);
  }
  return err == 0 && check_size (copy, least, message);
}

void
copies_create_later (struct copy *copy, struct dm_log *log)
{
  g_autofree char *message = NULL;
  sector_t least, whole;

  if (copy->mode == 0 || access (copy->spec->absolute, F_OK) == 0)
    return;
  dm_log_copy_sizes (log, &least, &whole);
  if (create_file (copy, whole, &message))
    g_message ("log copy '%s': did not exist, and is made from the other copies", copy->spec->text);
  else
    g_debug ("%s", message);
  copy->created = false;
}

/* The permissions of the leg beside which the copy is. */
static mode_t
mode_of_leg (const struct copy *copy)
{
  const char *device = copy->spec->device;
  g_autofree char *leg = g_strndup (device, strlen (device) - strlen (BESIDE_SUFFIX));

  return beside_file_mode (leg);
}

/* Nobody has named this file, so it is taken as at a start. */
static bool
may_take_beside (const struct copy *copy, char **message)
{
  const struct target target = { copy->spec, copy->region };
  g_autofree char *lost = NULL;

  if (!overwrite_may_start_copy (&target, &lost, message))
    return false;
  overwrite_report (copy->spec, lost);
  return true;
}

/* Open the copy beside a leg, or create it, and give it to LOG. */
static void
make_beside (struct copies *copies, struct copy *copy, struct dm_log *log)
{
  g_autofree char *message = NULL;
  struct dm_log_copy description;

  copy->mode = mode_of_leg (copy);
  if (copies_open_new (copies, copy, log, &message) && may_take_beside (copy, &message)) {
    description = copies_describe (copy);
    dm_log_add_copy (log, &description);
  }
  else {
    remark_shortfall ("%s", message);
    part_close (copy->region.bdev);
    copy->region.bdev = NULL;
    if (copy->created)
      unlink (copy->spec->device);
  }
  copy->created = false;
}

/* A copy to which the link beside the leg with this id leads is only opened. */
static void
open_linked (struct copies *copies, struct copy *copy, struct dm_log *log, const char *id)
{
  struct spec *region = legs_find_spec (copies->legs, id);
  g_autofree char *message = NULL;

  if (copies_open_one_later (copies, log, copy, &message) != 0)
    copies_report (region, message);
  spec_unref (region);
}

void
copies_add_beside (struct copies *copies, struct dm_log *log, const char *id)
{
  struct copy *copy = NULL;

  pthread_mutex_lock (&copies->lock);
  if (copies->are_beside)
    copy = copies_find_beside (copies, id);
  if (copy != NULL && copy->region.bdev == NULL && copy->leg != NULL)
    make_beside (copies, copy, log);
  else if (copy != NULL && copy->region.bdev == NULL)
    open_linked (copies, copy, log, id);
  if (copy != NULL && copy->region.bdev != NULL)
    dm_log_restore_copy (log, copy->region.bdev);
  pthread_mutex_unlock (&copies->lock);
}
