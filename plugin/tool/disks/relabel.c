/* dmio
 * Copyright the dmio authors
 * SPDX-License-Identifier: BSD-3-Clause
 */

/* 'dmioctl label repair' and 'label clear', for disks that no server has open. */

#include <config.h>

#include <errno.h>
#include <stdio.h>

#include "base/escape.h"
#include "control/message.h"
#include "devices/labelling.h"
#include "devices/overwrite.h"
#include "dm-log/record.h"
#include "tool/options.h"
#include "tool/confirm.h"
#include "tool/die.h"
#include "tool/probe.h"
#include "tool/tool-private.h"
#include "tool/dmioctl-value.h"

struct disk {
  struct inspections *all;
  struct devices *devices;
  const struct medium *medium;
  const struct membership *log; /* the copy on it, or NULL */
  struct block_device *bdev;
};

static struct disk
open_disk (const char *text)
{
  struct disk disk = { inspections_new (), .devices = devices_new (0, false) };
  g_autofree char *error = NULL;
  AUTO_SPEC *spec = spec_parse_region (text, &error);

  if (spec == NULL)
    die ("%s", error);
  probe_or_die (text, 0);

  const struct inspection *seen = inspect (disk.all, spec);

  if (inspection_is (seen, LOCATION_ABSENT))
    die ("%s: %s", text, g_strerror (ENOENT));
  if (!labelling_is_whole_disk (seen, spec))
    die ("%s: is no whole disk, and only those have such a label; a file has FILE.dmlog beside it",
         text);

  const struct device *d = devices_try (disk.devices, spec, permit_of_user (seen), &error);

  if (d == NULL)
    die ("%s; while its mirror runs, 'dmioctl scrub start' repairs its labels, and 'dmioctl "
         "remove' frees a leg",
         error);
  if (!overwrite_is_unused (d, NULL, &error))
    die ("%s", error);
  if (seen->medium->label.id[0] == '\0')
    die ("%s: has no label of a mirror, nor a second copy of one; if it was a leg, 'dmioctl "
         "replace' takes it anew",
         text);
  if (seen->medium->overlay != NULL && !options.overwrite)
    die ("%s: holds %s now, over what is left of its label; say --overwrite if that may be lost",
         text, seen->medium->overlay);

  AUTO_SPEC *log = spec_log_on (spec, DISK_LABEL_LOG_SECTOR,
                                seen->medium->label.data_sector - DISK_LABEL_LOG_SECTOR);

  disk.medium = seen->medium;
  disk.log = inspect (disk.all, log)->log;
  disk.bdev = d->region.bdev;
  return disk;
}

static void
finish (struct disk *disk, bool has_changed, const char *outcome)
{
  g_auto (GVariantBuilder) object = MESSAGE_OBJECT;
  g_autofree char *line = escape_line (disk->medium->path);

  message_put (&object, "disk", message_name (disk->medium->path));
  devices_free (disk->devices);
  inspections_free (disk->all);
  message_put (&object, "changed", g_variant_new_boolean (has_changed));
  if (options.as_json)
    value_print (g_variant_builder_end (&object));
  else
    printf ("the label of %s %s\n", line, outcome);
}

/* Without the feature DM_LOG_DISK_LABELS a disk keeps the single disk label that earlier releases
 * know (U1).
 */
void
command_label_repair (char **arguments)
{
  struct disk disk = open_disk (arguments[0]);
  const bool is_complete = disk.medium->label.flags & DISK_LABEL_GPT ||
                           (disk.log != NULL && disk.log->log.super.features & DM_LOG_DISK_LABELS);
  const char *wrong;

  if (!labelling_has_room (disk.bdev, &disk.medium->label,
                           disk.log != NULL ? disk.log->log.volume : 0))
    die ("%s: is smaller than its volume needs; give it its size back, or use 'dmioctl replace'",
         arguments[0]);
  if (disk.medium->overlay != NULL && !labelling_write_text (disk.bdev, DISK_LABEL_SUSPECT))
    die ("%s: cannot be written; use 'dmioctl replace' with another disk", arguments[0]);

  const int error = labelling_repair (disk.bdev, &disk.medium->label, is_complete, &wrong);

  if (error == ETIMEDOUT)
    die ("%s: " BDEV_HANGS, arguments[0]);
  if (error != 0)
    die ("%s: cannot be written (%s); use 'dmioctl replace' with another disk", arguments[0],
         wrong);
  finish (&disk, wrong != NULL, wrong != NULL ? "is repaired" : "is whole");
}

void
command_label_clear (char **arguments)
{
  struct disk disk = open_disk (arguments[0]);
  const char *name = disk.log != NULL ? record_get (disk.log->log.record, RECORD_NAME) : NULL;
  g_autofree char *warning =
    g_strdup_printf ("%s belongs to %s%s, and what it holds of that is lost", arguments[0],
                     disk.log != NULL ? "mirror " : "a mirror",
                     name != NULL     ? name :
                     disk.log != NULL ? disk.log->log.uuid :
                                        "");

  if (!options.yes && !confirm (warning, "Clear its label?"))
    die ("%s; say --yes if that is meant ('dmioctl examine' shows more)", warning);
  if (!labelling_clear (disk.bdev))
    die ("%s: cannot be written", arguments[0]);
  finish (&disk, true, "is cleared");
}
