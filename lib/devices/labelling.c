/* dmio
 * Copyright the dmio authors
 * SPDX-License-Identifier: BSD-3-Clause
 */

#include <config.h>

#include <inttypes.h>

#include "inspect/contents.h"
#include "inspect/disk-label.h"
#include "inspect/identity.h"
#include "volume/label.h"
#include "devices/labelling.h"
#include "devices/overwrite.h"

bool
labelling_is_whole_disk (const struct spec *spec)
{
  return !spec->is_uri && !spec->has_sector && disk_is_block_device (spec->absolute);
}

static bool
open_disk (struct devices *devices, struct device *d, char **error)
{
  device_begin (devices, d, 0);
  return device_end (devices, d, 0, NULL, error) == 0;
}

static struct spec *
write_label (struct labelling *l, const struct spec *spec, char **error)
{
  GBytes *old = NULL;
  const bool ok = disk_label_write (spec->absolute, &old, error);
  struct spec *leg = ok ? label_expand (spec) : NULL;

  if (old != NULL) {
    l->paths[l->n] = g_strdup (spec->absolute);
    l->heads[l->n++] = old;
  }
  if (leg == NULL)
    spec_refuse (error, spec, "%s",
                 ok ? "its label cannot be read back; name another disk" : *error);
  return leg;
}

/* The leg will begin behind the label, so what the disk holds now cannot become the volume. */
static bool
is_empty (struct devices *devices, struct spec *spec, char **error)
{
  struct device d = { .spec = spec };
  g_autofree char *holds = NULL;

  if (open_disk (devices, &d, error) && overwrite_is_unused (&d, error)) {
    const struct io_region head = {
      d.region.bdev, 0, MIN (d.region.count, DISK_LABEL_HEAD_BYTES / DM_IO_SECTOR_SIZE)
    };

    if (!contents_are_blank (&head))
      spec_refuse (error, spec,
                   "holds %s, which a label would overwrite; if that may be lost, use 'dmioctl "
                   "create --overwrite'",
                   (holds = contents_describe (&d.region)) != NULL ? holds : "data");
  }
  device_close (devices, &d);
  return *error == NULL;
}

bool
labelling_first (struct labelling *l, struct devices *devices, struct params *p, char **error)
{
  for (unsigned int i = 0; i < p->num_regions; i++)
    if (labelling_is_whole_disk (p->regions[i]) && !is_empty (devices, p->regions[i], error))
      return false;
  for (unsigned int i = 0; i < p->num_regions; i++)
    if (labelling_is_whole_disk (p->regions[i])) {
      struct spec *leg = label_expand (p->regions[i]); /* it may be named twice */

      if (leg == NULL && (leg = write_label (l, p->regions[i], error)) == NULL)
        return false;
      spec_unref (p->regions[i]);
      p->regions[i] = leg;
    }
  return true;
}

/* True if LEG, on a labelled disk, is one of LOG, or has no log that could belong to another. */
static bool
keeps_label (struct dm_log *log, const struct spec *leg)
{
  g_autofree char *identity = identity_of (leg);
  struct log_description d;
  AUTO_SPEC *copy = label_on_disk (leg);
  struct dm_log_leg known;

  for (unsigned int i = 0; dm_log_next_leg (log, &i, &known); i++)
    if (same_identity (known.identity, identity))
      return true;
  if (!label_read (copy, &d))
    return true;
  log_description_clear (&d);
  return false;
}

static bool
may_label (const struct device *d, struct dm_log *log, struct dialogue *dialogue, char **lost,
           char **error)
{
  const sector_t size = dm_bdev_sectors (d->region.bdev);
  const sector_t needed = disk_label_data_sector (size) + dm_log_volume (log);

  if (size < needed)
    return spec_refuse (error, d->spec,
                        "has %" PRIu64 " bytes, and needs %" PRIu64 " for the volume with label, "
                        "log and checksums; name a larger disk",
                        size * DM_IO_SECTOR_SIZE, needed * DM_IO_SECTOR_SIZE);
  return overwrite_may_add_leg (d, NULL, log, dialogue, lost, error);
}

struct spec *
labelling_add (struct labelling *l, struct devices *devices, struct dm_log *log, struct spec *spec,
               struct dialogue *dialogue, char **error)
{
  AUTO_SPEC *leg = label_expand (spec);
  struct device d = { .spec = spec };
  g_autofree char *lost = NULL;
  bool ok;

  if (leg != NULL && keeps_label (log, leg))
    return g_steal_pointer (&leg);
  ok = open_disk (devices, &d, error) && may_label (&d, log, dialogue, &lost, error);
  device_close (devices, &d);
  if (ok && lost != NULL)
    l->lost = g_steal_pointer (&lost);
  return ok ? write_label (l, spec, error) : NULL;
}

void
labelling_end (struct labelling *l, bool kept, const struct volume_owner *owner)
{
  for (unsigned int i = 0; i < l->n; i++) {
    g_autofree char *why = NULL;

    if (!kept && !disk_label_undo (l->paths[i], l->heads[i], &why))
      owner_error (owner, "%s keeps the label that it has just got: %s", l->paths[i], why);
    g_free (l->paths[i]);
    g_bytes_unref (l->heads[i]);
  }
  g_free (l->lost);
  *l = (struct labelling){ .n = 0 };
}
