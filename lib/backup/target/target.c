/* dmio
 * Copyright the dmio authors
 * SPDX-License-Identifier: BSD-3-Clause
 */

/* Decides whether a target may be taken, and writes its image and its metadata in an order that
 * survives a crash (B2).
 */

#include <config.h>

#include <errno.h>
#include <inttypes.h>
#include <string.h>

#include "backup/target/history.h"
#include "backup/target/target-private.h"
#include "base/clock.h"
#include "block-device/file/open-file.h"
#include "cluster/machine.h"
#include "inspect/contents.h"
#include "inspect/sidecar.h"
#include "volume/backup-targets.h"

/* Up to two batches are sent again after an interruption. */
#define BATCH_BYTES ((size_t)32 << 20)
#define BATCH_EXTENTS 4096

#define OR_OVERWRITE "name another place, or say --overwrite if that may be lost"

struct target {
  struct task *task;
  struct target_options o;
  struct devices *devices;
  struct location *location;
  char *path;              /* of a file that has a sidecar, or is to get one; else NULL */
  struct location *clone;  /* or NULL */
  bool is_cloned;          /* a clone was made, whether or not it could be opened */
  struct io_region *image; /* of the clone if there is one, else of the location */
  struct watch watch;      /* likewise */
  bool is_cloned_suspect;  /* the last image had signs of an outside write when it was cloned */
  struct backup_metadata meta;
  struct history *history;
  struct label last;           /* as it was found; without digests unless it was consistent */
  struct backup_damage damage; /* of the new image */
  uint64_t rotten;             /* bytes of the last image that are written again */
  bool is_resized;             /* the table has another size than the stored one */
  bool is_begun;
  GPtrArray *batch; /* struct extent */
  size_t batch_bytes;
  uint64_t sent;
};

/*----------------------------------------------------------------------
 * May the target be taken?
 */

/* The metadata becomes writable, and belongs to this backup. */
static bool
take_metadata (struct target *t, const char *path)
{
  struct backup_header *h = &t->meta.header;

  h->writer = (uint64_t)g_random_int () << 32 | g_random_int ();
  g_strlcpy (h->uuid, t->o.uuid, sizeof h->uuid);
  g_strlcpy (h->name, t->o.name != NULL ? t->o.name : "", sizeof h->name);
  return location_claim (t->location) && backup_attach (&t->meta, path, t->image);
}

/* Have a machine enlarge the export of a backup.  TAIL is the size of its present metadata, or 0.
 */
static bool
make_room (struct target *t, struct extents extents, uint64_t tail)
{
  const struct spec *spec = t->location->dev.spec;
  const uint64_t needed = backup_least_bytes (extents);
  g_autofree char *why = NULL;

  if (t->location->size >= needed || !machine_is_backup (spec) || spec->has_sector ||
      spec->has_count || t->location->size % BACKUP_BLOCK != 0)
    return true;
  location_close (t->location, t->devices);
  if (!machine_grow (spec->text, MAX (needed, t->location->size + tail), tail, t->o.timeout, &why))
    return location_fail (t->location,
                          "is too small, and its leg server does not make it larger (upgrade one "
                          "that knows no backups): %s",
                          why);
  return location_lock (t->location, t->devices) && backup_attach (&t->meta, NULL, t->image);
}

static bool
check_room (const struct target *t, struct extents extents)
{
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
      !backups_history_has (t->o.history, h->instant, t->o.recorded))
    return g_strdup ("holds a backup that this volume does not continue, as after the import of a "
                     "stale leg, so it may have the only copy of later writes");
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

/* HOLDS is what a backup header or a sidecar has shown to be there, or NULL. */
static bool
start_afresh (struct target *t, const char *holds)
{
  const uint64_t bytes = t->o.extents.volume * DM_IO_SECTOR_SIZE;
  struct location *l = t->location;

  if (history_has_folder (t->history) && history_entries (t->history)->len > 0)
    return spare_history (t, holds);
  if (!location_inspect (l))
    return false;
  if (holds == NULL && backup_is_replica (t->image))
    holds = "is a member of a mirror, says its leg server";
  if (holds != NULL) {
    g_free (l->holds);
    l->holds = g_strdup (holds);
  }
  if (l->holds != NULL && !t->o.overwrite)
    return (machine_is_backup (l->dev.spec) || check_room (t, t->o.extents)) &&
           location_fail (l, "%s; " OR_OVERWRITE, l->holds);
  if (t->o.recorded != 0 && !t->o.overwrite && !target_check_vanished (l, t->path, &t->o))
    return false;
  if (!make_room (t, t->o.extents, 0) || !check_room (t, t->o.extents) || !location_make (l, bytes))
    return false;
  t->meta.header = (struct backup_header){ .state = BACKUP_NEW };
  history_reload (t->history);
  t->o.broken (t->o.context);
  if (!location_take (l, bytes))
    return false;
  if (l->type == WHOLE_FILE) {
    location_close (l, t->devices);
    l->is_missing = false;
    if (!location_lock (l, t->devices))
      return false;
  }
  watch_image (&t->watch, t->task, t->image->bdev, t->path != NULL);
  if (!backup_resize_table (&t->meta, t->o.extents))
    return false;
  for (uint64_t i = 0; l->is_zero && i < extents_count (t->o.extents); i++)
    backup_set_digest (&t->meta, i, digest_of (NULL, extents_sectors (t->o.extents, i)));
  return true;
}

/* A server that knows no terms may still be doing writes of the last attempt (S5). */
static void
await_late_writes (const struct target *t)
{
  const uint64_t late = t->image->bdev->late;

  if (late == 0 || t->meta.header.state == BACKUP_CONSISTENT ||
      t->meta.header.state == BACKUP_CHANGED)
    return;
  t->task->report (
    "the last backup there has not ended, and its writes may still land: waiting %" PRIu64
    " seconds",
    late / NSEC_PER_SEC);
  g_usleep (late / 1000);
}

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

/* The header records an outside write, since the samples of the next backup may miss it. */
static bool
check_unchanged (struct target *t)
{
  const bool is_suspect = t->o.is_reported (t->o.context, &t->meta.header) || t->o.full ||
                          backup_is_suspect (&t->meta, t->image) ||
                          backup_share_differs (&t->meta, t->image);
  uint64_t changed = 0;

  if (is_suspect && !backup_verify (&t->meta, t->image, &changed))
    return false;
  if (t->meta.header.state == BACKUP_NEW && !(t->meta.header.flags & BACKUP_HAS_UNDO) &&
      !t->o.overwrite && !is_blank (t))
    return location_fail (
      t->location, "what it holds cannot be checked, as its label has no digests; " OR_OVERWRITE);
  if (changed == 0)
    return task_is_ok (t->task);
  t->o.broken (t->o.context);
  if (is_untouched (t) && !t->o.overwrite) {
    t->rotten = changed;
    return true;
  }
  t->meta.header.state = BACKUP_CHANGED;
  if (!take_metadata (t, t->path) || !backup_store_header (&t->meta))
    return false;
  if (!t->o.overwrite)
    return location_fail (t->location,
                          "was changed by somebody else, or is damaged, in up to %" PRIu64
                          " bytes; " OR_OVERWRITE,
                          changed);
  t->task->report ("overwriting up to %" PRIu64 " bytes that were changed or damaged", changed);
  return true;
}

/* The update may need the room.  If points cannot be pruned, it is still tried. */
static bool
prune_ahead (struct target *t)
{
  const struct backup_keep *stored = &t->meta.header.keep, *keep = t->o.keep ?: stored;
  const struct retention_point now = retention_local ((int64_t)(clock_date () / NSEC_PER_SEC));

  if (backup_keeps_points (&t->meta.header) && memcmp (keep, stored, sizeof *keep) != 0) {
    g_autoptr (GArray) before = history_unwanted (t->history, stored, &now);
    g_autoptr (GArray) after = history_unwanted (t->history, keep, &now);

    if (after->len > before->len)
      t->o.narrowing (t->o.context, after->len);
  }
  history_prune (t->history, keep, t->o.listener);

  g_autofree char *failure = g_steal_pointer (&t->task->error);
  if (failure != NULL)
    t->task->report ("%s", failure);
  return task_may_continue (t->task);
}

/* The target holds the last backup of this volume, which may have grown since. */
static bool
resume (struct target *t)
{
  const struct extents old = t->meta.header.extents, extents = { t->o.extents.volume, old.each };

  if (!t->meta.is_sidecar)
    g_clear_pointer (&t->path, g_free);
  if (!target_check_mounted (t->location, t->path, &t->o, &t->meta.header) ||
      !make_room (t, extents, backup_metadata_sectors (old) * DM_IO_SECTOR_SIZE) ||
      !check_room (t, extents) || !location_claim (t->location) ||
      (t->path != NULL && !clone_tidy (t->task, t->path)))
    return false;
  await_late_writes (t);
  watch_image (&t->watch, t->task, t->image->bdev, t->path != NULL);
  t->is_resized = extents.volume != old.volume;
  if (!backup_load_table (&t->meta))
    return false;
  t->last.header = t->meta.header;
  t->last.header.state = BACKUP_CONSISTENT;
  if (t->meta.has_point)
    t->last.digests = g_memdup2 (t->meta.digests, extents_count (old) * sizeof *t->meta.digests);
  return check_unchanged (t) && prune_ahead (t) &&
         (!t->is_resized || backup_resize_table (&t->meta, extents));
}

static bool
open_history (struct target *t)
{
  t->history = target_open_history (t->location, &t->meta, t->o.keep, t->o.timeout);
  return task_is_ok (t->task);
}

/* The image has lost its label, but older points need it.  It gets one without digests. */
static bool
recover_label (struct target *t)
{
  struct backup_header *h = &t->meta.header;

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
  return backup_resize_table (&t->meta, h->extents) && take_metadata (t, t->path) &&
         backup_rewrite (&t->meta, BACKUP_NEW) && resume (t);
}

static bool
take (struct target *t)
{
  g_autofree char *sidecar = t->path != NULL ? g_strconcat (t->path, BACKUP_SIDECAR, NULL) : NULL;
  g_autofree char *holds = NULL;

  if (!location_lock (t->location, t->devices) ||
      (sidecar != NULL && !target_check_names (t->location, t->path, sidecar)))
    return false;

  const bool has_header = backup_find (&t->meta, t->task, t->location->dev.spec, t->image);
  const bool is_ours = has_header && t->location->size > 0 &&
                       ((holds = why_foreign (t)) == NULL || (t->o.overwrite && !is_larger (t)));

  if (!has_header)
    t->meta.header = (struct backup_header){ .state = BACKUP_NEW };
  if (!task_is_ok (t->task) || !open_history (t) ||
      ((!is_ours || t->o.overwrite) && !t->o.may_take (t->o.context, &t->task->error)))
    return false;
  if (!has_header && t->location->size > 0 && history_entries (t->history)->len > 0 &&
      !target_is_leg (t->location))
    return recover_label (t);
  if (!has_header && sidecar != NULL && backup_sidecar_at (sidecar) == SIDECAR_IS_OTHER)
    holds = g_strdup_printf ("%s is no valid label", sidecar);
  return is_ours ? resume (t) : start_afresh (t, holds);
}

static struct target *
target_new (struct task *task, const char *text, const struct target_options *options)
{
  struct location *l = location_new (task, text, false);

  if (l == NULL)
    return NULL;

  struct target *t = g_new (struct target, 1);
  *t = (struct target){ task,
                        *options,
                        devices_new (options->timeout, false),
                        l,
                        .path = l->type == WHOLE_FILE ? spec_canonical_path (l->dev.spec) : NULL,
                        .image = &l->dev.region,
                        .watch.events = -1,
                        .batch = g_ptr_array_new_with_free_func (g_free) };
  l->dev.spec->what = "backup";
  return t;
}

/* The first image on the next disk in turn continues the rule of the last. */
static void
inherit_rule (struct target *t)
{
  g_autofree char *rule = retention_describe (&t->o.hints.keep);

  if (t->o.keep != NULL || t->o.recorded == 0 || t->meta.header.instant != 0 ||
      backup_keeps_points (&t->meta.header) || !history_has_folder (t->history))
    return;
  if (retention_total (&t->o.hints.keep) > 0)
    t->o.keep = &t->o.hints.keep;
  t->task->report ("%s: the new backup gets the rule --keep %s", t->location->dev.spec->text, rule);
}

bool
target_open (struct target **t, struct task *task, const char *text,
             const struct target_options *options)
{
  *t = target_new (task, text, options);
  if (*t == NULL || !take (*t))
    return false;
  inherit_rule (*t);
  return true;
}

void
target_close (struct target *t)
{
  watch_end (&t->watch);
  g_clear_pointer (&t->history, history_free);
  g_free (t->last.digests);
  backup_close (&t->meta);
  if (t->clone != NULL) {
    location_close (t->clone, t->devices);
    location_free (t->clone);
  }
  location_close (t->location, t->devices);
  location_free (t->location);
  devices_free (t->devices);
  g_ptr_array_unref (t->batch);
  g_free (t->path);
  g_free (t);
}

const struct backup_metadata *
target_metadata (const struct target *t)
{
  return &t->meta;
}

uint64_t
target_sent (const struct target *t)
{
  return t->sent;
}

struct backup_hints
target_hints (const struct target *t)
{
  return (struct backup_hints){ t->meta.header.instant, t->o.hints.damage_reports,
                                t->path != NULL ? target_measure_depth (t->path) : 0,
                                t->meta.header.keep };
}

char *
target_visible_contents (const struct target *t)
{
  const struct io_region data = { t->image->bdev, t->image->sector, t->meta.header.extents.volume };

  return data.bdev->file != NULL && S_ISBLK (data.bdev->file->st.st_mode) && data.sector == 0 ?
           contents_describe (&data) :
           NULL;
}

/*----------------------------------------------------------------------
 * Writing
 */

bool
target_undo (struct target *t)
{
  return !t->is_cloned || clone_tidy (t->task, t->path);
}

static bool
open_clone (struct target *t, const char *path)
{
  g_autofree char *text = spec_quote (path, "");

  t->is_cloned = true;
  t->clone = location_new (t->task, text, false);
  if (t->clone == NULL || !location_lock (t->clone, t->devices))
    return false;
  t->image = &t->clone->dev.region;
  t->is_cloned_suspect = watch_poll (&t->watch);
  watch_image (&t->watch, t->task, t->image->bdev, t->path != NULL);
  return true;
}

/* A new sidecar would lack the digests. */
static bool
check_sidecar_stays (const struct target *t)
{
  g_autofree char *sidecar = t->path != NULL ? g_strconcat (t->path, BACKUP_SIDECAR, NULL) : NULL;

  return sidecar == NULL || t->meta.header.state == BACKUP_NEW ||
         sidecar_file_mode (sidecar) != 0 ||
         location_fail (
           t->location,
           "its label was moved or deleted meanwhile; put that back, or say --overwrite");
}

/* The image is about to be written in place.  Says so if no consistent one is left then. */
static void
note_loss (const struct target *t, bool had_one)
{
  if (t->meta.header.flags & BACKUP_HAS_UNDO)
    return;
  if (had_one)
    t->task->report ("%s: has no room for what is overwritten, so it is updated "
                     "in place, and is not whole until that has ended",
                     t->location->dev.spec->text);
  t->o.broken (t->o.context);
}

static bool
keeps_points (const struct target *t)
{
  return backup_keeps_points (&t->meta.header) || t->o.keep != NULL ||
         history_entries (t->history)->len > 0 ||
         folder_is_pinned (history_folder (t->history), t->meta.header.number);
}

static bool
has_last_image (const struct target *t)
{
  return t->meta.header.state == BACKUP_CONSISTENT || t->meta.header.flags & BACKUP_HAS_UNDO;
}

bool
target_needs_growth (const struct target *t)
{
  return t->o.overwrite && history_has_folder (t->history) && has_last_image (t);
}

void
target_expect_growth (struct target *t, uint64_t bytes)
{
  history_expect_growth (t->history, bytes, t->o.keeps_reserve);
}

bool
target_begin (struct target *t)
{
  const enum backup_state state = t->meta.header.state;
  const bool had_one = has_last_image (t);

  if (t->is_begun)
    return true;
  t->is_begun = true;
  if (!check_sidecar_stays (t))
    return false;

  g_autofree char *clone = t->path != NULL && state == BACKUP_CONSISTENT ?
                             clone_make (t->task, t->path, t->image->bdev) :
                             NULL;
  const bool has_table =
    clone == NULL && !t->is_resized && state != BACKUP_NEW && state != BACKUP_CHANGED;

  if (!task_is_ok (t->task) || (clone != NULL && !open_clone (t, clone)))
    return false;
  if (!take_metadata (t, clone != NULL ? clone : t->path) ||
      ((clone == NULL || keeps_points (t)) &&
       !history_begin (t->history, t->last.digests != NULL ? &t->last : NULL,
                       t->o.overwrite && t->o.keep == NULL)))
    return false;
  if (clone == NULL)
    note_loss (t, had_one);
  if (!(has_table ? backup_write_header : backup_rewrite) (&t->meta, BACKUP_WRITING))
    return false;
  watch_poll (&t->watch);
  if (t->path != NULL && !backup_io_resize (t->task, t->image, t->meta.header.extents.volume))
    return false;
  watch_resume (&t->watch);
  return true;
}

/* A server that knows no terms keeps no second writer out. */
static bool
check_alone (const struct target *t)
{
  if (bdev_place (t->image->bdev) != BDEV_IN_PLACE)
    return location_fail (t->location, "was moved or deleted meanwhile; try again");
  return (check_sidecar_stays (t) && backup_is_ours (&t->meta)) ||
         location_fail (t->location, "its label cannot be read, or another backup has written it "
                                     "meanwhile; try again with --full");
}

static bool
save_batch (struct target *t)
{
  const uint64_t flags = t->meta.header.flags;

  if (!history_save (t->history, t->batch, t->o.keeps_reserve))
    return false;
  if (t->meta.header.flags == flags)
    return true;
  note_loss (t, true);
  return backup_write_header (&t->meta, BACKUP_WRITING);
}

static bool
check_space (struct target *t)
{
  if (!t->o.keeps_reserve || !history_has_folder (t->history) ||
      backup_batch_fits (history_folder (t->history), t->meta.header.extents, t->batch,
                         t->batch_bytes))
    return true;
  if (t->meta.header.instant == 0 && history_entries (t->history)->len == 0)
    backup_empty_image (&t->meta, t->image);
  return location_fail (t->location,
                        "cannot be written: %s, beyond a reserve for legs; free some space there, "
                        "or name another place",
                        g_strerror (ENOSPC));
}

/* The new digests become durable with the next batch.  Saving may give up the last image, or else
 * takes room, so the space is checked before and after it.
 */
bool
target_flush (struct target *t)
{
  if (t->batch->len == 0)
    return true;
  if (!check_alone (t) || !check_space (t) || !save_batch (t) || !check_space (t) ||
      !backup_write_table (&t->meta))
    return false;
  watch_poll (&t->watch);
  if (!backup_io_write (t->task, t->image, t->meta.header.extents, t->batch))
    return false;
  watch_resume (&t->watch);
  for (unsigned int i = 0; i < t->batch->len; i++) {
    const struct extent *extent = t->batch->pdata[i];

    backup_set_digest (&t->meta, extent->index, extent->digest);
  }
  g_ptr_array_set_size (t->batch, 0);
  t->sent += t->batch_bytes;
  t->batch_bytes = 0;
  return true;
}

static bool
is_intact (const struct extent *extent, struct extents extents)
{
  if (extent->index >= extents_count (extents))
    return false;

  const sector_t count = extents_sectors (extents, extent->index);
  return ((extent->bytes == 0 && !extent_is_damaged (extent)) ||
          extent->bytes == count * DM_IO_SECTOR_SIZE) &&
         extent->digest == digest_of (extent->bytes > 0 ? extent->data : NULL, count);
}

/* An extent that matches the sure checksums of the volume is right, wherever its blocks are from.
 */
static bool
is_in_doubt (const struct extent *extent)
{
  return extent_is_damaged (extent) && extent->digest != extent->right_digest;
}

bool
target_put (struct target *t, struct extent *extent)
{
  g_ptr_array_add (t->batch, extent);
  if (!is_intact (extent, t->meta.header.extents))
    return location_fail (
      t->location, "data was damaged on its way there; check the memory, and the disk of TMPDIR");
  if (is_in_doubt (extent))
    backup_keep_last_good (&t->meta, t->image, extent);
  if (is_in_doubt (extent))
    backup_damage_add (&t->damage, t->meta.header.extents, extent);
  backup_set_digest (&t->meta, extent->index, DIGEST_UNKNOWN);
  t->batch_bytes += extent->bytes;
  return (t->batch_bytes < BATCH_BYTES && t->batch->len < BATCH_EXTENTS) || target_flush (t);
}

/* Fails after an outside write during this backup (B5).  The stored digests stay, so the next
 * backup finds the change too.
 */
static bool
check_no_outside_write (struct target *t)
{
  const bool is_suspect = t->is_cloned_suspect || watch_poll (&t->watch) ||
                          (t->path == NULL && backup_samples_differ (&t->meta, t->image));
  uint64_t changed;

  if (!is_suspect || !backup_verify (&t->meta, t->image, &changed) || changed == 0)
    return task_is_ok (t->task);
  if (!backup_write_header (&t->meta, BACKUP_CHANGED))
    return false;
  if (t->clone == NULL || t->is_cloned_suspect)
    t->o.broken (t->o.context);
  return location_fail (
    t->location,
    "was changed by somebody else during the backup; end that program, and then " OR_OVERWRITE);
}

bool
target_seal (struct target *t, uint64_t time)
{
  struct bdev_stamp stamp = { .mtime = 0 };

  if ((keeps_points (t) && !target_begin (t)) || !target_flush (t) || !check_alone (t) ||
      (!t->is_begun && !take_metadata (t, t->path)) || !backup_write_table (&t->meta))
    return false;

  const int err = t->path != NULL ? -bdev_stamp (t->image->bdev, &stamp) : 0;
  if (err != 0)
    return location_fail (t->location, "cannot be flushed: %s; mend that, and try again",
                          g_strerror (err));
  clock_await_tick (); /* so that a later change shows in the mtime */
  if (!check_no_outside_write (t))
    return false;
  t->meta.header.mtime = stamp.mtime;
  if (time < t->meta.header.instant)
    t->task->report ("the last point has a later time than this one; check the clock");
  t->meta.has_differed = false;
  t->meta.header.instant = time;
  t->meta.header.has_utc_offset = true;
  t->meta.header.utc_offset = retention_local ((int64_t)(time / NSEC_PER_SEC)).utc_offset;
  t->meta.header.number++;
  t->meta.header.flags = (t->o.history != NULL ? BACKUP_IS_RECORDED : 0) |
                         (t->o.has_4k_sectors ? BACKUP_HAS_4K_SECTORS : 0) |
                         (history_has_reader (t->history) ? BACKUP_HAS_POINTS : 0);
  t->meta.header.undo_at = 0;
  t->meta.header.damage = t->damage;
  if (t->o.keep != NULL)
    t->meta.header.keep = *t->o.keep;
  return backup_write_header (&t->meta, BACKUP_CONSISTENT) &&
         (t->clone == NULL ||
          clone_promote (t->task, t->path, &t->location->dev.region.bdev->file->st));
}

/* A target that has never had a rule has one image, which an update replaces. */
static void
announce_removal (void *target, const struct backup_header *image,
                  const struct history_entry *entry)
{
  const struct target *t = target;

  if (backup_keeps_points (image) || backup_keeps_points (&t->last.header) ||
      entry->number + 1 != image->number)
    t->o.listener.removing (t->o.listener.context, image, entry);
}

char *
target_finish (struct target *t)
{
  const struct backup_header *h = &t->meta.header;

  history_prune (t->history, &h->keep, (struct history_listener){ announce_removal, t });
  if (!task_is_ok (t->task))
    return g_steal_pointer (&t->task->error);
  if (h->damage.n > 0)
    return g_strdup_printf (
      "%" PRIu64 " bytes are damaged in the volume, the first at offset %" PRIu64
      ", and keep what the backup had there; 'dmioctl scrub status' lists them, and 'dmioctl "
      "create NEW --salvage --from' restores that data",
      backup_damage_count (&h->damage, 0, h->extents.volume) * DM_IO_SECTOR_SIZE,
      h->damage.ranges[0].sector * DM_IO_SECTOR_SIZE);
  if (t->rotten > 0)
    return g_strdup_printf ("up to %" PRIu64
                            " bytes of the last image had rotted, and were written again; check "
                            "its disk, and run 'dmioctl backup verify'",
                            t->rotten);
  return history_verify_some (t->history, backup_share (h)) ?
           NULL :
           g_strdup ("an older point is damaged");
}
