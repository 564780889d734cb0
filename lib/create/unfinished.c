/* dmio
 * Copyright the dmio authors
 * SPDX-License-Identifier: BSD-3-Clause
 */

/* Recognises what a killed 'dmioctl create' has left, so that the command can be run again.  A new
 * volume has a mark in its log until its first start, and a disk has one in its disk label from
 * before the log is made.  A location that somebody may have used since is not reclaimed.
 */

#include <config.h>

#include <string.h>

#include "create/create-private.h"
#include "dm-log/record.h"
#include "inspect/contents.h"
#include "inspect/sidecar.h"

/* The copy of the log that a location has or is. */
struct copy {
  struct membership *log; /* NULL: none that is valid */
  bool is_begun;          /* no valid log is there, but only zeroes, or the first blocks of a log */
};

static struct copy
read_copy (const struct location *l)
{
  const struct spec *spec = l->dev.spec;
  g_autofree char *sidecar =
    l->type == WHOLE_FILE && !spec->is_log ? sidecar_name (spec, SIDECAR_LOG) : NULL;
  struct io_region region =
    sidecar_file_mode (sidecar != NULL ? sidecar : "") != 0 ? inspect_open (sidecar, NULL) :
    spec->is_log || l->type == WHOLE_DISK                   ? l->dev.region :
                                                              (struct io_region){ .bdev = NULL };
  char uuid[37] = "";

  if (region.bdev == NULL)
    return (struct copy){ .log = NULL };
  if (l->type == WHOLE_DISK) {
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

/* True if the leg in SLOT of LOG has had no outside write.  For an export, only a leg server can
 * show that.  The leg may hold what the IMAGE of this command does, which is not known of a restore
 * point.
 */
static bool
is_untouched (struct inspections *all, const struct location *l, const struct membership *log,
              unsigned int slot, const struct source_image *image)
{
  if (l->is_zero)
    return true;

  const struct log_leg_description *leg = &log->log.legs[slot];
  const struct spec *spec = l->dev.spec;
  g_autofree char *holds = contents_describe (&l->dev.region);

  if (spec->is_uri)
    inspect_export (all, spec, &l->dev.region);

  const struct inspection *seen = inspect (all, spec);

  if (identity_differs (&seen->identity, &log->legs[slot].identity) ||
      (holds != NULL && image->point == NULL && g_strcmp0 (holds, image->holds) != 0))
    return false;
  return spec->is_uri ? identity_is_replica (&seen->identity) :
                        leg->stamp.valid && inspection_mtime (seen) >= leg->stamp.mtime &&
                          inspection_mtime (seen) <= MAX (leg->stamp.mtime, leg->until);
}

static bool
is_leg_of (struct inspections *all, const struct location *l, const struct membership *log,
           const struct source_image *image)
{
  const struct spec *spec = l->dev.spec;
  const struct medium *medium = inspect (all, spec)->medium;

  FOR_EACH_SLOT (i, log) {
    const struct spec *leg = log->legs[i].place;

    if (l->type == WHOLE_DISK ?
          g_strcmp0 (identity_label (&log->legs[i].identity), medium->label.id) == 0 :
          leg != NULL && strcmp (leg->absolute, medium->path) == 0 && leg->sector == spec->sector &&
            is_untouched (all, l, log, i, image))
      return true;
  }
  return false;
}

static bool
is_overlaid (struct inspections *all, const struct location *l)
{
  const struct medium *medium = inspect (all, l->dev.spec)->medium;
  g_autofree char *holds = medium->label.id[0] == '\0' ? contents_describe (&l->dev.region) : NULL;

  return medium->overlay != NULL || holds != NULL;
}

void
unfinished_reclaim (const struct creation *c)
{
  g_autoptr (Inspections) all = inspections_new ();
  g_autofree struct copy *copies = g_new (struct copy, c->locations->len);
  bool is_blank = true; /* no leg has data, and no log of a volume that was served knows them */

  for (guint i = 0; i < c->locations->len; i++) {
    const struct location *l = LOCATION (c, i);

    copies[i] = read_copy (l);
    is_blank &= (copies[i].log == NULL || is_marked (&copies[i])) &&
                (l->dev.spec->is_log || l->type == WHOLE_DISK || l->is_zero);
  }
  for (guint i = 0; i < c->locations->len; i++) {
    struct location *l = LOCATION (c, i);
    const bool is_log = l->dev.spec->is_log;
    bool is_left = is_log && is_marked (&copies[i]);

    for (guint k = 0;
         k < c->locations->len && !is_log && (copies[i].log == NULL || is_marked (&copies[i])); k++)
      is_left |= is_marked (&copies[k]) && is_leg_of (all, l, copies[k].log, &c->image);
    if (l->type == WHOLE_DISK)
      is_left = (is_left || inspect_has_text (l->dev.region.bdev, DISK_LABEL_UNFINISHED)) &&
                !is_overlaid (all, l);
    else
      is_left |= is_blank && !l->is_missing && (copies[i].is_begun || (c->is_shared && !is_log));
    if (is_left && l->holds != NULL)
      c->task->report ("%s '%s': taking what an interrupted create has left", l->dev.spec->what,
                       l->dev.spec->text);
    if (is_left)
      g_clear_pointer (&l->holds, g_free);
  }
  for (guint i = 0; i < c->locations->len; i++)
    membership_free (copies[i].log);
}
