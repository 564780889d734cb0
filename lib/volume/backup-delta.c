/* dmio
 * Copyright the dmio authors
 * SPDX-License-Identifier: BSD-3-Clause
 */

/* The invariant: an extent of the volume that is not marked has the digest that is in the table. */

#include <config.h>

#include <xxhash.h>

#include "volume/backup-targets.h"
#include "volume/volume-private.h"

struct delta {
  struct volume *v;

  struct tracker *tracker; /* if not NULL, its marks are valid for the next four values */
  struct extents extents;
  uint64_t table_hash;
  uint64_t repairs;
  unsigned int losses;

  uint64_t *table; /* from delta_begin until it is drained */
  struct snapshot *snapshot;
};

struct delta *
delta_new (struct volume *v)
{
  struct delta *d = g_new0 (struct delta, 1);

  d->v = v;
  return d;
}

void
delta_free (struct delta *d)
{
  tracker_free (d->tracker);
  g_free (d);
}

/* After one of these events a read may return different data, although no client has written. */
static uint64_t
count_repairs (const struct delta *d)
{
  static const enum notice_kind kinds[] = { NOTICE_LEG_CHANGED,      NOTICE_LEG_WRONG,
                                            NOTICE_LEG_FAILED,       NOTICE_DATA_CHOSEN,
                                            NOTICE_SCRUB_DIFFERENCE, NOTICE_SCRUB_ENDED };
  uint64_t n = 0;

  for (size_t i = 0; i < G_N_ELEMENTS (kinds); i++)
    n += events_count (d->v->events, kinds[i]);
  return n;
}

static uint64_t
hash_table (const struct delta *d)
{
  return XXH3_64bits (d->table, extents_count (d->extents) * sizeof *d->table);
}

bool
delta_begin (struct delta *d, struct extents extents, uint64_t *digests)
{
  const uint64_t repairs = count_repairs (d);
  const unsigned int losses = digest_losses (d->v->mirror);

  d->table = digests;
  if (d->tracker != NULL && d->extents.volume == extents.volume &&
      d->extents.each == extents.each && d->table_hash == hash_table (d) && d->repairs == repairs &&
      d->losses == losses)
    return true;
  tracker_free (d->tracker);
  d->tracker = tracker_new (d->v->trackers, extents);
  d->extents = extents;
  d->repairs = repairs;
  d->losses = losses;
  return false;
}

/* The extent with its digest.  It has its data, too, if that differs from the target's and is to be
 * SENT.
 */
static struct extent *
examine_extent (const struct delta *d, uint64_t index, bool sent, char **error)
{
  const sector_t sector = index * d->extents.each, count = extents_sectors (d->extents, index);
  const uint64_t digest = digest_by_sums (d->v->mirror, sector, count);

  if (digest != DIGEST_UNKNOWN && (!sent || digest == d->table[index]))
    return extent_new (index, digest, 0);
  return extents_are_hole (d->v->mirror, sector, count) ?
           extent_of_zeroes (d->extents, index) :
           extent_read (d->v->mirror, d->extents, index, error);
}

static bool
differs (const struct delta *d, const struct extent *extent)
{
  return d->table[extent->index] != extent->digest || extent_is_damaged (extent);
}

/* Returns EXTENT if the target lacks it, and enters it in the table; else NULL. */
static const struct extent *
send_if_changed (struct delta *d, const struct extent *extent)
{
  if (!differs (d, extent))
    return NULL;
  d->table[extent->index] = extent_is_damaged (extent) ? DIGEST_UNKNOWN : extent->digest;
  return extent;
}

/* A damaged extent is sent only with the snapshot, so the target learns the damage of that time. */
bool
delta_sweep (struct delta *d, bool sent, delta_sink *sink, void *context, char **error)
{
  bool ok = true;

  for (uint64_t i = 0, n = extents_count (d->extents); ok && i < n; i++)
    if (tracker_unmark (d->tracker, i)) {
      struct extent *extent = examine_extent (d, i, sent, error);

      ok = extent != NULL &&
           sink (context, sent && !extent_is_damaged (extent) ? send_if_changed (d, extent) : NULL,
                 error);
      if (ok && differs (d, extent))
        tracker_mark (d->tracker, i);
      g_free (extent);
    }
  return ok;
}

uint64_t
delta_marked_bytes (const struct delta *d)
{
  return tracker_count_marks (d->tracker) * d->extents.each * DM_IO_SECTOR_SIZE;
}

uint64_t
delta_growth (const struct delta *d)
{
  uint64_t bytes = 0;

  for (uint64_t i = 0, n = extents_count (d->extents); i < n; i++)
    if (tracker_is_marked (d->tracker, i) &&
        (d->table[i] == DIGEST_UNKNOWN ||
         d->table[i] == digest_of (NULL, extents_sectors (d->extents, i))))
      bytes += extents_sectors (d->extents, i) * DM_IO_SECTOR_SIZE;
  return bytes;
}

bool
delta_freeze (struct delta *d, char **error)
{
  d->snapshot = tracker_begin_snapshot (d->tracker, d->v->mirror);
  return dm_mirror_sectors (d->v->mirror) == d->extents.volume ||
         refuse (error, "the volume has grown meanwhile; try again");
}

bool
delta_drain (struct delta *d, delta_sink *sink, void *context, char **error)
{
  struct extent *extent;
  bool ok = true;

  while (ok && (extent = snapshot_take (d->snapshot, error)) != NULL) {
    ok = sink (context, send_if_changed (d, extent), error);
    g_free (extent);
  }
  tracker_end_snapshot (d->tracker);
  if (*error != NULL)
    return false;
  if (d->losses != digest_losses (d->v->mirror))
    return refuse (error, "the volume may have lost writes meanwhile; try again");
  d->table_hash = hash_table (d);
  g_clear_pointer (&d->table, g_free);
  return true;
}

void
delta_end (struct delta *d)
{
  if (d->table != NULL) /* some extents were unmarked, but not sent */
    g_clear_pointer (&d->tracker, tracker_free);
  g_clear_pointer (&d->table, g_free);
}
