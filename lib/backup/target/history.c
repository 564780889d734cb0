/* dmio
 * Copyright the dmio authors
 * SPDX-License-Identifier: BSD-3-Clause
 */

#include <config.h>

#include <errno.h>
#include <inttypes.h>
#include <string.h>

#include "backup/target/history-private.h"
#include "base/clock.h"
#include "cluster/machine.h"

#define SUFFIX ".qcow2"

static struct history_entry
make_entry (uint64_t number, uint64_t instant)
{
  struct history_entry entry = { number, .instant = instant - instant % NSEC_PER_SEC };
  g_autoptr (GDateTime) time = g_date_time_new_from_unix_utc (instant / NSEC_PER_SEC);
  g_autofree char *text = g_date_time_format (time, "%Y%m%dT%H%M%SZ");

  g_snprintf (entry.file, sizeof entry.file, "%08" PRIu64 "-%s" SUFFIX, number, text);
  return entry;
}

struct history_entry
history_entry_of (const struct backup_header *h)
{
  return make_entry (h->number, h->instant);
}

char *
history_format_time (uint64_t instant)
{
  g_autoptr (GDateTime) time = g_date_time_new_from_unix_local (instant / NSEC_PER_SEC);

  return g_date_time_format (time, "%FT%T");
}

/* Other files are none of ours. */
static void
add_if_point (GArray *entries, const char *file)
{
  char *rest;
  const uint64_t number = g_ascii_strtoull (file, &rest, 10);
  g_autofree char *text = *rest == '-' ? g_strndup (rest + 1, strcspn (rest + 1, ".")) : NULL;
  g_autoptr (GDateTime) time = text != NULL ? g_date_time_new_from_iso8601 (text, NULL) : NULL;
  const struct history_entry entry =
    make_entry (number, time != NULL ? g_date_time_to_unix (time) * NSEC_PER_SEC : 0);

  if (strcmp (entry.file, file) == 0)
    g_array_append_val (entries, entry);
}

int
history_reload (struct history *h)
{
  g_auto (GStrv) files = NULL;
  const int err = folder_list (h->folder, &files);

  g_array_set_size (h->entries, 0);
  for (char **file = files; *file != NULL; file++)
    add_if_point (h->entries, *file);
  return err != ENOENT ? err : 0; /* the image may be still to be made */
}

static bool
has_points_beside (const struct spec *spec)
{
  if (spec->is_uri || spec->has_sector || spec->has_count)
    return false;

  g_autofree char *path = spec_canonical_path (spec);
  g_autoptr (Folder) folder = folder_new (path, (struct folder_options){ .owner = NULL });
  g_autoptr (GArray) entries = g_array_new (FALSE, FALSE, sizeof (struct history_entry));

  return history_reload (&(struct history){ .folder = folder, .entries = entries }) == 0 &&
         entries->len > 0;
}

bool
history_has_lost_label (const struct backup_metadata *m)
{
  struct backup_header h;

  return task_is_ok (m->task) && !m->is_leg &&
         (m->is_sidecar || (machine_is_backup (m->spec) && !m->spec->has_count) ||
          backup_header_read (&m->region, false, &h) == BACKUP_DAMAGED ||
          has_points_beside (m->spec));
}

bool
history_may_be_enlarged (const struct backup_metadata *m)
{
  const struct spec *spec = m->spec;

  return task_is_ok (m->task) && m->region.bdev != NULL && (!m->is_leg || m->leg_end != 0) &&
         (spec->is_uri || spec->has_sector || spec->has_count ||
          !g_file_test (spec->absolute, G_FILE_TEST_IS_REGULAR)) &&
         !history_has_lost_label (m);
}

const char *
history_why_no_backup (const struct backup_metadata *m)
{
  return !m->is_leg && history_may_be_enlarged (m) ?
           "is no backup, unless it has been enlarged; in that case make a backup to it, or add "
           "its former size as ,count=SECTORS" :
           "is no backup; 'dmioctl status' lists the backups of a mirror";
}

bool
history_check (const struct history *h, const char *what, int err)
{
  return err == 0 || task_fail (h->task, "%s: %s: %s; %s, and try again",
                                folder_location (h->folder), what, folder_strerror (err),
                                bdev_lacks_room (err) ?
                                  "free some space there, as with 'dmioctl backup prune --keep'" :
                                  "see 'dmioctl backup verify'; mend that, or give up what cannot "
                                  "be read by a backup with only --full --overwrite");
}

struct history *
history_open (struct backup_metadata *m, const struct spec *spec, const struct io_region *image,
              const char *owner, unsigned int timeout)
{
  struct history *h = g_new (struct history, 1);
  g_autofree char *location = spec->is_uri ? g_strdup (spec->absolute) : spec_canonical_path (spec);
  g_autofree char *name = spec->is_uri ? g_strdup ("leg.img") : g_path_get_basename (location);
  const bool is_whole = !spec->has_sector && !spec->has_count;
  int err = EMEDIUMTYPE;

  *h = (struct history){ m->task,
                         { m, image },
                         .image = g_strconcat ("../", name, NULL),
                         .damaged = g_hash_table_new_full (g_str_hash, g_str_equal, g_free, NULL),
                         .entries = g_array_new (FALSE, FALSE, sizeof (struct history_entry)) };
  h->folder =
    folder_new (location, (struct folder_options){ spec->is_uri ? timeout : 0, .owner = owner });
  if (is_whole && m->header.undo_at == 0 && (!spec->is_uri || machine_is_backup (spec)))
    err = history_reload (h);
  h->has_folder = err != EMEDIUMTYPE && err != EPROTONOSUPPORT;
  m->machine = h->has_folder && spec->is_uri ? h->folder : NULL;
  if (!h->has_folder) {
    folder_free (h->folder);
    h->folder = folder_new (
      location, (struct folder_options){ .run = history_area_run, .context = &h->area });
    g_free (h->image);
    h->image = g_steal_pointer (&location);
    err = history_reload (h);
  }
  history_check (
    h, "its older points, in the directory " POINTS_FOLDER " beside it, cannot be listed", err);
  return h;
}

void
history_free (struct history *h)
{
  g_clear_pointer (&h->newest, qcow2_free);
  h->area.meta->machine = NULL;
  g_free (h->label.digests);
  g_array_unref (h->entries);
  g_hash_table_unref (h->damaged);
  folder_free (h->folder);
  g_free (h->image);
  g_free (h);
}

bool
history_has_folder (const struct history *h)
{
  return h->has_folder;
}

struct folder *
history_folder (const struct history *h)
{
  return h->folder;
}

const GArray *
history_entries (const struct history *h)
{
  return h->entries;
}

static const char *
backing_of (const struct history *h, guint i)
{
  return i + 1 < h->entries->len ? ENTRY (h, i + 1)->file : h->image;
}

static bool
has_backing (const struct history *h, guint index)
{
  return !h->has_folder ||
         qcow2_has_backing (h->folder, ENTRY (h, index)->file, backing_of (h, index));
}

/* An update or a prune that was killed can leave a point that names the one after the next.  It
 * needs nothing of the next one then.
 */
static bool
rightly_skips_next (const struct history *h, guint index, const struct qcow2 *q)
{
  g_autoptr (Qcow2) next = NULL;

  if (index + 1 == h->entries->len ||
      !qcow2_has_backing (h->folder, ENTRY (h, index)->file, backing_of (h, index + 1)) ||
      qcow2_open (&next, h->folder, ENTRY (h, index + 1)->file) != 0)
    return false;
  for (uint64_t i = 0; i < extents_count (qcow2_extents (q)); i++)
    if (qcow2_find (q, i) == QCOW2_IN_BACKING && qcow2_find (next, i) != QCOW2_IN_BACKING)
      return false;
  return true;
}

bool
history_is_linked (const struct history *h, guint index)
{
  g_autoptr (Qcow2) q = NULL;

  return qcow2_open (&q, h->folder, ENTRY (h, index)->file) == 0 && !qcow2_is_changed (q) &&
         (has_backing (h, index) || rightly_skips_next (h, index, q));
}

/* Let each point name the next, as it may not after a crash, a rename or rot.  One whose backing
 * file is gone stays as it is: qemu would read wrong data from another.  'verify' tells of that,
 * and of one that cannot be read.
 */
int
history_link (const struct history *h)
{
  int err = 0;

  for (guint i = 0; i < h->entries->len && (err == 0 || is_damage (err)); i++) {
    g_autofree char *backing = NULL;

    if (has_backing (h, i) ||
        (err = qcow2_get_backing (h->folder, ENTRY (h, i)->file, &backing)) != 0)
      continue;
    if (strchr (backing, '/') != NULL || !g_str_has_suffix (backing, SUFFIX) ||
        strcmp (backing, backing_of (h, i)) == 0 || strcmp (backing, backing_of (h, i + 1)) == 0)
      err = qcow2_set_backing (h->folder, ENTRY (h, i)->file, backing_of (h, i));
  }
  return is_damage (err) ? 0 : err;
}

bool
history_guess_header (const struct history *h, struct backup_header *header)
{
  const struct history_entry *newest = ENTRY (h, h->entries->len - 1);
  struct label l;

  if (!history_check (h, "its newest point cannot be read either",
                      label_read (&l, h->folder, newest->file, QCOW2_LABEL_AT)))
    return false;
  g_free (l.digests);
  *header =
    (struct backup_header){ BACKUP_NEW, l.header.extents, .number = newest->number + 1,
                            .flags = BACKUP_HAS_UNDO, .keep.counts = { RETENTION_MAX_POINTS } };
  return true;
}

/*----------------------------------------------------------------------
 * An update
 */

/* If the folder cannot be asked, the writes find out why. */
void
history_expect_growth (struct history *h, uint64_t bytes, bool keeps_reserve)
{
  const uint64_t size = h->area.meta->header.extents.volume * DM_IO_SECTOR_SIZE;
  struct folder_space space;
  uint64_t image, point = 0;

  h->is_too_large =
    (keeps_reserve ? folder_space : folder_space_with_reserve) (h->folder, &space) == 0 &&
    folder_room (h->folder, FOLDER_BASE, 0, 0, &image) == 0 &&
    (h->entries->len == 0 || folder_room (h->folder, ENTRY (h, 0)->file, 0, 0, &point) == 0) &&
    MIN (bytes, size - MIN (image, size)) > space.free + point;
}

static bool
conclude_saving (struct history *h, int err)
{
  struct backup_header *header = &h->area.meta->header;
  const bool is_only = h->entries->len == 1 && !backup_keeps_points (header);

  if (bdev_lacks_room (err) && h->is_too_large)
    task_fail (
      h->task,
      "%s: the new image does not fit, or would take the reserve for legs, so the last one "
      "stays; free some space there, or name another place",
      folder_location (h->folder));
  else if (bdev_lacks_room (err) && is_only && history_has_reader (h))
    task_fail (h->task,
               "%s: the last image is being read, and cannot be kept: %s; end its reader, or free "
               "some space there",
               folder_location (h->folder), g_strerror (err));
  else if (h->has_folder ? bdev_lacks_room (err) && is_only && h->may_lose : err == EFBIG) {
    g_clear_pointer (&h->newest, qcow2_free);
    err = folder_remove (h->folder, ENTRY (h, 0)->file) ?: history_reload (h);
  }
  else if (bdev_lacks_room (err) && is_only)
    task_fail (h->task,
               "%s: what the update overwrites cannot be kept: %s; free some space there, or say "
               "--overwrite to do without the last image until the update has ended",
               folder_location (h->folder), g_strerror (err));
  header->flags &= ~(uint64_t)BACKUP_HAS_UNDO;
  header->flags |= h->newest != NULL ? BACKUP_HAS_UNDO : 0;
  return history_check (h, "the last image cannot be kept, so the update does not go on", err);
}

static int
add_point (struct history *h, const struct label *last)
{
  struct backup_header *header = &h->area.meta->header;

  if (image_has_overlay (h))
    return 0;
  if (h->entries->len > 0)
    header->number = MAX (header->number, ENTRY (h, h->entries->len - 1)->number + 1);

  const struct history_entry entry = history_entry_of (header);
  g_array_append_val (h->entries, entry);
  return qcow2_create (h->folder, entry.file, last, h->image);
}

bool
history_begin (struct history *h, const struct label *last, bool may_lose)
{
  int err = last != NULL ? add_point (h, last) : 0;

  h->may_lose = may_lose;
  if (err != 0 || h->entries->len == 0)
    return conclude_saving (h, err);

  const char *file = ENTRY (h, h->entries->len - 1)->file;
  label_read (&h->label, h->folder, file, QCOW2_LABEL_AT);
  err = history_link (h) ?: qcow2_open (&h->newest, h->folder, file);
  if (err == 0 && !h->has_folder)
    err = history_area_fit (&h->area, qcow2_bytes (h->newest));
  if (is_damage (err) && may_lose) {
    h->task->report ("%s: %s is damaged, so it and older points may lose more",
                     folder_location (h->folder), file);
    g_clear_pointer (&h->newest, qcow2_free);
    err = h->has_folder ? 0 : folder_remove (h->folder, file) ?: history_reload (h);
  }
  return conclude_saving (h, err);
}

/* An extent that gets back what the point should have is being repaired, for both. */
bool
history_save (struct history *h, const GPtrArray *batch, bool keeps_reserve)
{
  if (h->newest == NULL)
    return true;

  const struct extents extents = qcow2_extents (h->newest);
  for (guint i = 0; i < batch->len; i++) {
    const struct extent *extent = batch->pdata[i];
    const uint64_t index = extent->index;
    const bool is_known = h->label.digests != NULL && index < extents_count (extents);

    if (is_known && label_is_zero (&h->label, index))
      qcow2_add (h->newest, index, QCOW2_ZERO);
    else if (!is_known || h->label.digests[index] != extent->digest)
      qcow2_add (h->newest, index,
                 backup_is_unreadable (h->area.meta, h->area.image, index) ?
                   QCOW2_ZERO :
                   extents_offset (extents, index));
  }
  folder_keep_reserve (h->folder, keeps_reserve); /* a prune may use it, since that makes room */
  const int err = qcow2_commit (h->newest, FOLDER_BASE);
  folder_keep_reserve (h->folder, false);
  return conclude_saving (h, err);
}

/*----------------------------------------------------------------------
 * Tables and readers
 */

void
history_mend_tables (const struct history *h)
{
  for (guint i = 0; i < h->entries->len && task_may_continue (h->task); i++) {
    g_autoptr (Qcow2) q = NULL;

    if (qcow2_open (&q, h->folder, ENTRY (h, i)->file) == 0 && qcow2_is_changed (q))
      history_check (h, "a point cannot be mended", qcow2_commit (q, FOLDER_BASE));
  }
}

bool
history_has_reader (const struct history *h)
{
  for (guint i = 0; i < h->entries->len; i++)
    if (folder_is_pinned (h->folder, ENTRY (h, i)->number))
      return true;
  return false;
}

bool
history_is_being_read (const struct history *h)
{
  return history_has_reader (h) || folder_is_pinned (h->folder, h->area.meta->header.number);
}
