/* dmio
 * Copyright the dmio authors
 * SPDX-License-Identifier: BSD-3-Clause
 */

/* The places of all copies, which each copy records so that a message can say where a missing one
 * is.  They are written outside of commits.  If they cannot be written or read, they are not
 * known.
 *
 * Threads: log->places and the copies change later only in dm_log_add_copy and dm_log_remove_copy.
 * They set restoring and leading, and writers of places have set one of these.
 */

#include <config.h>

#include <string.h>

#include "base/clock.h"
#include "dm-io/salvage.h"
#include "dm-log/log-private.h"
#include "dm-log/log-read.h"

/* True if a copy is long enough for the blocks with places. */
static bool
has_room (const struct log_geometry *g, const struct io_region *region)
{
  return region->count >=
    (sector_t) log_where_at (g, LOG_MAX_COPIES) * LOG_BLOCK_SECTORS;
}

/* Read a buffer full of places, from copy number FIRST on and before END. */
static void
read_run (const struct log_geometry *g, const struct io_region *region,
          const struct log_writer *writer, unsigned int first, unsigned int end)
{
  log_read_blocks (region, log_where_at (g, first), MIN (LOG_BUFFER_BLOCKS, end - first), writer->buffer);
}

G_STATIC_ASSERT (LOG_MAX_COPIES % LOG_BUFFER_BLOCKS == 0);

void
log_read_where (const struct log_geometry *g, const unsigned char *uuid,
                const struct io_region *region,
                const struct log_writer *writer, char *places[LOG_MAX_COPIES], unsigned int n)
{
  unsigned int i, at;

  if (!has_room (g, region))
    return;
  for (i = 0; i < n; i++) {
    at = i % LOG_BUFFER_BLOCKS;
    if (at == 0)
      read_run (g, region, writer, i, n);
    if (places[i] == NULL)
      places[i] = log_decode_where (writer->buffer + at * LOG_BLOCK, uuid, i,
                                    writer->checksum);
  }
}

/* The place of the copy with this number.  A copy there is now comes before a recorded one, which
 * may have had the number earlier.
 */
const char *
log_place_of (const struct dm_log *log, unsigned int number)
{
  unsigned int i;

  for (i = 0; i < log->num_copies; i++)
    if (log_is_there (&log->copies[i]) && log->copies[i].number == number)
      return log->copies[i].place;
  return log->places[number];
}

/* Write the place of copy NUMBER if it has changed, or the block IS_BAD.  BLOCK is the old block; it is overwritten. */
static bool
write_one (struct dm_log *log, const struct log_copy *copy,
           const struct log_writer *writer, unsigned int number, void *block, bool is_bad)
{
  const struct io_region *region = &copy->region;
  const struct io_region where = {
    .bdev = region->bdev,
    .sector = region->sector +
      (sector_t) log_where_at (&copy->layout, number) * LOG_BLOCK_SECTORS,
    .count = LOG_BLOCK_SECTORS,
  };
  const struct dm_io_request request = {
    .op = DM_IO_WRITE, .flags = DM_IO_FUA,
    .mem = { .type = DM_IO_VM, .length = LOG_BLOCK, .ptr.vm = block },
  };
  const char *place = log_place_of (log, number);
  g_autofree char *known = log_decode_where (block, log->uuid, number,
                                             writer->checksum);

  if (g_strcmp0 (known, place) == 0 && !is_bad)
    return true;
  log_encode_where (block, log->uuid, number, place != NULL ? place : "",
                    writer->checksum);
  return dm_io (&request, 1, &where, NULL) == 0;
}

static bool
write_all (struct dm_log *log, const struct log_copy *copy,
           const struct log_writer *writer)
{
  unsigned int i, at;
  bool ok = true;
  int bad = -1;

  for (i = 0; i < LOG_MAX_COPIES; i++) {
    at = i % LOG_BUFFER_BLOCKS;
    if (at == 0) {
      read_run (&copy->layout, &copy->region, writer, i, LOG_MAX_COPIES);
      bad = salvage_only_unread (writer->buffer, LOG_BUFFER_BLOCKS);
    }
    ok = write_one (log, copy, writer, i, writer->buffer + at * LOG_BLOCK, (int) at == bad) && ok;
  }
  return ok;
}

bool
log_records_places (const struct log_copy *copy)
{
  return has_room (&copy->layout, &copy->region);
}

struct placing {
  struct dm_log *log;
  unsigned long written;        /* atomic */
};

static void
write_places (void *placing, unsigned int i, const struct log_writer *writer)
{
  struct placing *p = placing;
  const struct log_copy *copy = &p->log->copies[i];

  if (log_records_places (copy) && write_all (p->log, copy, writer))
    __atomic_or_fetch (&p->written, 1UL << i, __ATOMIC_RELAXED);
}

unsigned long
log_write_where (struct dm_log *log, const struct log_writer *writer,
                 unsigned long copies)
{
  struct placing p = { log, 0 };

  log_fan_out (log, copies, writer, write_places, &p);
  return p.written;
}

char *
dm_log_missing_copies (const struct dm_log *log)
{
  GString *names = g_string_new (NULL);
  uint64_t left = log->unaccounted;
  unsigned int i;

  for (; left != 0; left &= left - 1) {
    i = __builtin_ctzll (left);
    g_string_append (names, names->len > 0 ? ", " : "");
    if (log->places[i] != NULL)
      g_string_append (names, log->places[i]);
    else
      g_string_append_printf (names, "copy number %u", i);
  }
  return g_string_free (names, names->len == 0);
}

bool
dm_log_get_copy (struct dm_log *log, unsigned int i,
                 struct dm_log_copy_status *status)
{
  const struct log_copy *copy;
  unsigned int slot = 0;
  bool found;

  pthread_mutex_lock (&log->lock);
  for (; slot < log->num_copies; slot++)
    if (log_is_there (&log->copies[slot]) && i-- == 0)
      break;
  found = slot < log->num_copies;
  if (found) {
    copy = &log->copies[slot];

    /* A copy that has failed is current until the end of a commit, which may hang on another. */
    const unsigned long working = log->current & ~__atomic_load_n (&log->stumbled, __ATOMIC_RELAXED);
    const int leg = copy->pace.legs != 0 ? __builtin_ctzl (copy->pace.legs) : log_leg_of (log, copy);

    *status = (struct dm_log_copy_status) {
      .leg_number = leg >= 0 ? (int) log->legs[leg].info.number : -1,
      .number = copy->number, .place = copy->place, .first_place = copy->first_place,
      .bdev = copy->region.bdev, .leg = copy->leg, .held_open = copy->held_open, .is_slow = copy->pace.rests,
      .is_key_refused = __atomic_load_n (&bdev_whole (copy->region.bdev)->is_key_refused, __ATOMIC_RELAXED),
      .timed_out_at = copy->pace.timed_out_at,
      .in_use = !log->dead && working & 1UL << slot && !copy->displaced &&
        !bdev_shares_failure (copy->region.bdev),
      .rejoins = log_rejoining (log) & 1UL << slot,
      .on_server = bdev_is_on_server (copy->region.bdev),
      .old_server = bdev_is_on_old_server (copy->region.bdev),
      .reach = bdev_reach (copy->region.bdev),
      .cannot_flush = bdev_cannot_flush (copy->region.bdev),
      .reachable = !bdev_is_away (copy->region.bdev),
      .is_outbid = bdev_is_outbid (copy->region.bdev),
      .oldest_request = request_age_sample (&copy->region.bdev->age, clock_now ()),
    };
  }
  pthread_mutex_unlock (&log->lock);
  return found;
}
