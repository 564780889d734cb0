/* dmio
 * Copyright the dmio authors
 * SPDX-License-Identifier: BSD-3-Clause
 */

/* Reading blocks of a copy of a log, and finding out what it is: see log-read.h. */

#include <config.h>

#include <errno.h>
#include <string.h>

#include "base/memory.h"
#include "dm-log/log-private.h"
#include "dm-log/log-read.h"

/* To see whether a region without a log is blank, only this many blocks are read. */
#define BLANK_BLOCKS 256

int
log_read_blocks (const struct io_region *region, unsigned int block,
                 unsigned int n, void *buffer)
{
  const struct io_region where = {
    .bdev = region->bdev,
    .sector = region->sector + (sector_t) block * LOG_BLOCK_SECTORS,
    .count = (sector_t) n * LOG_BLOCK_SECTORS,
  };
  struct dm_io_result result = { 0 };
  const struct dm_io_request request = {
    .op = DM_IO_READ,
    .mem = { .type = DM_IO_VM, .length = (uint64_t) n * LOG_BLOCK,
             .ptr.vm = buffer },
    .results = &result,
  };

  if ((sector_t) (block + n) * LOG_BLOCK_SECTORS > region->count)
    return EFBIG;
  if (dm_io (&request, 1, &where, NULL) == -EINVAL)
    return EINVAL;
  return result.error;
}

/* True if the region reads as zero. */
static bool
is_blank (const struct io_region *region, unsigned char *buffer)
{
  unsigned int blocks = MIN (region->count / LOG_BLOCK_SECTORS, BLANK_BLOCKS);
  unsigned int block, n;

  for (block = 0; block < blocks; block += n) {
    n = MIN (blocks - block, LOG_BUFFER_BLOCKS);
    if (log_read_blocks (region, block, n, buffer) != 0 ||
        !memory_is_zero (buffer, (size_t) n * LOG_BLOCK))
      return false;
  }
  return true;
}

static void
find_label (const void *block, GChecksum *checksum, struct log_find *find,
            enum log_label_state *state)
{
  const unsigned char *uuid = find->what == LOG_FIND_VALID ?
    find->super.uuid : NULL;

  find->label = log_decode_label (block, uuid, &find->number, state,
                                  checksum);
  find->labelled = find->label == LOG_VALID;
  find->leg = find->labelled ? log_label_leg (block) : -1;
  log_block_uuid (block, find->label_uuid);
  find->known = log_label_position (block);
}

/* A server writes a superblock when all copies in use have its last one, or else begins an epoch. */
static uint64_t
find_agreed (const struct log_super *older, const struct log_super *newer)
{
  const uint64_t voters = older->copies & (older->seats != 0 ? older->seats : UINT64_MAX);

  return older->voters != 0 && (unsigned int) __builtin_popcountll (voters) > older->voters / 2 &&
    older->sequence + 1 == newer->sequence && older->epoch == newer->epoch && older->era == newer->era &&
    strcmp (older->term.owner, newer->term.owner) == 0 ? voters : 0;
}

/* The newer of the two superblocks, if any is valid. */
static void
find_super (const unsigned char *buffer, GChecksum *checksum,
            struct log_find *find)
{
  struct log_super super;
  unsigned int i;

  find->what = LOG_FIND_CORRUPT;
  for (i = 0; i < 2; i++) {
    find->supers[i] = log_decode_super (buffer + i * LOG_BLOCK, &super,
                                        checksum);
    if (find->supers[i] != LOG_VALID)
      continue;
    if (find->what == LOG_FIND_VALID && super.sequence < find->super.sequence) {
      find->super.agreed = find_agreed (&super, &find->super);
      continue;
    }
    if (find->what == LOG_FIND_VALID)
      super.agreed = find_agreed (&find->super, &super);
    find->what = LOG_FIND_VALID;
    find->super = super;
    find->newest = i;
  }
}

/* Look for a superblock of another version.  Beside a valid superblock, it counts only if its
 * checksum is right.  Alone it always counts, since another version may have another checksum.
 */
static void
find_unknown (const unsigned char *buffer, GChecksum *checksum,
              struct log_find *find)
{
  unsigned int i;

  for (i = 0; i < 2; i++)
    if (find->supers[i] == LOG_UNKNOWN &&
        (find->what != LOG_FIND_VALID ||
         log_checksum_right (buffer + i * LOG_BLOCK, checksum))) {
      find->version = log_block_version (buffer + i * LOG_BLOCK);
      find->what = LOG_FIND_UNKNOWN;
      return;
    }
}

void
log_find_copy (const struct io_region *region, unsigned char *buffer,
               GChecksum *checksum, struct log_find *find)
{
  enum log_label_state label = LOG_LABEL_USED;

  memset (find, 0, sizeof *find);
  find->error = log_read_blocks (region, LOG_SUPER_AT, LOG_DIRTY_AT, buffer);
  if (find->error != 0) {
    find->what = LOG_FIND_UNREADABLE;
    return;
  }
  for (size_t i = 0; i < LOG_DIRTY_AT; i++)
    find->has_magic |= log_has_magic (buffer + i * LOG_BLOCK);
  find_super (buffer, checksum, find);
  find_unknown (buffer, checksum, find);
  find_label (buffer + LOG_LABEL_AT * LOG_BLOCK, checksum, find, &label);
  find->removed = find->labelled && label == LOG_LABEL_REMOVED;
  if (find->what == LOG_FIND_CORRUPT &&
      ((find->labelled && label == LOG_LABEL_NEW) || find->removed ||
       is_blank (region, buffer)))
    find->what = LOG_FIND_BLANK;
}

bool
log_is_unfinished (const struct log_find *find, const unsigned char *uuid)
{
  return find->labelled && memcmp (find->label_uuid, uuid, LOG_UUID) == 0 &&
    (find->supers[0] == LOG_BLANK || find->supers[1] == LOG_BLANK);
}

bool
log_has_vote (const struct log_find *find, const struct log_super *ruling)
{
  if (find->what == LOG_FIND_VALID)
    return !find->set_back;
  return log_is_unfinished (find, ruling->uuid) && find->known.era == ruling->era &&
    !log_is_before (log_position_of (ruling), find->known);
}

unsigned int
log_count_votes (const struct log_find *finds, unsigned int n, const struct log_super *ruling)
{
  const struct log_find *find;
  unsigned int votes = 0;
  uint64_t numbers = 0;

  for (find = finds; find < finds + n; find++)
    if (log_has_vote (find, ruling)) {
      votes++;
      numbers |= find->labelled ? UINT64_C (1) << find->number : 0;
    }
  return ruling->seats != 0 ? (unsigned int) __builtin_popcountll (numbers & ruling->seats) : votes;
}
