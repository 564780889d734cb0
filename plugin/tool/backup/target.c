/* dmio
 * Copyright the dmio authors
 * SPDX-License-Identifier: BSD-3-Clause
 */

#include <config.h>

#include <inttypes.h>
#include <string.h>
#include <sys/stat.h>

#include "base/clock.h"
#include "block-device/file/open-file.h"
#include "tool/backup/clone.h"
#include "tool/backup/io.h"
#include "tool/backup/target.h"
#include "tool/backup/verify.h"
#include "tool/backup/watch.h"
#include "tool/die.h"
#include "tool/create/location.h"
#include "inspect/contents.h"
#include "cluster/machine.h"
#include "inspect/sidecar.h"

/* Up to two batches are sent again after an interruption. */
#define BATCH_BYTES ((size_t)32 << 20)
#define BATCH_PIECES 4096

#define OR_OVERWRITE "name another place, or say --overwrite if that may be lost"
#define die_of(t, fmt, ...) die ("backup '%s': " fmt, (t)->place->dev.spec->text, ##__VA_ARGS__)

struct target {
  struct target_options o;
  struct devices *devices;
  struct place *place;
  char *path;              /* of a file that has a sidecar, or is to get one; else NULL */
  struct place *clone;     /* or NULL */
  struct io_region *image; /* of the one that is written */
  struct watch *watch;     /* likewise */
  bool is_cloned_suspect;  /* the watch of the last image had a sign when that was cloned */
  struct backup_label label;
  bool is_resized; /* the label has another size than the stored one */
  bool is_begun;
  GPtrArray *batch; /* struct piece */
  size_t batch_bytes;
  uint64_t sent;
};

/* The label becomes writable, and this backup's. */
static void
take_label (struct target *t, const char *path)
{
  struct backup_header *h = &t->label.header;

  place_claim (t->place);
  backup_label_attach (&t->label, path, t->image);
  h->writer = (uint64_t)g_random_int () << 32 | g_random_int ();
  g_strlcpy (h->uuid, t->o.uuid, sizeof h->uuid);
  g_strlcpy (h->name, t->o.name != NULL ? t->o.name : "", sizeof h->name);
}

/*----------------------------------------------------------------------
 * May it be taken?
 */

/* A machine makes the export of a backup larger.  TAIL is the size of the label that it has, or 0.
 */
static void
make_room (struct target *t, struct extents extents, uint64_t tail)
{
  const struct spec *spec = t->place->dev.spec;
  const uint64_t needed = backup_label_least_bytes (extents);
  g_autofree char *name = machine_volume_of (spec->text, REPLICA_LEG), *why = NULL;

  if (t->place->size >= needed || name == NULL || !g_str_has_suffix (name, MACHINE_BACKUP) ||
      spec->has_sector || spec->has_count || t->place->size % BACKUP_BLOCK != 0)
    return;
  place_close (t->place, t->devices);
  if (!machine_grow (spec->text, MAX (needed, t->place->size + tail), tail, t->o.timeout, &why))
    die_of (t,
            "is too small, and its leg server does not make it larger (upgrade one that knows no "
            "backups): %s",
            why);
  place_lock (t->place, t->devices);
  backup_label_attach (&t->label, NULL, t->image);
}

static void
check_room (const struct target *t, struct extents extents)
{
  const uint64_t bytes = extents.volume * DM_IO_SECTOR_SIZE;
  const uint64_t needed = backup_label_least_bytes (extents);
  const unsigned int block = t->place->block_size;

  if (t->path != NULL)
    return;
  if (t->place->size < needed)
    die_of (t,
            "is too small: it has %" PRIu64
            " bytes, and the volume with the label behind it needs %" PRIu64
            "; make it larger, or name another place",
            t->place->size, needed);
  if (block > BACKUP_BLOCK || bytes % block != 0)
    die_of (t,
            "has blocks of %u bytes, which do not fit the volume or the label; name another place",
            block);
}

/* Not even --overwrite gives up a file that the user has not named, but for a damaged label. */
static void
check_names (const struct target *t, const char *sidecar)
{
  static const char *const reserved[] = { SIDECAR_LOG, SIDECAR_SUMS,   ".dmscrub",  ".dmterm",
                                          ".dmlabel",  BACKUP_SIDECAR, BACKUP_CLONE };
  struct stat st;

  for (size_t i = 0; i < G_N_ELEMENTS (reserved); i++)
    if (g_str_has_suffix (t->path, reserved[i]))
      die_of (t,
              "names that end with %s are for the files that dmio keeps beside others; choose "
              "another name",
              reserved[i]);
  if (t->place->is_missing && lstat (t->path, &st) == 0)
    die_of (t, "is a symbolic link that leads nowhere; mount or make its file, or name another");
  if (lstat (sidecar, &st) == 0 && !S_ISREG (st.st_mode))
    die_of (t, "%s is no regular file, and its label needs that name; move it away", sidecar);
  clone_check_names (t->path);
}

/* Why a target with a label is not the last backup of this volume, or NULL. */
static char *
why_foreign (const struct target *t)
{
  const struct backup_header *h = &t->label.header;

  if (strcmp (h->uuid, t->o.uuid) != 0)
    return g_strdup_printf ("holds a backup of another mirror, %s", h->uuid);
  if (!t->o.has_made (t->o.context, h->instant) && t->o.name != NULL && h->name[0] != '\0' &&
      strcmp (h->name, t->o.name) != 0)
    return g_strdup_printf ("holds a backup of '%s', of which this mirror may be a copy", h->name);
  if (h->extents.volume > t->o.extents.volume ||
      (t->label.is_sidecar && t->place->size > t->o.extents.volume * DM_IO_SECTOR_SIZE))
    return g_strdup ("is larger than the volume is now");
  return NULL;
}

/* HOLDS, which it takes, is what a label has shown to be there; or NULL. */
static void
start_afresh (struct target *t, char *holds)
{
  const uint64_t bytes = t->o.extents.volume * DM_IO_SECTOR_SIZE;
  struct place *place = t->place;

  place_survey (place);
  if (holds == NULL && backup_label_replica (t->image) != 0)
    holds = g_strdup ("is a member of a mirror, says its leg server");
  if (holds != NULL) {
    g_free (place->holds);
    place->holds = holds;
  }
  if (place->holds == NULL || t->o.overwrite)
    make_room (t, t->o.extents, 0);
  check_room (t, t->o.extents);
  if (place->holds != NULL && !t->o.overwrite)
    die_of (t, "%s; " OR_OVERWRITE, place->holds);

  t->label.header = (struct backup_header){ .state = BACKUP_NEW };
  place_make (place, bytes);
  t->o.broken (t->o.context);
  place_take (place, bytes);
  if (place->kind == PLACE_FILE) {
    place_close (place, t->devices);
    place->is_missing = false;
    place_lock (place, t->devices);
  }
  t->watch = watch_new (t->image->bdev, t->path != NULL);
  backup_label_resize (&t->label, t->o.extents);
  for (uint64_t i = 0; place->is_zero && i < extents_count (t->o.extents); i++)
    backup_label_set (&t->label, i, digest_of (NULL, extents_sectors (t->o.extents, i)));
}

/* S5: a server that knows no terms may still be doing writes of the last attempt. */
static void
await_late_writes (const struct target *t)
{
  const uint64_t late = t->image->bdev->late;

  if (late == 0 || t->label.header.state == BACKUP_WHOLE || t->label.header.state == BACKUP_CHANGED)
    return;
  note ("the last backup there has not ended, and its writes may still land: waiting %" PRIu64
        " seconds",
        late / NSEC_PER_SEC);
  g_usleep (late / 1000);
}

static bool
is_blank (const struct target *t)
{
  struct io_region data = *t->image;

  data.count = MIN (data.count, t->label.header.extents.volume);
  return contents_are_blank (&data);
}

/* The label remembers a change, since the next samples may miss it. */
static void
check_unchanged (struct target *t)
{
  const bool is_suspect = t->o.full || backup_is_suspect (&t->label, t->image);
  const uint64_t changed = is_suspect ? backup_verify (&t->label, t->image) : 0;

  if (t->label.header.state == BACKUP_NEW && !t->o.overwrite && !is_blank (t))
    die_of (t, "what it holds cannot be checked, as its label has no digests; " OR_OVERWRITE);
  if (changed == 0)
    return;
  t->o.broken (t->o.context);
  take_label (t, t->path);
  backup_label_write_header (&t->label, BACKUP_CHANGED);
  if (!t->o.overwrite)
    die_of (
      t, "was changed by somebody else, or is damaged, in up to %" PRIu64 " bytes; " OR_OVERWRITE,
      changed);
  note ("overwriting up to %" PRIu64 " bytes that were changed or damaged", changed);
}

static void
go_on (struct target *t)
{
  const struct extents extents = { t->o.extents.volume, t->label.header.extents.each };

  if (!t->label.is_sidecar)
    g_clear_pointer (&t->path, g_free);
  make_room (t, extents, backup_label_bytes (t->label.header.extents));
  check_room (t, extents);
  if (t->path != NULL)
    clone_tidy (t->path);
  await_late_writes (t);
  t->watch = watch_new (t->image->bdev, t->path != NULL);
  backup_label_load (&t->label);
  check_unchanged (t);
  t->is_resized = extents.volume != t->label.header.extents.volume;
  if (t->is_resized)
    backup_label_resize (&t->label, extents);
}

struct target *
target_open (const char *text, const struct target_options *options)
{
  struct target *t = g_new (struct target, 1);
  char *holds = NULL;

  *t = (struct target){ *options, devices_new (options->timeout, false), place_new (text, false),
                        .batch = g_ptr_array_new_with_free_func (g_free) };
  t->place->dev.spec->what = "backup";
  t->image = &t->place->dev.region;
  if (t->place->kind == PLACE_FILE)
    t->path = spec_canonical_path (t->place->dev.spec);
  place_lock (t->place, t->devices);

  g_autofree char *sidecar = t->path != NULL ? g_strconcat (t->path, BACKUP_SIDECAR, NULL) : NULL;
  if (sidecar != NULL)
    check_names (t, sidecar);

  const bool is_labelled = backup_label_find (&t->label, t->place->dev.spec, t->image);
  const bool is_ours = is_labelled && t->place->size > 0 && (holds = why_foreign (t)) == NULL;
  if (!is_ours || t->o.overwrite)
    t->o.check_place (t->o.context);
  if (is_ours)
    go_on (t);
  else if (!is_labelled && sidecar != NULL && backup_label_look (sidecar) == SIDECAR_IS_OTHER)
    start_afresh (t, g_strdup_printf ("%s is no valid label", sidecar));
  else
    start_afresh (t, holds);
  return t;
}

void
target_close (struct target *t)
{
  watch_free (t->watch);
  backup_label_close (&t->label);
  if (t->clone != NULL) {
    place_close (t->clone, t->devices);
    place_free (t->clone);
  }
  place_close (t->place, t->devices);
  place_free (t->place);
  devices_free (t->devices);
  g_ptr_array_unref (t->batch);
  g_free (t->path);
  g_free (t);
}

const struct backup_label *
target_label (const struct target *t)
{
  return &t->label;
}

uint64_t
target_sent (const struct target *t)
{
  return t->sent;
}

/*----------------------------------------------------------------------
 * Writing
 */

static void
undo_clone (void *path)
{
  clone_tidy (path);
}

static void
open_clone (struct target *t, const char *path)
{
  g_autofree char *text = spec_quote (path, "");

  die_add_undo (undo_clone, t->path);
  t->clone = place_new (text, false);
  place_lock (t->clone, t->devices);
  t->image = &t->clone->dev.region;
  t->is_cloned_suspect = watch_look (t->watch);
  watch_free (t->watch);
  t->watch = watch_new (t->image->bdev, true);
}

/* A new one would lack the digests. */
static void
check_sidecar_stays (const struct target *t)
{
  g_autofree char *sidecar = t->path != NULL ? g_strconcat (t->path, BACKUP_SIDECAR, NULL) : NULL;

  if (sidecar != NULL && t->label.header.state != BACKUP_NEW && sidecar_file_mode (sidecar) == 0)
    die_of (t, "its label was moved or deleted meanwhile; put that back, or say --overwrite");
}

void
target_begin (struct target *t)
{
  const enum backup_state state = t->label.header.state;

  if (t->is_begun)
    return;
  t->is_begun = true;
  check_sidecar_stays (t);

  g_autofree char *clone =
    t->path != NULL && state == BACKUP_WHOLE ? clone_make (t->path, t->image->bdev) : NULL;
  if (clone != NULL)
    open_clone (t, clone);
  else
    t->o.broken (t->o.context);
  take_label (t, clone != NULL ? clone : t->path);
  if (clone != NULL || t->is_resized || state == BACKUP_NEW || state == BACKUP_CHANGED)
    backup_label_rewrite (&t->label, BACKUP_WRITING);
  else
    backup_label_write_header (&t->label, BACKUP_WRITING);
  watch_look (t->watch);
  if (t->path != NULL)
    backup_io_resize (t->image, t->label.header.extents.volume);
  watch_resume (t->watch);
}

/* A server that knows no terms keeps no second writer out. */
static void
check_alone (const struct target *t)
{
  if (bdev_place (t->image->bdev) != BDEV_IN_PLACE)
    die_of (t, "was moved or deleted meanwhile; try again");
  check_sidecar_stays (t);
  if (!backup_label_is_ours (&t->label))
    die_of (t, "its label cannot be read, or another backup has written it meanwhile; try again "
               "with --full");
}

/* The new digests become durable with the next batch. */
void
target_flush (struct target *t)
{
  if (t->batch->len == 0)
    return;
  check_alone (t);
  backup_label_write_table (&t->label);
  watch_look (t->watch);
  backup_io_write (t->image, t->label.header.extents, t->batch);
  backup_io_flush (t->image);
  watch_resume (t->watch);
  for (unsigned int i = 0; i < t->batch->len; i++) {
    const struct extent *extent = t->batch->pdata[i];

    backup_label_set (&t->label, extent->index, extent->digest);
  }
  g_ptr_array_set_size (t->batch, 0);
  t->sent += t->batch_bytes;
  t->batch_bytes = 0;
}

static bool
is_intact (const struct extent *extent, struct extents extents)
{
  if (extent->index >= extents_count (extents))
    return false;

  const sector_t count = extents_sectors (extents, extent->index);
  return (extent->bytes == 0 || extent->bytes == count * DM_IO_SECTOR_SIZE) &&
         extent->digest == digest_of (extent->bytes > 0 ? extent->data : NULL, count);
}

void
target_put (void *target, struct extent *extent)
{
  struct target *t = target;

  if (!is_intact (extent, t->label.header.extents))
    die_of (t, "data was damaged on its way there; check the memory, and the disk of TMPDIR");
  backup_label_set (&t->label, extent->index, DIGEST_UNKNOWN);
  t->batch_bytes += extent->bytes;
  g_ptr_array_add (t->batch, extent);
  if (t->batch_bytes >= BATCH_BYTES || t->batch->len >= BATCH_PIECES)
    target_flush (t);
}

/* B5 for the time of this backup.  The stored digests stay, so the next one finds the change too.
 */
static void
check_unedited (struct target *t)
{
  const bool is_suspect = t->is_cloned_suspect || watch_look (t->watch) ||
                          (t->path == NULL && backup_samples_differ (&t->label, t->image));

  if (!is_suspect || backup_verify (&t->label, t->image) == 0)
    return;
  backup_label_write_header (&t->label, BACKUP_CHANGED);
  if (t->clone == NULL || t->is_cloned_suspect)
    t->o.broken (t->o.context);
  die_of (
    t, "was changed by somebody else during the backup; end that program, and then " OR_OVERWRITE);
}

void
target_seal (struct target *t, uint64_t instant)
{
  struct bdev_stamp stamp = { .mtime = 0 };

  target_flush (t);
  check_alone (t);
  if (!t->is_begun)
    take_label (t, t->path);
  backup_label_write_table (&t->label);

  const int err = t->path != NULL ? -bdev_stamp (t->image->bdev, &stamp) : 0;
  if (err != 0)
    die_of (t, "cannot be flushed: %s; mend that, and try again", g_strerror (err));
  clock_await_tick (); /* so that a later change shows in the mtime */
  check_unedited (t);
  t->label.header.mtime = stamp.mtime;
  t->label.header.instant = instant;
  backup_label_write_header (&t->label, BACKUP_WHOLE);
  if (t->clone != NULL)
    clone_promote (t->path, &t->place->dev.region.bdev->file->st);
}
