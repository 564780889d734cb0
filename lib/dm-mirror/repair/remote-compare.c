/* dmio
 * Copyright the dmio authors
 * SPDX-License-Identifier: BSD-3-Clause
 */

#include <config.h>

#include <string.h>

#include "dm-io/digests.h"
#include "dm-mirror/io/leg-io.h"
#include "dm-mirror/io/verify.h"
#include "dm-mirror/jobs.h"
#include "dm-mirror/members/members.h"
#include "dm-mirror/repair/mirror-damage.h"
#include "dm-mirror/repair/remote-compare.h"

/* To copy so many blocks needlessly costs less than a flush. */
#define FEW_BLOCKS 32

struct remote_compare {
  pthread_mutex_t lock; /* owns the rest; held while a connection is made */
  unsigned int users;   /* threads that may use the connections */
  bool is_closing;      /* the last user closes them */
  unsigned long tried[DIGEST_SCOPES];
  struct block_device *digests[DIGEST_SCOPES][DM_IO_MAX_REGIONS]; /* or NULL */
};

struct remote_compare *
remote_compare_new (void)
{
  struct remote_compare *remote_compare = g_new0 (struct remote_compare, 1);

  pthread_mutex_init (&remote_compare->lock, NULL);
  return remote_compare;
}

void
remote_compare_free (struct remote_compare *remote_compare)
{
  pthread_mutex_destroy (&remote_compare->lock);
  g_free (remote_compare);
}

static struct dm_mirror *
enter (struct dm_mirror *m)
{
  pthread_mutex_lock (&m->remote_compare->lock);
  m->remote_compare->users++;
  pthread_mutex_unlock (&m->remote_compare->lock);
  return m;
}

static void
leave (struct dm_mirror *const *mirror)
{
  const struct dm_mirror *m = *mirror;
  struct remote_compare *remote_compare = m->remote_compare;

  pthread_mutex_lock (&remote_compare->lock);
  const bool closes = --remote_compare->users == 0 && remote_compare->is_closing;

  for (enum digest_scope scope = 0; closes && scope < DIGEST_SCOPES; scope++) {
    FOR_EACH_LEG (i, remote_compare->tried[scope])
      if (remote_compare->digests[scope][i] != NULL)
        dm_bdev_close (g_steal_pointer (&remote_compare->digests[scope][i]));
    remote_compare->tried[scope] = 0;
  }
  remote_compare->is_closing = remote_compare->is_closing && !closes;
  pthread_mutex_unlock (&remote_compare->lock);
}

/* The connections stay open until the end of the block. */
#define USE_CONNECTIONS(m)                                                                         \
  __attribute__ ((cleanup (leave), unused)) struct dm_mirror *const user = enter (m)

void
remote_compare_disconnect (struct dm_mirror *m)
{
  USE_CONNECTIONS (m);

  pthread_mutex_lock (&m->remote_compare->lock);
  m->remote_compare->is_closing = true;
  pthread_mutex_unlock (&m->remote_compare->lock);
}

unsigned long
remote_compare_legs (struct dm_mirror *m, unsigned long legs)
{
  FOR_EACH_LEG (i, legs)
    if (bdev_mark (members_bdev (m, i)) == 0 ||
        members_leg (m, i)->region.sector % DM_SUM_SECTORS != 0)
      legs &= ~(1UL << i);
  return legs;
}

/* Returns the leg's export of digests; NULL unless it belongs to the very replica that the leg is.
 */
static struct block_device *
digests_of (struct dm_mirror *m, unsigned int leg, enum digest_scope scope)
{
  static const char *const suffixes[DIGEST_SCOPES] = { REPLICA_DIGESTS,
                                                       REPLICA_RECENT REPLICA_DIGESTS,
                                                       REPLICA_WRITTEN REPLICA_DIGESTS };
  const struct member *l = members_leg (m, leg);
  struct remote_compare *remote_compare = m->remote_compare;

  if (remote_compare_legs (m, 1UL << leg) == 0 || bdev_is_away (l->region.bdev))
    return NULL;
  pthread_mutex_lock (&remote_compare->lock);
  if (!(remote_compare->tried[scope] & 1UL << leg))
    remote_compare->digests[scope][leg] = bdev_open_beside (l->region.bdev, suffixes[scope]);
  remote_compare->tried[scope] |= 1UL << leg;
  struct block_device *bdev = remote_compare->digests[scope][leg];
  pthread_mutex_unlock (&remote_compare->lock);

  const bool is_same = bdev != NULL && bdev_replica (bdev) == bdev_replica (l->region.bdev) &&
                       bdev_cache_id (bdev) == bdev_cache_id (l->region.bdev);
  return is_same ? bdev : NULL;
}

/* False if the leg's server has no such digests. */
static bool
fetch (struct dm_mirror *m, unsigned int leg, enum digest_scope scope, bool of_medium,
       sector_t sector, sector_t count, uint64_t digests[COMPARE_BLOCKS])
{
  struct block_device *bdev = digests_of (m, leg, scope);
  const uint64_t first = (members_leg (m, leg)->region.sector + sector) / DM_SUM_SECTORS;

  return bdev != NULL && digests_fetch (bdev, of_medium, first, dm_sum_blocks (count), digests);
}

/* Keep the DIGESTS that a leg has among its OWN, too.  If it IS_FIRST, take all of its own. */
static void
keep_common (uint64_t *digests, const uint64_t *own, uint64_t n, bool is_first)
{
  for (uint64_t k = 0; k < n; k++)
    digests[k] = is_first || digests[k] == own[k] ? own[k] : 0;
}

bool
remote_compare_written (struct dm_mirror *m, unsigned long legs, sector_t sector, unsigned int n,
                        uint64_t *sums)
{
  USE_CONNECTIONS (m);
  uint64_t own[COMPARE_BLOCKS];
  bool is_remembered[COMPARE_BLOCKS] = { false };

  memset (sums, 0, n * sizeof *sums);
  FOR_EACH_LEG (i, legs) {
    if (!fetch (m, i, AS_WRITTEN, false, sector, (sector_t)n * DM_SUM_SECTORS, own))
      return false;
    for (unsigned int k = 0; k < n; k++)
      if (own[k] != 0) {
        keep_common (&sums[k], &own[k], 1, !is_remembered[k]);
        is_remembered[k] = true;
      }
  }
  return legs != 0;
}

static bool
are_all_known (const uint64_t *digests, sector_t count)
{
  for (uint64_t k = 0; k < count / DM_SUM_SECTORS; k++)
    if (digests[k] == 0)
      return false;
  return true;
}

static bool
flush_and_fetch (struct dm_mirror *m, unsigned int leg, sector_t sector, sector_t count,
                 uint64_t digests[COMPARE_BLOCKS])
{
  return leg_io_flush (m, 1UL << leg) == 0 &&
         fetch (m, leg, ALL_BLOCKS, true, sector, count, digests);
}

/* Dirty pages keep a server from reading its medium, so then the leg is flushed. */
static bool
fetch_of_medium (struct dm_mirror *m, unsigned int leg, sector_t sector, sector_t count,
                 uint64_t digests[COMPARE_BLOCKS])
{
  return fetch (m, leg, ALL_BLOCKS, true, sector, count, digests) &&
         (are_all_known (digests, count) || members_unflushed (m) & 1UL << leg ||
          flush_and_fetch (m, leg, sector, count, digests));
}

/* DIGESTS come from the cache of LEG, where a match with SOURCE proves nothing, except in a hole.
 * Make the other matches differ, so that they are written regardless (E1).  Returns their number.
 */
static unsigned int
reject_matches (struct dm_mirror *m, unsigned int leg, sector_t sector, sector_t count,
                const uint64_t *source, uint64_t *digests)
{
  struct bdev_extent extents[COMPARE_BLOCKS];
  const int n = leg_io_extents (m, leg, sector, count, extents, COMPARE_BLOCKS);
  unsigned int rejected = 0;
  uint64_t end = 0; /* of the first I extents */
  int i = 0;

  for (uint64_t k = 0; k < count / DM_SUM_SECTORS; k++) {
    while (i < n && end <= k * DM_SUM_BYTES)
      end += extents[i++].length;

    const bool is_hole = i > 0 && extents[i - 1].zero && end >= (k + 1) * DM_SUM_BYTES &&
                         digests[k] == dm_sum_of (NULL, 0);

    if (digests[k] == source[k] && !is_hole) {
      digests[k] = ~source[k];
      rejected++;
    }
  }
  return rejected;
}

/* The digests of a recovering leg, to be compared with SOURCE.  Clients keep making its pages
 * dirty, so fetch_of_medium would flush it for nearly every piece.
 */
static bool
fetch_of_target (struct dm_mirror *m, unsigned int leg, sector_t sector, sector_t count,
                 const uint64_t *source, uint64_t digests[COMPARE_BLOCKS])
{
  if (!((members_stale_cache (m) | members_failed_flush (m)) & 1UL << leg))
    return fetch (m, leg, ALL_BLOCKS, false, sector, count, digests);
  if (!jobs_clients_are_active (m))
    return fetch_of_medium (m, leg, sector, count, digests);
  if (!fetch (m, leg, ALL_BLOCKS, true, sector, count, digests))
    return false;
  if (are_all_known (digests, count))
    return true;
  return fetch (m, leg, ALL_BLOCKS, false, sector, count, digests) &&
         (reject_matches (m, leg, sector, count, source, digests) <= FEW_BLOCKS ||
          flush_and_fetch (m, leg, sector, count, digests));
}

unsigned long
remote_compare_uncache (struct dm_mirror *m, unsigned long legs, sector_t sector, sector_t count)
{
  USE_CONNECTIONS (m);
  uint64_t digests[COMPARE_BLOCKS];

  FOR_EACH_LEG (i, legs)
    if (count % DM_SUM_SECTORS != 0 || !fetch_of_medium (m, i, sector, count, digests) ||
        !are_all_known (digests, count))
      legs &= ~(1UL << i);
  return legs;
}

/* True if all LEGS have digests, and COUNT is whole blocks. */
static bool
can_compare (struct dm_mirror *m, unsigned long legs, enum digest_scope scope, sector_t count)
{
  if (remote_compare_legs (m, legs) != legs || count % DM_SUM_SECTORS != 0)
    return false;
  FOR_EACH_LEG (i, legs)
    if (digests_of (m, i, scope) == NULL)
      return false;
  return true;
}

/* Where damage is listed, only a comparison can judge. */
static void
leave_out_damage (struct dm_mirror *m, sector_t sector, sector_t count, uint64_t *digests)
{
  struct damage_range d;

  for (sector_t at = sector;
       at < sector + count && mirror_damage_find (m, at, sector + count - at, DAMAGE_ANY, &d);
       at = d.sector + d.count)
    for (uint64_t k = (d.sector - sector) / DM_SUM_SECTORS;
         k < dm_sum_blocks (d.sector + d.count - sector); k++)
      digests[k] = 0;
}

bool
remote_compare_agree (struct dm_mirror *m, unsigned long legs, bool only_recent, sector_t sector,
                      sector_t count, uint64_t *digests)
{
  USE_CONNECTIONS (m);
  const enum digest_scope scope = only_recent ? RECENT_BLOCKS : ALL_BLOCKS;
  uint64_t own[COMPARE_BLOCKS];

  if (!can_compare (m, legs, scope, count))
    return false;
  FOR_EACH_LEG (i, legs) {
    if (members_kept_cache (m) & 1UL << i ? !fetch (m, i, scope, false, sector, count, own) :
                                            !fetch_of_medium (m, i, sector, count, own))
      return false;
    keep_common (digests, own, count / DM_SUM_SECTORS, i == FIRST (legs));
  }
  leave_out_damage (m, sector, count, digests);
  return true;
}

bool
remote_compare_run (struct dm_mirror *m, unsigned long targets, sector_t sector, sector_t count,
                    unsigned long *lacking)
{
  USE_CONNECTIONS (m);
  const unsigned long in_sync = members_reachable (m);
  const uint64_t n = count / DM_SUM_SECTORS;
  uint64_t source[COMPARE_BLOCKS], other[COMPARE_BLOCKS];

  if (in_sync == 0 || !can_compare (m, targets, ALL_BLOCKS, count))
    return false;

  /* Checksums that are sure say what a block must hold, so no leg in sync need be asked. */
  const bool is_sure = verify_get_sure_sums (m, sector, count, source);

  if (!is_sure && (!can_compare (m, in_sync, ALL_BLOCKS, count) ||
                   !fetch (m, FIRST (in_sync), ALL_BLOCKS, false, sector, count, source)))
    return false;
  leave_out_damage (m, sector, count, source);
  for (uint64_t k = 0; k < n; k++)
    lacking[k] = source[k] != 0 ? 0 : REMOTE_COMPARE_UNKNOWN;
  FOR_EACH_LEG (i, (is_sure ? 0 : in_sync & (in_sync - 1)) | targets) {
    if (targets & 1UL << i ? !fetch_of_target (m, i, sector, count, source, other) :
                             !fetch (m, i, ALL_BLOCKS, false, sector, count, other))
      return false;
    for (uint64_t k = 0; k < n; k++)
      if (other[k] != source[k])
        lacking[k] |= targets & 1UL << i && other[k] != 0 ? 1UL << i : REMOTE_COMPARE_UNKNOWN;
  }
  return true;
}
