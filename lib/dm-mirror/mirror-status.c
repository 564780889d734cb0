/* dmio
 * Copyright the dmio authors
 * SPDX-License-Identifier: BSD-3-Clause
 */

/* The status of a mirror and its legs, for dmioctl. */

#include <config.h>

#include <stdlib.h>
#include <string.h>

#include <glib.h>

#include "dm-mirror/mirror-damage.h"
#include "dm-mirror/leg-io.h"
#include "dm-mirror/mirror.h"

static uint64_t
bytes_of (const struct dm_mirror *m, uint64_t chunks)
{
  return MIN (chunks * dm_log_chunk (m->log), mirror_sectors (m)) *
    DM_IO_SECTOR_SIZE;
}

static uint64_t
count_unreconciled (struct dm_mirror *m)
{
  uint64_t end = mirror_chunks (m), n = 0, i;

  if (!__atomic_load_n (&m->unreconciled, __ATOMIC_ACQUIRE))
    return 0;
  for (i = dm_log_next_unreconciled (m->log, 0, end); i < end;
       i = dm_log_next_unreconciled (m->log, i + 1, end))
    n++;
  return n;
}

/* Called with state_lock. */
static void
leg_status (struct dm_mirror *m, unsigned int leg,
            struct dm_mirror_leg_status *status)
{
  const struct leg *l = &m->legs[leg];
  const char *reason = l->reason, *open = l->by_user ? l->why_open : NULL;
  const int next = mirror_find_successor (m, leg);

  if (reason == NULL && mirror_offline (m) & 1UL << leg)
    reason = "it cannot be reached";
  else if (reason == NULL && mirror_unflushed (m) & 1UL << leg)
    reason = "a flush of it has failed, so some of its data may not be durable";
  else if (reason == NULL && m->partial & 1UL << leg)
    reason = m->in_doubt & 1UL << leg ?
      "it is used, except for chunks where older writes may still land" :
      "it is used, except for chunks that are yet to be copied";
  status->number = l->number;
  status->slot = leg;
  status->name = g_strdup (l->name);
  status->label = g_strdup (l->label);
  status->replaces = l->replaces < 0 ? -1 : (int) m->legs[l->replaces].number;
  status->state = l->state;
  status->since = l->since != 0 ? l->since : m->began;
  status->repaired = __atomic_load_n (&l->repaired, __ATOMIC_RELAXED);
  status->wrong = __atomic_load_n (&l->wrong, __ATOMIC_RELAXED);
  status->unreachable = mirror_offline (m) & 1UL << leg;
  status->unflushed = mirror_unflushed (m) & 1UL << leg;
  status->cannot_flush = mirror_used (m) & 1UL << leg && bdev_cannot_flush (l->region.bdev);
  if (l->region.bdev != NULL)
    status->oldest_request = request_age_sample (&l->region.bdev->age, clock_now ());
  pthread_mutex_lock (&m->report_lock);
  status->faults = day_count_sum (&l->faults, clock_now ());
  pthread_mutex_unlock (&m->report_lock);
  if (next >= 0 && m->legs[next].state == DM_MIRROR_IN_SYNC)
    status->why_not_replaced = g_strdup (l->why_not_replaced);
  status->by_user = l->by_user;
  status->stuck = l->stuck || (l->state == DM_MIRROR_MISSING && !l->given);
  status->reason = open == NULL ? g_strdup (reason) : g_strdup_printf ("%s; %s", reason, open);
  if (m->log == NULL)
    return;
  status->out_of_sync = bytes_of (m, dm_log_out_of_sync (m->log, leg));
  if (l->state == DM_MIRROR_RECOVERING)
    status->to_copy = MAX (bytes_of (m, l->to_copy), status->out_of_sync);
}

static int
by_number (const void *a, const void *b)
{
  const struct dm_mirror_leg_status *first = a, *second = b;

  return (first->number > second->number) - (first->number < second->number);
}

/* Without a log a write succeeds only if all legs do it. */
static bool
cannot_write_all (struct dm_mirror *m)
{
  const struct block_device *bdev;

  FOR_EACH_LEG (i, mirror_all_legs (m)) {
    bdev = m->legs[i].region.bdev;
    if (bdev->read_only || bdev_is_away (bdev))
      return true;
  }
  return false;
}

const char *
mirror_why_refusing (struct dm_mirror *m)
{
  unsigned long legs = (mirror_in_sync (m) & ~mirror_unflushed (m)) |
    __atomic_load_n (&m->partial, __ATOMIC_RELAXED);
  unsigned int all;

  if (m->log == NULL)
    return cannot_write_all (m) ?
      "one region cannot be written, and without a log all have to be" : NULL;
  if (dm_log_is_cut_off (m->log))
    return "no majority of the copies of the log can be reached, so reads fail, too";
  if (dm_log_copies (m->log, &all) == 0)
    return dm_log_voters (m->log) == 0 ? "no copy of the log can be written" :
      "no majority of the copies of the log can be written";
  if (mirror_is_outage (m))
    return "no region in sync can be reached";
  return COUNT (legs & ~mirror_offline (m)) >= m->quorum ? NULL :
    "fewer regions can be relied on than quorum= wants";
}

static void
sums_status (struct dm_mirror *m, struct dm_mirror_status *status)
{
  struct dm_sum_status sums;

  dm_sum_get_status (m->sums, &sums);
  status->integrity = sums.on;
  status->sum_copies = sums.copies;
  status->sum_copies_all = sums.wanted;
  status->to_sum = sums.on ? status->size - MIN (sums.filled * DM_SUM_BYTES, status->size) : 0;
}

void
dm_mirror_get_status (struct dm_mirror *m, struct dm_mirror_status *status)
{
  unsigned int i;

  memset (status, 0, sizeof *status);
  status->size = mirror_sectors (m) * DM_IO_SECTOR_SIZE;
  status->quorum = m->quorum;
  status->copied = leg_io_copied (m);
  status->rate = __atomic_load_n (&m->rate, __ATOMIC_RELAXED);
  pthread_mutex_lock (&m->work.lock);
  status->rate_limit = m->work.rate_limit;
  pthread_mutex_unlock (&m->work.lock);
  status->refusing = mirror_why_refusing (m);
  status->timeout = m->watcher.timeout;
  status->reconciling = __atomic_load_n (&m->unreconciled, __ATOMIC_ACQUIRE);
  mirror_damage_get_status (m, status);
  if (m->log != NULL) {
    status->log_copies_unopened = __atomic_load_n (&m->unopened_copies, __ATOMIC_ACQUIRE); /* before the open ones */
    status->chunk = dm_log_chunk (m->log) * DM_IO_SECTOR_SIZE;
    status->to_reconcile = bytes_of (m, count_unreconciled (m));
    for (i = 0; i < DM_IO_MAX_REGIONS &&
         dm_log_get_copy (m->log, i, &status->copies[i]); i++)
      status->log_copies += status->copies[i].in_use;
    status->log_copies_all = i;
    status->log_voters = dm_log_voters (m->log);
    if (status->log_voters != 0)
      status->log_copies_unopened = status->log_voters - MIN (status->log_voters, i);
    status->uuid = dm_log_uuid (m->log);
  }
  if (m->sums != NULL)
    sums_status (m, status);
  pthread_mutex_lock (&m->state_lock);
  status->in_sync = COUNT (mirror_in_sync (m));
  FOR_EACH_LEG (leg, mirror_all_legs (m))
    leg_status (m, leg, &status->legs[status->num_legs++]);
  pthread_mutex_unlock (&m->state_lock);
  qsort (status->legs, status->num_legs, sizeof status->legs[0], by_number);
}

void
dm_mirror_status_clear (struct dm_mirror_status *status)
{
  unsigned int i;

  for (i = 0; i < status->num_legs; i++) {
    g_free (status->legs[i].name);
    g_free (status->legs[i].label);
    g_free (status->legs[i].reason);
    g_free (status->legs[i].why_not_replaced);
  }
}

bool
dm_mirror_is_in_sync (struct dm_mirror *m)
{
  /* First this: when a leg joins, one that could not be flushed may leave. */
  bool flushed = mirror_unflushed (m) == 0;

  return flushed && mirror_in_sync (m) == mirror_all_legs (m) &&
    mirror_offline (m) == 0 &&
    !__atomic_load_n (&m->unreconciled, __ATOMIC_ACQUIRE);
}
