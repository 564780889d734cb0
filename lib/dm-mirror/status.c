/* dmio
 * Copyright the dmio authors
 * SPDX-License-Identifier: BSD-3-Clause
 */

/* The status of a mirror and its legs, gathered from the modules without waiting for I/O. */

#include <config.h>

#include <stdlib.h>
#include <string.h>

#include "dm-mirror/io/leg-io.h"
#include "dm-mirror/jobs.h"
#include "dm-mirror/monitor/free-space.h"
#include "dm-mirror/monitor/monitor-private.h"
#include "dm-mirror/monitor/outside-writes.h"
#include "dm-mirror/monitor/slow-legs.h"
#include "dm-mirror/repair/mirror-damage.h"
#include "dm-mirror/repair/resync.h"
#include "dm-mirror/repair/scan.h"
#include "dm-mirror/repair/scrub.h"
#include "dm-mirror/repair/unverified.h"

static void
get_log_status (struct dm_mirror *m, struct dm_mirror_status *s)
{
  const uint64_t end = s->reconciling ? mirror_chunks (m) : 0;
  uint64_t differing = 0;
  unsigned int n = 0;

  s->log_copies_unopened = members_unopened_copies (m); /* read before the open copies */
  for (uint64_t i = 0; i < end && (i = dm_log_next_unreconciled (m->log, i, end)) < end; i++)
    differing++;
  s->to_reconcile = MAX (mirror_chunk_bytes (m, differing), BYTES (outside_check_left (m)));
  s->reconciling = s->reconciling || s->to_reconcile != 0;
  s->chunk = BYTES (dm_log_chunk (m->log));
  for (; n < DM_IO_MAX_REGIONS && dm_log_get_copy (m->log, n, &s->copies[n]); n++)
    s->log_copies += s->copies[n].in_use;
  s->log_copies_all = n;
  s->log_voters = dm_log_voters (m->log);
  if (s->log_voters != 0)
    s->log_copies_unopened = s->log_voters - MIN (s->log_voters, n);
  s->uuid = dm_log_uuid (m->log);
}

static void
get_sums_status (struct dm_mirror *m, struct dm_mirror_status *s)
{
  struct dm_sum_status sums;

  dm_sum_get_status (m->sums, &sums);
  s->integrity = sums.on;
  s->sum_copies = sums.copies;
  s->sum_copies_all = sums.wanted;
  s->sums_refusing = sums.refusing;
  s->sums_lack_room = sums.lack_room;
  s->to_sum = BYTES (fill_sectors_left (m));
}

static int
by_number (const void *a, const void *b)
{
  const struct dm_mirror_leg_status *first = a, *second = b;

  return (first->number > second->number) - (first->number < second->number);
}

static void
add_refused_key (const struct dm_mirror *m, struct dm_mirror_leg_status *l)
{
  const struct block_device *bdev = members_bdev (m, l->slot);

  if (bdev == NULL || l->reason == NULL || !LOAD (bdev_whole (bdev)->is_key_refused))
    return;

  g_autofree char *reason = l->reason;

  l->reason = g_strconcat (
    reason, "; its machine does not accept the key of this host, so give both the same key", NULL);
}

void
dm_mirror_get_status (struct dm_mirror *m, struct dm_mirror_status *s)
{
  JOBS_VISIT (m);
  outside_writes_stat (m);
  memset (s, 0, sizeof *s);
  s->size = BYTES (mirror_sectors (m));
  s->quorum = mirror_quorum (m);
  s->compared = repair_compared (m);
  s->copied = leg_io_copied (m);
  s->rate = resync_rate (m);
  s->rate_limit = scan_rate_limit (m);
  s->timeout = m->watcher.timeout;
  s->reconciling = members_may_differ (m);
  s->unverified = unverified_bytes (m);
  mirror_damage_get_status (m, s);
  if (m->log != NULL)
    get_log_status (m, s);
  members_get_status (m, s);
  if (m->sums != NULL) /* after the legs, as a leg that joins may lack checksums */
    get_sums_status (m, s);
  for (struct dm_mirror_leg_status *l = s->legs; l < s->legs + s->num_legs; l++) {
    space_get_status (m, l);
    add_refused_key (m, l);
    l->slow = slow_legs_kept (m) & 1UL << l->slot;
    if (l->reason == NULL && members_suspect (m) & 1UL << l->slot)
      l->reason = g_strdup (outside_writes_certain (m) & 1UL << l->slot ?
                              "another program has written to it" :
                              "another program may have written to it");
  }
  qsort (s->legs, s->num_legs, sizeof s->legs[0], by_number);
}

void
dm_mirror_status_clear (struct dm_mirror_status *s)
{
  for (unsigned int i = 0; i < s->num_legs; i++) {
    g_free (s->legs[i].name);
    g_free (s->legs[i].label);
    g_free (s->legs[i].reason);
    g_free (s->legs[i].why_not_replaced);
  }
}

/* The unflushed legs are read first, because they may be dropped when a leg joins. */
bool
dm_mirror_is_in_sync (struct dm_mirror *m)
{
  return members_unflushed (m) == 0 && members_in_sync (m) == members_all (m) &&
         members_offline (m) == 0 && !members_may_differ (m) && outside_writes_to_compare (m) == 0;
}

sector_t
dm_mirror_sectors (const struct dm_mirror *m)
{
  return mirror_sectors (m);
}

unsigned int
dm_mirror_block_size (const struct dm_mirror *m)
{
  return m->block_size;
}

unsigned int
dm_mirror_count_legs (struct dm_mirror *m)
{
  return COUNT (members_all (m));
}

const char *
dm_mirror_leg_id (struct dm_mirror *m, unsigned int leg)
{
  return members_leg (m, leg)->id;
}

bool
dm_mirror_read_only (const struct dm_mirror *m)
{
  FOR_EACH_LEG (i, members_written (m))
    if (!members_bdev (m, i)->read_only && !m->options.read_only)
      return false;
  return true;
}

bool
dm_mirror_rotational (const struct dm_mirror *m)
{
  FOR_EACH_LEG (i, members_written (m))
    if (members_bdev (m, i)->rotational)
      return true;
  return false;
}
