/* dmio
 * Copyright the dmio authors
 * SPDX-License-Identifier: BSD-3-Clause
 */

/* Copies of the checksums (sums-input.h), as a start loads them.
 *
 * Each block has the checksum that dmio-sum(5) gives it: one that is damaged, or in a copy that is
 * not up to date, is not known, and none of a dirty chunk is sure (I2).  Bad copies are filled
 * anew, and after a restart the checksums are the same, with those that were set meanwhile.
 */

#include <config.h>

#include <string.h>

#include <xxhash.h>

#include "dm-sum/sum-format.h"
#include "log-image.h"
#include "sums-input.h"

#define COPIES 2
#define BLOCKS 1600 /* of the volume of IMAGE_CRASHED */
#define DIRTY_BLOCKS 64
#define PAGES 4
#define SECTORS ((1 + PAGES) * SUM_PAGE_SECTORS)
#define ID 1000
#define TOKEN 2000
#define WRITTEN 70 /* blocks */

/* Numbers of 8 bytes in a sector. */
enum { VERSION_AT = 1, ID_AT, TOKEN_AT, BEFORE_AT, FILLED_AT, SEQUENCE_AT = 62, SEAL_AT };

static struct image image;
static struct dm_log *mirror_log; /* is never started, so it does not change */
static struct sparse_device *devices[COPIES];

static int
open_copy (void *context, const char *place, sector_t sectors, struct io_region *region,
           char **error)
{
  struct sparse_device *device = devices[strcmp (place, image.copies[0].place) != 0];

  device->bdev.size = MAX (device->bdev.size, sectors * DM_IO_SECTOR_SIZE);
  *region = sparse_region (device);
  return 0;
}

static void
close_copy (void *context, struct io_region *region, bool remove)
{
  g_assert_false (remove);
}

static struct dm_sum *
start (const struct sums_input *input)
{
  static const struct dm_sum_store store = { .open = open_copy, .close = close_copy };
  struct dm_sum *sums = dm_sum_new (mirror_log, &store, input->cache * SUM_PAGE);

  g_assert_cmpint (dm_sum_start (sums, true, true), ==, 0);
  dm_sum_confirm (sums);
  return sums;
}

/*----------------------------------------------------------------------
 * The copies
 */

static uint64_t
word_of (const unsigned char *sector, unsigned int word)
{
  uint64_t value;

  memcpy (&value, sector + 8 * word, 8);
  return GUINT64_FROM_LE (value);
}

static unsigned char *
sector_of (struct sparse_device *device, unsigned int sector)
{
  return sparse_block (device, sector / SUM_PAGE_SECTORS) + sector % SUM_PAGE_SECTORS * SUM_RECORD;
}

static uint64_t
seal_of (const unsigned char *data, unsigned int sector, uint64_t id)
{
  return XXH3_64bits_withSeed (data, 8 * SEAL_AT, sector == 0 ? 0 : id + sector - SUM_PAGE_SECTORS);
}

/* Pages 0 and 2 have records, and the others are holes.  The last is not filled to its end. */
static struct sparse_device *
make_copy (void)
{
  const struct sum_header header = { ID, TOKEN, TOKEN, BLOCKS - 50 };
  struct sparse_device *device = sparse_open ("sums", 1 + PAGES);
  uint64_t values[SUM_PER_RECORD];

  sum_encode_header (sparse_block (device, 0), dm_log_uuid (mirror_log), &header);
  for (unsigned int n = 0; n < PAGES * SUM_RECORDS; n++) {
    if (n / SUM_RECORDS % 2 != 0)
      continue;
    for (unsigned int i = 0; i < SUM_PER_RECORD; i++)
      values[i] = n * SUM_PER_RECORD + i;
    sum_encode_record (sector_of (device, SUM_PAGE_SECTORS + n), ID, n, 5, values);
  }
  return device;
}

static void
set_word (struct sparse_device *device, unsigned int sector, unsigned int word,
          const struct sums_edit *edit)
{
  struct fuzz_input number = { edit->number, FUZZ_NUMBER };
  unsigned char *data = sector_of (device, sector);

  fuzz_put (data + 8 * word, 8, fuzz_take_number (&number, word_of (data, word)));
  if (edit->action % SUMS_ACTIONS != SUMS_TEAR)
    fuzz_put (data + 8 * SEAL_AT, 8,
              seal_of (data, sector, word_of (sector_of (device, 0), ID_AT)));
}

static void
apply (struct sparse_device *device, const struct sums_edit *edit)
{
  unsigned int sector = edit->sector % SECTORS, page = sector / SUM_PAGE_SECTORS;

  switch (edit->action % SUMS_ACTIONS) {
  case SUMS_SET:
  case SUMS_TEAR:
    set_word (device, sector, edit->word % (SEAL_AT + 1), edit);
    break;
  case SUMS_SET_HEADER:
    set_word (device, 0, edit->word % 8, edit);
    break;
  case SUMS_SET_SEQUENCE:
    set_word (device, sector, SEQUENCE_AT, edit);
    break;
  case SUMS_ERASE:
    memset (sector_of (device, sector), 0, SUM_RECORD);
    break;
  case SUMS_MISPLACE:
    memmove (sector_of (device, sector), sector_of (device, edit->word % SECTORS), SUM_RECORD);
    break;
  case SUMS_UNREADABLE:
    device->unreadable[page] = true;
    break;
  default:
    device->bdev.size = MIN (device->bdev.size, (page + 1) * SUM_PAGE);
  }
}

/* A file that is made longer again has zeroes there. */
static void
forget_end (struct sparse_device *device)
{
  for (unsigned int page = device->bdev.size / SUM_PAGE; page <= PAGES; page++) {
    g_clear_pointer (&device->blocks[page], g_free);
    device->unreadable[page] = false;
  }
}

/*----------------------------------------------------------------------
 * WHAT IS BELIEVED, of dmio-sum(5)
 */

struct belief {
  struct sparse_device *copies[COPIES]; /* those that are up to date */
  unsigned int num_copies;
  uint64_t id, filled;
  bool exhausted; /* some record has no sequence left, so what is written there may be lost */
  uint64_t sums[PAGES * SUM_PER_PAGE];
};

static void
believe_header (struct belief *b, struct sparse_device *device)
{
  const unsigned char *header = sparse_peek (device, 0);
  uint64_t filled;

  if (header == NULL || memcmp (header, "DMIO SUM", 8) != 0 || word_of (header, VERSION_AT) != 1 ||
      word_of (header, SEAL_AT) != seal_of (header, 0, 0) ||
      memcmp (header + 48, dm_log_uuid (mirror_log), 36) != 0 ||
      (word_of (header, TOKEN_AT) != TOKEN && word_of (header, BEFORE_AT) != TOKEN) ||
      (b->num_copies > 0 && word_of (header, ID_AT) != b->id))
    return;
  filled = MIN (word_of (header, FILLED_AT), BLOCKS);
  if (device->bdev.size < (1 + sum_pages (filled)) * SUM_PAGE)
    return;
  b->id = word_of (header, ID_AT);
  b->filled = b->num_copies == 0 ? filled : MIN (b->filled, filled);
  b->copies[b->num_copies++] = device;
}

static void
believe_record (struct belief *b, unsigned int n)
{
  static const unsigned char zeroes[SUM_RECORD];
  const unsigned int sector = SUM_PAGE_SECTORS + n, page = sector / SUM_PAGE_SECTORS;
  const unsigned char *best = NULL, *record;
  uint64_t highest = 0, sequence;
  bool blank = false;

  for (unsigned int i = 0; i < b->num_copies; i++) {
    if (b->copies[i]->unreadable[page])
      continue;
    record = b->copies[i]->blocks[page] != NULL ? sector_of (b->copies[i], sector) : zeroes;
    blank = blank || memcmp (record, zeroes, SUM_RECORD) == 0;
    sequence = word_of (record, SEQUENCE_AT);
    if (sequence > highest && sequence <= G_MAXINT64 &&
        word_of (record, SEAL_AT) == seal_of (record, sector, b->id)) {
      highest = sequence;
      best = record;
    }
  }
  b->exhausted = b->exhausted || highest > G_MAXINT64 - 100;
  for (unsigned int i = 0, block = n * SUM_PER_RECORD; i < SUM_PER_RECORD; i++, block++)
    if (best != NULL)
      b->sums[block] = word_of (best, i);
    else if (blank && block < b->filled)
      b->sums[block] = dm_sum_of (NULL, 0);
}

/* LOSSY: a checksum may also be unknown. */
static void
check_sums (struct dm_sum *sums, const struct belief *b, bool lossy)
{
  struct dm_sum_entry entries[BLOCKS];
  uint64_t zeroes = 0, zero = dm_sum_of (NULL, 0);

  dm_sum_get (sums, 0, BLOCKS, entries);
  for (unsigned int i = 0; i < DIRTY_BLOCKS; i++)
    g_assert_false (entries[i].sure);
  for (unsigned int i = DIRTY_BLOCKS; i < BLOCKS; i++)
    if (entries[i].sure != (entries[i].sum != 0) ||
        (entries[i].sum != b->sums[i] && (entries[i].sure || !lossy)))
      g_error ("block %u has the checksum %" G_GINT64_MODIFIER "x, not %" G_GINT64_MODIFIER "x", i,
               entries[i].sum, b->sums[i]);
  while (SUM_PER_PAGE + zeroes < BLOCKS &&
         (!entries[SUM_PER_PAGE + zeroes].sure || entries[SUM_PER_PAGE + zeroes].sum == zero))
    zeroes++;
  if (!lossy)
    g_assert_cmpuint (dm_sum_may_be_zero (sums, SUM_PER_PAGE, BLOCKS - SUM_PER_PAGE), ==, zeroes);
}

static void
check_status (struct dm_sum *sums, unsigned int copies, uint64_t filled)
{
  struct dm_sum_status status;

  dm_sum_get_status (sums, &status);
  g_assert_true (status.on);
  g_assert_cmpuint (status.copies, ==, copies);
  g_assert_cmpuint (status.filled, ==, filled);
}

static void
check_life (const struct sums_input *input, struct belief *b)
{
  const unsigned int first = DIRTY_BLOCKS + input->written * 6 % (BLOCKS - DIRTY_BLOCKS - WRITTEN);
  struct dm_sum *sums = start (input);

  check_status (sums, b->num_copies, b->filled);
  g_assert_cmpint (strstr (fuzz_messages ()->str, "no copy of the checksums is up to date") != NULL,
                   ==, b->num_copies == 0);
  check_sums (sums, b, b->exhausted);
  for (unsigned int steps = 0; dm_sum_tend (sums); steps++)
    g_assert_cmpuint (steps, <, 10);
  for (unsigned int i = 0; i < WRITTEN; i++)
    b->sums[first + i] = 7777 + i;
  dm_sum_set (sums, dm_sum_ticket (sums), first, WRITTEN, b->sums + first);
  g_assert_true (dm_sum_sync (sums, false));
  dm_sum_free (sums);

  sums = start (input);
  check_status (sums, COPIES, b->filled);
  check_sums (sums, b, b->exhausted);
  dm_sum_free (sums);
}

static void
load_log (void)
{
  static const uint8_t kind = IMAGE_CRASHED;
  char *error = NULL;

  image_open (&image, (struct fuzz_input){ &kind, 1 });
  mirror_log = dm_log_load (COPIES, image.copies, &error);
  g_assert_cmpstr (error, ==, NULL);
  g_assert_cmpuint (dm_sum_blocks (dm_log_volume (mirror_log)), ==, BLOCKS);
}

int
LLVMFuzzerTestOneInput (const uint8_t *data, size_t size)
{
  struct sums_input input = { 0 };
  struct belief belief = { 0 };

  fuzz_begin ();
  memcpy (&input, data, MIN (size, sizeof input));
  if (mirror_log == NULL)
    load_log ();
  dm_log_set_sums (mirror_log, TOKEN);
  for (unsigned int i = 0; i < COPIES; i++) {
    devices[i] = make_copy ();
    for (unsigned int j = 0; j < G_N_ELEMENTS (input.edits); j++)
      if (input.edits[j].copies >> i & 1)
        apply (devices[i], &input.edits[j]);
    forget_end (devices[i]);
    believe_header (&belief, devices[i]);
  }
  for (unsigned int n = 0; n < PAGES * SUM_RECORDS; n++)
    believe_record (&belief, n);
  check_life (&input, &belief);
  for (unsigned int i = 0; i < COPIES; i++)
    dm_bdev_close (&devices[i]->bdev);
  return 0;
}

void
fuzz_seeds (void (*add) (const void *data, size_t size))
{
  struct sums_input seed = { 0 };

  add (&seed, 1);
  for (unsigned int action = 0; action < SUMS_ACTIONS; action++)
    for (unsigned int copies = 1; copies < 1 << COPIES; copies++) {
      seed.cache = copies * 2;
      seed.edits[0] = (struct sums_edit){ action, copies, 10 + action, 2 + copies, { 2 } };
      add (&seed, 2 + (1 + action % 3) * sizeof (struct sums_edit));
    }
}
