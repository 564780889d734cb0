/* dmio
 * Copyright the dmio authors
 * SPDX-License-Identifier: BSD-3-Clause
 */

/* Making the log of a new mirror, and the sizes of logs. */

#include <config.h>

#include <inttypes.h>
#include <string.h>

#include <glib.h>

#include "dm-log/log-private.h"

/*----------------------------------------------------------------------
 * Sizes
 */

sector_t
dm_log_default_chunk (sector_t volume)
{
  sector_t chunk = DM_LOG_DEFAULT_MIN_CHUNK;

  while (chunk < DM_LOG_MAX_CHUNK && chunk * DM_LOG_DEFAULT_CHUNKS < volume)
    chunk *= 2;
  return chunk;
}

sector_t
dm_log_least_sectors (sector_t volume, sector_t chunk)
{
  struct log_geometry g;

  if (!log_geometry_init (&g, volume, chunk, log_least_blocks (volume, chunk)))
    return 0;
  return log_copy_sectors (&g);
}

sector_t
dm_log_copy_sectors (sector_t volume, sector_t chunk)
{
  struct log_geometry g;

  if (!log_geometry_init (&g, volume, chunk, 0))
    return 0;
  return (sector_t) g.blocks * LOG_BLOCK_SECTORS;
}

sector_t
dm_log_new_copy_sectors (sector_t volume, sector_t chunk)
{
  struct log_geometry g;

  if (!log_geometry_init (&g, volume, chunk, 0))
    return 0;
  return (sector_t) log_where_at (&g, LOG_MAX_COPIES) * LOG_BLOCK_SECTORS;
}

void
dm_log_copy_sizes (struct dm_log *log, sector_t *least, sector_t *whole)
{
  pthread_mutex_lock (&log->lock);
  *least = dm_log_least_sectors (log->g.volume, log->g.chunk);
  *whole = (sector_t) log_where_at (&log->g, LOG_MAX_COPIES) * LOG_BLOCK_SECTORS;
  pthread_mutex_unlock (&log->lock);
}

/*----------------------------------------------------------------------
 * A new log
 */

void
log_random_uuid (unsigned char uuid[LOG_UUID])
{
  uint64_t random[2] = { log_random (), log_random () };

  memcpy (uuid, random, LOG_UUID);
  uuid[6] = (uuid[6] & 0x0f) | 0x40; /* version 4 */
  uuid[8] = (uuid[8] & 0x3f) | 0x80;
}

static bool
new_legs (struct dm_log *log, unsigned int num_legs,
          const struct dm_log_leg *legs)
{
  struct log_map *map;
  unsigned int i;

  log->num_legs = num_legs;
  for (i = 0; i < num_legs; i++) {
    log->legs[i].names = log_copy_names (&legs[i]);
    log->legs[i].info = (struct log_super_leg) {
      .state = legs[i].state, .sectors = legs[i].sectors,
      .stamp = legs[i].stamp, .until = legs[i].until,
      .cache = log_cache_id (legs[i].cache),
      .number = i, .described = i, .replaces = -1, .is_new = legs[i].state != DM_LOG_IN_SYNC,
    };
    map = &log->out_of_sync[i];
    if (!log_map_init (log, map))
      return false;
    if (legs[i].state == DM_LOG_IN_SYNC)
      continue;
    log_fill_bits (map->wanted, log->g.chunks);
    log_fill_bits (map->staged, log->g.chunks);
    log_fill_bits (map->disk, log->g.chunks);
  }
  return true;
}

/* Write all copies.  If one fails, erase the others. */
static bool
write_new (struct dm_log *log, char **error)
{
  unsigned long all = ~0UL >> (LOG_MAX_COPIES - log->num_copies), used;

  pthread_mutex_lock (&log->lock);
  used = log_bring_in (log, all, LOG_LABEL_NEW);
  pthread_mutex_unlock (&log->lock);
  if (used == all) {
    log_put_labels (log, all);  /* until now they were labelled as LOG_LABEL_NEW */
    return true;
  }
  log_erase (log, &log->writer, used, LOG_LABEL_NEW);
  log_refuse (error, "log copy %s: it cannot be written, so the new log was not "
              "made; leave it out, or mend what the warning before says",
              log->copies[__builtin_ctzl (all & ~used)].name);
  return false;
}

static bool
check_new (unsigned int num_copies, const struct dm_log_copy *copies,
           const struct log_geometry *g, unsigned int num_legs,
           const struct dm_log_leg *legs, char **error)
{
  const sector_t needed = (sector_t) g->blocks * LOG_BLOCK_SECTORS;
  unsigned int i;

  if (num_copies == 0 || num_copies > LOG_MAX_COPIES) {
    log_refuse (error, "a log has 1 to %d copies, not %u", LOG_MAX_COPIES,
                num_copies);
    return false;
  }
  if (num_legs == 0 || num_legs > LOG_MAX_LEGS) {
    log_refuse (error, "a mirror has 1 to %d regions, not %u", LOG_MAX_LEGS,
                num_legs);
    return false;
  }
  for (i = 0; i < num_copies; i++)
    if (copies[i].region.count < needed) {
      log_refuse (error, "log copy %s: it has %" PRIu64 " sectors, but %" PRIu64
                  " are needed; give it more room, or choose larger chunks with chunk=",
                  copies[i].name, copies[i].region.count, needed);
      return false;
    }
  for (i = 0; i < num_legs; i++)
    if (strlen (legs[i].id) > DM_LOG_MAX_ID) {
      log_refuse (error, "region %u (%s): the name is longer than the %d bytes "
                  "that the log has for it; use a shorter one", i, legs[i].id,
                  DM_LOG_MAX_ID);
      return false;
    }
  return true;
}

struct dm_log *
dm_log_new (const unsigned char *uuid, const char *record,
            unsigned int num_copies, const struct dm_log_copy *copies,
            sector_t volume, sector_t chunk, unsigned int num_legs,
            const struct dm_log_leg *legs, char **error)
{
  unsigned char random[LOG_UUID];
  struct log_geometry g;
  struct dm_log *log;
  unsigned int i;

  *error = NULL;
  if (!log_geometry_init (&g, volume, chunk, 0)) {
    log_refuse (error, "a volume of %" PRIu64 " sectors cannot have chunks of "
                "%" PRIu64 ": use a power of two from %d to %" PRIu64 " of which "
                "the volume has at most %" PRIu64, volume, chunk,
                DM_LOG_MIN_CHUNK, DM_LOG_MAX_CHUNK, DM_LOG_MAX_CHUNKS);
    return NULL;
  }
  for (i = 0; i < num_copies; i++)      /* all copies of a new log have one layout */
    log_geometry_fit (&g, copies[i].region.count);
  if (!check_new (num_copies, copies, &g, num_legs, legs, error))
    return NULL;

  if (uuid == NULL)
    log_random_uuid (random);
  log = log_alloc (&g, uuid != NULL ? uuid : random);
  if (log == NULL)
    goto no_memory;
  for (i = 0; i < num_copies; i++)
    log_new_copy (log, &copies[i]);
  if (!new_legs (log, num_legs, legs))
    goto no_memory;
  if (record != NULL && num_legs <= DM_LOG_RECORD_LEGS) {
    log->legs[LOG_RECORD].names.id = g_strdup (record);
    log->legs[LOG_RECORD].info = (struct log_super_leg) { .described = num_legs, .revision = 1 };
  }
  log->features = DM_LOG_FEATURES;
  log->super.generation = 1;
  log->super.epoch = log_random ();
  log->super_wanted++;
  if (write_new (log, error))
    return log;
  dm_log_free (log);
  return NULL;

 no_memory:
  log_refuse (error, "not enough memory for the log; choose larger chunks with chunk=");
  dm_log_free (log);
  return NULL;
}
