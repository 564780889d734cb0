/* dmio
 * Copyright the dmio authors
 * SPDX-License-Identifier: BSD-3-Clause
 */

#include <config.h>

#include <errno.h>
#include <pthread.h>
#include <string.h>

#include "devices/labelling.h"
#include "volume/members/labels.h"

#define SCRUB_BYTES                                                                                \
  ((size_t)(DISK_LABEL_SECOND_SECTOR - DISK_LABEL_SCRUB_SECTOR) * DM_IO_SECTOR_SIZE)
/* Most texts are shorter. */
#define SCRUB_STEP ((size_t)16 << 10)

struct labels {
  struct dm_mirror *mirror;
  struct dm_log *log;
  struct devices *devices;
  const struct volume_owner *owner;
  pthread_mutex_t lock; /* held while they are verified; no other is taken before it */
};

struct labels *
labels_new (struct dm_mirror *mirror, struct dm_log *log, struct devices *devices,
            const struct volume_owner *owner)
{
  struct labels *l = g_new (struct labels, 1);

  *l = (struct labels){ mirror, log, devices, .owner = owner };
  pthread_mutex_init (&l->lock, NULL);
  return l;
}

void
labels_free (struct labels *l)
{
  pthread_mutex_destroy (&l->lock);
  g_free (l);
}

/* The labelled disks whose copies of the log are in use, held until the array is released. */
static GPtrArray *
hold_disks (const struct labels *l)
{
  GPtrArray *held = g_ptr_array_new_with_free_func ((GDestroyNotify)device_let_go);
  struct dm_log_copy_status copy;

  for (unsigned int i = 0; l != NULL && dm_log_get_copy (l->log, i, &copy); i++) {
    AUTO_HELD *d = copy.in_use && copy.reachable ? devices_hold (l->devices, copy.bdev) : NULL;

    if (d != NULL && write_gate_admitted (copy.bdev).identity.kind == IDENTITY_LABEL)
      g_ptr_array_add (held, g_steal_pointer (&d));
  }
  return held;
}

static bool
is_in_sync (const struct labels *l, const struct identity *disk)
{
  g_autoptr (Membership) log = membership_of_log (l->log);

  return (membership_slots_of (log, disk) & dm_mirror_get_slots (l->mirror).in_sync) != 0;
}

bool
labels_verify (struct labels *l, bool is_expected)
{
  if (l == NULL || devices_are_read_only (l->devices))
    return true;

  g_autoptr (GString) damaged = g_string_new (NULL);
  const bool is_complete = dm_log_features (l->log) & DM_LOG_DISK_LABELS;
  bool have_answered = true;

  pthread_mutex_lock (&l->lock);

  GPtrArray *disks = hold_disks (l);

  for (guint i = 0; i < disks->len; i++) {
    const struct device *d = disks->pdata[i];
    const struct admitted disk = write_gate_admitted (d->region.bdev);
    /* A disk that missed the upgrade, or was a spare, has the short form of the disk label. */
    const bool is_late = is_complete && disk.label.flags == 0 &&
                         inspect_is_as_labelled (d->region.bdev, &disk.label, false);
    const sector_t size = dm_bdev_sectors (d->region.bdev);
    const char *wrong;

    bdev_grown (d->region.bdev); /* the volume may now cover the old end of the disk */
    if (!labelling_has_room (d->region.bdev, &disk.label, dm_log_volume (l->log)))
      continue; /* that is reported for its leg */
    if (inspect_has_text (d->region.bdev, DISK_LABEL_SUSPECT) && is_in_sync (l, &disk.identity))
      labelling_write_text (d->region.bdev, "");

    const int error = labelling_repair (d->region.bdev, &disk.label, is_complete, &wrong);

    if (bdev_is_released (bdev_whole (d->region.bdev)) ||
        bdev_place (d->region.bdev) == BDEV_PULLED)
      continue; /* it has been failed by the user, or pulled */
    if (error == ETIMEDOUT)
      have_answered = false;
    else if (error != 0)
      g_string_append_printf (
        damaged, "%sthe label of %s is damaged (%s), and cannot be written: use 'dmioctl replace'",
        damaged->len > 0 ? "; " : "", d->spec->absolute, wrong);
    else if (wrong != NULL && !is_expected && !is_late && size == dm_bdev_sectors (d->region.bdev))
      notice (&l->owner->notices, NOTICE_LABEL_REPAIRED, -1, d->spec->absolute,
              "the label of %s was damaged (%s), and has been repaired", d->spec->absolute, wrong);
  }
  g_ptr_array_unref (disks);
  dm_mirror_set_concern (l->mirror, DM_MIRROR_LABEL_DAMAGED,
                         damaged->len > 0 ? damaged->str : NULL);
  pthread_mutex_unlock (&l->lock);
  return have_answered;
}

static bool
read_text (const struct device *d, char *text, size_t from, size_t bytes)
{
  struct io_region where = { d->region.bdev, DISK_LABEL_SCRUB_SECTOR + from / DM_IO_SECTOR_SIZE,
                             bytes / DM_IO_SECTOR_SIZE };

  return dm_io_sync_vm (1, &where, READ, text + from, NULL) == 0;
}

GPtrArray *
labels_read_scrub (struct labels *l)
{
  GPtrArray *texts = g_ptr_array_new_with_free_func (g_free);
  g_autoptr (GPtrArray) disks = hold_disks (l);

  for (guint i = 0; i < disks->len; i++) {
    char *text = g_malloc0 (SCRUB_BYTES + 1);

    for (size_t at = 0; at < SCRUB_BYTES && strlen (text) == at; at += SCRUB_STEP)
      if (!read_text (disks->pdata[i], text, at, SCRUB_STEP))
        *text = '\0';
    g_ptr_array_add (texts, text);
  }
  return texts;
}

bool
labels_write_scrub (struct labels *l, const char *text)
{
  g_autoptr (GPtrArray) disks = hold_disks (l);
  g_autofree char *fitting = g_strndup (text, strnlen (text, SCRUB_BYTES - 1));
  bool ok = true;

  for (guint i = 0; i < disks->len; i++)
    ok &= labelling_write_text (((const struct device *)disks->pdata[i])->region.bdev, fitting);
  return ok;
}
