/* dmio
 * Copyright the dmio authors
 * SPDX-License-Identifier: BSD-3-Clause
 */

/* Writing blocks of bitmaps and of descriptions to copies of the log; and whether an old write may still
 * land on a copy (S5).
 */

#include <config.h>

#include <string.h>

#include <glib.h>

#include "base/clock.h"
#include "dm-log/log-private.h"

/* LEG is -1 if it was removed since the block was flagged. */
static void
encode_leg (struct dm_log *log, GChecksum *checksum, int leg, void *buffer)
{
  if (leg < 0)
    memset (buffer, 0, LOG_BLOCK);
  else
    log_encode_leg (buffer, log->uuid, leg, log->legs[leg].info.revision,
                    log->legs[leg].is_renamed ? &log->legs[leg].recorded : &log->legs[leg].names, checksum);
}

static void
encode_block (struct dm_log *log, GChecksum *checksum, unsigned int block,
              enum log_content content, void *buffer)
{
  struct log_place place = log_place (&log->g, block);
  uint64_t more[LOG_BLOCK_WORDS];
  const uint64_t *a, *b;
  struct log_map *map;
  unsigned int word, i;

  map = log_map_at (log, block, &word);
  if (map == NULL) {
    encode_leg (log, checksum, log_described_at (log, place.slot), buffer);
    return;
  }
  a = content == LOG_AFTER_CLEARING ? map->staged : map->disk;
  b = content == LOG_AS_ON_DISK ? map->disk : map->staged;
  for (i = 0; i < LOG_BLOCK_WORDS; i++)
    more[i] = b[word + i] | (log->lost != NULL ? log->lost[word + i] : 0);
  log_encode_map (buffer, log->uuid, log->durable_sequence, place, a + word,
                  more, checksum);
}

/* Only the thread that is leading changes disk and staged, so it needs no lock to read them.
 * Other threads write LOG_AS_ON_DISK, and take the lock for one block at a time.
 */
static void
encode_blocks (struct dm_log *log, const struct log_writer *writer,
               unsigned int first, unsigned int n, enum log_content content)
{
  unsigned int i;

  for (i = 0; i < n; i++) {
    if (content == LOG_AS_ON_DISK)
      pthread_mutex_lock (&log->lock);
    encode_block (log, writer->checksum, first + i, content,
                  writer->buffer + i * LOG_BLOCK);
    if (content == LOG_AS_ON_DISK)
      pthread_mutex_unlock (&log->lock);
  }
}

/* False for the end of a bitmap that LAYOUT has no room for.  The volume does not reach there. */
static bool
has_block (const struct dm_log *log, const struct log_geometry *layout, unsigned int block)
{
  return log_place (&log->g, block).index < log_layout_blocks (layout);
}

/* Where LAYOUT has this block. */
static unsigned int
block_in (const struct dm_log *log, const struct log_geometry *layout, unsigned int block)
{
  return log_block_at (layout, log_place (&log->g, block));
}

/* Find the next run of blocks, after the run *FIRST, *N, that fits into the buffer.  It is a run
 * in LAYOUT, too.
 */
static bool
next_run (struct dm_log *log, const struct log_geometry *layout, const uint64_t *blocks,
          unsigned int *first, unsigned int *n)
{
  *first = log_next_bit (blocks, *first + *n, log->g.blocks);
  while (*first < log->g.blocks && !has_block (log, layout, *first))
    *first = log_next_bit (blocks, *first + 1, log->g.blocks);
  *n = 1;
  if (*first == log->g.blocks)
    return false;
  while (*n < LOG_BUFFER_BLOCKS && *first + *n < log->g.blocks &&
         log_test_bit (blocks, *first + *n) && has_block (log, layout, *first + *n) &&
         block_in (log, layout, *first + *n) == block_in (log, layout, *first) + *n)
    ++*n;
  return true;
}

/* As log_write_blocks, for COPIES of one layout. */
static unsigned long
write_runs (struct dm_log *log, struct log_writer *writer, unsigned long copies,
            const uint64_t *blocks, enum log_content content)
{
  const struct log_geometry *layout = &log->copies[__builtin_ctzl (copies)].layout;
  unsigned int first = 0, n = 0, next, m, flags;
  unsigned long failed = 0;
  bool more = next_run (log, layout, blocks, &first, &n), single = true;

  while (more) {
    next = first, m = n;
    more = next_run (log, layout, blocks, &next, &m);
    single = single && !more;
    encode_blocks (log, writer, first, n, content);
    flags = single ? DM_IO_FUA : 0;
    failed |= log_copies_io (log, writer, copies & ~failed, DM_IO_WRITE, flags,
                             block_in (log, layout, first), n);
    if (!more && !single)
      failed |= log_copies_io (log, writer, copies & ~failed, DM_IO_FLUSH, 0, 0,
                               0);
    first = next, n = m;
  }
  return failed;
}

unsigned long
log_write_blocks (struct dm_log *log, struct log_writer *writer,
                  unsigned long copies, const uint64_t *blocks,
                  enum log_content content)
{
  unsigned long failed = 0, same;

  for (; copies != 0; copies &= ~same) {
    same = log_same_layout (log, copies);
    failed |= write_runs (log, writer, same, blocks, content);
  }
  return failed;
}

bool
log_is_in_doubt (const struct log_copy *copy)
{
  uint64_t now = clock_now ();

  return now < copy->doubt_until ||
    now < __atomic_load_n (&copy->region.bdev->late_until, __ATOMIC_ACQUIRE);
}

uint64_t
log_late_until (const struct dm_log *log, uint64_t late)
{
  if (late == 0)
    return 0;
  return MAX (log->loaded != 0 ? log->loaded + late : 0, log->late_until);
}

bool
log_is_doubtful (const struct dm_log *log)
{
  unsigned int i;

  if (clock_now () < log->late_until)
    return true;
  for (i = 0; i < log->num_copies; i++)
    if (log_is_there (&log->copies[i]) && log_is_in_doubt (&log->copies[i]))
      return true;
  return false;
}
