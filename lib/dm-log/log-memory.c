/* dmio
 * Copyright the dmio authors
 * SPDX-License-Identifier: BSD-3-Clause
 */

/* Allocating a log, and functions that return parts of its state.  All memory that commits need is
 * allocated here, in advance: a write must not fail, or wait, for memory.  (GLib allocates only
 * some bytes for a checksum.)
 */

#include <config.h>

#include <errno.h>
#include <stdarg.h>
#include <stdlib.h>
#include <string.h>
#include <sys/random.h>

#include "dm-log/log-private.h"

void
log_refuse (char **error, const char *fmt, ...)
{
  va_list args;

  va_start (args, fmt);
  *error = g_strdup_vprintf (fmt, args);
  va_end (args);
}

uint64_t
log_random (void)
{
  uint64_t value;
  ssize_t r;

  do
    r = getrandom (&value, sizeof value, 0);
  while (r == -1 && errno == EINTR);
  if (r != sizeof value)
    g_error ("getrandom: %s", g_strerror (errno));
  return value;
}

static bool
alloc_words (uint64_t **words, size_t n)
{
  *words = g_try_new0 (uint64_t, n);
  return *words != NULL;
}

bool
log_map_init (struct dm_log *log, struct log_map *map)
{
  bool ok = alloc_words (&map->wanted, log->g.map_words);

  ok = ok && alloc_words (&map->disk, log->g.map_words);
  ok = ok && alloc_words (&map->staged, log->g.map_words);
  ok = ok && alloc_words (&map->doubtful, log->g.map_words);
  if (!ok)
    log_map_fini (map);
  return ok;
}

void
log_map_fini (struct log_map *map)
{
  g_free (map->wanted);
  g_free (map->disk);
  g_free (map->staged);
  g_free (map->doubtful);
  memset (map, 0, sizeof *map);
}

struct dm_log *
log_alloc (const struct log_geometry *g, const unsigned char *uuid)
{
  struct dm_log *log = g_new0 (struct dm_log, 1);
  bool ok;

  log->g = *g;
  memcpy (log->uuid, uuid, LOG_UUID);
  memcpy (log->super.uuid, uuid, LOG_UUID);
  log->super.volume = g->volume;
  log->super.chunk = g->chunk;
  log->super.map_blocks = g->map_blocks;
  log_uuid_string (uuid, log->uuid_string);
  log->block_words = (g->blocks + 63) / 64;
  log->wide.often = LOG_WIDE_OFTEN;
  pthread_mutex_init (&log->lock, NULL);
  pthread_cond_init (&log->progress, NULL);

  ok = log_map_init (log, &log->dirty) && log_writer_init (&log->writer);
  ok = ok && alloc_words (&log->touched, g->map_words);
  ok = ok && alloc_words (&log->chosen, g->map_words);
  ok = ok && alloc_words (&log->unreconciled, g->map_words);
  ok = ok && alloc_words (&log->wide.marks, g->map_words);
  ok = ok && alloc_words (&log->exact.noted, g->map_words);
  ok = ok && alloc_words (&log->exact.writing, DM_LOG_MAX_CHUNKS / LOG_BLOCK_BITS / 64 + 1);
  ok = ok && alloc_words (&log->sets, log->block_words);
  ok = ok && alloc_words (&log->clears, log->block_words);
  ok = ok && alloc_words (&log->missed, log->block_words);
  ok = ok && alloc_words (&log->set_blocks, log->block_words);
  ok = ok && alloc_words (&log->clear_blocks, log->block_words);
  log->in_flight = g_try_new0 (uint16_t, g->map_words * 64); /* the volume can grow */
  log->differs = g_try_new0 (uint16_t, g->map_words * 64);
  if (ok && log->in_flight != NULL && log->differs != NULL)
    return log;
  dm_log_free (log);
  return NULL;
}

/* An array that there is gets more zeroes at its end.  Without memory it stays as it is, and *OK becomes false. */
static void *
lengthen (void *array, size_t old_bytes, size_t bytes, bool *ok)
{
  void *longer = array != NULL && *ok ? g_try_malloc0 (bytes) : NULL;

  if (longer == NULL) {
    *ok = *ok && array == NULL;
    return array;
  }
  memcpy (longer, array, old_bytes);
  g_free (array);
  return longer;
}

static void
lengthen_map (struct log_map *map, size_t old_bytes, size_t bytes, bool *ok)
{
  map->wanted = lengthen (map->wanted, old_bytes, bytes, ok);
  map->disk = lengthen (map->disk, old_bytes, bytes, ok);
  map->staged = lengthen (map->staged, old_bytes, bytes, ok);
  map->doubtful = lengthen (map->doubtful, old_bytes, bytes, ok);
}

/* All that has a bit or a counter for each chunk. */
static bool
lengthen_all (struct dm_log *log, const struct log_geometry *g)
{
  const size_t old = log->g.map_words * sizeof (uint64_t), bytes = g->map_words * sizeof (uint64_t);
  const size_t counters = 8 * sizeof (uint16_t); /* for one byte of a bitmap */
  bool ok = true;

  lengthen_map (&log->dirty, old, bytes, &ok);
  for (unsigned int i = 0; i < LOG_MAX_LEGS; i++)
    lengthen_map (&log->out_of_sync[i], old, bytes, &ok);
  log->touched = lengthen (log->touched, old, bytes, &ok);
  log->chosen = lengthen (log->chosen, old, bytes, &ok);
  log->unreconciled = lengthen (log->unreconciled, old, bytes, &ok);
  log->wide.marks = lengthen (log->wide.marks, old, bytes, &ok);
  log->exact.noted = lengthen (log->exact.noted, old, bytes, &ok);
  log->lost = lengthen (log->lost, old, bytes, &ok);
  log->in_flight = lengthen (log->in_flight, old * counters, bytes * counters, &ok);
  log->differs = lengthen (log->differs, old * counters, bytes * counters, &ok);
  return ok;
}

/* Give a set of blocks the numbers that they have in G.  No number gets lower, so the last goes first. */
static void
renumber (const struct dm_log *log, const struct log_geometry *g, uint64_t *blocks)
{
  for (unsigned int block = log->g.blocks; block-- > LOG_DIRTY_AT;)
    if (log_test_bit (blocks, block)) {
      blocks[block / 64] &= ~(UINT64_C (1) << block % 64);
      log_flag_block (blocks, log_block_at (g, log_place (&log->g, block)));
    }
}

bool
log_enlarge (struct dm_log *log, unsigned int map_blocks)
{
  uint64_t **const sets[] = { &log->sets, &log->clears, &log->missed, &log->set_blocks, &log->clear_blocks };
  struct log_geometry g;
  bool ok = log_geometry_init (&g, log->g.volume, log->g.chunk, map_blocks) && lengthen_all (log, &g);
  const unsigned int words = (g.blocks + 63) / 64;

  for (size_t i = 0; i < G_N_ELEMENTS (sets); i++)
    *sets[i] = lengthen (*sets[i], log->block_words * sizeof (uint64_t), words * sizeof (uint64_t), &ok);
  if (!ok)
    return false;
  for (size_t i = 0; i < G_N_ELEMENTS (sets); i++)
    renumber (log, &g, *sets[i]);
  log->block_words = words;
  log->g.map_blocks = g.map_blocks; /* not the chunk, which is read without the lock */
  log->g.map_words = g.map_words;
  log->g.blocks = g.blocks;
  return true;
}

void
dm_log_set_sink (struct dm_log *log, struct notice_sink sink)
{
  log->sink = sink;
}

void
dm_log_listen (struct dm_log *log, void (*changed) (void *context), void *context)
{
  log->changed = changed;
  log->context = context;
}

const struct notice_sink *
dm_log_sink (const struct dm_log *log)
{
  return &log->sink;
}

void
dm_log_free (struct dm_log *log)
{
  unsigned int i;

  if (log == NULL)
    return;
  pthread_mutex_lock (&log->lock);
  log_await_hanging (log, ~0UL);        /* the caller closes the devices */
  pthread_mutex_unlock (&log->lock);
  log_names_clear (&log->legs[LOG_RECORD].names);
  for (i = 0; i < LOG_MAX_LEGS; i++) {
    log_names_clear (&log->legs[i].names);
    log_map_fini (&log->out_of_sync[i]);
  }
  for (i = 0; i < log->num_copies; i++) {
    g_free (log->copies[i].name);
    g_free (log->copies[i].place);
    g_free (log->copies[i].leg);
  }
  g_slist_free_full (log->old_strings, g_free);
  for (i = 0; i < LOG_MAX_COPIES; i++)
    g_free (log->places[i]);
  log_map_fini (&log->dirty);
  log_writer_fini (&log->writer);
  g_free (log->touched);
  g_free (log->chosen);
  g_free (log->unreconciled);
  g_free (log->wide.marks);
  g_free (log->exact.noted);
  g_free (log->exact.writing);
  g_free (log->lost);
  g_free (log->sets);
  g_free (log->clears);
  g_free (log->missed);
  g_free (log->set_blocks);
  g_free (log->clear_blocks);
  g_free (log->in_flight);
  g_free (log->differs);
  pthread_mutex_destroy (&log->lock);
  pthread_cond_destroy (&log->progress);
  g_free (log);
}

struct log_map *
log_map_at (struct dm_log *log, unsigned int block, unsigned int *word)
{
  struct log_place place = log_place (&log->g, block);

  *word = place.index * LOG_BLOCK_WORDS;
  if (place.type == LOG_DIRTY)
    return &log->dirty;
  return place.type == LOG_OUT_OF_SYNC ? &log->out_of_sync[place.slot] : NULL;
}

unsigned int
log_block_of (const struct dm_log *log, const struct log_map *map,
              uint64_t bit)
{
  unsigned int index = bit / LOG_BLOCK_BITS;

  if (map == &log->dirty)
    return LOG_DIRTY_AT + index;
  return log_leg_at (&log->g, map - log->out_of_sync) + 1 + index;
}

static unsigned int
free_number (const struct dm_log *log)
{
  uint64_t used = 0;
  unsigned int i;

  for (i = 0; i < log->num_copies; i++)
    if (log_is_there (&log->copies[i]))
      used |= UINT64_C (1) << log->copies[i].number;
  return __builtin_ctzll (~(used | log->seats) != 0 ? ~(used | log->seats) : ~used);
}

void
log_lay_out (const struct dm_log *log, struct log_copy *copy)
{
  copy->layout = log->g;
  copy->too_small = !log_geometry_fit (&copy->layout, copy->room);
}

struct log_copy *
log_new_copy (struct dm_log *log, const struct dm_log_copy *copy)
{
  unsigned int slot = log_free_slot (log);
  struct log_copy *c = &log->copies[slot];

  *c = (struct log_copy) { .number = free_number (log) };
  c->region = copy->region;
  if (c->region.bdev != NULL)
    __atomic_store_n (&c->region.bdev->check_return, true, __ATOMIC_RELEASE);
  c->name = g_strdup (copy->name);
  if (copy->place != NULL && strlen (copy->place) <= DM_LOG_MAX_ID)
    c->first_place = c->place = g_strdup (copy->place);
  c->leg = g_strdup (copy->leg);
  c->room = copy->region.count;
  log_lay_out (log, c);
  c->newest = 1;
  c->superseded = true;
  log->num_copies = MAX (log->num_copies, slot + 1);
  return c;
}

unsigned long
log_released (const struct dm_log *log)
{
  unsigned long copies = 0;
  unsigned int i;

  for (i = 0; i < log->num_copies; i++)
    if (log->copies[i].released)
      copies |= 1UL << i;
  return copies;
}

unsigned long
log_same_layout (const struct dm_log *log, unsigned long copies)
{
  const struct log_geometry *first = &log->copies[__builtin_ctzl (copies)].layout;
  unsigned long same = 0;

  for (; copies != 0; copies &= copies - 1)
    if (log->copies[__builtin_ctzl (copies)].layout.map_blocks == first->map_blocks &&
        log->copies[__builtin_ctzl (copies)].layout.extension == first->extension)
      same |= 1UL << __builtin_ctzl (copies);
  return same;
}

struct log_names
log_copy_names (const struct dm_log_leg *leg)
{
  return (struct log_names) {
    .name = g_strdup (leg->name), .id = g_strdup (leg->id),
    .identity = g_strdup (leg->identity), .options = g_strdup (leg->options),
  };
}

int
log_leg_of (const struct dm_log *log, const struct log_copy *copy)
{
  for (unsigned long legs = log_all_legs (log); copy->leg != NULL && legs != 0; legs &= legs - 1)
    if (g_strcmp0 (log->legs[__builtin_ctzl (legs)].names.id, copy->leg) == 0)
      return __builtin_ctzl (legs);
  return -1;
}

void
log_flag_all (const struct dm_log *log, uint64_t *blocks)
{
  unsigned int n = log_used_blocks (&log->g, log->num_legs), i;
  unsigned long legs = log_all_legs (log);

  for (i = LOG_DIRTY_AT; i < n; i++)
    if (log_place (&log->g, i).type != LOG_LEG)
      log_flag_block (blocks, i);
  for (; legs != 0; legs &= legs - 1)
    log_flag_block (blocks, log_leg_at (&log->g, log->legs[__builtin_ctzl (legs)].info.described));
  if (log_has_record (log))
    log_flag_block (blocks, log_leg_at (&log->g, log->legs[LOG_RECORD].info.described));
}

/*----------------------------------------------------------------------
 * The state of the log
 */

sector_t
dm_log_volume (struct dm_log *log)
{
  sector_t volume;

  pthread_mutex_lock (&log->lock);
  volume = log->g.volume;
  pthread_mutex_unlock (&log->lock);
  return volume;
}

sector_t
dm_log_chunk (const struct dm_log *log)
{
  return log->g.chunk;
}

const char *
dm_log_uuid (const struct dm_log *log)
{
  return log->uuid_string;
}

unsigned int
dm_log_num_legs (struct dm_log *log)
{
  unsigned int n;

  pthread_mutex_lock (&log->lock);
  n = log->num_legs;
  pthread_mutex_unlock (&log->lock);
  return n;
}

void
dm_log_get_leg (struct dm_log *log, unsigned int leg,
                struct dm_log_leg *info)
{
  const struct log_leg *l = &log->legs[leg];

  pthread_mutex_lock (&log->lock);
  *info = (struct dm_log_leg) {
    .id = l->names.id, .name = l->names.name, .identity = l->names.identity,
    .options = l->names.options, .label = l->info.stamp.valid ? 0 : l->info.label,
    .number = l->info.number, .replaces = l->info.replaces,
    .state = l->info.state, .sectors = l->info.sectors,
    .stamp = l->info.stamp, .until = l->info.until, .cache = l->info.cache,
    .condemned = l->info.condemned, .foreign = l->info.foreign, .is_labelled = l->info.label != 0,
  };
  for (unsigned int i = 0; i < log->num_copies; i++)
    info->is_labelled |= log->copies[i].leg != NULL && g_strcmp0 (log->copies[i].leg, l->names.id) == 0;
  pthread_mutex_unlock (&log->lock);
}

struct record *
dm_log_record (struct dm_log *log)
{
  g_autofree char *text = NULL;

  pthread_mutex_lock (&log->lock);
  text = g_strdup ((log->legs[LOG_RECORD].former ?: &log->legs[LOG_RECORD].names)->id);
  pthread_mutex_unlock (&log->lock);
  return record_parse (text);
}

struct dm_log_progress
dm_log_progress (struct dm_log *log)
{
  struct dm_log_progress progress;

  pthread_mutex_lock (&log->lock);
  progress = (struct dm_log_progress) { log->known.generation, log->durable_epoch, log->durable_sequence, "",
                                        log->recorded, log->dead && log->voters == 0 };
  g_strlcpy (progress.owner, log->term.owner, sizeof progress.owner);
  pthread_mutex_unlock (&log->lock);
  return progress;
}

uint64_t
dm_log_next_dirty (struct dm_log *log, uint64_t first)
{
  pthread_mutex_lock (&log->lock);
  first = log_next_bit (log->dirty.wanted, first, log->g.chunks);
  pthread_mutex_unlock (&log->lock);
  return first;
}

bool
dm_log_is_dirty (struct dm_log *log)
{
  bool dirty;

  pthread_mutex_lock (&log->lock);
  dirty = log_next_bit (log->dirty.wanted, 0, log->g.chunks) < log->g.chunks;
  pthread_mutex_unlock (&log->lock);
  return dirty;
}

uint64_t
dm_log_count_dirty (struct dm_log *log)
{
  uint64_t n = 0;
  unsigned int i;

  pthread_mutex_lock (&log->lock);
  for (i = 0; i < log->g.map_words; i++)
    n += __builtin_popcountll (log->dirty.wanted[i]);
  pthread_mutex_unlock (&log->lock);
  return n;
}

unsigned int
dm_log_copies (struct dm_log *log, unsigned int *all)
{
  unsigned int n, i;

  *all = 0;
  pthread_mutex_lock (&log->lock);
  /* A dead log that is being written again has copies in current that are not in use yet. */
  n = log->dead ? 0 : __builtin_popcountl (log->current);
  for (i = 0; i < log->num_copies; i++)
    *all += log_is_there (&log->copies[i]);
  pthread_mutex_unlock (&log->lock);
  return n;
}

void
log_replace_string (struct dm_log *log, char **string, const char *new)
{
  log->old_strings = g_slist_prepend (log->old_strings, *string);
  __atomic_store_n (string, g_strdup (new), __ATOMIC_RELEASE);
}
