/* dmio
 * Copyright the dmio authors
 * SPDX-License-Identifier: BSD-3-Clause
 */

/* Reconciling for readers: chunks that may differ between legs in sync, after a crash or a write
 * that all of them refused (W4), are made equal before they are read (R2).
 *
 * Locks: m->reconciling has the chunks that a reader is making equal; it is taken before all other
 * locks of the mirror.
 */

#include <config.h>

#include <errno.h>

#include <glib.h>

#include "dm-mirror/leg-io.h"
#include "dm-mirror/repair.h"
#include "dm-mirror/mirror.h"
#include "dm-mirror/reconcile.h"

static int
flush_reconciled (struct dm_mirror *m, unsigned long legs)
{
  return leg_io_flush (m, legs) == 0 || mirror_cannot_flush (m) ? 0 : -EIO;
}

/* If this fails and a leg has left in_sync meanwhile, it is tried again with the others.
 * mirror_reconcile_part does the same.
 */
static int
reconcile_item (struct dm_mirror *m, struct mirror_item *item)
{
  unsigned int differs = dm_log_differs (m->log, item->first);
  g_autofree unsigned char *buffer =
    g_try_malloc (REPAIR_PIECE * DM_IO_SECTOR_SIZE);
  unsigned long legs;
  int r;

  if (buffer == NULL)
    return -ENOMEM;
  mirror_rewrite_several (m);
  do {
    legs = mirror_in_sync (m);
    r = dm_log_keep_lease (m->log);
    if (r == 0)
      r = mirror_copy_item (m, item, buffer, false);
    if (r == 0)
      r = flush_reconciled (m, legs);
  } while (r < 0 && mirror_in_sync (m) != legs);
  /* A leg that was dropped meanwhile must not be the source after another crash. */
  if (r == 0)
    r = mirror_await_drops (m);
  if (r == 0)
    dm_log_reconciled (m->log, item->first, differs);
  return r;
}

/* One reader reconciles the chunk; others that need it wait for that. */
static int
reconcile_chunk (struct dm_mirror *m, uint64_t chunk)
{
  struct mirror_item item = {
    .first = chunk, .end = chunk + 1, .reconcile = true,
  };
  struct range_lock turn;
  int r = 0;

  range_lock (&m->reconciling, &turn, chunk, 1);
  if (dm_log_next_unreconciled (m->log, chunk, chunk + 1) == chunk)
    r = reconcile_item (m, &item);
  range_unlock (&m->reconciling, &turn);
  return r;
}

static int
reconcile_range (struct dm_mirror *m, sector_t sector, sector_t count, void *buffer)
{
  sector_t end = sector + count;
  int r = 0;

  for (; r == 0 && sector < end; sector += count) {
    count = MIN (REPAIR_PIECE, end - sector);
    r = mirror_make_alike (m, sector, count, buffer);
  }
  if (r == 0)
    return flush_reconciled (m, mirror_in_sync (m));
  return r == -EIO ? repair_distrust_last (m) : r;
}

/* The log does not record this, since the rest of the chunk has yet to be reconciled. */
int
mirror_reconcile_part (struct dm_mirror *m, sector_t sector, sector_t count)
{
  g_autofree unsigned char *buffer =
    g_try_malloc (MIN (count, REPAIR_PIECE) * DM_IO_SECTOR_SIZE);
  unsigned long legs;
  int r;

  if (buffer == NULL)
    return -ENOMEM;
  do {
    legs = mirror_in_sync (m);
    r = reconcile_range (m, sector, count, buffer);
  } while (r < 0 && mirror_in_sync (m) != legs);
  return r == 0 ? mirror_await_drops (m) : r;
}

static uint64_t
next_unreconciled (struct dm_mirror *m, sector_t sector, sector_t count)
{
  sector_t chunk = dm_log_chunk (m->log);

  return dm_log_next_unreconciled (m->log, sector / chunk,
                                   (sector + count + chunk - 1) / chunk);
}

static bool
may_differ (const struct dm_mirror *m)
{
  return __atomic_load_n (&m->unreconciled, __ATOMIC_ACQUIRE);
}

bool
mirror_is_reconciled (struct dm_mirror *m, sector_t sector, sector_t count)
{
  return next_unreconciled (m, sector, count) * dm_log_chunk (m->log) >= sector + count;
}

int
mirror_reconcile (struct dm_mirror *m, sector_t sector, sector_t count)
{
  sector_t chunk;
  uint64_t next, end;
  int r = 0;

  if (!may_differ (m))
    return 0;
  chunk = dm_log_chunk (m->log);
  end = (sector + count + chunk - 1) / chunk;
  while (r == 0 &&
         (next = next_unreconciled (m, sector, count)) < end)
    r = reconcile_chunk (m, next);
  return r;
}

sector_t
reconcile_count_equal (struct dm_mirror *m, sector_t sector, sector_t count)
{
  sector_t next = next_unreconciled (m, sector, count) * dm_log_chunk (m->log);

  return MIN (MAX (next, sector) - sector, count);
}

uint64_t
mirror_zero_end (struct dm_mirror *m, struct mirror_item *item)
{
  struct copy copy = { COPY_RESYNC, .targets = item->out_of_sync };
  uint64_t end = item->reconcile ? item->first : repair_skip_zeroes (m, &copy, item->first, item->end);

  item->sources |= copy.sources;
  return end;
}

int
mirror_make_alike (struct dm_mirror *m, sector_t sector, sector_t count, void *buffer)
{
  return repair_copy_piece (m, &(struct copy) { COPY_RECONCILE_PART, .buffer = buffer }, sector, count);
}

int
mirror_copy_item (struct dm_mirror *m, struct mirror_item *item, void *buffer, bool paced)
{
  struct copy copy = {
    item->reconcile ? COPY_RECONCILE : item->rewrite ? COPY_REWRITE : COPY_RESYNC, item->out_of_sync, .buffer = buffer,
  };
  sector_t chunk = dm_log_chunk (m->log), at = item->first * chunk, count;
  sector_t end = MIN (item->end * chunk, mirror_sectors (m));
  uint64_t begun;
  int r = 0;

  for (; at < end; at += count) {
    if (paced && mirror_must_rest (m, item))
      return -ECANCELED;
    begun = clock_now ();
    count = MIN (REPAIR_PIECE, end - at);
    r = worse_result (r, repair_copy_piece (m, &copy, at, count));
    item->sources |= copy.sources;
    if (paced)
      mirror_pace (m, begun, BYTES (count));
  }
  return r == -EIO && item->reconcile ? repair_distrust_last (m) : r;
}
