/* dmio
 * Copyright the dmio authors
 * SPDX-License-Identifier: BSD-3-Clause
 */

#include <config.h>

#include <pthread.h>

#include "dm-mirror/members.h"
#include "dm-mirror/mirror-damage.h"
#include "dm-mirror/sieve.h"
#include "dm-mirror/verify.h"

#define UNIT_SECTORS ((sector_t)REPLICA_DIGEST_UNIT * DM_SUM_SECTORS)

/* A piece need not begin where a sector of digests does. */
#define MOST_DIGESTS (SURVEY_BLOCKS + REPLICA_DIGEST_UNIT)

struct sieve {
  pthread_mutex_t lock; /* owns the rest; held while a connection is made */
  unsigned long tried;
  struct block_device *digests[DM_IO_MAX_REGIONS]; /* or NULL */
};

struct sieve *
sieve_new (void)
{
  struct sieve *sieve = g_new0 (struct sieve, 1);

  pthread_mutex_init (&sieve->lock, NULL);
  return sieve;
}

void
sieve_free (struct sieve *sieve)
{
  pthread_mutex_destroy (&sieve->lock);
  g_free (sieve);
}

void
sieve_rest (struct dm_mirror *m)
{
  struct sieve *sieve = m->sieve;

  pthread_mutex_lock (&sieve->lock);
  FOR_EACH_LEG (i, sieve->tried)
    if (sieve->digests[i] != NULL)
      m->options.close_digests (g_steal_pointer (&sieve->digests[i]));
  sieve->tried = 0;
  pthread_mutex_unlock (&sieve->lock);
}

/* NULL unless they are those of the very replica that the leg is. */
static struct block_device *
digests_of (struct dm_mirror *m, unsigned int leg)
{
  const struct member *l = members_leg (m, leg);
  struct sieve *sieve = m->sieve;

  if (bdev_mark (l->region.bdev) == 0 || bdev_is_away (l->region.bdev) ||
      l->region.sector % DM_SUM_SECTORS != 0)
    return NULL;
  pthread_mutex_lock (&sieve->lock);
  if (!(sieve->tried & 1UL << leg))
    sieve->digests[leg] = m->options.open_digests (m->options.context, l->id);
  sieve->tried |= 1UL << leg;
  struct block_device *bdev = sieve->digests[leg];
  pthread_mutex_unlock (&sieve->lock);

  const bool is_same = bdev != NULL && bdev_replica (bdev) == bdev_replica (l->region.bdev) &&
                       bdev_cache_id (bdev) == bdev_cache_id (l->region.bdev);
  return is_same ? bdev : NULL;
}

/* Returns the first in ROOM, or NULL. */
static const uint64_t *
fetch (struct dm_mirror *m, unsigned int leg, bool of_medium, sector_t sector, sector_t count,
       uint64_t room[MOST_DIGESTS])
{
  struct block_device *bdev = digests_of (m, leg);

  if (bdev == NULL)
    return NULL;
  sector += members_leg (m, leg)->region.sector;

  const sector_t first = sector / UNIT_SECTORS, half = bdev_size (bdev) / DM_IO_SECTOR_SIZE / 2;
  const sector_t end = (sector + count + UNIT_SECTORS - 1) / UNIT_SECTORS;
  const struct io_region where = { bdev, (of_medium ? half : 0) + first, end - first };
  const struct dm_io_request request = {
    .op = DM_IO_READ,
    .mem = { .type = DM_IO_VM, .length = BYTES (where.count), .ptr.vm = room },
  };
  if (end > half || dm_io (&request, 1, &where, NULL) != 0)
    return NULL;
  return room + sector % UNIT_SECTORS / DM_SUM_SECTORS;
}

/* Checksums that are sure say what a block must hold, so no leg in sync need be asked. */
static bool
get_sure_sums (struct dm_mirror *m, sector_t sector, sector_t count, uint64_t *sums)
{
  struct dm_sum_entry entries[SURVEY_BLOCKS];
  const unsigned int n = count / DM_SUM_SECTORS;

  if (!verify_has_sums (m, sector, count) || members_unflushed (m) != 0 ||
      members_count_equal (m, sector, count) != count)
    return false;
  dm_sum_get (m->sums, sector / DM_SUM_SECTORS, n, entries);
  for (unsigned int k = 0; k < n; k++) {
    if (entries[k].trust != DM_SUM_SURE)
      return false;
    sums[k] = entries[k].sum;
  }
  return true;
}

bool
sieve_run (struct dm_mirror *m, unsigned long targets, sector_t sector, sector_t count,
           unsigned long *lacking)
{
  const unsigned long in_sync = members_in_sync (m) & ~members_offline (m);
  const uint64_t n = count / DM_SUM_SECTORS;
  uint64_t source_room[MOST_DIGESTS], room[MOST_DIGESTS];
  struct damage_range damage;

  if (m->options.open_digests == NULL || in_sync == 0 || count % DM_SUM_SECTORS != 0 ||
      mirror_damage_find (m, sector, count, DAMAGE_ANY, &damage))
    return false;
  FOR_EACH_LEG (i, in_sync | targets)
    if (digests_of (m, i) == NULL)
      return false;

  const bool is_sure = get_sure_sums (m, sector, count, source_room);
  const uint64_t *source =
    is_sure ? source_room : fetch (m, FIRST (in_sync), false, sector, count, source_room);
  if (source == NULL)
    return false;
  for (uint64_t k = 0; k < n; k++)
    lacking[k] = source[k] != 0 ? 0 : SIEVE_UNKNOWN;
  FOR_EACH_LEG (i, (is_sure ? 0 : in_sync & (in_sync - 1)) | targets) {
    const bool is_suspect = targets & (members_suspect (m) | members_failed_flush (m)) & 1UL << i;
    const uint64_t *other = fetch (m, i, is_suspect, sector, count, room);

    if (other == NULL)
      return false;
    for (uint64_t k = 0; k < n; k++)
      if (other[k] != source[k])
        lacking[k] |= targets & 1UL << i && other[k] != 0 ? 1UL << i : SIEVE_UNKNOWN;
  }
  return true;
}
