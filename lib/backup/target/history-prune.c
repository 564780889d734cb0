/* dmio
 * Copyright the dmio authors
 * SPDX-License-Identifier: BSD-3-Clause
 */

/* Removes older points (B11).  The point before one that goes first gets copies of the extents that
 * it has had from there.  If those do not fit, all unwanted points are given up at once.  That
 * frees the extents that only they have needed, and the others are then moved a few at a time.
 * No point is given up unless that leaves room to move one extent.
 */

#include <config.h>

#include <inttypes.h>

#include "backup/target/history-private.h"
#include "base/clock.h"

/* A prune commits after so many bytes, so that no sync takes long. */
#define MERGE_BYTES (UINT64_C (64) << 20)

struct candidate {
  struct history_entry entry;
  struct retention_point point;
  bool is_damaged;
};

#define CANDIDATE(c, i) (&g_array_index ((c)->candidates, struct candidate, i))

struct choice {
  const struct history *h;
  GArray *candidates; /* those that stay so far */
  GArray *unwanted;
  bool has_rule;
};

struct pruning {
  struct history *h;
  const GArray *unwanted;
  struct history_listener listener;
};

/*----------------------------------------------------------------------
 * Which points go
 */

/* As far as its label shows.  Without a rule there is only the image, which keeps the last good
 * data of the blocks that are damaged in the volume (B9).
 */
static bool
is_whole (const struct choice *c, const struct backup_header *header)
{
  return header != NULL && !(header->flags & BACKUP_HAS_ROTTED) &&
         (header->damage.n == 0 || !c->has_rule);
}

/* HEADER is NULL if it is damaged. */
static void
add_candidate (const struct choice *c, struct history_entry entry,
               const struct backup_header *header)
{
  struct retention_point point = retention_local ((int64_t)(entry.instant / NSEC_PER_SEC));

  if (header != NULL && header->has_utc_offset)
    point.utc_offset = header->utc_offset;
  else
    point.is_guessed = true;

  const struct candidate candidate = {
    entry, point, !is_whole (c, header) || g_hash_table_contains (c->h->damaged, entry.file)
  };
  g_array_append_val (c->candidates, candidate);
}

static void
add_older (const struct choice *c, const struct history_entry *entry)
{
  struct backup_header header;
  const int err = label_read_header (&header, c->h->folder, entry->file, QCOW2_LABEL_AT);

  if (qcow2_is_given_up (c->h->folder, entry->file))
    g_array_append_val (c->unwanted, *entry);
  else if (is_damage (err) || history_check (c->h, "an older point cannot be read", err))
    add_candidate (c, *entry, err == 0 ? &header : NULL);
}

static bool *
choose (const struct choice *c, const struct backup_keep *keep, bool with_damaged)
{
  g_autoptr (GArray) points = g_array_new (FALSE, FALSE, sizeof (struct retention_point));

  for (guint i = 0; i < c->candidates->len; i++)
    if (with_damaged || !CANDIDATE (c, i)->is_damaged)
      g_array_append_val (points, CANDIDATE (c, i)->point);
  return retention_choose (points, keep);
}

/* A damaged point stays as long as if it were whole, but takes the place of none that is. */
static void
apply_rule (const struct choice *c, const struct backup_keep *keep)
{
  g_autofree bool *among_all = choose (c, keep, true), *among_whole = choose (c, keep, false);

  for (guint k = 0, whole = 0, i = 0; i < c->candidates->len; k++) {
    const struct candidate *each = CANDIDATE (c, i);

    if ((!each->is_damaged && among_whole[whole++]) || among_all[k] ||
        folder_is_pinned (c->h->folder, each->entry.number)) {
      i++;
      continue;
    }
    g_array_append_val (c->unwanted, each->entry);
    g_array_remove_index (c->candidates, i);
  }
}

/* Otherwise an older point may be the last that is whole. */
static bool
image_is_point (const struct history *h)
{
  return h->area.meta->header.state == BACKUP_CONSISTENT && !h->area.meta->has_differed;
}

/* An update that has failed early leaves an overlay for the point that the image still is. */
static bool
repeats_image (const struct history *h, guint i)
{
  return image_is_point (h) && is_image (h, i);
}

GArray *
history_unwanted (const struct history *h, const struct backup_keep *keep,
                  const struct retention_point *next)
{
  const struct backup_header *image = &h->area.meta->header;
  g_autoptr (GArray) candidates = g_array_new (FALSE, FALSE, sizeof (struct candidate));
  const struct choice c = { h, candidates,
                            g_array_new (FALSE, FALSE, sizeof (struct history_entry)),
                            retention_total (keep) > 0 };

  if (!h->has_folder)
    return c.unwanted;
  for (guint i = 0; i < h->entries->len && task_may_continue (h->task); i++)
    if (!repeats_image (h, i))
      add_older (&c, ENTRY (h, i));
  if (image_is_point (h))
    add_candidate (&c, history_entry_of (image), image);
  apply_rule (&c, keep);
  if (next != NULL) {
    if (!image_is_point (h) && h->area.meta->has_point && !image_has_overlay (h))
      add_candidate (&c, history_entry_of (image), image);
    g_array_append_vals (candidates, &(struct candidate){ .point = *next }, 1);
    apply_rule (&c, keep);
  }
  return c.unwanted;
}

/* A reader may have come since the choice. */
static bool
may_go (const struct pruning *p, guint i)
{
  const struct history_entry *entry = ENTRY (p->h, i);

  for (guint k = 0; k < p->unwanted->len; k++)
    if (strcmp (g_array_index (p->unwanted, struct history_entry, k).file, entry->file) == 0)
      return !folder_is_pinned (p->h->folder, entry->number);
  return false;
}

/*----------------------------------------------------------------------
 * How they go
 */

static void
announce (const struct pruning *p, guint i)
{
  if (!repeats_image (p->h, i) && !qcow2_is_given_up (p->h->folder, ENTRY (p->h, i)->file))
    p->listener.removing (p->listener.context, &p->h->area.meta->header, ENTRY (p->h, i));
}

static uint64_t
bytes_to_move (const struct history *h)
{
  struct folder_space space;

  return folder_space_with_reserve (h->folder, &space) == 0 ? MIN (space.free / 2, MERGE_BYTES) : 0;
}

/* TO gets the extents that it lacks of FROM, which is the FILE. */
static int
merge (const struct history *h, struct qcow2 *to, const struct qcow2 *from, const char *file)
{
  const bool moves = qcow2_is_given_up (h->folder, file);
  const uint64_t n = extents_count (qcow2_extents (to));
  int err = 0;

  for (uint64_t first = 0, end = 0; first < n && err == 0; first = end) {
    const uint64_t limit = qcow2_bytes (to) + (moves ? bytes_to_move (h) : MERGE_BYTES);

    for (; end < n && qcow2_bytes (to) <= limit; end++)
      if (qcow2_find (from, end) != QCOW2_IN_BACKING)
        qcow2_add (to, end, qcow2_find (from, end));
    err = task_may_continue (h->task) ? qcow2_commit (to, file) : EINTR;
    for (uint64_t index = first; moves && index < end && err == 0; index++)
      err = task_may_continue (h->task) ? qcow2_discard (from, index) : EINTR;
    if (moves)
      err = err ?: folder_sync (h->folder, file);
  }
  return err;
}

/* The point before I gets what it has had from I. */
static int
hand_down (const struct history *h, guint i)
{
  const char *file = ENTRY (h, i)->file, *heir = ENTRY (h, i - 1)->file;
  g_autoptr (Qcow2) from = NULL, to = NULL;
  g_autofree char *old = NULL, *backing = NULL;
  int err = qcow2_open (&from, h->folder, file) ?: qcow2_open (&to, h->folder, heir);

  err = err ?: merge (h, to, from, file);
  err = err ?: qcow2_get_backing (h->folder, heir, &old);
  err = err ?: qcow2_get_backing (h->folder, file, &backing);
  return err == 0 && strcmp (old, file) == 0 ? qcow2_set_backing (h->folder, heir, backing) : err;
}

static uint64_t
room_at (const struct history *h, guint i, uint64_t offset)
{
  const uint64_t length = extents_offset (h->area.meta->header.extents, 1);
  uint64_t bytes;

  return offset != QCOW2_IN_BACKING && offset != QCOW2_ZERO &&
             folder_room (h->folder, ENTRY (h, i)->file, length, offset, &bytes) == 0 ?
           bytes :
           0;
}

/* COVERED has a bool for each extent: the last point that stays finds it in an overlay before I.
 * With LACKING nothing is changed, and the bytes that would be freed are taken off that.
 */
static int
thin_out (const struct pruning *p, guint i, GArray *covered, int64_t *lacking)
{
  const struct history *h = p->h;
  const bool goes = may_go (p, i);
  g_autoptr (Qcow2) q = NULL;
  int err = qcow2_open (&q, h->folder, ENTRY (h, i)->file);

  if (!goes || err != 0)
    g_array_set_size (covered, 0);
  if (err != 0)
    return is_damage (err) ? 0 : err;
  if (goes && lacking == NULL) {
    announce (p, i);
    err = qcow2_give_up (q);
  }
  g_array_set_size (covered, extents_count (qcow2_extents (q)));
  for (guint index = 0; index < covered->len && err == 0; index++)
    if (!g_array_index (covered, bool, index))
      g_array_index (covered, bool, index) = qcow2_find (q, index) != QCOW2_IN_BACKING;
    else if (!task_may_continue (h->task))
      err = EINTR;
    else if (lacking == NULL)
      err = qcow2_discard (q, index);
    else if (*lacking > 0)
      *lacking -= (int64_t)room_at (h, i, qcow2_find (q, index));
  return err != 0 || lacking != NULL ? err : folder_sync (h->folder, ENTRY (h, i)->file);
}

static int
thin_out_all (const struct pruning *p, int64_t *lacking)
{
  g_autoptr (GArray) covered = g_array_new (FALSE, TRUE, sizeof (bool));
  int err = 0;

  for (guint i = 0; i < p->h->entries->len && err == 0; i++)
    err = thin_out (p, i, covered, lacking);
  return err;
}

/* The copy that has failed has left what was free at the end of the point HEIR. */
static int
give_up_unwanted (const struct pruning *p, guint heir)
{
  const struct history *h = p->h;
  g_autoptr (Qcow2) q = NULL;
  const int err = qcow2_open (&q, h->folder, ENTRY (h, heir)->file);

  if (err != 0)
    return err;

  int64_t lacking = (int64_t)extents_offset (qcow2_extents (q), 1) -
                    (int64_t)(bytes_to_move (h) + room_at (h, heir, qcow2_bytes (q)));
  return thin_out_all (p, &lacking) ?: lacking > 0 ? ENOSPC : thin_out_all (p, NULL);
}

static int
remove_point (const struct pruning *p, guint i)
{
  int err = i > 0 ? hand_down (p->h, i) : 0;

  if (bdev_lacks_room (err))
    err = give_up_unwanted (p, i - 1) ?: hand_down (p->h, i);
  if (err != 0 || (i > 0 && !may_go (p, i)))
    return err;
  announce (p, i);
  err = folder_remove (p->h->folder, ENTRY (p->h, i)->file);
  if (err == 0)
    g_array_remove_index (p->h->entries, i);
  return err;
}

static int
remove_unwanted (const struct pruning *p)
{
  const struct history *h = p->h;
  int err = 0;

  /* The oldest go before anything is written, as that needs no room. */
  while (err == 0 && h->entries->len > 0 && task_may_continue (h->task) && may_go (p, 0))
    err = remove_point (p, 0);
  err = err ?: history_link (h);
  for (guint i = 1; i < h->entries->len && err == 0 && task_may_continue (h->task);)
    if (!may_go (p, i))
      i++;
    else if (is_damage (err = remove_point (p, i))) {
      h->task->report ("%s: point %" PRIu64 " stays for now, as it or the one before it is damaged",
                       folder_location (h->folder), ENTRY (h, i)->number);
      err = 0;
      i++;
    }
  return err;
}

unsigned int
history_prune (struct history *h, const struct backup_keep *keep, struct history_listener listener)
{
  const guint before = h->entries->len;

  if (!h->has_folder || before == 0)
    return 0;

  g_autoptr (GArray) unwanted = history_unwanted (h, keep, NULL);
  if (retention_total (keep) == 0 && repeats_image (h, before - 1))
    g_array_append_val (unwanted, *ENTRY (h, before - 1));

  const int err = remove_unwanted (&(struct pruning){ h, unwanted, listener });
  if (bdev_lacks_room (err))
    task_fail (h->task,
               "%s: its older points cannot be pruned: %s; free a few MiB there, or give up the "
               "oldest points with 'dmioctl backup prune --keep NUMBER'",
               folder_location (h->folder), g_strerror (err));
  history_check (h, "its older points cannot be pruned", err);
  return before - h->entries->len;
}

bool
history_remove_all (struct history *h, struct history_listener listener)
{
  const struct pruning p = { h, .listener = listener };
  int err = 0;

  while (err == 0 && h->entries->len > 0)
    err = remove_point (&p, 0);
  err = err ?: folder_remove (h->folder, QCOW2_TEMPORARY);
  return history_check (h, "its older points cannot be removed", err == ENOENT ? 0 : err);
}
