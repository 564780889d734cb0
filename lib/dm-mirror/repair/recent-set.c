/* dmio
 * Copyright the dmio authors
 * SPDX-License-Identifier: BSD-3-Clause
 */

/* A leg server notes each block before it changes the block.  When it hears that a checkpoint has
 * ended, it forgets the blocks that it had noted before the checkpoint began.  In between, the
 * mirror ensures that all those writes have ended, are flushed on all legs in sync, and have
 * durable checksums, and that no chunk is unreconciled for another reason.  A server that has heard
 * of no checkpoint, as under an earlier release, has no set.
 */

#include <config.h>

#include <string.h>

#include "base/block-list.h"
#include "block-device/fan-out.h"
#include "dm-mirror/io/leg-io.h"
#include "dm-mirror/members/members.h"
#include "dm-mirror/repair/recent-set.h"
#include "dm-mirror/repair/remote-compare.h"

/*----------------------------------------------------------------------
 * The start
 */

struct recent {
  pthread_mutex_t lock; /* owns the next two; a leaf */
  GArray *blocks;       /* or NULL */
  unsigned int losses;  /* members_losses when it was loaded */

  /* These belong to recent_checkpoint. */
  uint64_t checkpoint;                /* the number of the last one */
  bool is_due;                        /* legs may have been written since that began */
  uint64_t caches[DM_IO_MAX_REGIONS]; /* bdev_cache_id of each leg at its last checkpoint */
};

struct recent *
recent_new (void)
{
  struct recent *r = g_new0 (struct recent, 1);

  pthread_mutex_init (&r->lock, NULL);
  return r;
}

void
recent_free (struct recent *r)
{
  g_clear_pointer (&r->blocks, g_array_unref);
  pthread_mutex_destroy (&r->lock);
  g_free (r);
}

/* The export of the recent set of a leg. */
struct recent_list {
  struct block_device *leg;
  void *bytes; /* NULL if it is not valid */
  uint64_t size;
};

static void
read_list (void *lists, unsigned int leg)
{
  const uint64_t most = REPLICA_MOST_RECENT * sizeof (struct replica_recent_entry) + DM_SUM_BYTES;
  struct recent_list *list = (struct recent_list *)lists + leg;
  struct block_device *bdev = bdev_open_beside (list->leg, REPLICA_RECENT);

  if (bdev == NULL)
    return;
  list->size = bdev_size (bdev);

  struct io_region all = { bdev, 0, list->size / DM_IO_SECTOR_SIZE };

  if (bdev->leg_server == NULL && all.count > 0 && list->size <= most)
    list->bytes = g_try_malloc (list->size);
  if (list->bytes != NULL && dm_io_sync_vm (1, &all, READ, list->bytes, NULL) != 0)
    g_clear_pointer (&list->bytes, g_free);
  dm_bdev_close (bdev);
}

/* Add the blocks from FIRST to END of the leg's export, as far as they are in the volume. */
static void
add_blocks (const struct dm_mirror *m, unsigned int leg, GArray *blocks, uint64_t first,
            uint64_t end)
{
  const uint64_t base = members_leg (m, leg)->region.sector / DM_SUM_SECTORS;
  const uint64_t last = base + dm_sum_blocks (mirror_sectors (m));

  block_list_add (blocks, CLAMP (first, base, last) - base, CLAMP (end, base, last) - base);
}

static void
add_entry (const struct dm_mirror *m, unsigned int leg, GArray *blocks,
           const struct replica_recent_entry *entry)
{
  const uint64_t first = GUINT64_FROM_LE (entry->word) * 64, bits = GUINT64_FROM_LE (entry->bits);

  for (unsigned int at = 0, end; at < 64; at = end + 1) {
    for (end = at; end < 64 && bits >> end & 1;)
      end++;
    add_blocks (m, leg, blocks, first + at, first + end);
  }
}

/* False if the leg's server has no set. */
static bool
add_leg (struct dm_mirror *m, unsigned int leg, const struct recent_list *list, GArray *blocks)
{
  struct block_device *bdev = list->leg;
  const struct replica_recent_header *header = list->bytes;

  if (header == NULL || memcmp (header->magic, REPLICA_RECENT_MAGIC, sizeof header->magic) != 0 ||
      GUINT64_FROM_LE (header->replica) != bdev_replica (bdev) ||
      GUINT64_FROM_LE (header->cache) != bdev_cache_id (bdev))
    return false;

  const struct replica_recent_entry *entries = (const void *)(header + 1);
  const uint64_t n = GUINT64_FROM_LE (header->entries);

  if (n > (list->size - sizeof *header) / sizeof *entries)
    return false;
  for (uint64_t i = 0; i < n; i++)
    add_entry (m, leg, blocks, &entries[i]);
  add_blocks (m, leg, blocks, GUINT64_FROM_LE (header->sectors) / DM_SUM_SECTORS, UINT64_MAX);
  block_list_sort (blocks);
  return true;
}

unsigned long
recent_load (struct dm_mirror *m, unsigned long legs)
{
  g_autoptr (GArray) blocks = block_list_new ();
  struct recent_list lists[DM_IO_MAX_REGIONS];

  /* The volume may grow. */
  block_list_add (blocks, mirror_sectors (m) / DM_SUM_SECTORS, UINT64_MAX / DM_SUM_SECTORS);
  legs = remote_compare_legs (m, legs);
  FOR_EACH_LEG (i, legs)
    lists[i] = (struct recent_list){ .leg = members_bdev (m, i) };
  fan_out (legs, legs, read_list, lists);
  FOR_EACH_LEG (i, legs) {
    if (!add_leg (m, i, &lists[i], blocks))
      legs &= ~(1UL << i);
    g_free (lists[i].bytes);
  }
  m->recent->blocks = legs != 0 ? g_steal_pointer (&blocks) : NULL;
  m->recent->losses = members_losses (m);
  return legs;
}

const GArray *
recent_blocks (const struct dm_mirror *m)
{
  return m->recent->blocks;
}

/*----------------------------------------------------------------------
 * The reconcile
 */

void
recent_forget (struct dm_mirror *m)
{
  pthread_mutex_lock (&m->recent->lock);
  g_clear_pointer (&m->recent->blocks, g_array_unref);
  pthread_mutex_unlock (&m->recent->lock);
}

/* Called with the lock.  After a loss, any leg may be the one that goes on. */
static bool
is_known (const struct dm_mirror *m)
{
  return m->recent->blocks != NULL && m->recent->losses == members_losses (m);
}

bool
recent_is_known (struct dm_mirror *m)
{
  pthread_mutex_lock (&m->recent->lock);
  const bool known = is_known (m);
  pthread_mutex_unlock (&m->recent->lock);
  return known;
}

sector_t
recent_count_inherited (struct dm_mirror *m, sector_t sector, sector_t count)
{
  const sector_t chunk = dm_log_chunk (m->log);

  for (uint64_t i = sector / chunk; i * chunk < sector + count; i++)
    if (dm_log_differs (m->log, i) != 0)
      return MAX (i * chunk, sector) - sector;
  return count;
}

sector_t
recent_skip (struct dm_mirror *m, sector_t sector, sector_t *count)
{
  uint64_t first = sector / DM_SUM_SECTORS, n = 0;
  sector_t skipped = 0, following = *count;

  pthread_mutex_lock (&m->recent->lock);
  if (is_known (m)) {
    const bool any =
      block_list_next (m->recent->blocks, &first, &n, dm_sum_blocks (sector + *count));

    skipped = any ? first * DM_SUM_SECTORS - sector : *count;
    following = MIN (n * DM_SUM_SECTORS, *count - skipped);
  }
  pthread_mutex_unlock (&m->recent->lock);

  const sector_t inherited = recent_count_inherited (m, sector, skipped);

  *count = inherited < skipped ? *count - inherited : following;
  return inherited;
}

/*----------------------------------------------------------------------
 * Checkpoints
 */

static bool
are_legs_equal (const struct dm_mirror *m)
{
  return !members_may_differ (m) && members_unflushed (m) == 0 && !members_is_outage (m) &&
         !dm_log_is_short (m->log);
}

/* Make all writes durable that have begun until now.  Writes to clean chunks are so already. */
static bool
flush_writes (struct dm_mirror *m)
{
  range_wait (m->ranges, 0, UINT64_MAX);
  if (!dm_log_is_dirty (m->log))
    return true;
  return leg_io_flush_with_sums (m, members_written (m)) == 0 && members_await_drops (m) == 0 &&
         (!dm_sum_is_on (m->sums) || dm_sum_flush_doubts (m->sums));
}

static bool
is_worthwhile (struct dm_mirror *m, unsigned long legs, bool thorough)
{
  struct recent *r = m->recent;
  const bool is_dirty = dm_log_is_dirty (m->log);

  r->is_due = r->is_due || is_dirty || members_recovering (m) != 0;
  FOR_EACH_LEG (i, legs)
    if (r->caches[i] != bdev_cache_id (members_bdev (m, i)))
      return true;
  return legs != 0 && r->is_due && (thorough || (!is_dirty && members_recovering (m) == 0));
}

/* That a checkpoint begins, or has ended for a volume of so many sectors. */
struct checkpoint_news {
  struct dm_mirror *mirror;
  sector_t sectors;   /* 0: it begins */
  unsigned long told; /* atomic: the legs whose servers have heard it */
};

static void
tell_leg (void *checkpoint_news, unsigned int leg)
{
  struct checkpoint_news *news = checkpoint_news;
  struct recent *r = news->mirror->recent;
  const struct io_region *region = &members_leg (news->mirror, leg)->region;
  const uint64_t cache = bdev_cache_id (region->bdev);
  const bool has_ended = news->sectors != 0;

  if (bdev_tell_checkpoint (region->bdev, r->checkpoint,
                            has_ended ? region->sector + news->sectors : 0) != 0)
    return;
  __atomic_or_fetch (&news->told, 1UL << leg, __ATOMIC_RELAXED);
  if (has_ended)
    r->caches[leg] = cache;
}

/* Returns those of LEGS whose servers have heard it. */
static unsigned long
tell_legs (struct dm_mirror *m, unsigned long legs, sector_t sectors)
{
  struct checkpoint_news news = { m, .sectors = sectors };

  fan_out (legs, legs, tell_leg, &news);
  return news.told;
}

/* A leg server that misses one of the two messages only keeps a larger set. */
void
recent_checkpoint (struct dm_mirror *m, bool thorough)
{
  struct recent *r = m->recent;
  const unsigned int losses = members_losses (m);
  const sector_t sectors = mirror_sectors (m);
  unsigned long legs = remote_compare_legs (m, members_written (m) & ~members_offline (m));

  if (!is_worthwhile (m, legs, thorough) || !are_legs_equal (m))
    return;
  r->checkpoint++;
  legs = tell_legs (m, legs, 0);
  if (legs == 0 || !flush_writes (m) || !are_legs_equal (m) || losses != members_losses (m))
    return;
  r->is_due = dm_log_is_dirty (m->log);
  tell_legs (m, legs & members_written (m), sectors);
}
