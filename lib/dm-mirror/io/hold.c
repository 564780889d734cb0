/* dmio
 * Copyright the dmio authors
 * SPDX-License-Identifier: BSD-3-Clause
 */

#include <config.h>

#include <errno.h>
#include <string.h>

#include "dm-mirror/io/io-private.h"
#include "dm-mirror/repair/scan.h"

#define LEASE_POLL_USEC 20000

static bool
can_write (struct dm_mirror *m)
{
  const unsigned long legs = members_reachable (m) & ~members_unflushed (m);
  struct dm_sum_status sums = { 0 };

  if (dm_sum_is_on (m->sums))
    dm_sum_get_status (m->sums, &sums);
  return !sums.refusing && dm_log_may_read (m->log, 0, 0) && !dm_log_is_short (m->log) &&
         mirror_count (m, legs) >= mirror_quorum (m);
}

/* With readonly=yes no leg is ever resynced, so reads do not wait for a leg that is kept (Q2). */
bool
hold_is_ready (struct hold *h)
{
  struct dm_mirror *m = h->mirror;

  if (!m->has_majority)
    return true;

  const bool is_ready =
    !members_is_outage (m) &&
    (h->op == DM_IO_READ ?
       dm_log_may_read (m->log, h->sector, m->options.read_only ? 0 : h->count) :
       can_write (m));
  h->is_excused |= !is_ready;
  return is_ready;
}

static bool
has_result (const struct hold *h, int error)
{
  for (unsigned int i = 0; i < dm_mirror_num_legs (h->mirror); i++)
    if (h->results[i].error == error)
      return true;
  return false;
}

/* A block that is written in part has to be verified first.  Its checksum may be on a machine that
 * is away. */
static bool
lacks_checksums (const struct hold *h)
{
  struct dm_sum *sums = h->mirror->sums;
  struct dm_sum_entry first, last;

  if (h->count == 0 || !dm_sum_is_on (sums))
    return false;
  dm_sum_get (sums, h->sector / DM_SUM_SECTORS, 1, &first);
  dm_sum_get (sums, (h->sector + h->count - 1) / DM_SUM_SECTORS, 1, &last);
  return first.unread || last.unread;
}

/* An error is final if two tries have had it, and nothing has changed during the second. */
static bool
has_failed_for_good (struct hold *h)
{
  struct dm_mirror *m = h->mirror;

  if (has_result (h, BDEV_REFUSED))
    return true;
  return h->tries > 1 && hold_is_ready (h) && !h->is_excused && !has_result (h, ENOTCONN) &&
         !has_result (h, ETIMEDOUT) && members_changed_since (m, h->version) == 0 &&
         dm_log_progress (m->log).generation == h->generation &&
         dm_sum_version (m->sums) == h->sums_version && !lacks_checksums (h);
}

static bool
pause_once (struct hold *h)
{
  struct dm_mirror *m = h->mirror;
  const bool has_begun = scan_begin_wait (m);
  const bool goes_on = !mirror_is_superseded (m) && m->options.pause (m->options.context);

  scan_end_wait (m, has_begun);
  h->is_excused = true;
  return goes_on;
}

/* The last server may give it up meanwhile. */
static void
await_old_read_lease (const struct dm_mirror *m)
{
  for (uint64_t end, now;
       (end = dm_log_old_lease_ends (m->log)) != 0 && (now = clock_now ()) < end;)
    g_usleep (MIN ((end - now) / 1000 + 1, LEASE_POLL_USEC));
}

bool
hold_next_try (struct hold *h)
{
  struct dm_mirror *m = h->mirror;

  if (m->has_majority && h->op != DM_IO_READ && h->op != DM_IO_FLUSH)
    await_old_read_lease (m);
  if (!m->has_majority || m->options.pause == NULL)
    return h->tries++ == 0;
  if (h->tries > 0 && (has_failed_for_good (h) || !pause_once (h)))
    return false;

  memset (h->results, 0, dm_mirror_num_legs (m) * sizeof h->results[0]);
  while (!hold_is_ready (h))
    if (!pause_once (h))
      return false;
  if (h->tries++ > 0) {
    h->version = members_snapshot (m).version;
    h->generation = dm_log_progress (m->log).generation;
    h->sums_version = dm_sum_version (m->sums);
  }
  h->is_excused = h->tries > 1 && lacks_checksums (h);
  return true;
}
