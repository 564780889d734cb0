/* dmio
 * Copyright the dmio authors
 * SPDX-License-Identifier: BSD-3-Clause
 */

/* See sums-image.h.  Of the four pages of the table, the first and the third are stored, the second
 * is zero, and nothing is known of the last.  The journal wraps around.  It has flushed writes of
 * the blocks 0 to 15, which the table has not, and then a write of block 16 that was in flight.
 */

#include <config.h>

#include <string.h>

#include <xxhash.h>

#include "sums-image.h"

#define SECTOR ((size_t)512)
#define PER_PAGE 8 /* sectors */
#define PAGES 4
#define ID 1000
#define SEED 3000
#define CACHE_ID 77
#define RUN UINT64_C (5)
#define TAIL UINT64_C (30) /* the first of five records */
#define LAST (TAIL + 4)
#define IN_FLIGHT 16
#define OLD_FILLED 1550

enum { RUN_AT = 13, SEQUENCE_AT = 62, SEAL_AT };

static void
put (unsigned char *sector, size_t word, uint64_t value)
{
  fuzz_put (sector + 8 * word, 8, value);
}

/* Edits leave out the room for the journal that is not used. */
static unsigned int
place_of (unsigned int sector)
{
  return sector < SUMS_DIRECTORY ? sector : sector - SUMS_DIRECTORY + (1 + 1024) * PER_PAGE;
}

static unsigned char *
sector_of (const struct sums_copy *c, unsigned int sector)
{
  return sparse_block (c->device, place_of (sector) / PER_PAGE) + sector % PER_PAGE * SECTOR;
}

static void
seal (const struct sums_copy *c, unsigned int sector)
{
  unsigned char *data = sector_of (c, sector);
  const bool is_journal = !c->is_old && sector < SUMS_DIRECTORY;
  const uint64_t seed = sector == 0 ? 0 : (is_journal ? 0 : ID) + place_of (sector) - PER_PAGE;

  put (data, SEAL_AT, XXH3_64bits_withSeed (data, SECTOR - 8, seed));
}

static void
finish_record (const struct sums_copy *c, unsigned int sector, uint64_t sequence)
{
  put (sector_of (c, sector), SEQUENCE_AT, sequence);
  seal (c, sector);
}

/*----------------------------------------------------------------------
 * What the copies say
 */

static struct dm_sum_entry
in_table (uint64_t block)
{
  static const enum dm_sum_trust rare[] = { DM_SUM_UNKNOWN, DM_SUM_WEAK, DM_SUM_EARLIER };
  const enum dm_sum_trust trust = block > 1000 && block % 50 < 3 ? rare[block % 50] : DM_SUM_SURE;

  if (block / 480 == 1)
    return (struct dm_sum_entry){ dm_sum_of (NULL, 0), .trust = DM_SUM_SURE };
  if (block / 480 == 3 || trust == DM_SUM_UNKNOWN)
    return (struct dm_sum_entry){ 0 };
  return (struct dm_sum_entry){ 10000 + block, .trust = trust };
}

static uint64_t
in_journal (uint64_t block)
{
  return 20000 + block;
}

/* Every other page is a hole. */
static struct dm_sum_entry
in_version_1 (uint64_t block)
{
  if (block >= OLD_FILLED)
    return (struct dm_sum_entry){ 0 };
  return (struct dm_sum_entry){ block / 496 % 2 == 0 ? 10000 + block : dm_sum_of (NULL, 0),
                                .trust = block < SUMS_DIRTY ? DM_SUM_WEAK : DM_SUM_SURE };
}

struct dm_sum_entry
sums_image_entry (bool is_old, uint64_t block)
{
  if (is_old)
    return in_version_1 (block);
  if (block > IN_FLIGHT)
    return in_table (block);
  return (struct dm_sum_entry){ in_journal (block),
                                .trust = block < IN_FLIGHT ? DM_SUM_SURE : DM_SUM_EARLIER };
}

bool
sums_image_had (uint64_t block, uint64_t sum)
{
  return block <= IN_FLIGHT && sum == in_table (block).sum;
}

/*----------------------------------------------------------------------
 * Valid copies
 */

static void
make_header (const struct sums_copy *c, bool is_lead, const char *uuid)
{
  static const char magic[8] = { 'D', 'M', 'I', 'O', ' ', 'S', 'U', 'M' };
  const uint64_t first[] = { c->is_old ? 1 : 2, ID, SUMS_TOKEN, SUMS_TOKEN,
                             c->is_old ? OLD_FILLED : 3 * 480 };
  const uint64_t rest[] = {
    SUMS_BLOCKS, 1, RUN, 0, 0, PAGES, 64 * TAIL, is_lead ? CACHE_ID : 0, 0, SEED, 64 * TAIL,
  };
  unsigned char *data = sector_of (c, 0);

  memcpy (data, magic, sizeof magic);
  for (size_t i = 0; i < G_N_ELEMENTS (first); i++)
    put (data, 1 + i, first[i]);
  memcpy (data + 48, uuid, 36);
  for (size_t i = 0; !c->is_old && i < G_N_ELEMENTS (rest); i++)
    put (data, 11 + i, rest[i]);
  seal (c, 0);
}

static void
make_old_table (const struct sums_copy *c)
{
  for (unsigned int n = 0; n < PAGES * PER_PAGE; n++) {
    if (n / PER_PAGE % 2 != 0)
      continue;
    for (unsigned int i = 0; i < 62; i++)
      put (sector_of (c, PER_PAGE + n), i, in_version_1 (n * 62 + i).sum);
    finish_record (c, PER_PAGE + n, 5);
  }
}

static void
make_table (const struct sums_copy *c)
{
  put (sector_of (c, SUMS_DIRECTORY), 0, 1 | 3 << 2 | 1 << 4);
  for (unsigned int n = 0; n < PER_PAGE; n++)
    finish_record (c, SUMS_DIRECTORY + n, RUN << 32);
  for (unsigned int n = 0; n < PAGES * PER_PAGE; n++) {
    if (n / PER_PAGE % 2 != 0)
      continue;
    unsigned char *data = sector_of (c, SUMS_TABLE + n);

    for (unsigned int i = 0; i < 60; i++) {
      put (data, i, in_table (n * 60 + i).sum);
      data[480 + i / 4] |= in_table (n * 60 + i).trust << 2 * (i % 4);
    }
    finish_record (c, SUMS_TABLE + n, RUN << 32);
  }
}

/* Returns the word behind the entry. */
static size_t
put_entry (unsigned char *data, size_t at, uint64_t first, uint64_t n, uint64_t trust)
{
  put (data, at++, first << 10 | n << 4 | trust << 2);
  for (uint64_t i = 0; i < n; i++)
    put (data, at++, in_journal (first + i));
  return at;
}

static unsigned int
journal_sector (uint64_t record)
{
  return SUMS_JOURNAL + record % (SUMS_DIRECTORY - SUMS_JOURNAL);
}

/* Each write is flushed before the next. */
static void
make_journal (const struct sums_copy *c)
{
  for (uint64_t n = TAIL; n <= LAST; n++) {
    unsigned char *data = sector_of (c, journal_sector (n));
    size_t used = put_entry (data, 0, 4 * (n - TAIL), n < LAST ? 4 : 1, DM_SUM_EARLIER);

    if (n < LAST)
      used = put_entry (data, used, 4 * (n - TAIL), 4, DM_SUM_SURE);
    put (data, 59, used);
    put (data, 60, n < LAST ? 2 : 3);
    put (data, 61, 64 * n);
    finish_record (c, journal_sector (n), SEED + n + 1);
  }
}

/*----------------------------------------------------------------------
 * Edits
 */

static void
set_word (struct sums_copy *c, unsigned int sector, unsigned int word, const struct sums_edit *edit)
{
  struct fuzz_input number = { edit->number, FUZZ_NUMBER };
  unsigned char *data = sector_of (c, sector);
  const uint64_t value = fuzz_take_number (&number, fuzz_get (data + (size_t)8 * word, 8));

  put (data, word, value);
  if (edit->action % SUMS_ACTIONS == SUMS_TEAR)
    return;
  seal (c, sector);
  c->forged = true;
  const uint64_t limit = word == SEQUENCE_AT           ? INT64_MAX :
                         sector == 0 && word == RUN_AT ? INT32_MAX :
                                                         0;

  c->exhausted = c->exhausted || (limit != 0 && limit - value < 100);
}

static void
apply (struct sums_copy *c, const struct sums_edit *edit)
{
  const unsigned int sectors = c->is_old ? (1 + PAGES) * PER_PAGE : SUMS_SECTORS;
  const unsigned int sector = edit->sector % sectors, action = edit->action % SUMS_ACTIONS;
  const uint64_t page = place_of (sector) / PER_PAGE;

  c->edited = true;
  c->blanked = c->blanked || action == SUMS_ERASE || action == SUMS_MISPLACE;
  c->lost_end = c->lost_end || sector == 0 || sector == journal_sector (LAST) ||
                (action >= SUMS_UNREADABLE && sector < SUMS_DIRECTORY);
  switch (action) {
  case SUMS_SET:
  case SUMS_TEAR:
    set_word (c, sector, edit->word % (SEAL_AT + 1), edit);
    break;
  case SUMS_SET_HEADER:
    set_word (c, 0, edit->word % 24, edit);
    break;
  case SUMS_SET_END:
    set_word (c, sector, SEQUENCE_AT - edit->word % 4, edit);
    break;
  case SUMS_ERASE:
    memset (sector_of (c, sector), 0, SECTOR);
    break;
  case SUMS_MISPLACE:
    memmove (sector_of (c, sector), sector_of (c, edit->word % sectors), SECTOR);
    break;
  case SUMS_UNREADABLE:
    c->device->unreadable[page] = true;
    break;
  default:
    c->device->bdev.size = MIN (c->device->bdev.size, (page + 1) * SPARSE_BLOCK);
  }
}

/* A file that is made longer again has zeroes there. */
static void
forget_end (struct sparse_device *device)
{
  for (size_t page = device->bdev.size / SPARSE_BLOCK; page < SPARSE_BLOCKS; page++) {
    g_clear_pointer (&device->blocks[page], g_free);
    device->unreadable[page] = false;
  }
}

struct sums_copy
sums_image_make (const struct sums_input *input, unsigned int copy, const char *uuid)
{
  struct sums_copy c = { .is_old = input->flags & SUMS_VERSION_1 };

  c.device = sparse_open ("sums", c.is_old ? 1 + PAGES : place_of (SUMS_SECTORS) / PER_PAGE);
  c.device->cache_id = input->flags & SUMS_KEPT ? CACHE_ID : 0;
  make_header (&c, copy == 0, uuid);
  if (c.is_old)
    make_old_table (&c);
  else {
    make_journal (&c);
    make_table (&c);
  }
  for (size_t i = 0; i < G_N_ELEMENTS (input->edits); i++)
    if (input->edits[i].copies >> copy & 1)
      apply (&c, &input->edits[i]);
  forget_end (c.device);
  return c;
}
