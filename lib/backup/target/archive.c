/* dmio
 * Copyright the dmio authors
 * SPDX-License-Identifier: BSD-3-Clause
 */

#include <config.h>

#include <errno.h>
#include <inttypes.h>
#include <string.h>
#include <unistd.h>

#include "backup/reader-lease.h"
#include "backup/target/archive.h"
#include "backup/target/qcow2.h"
#include "base/clock.h"
#include "base/value.h"
#include "block-device/file/file-lock.h"
#include "cluster/machine.h"
#include "inspect/contents.h"

#define ENTRY(entries, i) (&g_array_index (entries, struct history_entry, i))
#define IN_IMAGE G_MAXUINT
/* An update or a prune may move an extent between the look at the tables and the read. */
#define TRIES 4

struct archive {
  struct task *task;
  struct spec *spec;
  struct io_region image;
  int lock;                   /* see lock_disk; or -1 */
  struct block_device *claim; /* likewise; or NULL */
  struct backup_metadata meta;
  struct history *history;
  struct reader_lease *lease;
  GArray *entries;
};

struct archived {
  struct point point;
  struct archive *archive;
  bool owns_archive;
  bool is_loss_told;
  struct digest_window window; /* of the image */
  struct history_entry entry;
  struct origin {
    uint64_t offset;
    guint entry; /* of the history, or IN_IMAGE */
  } *origins;    /* for each extent */
};

static bool
open_image (struct archive *a)
{
  g_autofree char *why = NULL;

  a->image.bdev = member_open (a->spec, &why);
  if (a->image.bdev == NULL) {
    const int err = errno;
    g_autofree char *advice = machine_advise (a->spec->text, err);

    return task_fail (a->task, "%s: %s", a->spec->text, advice ?: why ?: g_strerror (err));
  }
  a->image = contents_whole (a->image.bdev);
  return (!a->spec->has_sector && !a->spec->has_count) ||
         spec_resolve (a->spec, a->image.bdev, &a->image, &a->task->error);
}

/* A backup in a partition does not begin where the disk does. */
bool
archive_find_in_enlarged (struct backup_metadata *meta)
{
  struct backup_metadata m = *meta;

  if (!history_may_be_enlarged (&m) || !backup_find_in_enlarged (&m, NULL, 0))
    return false;

  const bool is_found = backup_load_table (&m) && !backup_start_differs (&m, &m.region);
  if (is_found) {
    meta->region = m.region;
    meta->header = m.header;
    meta->is_leg = false;
  }
  backup_close (&m);
  return is_found;
}

static bool
find_header (struct archive *a)
{
  if (backup_find (&a->meta, a->task, a->spec, &a->image))
    return true;
  if (!backup_check_unambiguous (&a->meta) || !archive_find_in_enlarged (&a->meta))
    return false;
  a->image = a->meta.region;
  return true;
}

bool
archive_peek (const struct task *task, const char *text, struct backup_header *h, char **ambiguity)
{
  struct task own = { task->report, .is_interrupted = task->is_interrupted };
  g_autoptr (Archive) a = g_memdup2 (&(struct archive){ .task = &own, .lock = -1 }, sizeof *a);

  a->spec = spec_parse_region (text, NULL);

  const bool is_found = a->spec != NULL && open_image (a) && find_header (a);
  *h = a->meta.header;
  if (ambiguity != NULL && a->meta.ambiguous_leg != 0)
    *ambiguity = g_steal_pointer (&own.error);
  g_free (own.error);
  return is_found;
}

struct archive *
archive_open (struct task *task, const char *text)
{
  g_autoptr (Archive) a = g_memdup2 (&(struct archive){ .task = task, .lock = -1 }, sizeof *a);

  a->spec = spec_parse_region (text, &task->error);
  if (a->spec == NULL || !open_image (a))
    return NULL;

  const bool has_header = find_header (a) && backup_load_table (&a->meta);
  if (!has_header)
    a->meta.header = (struct backup_header){ .number = 0 };
  a->history = history_open (&a->meta, a->spec, &a->image, NULL, a->spec->timeout);
  a->entries = g_array_copy ((GArray *)history_entries (a->history));
  a->lease = reader_lease_new (history_folder (a->history));
  for (guint i = a->entries->len; i-- > 0;)
    if (qcow2_is_given_up (history_folder (a->history), ENTRY (a->entries, i)->file))
      g_array_remove_index (a->entries, i);

  const struct history_entry image = history_entry_of (&a->meta.header);
  if (a->meta.has_point &&
      (a->entries->len == 0 || !archive_is_image (a, ENTRY (a->entries, a->entries->len - 1))))
    g_array_append_val (a->entries, image);
  if (!a->meta.has_point && (has_header || a->entries->len > 0))
    task->report ("%s: only older points can be used, as %s", text,
                  a->meta.header.state > BACKUP_NEW || archive_is_interrupted (a) ?
                    backup_flaw (&a->meta.header) :
                    "its label is damaged");
  if (!has_header && a->entries->len == 0)
    task_fail (
      task, "%s: %s", text,
      history_has_lost_label (&a->meta) ?
        "its label is damaged or missing; 'dmioctl create --salvage --from' copies it as it is" :
        history_why_no_backup (&a->meta));
  return task_is_ok (task) ? g_steal_pointer (&a) : NULL;
}

void
archive_close (struct archive *a)
{
  g_clear_pointer (&a->entries, g_array_unref);
  g_clear_pointer (&a->lease, reader_lease_free);
  g_clear_pointer (&a->history, history_free);
  backup_close (&a->meta);
  dm_bdev_close (a->claim);
  if (a->lock != -1)
    close (a->lock);
  dm_bdev_close (a->image.bdev);
  spec_unref (a->spec);
  g_free (a);
}

const GArray *
archive_entries (const struct archive *a)
{
  return a->entries;
}

const struct backup_header *
archive_header (const struct archive *a)
{
  return &a->meta.header;
}

bool
archive_is_image (const struct archive *a, const struct history_entry *entry)
{
  return a->meta.has_point && strcmp (entry->file, history_entry_of (&a->meta.header).file) == 0;
}

bool
archive_is_interrupted (const struct archive *a)
{
  const struct backup_header *h = &a->meta.header;

  return h->state == BACKUP_WRITING || (h->state == BACKUP_NEW && h->flags & BACKUP_HAS_UNDO);
}

/* True if the image still stands for the point that it did at archive_open. */
static bool
is_image_unchanged (const struct archive *a)
{
  struct task own = { a->task->report, .is_interrupted = a->task->is_interrupted };
  const struct backup_header *then = &a->meta.header;
  struct backup_metadata now;
  const bool is_same = backup_find (&now, &own, a->spec, &a->image) &&
                       now.header.instant == then->instant &&
                       (history_has_folder (a->history) ||
                        (now.header.writer == then->writer && now.header.undo_at == then->undo_at));

  backup_close (&now);
  g_free (own.error);
  return is_same;
}

/* A disk can keep no point for its reader, so updates are locked out.  Only one reader can also
 * claim it, which keeps it from being mounted.
 */
static bool
lock_disk (struct archive *a)
{
  if (history_has_folder (a->history) || a->spec->is_uri || a->lock != -1)
    return true;
  a->lock = file_lock_path (a->spec->absolute);
  if (a->lock == -1 && errno != EAGAIN)
    a->task->report ("%s: cannot be locked (%m); do not update it while it is read", a->spec->text);
  else if (a->lock == -1 || !is_image_unchanged (a))
    return task_fail (
      a->task,
      "%s: is being written, and can keep no point for a reader; try again when that has ended",
      a->spec->text);
  else
    a->claim = inspect_open_with (a->spec->device,
                                  (struct dm_bdev_options){ .flags = DM_BDEV_BUFFERED }, NULL);
  return true;
}

bool
archive_pin_all (struct archive *a)
{
  for (guint i = 0; i < a->entries->len; i++)
    reader_lease_add (a->lease, ENTRY (a->entries, i)->number);
  return lock_disk (a);
}

bool
archive_is_being_read (const struct archive *a)
{
  return history_is_being_read (a->history);
}

bool
archive_is_linked (const struct archive *a, const struct history_entry *entry)
{
  const GArray *entries = history_entries (a->history);

  history_reload (a->history);
  for (guint i = 0; i < entries->len; i++)
    if (ENTRY (entries, i)->number == entry->number)
      return history_is_linked (a->history, i);
  return true;
}

uint64_t
archive_room (const struct archive *a, const struct history_entry *entry)
{
  uint64_t bytes;

  return folder_room (history_folder (a->history),
                      archive_is_image (a, entry) ? FOLDER_BASE : entry->file, 0, 0, &bytes) == 0 ?
           bytes :
           0;
}

/*----------------------------------------------------------------------
 * Points
 */

/* Of the overlays from the point's own on, the oldest that has an extent wins.  One that cannot be
 * read is passed over: the digests show where it is missed.
 */
static int
find_origins (const struct archived *p)
{
  struct history *h = p->archive->history;
  const struct extents extents = p->point.label.header.extents;
  const GArray *entries = history_entries (h);

  for (uint64_t i = 0; i < extents_count (extents); i++)
    p->origins[i] = (struct origin){ extents_offset (extents, i), IN_IMAGE };
  folder_pin (history_folder (h), p->entry.number); /* also on a new connection */

  const int err = history_reload (h);
  for (guint k = entries->len; k-- > 0;) {
    g_autoptr (Qcow2) q = NULL;

    if (ENTRY (entries, k)->number >= p->entry.number &&
        qcow2_open (&q, history_folder (h), ENTRY (entries, k)->file) == 0)
      for (uint64_t i = 0; i < extents_count (extents); i++)
        if (qcow2_find (q, i) != QCOW2_IN_BACKING)
          p->origins[i] = (struct origin){ qcow2_find (q, i), k };
  }
  return err;
}

static const char *
file_of (const struct archived *p, uint64_t index)
{
  const guint entry = p->origins[index].entry;

  return entry == IN_IMAGE ? FOLDER_BASE :
                             ENTRY (history_entries (p->archive->history), entry)->file;
}

uint64_t
archive_origin (const struct point *p, uint64_t index)
{
  const struct archived *archived = (const struct archived *)p;

  return ((uint64_t)g_str_hash (file_of (archived, index)) << 32) +
         archived->origins[index].offset + p->label.digests[index];
}

struct io_region
archive_target (const struct point *p)
{
  return ((const struct archived *)p)->archive->image;
}

/* The file that was opened stays as it is when a clone replaces it, or when it is moved away. */
static bool
read_opened_image (const struct archived *p, uint64_t index, void *data)
{
  const struct archive *a = p->archive;
  const struct label *l = &p->point.label;
  const struct extents extents = l->header.extents;

  if (!a->meta.is_sidecar)
    return false;

  g_autofree char *own = g_malloc (extents_bytes (extents, index));
  if (backup_io_run (&a->image, DM_IO_READ, index * extents.each, extents_sectors (extents, index),
                     own) != 0 ||
      !label_matches (l, index, own))
    return false;
  memcpy (data, own, extents_bytes (extents, index));
  return true;
}

/* Otherwise wrong data is no sign of rot. */
static bool
is_still_there (const struct archived *p)
{
  const struct archive *a = p->archive;
  struct folder *f = history_folder (a->history);
  struct backup_header h;
  const int err = history_has_folder (a->history) ?
                    label_read_header (&h, f, p->entry.file, QCOW2_LABEL_AT) :
                    ENOENT;

  if (err == ENOENT)
    return p->point.label.header.instant == a->meta.header.instant && is_image_unchanged (a);
  return err != 0 ||
         (h.instant == p->point.label.header.instant && !qcow2_is_given_up (f, p->entry.file));
}

/* Returns the errno for an extent that does not have its digest. */
static int
explain_mismatch (struct archived *p)
{
  struct archive *a = p->archive;

  if (is_still_there (p)) {
    backup_tell_damage (&a->meta);
    return EBADMSG;
  }
  if (!p->is_loss_told)
    a->task->report (
      "%s: point %" PRIu64
      " was moved, removed or overwritten while it was read; see 'dmioctl backup list'",
      a->spec->text, p->entry.number);
  p->is_loss_told = true;
  return ENOENT;
}

static int
fetch (struct point *point, uint64_t index, void *data)
{
  struct archived *p = (struct archived *)point;
  const uint64_t bytes = extents_bytes (point->label.header.extents, index);
  int err = 0;

  for (unsigned int i = 0; i < TRIES; i++) {
    const uint64_t origin = archive_origin (point, index), offset = p->origins[index].offset;

    memset (data, 0, bytes);
    err = offset == QCOW2_ZERO ? 0 :
                                 folder_read (history_folder (p->archive->history),
                                              file_of (p, index), data, bytes, offset);
    if ((err == 0 && label_matches (&point->label, index, data)) ||
        (p->origins[index].entry == IN_IMAGE && read_opened_image (p, index, data)))
      return 0;
    err = find_origins (p) ?: err;
    if (origin == archive_origin (point, index) && (i > 0 || err != ENOTCONN))
      break;
  }
  /* The image must not hide rot in an overlay, since its next update would lose the point. */
  if (p->archive->meta.is_sidecar && !is_still_there (p) && read_opened_image (p, index, data))
    return 0;
  return err != 0 && err != EIO ? err : explain_mismatch (p);
}

int
archive_verify (struct point *point, uint64_t index, void *data)
{
  struct archived *p = (struct archived *)point;

  return p->origins[index].entry == IN_IMAGE &&
             digest_window_get (&p->window, history_folder (p->archive->history), FOLDER_BASE,
                                point->label.header.extents, index) == point->label.digests[index] ?
           0 :
           fetch (point, index, data);
}

static void
clear (struct point *point)
{
  const struct archived *p = (struct archived *)point;

  if (p->owns_archive)
    archive_close (p->archive);
  g_free (p->origins);
}

struct point *
archive_point (struct archive *a, const struct history_entry *entry)
{
  struct label label = { .header = a->meta.header };
  int err = 0;

  if (!lock_disk (a))
    return NULL;
  reader_lease_add (a->lease, entry->number);
  if (archive_is_image (a, entry))
    label.digests =
      g_memdup2 (a->meta.digests, extents_count (label.header.extents) * sizeof *label.digests);
  else if ((err = label_read (&label, history_folder (a->history), entry->file, QCOW2_LABEL_AT)) !=
           0) {
    if (qcow2_is_given_up (history_folder (a->history), entry->file))
      err = ENOENT;
    if (err == EBADMSG || err == EIO)
      backup_tell_damage (&a->meta);
    task_fail (a->task,
               "%s: the label of point %" PRIu64
               " cannot be read: %s; name another point, or copy %s unverified with qemu-img",
               a->spec->text, entry->number, folder_strerror (err), entry->file);
    return NULL;
  }

  struct archived *p = g_new (struct archived, 1);
  *p = (struct archived){ { label, fetch, clear, .lock = PTHREAD_MUTEX_INITIALIZER },
                          a,
                          .entry = *entry,
                          g_new (struct origin, extents_count (label.header.extents)) };
  find_origins (p);
  return &p->point;
}

const char *
archive_find_at (const char *text)
{
  const char *at = strrchr (text, '@');

  return at != NULL &&
             g_regex_match_simple ("^@(latest|\\d+|\\d{4}-\\d\\d-\\d\\d[-+:.\\dTZ ]*)$", at,
                                   G_REGEX_RAW, 0) &&
             !g_file_test (text, G_FILE_TEST_EXISTS) ?
           at :
           NULL;
}

/* The last second of the day, minute or second that TEXT names; or -1. */
static int64_t
parse_time (const char *text, GTimeZone *zone)
{
  static const char *const rests[] = { "", ":59", " 23:59:59" };
  const size_t n = strnlen (text, strlen ("2000-01-01T00:00"));

  for (size_t i = 0; i < G_N_ELEMENTS (rests); i++) {
    g_autofree char *whole = g_strdup_printf ("%.*s%s%s", (int)n, text, rests[i], text + n);
    g_autoptr (GDateTime) time = g_date_time_new_from_iso8601 (whole, zone);

    if (time != NULL)
      return g_date_time_to_unix (time);
  }
  return -1;
}

static int32_t
offset_at (GTimeZone *zone, int64_t time)
{
  return g_time_zone_get_offset (zone,
                                 g_time_zone_find_interval (zone, G_TIME_TYPE_UNIVERSAL, time));
}

/* True if TEXT, which means TIME, also means another, since the clocks of ZONE were set back. */
static bool
is_ambiguous (const char *text, GTimeZone *zone, int64_t time)
{
  const int64_t day = G_TIME_SPAN_DAY / G_TIME_SPAN_SECOND;

  for (int64_t near = time - day; near <= time + day; near += 2 * day) {
    g_autoptr (GTimeZone) fixed = g_time_zone_new_offset (offset_at (zone, near));
    const int64_t other = parse_time (text, fixed);

    if (other != time && offset_at (zone, other) == offset_at (zone, near))
      return true;
  }
  return false;
}

/* The last point until TIME.  A clock was wrong if a point before it has a later time, and then
 * nothing shows which was meant.
 */
static const struct history_entry *
find_by_time (const struct archive *a, int64_t time)
{
  const struct history_entry *found = NULL;

  for (guint i = a->entries->len; i-- > 0;) {
    const struct history_entry *entry = ENTRY (a->entries, i);

    if (found == NULL && (int64_t)(entry->instant / NSEC_PER_SEC) <= time)
      found = entry;
    if (found != NULL && entry->instant > found->instant) {
      task_fail (a->task,
                 "%s: the times of points %" PRIu64 " and %" PRIu64
                 " are out of order, so a clock was wrong; name a point by its number in 'dmioctl "
                 "backup list'",
                 a->spec->text, entry->number, found->number);
      return NULL;
    }
  }
  return found;
}

static const struct history_entry *
find_by_text (const struct archive *a, const char *text)
{
  g_autoptr (GTimeZone) zone = g_time_zone_new_local ();
  const int64_t time = parse_time (text, zone);

  if (time == -1 || strlen (text) <= strlen ("2000-01-01") || !is_ambiguous (text, zone, time))
    return find_by_time (a, time);
  task_fail (a->task,
             "%s: the time %s has come twice, as summer time ended; name a point by its number in "
             "'dmioctl backup list'",
             a->spec->text, text);
  return NULL;
}

static const struct history_entry *
find_entry (const struct archive *a, const char *text)
{
  const bool is_latest = value_is (text, "latest");
  uint64_t number = 0;

  if (!is_latest && !g_ascii_string_to_unsigned (text, 10, 0, UINT64_MAX, &number, NULL))
    return find_by_text (a, text);
  for (guint i = a->entries->len; i-- > 0;)
    if (is_latest || ENTRY (a->entries, i)->number == number)
      return ENTRY (a->entries, i);
  return NULL;
}

struct point *
archive_open_quietly (struct task *task, const char *text)
{
  const char *at = archive_find_at (text), *wanted = at != NULL ? at + 1 : "latest";
  g_autofree char *target = at != NULL ? g_strndup (text, at - text) : g_strdup (text);
  g_autoptr (Archive) a = archive_open (task, target);
  const struct history_entry *entry = a != NULL ? find_entry (a, wanted) : NULL;
  struct point *p = entry != NULL ? archive_point (a, entry) : NULL;

  if (p != NULL)
    ((struct archived *)p)->owns_archive = g_steal_pointer (&a) != NULL;
  else
    task_fail (task, "%s: has no point '%s'; 'dmioctl backup list' shows the points", target,
               wanted);
  return p;
}

uint64_t
archive_number (const struct point *p)
{
  return ((const struct archived *)p)->entry.number;
}

struct point *
archive_open_point (struct task *task, const char *text)
{
  struct point *p = archive_open_quietly (task, text);

  if (p == NULL)
    return NULL;

  g_autofree char *time = history_format_time (p->label.header.instant);
  task->report ("%s: using point %" PRIu64 " of %s", text, archive_number (p), time);
  return p;
}
