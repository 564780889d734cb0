/* dmio
 * Copyright the dmio authors
 * SPDX-License-Identifier: BSD-3-Clause
 */

/* Decides whether a target may be taken, and how.  These functions write nothing, so an update and
 * its dry run share them.
 */

#include <config.h>

#include <fcntl.h>
#include <inttypes.h>
#include <string.h>
#include <unistd.h>

#include "backup/periods.h"
#include "backup/target/target-private.h"
#include "base/clock.h"
#include "cluster/machine.h"
#include "inspect/contents.h"
#include "inspect/stack.h"

struct extents
target_planned_extents (const struct target *t)
{
  return t->plan == PLAN_START_AFRESH ?
           t->o.extents :
           (struct extents){ t->o.extents.volume, t->meta.header.extents.each };
}

bool
target_must_grow (const struct target *t)
{
  const struct spec *spec = t->location->dev.spec;

  return t->location->size < backup_least_bytes (target_planned_extents (t)) &&
         machine_is_backup (spec) && !spec->has_sector && !spec->has_count &&
         t->location->size % BACKUP_BLOCK == 0;
}

bool
target_check_room (const struct target *t)
{
  const struct extents extents = target_planned_extents (t);
  const uint64_t bytes = extents.volume * DM_IO_SECTOR_SIZE;
  const uint64_t needed = backup_least_bytes (extents);
  const unsigned int block = t->location->block_size;

  if (t->path != NULL)
    return true;
  if (t->location->size < needed)
    return location_fail (t->location,
                          "is too small: it has %" PRIu64
                          " bytes, and the volume with the label behind it needs %" PRIu64
                          "; make it larger, or name another place",
                          t->location->size, needed);
  if (block > BACKUP_BLOCK || bytes % block != 0)
    return location_fail (
      t->location,
      "has blocks of %u bytes, which do not fit the volume or the label; name another place",
      block);
  return true;
}

static bool
plan_room (const struct target *t)
{
  return target_must_grow (t) || target_check_room (t);
}

static bool
is_larger (const struct target *t)
{
  return t->meta.header.extents.volume > t->o.extents.volume ||
         (t->meta.is_sidecar && t->location->size > t->o.extents.volume * DM_IO_SECTOR_SIZE);
}

/* Why a target with a backup header is not the last backup of this volume, or NULL. */
static char *
why_foreign (const struct target *t)
{
  const struct backup_header *h = &t->meta.header;

  if (strcmp (h->uuid, t->o.uuid) != 0)
    return g_strdup_printf ("holds a backup of another mirror, %s%s", h->uuid,
                            machine_is_backup (t->location->dev.spec) ?
                              " (a backup can have its own name there, as in nbds://HOST/NAME)" :
                              "");
  if (!t->o.has_made (t->o.context, h->instant) && t->o.name != NULL && h->name[0] != '\0' &&
      strcmp (h->name, t->o.name) != 0)
    return g_strdup_printf ("holds a backup of '%s', of which this mirror may be a copy", h->name);
  if (is_larger (t))
    return g_strdup ("is larger than the volume is now");
  if (h->flags & BACKUP_IS_RECORDED && t->o.history != NULL &&
      !t->o.has_made (t->o.context, h->instant) &&
      !backup_periods_have (t->o.history, h->instant, t->o.recorded))
    return g_strdup ("holds a backup that this volume does not continue, or that is too old for "
                     "its log to tell; after the import of a "
                     "stale leg, it may have the only copy of later writes");
  return NULL;
}

static bool
spare_history (const struct target *t, const char *holds)
{
  struct location *l = t->location;

  if (l->size == 0 || t->meta.header.extents.volume == 0)
    return location_fail (l,
                          "%s, and a new image would spoil its older points; name another place, "
                          "or delete the directory " POINTS_FOLDER " beside it",
                          holds ?: "has lost its image");
  if (is_larger (t))
    return location_fail (
      l,
      "is larger than the volume is now; name another place, or grow the volume to %" PRIu64
      " bytes and say --overwrite, which keeps the older points",
      MAX (t->meta.header.extents.volume * DM_IO_SECTOR_SIZE, t->meta.is_sidecar ? l->size : 0));
  return location_fail (l,
                        "%s; name another place, or say --overwrite to add to its points, which "
                        "are then pruned by its rule",
                        holds);
}

static bool
check_directory (const struct target *t)
{
  g_autofree char *directory = g_path_get_dirname (t->path);

  return faccessat (AT_FDCWD, directory, W_OK, AT_EACCESS) == 0 ||
         location_fail (t->location, "cannot be made: %m; name a place in another directory");
}

/* HOLDS is what a backup header or a sidecar has shown to be there, or NULL. */
static bool
plan_afresh (struct target *t, const char *holds)
{
  struct location *l = t->location;

  t->plan = PLAN_START_AFRESH;
  if (history_has_folder (t->history) && history_entries (t->history)->len > 0)
    return spare_history (t, holds);
  if (!location_inspect (l) || !plan_room (t))
    return false;
  if (holds == NULL && backup_is_replica (t->image))
    holds = "is a member of a mirror, says its leg server";
  if (holds != NULL) {
    g_free (l->holds);
    l->holds = g_strdup (holds);
  }
  if (l->holds != NULL && !t->o.overwrite)
    return location_fail (l, "%s; " OR_OVERWRITE, l->holds);
  return target_check_unread (l) && target_check_vanished (l, t->path, &t->o) &&
         (!l->is_missing || check_directory (t));
}

static bool
plan_recovery (struct target *t)
{
  struct backup_header *h = &t->meta.header;

  t->plan = PLAN_RECOVER_LABEL;
  if (!t->o.overwrite)
    return location_fail (t->location, "its label is damaged or missing; say --overwrite to go on "
                                       "without the newest point, and with the older ones");
  if (!history_guess_header (t->history, h))
    return false;
  if (h->extents.volume > t->o.extents.volume)
    return spare_history (t, NULL);
  if (t->o.keep == NULL)
    t->task->report (
      "the rule was lost with the label, so all points are kept until you give --keep");
  return backup_resize_table (&t->meta, h->extents) && plan_room (t);
}

/* If the new label overlapped the old one, a crash could leave neither. */
static bool
plan_move (struct target *t)
{
  const sector_t former = t->meta.region.count,
                 least = backup_metadata_sectors (t->meta.header.extents);
  const struct io_region added = { t->image->bdev, t->image->sector + former,
                                   t->image->count - former };

  t->plan = PLAN_MOVE_LABEL;
  if (t->o.overwrite)
    return true;
  if (added.count < least)
    return location_fail (t->location,
                          "has been enlarged by too little to move its label safely; add %" PRIu64
                          " bytes more",
                          (least - added.count) * DM_IO_SECTOR_SIZE);
  return contents_are_blank (&added) ||
         location_fail (t->location,
                        "has been enlarged, and the new part is not empty; " OR_OVERWRITE);
}

static bool
plan_update (struct target *t)
{
  t->plan = PLAN_RESUME;
  if (!t->meta.is_sidecar)
    g_clear_pointer (&t->path, g_free);
  return target_check_mounted (t->location, t->path, &t->o, &t->meta.header) && plan_room (t) &&
         (t->meta.is_sidecar || t->meta.region.count == t->image->count || plan_move (t));
}

static bool
find_header (struct target *t)
{
  return backup_find (&t->meta, t->task, t->location->dev.spec, t->image) ||
         (history_may_be_enlarged (&t->meta) &&
          backup_find_in_enlarged (&t->meta, t->o.uuid, t->o.hints.blocks));
}

/* The server of another mirror knows what that rests on. */
static bool
check_not_stacked (const struct target *t)
{
  const struct device *dev = &t->location->dev;
  g_autoptr (GString) below = g_string_new (NULL);

  if (dev->spec->is_uri && dev->region.bdev != NULL)
    stack_append (below, dev->spec, dev->region.bdev, STACK_MOST_DEPTH);
  return strstr (below->str, t->o.uuid) == NULL ||
         location_fail (t->location,
                        "is this mirror itself, or lies on it; name the place for its image");
}

bool
target_plan (struct target *t)
{
  g_autofree char *sidecar = t->path != NULL ? g_strconcat (t->path, BACKUP_SIDECAR, NULL) : NULL;
  g_autofree char *holds = NULL;

  if (!location_lock (t->location, t->devices) || !check_not_stacked (t) ||
      (sidecar != NULL && !target_check_names (t->location, t->path, sidecar)))
    return false;

  const bool has_header = find_header (t);
  const bool is_ours = has_header && t->location->size > 0 &&
                       ((holds = why_foreign (t)) == NULL || (t->o.overwrite && !is_larger (t)));

  if (!has_header)
    t->meta.header = (struct backup_header){ .state = BACKUP_NEW };
  if (task_is_ok (t->task))
    t->history = target_open_history (t->location, &t->meta, t->o.keep, t->o.timeout);
  if (!task_is_ok (t->task) ||
      ((!is_ours || t->o.overwrite) && !t->o.may_take (t->o.context, &t->task->error)))
    return false;
  if (!has_header && !t->meta.is_leg && t->location->size > 0 &&
      history_entries (t->history)->len > 0)
    return plan_recovery (t);
  if (!has_header && sidecar != NULL && backup_sidecar_at (sidecar) == SIDECAR_IS_OTHER)
    holds = g_strdup_printf ("%s is no valid label", sidecar);
  return is_ours ? plan_update (t) : plan_afresh (t, holds);
}

/*----------------------------------------------------------------------
 * The last image
 */

static bool
is_blank (const struct target *t)
{
  struct io_region data = *t->image;

  data.count = MIN (data.count, t->meta.header.extents.volume);
  return contents_are_blank (&data);
}

/* True if no program can have written to the image: a leg server locks its files. */
static bool
is_untouched (const struct target *t)
{
  if (t->meta.is_sidecar)
    return t->meta.header.state == BACKUP_CONSISTENT &&
           backup_has_recorded_mtime (&t->meta, t->image);
  return t->meta.header.state != BACKUP_CHANGED && machine_is_backup (t->location->dev.spec);
}

static enum history_doubt
find_doubt (struct target *t)
{
  if (t->o.is_reported (t->o.context, &t->meta.header) || t->o.full)
    return DOUBT_ALL;
  if (t->plan == PLAN_MOVE_LABEL || backup_is_suspect (&t->meta, t->image) ||
      backup_share_differs (&t->meta, t->image))
    return DOUBT_IMAGE;
  return DOUBT_NONE;
}

struct retention_point
target_next_point (void)
{
  return retention_local ((int64_t)(clock_date () / NSEC_PER_SEC));
}

bool
target_judge (struct target *t)
{
  const struct retention_point next = target_next_point ();
  const struct backup_header *h = &t->meta.header;
  uint64_t differing;

  if (t->plan != PLAN_RECOVER_LABEL && !backup_load_table (&t->meta))
    return false;
  t->last.header = *h;
  t->last.header.state = BACKUP_CONSISTENT;
  if (t->meta.has_point)
    t->last.digests =
      g_memdup2 (t->meta.digests, extents_count (h->extents) * sizeof *t->meta.digests);

  const bool ok =
    history_judge (t->history, t->o.keep ?: &h->keep, &next, find_doubt (t), &differing);
  if (is_untouched (t) && !t->o.overwrite)
    t->rotten = differing;
  else
    t->changed = differing;
  if (t->changed == 0 && history_has_found_damage (t->history) && strcmp (h->uuid, t->o.uuid) == 0)
    t->o.rotted (t->o.context, h);
  if (!ok)
    return false;
  if (h->state == BACKUP_NEW && !(h->flags & BACKUP_HAS_UNDO) && !t->o.overwrite && !is_blank (t))
    return location_fail (
      t->location, "what it holds cannot be checked, as its label has no digests; " OR_OVERWRITE);
  return true;
}

bool
target_check_unchanged (const struct target *t)
{
  return t->changed == 0 || t->o.overwrite ||
         location_fail (t->location,
                        "was changed by somebody else, or is damaged, in up to %" PRIu64
                        " bytes; " OR_OVERWRITE,
                        t->changed);
}
