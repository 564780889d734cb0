/* dmio
 * Copyright the dmio authors
 * SPDX-License-Identifier: BSD-3-Clause
 */

/* Reads the copies in use back, and rewrites the blocks that their disks have damaged (E5).
 *
 * The thread sets log->restoring, so no copy is added, closed or removed.  It reads without leading
 * the log's I/O, so writes go on even if a read hangs.  Then it leads, to compare what it has read
 * with the state in memory and to repair it.  A block that a commit has written in between
 * (log->missed) is new, and is not compared.
 */

#include <config.h>

#include <string.h>

#include "dm-log/log-duplicates.h"
#include "dm-log/log-private.h"
#include "dm-log/log-read.h"

/* How often the superblocks are read if commits keep coming between.  Two commits rewrite both. */
#define HEAD_ATTEMPTS 2

/* One pass over one copy. */
struct pass {
  struct dm_log *log;
  struct log_writer *reader;
  unsigned int copy;
  bool repair;
  unsigned int damaged; /* blocks */
  bool failed;          /* a repair could not be written */
};

static struct log_copy *
copy_of (const struct pass *p)
{
  return &p->log->copies[p->copy];
}

/* Locked.  A server that is away has lost nothing yet. */
static bool
may_go_on (const struct pass *p)
{
  const struct log_copy *copy = copy_of (p);

  return !p->failed && p->log->current & 1UL << p->copy && !copy->displaced && !copy->released &&
         !__atomic_load_n (&copy->region.bdev->offline, __ATOMIC_RELAXED);
}

/* Locked, but for the I/O.  A block that cannot be read is filled so that it is not valid. */
static void
read_blocks (const struct pass *p, unsigned int at, unsigned int n)
{
  const struct io_region *region = &copy_of (p)->region;
  unsigned char *buffer = p->reader->buffer;

  pthread_mutex_unlock (&p->log->lock);
  bdev_uncache (region->bdev, region->sector * DM_IO_SECTOR_SIZE + (uint64_t)at * LOG_BLOCK,
                (uint64_t)n * LOG_BLOCK);
  log_read_blocks (region, at, n, buffer);
  pthread_mutex_lock (&p->log->lock);
}

/*----------------------------------------------------------------------
 * The superblocks and the label
 */

/* The older slot is blank in a copy that has just come into use, and all ones if it was torn. */
static bool
is_unused_slot (const unsigned char *block)
{
  return (block[0] == 0 || block[0] == 0xff) && memcmp (block, block + 1, LOG_BLOCK - 1) == 0;
}

/* Leading. */
static bool
is_super_right (const struct pass *p, const unsigned char *block, bool is_newest)
{
  const struct log_super *wanted = &p->log->super;
  struct log_super found;
  const bool valid = log_decode_super (block, &found, p->reader->checksum) == LOG_VALID &&
                     memcmp (found.uuid, wanted->uuid, LOG_UUID) == 0;

  if (!is_newest)
    return valid || is_unused_slot (block);
  return valid && found.sequence == wanted->sequence && found.epoch == wanted->epoch;
}

/* Leading.  Either slot gets the newest superblock, so the other one is never at risk. */
static void
rewrite_super (struct pass *p, unsigned int slot)
{
  struct dm_log *log = p->log;
  struct log_copy *copy = copy_of (p);
  const unsigned int newest = copy->newest;

  log->super.map_blocks = copy->layout.map_blocks;
  log_encode_super (log->writer.buffer, &log->super, log->writer.checksum);
  copy->newest = !slot; /* log_copies_io writes to the other */
  p->failed |=
    log_copies_io (log, &log->writer, 1UL << p->copy, DM_IO_WRITE, DM_IO_FUA, LOG_SUPER_AT, 1) != 0;
  copy->newest = newest;
}

static bool
is_label_right (const struct pass *p, const unsigned char *block)
{
  enum log_label_state state;
  unsigned int number;

  return log_decode_label (block, p->log->uuid, &number, &state, p->reader->checksum) == LOG_VALID;
}

/* Leading. */
static void
judge_head (struct pass *p, bool with_supers)
{
  for (unsigned int slot = 0; with_supers && slot < 2; slot++)
    if (!is_super_right (p, p->reader->buffer + (size_t)(LOG_SUPER_AT + slot) * LOG_BLOCK,
                         slot == copy_of (p)->newest)) {
      p->damaged++;
      if (p->repair && !p->failed)
        rewrite_super (p, slot);
    }
  if (!is_label_right (p, p->reader->buffer + (size_t)LOG_LABEL_AT * LOG_BLOCK)) {
    p->damaged++;
    if (p->repair && !p->failed)
      log_put_labels (p->log, 1UL << p->copy);
  }
}

/* Locked, but for the I/O.  False if a commit has written a superblock meanwhile. */
static bool
verify_head (struct pass *p)
{
  struct dm_log *log = p->log;
  const uint64_t sequence = log->durable_sequence;

  read_blocks (p, LOG_SUPER_AT, LOG_DIRTY_AT);
  log_wait_to_lead (log);
  const bool unchanged = sequence == log->super.sequence;
  if (may_go_on (p)) {
    pthread_mutex_unlock (&log->lock);
    judge_head (p, unchanged);
    pthread_mutex_lock (&log->lock);
  }
  log_end_to_lead (log);
  return unchanged;
}

/*----------------------------------------------------------------------
 * Bitmaps and descriptions.  Blocks have the numbers of log->g, except in the copy.
 */

/* Locked.  False for a block that has just been written, or is about to be; and for a block that
 * nothing depends on, which may never have been written.
 */
static bool
is_to_compare (const struct dm_log *log, struct log_place place)
{
  const unsigned int block = log_block_at (&log->g, place);

  if (log_test_bit (log->missed, block) || log_test_bit (log->sets, block))
    return false;
  if (place.type == LOG_LEG)
    return log_described_at (log, place.slot) >= 0;
  return (uint64_t)place.index * LOG_BLOCK_WORDS * 64 < log->g.chunks &&
         (place.type == LOG_DIRTY || log_all_legs (log) & 1UL << place.slot);
}

/* Locked and leading. */
static bool
is_description_right (const struct pass *p, struct log_place place, const void *data)
{
  const int leg = log_described_at (p->log, place.slot);
  struct log_names names;

  if (!log_decode_leg (data, p->log->uuid, leg, p->log->legs[leg].info.revision, &names,
                       p->reader->checksum))
    return false;
  log_names_clear (&names);
  return true;
}

/* Locked and leading.  A bit too many only costs a comparison after a crash. */
static bool
is_bitmap_right (const struct pass *p, struct log_place place, const void *data)
{
  uint64_t words[LOG_BLOCK_WORDS];
  uint64_t sequence;
  unsigned int first;
  const struct log_map *map = log_map_at (p->log, log_block_at (&p->log->g, place), &first);

  if (log_decode_map (data, p->log->uuid, place, words, &sequence, p->reader->checksum) !=
      LOG_VALID)
    return false;
  for (unsigned int i = 0; i < LOG_BLOCK_WORDS; i++)
    if (map->disk[first + i] & ~words[i])
      return false;
  return true;
}

/* Locked and leading, but for the I/O.  The buffer has N blocks of the copy, from AT on. */
static void
judge_run (struct pass *p, unsigned int at, unsigned int n)
{
  struct dm_log *log = p->log;
  uint64_t *wrong = g_new0 (uint64_t, log->block_words);
  const unsigned int before = p->damaged;

  for (unsigned int i = 0; i < n; i++) {
    const struct log_place place = log_place (&copy_of (p)->layout, at + i);
    const void *data = p->reader->buffer + (size_t)i * LOG_BLOCK;

    if (is_to_compare (log, place) &&
        !(place.type == LOG_LEG ? is_description_right : is_bitmap_right) (p, place, data)) {
      log_flag_block (wrong, log_block_at (&log->g, place));
      p->damaged++;
    }
  }
  if (p->repair && p->damaged > before) {
    pthread_mutex_unlock (&log->lock);
    p->failed |= log_write_blocks (log, &log->writer, 1UL << p->copy, wrong, LOG_AS_ON_DISK) != 0;
    pthread_mutex_lock (&log->lock);
  }
  g_free (wrong);
}

/* Locked, but for the I/O. */
static void
verify_run (struct pass *p, unsigned int at, unsigned int n)
{
  struct dm_log *log = p->log;

  memset (log->missed, 0, log->block_words * sizeof *log->missed);
  read_blocks (p, at, n);
  log_wait_to_lead (log);
  if (may_go_on (p))
    judge_run (p, at, n);
  log_end_to_lead (log);
}

/* Locked.  The first block of the copy, from AT on, that is the description of a leg or part of a
 * bitmap; END if there is none.
 */
static unsigned int
next_used (const struct pass *p, unsigned int at, unsigned int end)
{
  for (; at < end; at++) {
    const struct log_place place = log_place (&copy_of (p)->layout, at);

    if (place.type == LOG_LEG ? log_described_at (p->log, place.slot) >= 0 :
                                place.type == LOG_DIRTY || place.slot < p->log->num_legs)
      break;
  }
  return at;
}

/* Locked, but for the I/O.  Part 0 of a copy is what comes before its extension. */
static void
verify_extension (struct pass *p)
{
  unsigned int at, end;

  for (unsigned int i = 1; log_used_part (&copy_of (p)->layout, p->log->num_legs, i, &at, &end);
       i++)
    for (; at < end && may_go_on (p); at += LOG_BUFFER_BLOCKS)
      verify_run (p, at, MIN (end - at, LOG_BUFFER_BLOCKS));
}

/*----------------------------------------------------------------------
 * Duplicates.  Writing an original writes its duplicate, too.
 */

/* Leading.  The buffer has the duplicate of block AT, which is a superblock or the label. */
static void
judge_head_duplicate (struct pass *p, unsigned int at)
{
  if (at == LOG_LABEL_AT ? is_label_right (p, p->reader->buffer) :
                           is_super_right (p, p->reader->buffer, true))
    return;
  p->damaged++;
  if (p->repair && at == LOG_LABEL_AT)
    log_put_labels (p->log, 1UL << p->copy);
  else if (p->repair)
    rewrite_super (p, !copy_of (p)->newest);
}

/* Locked, but for the I/O. */
static void
verify_duplicate (struct pass *p, unsigned int at)
{
  struct dm_log *log = p->log;
  const uint64_t sequence = log->durable_sequence;
  const unsigned int duplicate = log_duplicate_at (&copy_of (p)->layout, at);

  if (duplicate == 0 || !log_has_duplicates (log->features, log->num_legs) || !may_go_on (p))
    return;
  memset (log->missed, 0, log->block_words * sizeof *log->missed);
  read_blocks (p, duplicate, 1);
  log_wait_to_lead (log);
  if (may_go_on (p) && at >= LOG_DIRTY_AT)
    judge_run (p, at, 1);
  else if (may_go_on (p) && (at == LOG_LABEL_AT || sequence == log->super.sequence)) {
    pthread_mutex_unlock (&log->lock);
    judge_head_duplicate (p, at);
    pthread_mutex_lock (&log->lock);
  }
  log_end_to_lead (log);
}

/* Locked, but for the I/O. */
static void
verify_duplicates (struct pass *p)
{
  verify_duplicate (p, LOG_SUPER_AT);
  verify_duplicate (p, LOG_LABEL_AT);
  for (unsigned int i = 0; i < LOG_FIRST_DUPLICATE; i++)
    if (log_described_at (p->log, i) >= 0)
      verify_duplicate (p, log_leg_at (&copy_of (p)->layout, i));
}

/*----------------------------------------------------------------------
 * Copies
 */

/* Locked, but for the I/O. */
static void
run_pass (struct pass *p)
{
  const unsigned int end = copy_of (p)->layout.blocks;

  for (unsigned int i = 0; i < HEAD_ATTEMPTS && may_go_on (p); i++)
    if (verify_head (p))
      break;
  for (unsigned int at = next_used (p, LOG_DIRTY_AT, end); at < end && may_go_on (p);
       at = next_used (p, at + LOG_BUFFER_BLOCKS, end))
    verify_run (p, at, MIN (end - at, LOG_BUFFER_BLOCKS));
  verify_extension (p);
  verify_duplicates (p);
}

/* Locked, but for the I/O.  Returns true if the copy was damaged.  A copy that cannot be written
 * goes out of use, as in a commit, and is written again when that is possible.
 */
static bool
verify_copy (struct dm_log *log, struct log_writer *reader, unsigned int copy)
{
  struct pass first = { log, reader, copy, .repair = true };
  struct pass again = { log, reader, copy, .repair = false };
  const char *name = log->copies[copy].name;

  run_pass (&first);
  if (first.damaged == 0)
    return false;
  if (first.failed)
    log_expel (log, 1UL << copy);
  else
    run_pass (&again);
  notice (&log->sink, NOTICE_LOG_COPY_DAMAGED, -1, name,
          "log copy %s: %u block%s damaged or unreadable, %s", name, first.damaged,
          first.damaged == 1 ? " was" : "s were",
          first.failed      ? "and it cannot be repaired now" :
          again.damaged > 0 ? "and writing it again has not helped: put a copy on another disk" :
                              "and it has been repaired");
  return true;
}

unsigned int
log_verify_copies (struct dm_log *log, unsigned long copies)
{
  struct log_writer reader = { 0 };
  unsigned int damaged = 0;

  if (log_writer_init (&reader))
    for (; copies != 0; copies &= copies - 1)
      damaged += verify_copy (log, &reader, __builtin_ctzl (copies));
  log_writer_fini (&reader);
  return damaged;
}
