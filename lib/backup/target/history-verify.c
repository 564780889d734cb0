/* dmio
 * Copyright the dmio authors
 * SPDX-License-Identifier: BSD-3-Clause
 */

/* Finds the damaged points of a backup, so that no whole one is pruned in their favour (B11). */

#include <config.h>

#include <inttypes.h>

#include "backup/target/history-private.h"
#include "backup/target/target-private.h"
#include "base/memory.h"

/* Where the point at hand has an extent. */
struct extent_origin {
  const char *file;
  uint64_t offset;
  uint64_t digest; /* that it is known to have there, or DIGEST_UNKNOWN */
};

/* The functions that return int return 0 or an errno.  DATA is a buffer for the extent. */
static int
verify_extent (const struct history *h, const struct label *l, uint64_t index,
               struct extent_origin *o, void *data)
{
  if (o->digest == l->digests[index] || label_is_zero (l, index))
    return 0;
  if (o->offset == QCOW2_ZERO)
    return EBADMSG;

  const int err =
    folder_read (h->folder, o->file, data, extents_bytes (l->header.extents, index), o->offset);
  if (err != 0 || !label_matches (l, index, data))
    return err ?: EBADMSG;
  o->digest = l->digests[index];
  return 0;
}

/* ORIGINS are those of the next point, and become those of the one in FILE. */
static int
verify_point (const struct history *h, const char *file, struct extent_origin *origins)
{
  const uint64_t n = extents_count (h->area.meta->header.extents);
  g_autofree char *data = memory_new (EXTENT_MAX_BYTES);
  g_autoptr (Qcow2) q = NULL;
  struct label l = { .digests = NULL };
  int err = qcow2_open (&q, h->folder, file);

  for (uint64_t i = 0; err == 0 && i < n; i++)
    if (qcow2_find (q, i) != QCOW2_IN_BACKING)
      origins[i] = (struct extent_origin){ file, qcow2_find (q, i), DIGEST_UNKNOWN };
  err = err ?: label_read (&l, h->folder, file, QCOW2_LABEL_AT);
  for (uint64_t i = 0; err == 0 && i < MIN (n, extents_count (l.header.extents)); i++)
    err = task_may_continue (h->task) ? verify_extent (h, &l, i, &origins[i], data) : EINTR;
  g_free (l.digests);
  return err;
}

/* Of the image, only extents without a digest are read.  FOUND hears of each point that fails. */
static void
verify_points (struct history *h, void (*found) (struct history *h, const char *file, int err))
{
  const struct backup_metadata *m = h->area.meta;
  const struct extents extents = m->header.extents;
  g_autofree struct extent_origin *origins = g_new0 (struct extent_origin, extents_count (extents));

  for (uint64_t i = 0; i < extents_count (extents); i++)
    origins[i] = (struct extent_origin){ FOLDER_BASE, extents_offset (extents, i), m->digests[i] };
  for (guint i = h->entries->len; i-- > 0 && task_may_continue (h->task);) {
    const char *file = ENTRY (h, i)->file;
    const int err = verify_point (h, file, origins);

    if (err != 0 && !qcow2_is_given_up (h->folder, file))
      found (h, file, err);
  }
}

static void
distrust (struct history *h, const char *file, int why)
{
  h->has_damage |= is_damage (why);
  g_hash_table_add (h->damaged, g_strdup (file));
}

/* A header that cannot be read shows the damage by itself. */
static void
flag_as_rotted (struct history *h, const char *file, int why)
{
  struct backup_header header;
  char block[BACKUP_BLOCK];

  if (!is_damage (why) || label_read_header (&header, h->folder, file, QCOW2_LABEL_AT) != 0 ||
      header.flags & BACKUP_HAS_ROTTED)
    return;
  header.flags |= BACKUP_HAS_ROTTED;
  backup_header_encode (&header, block);

  const int err = folder_write (h->folder, file, block, sizeof block, QCOW2_LABEL_AT) ?:
                    folder_sync (h->folder, file);
  if (err != 0)
    h->task->report ("%s: %s cannot be marked as damaged: %s", folder_location (h->folder), file,
                     folder_strerror (err));
}

/* Only in the extents of its overlay can one of the ENTRIES be better than the point after it. */
static bool
image_may_be_worse (const struct history *h, const GArray *entries)
{
  const uint64_t n = extents_count (h->area.meta->header.extents);
  bool *is_in_overlay = g_new0 (bool, n);

  for (guint k = 0; k < entries->len && task_may_continue (h->task); k++) {
    g_autoptr (Qcow2) q = NULL;

    if (qcow2_open (&q, h->folder, g_array_index (entries, struct history_entry, k).file) == 0)
      for (uint64_t i = 0; i < n; i++)
        is_in_overlay[i] |= qcow2_find (q, i) != QCOW2_IN_BACKING;
  }

  const bool differs = backup_chosen_differ (h->area.meta, h->area.image, is_in_overlay);
  g_free (is_in_overlay);
  return differs;
}

/* After an error that may be any point.  The prune meets the error again, and tells of it. */
static GArray *
list_unwanted (const struct history *h, const struct backup_keep *keep,
               const struct retention_point *next)
{
  g_autoptr (GArray) unwanted = history_unwanted (h, keep, next);
  g_autofree char *failure = g_steal_pointer (&h->task->error);

  return g_array_ref (failure == NULL ? unwanted : h->entries);
}

static bool
would_remove_now (const struct history *h, const struct backup_keep *keep)
{
  g_autoptr (GArray) unwanted = list_unwanted (h, keep, NULL);

  return unwanted->len > 0;
}

static bool
would_remove_better (const struct history *h, const struct backup_keep *keep,
                     const struct retention_point *next)
{
  if (!task_is_ok (h->task) || h->entries->len == 0)
    return false;

  g_autoptr (GArray) unwanted = list_unwanted (h, keep, next);
  return unwanted->len > 0 && image_may_be_worse (h, unwanted);
}

bool
history_judge (struct history *h, const struct backup_keep *keep,
               const struct retention_point *next, enum history_doubt doubt, uint64_t *changed)
{
  struct backup_metadata *m = h->area.meta;

  *changed = 0;
  if (doubt != DOUBT_NONE || would_remove_better (h, keep, next))
    backup_verify (m, h->area.image, changed);
  if (!task_is_ok (h->task) || !h->has_folder)
    return task_is_ok (h->task);
  if (*changed > 0 && m->has_point && !image_has_overlay (h))
    distrust (h, history_entry_of (&m->header).file, EBADMSG);
  if (doubt == DOUBT_ALL || *changed > 0 ||
      (m->header.state != BACKUP_CONSISTENT && would_remove_now (h, keep)))
    verify_points (h, distrust);
  if (g_hash_table_size (h->damaged) > 0 && h->entries->len > 0 && task_is_ok (h->task))
    h->task->report (
      "%s: has damaged points, which the rule does not count; 'dmioctl backup verify' shows them",
      folder_location (h->folder));
  return task_is_ok (h->task);
}

bool
history_has_found_damage (const struct history *h)
{
  return h->has_damage || h->area.meta->has_differed;
}

void
history_note_damage (struct history *h)
{
  if (g_hash_table_size (h->damaged) > 0)
    verify_points (h, flag_as_rotted);
}

bool
history_verify_some (struct history *h, uint64_t most)
{
  if (!h->has_folder || h->entries->len == 0)
    return true;

  const struct history_entry *entry = ENTRY (h, g_random_int_range (0, h->entries->len));
  g_autofree char *data = memory_new (EXTENT_MAX_BYTES);
  g_autoptr (Qcow2) q = NULL;
  struct label l;
  int err = label_read (&l, h->folder, entry->file, QCOW2_LABEL_AT) ?:
              qcow2_open (&q, h->folder, entry->file);
  const uint64_t n = err == 0 ? extents_count (l.header.extents) : 0, first = g_random_int ();

  for (uint64_t i = 0, done = 0; i < n && done < most && err == 0 && task_may_continue (h->task);
       i++) {
    const uint64_t index = (first + i) % n, at = qcow2_find (q, index),
                   bytes = extents_bytes (l.header.extents, index);

    if (at != QCOW2_IN_BACKING && at != QCOW2_ZERO) {
      err = verify_extent (h, &l, index, &(struct extent_origin){ entry->file, at, DIGEST_UNKNOWN },
                           data);
      done += bytes;
    }
  }
  g_free (l.digests);
  if (err == 0 || qcow2_is_given_up (h->folder, entry->file))
    return true;
  h->task->report ("%s: point %" PRIu64 " cannot be read: %s; see 'dmioctl backup verify'",
                   folder_location (h->folder), entry->number, folder_strerror (err));
  flag_as_rotted (h, entry->file, err);
  return false;
}
