/* dmio
 * Copyright the dmio authors
 * SPDX-License-Identifier: BSD-3-Clause
 */

/* Loading a log at a start, from the copies that log-choose.c has found to be current. */

#include <config.h>

#include <inttypes.h>
#include <string.h>

#include <glib.h>

#include "base/clock.h"
#include "base/memory.h"
#include "dm-log/log-choose.h"
#include "dm-log/log-exact.h"

/* Set the out-of-sync bitmap in memory from that on the copies.  On a leg that is not in sync,
 * dirty chunks are out of sync, too.
 */
static void
want_leg (struct dm_log *log, unsigned int leg)
{
  struct log_map *map = &log->out_of_sync[leg];
  unsigned int i;

  for (i = 0; i < log->g.map_words; i++)
    if (log->legs[leg].info.state != DM_LOG_IN_SYNC)
      map->wanted[i] = map->disk[i] | log->dirty.wanted[i];
}

/* Clear the bits beyond the last chunk. */
static void
mask_map (struct dm_log *log, struct log_map *map)
{
  uint64_t chunks = log->g.chunks;
  unsigned int i;

  for (i = chunks / 64; i < log->g.map_words; i++)
    map->disk[i] &= i > chunks / 64 || chunks % 64 == 0 ? 0 :
      log_bits (i * UINT64_C (64), chunks);
}

/* The start writes such a block again: its bits may have to be cleared, or be only in a cache. */
static bool
has_bits (struct dm_log *log, unsigned int block)
{
  unsigned int word;
  const struct log_map *map = log_map_at (log, block, &word);

  return !memory_is_zero (map->disk + word, LOG_BLOCK_WORDS * sizeof (uint64_t)) ||
    !memory_is_zero (map->wanted + word, LOG_BLOCK_WORDS * sizeof (uint64_t));
}

/* The copies' bitmaps are in disk: set the other images from them. */
static void
want (struct dm_log *log, void *buffer)
{
  size_t bytes = log->g.map_words * sizeof (uint64_t);
  unsigned int i, n;

  mask_map (log, &log->dirty);
  memcpy (log->dirty.wanted, log->dirty.disk, bytes);
  memcpy (log->dirty.staged, log->dirty.disk, bytes);
  log_exact_load (log, buffer);
  for (i = 0; i < log->num_legs; i++) {
    mask_map (log, &log->out_of_sync[i]);
    memcpy (log->out_of_sync[i].staged, log->out_of_sync[i].disk, bytes);
    want_leg (log, i);
  }
  memcpy (log->unreconciled, log->dirty.wanted, bytes);
  n = log_used_blocks (&log->g, log->num_legs);
  for (i = LOG_DIRTY_AT; i < n; i++) {
    if (log_place (&log->g, i).type == LOG_OUT_OF_SYNC && has_bits (log, i))
      log_flag_block (log->clears, i);
  }
}

static bool
add_legs (struct dm_log *log)
{
  unsigned int i;

  log->num_legs = log->super.num_legs;
  for (i = 0; i < log->num_legs; i++) {
    log->legs[i].info = log->super.legs[i];
    if (log->legs[i].info.state == DM_LOG_VACANT)
      log->vacant |= 1UL << i;
    if (log->legs[i].info.state == DM_LOG_IN_SYNC)
      log->recorded |= 1UL << i;
    log->legs[i].until = log->legs[i].info.until;
    log->legs[i].stamp = log_stamp_time (&log->legs[i].info);
    if (!log_map_init (log, &log->out_of_sync[i]))
      return false;
  }
  log->legs[LOG_RECORD].info = log->super.legs[LOG_RECORD];
  log->unproven = log->super.unproven;
  log->only_damaged = log->super.only_damaged;
  log->unproven_end = log->g.volume;
  log->features = log->super.features;
  log->absent = log->reusable = log->vacant;
  return true;
}

static void
warn_too_small (struct log_finds *f, const struct log_copy *c, struct log_find *find)
{
  g_warning ("log copy %s: it is not used: it has %" PRIu64 " sectors, but %u "
             "are needed", log_name_of_find (f, find),
             f->copies[find - f->find].region.count,
             c->layout.blocks * LOG_BLOCK_SECTORS);
}

/* A current copy keeps its layout, unless its place has shrunk: then it is written anew. */
static bool
keep_layout (const struct log_finds *f, struct log_copy *c, const struct log_find *find)
{
  const struct log_geometry layout = log_layout_of_find (f, find);

  if (c->region.count < log_copy_sectors (&layout))
    return false;
  c->layout = layout;
  return true;
}

/* True if a copy that was found surely has recorded nothing that the ruling one has not.  That is
 * so for every valid copy, or the start would have been refused.
 */
static bool
knows_no_more (const struct log_find *find, const struct log_super *super)
{
  return (log_is_unfinished (find, super->uuid) && !find->removed) ||
    (find->what == LOG_FIND_VALID && find->labelled &&
     memcmp (find->label_uuid, super->uuid, LOG_UUID) == 0);
}

/* The order in which copies get their numbers: first those in use, which keep them, then other
 * copies of this log, by whose old numbers the ruling superblock may name them.
 */
static unsigned int
rank_of (const struct dm_log *log, const struct log_find *find)
{
  if (find->current && find->labelled)
    return 0;
  return find->labelled &&
    memcmp (find->label_uuid, log->uuid, LOG_UUID) == 0 ? 1 : 2;
}

static bool
is_free (const struct dm_log *log, unsigned int number)
{
  unsigned int i;

  for (i = 0; i < log->num_copies; i++)
    if (log->copies[i].number == number)
      return false;
  return true;
}

/* A voter that has lost its number gets a vote only by coming into use (Q4). */
static bool
must_join_again (const struct dm_log *log, const struct log_find *find)
{
  return log->seats != 0 && !find->labelled && log->current != 0;
}

static bool
lacks_one_super (const struct log_find *find, const struct log_super *ruling)
{
  return find->what == LOG_FIND_VALID && !find->forked && find->super.sequence + 1 == ruling->sequence &&
    log_knows_no_more (&find->super, ruling);
}

static void
add_copies (struct log_finds *f, struct dm_log *log)
{
  uint64_t found = 0;
  struct log_copy *c;
  unsigned int i, pass;
  bool keep;

  for (pass = 0; pass < 3; pass++)
    for (i = 0; i < f->n; i++) {
      if (rank_of (log, &f->find[i]) != pass)
        continue;
      keep = pass < 2 && is_free (log, f->find[i].number) &&
        (log->seats == 0 || log_has_vote (&f->find[i], &log->super));
      c = log_new_copy (log, &f->copies[i]);
      if (keep)
        c->number = f->find[i].number;
      if (f->find[i].what == LOG_FIND_UNREADABLE)
        log->unread |= 1UL << (log->num_copies - 1);
      c->labelled_leg = f->find[i].leg;
      log_note_found (c, &f->find[i]);
      if (!f->find[i].current && keep)
        c->known = f->find[i].what == LOG_FIND_VALID ? log_position_of (&f->find[i].super) : f->find[i].known;
      c->set_back = f->find[i].set_back;
      c->forked = f->find[i].forked;
      c->unread = f->find[i].what == LOG_FIND_UNREADABLE;
      if (f->find[i].doubtful) {
        c->doubt_until = clock_now () + f->copies[i].region.bdev->late;
        c->late_until = clock_since_boot () + f->copies[i].region.bdev->late;
      }
      if (c->too_small)
        warn_too_small (f, c, &f->find[i]);
      else if (f->find[i].current && !must_join_again (log, &f->find[i]) && keep_layout (f, c, &f->find[i])) {
        c->newest = f->find[i].newest;
        c->superseded = false;
        log_note_use (c);
        log->current |= 1UL << (log->num_copies - 1);
        if (pass > 0 || f->find[i].label != LOG_VALID)
          log->unlabelled |= 1UL << (log->num_copies - 1);
        /* A copy that has missed the last superblock must get no blocks with that sequence: its
         * own superblock would then seem to have been lost (log-merge.c).
         */
        log->durable_sequence = MIN (log->durable_sequence,
                                     f->find[i].super.sequence);
        if (f->find[i].super.sequence < log->super.sequence)
          log->behind |= 1UL << (log->num_copies - 1);
        if (log_is_torn (&f->find[i]))
          log->torn |= 1UL << (log->num_copies - 1);
        found |= UINT64_C (1) << c->number;
      }
      else if (lacks_one_super (&f->find[i], &log->super) && !f->find[i].doubtful && !c->region.bdev->read_only)
        log->rejoining |= 1UL << (log->num_copies - 1);
    }
  log->copy_missing = (log->super.copies & ~found) != 0;
  for (i = 0; i < f->n; i++)
    if (knows_no_more (&f->find[i], &log->super))
      found |= UINT64_C (1) << f->find[i].number;
  log->unaccounted = log->super.copies & ~found;
}

static bool
lacks_place_of_voter (const struct dm_log *log)
{
  for (uint64_t left = log->seats; left != 0; left &= left - 1)
    if (log->places[__builtin_ctzll (left)] == NULL)
      return true;
  return false;
}

/* The places that each copy records. */
struct recorded_places {
  const struct log_finds *finds;
  char *(*of_copy)[LOG_MAX_COPIES];
};

static void
read_places (void *recorded_places, unsigned int copy, const struct log_writer *writer)
{
  const struct recorded_places *r = recorded_places;
  const struct log_finds *f = r->finds;
  const struct log_geometry layout = log_layout_of_find (f, &f->find[copy]);

  log_read_where (&layout, f->ruling->super.uuid, &f->copies[copy].region, writer, r->of_copy[copy], LOG_MAX_COPIES);
}

/* Move PLACES to the log, as far as that has none yet, and free the others. */
static void
take_places (struct dm_log *log, char *places[LOG_MAX_COPIES])
{
  for (unsigned int i = 0; i < LOG_MAX_COPIES; i++)
    if (log->places[i] == NULL)
      log->places[i] = g_steal_pointer (&places[i]);
    else
      g_clear_pointer (&places[i], g_free);
}

/* Load the places of the copies: first from the ruling copy, then from other current ones.  If a change of the voters
 * was interrupted, only an outdated one may know where the new voter is.
 */
static void
load_where (struct log_finds *f, struct dm_log *log)
{
  const unsigned int ruling = f->ruling - f->find;
  const unsigned long first = log_current_finds (f) | 1UL << ruling;
  struct recorded_places r = { f, g_malloc0_n (f->n, sizeof *r.of_copy) };
  unsigned int i;

  log_fan_out_given (f->copies, first, &f->writer, read_places, &r);
  take_places (log, r.of_copy[ruling]);
  for (i = 0; i < f->n; i++)
    take_places (log, r.of_copy[i]);
  for (i = 0; i < f->n; i++)
    if (f->find[i].what == LOG_FIND_VALID && lacks_place_of_voter (log)) {
      read_places (&r, i, &f->writer);
      take_places (log, r.of_copy[i]);
    }
  g_free (r.of_copy);
  for (i = 0; i < log->num_copies; i++)
    log_trade_places (log->places, log->seats, log->copies[i].number, log->copies[i].place);
}

/* In memory the bitmaps are as long as the longest on any copy. */
static unsigned int
most_map_blocks (const struct log_finds *f)
{
  unsigned int most = log_least_blocks (f->ruling->super.volume, f->ruling->super.chunk), i;

  for (i = 0; i < f->n; i++)
    if (f->find[i].what == LOG_FIND_VALID)
      most = MAX (most, f->find[i].super.map_blocks);
  return most;
}

static struct dm_log *
load (struct log_finds *f)
{
  const struct log_super *super = &f->ruling->super;
  const struct log_geometry layout = log_layout_of_find (f, f->ruling);
  struct log_geometry g;
  struct dm_log *log;

  log_geometry_init (&g, super->volume, super->chunk, most_map_blocks (f));
  log = log_alloc (&g, super->uuid);
  if (log == NULL) {
    log_refuse (f->error, "not enough memory for the log");
    return NULL;
  }
  log->super = *super;
  log->seats = super->seats;
  log->move = super->move;
  log->loss = super->loss;
  log->sums = super->sums;
  log->damage = super->damage;
  log->overruled = super->overruled;
  log->term = super->term;
  log->votes = log_count_votes (f->find, f->n, super);
  log->known = log_position_of (super);
  log->may_have_heard = log->may_have_heard_last = ~UINT64_C (0);
  log->super_wanted++;
  log->durable_sequence = super->sequence;
  log->durable_epoch = super->epoch;
  log->starting = true;
  log->loaded = f->disorderly ? clock_now () : 0;
  log->unseen = f->disorderly && log_has_not_seen_all (f);
  add_copies (f, log);
  if (log->current == 0)
    log_refuse (f->error, "log copy %s: it is smaller than it was: %" PRIu64 " sectors are "
                "needed; give it back its size or name another copy",
                log_name_of_find (f, f->ruling), log_copy_sectors (&layout));
  else if (!add_legs (log))
    log_refuse (f->error, "not enough memory for the log");
  else if (log_merge_copies (f, log)) {
    want (log, f->writer.buffer);
    load_where (f, log);
    return log;
  }
  dm_log_free (log);
  return NULL;
}

bool
dm_log_ended_in_order (const struct dm_log *log)
{
  return log->loaded == 0;
}

struct dm_log *
dm_log_load (unsigned int num_copies, const struct dm_log_copy *copies,
             char **error)
{
  struct log_finds f = { .n = num_copies, .copies = copies, .error = error };
  struct dm_log *log = NULL;

  *error = NULL;
  if (num_copies == 0 || num_copies > LOG_MAX_COPIES) {
    log_refuse (error, "a log has 1 to %d copies, not %u", LOG_MAX_COPIES,
                num_copies);
    return NULL;
  }
  f.find = g_new0 (struct log_find, num_copies);
  if (!log_writer_init (&f.writer))
    log_refuse (error, "not enough memory for the log");
  else if (log_look_when_sure (&f))
    log = load (&f);
  log_writer_fini (&f.writer);
  g_free (f.find);
  return log;
}
