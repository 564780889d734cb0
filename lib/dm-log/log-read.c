/* dmio
 * Copyright the dmio authors
 * SPDX-License-Identifier: BSD-3-Clause
 */

/* Reading blocks of a copy of a log, and finding out what it is: see log-read.h. */

#include <config.h>

#include <errno.h>
#include <string.h>

#include "base/memory.h"
#include "block-device/fan-out.h"
#include "dm-io/salvage.h"
#include "dm-log/log-duplicates.h"
#include "dm-log/log-private.h"
#include "dm-log/log-read.h"

/* To see whether a region without a log is blank, only this many blocks are read. */
#define BLANK_BLOCKS 256

/* A failing disk may take seconds for each error, so the search for duplicates ends after this many. */
#define SEARCH_ERRORS 8

/* Sets of the first blocks of a copy. */
#define SUPER_BITS (3U << LOG_SUPER_AT)
#define LABEL_BIT (1U << LOG_LABEL_AT)

G_STATIC_ASSERT (LOG_BLOCK == SALVAGE_BLOCK);

static sector_t
sector_of (const struct io_region *region, unsigned int block)
{
  return region->sector + (sector_t) block * LOG_BLOCK_SECTORS;
}

int
log_read_blocks (const struct io_region *region, unsigned int block,
                 unsigned int n, void *buffer)
{
  const uint64_t end = region->count / LOG_BLOCK_SECTORS;
  const size_t there = block < end ? MIN (n, end - block) : 0;
  const struct io_region where = { region->bdev, sector_of (region, block), there * LOG_BLOCK_SECTORS };
  const int error = there > 0 ? salvage_read (&where, buffer) : 0;

  memset ((char *) buffer + there * LOG_BLOCK, 0, (n - there) * LOG_BLOCK);
  return there < n ? EFBIG : error;
}

static bool
read_duplicate (const struct io_region *region, const struct log_geometry *layout, unsigned int block, void *buffer)
{
  const unsigned int at = log_duplicate_at (layout, block);

  return at != 0 && log_read_blocks (region, at, 1, buffer) == 0;
}

bool
log_read_names (const struct io_region *region, const struct log_geometry *layout,
                const struct log_super *super, unsigned int slot, void *buffer,
                GChecksum *checksum, struct log_names *names)
{
  const struct log_super_leg *leg = &super->legs[slot];
  const unsigned int at = log_leg_at (layout, leg->described);

  log_read_blocks (region, at, 1, buffer);
  if (log_decode_leg (buffer, super->uuid, slot, leg->revision, names, checksum))
    return true;
  if (log_has_duplicates (super->features, super->num_legs) && read_duplicate (region, layout, at, buffer))
    log_decode_leg (buffer, super->uuid, slot, leg->revision, names, checksum);
  return false;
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

static enum log_verdict
find_label (const void *block, GChecksum *checksum, struct log_find *find,
            enum log_label_state *state)
{
  const unsigned char *uuid = find->what == LOG_FIND_VALID ?
    find->super.uuid : NULL;
  const enum log_verdict verdict = log_decode_label (block, uuid, &find->number, state, checksum);

  find->labelled = verdict == LOG_VALID;
  find->leg = find->labelled ? log_label_leg (block) : -1;
  log_block_uuid (block, find->label_uuid);
  find->known = log_label_position (block);
  return verdict;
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

/* The first blocks of a copy, of which some are not valid. */
struct head {
  const struct io_region *region;
  const unsigned char *blocks;
  unsigned char *spare;         /* one block */
  GChecksum *checksum;
  unsigned int unread;          /* the set of those that cannot be read */
  unsigned int lost;            /* those of them for which no duplicate stands in */
  unsigned int errors;          /* of read_spare */
  unsigned char uuid[LOG_UUID]; /* that a duplicate must have */
  bool is_bare;                 /* no superblock or bitmap is written yet, so the UUID is not known */
};

static unsigned int
count_supers (const struct log_find *find, enum log_verdict verdict)
{
  return (find->supers[0] == verdict) + (find->supers[1] == verdict);
}

static bool
read_spare (struct head *h, unsigned int block)
{
  const int error = h->errors < SEARCH_ERRORS ? log_read_blocks (h->region, block, 1, h->spare) : EIO;

  if (error != 0)
    h->errors += error == EIO && !bdev_is_away (h->region->bdev) ? 1 : SEARCH_ERRORS;
  return error == 0;
}

static bool
is_spare_dirty_block (const struct head *h, unsigned int index)
{
  uint64_t words[LOG_BLOCK_WORDS], sequence;

  return log_decode_map (h->spare, h->uuid, (struct log_place) { LOG_DIRTY, 0, index }, words, &sequence,
                         h->checksum) == LOG_VALID;
}

/* An earlier mirror may have left duplicates, so an original has to say whose copy this is.  False if none does,
 * unless the copy is bare: then it can only turn out to be an erased one.
 */
static bool
find_uuid (struct head *h, const struct log_find *find)
{
  if (find->what == LOG_FIND_VALID || find->labelled) {
    memcpy (h->uuid, find->what == LOG_FIND_VALID ? find->super.uuid : find->label_uuid, LOG_UUID);
    return true;
  }
  if (!find->has_magic && !(h->unread & LABEL_BIT)) /* somebody has wiped it */
    return false;
  if (!read_spare (h, LOG_DIRTY_AT))
    return false;
  log_block_uuid (h->spare, h->uuid);
  h->is_bare = h->unread == LABEL_BIT && count_supers (find, LOG_BLANK) == 2 && memory_is_zero (h->spare, LOG_BLOCK);
  return h->is_bare || is_spare_dirty_block (h, 0);
}

/* Without a superblock, the duplicate of the label block shows the layout.  Those of shorter layouts were erased with
 * the copy, and the end of the dirty bitmap rules out longer ones.
 */
static bool
search_layout (struct head *h, struct log_geometry *layout)
{
  enum log_label_state state;
  unsigned int number;

  for (unsigned int blocks = 1; log_layout_init (layout, 1, DM_LOG_MIN_CHUNK, blocks) &&
         log_copy_sectors (layout) <= h->region->count; blocks++) {
    if (read_spare (h, log_duplicate_at (layout, LOG_LABEL_AT)) &&
        log_decode_label (h->spare, h->is_bare ? NULL : h->uuid, &number, &state, h->checksum) == LOG_VALID)
      return true;
    if (!h->is_bare && read_spare (h, LOG_DIRTY_AT + blocks) && !is_spare_dirty_block (h, blocks))
      break;
  }
  return false;
}

/* False if the copy has no duplicates, or it is not known where. */
static bool
find_layout (struct head *h, const struct log_find *find, struct log_geometry *layout)
{
  const struct log_super *super = &find->super;

  if (find->what == LOG_FIND_VALID)
    return log_has_duplicates (super->features, super->num_legs) &&
      log_layout_init (layout, super->volume, super->chunk, super->map_blocks);
  return find->what == LOG_FIND_CORRUPT && search_layout (h, layout);
}

/* True if the spare block has the sector with the sequence number or the checksum of the valid superblock.  Then no
 * newer superblock was written over all of it.
 */
static bool
is_torn_from (const struct head *h, const struct log_find *find)
{
  const unsigned char *valid = h->blocks + (size_t) find->newest * LOG_BLOCK;
  const size_t last = LOG_BLOCK - DM_IO_SECTOR_SIZE;

  return memcmp (h->spare, valid, DM_IO_SECTOR_SIZE) == 0 || memcmp (h->spare + last, valid + last, DM_IO_SECTOR_SIZE) == 0;
}

/* One superblock is not valid, or both.  If the duplicate is no newer than the other, then no commit has ended with the
 * lost one.  False if the duplicate does not tell.
 */
static bool
replace_super (const struct head *h, const struct log_geometry *layout, struct log_find *find)
{
  const bool has_other = find->what == LOG_FIND_VALID;
  struct log_super super;

  if (!read_duplicate (h->region, layout, LOG_SUPER_AT, h->spare))
    return false;

  const enum log_verdict verdict = log_decode_super (h->spare, &super, h->checksum);

  if (verdict == LOG_UNKNOWN && log_checksum_right (h->spare, h->checksum)) {
    find->version = log_block_version (h->spare);
    find->what = LOG_FIND_UNKNOWN;
    return true;
  }
  if (verdict == LOG_INVALID)
    return has_other && is_torn_from (h, find);
  if (verdict != LOG_VALID)     /* the duplicate is erased first, so alone it does not show an erased copy */
    return verdict == LOG_BLANK && count_supers (find, LOG_BLANK) > 0;
  if (memcmp (super.uuid, h->uuid, LOG_UUID) != 0 || super.map_blocks != layout->map_blocks)
    return false;
  if (!find->has_magic && !(h->unread & SUPER_BITS)) /* somebody has wiped it */
    return false;
  if (has_other && super.sequence <= find->super.sequence)
    return true;
  super.agreed = has_other ? find_agreed (&find->super, &super) : 0;
  if (!has_other)
    find->newest = find->supers[0] != LOG_BLANK;
  find->was_zeroed = find->supers[!find->newest] == LOG_BLANK;
  find->what = LOG_FIND_VALID;
  find->super = super;
  return true;
}

/* Without a superblock, a label block gives a vote.  So its duplicate then counts only if the copy surely is erased. */
static void
use_duplicates (struct head *h, struct log_find *find, enum log_label_state *label)
{
  struct log_geometry layout;

  if (!find_uuid (h, find) || !find_layout (h, find, &layout))
    return;

  const bool knows_supers = count_supers (find, LOG_VALID) == 2 || replace_super (h, &layout, find);
  const bool has_label = find->what == LOG_FIND_VALID ?
    log_has_duplicates (find->super.features, find->super.num_legs) : knows_supers;

  if (knows_supers)
    h->lost &= ~SUPER_BITS;
  if (!find->labelled && has_label && read_duplicate (h->region, &layout, LOG_LABEL_AT, h->spare) &&
      find_label (h->spare, h->checksum, find, label) == LOG_VALID)
    h->lost &= ~LABEL_BIT;
}

/* True if what is lost may count as garbled: it is one block with a bad sector, and the other blocks show a log or an
 * erased one.  A lost superblock may be the only one that shows a leg to be stale, unless a majority has it, too.
 */
static bool
may_do_without (const struct head *h, const struct log_find *find)
{
  if (h->lost != LABEL_BIT && find->what == LOG_FIND_VALID && find->super.voters == 0)
    return false;
  return __builtin_popcount (h->lost) == 1 && (find->what != LOG_FIND_CORRUPT || count_supers (find, LOG_BLANK) > 0) &&
    salvage_is_bad_sector (h->region->bdev, sector_of (h->region, __builtin_ctz (h->lost)),
                           sector_of (h->region, h->unread & LABEL_BIT ? __builtin_ctz (~h->unread) : LOG_LABEL_AT));
}

static bool
needs_majority (const struct log_find *find)
{
  return find->what == LOG_FIND_VALID ? find->super.voters != 0 : find->known.era != 0;
}

void
log_find_copy (const struct io_region *region, unsigned char *buffer,
               GChecksum *checksum, struct log_find *find)
{
  const int error = log_read_blocks (region, LOG_SUPER_AT, LOG_DIRTY_AT, buffer);
  struct head h = { .region = region, .blocks = buffer, .spare = buffer + LOG_DIRTY_AT * LOG_BLOCK, .checksum = checksum };
  enum log_label_state label = LOG_LABEL_USED;

  *find = (struct log_find) { .what = LOG_FIND_UNREADABLE, .error = error };
  for (size_t i = 0; error != 0 && i < LOG_DIRTY_AT; i++)
    h.unread |= salvage_is_unread (buffer + i * LOG_BLOCK) ? 1U << i : 0;
  if (error != 0 && (error != EIO || h.unread == (SUPER_BITS | LABEL_BIT)))
    return;
  h.lost = h.unread;
  for (size_t i = 0; i < LOG_DIRTY_AT; i++)
    find->has_magic |= log_has_magic (buffer + i * LOG_BLOCK);
  find_super (buffer, checksum, find);
  find_unknown (buffer, checksum, find);
  find->label = find_label (buffer + LOG_LABEL_AT * LOG_BLOCK, checksum, find, &label);
  use_duplicates (&h, find, &label);
  if (h.lost != 0 && !may_do_without (&h, find)) {
    *find = (struct log_find) { .what = LOG_FIND_UNREADABLE, .error = error, .unread = h.unread };
    return;
  }
  /* It may have forgotten a commit, so it loses its number, and with that its vote (T4). */
  if (h.lost != 0 && needs_majority (find))
    find->labelled = false;
  find->removed = find->labelled && label == LOG_LABEL_REMOVED;
  if (find->what == LOG_FIND_CORRUPT &&
      ((find->labelled && label == LOG_LABEL_NEW) || find->removed ||
       is_blank (region, buffer)))
    find->what = LOG_FIND_BLANK;
}

bool
log_has_bad_sector (const struct io_region *region, const struct log_find *find)
{
  return find->unread != 0 && salvage_is_bad_sector (region->bdev, sector_of (region, __builtin_ctz (find->unread)),
                                                     sector_of (region, __builtin_ctz (~find->unread)));
}

struct tasks {
  log_task *run;
  void *context;
  const struct log_writer *shared;
  unsigned long remote;                 /* the copies that have one of the next */
  struct log_writer writers[LOG_MAX_COPIES];
};

static void
run_task (void *tasks, unsigned int i)
{
  const struct tasks *t = tasks;

  t->run (t->context, i, t->remote & 1UL << i ? &t->writers[i] : t->shared);
}

/* A copy for which there is no memory waits for its turn. */
static void
run_tasks (unsigned long all, unsigned long served, const struct log_writer *writer, log_task *run, void *context)
{
  struct tasks t = { run, context, .shared = writer };

  served &= ~(all & -all);
  for (unsigned long left = served; left != 0; left &= left - 1)
    t.remote |= log_writer_init (&t.writers[__builtin_ctzl (left)]) ? left & -left : 0;
  fan_out (all, t.remote, run_task, &t);
  for (; served != 0; served &= served - 1)
    log_writer_fini (&t.writers[__builtin_ctzl (served)]);
}

void
log_fan_out_given (const struct dm_log_copy *copies, unsigned long all, const struct log_writer *writer,
                   log_task *run, void *context)
{
  unsigned long served = 0;

  for (unsigned long left = all; left != 0; left &= left - 1)
    served |= bdev_is_on_server (copies[__builtin_ctzl (left)].region.bdev) ? left & -left : 0;
  run_tasks (all, served, writer, run, context);
}

unsigned long
log_on_servers (const struct dm_log *log, unsigned long copies)
{
  unsigned long served = 0;

  for (; copies != 0; copies &= copies - 1)
    served |= bdev_is_on_server (log->copies[__builtin_ctzl (copies)].region.bdev) ? copies & -copies : 0;
  return served;
}

void
log_fan_out (const struct dm_log *log, unsigned long all, const struct log_writer *writer, log_task *run, void *context)
{
  run_tasks (all, log_on_servers (log, all), writer, run, context);
}

struct search {
  const struct dm_log_copy *copies;
  struct log_find *finds;
};

static void
find_one (void *search, unsigned int i, const struct log_writer *writer)
{
  const struct search *s = search;

  log_find_copy (&s->copies[i].region, writer->buffer, writer->checksum, &s->finds[i]);
}

void
log_find_copies (unsigned int n, const struct dm_log_copy *copies, const struct log_writer *writer,
                 struct log_find *finds)
{
  log_fan_out_given (copies, fan_out_first (n), writer, find_one, &(struct search) { copies, finds });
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
  if (ruling->seats == 0)
    return votes;
  return __builtin_popcountll (numbers & ruling->seats) +
    (!log_is_majority (numbers, ruling->seats) && log_wins_tie (numbers, ruling->seats, ruling->move));
}
