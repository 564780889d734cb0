/* dmio
 * Copyright the dmio authors
 * SPDX-License-Identifier: BSD-3-Clause
 */

/* Merging the bitmaps of all current copies: a bit is set if it is set on any copy.  Where no copy
 * has a valid block, all bits of the block are set (S3).  The description of a leg is read from any
 * copy, also an outdated one, that has it as the ruling superblock says.
 */

#include <config.h>

#include <errno.h>
#include <inttypes.h>
#include <pthread.h>
#include <stdlib.h>
#include <string.h>

#include <glib.h>

#include "base/clock.h"
#include "dm-io/salvage.h"
#include "dm-log/log-choose.h"
#include "dm-log/log-duplicates.h"

/* So many blocks are read at a time: all bitmaps of a few legs, with chunks of the default size. */
#define RUN_BLOCKS 512

/* What was found in the copies so far. */
struct merge {
  struct dm_log *log;
  const struct log_finds *finds;
  pthread_mutex_t lock;         /* owns the rest, and the log, while copies are read at once; a leaf */
  void **seen;                  /* by block: what the first copy had on which it was valid, or NULL */
  uint64_t *differs;            /* blocks invalid on a copy, or not equal on all */
  uint64_t newest;              /* highest sequence of a block */
};

/* Most blocks are the same on all copies, and their checksums are computed only once. */
static void
merge_block (struct merge *m, struct log_place place, const void *data, GChecksum *checksum)
{
  const unsigned int block = log_block_at (&m->log->g, place);
  uint64_t words[LOG_BLOCK_WORDS], sequence;
  struct log_map *map;
  unsigned int word;

  map = log_map_at (m->log, block, &word);
  if (map == NULL || (m->seen[block] != NULL && memcmp (m->seen[block], data, LOG_BLOCK) == 0))
    return;
  if (log_decode_map (data, m->log->uuid, place, words, &sequence,
                      checksum) != LOG_VALID) {
    log_flag_block (m->differs, block);
    return;
  }
  m->newest = MAX (m->newest, sequence);
  if (m->seen[block] == NULL)
    m->seen[block] = memcpy (g_malloc (LOG_BLOCK), data, LOG_BLOCK);
  else if (memcmp (map->disk + word, words, sizeof words) != 0)
    log_flag_block (m->differs, block);
  for (unsigned int i = 0; i < LOG_BLOCK_WORDS; i++)
    map->disk[word + i] |= words[i];
}

/* The buffer of WRITER does if the part is short, or there is no memory for a larger one. */
static void
merge_part (struct merge *m, const struct log_geometry *layout, const struct io_region *region,
            unsigned int first, unsigned int n, const struct log_writer *writer)
{
  const unsigned int wanted = MIN (n - first, RUN_BLOCKS);
  void *large = NULL;
  const bool is_large = wanted > LOG_BUFFER_BLOCKS && posix_memalign (&large, LOG_BLOCK, wanted * LOG_BLOCK) == 0;
  unsigned char *buffer = is_large ? large : writer->buffer;
  unsigned int block, i, run;

  for (block = first; block < n; block += run) {
    run = MIN (n - block, is_large ? wanted : LOG_BUFFER_BLOCKS);
    log_read_blocks (region, block, run, buffer);
    pthread_mutex_lock (&m->lock);
    for (i = 0; i < run; i++)
      merge_block (m, log_place (layout, block + i), buffer + i * LOG_BLOCK, writer->checksum);
    pthread_mutex_unlock (&m->lock);
  }
  if (is_large)
    free (large);
}

static void
merge_copy (void *merge, unsigned int copy, const struct log_writer *writer)
{
  struct merge *m = merge;
  const struct log_geometry layout = log_layout_of_find (m->finds, &m->finds->find[copy]);
  unsigned int first, end;

  for (unsigned int i = 0; log_used_part (&layout, m->log->num_legs, i, &first, &end); i++)
    merge_part (m, &layout, &m->finds->copies[copy].region, first, end, writer);
}

/* Where no copy has a valid block, all chunks are dirty, or out of sync on the leg (S3). */
static void
set_unseen (struct merge *m)
{
  unsigned int n = log_used_blocks (&m->log->g, m->log->num_legs);
  unsigned int block, word;
  struct log_map *map;
  uint64_t bit, end;

  for (block = LOG_DIRTY_AT; block < n; block++) {
    map = log_map_at (m->log, block, &word);
    if (map == NULL || m->seen[block] != NULL)
      continue;
    log_flag_block (m->differs, block);
    end = MIN ((uint64_t) word * 64 + LOG_BLOCK_BITS, m->log->g.chunks);
    for (bit = (uint64_t) word * 64; bit < end; bit += 64)
      map->disk[bit / 64] |= log_bits (bit, end);
  }
}

struct wanted_names {
  struct merge *merge;
  unsigned int leg;
};

/* Read the description of a leg from this copy.  If the copy has none that is valid, it has to be
 * written there.
 */
static void
read_names (void *wanted_names, unsigned int copy, const struct log_writer *writer)
{
  const struct wanted_names *w = wanted_names;
  struct merge *m = w->merge;
  const struct log_geometry layout = log_layout_of_find (m->finds, &m->finds->find[copy]);
  struct log_leg *l = &m->log->legs[w->leg];
  unsigned int block = log_leg_at (&m->log->g, l->info.described);
  struct log_names names;
  const bool is_valid = log_read_names (&m->finds->copies[copy].region, &layout, &m->log->super, w->leg,
                                        writer->buffer, writer->checksum, &names);

  pthread_mutex_lock (&m->lock);
  if (!is_valid)
    log_flag_block (m->differs, block);
  if (l->names.id == NULL)
    l->names = names;
  else
    log_names_clear (&names);
  pthread_mutex_unlock (&m->lock);
}

static bool
find_names (struct log_finds *f, struct merge *m, unsigned int leg)
{
  struct wanted_names wanted = { m, leg };

  log_fan_out_given (f->copies, log_current_finds (f), &f->writer, read_names, &wanted);
  for (unsigned int i = 0; i < f->n; i++)
    if (!f->find[i].current && f->find[i].what == LOG_FIND_VALID && m->log->legs[leg].names.id == NULL)
      read_names (&wanted, i, &f->writer);
  return m->log->legs[leg].names.id != NULL;
}

/* A disk that has dropped out is not damaged.  False with a message in *F->error if a copy no longer
 * gives either of its superblocks.
 */
static bool
copies_still_answer (struct log_finds *f)
{
  for (unsigned int i = 0; i < f->n; i++)
    if (f->find[i].current &&
        log_read_blocks (&f->copies[i].region, LOG_SUPER_AT, 1, f->writer.buffer) != 0 &&
        log_read_blocks (&f->copies[i].region, LOG_SUPER_AT + 1, 1, f->writer.buffer) != 0) {
      log_refuse (f->error, "log copy %s: it has failed while it was being read; start again",
                  log_name_of_find (f, &f->find[i]));
      return false;
    }
  return true;
}

/* True if BLOCK of a copy has something else than the record, or has a bad sector. */
static bool
is_record_damaged_at (struct log_finds *f, const struct io_region *region, unsigned int block)
{
  const struct log_super *super = &f->ruling->super;
  const sector_t at = region->sector + (sector_t) block * LOG_BLOCK_SECTORS;
  const uint64_t until = clock_now () + 2 * NSEC_PER_SEC;
  int error = log_read_blocks (region, block, 1, f->writer.buffer);
  struct log_names names;

  /* A damaged record is forgotten for good, so an error gets time to pass. */
  while (error != 0 && error != EFBIG && clock_now () < until) {
    g_usleep (G_USEC_PER_SEC / 10);
    error = log_read_blocks (region, block, 1, f->writer.buffer);
  }
  if (error != 0)
    return error == EFBIG || salvage_is_bad_sector (region->bdev, at, region->sector) ||
      salvage_is_bad_sector (region->bdev, at, region->sector + LOG_BLOCK_SECTORS);
  if (!log_decode_leg (f->writer.buffer, super->uuid, LOG_RECORD, super->legs[LOG_RECORD].revision,
                       &names, f->writer.checksum))
    return true;
  log_names_clear (&names);
  return false;
}

static bool
is_record_damaged (struct log_finds *f, unsigned int copy)
{
  const struct log_super *super = &f->ruling->super;
  const struct log_geometry layout = log_layout_of_find (f, &f->find[copy]);
  const unsigned int at = log_leg_at (&layout, super->legs[LOG_RECORD].described);
  const unsigned int duplicate =
    log_has_duplicates (super->features, super->num_legs) ? log_duplicate_at (&layout, at) : 0;

  return is_record_damaged_at (f, &f->copies[copy].region, at) &&
    (duplicate == 0 || is_record_damaged_at (f, &f->copies[copy].region, duplicate));
}

/* The log is loaded without a damaged record: see log_check_record.  False with a message in
 * *F->error.
 */
static bool
read_record (struct log_finds *f, struct merge *m)
{
  if (find_names (f, m, LOG_RECORD))
    return true;
  for (unsigned int i = 0; i < f->n; i++)
    if (f->find[i].current && !is_record_damaged (f, i)) {
      log_refuse (f->error, "log copy %s: it has failed while it was being read; start again",
                  log_name_of_find (f, &f->find[i]));
      return false;
    }
  if (f->ruling->super.features & DM_LOG_ROLLBACK) {
    log_refuse (f->error, "log copy %s: the volume may be half rolled back, and the block that names "
                "the snapshot is damaged; name another copy, too, or make a new mirror from a copy "
                "of the snapshot's image", log_name_of_find (f, f->ruling));
    return false;
  }
  m->log->legs[LOG_RECORD].info.revision = 0;
  return true;
}

/* False with a message in *F->error if no copy has the description of a leg. */
static bool
read_all_names (struct log_finds *f, struct merge *m)
{
  unsigned long legs = log_all_legs (m->log);
  unsigned int leg;

  if (log_has_record (m->log) && !read_record (f, m))
    return false;
  for (; legs != 0; legs &= legs - 1) {
    leg = __builtin_ctzl (legs);
    if (find_names (f, m, leg))
      continue;
    if (!copies_still_answer (f))
      return false;
    log_refuse (f->error, "log copy %s: the block with the name of region %u is "
                "damaged; name another copy, too, or make a new mirror: "
                DM_LOG_SET_ASIDE ", name a region that is right first and use init=sync",
                log_name_of_find (f, f->ruling), m->log->legs[leg].info.number);
    return false;
  }
  return true;
}

static bool
merge_all (struct log_finds *f, struct merge *m)
{
  log_fan_out_given (f->copies, log_current_finds (f), &f->writer, merge_copy, m);
  set_unseen (m);
  if (m->newest > f->ruling->super.sequence) {
    log_refuse (f->error, "log copy %s: its newest superblock is damaged: number "
                "%" PRIu64 " has been there, but %" PRIu64 " is the newest that "
                "is valid; name a copy that has it or, if there is none, "
                "make a new mirror: " DM_LOG_SET_ASIDE ", find out which region is "
                "right, name it first and use init=sync",
                log_name_of_find (f, f->ruling), m->newest, f->ruling->super.sequence);
    return false;
  }
  return read_all_names (f, m);
}

bool
log_merge_copies (struct log_finds *f, struct dm_log *log)
{
  struct merge m = { .log = log, .finds = f, .seen = g_new0 (void *, log->g.blocks), .differs = log->sets };
  bool ok;

  pthread_mutex_init (&m.lock, NULL);
  ok = merge_all (f, &m);
  pthread_mutex_destroy (&m.lock);
  for (unsigned int i = 0; i < log->g.blocks; i++)
    g_free (m.seen[i]);
  g_free (m.seen);
  return ok;
}
