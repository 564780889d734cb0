/* dmio
 * Copyright the dmio authors
 * SPDX-License-Identifier: BSD-3-Clause
 */

/* A copy in a sparse file reserves the room for its next changes ahead of them, so that commits go
 * on when its file system is full (E10).  Bitmaps and superblocks are overwritten in place.  New
 * room is needed for a description, the slot of a leg, the location of a copy, and the exact
 * record.
 */

#include <config.h>

#include "block-device/fan-out.h"
#include "dm-io/reserve.h"
#include "dm-log/log-duplicates.h"
#include "dm-log/log-private.h"
#include "dm-log/log-read.h"

/* Room is kept for this many slots and locations beyond those in use.  Two slots hold the
 * descriptions of the volume's record and of its successor.
 */
#define SPARE 4
/* The next leg has room for its bitmap, too, if that has at most so many blocks. */
#define SMALL_MAP 32

static bool
reserve (const struct log_copy *copy, unsigned int first, unsigned int end)
{
  const struct io_region where = { copy->region.bdev,
                                   copy->region.sector + (sector_t)first * LOG_BLOCK_SECTORS,
                                   (sector_t)(end - first) * LOG_BLOCK_SECTORS };

  return (sector_t)end * LOG_BLOCK_SECTORS > copy->region.count ||
         region_reserve (&where) == where.count;
}

static bool
reserve_description (const struct log_copy *copy, unsigned int slot, bool twice)
{
  const unsigned int at = log_leg_at (&copy->layout, slot);
  const unsigned int duplicate = twice ? log_duplicate_at (&copy->layout, at) : 0;

  return reserve (copy, at, at + 1) && (duplicate == 0 || reserve (copy, duplicate, duplicate + 1));
}

/* The bitmaps and descriptions of so many slots. */
static bool
reserve_slots (const struct log_copy *copy, unsigned int slots)
{
  bool ok = true;

  for (unsigned int i = 0, first, end;
       ok && log_used_part (&copy->layout, MIN (slots, LOG_MAX_LEGS), i, &first, &end); i++)
    ok = reserve (copy, first, end);
  return ok;
}

static unsigned int
count_locations (const struct dm_log *log)
{
  return MAX (log->num_copies, log_fresh_number (log));
}

static bool
reserve_locations (const struct log_copy *copy, unsigned int locations)
{
  return reserve (copy, log_where_at (&copy->layout, 0),
                  log_where_at (&copy->layout, MIN (locations + SPARE, LOG_MAX_COPIES)));
}

/* The exact record has the bitmap of the last slot.  Its blocks are adjacent up to the extension.
 */
static void
reserve_exact_record (const struct log_copy *copy)
{
  const struct log_geometry *g = &copy->layout;
  const unsigned int blocks = log_least_blocks (g->volume, g->chunk);
  bool ok = true;

  for (unsigned int i = 0, n = MIN (blocks, g->map_blocks); ok && i < blocks; i += n, n = 1) {
    const unsigned int at =
      log_block_at (g, (struct log_place){ LOG_OUT_OF_SYNC, LOG_MAX_LEGS - 1, i });

    ok = reserve (copy, at, at + n);
  }
}

/* What the log has in use. */
struct usage {
  const struct log_copy *copies;
  unsigned int slots, locations;
  bool twice;
};

/* What is needed most comes first. */
static void
reserve_ahead (void *usage, unsigned int number)
{
  const struct usage *u = usage;
  const struct log_copy *copy = &u->copies[number];
  bool ok = true;

  for (unsigned int i = u->twice ? 0 : u->slots; ok && i < MIN (u->slots + SPARE, LOG_MAX_LEGS);
       i++)
    ok = reserve_description (copy, i, u->twice);
  if (ok && reserve_slots (copy, u->slots + (copy->layout.map_blocks <= SMALL_MAP)) &&
      reserve_locations (copy, u->locations))
    reserve_exact_record (copy);
}

void
log_reserve (struct dm_log *log, unsigned long copies)
{
  struct usage u = { log->copies, log->num_legs, count_locations (log),
                     log_has_duplicates (log->features, log->num_legs) };

  pthread_mutex_unlock (&log->lock);
  fan_out (copies, log_on_servers (log, copies), reserve_ahead, &u);
  pthread_mutex_lock (&log->lock);
}

void
log_reserve_locations (struct dm_log *log)
{
  const unsigned int locations = count_locations (log);
  unsigned long copies = log->current;

  pthread_mutex_unlock (&log->lock);
  for (; copies != 0; copies &= copies - 1)
    reserve_locations (&log->copies[__builtin_ctzl (copies)], locations);
  pthread_mutex_lock (&log->lock);
}

unsigned long
log_room_for (struct dm_log *log, unsigned int described, unsigned int slots)
{
  const bool twice = log_has_duplicates (log->features, log->num_legs);
  unsigned long copies = log->current;

  pthread_mutex_unlock (&log->lock);
  for (unsigned long left = copies; left != 0; left &= left - 1) {
    const struct log_copy *copy = &log->copies[__builtin_ctzl (left)];

    if (!reserve_description (copy, described, twice) ||
        (slots > 0 && !reserve_slots (copy, slots)))
      copies &= ~(left & -left);
  }
  pthread_mutex_lock (&log->lock);
  return copies;
}

void
log_defer_descriptions (struct dm_log *log)
{
  bool any = false;

  for (unsigned int i = 0; i <= LOG_RECORD; i++) {
    struct log_leg *leg = &log->legs[i];

    if (!leg->is_renamed)
      continue;
    leg->is_renamed = log_room_for (log, leg->info.described, 0) != log->current;
    if (leg->is_renamed) {
      leg->info.described = log->super.legs[i].described;
      leg->info.revision = log->super.legs[i].revision;
      any = true;
    }
  }
  if (any)
    g_message ("the file system of the log is full: new descriptions are left to the next start");
}
