/* dmio
 * Copyright the dmio authors
 * SPDX-License-Identifier: BSD-3-Clause
 */

/* A volume has a mark in its log until its first start, and a disk has one in its label from before
 * the log is made. Somebody may have used a place since; then it is not given up.
 */

#include <config.h>

#include <string.h>

#include "config/record.h"
#include "inspect/contents.h"
#include "inspect/sidecar.h"
#include "tool/die.h"
#include "tool/create/location.h"
#include "tool/create/unfinished.h"

#define PLACE(i) ((struct place *)places->pdata[i])

/* The copy of the log that a place has or is. */
struct copy {
  struct membership *log; /* NULL: none that is valid */
  bool is_begun;          /* there is none, but only zeroes, or the first blocks of one */
};

static struct copy
read_copy (const struct place *place)
{
  const struct spec *spec = place->dev.spec;
  g_autofree char *sidecar =
    place->kind == PLACE_FILE && !spec->is_log ? sidecar_name (spec, SIDECAR_LOG) : NULL;
  struct io_region region =
    sidecar_file_mode (sidecar != NULL ? sidecar : "") != 0 ? inspect_open (sidecar, NULL) :
    spec->is_log || place->kind == PLACE_DISK               ? place->dev.region :
                                                              (struct io_region){ .bdev = NULL };
  char uuid[37] = "";

  if (region.bdev == NULL)
    return (struct copy){ .log = NULL };
  if (place->kind == PLACE_DISK) {
    region.sector = MIN (region.count, DISK_LABEL_LOG_SECTOR);
    region.count -= region.sector;
  }

  struct copy copy = { .log = membership_read (&region) };

  if (copy.log == NULL && dm_log_identify (&region, uuid) == 0)
    copy.is_begun = uuid[0] != '\0' || (bdev_size (region.bdev) % DM_IO_SECTOR_SIZE == 0 &&
                                        contents_are_blank (&region));
  if (sidecar != NULL)
    dm_bdev_close (region.bdev);
  return copy;
}

static bool
is_marked (const struct copy *copy)
{
  return copy->log != NULL && record_has (copy->log->log.record, RECORD_CREATE, NULL);
}

/* Has the leg in SLOT of LOG been written by nobody else?  Of an export only a leg server can tell
 * that. */
static bool
is_untouched (struct inspections *all, const struct place *place, const struct membership *log,
              unsigned int slot, const char *image)
{
  if (place->is_zero)
    return true;

  const struct log_leg_description *leg = &log->log.legs[slot];
  const struct spec *spec = place->dev.spec;
  g_autofree char *holds = contents_describe (&place->dev.region);

  if (spec->is_uri)
    inspect_export (all, spec, &place->dev.region);

  const struct inspection *seen = inspect (all, spec);

  if (identity_differs (&seen->identity, &log->legs[slot].identity) ||
      (holds != NULL && g_strcmp0 (holds, image) != 0))
    return false;
  return spec->is_uri ? identity_is_replica (&seen->identity) :
                        leg->stamp.valid && inspection_mtime (seen) >= leg->stamp.mtime &&
                          inspection_mtime (seen) <= MAX (leg->stamp.mtime, leg->until);
}

static bool
is_leg_of (struct inspections *all, const struct place *place, const struct membership *log,
           const char *image)
{
  const struct spec *spec = place->dev.spec;
  const struct medium *medium = inspect (all, spec)->medium;

  FOR_EACH_SLOT (i, log) {
    const struct spec *leg = log->legs[i].place;

    if (place->kind == PLACE_DISK ?
          g_strcmp0 (identity_label (&log->legs[i].identity), medium->label.id) == 0 :
          leg != NULL && strcmp (leg->absolute, medium->path) == 0 && leg->sector == spec->sector &&
            is_untouched (all, place, log, i, image))
      return true;
  }
  return false;
}

static bool
is_overlaid (struct inspections *all, const struct place *place)
{
  const struct medium *medium = inspect (all, place->dev.spec)->medium;
  g_autofree char *holds =
    medium->label.id[0] == '\0' ? contents_describe (&place->dev.region) : NULL;

  return medium->overlay != NULL || holds != NULL;
}

void
unfinished_give_up (const GPtrArray *places, const char *image, bool on_machines)
{
  g_autoptr (Inspections) all = inspections_new ();
  g_autofree struct copy *copies = g_new (struct copy, places->len);
  bool is_blank = true; /* no leg has data, and no log of a volume that was served knows them */

  for (guint i = 0; i < places->len; i++) {
    copies[i] = read_copy (PLACE (i));
    is_blank &=
      (copies[i].log == NULL || is_marked (&copies[i])) &&
      (PLACE (i)->dev.spec->is_log || PLACE (i)->kind == PLACE_DISK || PLACE (i)->is_zero);
  }
  for (guint i = 0; i < places->len; i++) {
    struct place *place = PLACE (i);
    const bool is_log = place->dev.spec->is_log;
    bool is_left = is_log && is_marked (&copies[i]);

    for (guint k = 0;
         k < places->len && !is_log && (copies[i].log == NULL || is_marked (&copies[i])); k++)
      is_left |= is_marked (&copies[k]) && is_leg_of (all, place, copies[k].log, image);
    if (place->kind == PLACE_DISK)
      is_left = (is_left || inspect_has_text (place->dev.region.bdev, DISK_LABEL_UNFINISHED)) &&
                !is_overlaid (all, place);
    else
      is_left |= is_blank && !place->is_missing && (copies[i].is_begun || (on_machines && !is_log));
    if (is_left && place->holds != NULL)
      note ("%s '%s': taking what an interrupted create has left", place->dev.spec->what,
            place->dev.spec->text);
    if (is_left)
      g_clear_pointer (&place->holds, g_free);
  }
  for (guint i = 0; i < places->len; i++)
    membership_free (copies[i].log);
}
