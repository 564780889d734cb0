/* dmio
 * Copyright the dmio authors
 * SPDX-License-Identifier: BSD-3-Clause
 */

/* Reading the volume: which leg is read, and what happens when that fails or when the leg leaves
 * the sets meanwhile.  mirror.c explains why a read never returns old data.
 *
 * Locks: a read locks no range, but waits until writes to its range that are under way have ended.
 */

#include <config.h>

#include <errno.h>
#include <string.h>

#include <glib.h>

#include "dm-mirror/mirror-damage.h"
#include "dm-mirror/mirror-integrity.h"
#include "dm-mirror/mirror.h"

/* How often a read is tried at most while the set of legs used in part keeps changing. */
#define READ_TRIES 10

/* Choose the leg of the set to read from. */
static unsigned int
choose_leg (struct dm_mirror *m, unsigned long legs, sector_t sector,
            sector_t count)
{
  legs = preferably_not (legs, mirror_offline (m));
  legs = preferably_not (legs, __atomic_load_n (&m->write_mostly,
                                                __ATOMIC_RELAXED));
  if (m->options.policy == DM_MIRROR_READ_FIRST || (legs & (legs - 1)) == 0)
    return mirror_given_first (m, legs);
  if (mirror_recovering (m) != 0 && __atomic_load_n (&m->rate, __ATOMIC_RELAXED) != 0)
    legs = read_balance_spare (&m->balance, legs, mirror_choose_source (m, mirror_in_sync (m)));
  return read_balance_choose (&m->balance, legs, sector, count);
}

/* Read from one leg that is in sync for these sectors after another, until one succeeds.  Adds
 * those that fail to *FAILED.
 */
static bool
read_once (struct dm_mirror *m, void *data, sector_t sector, sector_t count,
           struct dm_io_result *results, unsigned long *failed)
{
  struct mirror_reading r = { .sector = sector, .count = count };
  unsigned long tried = 0, left;
  unsigned int leg;

  mirror_begin_reading (m, &r);
  left = r.legs;
  while (left != 0) {
    leg = choose_leg (m, left, sector, count);
    if (mirror_read_leg (m, leg, data, sector, count, &results[leg]) == 0) {
      if (mirror_is_right (m, &r, leg))
        return true;
    }
    else
      *failed |= 1UL << leg;
    tried |= 1UL << leg;
    mirror_begin_reading (m, &r);
    left = r.legs & ~tried;
    if (results[leg].error == 0)
      continue;                 /* it has left its set meanwhile, and may show wrong data */
    mirror_log_unread (m, leg, sector, count, results[leg].error, left == 0 ?
                       "no other region in sync is left to read" : "reading from the next region in sync");
  }
  return false;
}

/* If no leg could be read, try again if the set of legs used in part has changed meanwhile: a leg
 * may have entered it just after another had failed.  revive_alone empties that set under
 * state_lock, and restores it if it fails; taking the lock waits for that.
 */
static bool
read_any (struct dm_mirror *m, void *data, sector_t sector, sector_t count,
          struct dm_io_result *results, unsigned long *failed)
{
  struct mirror_reading r = { .sector = sector, .count = count };
  unsigned int i;

  *failed = 0;
  for (i = 0; i < READ_TRIES; i++) {
    mirror_begin_reading (m, &r);
    if (read_once (m, data, sector, count, results, failed))
      return true;
    pthread_mutex_lock (&m->state_lock);
    pthread_mutex_unlock (&m->state_lock);
    if (!mirror_may_read_again (m, &r))
      break;
  }
  return false;
}

static bool
is_bad_sector (const struct dm_io_result *results, unsigned long legs)
{
  FOR_EACH_LEG (i, legs)
    if (results[i].error == EIO)
      return true;
  return false;
}

/* Which of the FAILED legs are to be repaired by rewriting them (R1)?  Not those that have only lost
 * their connections: their data is good, and a write that fails would make them out of sync.
 */
static unsigned long
to_repair (struct dm_mirror *m, const struct dm_io_result *results,
           unsigned long failed)
{
  unsigned long legs = m->log != NULL ? failed : 0;

  FOR_EACH_LEG (i, legs)
    if (results[i].error == ENOTCONN || mirror_offline (m) & 1UL << i)
      legs &= ~(1UL << i);
  return legs;
}

/* A read of one sector, or whatever is the least, has failed.  It is damage if all legs in sync have a bad sector. */
static void
note_unreadable (struct dm_mirror *m, sector_t sector, sector_t count, const struct dm_io_result *results,
                 unsigned long failed)
{
  FOR_EACH_LEG (i, mirror_in_sync (m))
    if (!(failed & ~mirror_offline (m) & 1UL << i) || results[i].error != EIO)
      return;
  mirror_damage_unreadable (m, sector, count);
}

static bool read_parts (struct dm_mirror *m, unsigned char *data,
                        sector_t sector, sector_t count,
                        struct dm_io_result *results);

/* Each leg may have a bad sector, but at different places: so read the two halves on their own,
 * perhaps from different legs.
 */
static bool
read_halves (struct dm_mirror *m, unsigned char *data, sector_t sector,
             sector_t count, struct dm_io_result *results,
             unsigned long failed)
{
  sector_t half = mirror_half (m, count);

  if (half == 0)
    note_unreadable (m, sector, count, results, failed);
  return half > 0 && is_bad_sector (results, failed) &&
    read_parts (m, data, sector, half, results) &&
    read_parts (m, data + half * DM_IO_SECTOR_SIZE, sector + half,
                count - half, results);
}

/* After a repair all is read again.  The repair flushes the leg that it reads from, which may fail
 * and so show that the leg has lost writes; and the next leg may have a bad sector, too.
 */
static bool
read_parts (struct dm_mirror *m, unsigned char *data, sector_t sector,
            sector_t count, struct dm_io_result *results)
{
  unsigned long failed, repaired = 0;

  for (;;) {
    if (!read_any (m, data, sector, count, results, &failed))
      return read_halves (m, data, sector, count, results, failed);
    failed = to_repair (m, results, failed) & ~repaired;
    if (failed == 0)
      return true;
    mirror_repair (m, failed, sector, count);
    range_wait (&m->ranges, sector, count);
    repaired |= failed;         /* or not: one try for each leg is enough */
  }
}

static unsigned int
count_differences (const struct dm_mirror *m)
{
  return __atomic_load_n (&m->differences, __ATOMIC_ACQUIRE);
}

/* How often the chunks of these sectors may have become different between legs in sync.  ALL is
 * count_differences: if it is 0, so is the sum.
 */
static unsigned int
sum_differences (struct dm_mirror *m, unsigned int all, sector_t sector,
                 sector_t count)
{
  unsigned int sum = 0;
  sector_t chunk;
  uint64_t i;

  if (all == 0)
    return 0;
  chunk = dm_log_chunk (m->log);
  for (i = sector / chunk; i <= (sector + count - 1) / chunk; i++)
    sum += dm_log_differs (m->log, i);
  return sum;
}

static bool
read_alike (struct dm_mirror *m, void *data, sector_t sector, sector_t count,
            struct dm_io_result *results)
{
  memset (results, 0, dm_mirror_num_legs (m) * sizeof results[0]);
  mirror_await_doubt (m, sector, count);
  if (mirror_reconcile (m, sector, count) < 0 &&
      mirror_reconcile_part (m, sector, count) < 0)
    return false;
  range_wait (&m->ranges, sector, count);
  return read_parts (m, data, sector, count, results);
}

/* If a write to these chunks has failed on all legs in sync meanwhile, what was read may include a
 * part of it, which may be gone after the chunks have been reconciled (W4): so read again.
 */
static bool
read_settled (struct dm_mirror *m, void *data, sector_t sector, sector_t count, bool verified,
              struct dm_io_result *results)
{
  unsigned int all, before, now;
  bool ok;

  do {
    all = count_differences (m);
    before = sum_differences (m, all, sector, count);
    ok = read_alike (m, data, sector, count, results) && (!verified || mirror_verify (m, data, sector, count));
    now = count_differences (m);
  } while (now != all && before != sum_differences (m, now, sector, count));
  return ok;
}

/* Only whole blocks can be verified. */
static bool
read_verified (struct dm_mirror *m, void *data, sector_t sector, sector_t count, struct dm_io_result *results)
{
  g_autofree unsigned char *blocks = NULL;
  sector_t first = sector, all = count;

  mirror_whole_blocks (m, &first, &all);
  if (all == count)
    return read_settled (m, data, sector, count, true, results);
  memset (results, 0, dm_mirror_num_legs (m) * sizeof results[0]);
  blocks = g_try_malloc (all * DM_IO_SECTOR_SIZE);
  if (blocks == NULL)
    g_warning ("no memory to read whole blocks, which could be verified");
  if (blocks == NULL || !read_settled (m, blocks, first, all, true, results))
    return false;
  memcpy (data, blocks + (sector - first) * DM_IO_SECTOR_SIZE, count * DM_IO_SECTOR_SIZE);
  return true;
}

/* Asked after a read: a server that is cut off from the majority may have legs that the next one has left behind. */
static bool
may_be_stale (struct dm_mirror *m)
{
  return m->log != NULL && dm_log_is_cut_off (m->log);
}

static int
note_finding (void *context, const struct mirror_survey *s, const struct mirror_finding *f)
{
  mirror_damage_note (s, f, false);
  return 0;
}

/* These sectors have been read.  Where the list of damage says that they cannot be, survey the legs again (H3). */
static void
recheck_damage (struct dm_mirror *m, sector_t sector, sector_t count)
{
  const sector_t end = sector + count;
  struct damage_range damage;
  struct range_lock range;

  for (; sector < end && mirror_damage_find (m, sector, end - sector, DAMAGE_FAILS_READS, &damage); sector += count) {
    sector = damage.sector;
    count = damage.count;
    mirror_whole_blocks (m, &sector, &count);
    range_lock (&m->ranges, &range, sector, count);
    if (mirror_is_reconciled (m, sector, count))
      mirror_survey_all (m, MIRROR_TO_READ, sector, count, note_finding, NULL);
    range_unlock (&m->ranges, &range);
  }
}

bool
dm_mirror_read (struct dm_mirror *m, void *data, sector_t sector,
                sector_t count, struct dm_io_result *results)
{
  bool ok;

  mirror_note_request (m);
  ok = dm_sum_is_on (m->sums) ? read_verified (m, data, sector, count, results) :
    read_settled (m, data, sector, count, false, results);
  if (ok)
    recheck_damage (m, sector, count);
  else
    mirror_damage_record (m);
  return ok && !may_be_stale (m);
}

static int
all_data (struct bdev_extent *extents, sector_t count)
{
  *extents = (struct bdev_extent) { .length = count * DM_IO_SECTOR_SIZE };
  return 1;
}

int
dm_mirror_extents (struct dm_mirror *m, sector_t sector, sector_t count,
                   struct bdev_extent *extents, int max)
{
  struct mirror_reading reading = { .sector = sector };
  unsigned long left, tried = 0;
  struct io_region where;
  unsigned int leg, differences = count_differences (m);
  sector_t alike;
  int r;

  mirror_await_doubt (m, sector, count);
  alike = mirror_alike (m, sector, count);
  if (alike == 0)               /* it could not be reconciled, but a part may be readable */
    return all_data (extents, count);
  count = MIN (count, alike);
  range_wait (&m->ranges, sector, count);
  reading.count = count;
  mirror_begin_reading (m, &reading);
  left = reading.legs;
  do {
    leg = choose_leg (m, left, sector, count);
    where = mirror_on_leg (m, leg, sector, count);
    r = bdev_extents (where.bdev, where.sector * DM_IO_SECTOR_SIZE,
                      where.count * DM_IO_SECTOR_SIZE, extents, max);
    if (!mirror_is_right (m, &reading, leg))
      r = -EIO;                 /* it has left its set meanwhile, and may show wrong data */
    tried |= 1UL << leg;
    mirror_begin_reading (m, &reading);
    left = reading.legs & ~tried;
  } while (r < 0 && left != 0);
  if (differences != count_differences (m) || may_be_stale (m))
    return all_data (extents, count);
  return r < 0 ? r : mirror_verify_extents (m, sector, extents, bdev_round_extents (extents, r, m->block_size));
}

int
dm_mirror_prefetch (struct dm_mirror *m, sector_t sector, sector_t count)
{
  unsigned int leg = choose_leg (m, mirror_in_sync (m), sector, count);
  struct io_region where = mirror_on_leg (m, leg, sector, count);

  return bdev_prefetch (where.bdev, where.sector * DM_IO_SECTOR_SIZE,
                        where.count * DM_IO_SECTOR_SIZE);
}
