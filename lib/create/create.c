/* dmio
 * Copyright the dmio authors
 * SPDX-License-Identifier: BSD-3-Clause
 */

/* See create.h. */

#include <config.h>

#include <inttypes.h>
#include <string.h>

#include "backup/target/target.h"
#include "config/params.h"
#include "create/create-private.h"
#include "dm-io/samples.h"
#include "inspect/sidecar.h"

/* Bytes at both ends of a volume in which an old file system would be recognised. */
#define SIGNATURES ((uint64_t)2 << 20)

/*----------------------------------------------------------------------
 * The locations
 */

static void
close_locations (struct creation *c)
{
  for (unsigned int i = 0; i < c->locations->len && c->devices != NULL; i++)
    location_close (LOCATION (c, i), c->devices);
  g_clear_pointer (&c->devices, devices_free);
}

void
creation_undo (struct creation *c)
{
  close_locations (c);
  for (unsigned int i = 0; i < c->locations->len; i++)
    location_undo (LOCATION (c, i));
}

static bool
is_same (const struct spec *a, const struct spec *b)
{
  struct stat one, other;

  if (a->sector != b->sector)
    return false;
  if (a->is_uri || b->is_uri)
    return strcmp (a->absolute, b->absolute) == 0;
  return spec_is_same_path (a, b) ||
         (stat (a->absolute, &one) == 0 && stat (b->absolute, &other) == 0 &&
          one.st_dev == other.st_dev && one.st_ino == other.st_ino);
}

static bool
is_sidecar (const struct spec *file, const struct spec *owner)
{
  g_autofree char *log = owner->is_log || file->is_log ? NULL : sidecar_name (owner, SIDECAR_LOG);

  return sidecar_has_name (file, owner) || g_strcmp0 (log, file->absolute) == 0;
}

bool
creation_add (struct creation *c, struct location *l, const char *text)
{
  const struct spec *spec = l->dev.spec, *image = c->image.spec;

  g_ptr_array_add (c->locations, l);
  c->num_legs += !spec->is_log;
  if (image != NULL &&
      (is_same (spec, image) || (l->type == WHOLE_DISK && spec_is_same_path (spec, image))))
    return task_fail (
      c->task, "'%s' is the image, which is copied and stays as it is; name other places", text);
  for (unsigned int i = 0; i + 1 < c->locations->len; i++) {
    const struct spec *other = LOCATION (c, i)->dev.spec;

    if (is_same (spec, other))
      return task_fail (c->task, "'%s' and '%s' are the same place; name each once", other->text,
                        text);
    if (is_sidecar (spec, other) || is_sidecar (other, spec))
      return task_fail (c->task,
                        "one of '%s' and '%s' has the name of a file that belongs beside the "
                        "other; choose another name",
                        other->text, text);
    if (spec_names_clash (spec, other))
      return task_fail (c->task, "'%s' and '%s' have the same name; give each its own", other->text,
                        text);
  }
  return true;
}

/* True if one of the first N locations has that TYPE. */
static bool
has_type (const struct creation *c, unsigned int n, enum location_type type)
{
  for (unsigned int i = 0; i < n; i++)
    if (LOCATION (c, i)->type == type)
      return true;
  return false;
}

bool
creation_lacks_log (const struct creation *c)
{
  return !has_type (c, c->num_legs, WHOLE_FILE) && !has_type (c, c->num_legs, WHOLE_DISK);
}

/*----------------------------------------------------------------------
 * The size
 */

/* How many bytes of the volume the leg can hold as it is.  A disk reserves less room for growth if
 * it could not hold LEAST bytes otherwise.
 */
static uint64_t
room_of (const struct location *leg, uint64_t least)
{
  const sector_t sectors = leg->size / DM_IO_SECTOR_SIZE;
  const struct disk_label label =
    disk_label_new (sectors, (least + DM_IO_SECTOR_SIZE - 1) / DM_IO_SECTOR_SIZE, DISK_LABEL_GPT);

  return leg->type == WHOLE_DISK ? disk_label_leg_sectors (&label, sectors) * DM_IO_SECTOR_SIZE :
                                   leg->size;
}

/* The same with slack, so that a slightly smaller disk can replace it. */
static uint64_t
ample_room_of (const struct location *leg)
{
  return leg->type == WHOLE_DISK ?
           disk_label_volume_sectors (room_of (leg, 0) / DM_IO_SECTOR_SIZE) * DM_IO_SECTOR_SIZE :
           room_of (leg, 0);
}

/* The smallest of the files that have a size, or of the other legs; NULL if there is none. */
static const struct location *
smallest_leg (const struct creation *c, bool files, uint64_t least)
{
  const struct location *smallest = NULL;

  for (unsigned int i = 0; i < c->num_legs; i++) {
    const struct location *leg = LOCATION (c, i);

    if ((leg->type == WHOLE_FILE) == files && leg->size >= DM_IO_SECTOR_SIZE &&
        (smallest == NULL || room_of (leg, least) < room_of (smallest, least)))
      smallest = leg;
  }
  return smallest;
}

/* Without --size the volume is as large as the legs allow. */
static bool
choose_size (struct creation *c)
{
  const uint64_t asked = MAX (c->wanted, c->image.size);
  const struct location *file = smallest_leg (c, true, 0), *fixed = smallest_leg (c, false, asked);
  const uint64_t room = fixed != NULL ? room_of (fixed, asked) : UINT64_MAX;
  uint64_t unit = c->image.has_4k_sectors ? DM_IO_PAGE_SIZE : DM_IO_SECTOR_SIZE;
  uint64_t ample = file != NULL ? file->size : UINT64_MAX, least;

  for (unsigned int i = 0; i < c->num_legs; i++) {
    unit = MAX (unit, LOCATION (c, i)->block_size);
    if (LOCATION (c, i)->type != WHOLE_FILE)
      ample = MIN (ample, ample_room_of (LOCATION (c, i)));
  }
  if (c->wanted != 0 && c->wanted < c->image.size)
    return task_fail (c->task, "--size %s is less than the image, which has %" PRIu64 " bytes",
                      c->size_text, c->image.size);
  if (c->image.spec != NULL && !c->image.has_4k_sectors && unit > DM_IO_SECTOR_SIZE)
    c->task->report (
      "the new volume has sectors of %" PRIu64 " bytes, as one of its legs has; a "
      "partition table or an XFS that was made for smaller sectors will not work on it",
      unit);
  least = (asked + unit - 1) / unit * unit;
  if (fixed != NULL && (room < MAX (least, unit) || MAX (least, ample) < unit))
    return task_fail (c->task,
                      "region '%s' is too small: it has room for a volume of %" PRIu64 " bytes%s",
                      fixed->dev.spec->text, room,
                      fixed->type == WHOLE_DISK ? ", beside label, log and checksums" : "");
  if (c->wanted != 0 || (file == NULL && fixed == NULL))
    c->size = least;
  else
    c->size = MAX (ample / unit * unit, least);
  return c->size != 0 || task_fail (c->task, "say how large the new files are to be, such as "
                                             "--size 10G, or give an image with --from");
}

/* Add the SPEC of L to the members.  With --size, a leg is only the start of a larger export. */
static bool
add_member (const struct creation *c, const struct location *l)
{
  const struct spec *spec = l->dev.spec;
  const bool is_cut = c->wanted != 0 && !c->is_shared && !spec->is_log && l->type == FIXED_REGION &&
                      l->size > c->size;
  g_autofree char *absolute = spec_absolute_text (spec);
  g_autofree char *count = g_strdup_printf (",count=%" PRIu64, c->size / DM_IO_SECTOR_SIZE);

  g_ptr_array_add (spec->is_log ? c->logs : c->legs,
                   g_strconcat (absolute, is_cut ? count : "", NULL));
  return !is_cut || !spec->has_count ||
         task_fail (c->task, "region '%s' is larger than --size %s; leave out one of them",
                    spec->text, c->size_text);
}

/*----------------------------------------------------------------------
 * The mirror
 */

bool
creation_is_in_sync (const struct creation *c)
{
  for (unsigned int i = 0; i < c->num_legs; i++)
    if (!LOCATION (c, i)->is_zero)
      return false;
  return true;
}

static GPtrArray *
parameters_of (const struct creation *c)
{
  const bool has_disk = has_type (c, c->locations->len, WHOLE_DISK);
  GPtrArray *all = own_volume_parameters (c->legs, c->logs);

  own_volume_add (all, "name", c->name);
  if (c->owner != NULL)
    own_volume_add (all, "owner", c->owner);
  if (c->rebuild_after != NULL)
    own_volume_add (all, "rebuild-after", c->rebuild_after);
  if (c->is_shared)
    own_volume_add (all, "log-quorum", "majority");
  else /* without that file, a start takes the configured locations for the user's choice */
    own_volume_add (all, "state", c->state);
  if (c->logs->len == 0 || has_disk)
    own_volume_add (all, "label-disks", "yes");
  if (has_disk)
    g_ptr_array_add (all, g_strdup_printf ("size=%" PRIu64, c->size));
  own_volume_add (all, "init", creation_is_in_sync (c) ? "clean" : "sync");
  own_volume_add (all, "integrity", c->no_integrity ? "off" : "on");
  return all;
}

/* The ends of a disk are not those of the volume on it. */
static bool
erase_signatures (struct volume *volume, char **error)
{
  const sector_t size = dm_mirror_sectors (volume_mirror (volume));
  const sector_t count = MIN (size, SIGNATURES / DM_IO_SECTOR_SIZE);
  struct volume_outcome outcome;

  return (volume_io_write (volume, DM_IO_WRITE_ZEROES, 0, NULL, 0, count, &outcome) &&
          volume_io_write (volume, DM_IO_WRITE_ZEROES, 0, NULL, size - count, count, &outcome)) ||
         refuse (error, "the new volume cannot be written");
}

static bool
check_legs (struct volume *volume, char **error)
{
  struct dm_mirror_status status;
  bool ok = true;

  dm_mirror_get_status (volume_mirror (volume), &status);
  for (unsigned int i = 0; i < status.num_legs && ok; i++) {
    const struct dm_mirror_leg_status *leg = &status.legs[i];

    if (leg->state != DM_MIRROR_IN_SYNC && leg->state != DM_MIRROR_RECOVERING)
      ok = refuse (error, "region '%s' has failed: %s", leg->name,
                   leg->reason != NULL ? leg->reason : "it cannot be written");
  }
  dm_mirror_status_clear (&status);
  return ok;
}

/* With init=sync the volume holds what the first leg does. */
static bool
fill (const struct creation *c, struct volume *volume)
{
  char **error = &c->task->error;
  const bool is_zero = LOCATION (c, 0)->is_zero;
  struct dm_mirror_client client;
  struct volume_outcome outcome;

  if (is_zero && c->image.spec == NULL)
    return true;
  dm_mirror_client_init (volume_mirror (volume), &client);
  return volume_start_jobs (volume, error) && (is_zero || erase_signatures (volume, error)) &&
         (c->image.spec == NULL || source_image_copy (&c->image, volume, is_zero)) &&
         (volume_io_flush (volume, &client, &outcome) ||
          refuse (error, "the new volume cannot be flushed")) &&
         check_legs (volume, error);
}

/* Warnings are reported only after a failure; otherwise the server repeats what still matters. */
char *
creation_make (const struct creation *c)
{
  g_autoptr (GPtrArray) parameters = parameters_of (c);
  struct own_volume own = { c->task, G_LOG_LEVEL_WARNING, .fills = c->locations->len > 0 };
  char *uuid = NULL;

  if (!own_volume_open (&own, parameters))
    task_fail (c->task, "%s", own.error);
  else if ((!own.fills && !c->image.has_4k_sectors) ||
           ((!own.fills || fill (c, own.volume)) &&
            volume_filled (own.volume, c->is_thick, c->image.has_4k_sectors, c->snapshot,
                           &c->task->error)))
    uuid = g_strdup (dm_log_uuid (volume_log (own.volume)));
  g_clear_pointer (&own.volume, volume_free);
  for (unsigned int i = 0; i < own.messages->len && uuid == NULL; i++)
    c->task->report ("%s", (const char *)own.messages->pdata[i]);
  own_volume_clear (&own);
  return uuid;
}

/*----------------------------------------------------------------------
 * Preparation
 */

/* All that the volume can refuse without opening anything. */
static bool
check_parameters (const struct creation *c)
{
  g_autoptr (GPtrArray) parameters = parameters_of (c);
  struct params params = { .given = 0 };
  char **error = &c->task->error;
  bool ok = true;

  for (guint i = 0; i < parameters->len && ok; i++) {
    char *key = parameters->pdata[i], *value = strchr (key, '=');

    *value++ = '\0';
    ok = params_set (&params, key, value, error);
  }
  ok = ok && params_check (&params, error) && params_check_members (&params, c->num_legs, error);
  params_clear (&params);
  return ok;
}

/* What the volume would find out only after the locations have been emptied. */
static bool
check_locations (const struct creation *c)
{
  const struct location *small = NULL;
  bool has_sums = c->no_integrity || !c->has_named_logs || has_type (c, c->num_legs, WHOLE_DISK);

  for (unsigned int i = 0; i < c->locations->len; i++) {
    const struct location *l = LOCATION (c, i);
    const sector_t sectors = l->size / DM_IO_SECTOR_SIZE;
    const sector_t label = l->type == WHOLE_DISK ? 2 * DISK_LABEL_LOG_SECTOR : 0;
    struct samples_tally n;

    if (i >= c->num_legs && l->type != WHOLE_FILE &&
        sectors < label + sidecar_area_sectors (c->size / DM_IO_SECTOR_SIZE))
      small = l;
    else if (i >= c->num_legs)
      has_sums = true;
    else if (c->image.region.bdev != NULL && c->image.spec->is_uri && !l->is_zero &&
             l->size == c->image.size &&
             samples_count (&c->image.region, &l->dev.region, c->image.region.count, NULL, &n) ==
               0 &&
             n.different == 0 && n.with_data > 0)
      return task_fail (c->task,
                        "'%s' has the same data as the image, and may be what that export serves; "
                        "name another place, or empty this one first",
                        l->dev.spec->text);
  }
  return has_sums || small == NULL ||
         task_fail (c->task,
                    "log copy '%s' has no room for checksums; name a larger place or a file, or "
                    "say --no-integrity",
                    small->dev.spec->text);
}

bool
creation_prepare (struct creation *c)
{
  const unsigned int n = c->locations->len;

  c->devices = devices_new (0, false);
  for (unsigned int i = 0; i < n; i++)
    if (!location_lock (LOCATION (c, i), c->devices))
      return false;
  for (unsigned int i = 0; i < n; i++)
    if (!location_inspect (LOCATION (c, i)) ||
        (c->overwrite && !target_check_unread (LOCATION (c, i))))
      return false;
  unfinished_reclaim (c);
  for (unsigned int i = 0; i < n && !c->overwrite; i++)
    if (LOCATION (c, i)->holds != NULL)
      return location_fail (
        LOCATION (c, i),
        "%s; name another place, or say --overwrite if that may be lost ('dmioctl import' takes a "
        "mirror that exists, and --from IMAGE copies an image)",
        LOCATION (c, i)->holds);
  if (!choose_size (c) || !check_locations (c))
    return false;
  for (unsigned int i = 0; i < n; i++)
    if (!add_member (c, LOCATION (c, i)) || !location_make (LOCATION (c, i), c->size))
      return false;
  if (!check_parameters (c) || !task_may_continue (c->task))
    return false;
  for (unsigned int i = 0; i < n; i++)
    if (!location_take (LOCATION (c, i), c->wanted != 0 ? c->size : 0))
      return false;
  close_locations (c);
  return true;
}
