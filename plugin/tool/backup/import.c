/* dmio
 * Copyright the dmio authors
 * SPDX-License-Identifier: BSD-3-Clause
 */

#include <config.h>

#include <inttypes.h>

#include "tool/backup/clone.h"
#include "tool/backup/import.h"
#include "tool/backup/show.h"
#include "tool/backup/verify.h"
#include "tool/create/create.h"
#include "tool/dmioctl-commands.h"
#include "tool/die.h"
#include "tool/disks/label.h"
#include "tool/create/location.h"

#define ANYWAY "use another backup, or 'dmioctl create --salvage --from' to copy it as it is"

struct adoption {
  struct devices *devices;
  struct place *image;
  char *path;        /* of an image with a sidecar, which also gets its log as one */
  struct place *log; /* else */
  struct backup_label label;
};

/* Takes no lock. */
static bool
peek (const char *text, bool verified, struct backup_header *header)
{
  AUTO_SPEC *spec = spec_parse_region (text, NULL);
  struct backup_label label;

  if (spec == NULL)
    return false;

  const struct io_region image = member_open_region (spec);
  const bool is_backup = backup_label_find (&label, spec, &image);
  if (is_backup && verified)
    backup_is_whole (&label, &image, false);
  *header = label.header;
  backup_label_close (&label);
  dm_bdev_close (image.bdev);
  return is_backup;
}

bool
backup_examine (const char *text)
{
  struct backup_header header;

  if (!peek (text, true, &header))
    return false;
  backup_show_label (text, &header);
  return true;
}

static void
open_whole (struct adoption *a)
{
  const struct device *dev = &a->image->dev;

  if (!dev->spec->is_uri)
    register_check_path (dev->spec->absolute);
  place_lock (a->image, a->devices);
  if (!backup_label_find (&a->label, dev->spec, &dev->region) || a->image->is_missing)
    die ("%s: is no backup any more", dev->spec->text);
  if (!backup_is_whole (&a->label, &dev->region, true))
    die ("%s: is a backup that is not whole: %s; " ANYWAY, dev->spec->text,
         backup_label_flaw (&a->label.header));
}

static void
name_members (struct adoption *a, const struct mirror *mirror, struct registration *r)
{
  const struct spec *spec = a->image->dev.spec;
  g_autofree char *id = spec_id (spec);

  if (a->label.is_sidecar) {
    a->path = spec_canonical_path (spec);
    clone_tidy (a->path);
    g_ptr_array_add (r->legs, spec_absolute_text (spec));
    return;
  }
  g_ptr_array_add (r->legs,
                   g_strdup_printf ("%s,count=%" PRIu64, id, a->label.header.extents.volume));
  g_ptr_array_add (r->logs, spec_quote (mirror->log, ""));
  a->log = place_new (r->logs->pdata[0], true);
  if (!a->log->is_missing)
    die ("%s is left of another mirror; choose another name, or move it away", mirror->log);
  place_make (a->log, 0);
  place_take (a->log, 0);
}

/* It is a backup again. */
static void
undo (void *context)
{
  struct adoption *a = context;
  const struct io_region *image = &a->image->dev.region;

  if (a->log != NULL)
    place_undo (a->log);
  else
    place_remove_sidecars (a->image);
  place_lock (a->image, a->devices);
  place_claim (a->image);
  backup_label_attach (&a->label, a->path, image);
  backup_label_rewrite (&a->label, BACKUP_WHOLE);
}

/* The label goes first, so that no later backup overwrites the new volume. */
static void
adopt (const char *text, struct mirror *mirror)
{
  g_autoptr (GPtrArray) legs = g_ptr_array_new_with_free_func (g_free);
  g_autoptr (GPtrArray) logs = g_ptr_array_new_with_free_func (g_free);
  struct registration r = { .legs = legs, .logs = logs, .is_new = true };
  struct adoption a = { devices_new (0, false), .image = place_new (text, false) };

  open_whole (&a);
  name_members (&a, mirror, &r);
  place_claim (a.image);
  backup_label_attach (&a.label, a.path, &a.image->dev.region);
  backup_label_erase (&a.label);
  place_close (a.image, a.devices);
  die_add_undo (undo, &a);

  g_autofree char *uuid = create_as_it_is (mirror, &r);
  r.uuid = uuid;
  register_start (mirror, &r);
  note ("%s is no backup any more, but the only leg of a new mirror; 'dmioctl -m %s add SPEC' adds "
        "another",
        text, mirror->name);
  register_finish (mirror);
  backup_label_close (&a.label);
  g_clear_pointer (&a.log, place_free);
  place_free (a.image);
  devices_free (a.devices);
  g_free (a.path);
}

bool
backup_import (const char *text, const char *name)
{
  struct backup_header header;

  if (!peek (text, options.dry_run, &header))
    return false;
  if (name == NULL && mirror_check_name (header.name) != NULL)
    die ("%s: is a backup of a mirror without a name that dmioctl can use; give one: dmioctl "
         "import FILE NAME",
         text);

  g_autoptr (Mirror) mirror = register_reserve (name != NULL ? name : header.name);
  if (!options.dry_run)
    adopt (text, mirror);
  else if (header.state != BACKUP_WHOLE)
    die ("%s: is a backup that is not whole: %s; " ANYWAY, text, backup_label_flaw (&header));
  else
    backup_show_label (text, &header);
  if (options.dry_run)
    note (
      "%s would be no backup any more, but the only leg of a new mirror '%s'; nothing was changed",
      text, mirror->name);
  return true;
}
