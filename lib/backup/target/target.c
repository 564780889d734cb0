/* dmio
 * Copyright the dmio authors
 * SPDX-License-Identifier: BSD-3-Clause
 */

/* Takes a target as planned, and writes its image and its metadata in an order that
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

/* Up to two batches are sent again after an interruption. */
#define BATCH_BYTES ((size_t)32 << 20)
#define BATCH_EXTENTS 4096

/*----------------------------------------------------------------------
 * Taking the target
 */

static void
tell_broken (const struct target *t)
{
  const struct backup_hints hints = target_hints (t);

  t->o.broken (t->o.context, &hints);
}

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
make_room (struct target *t, uint64_t tail)
{
  const struct spec *spec = t->location->dev.spec;
  const uint64_t needed = backup_least_bytes (target_planned_extents (t));
  g_autofree char *why = NULL;

  if (!target_must_grow (t))
    return true;
  location_close (t->location, t->devices);
  if (!machine_grow (spec->text, MAX (needed, t->location->size + tail), tail, t->o.timeout, &why))
    return location_fail (t->location,
                          "is too small, and its leg server does not make it larger (upgrade one "
                          "that knows no backups): %s",
                          why);
  return location_lock (t->location, t->devices) && backup_attach (&t->meta, NULL, t->image) &&
         target_check_room (t);
}

/* The first image on the next disk in turn continues the rule of the last. */
static void
inherit_rule (struct target *t)
{
  g_autofree char *rule = retention_describe (&t->o.hints.keep);
  const bool has_rule = retention_total (&t->o.hints.keep) > 0;

  if (t->o.keep != NULL || (t->o.recorded == 0 && !has_rule) || t->meta.header.instant != 0 ||
      backup_keeps_points (&t->meta.header) || !history_has_folder (t->history))
    return;
  if (has_rule)
    t->o.keep = &t->o.hints.keep;
  t->task->report ("%s: the new backup gets the rule --keep %s", t->location->dev.spec->text, rule);
}

static bool
start_afresh (struct target *t)
{
  const uint64_t bytes = t->o.extents.volume * DM_IO_SECTOR_SIZE;
  struct location *l = t->location;

  if (!make_room (t, 0) || !location_make (l, bytes))
    return false;
  t->meta.header = (struct backup_header){ .state = BACKUP_NEW };
  inherit_rule (t);
  if (t->o.keep != NULL)
    t->meta.header.keep = *t->o.keep;
  history_reload (t->history);
  tell_broken (t);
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

/* Every quick check reads the first extent.  If that has changed on a disk, the header may lie in
 * other data, or be that of a partition.
 */
static bool
may_have_other_use (const struct target *t)
{
  return !t->meta.is_sidecar &&
         (t->meta.has_point ? t->meta.digests[0] != t->last.digests[0] :
                              signatures_differ (&t->meta.header, t->image, 0));
}

/* The header records an outside write, since the samples of the next backup may miss it. */
static bool
record_change (struct target *t)
{
  if (t->changed > 0 || t->rotten > 0)
    tell_broken (t);
  if (t->changed == 0)
    return true;
  if (may_have_other_use (t) && !target_check_unchanged (t))
    return false;
  t->meta.header.state = BACKUP_CHANGED;
  if (!take_metadata (t, t->path) || !backup_store_header (&t->meta) || !target_check_unchanged (t))
    return false;
  t->task->report ("overwriting up to %" PRIu64 " bytes that were changed or damaged", t->changed);
  return true;
}

static GArray *
unwanted_after_update (const struct target *t, const struct backup_keep *keep)
{
  const struct retention_point now = target_next_point ();

  return history_unwanted (t->history, keep, &now);
}

/* The update may need the room.  If points cannot be pruned, it is still tried. */
static bool
apply_rule (struct target *t)
{
  const struct backup_keep *stored = &t->meta.header.keep, *keep = t->o.keep ?: stored;
  const bool is_new = memcmp (keep, stored, sizeof *keep) != 0;

  if (backup_keeps_points (&t->meta.header) && is_new) {
    g_autoptr (GArray) before = unwanted_after_update (t, stored);
    g_autoptr (GArray) after = unwanted_after_update (t, keep);

    if (after->len > before->len)
      t->o.narrowing (t->o.context, after->len);
  }
  history_prune (t->history, keep, t->o.listener);

  g_autofree char *failure = g_steal_pointer (&t->task->error);
  if (failure != NULL)
    t->task->report ("%s", failure);
  return task_may_continue (t->task) &&
         (!is_new || target_store_rule (t->location, t->path, &t->meta, t->history, keep));
}

static bool
recover_label (struct target *t)
{
  return t->plan != PLAN_RECOVER_LABEL ||
         (take_metadata (t, t->path) && backup_rewrite (&t->meta, BACKUP_NEW));
}

/* A header that was found by a search may be that of a partition, or be left from a former use. */
static bool
move_label (struct target *t)
{
  return t->plan != PLAN_MOVE_LABEL ||
         (target_check_unchanged (t) && backup_move_to_end (&t->meta, t->image));
}

/* The image is judged only when nothing else can write to it. */
static bool
resume (struct target *t)
{
  const struct extents old = t->meta.header.extents, extents = target_planned_extents (t);

  if (!recover_label (t) || !make_room (t, backup_metadata_sectors (old) * DM_IO_SECTOR_SIZE) ||
      !location_claim (t->location) || (t->path != NULL && !clone_tidy (t->task, t->path)))
    return false;
  await_late_writes (t);
  watch_image (&t->watch, t->task, t->image->bdev, t->path != NULL);
  t->is_resized = extents.volume != old.volume;
  inherit_rule (t);
  return target_judge (t) && move_label (t) && record_change (t) && apply_rule (t) &&
         (!t->is_resized || backup_resize_table (&t->meta, extents));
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

bool
target_open (struct target **t, struct task *task, const char *text,
             const struct target_options *options)
{
  *t = target_new (task, text, options);
  return *t != NULL && target_plan (*t) &&
         ((*t)->plan == PLAN_START_AFRESH ? start_afresh : resume) (*t);
}

static GArray *
preview (struct target *t)
{
  const struct location *l = t->location;

  if (t->plan == PLAN_START_AFRESH) {
    if (l->holds != NULL)
      t->task->report ("would overwrite backup '%s': %s", l->dev.spec->text, l->holds);
    return g_array_new (FALSE, FALSE, sizeof (struct history_entry));
  }
  if (!target_judge (t) || !target_check_unchanged (t))
    return NULL;

  g_autoptr (GArray) unwanted = unwanted_after_update (t, t->o.keep ?: &t->meta.header.keep);
  return task_is_ok (t->task) ? g_steal_pointer (&unwanted) : NULL;
}

GArray *
target_preview (struct target **t, struct task *task, const char *text,
                const struct target_options *options)
{
  *t = target_new (task, text, options);
  return *t != NULL && target_plan (*t) ? preview (*t) : NULL;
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
  struct backup_hints hints = { t->meta.header.instant, .keep = t->meta.header.keep };

  if (t->path != NULL)
    hints.mount_depth = target_measure_depth (t->path);
  else if (t->location->type != WHOLE_FILE && !machine_is_backup (t->location->dev.spec))
    hints.blocks = (uint32_t)(t->location->size / BACKUP_BLOCK);
  return hints;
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
  tell_broken (t);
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

/* What a failed update has written may not be durable yet.  A leg server locks its files. */
static bool
note_signatures (struct target *t)
{
  if (machine_is_backup (t->location->dev.spec))
    return true;
  signatures_read (&t->meta.header, t->image);
  return t->meta.header.state == BACKUP_CONSISTENT ||
         backup_io (t->task, t->image, DM_IO_FLUSH, 0, 0, NULL);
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
  if (!note_signatures (t) ||
      !(has_table ? backup_write_header : backup_rewrite) (&t->meta, BACKUP_WRITING))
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

  bool is_changed = t->meta.header.flags != flags;
  if (is_changed)
    note_loss (t, true);
  for (guint i = 0; i < t->batch->len; i++)
    is_changed |= signatures_expect (&t->meta.header, t->batch->pdata[i]);
  return !is_changed || backup_write_header (&t->meta, BACKUP_WRITING);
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
    tell_broken (t);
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
  memset (t->meta.header.signatures, 0, sizeof t->meta.header.signatures);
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
  history_note_damage (t->history);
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
