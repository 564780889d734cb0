/* dmio
 * Copyright the dmio authors
 * SPDX-License-Identifier: BSD-3-Clause
 */

/* Copies of the checksums (sums-image.h), as a start loads or upgrades them.
 *
 * If one copy is as it was, and no edit is sealed, all checksums come back.  Damage that is not
 * sealed yields no wrong checksum that could decide (E3).  Whatever the copies hold, the start ends
 * and asks for no more room than the volume needs; the volume can be written; bad copies are filled
 * anew; and a restart gives the same checksums.
 */

#include <config.h>

#include <inttypes.h>
#include <string.h>

#include "log-image.h"
#include "sums-image.h"

#define COPIES 2
#define WRITTEN 70 /* blocks */

static struct image image;
static struct dm_log *mirror_log; /* is never started, so only its token changes */
static struct sums_copy copies[COPIES];

#define EITHER(field) (copies[0].field || copies[1].field)
#define BOTH(field) (copies[0].field && copies[1].field)

static int
open_copy (void *context, const char *place, sector_t sectors, struct io_region *region,
           char **error)
{
  struct sparse_device *device = copies[strcmp (place, image.copies[0].place) != 0].device;

  g_assert_cmpuint (sectors, <=, SPARSE_BLOCKS * DM_SUM_SECTORS);
  device->bdev.size = MAX (device->bdev.size, sectors * DM_IO_SECTOR_SIZE);
  *region = sparse_region (device);
  return 0;
}

static void
close_copy (void *context, struct io_region *region, bool remove)
{
  g_assert_false (remove);
}

static bool
is_readable (const struct sums_copy *c)
{
  return memchr (c->device->unreadable, true, SPARSE_BLOCKS) == NULL;
}

/* NULL if it is refused, for which only what cannot be read is a reason. */
static struct dm_sum *
start (const struct sums_input *input)
{
  static const struct dm_sum_store store = { .open = open_copy, .close = close_copy };
  struct dm_sum *sums = dm_sum_new (mirror_log, &store, (uint64_t)input->cache * DM_SUM_BYTES);
  g_autofree char *error = NULL;

  if (!dm_sum_load (sums, true, &(struct dm_sum_past){ .lapsed = false }, &error)) {
    g_assert_nonnull (error);
    g_assert_false (is_readable (&copies[0]) && is_readable (&copies[1]));
    g_assert_true (BOTH (edited) || EITHER (forged));
    dm_sum_free (sums);
    return NULL;
  }
  dm_sum_start (sums);
  dm_sum_confirm (sums);
  return sums;
}

static void
require (bool ok, uint64_t block, struct dm_sum_entry got, struct dm_sum_entry right)
{
  if (!ok)
    g_error ("block %" PRIu64 " has the checksum %" PRIu64 " with trust %d, not %" PRIu64
             " with %d",
             block, got.sum, got.trust, right.sum, right.trust);
}

/* Fill the copies, get all checksums, and see that the other questions get answers which fit. */
static void
get_all (struct dm_sum *sums, struct dm_sum_entry *entries)
{
  uint64_t zero = SUMS_BLOCKS, sure = SUMS_BLOCKS;
  bool unread = false;
  struct dm_sum_status status;

  for (unsigned int steps = 0; dm_sum_maintain (sums); steps++)
    g_assert_cmpuint (steps, <, 20);
  dm_sum_get (sums, 0, SUMS_BLOCKS, entries);
  for (uint64_t i = SUMS_BLOCKS; i-- > 0;) {
    const struct dm_sum_entry *e = &entries[i];

    g_assert_true ((e->sum == 0) == (e->trust == DM_SUM_UNKNOWN));
    if (i >= DM_SUM_SPAN && (e->unread || (e->sum != 0 && e->sum != dm_sum_of (NULL, 0))))
      zero = i;
    if (i >= SUMS_DIRTY && e->trust != DM_SUM_SURE)
      sure = i;
    unread = unread || e->unread;
  }
  g_assert_cmpuint (dm_sum_may_be_zero (sums, DM_SUM_SPAN, SUMS_BLOCKS - DM_SUM_SPAN), ==,
                    zero - DM_SUM_SPAN);
  g_assert_cmpuint (dm_sum_count_trusted (sums, SUMS_DIRTY, SUMS_BLOCKS - SUMS_DIRTY, DM_SUM_SURE),
                    ==, sure - SUMS_DIRTY);
  dm_sum_get_status (sums, &status);
  g_assert_cmpuint (status.copies, >=, unread ? 1 : COPIES);
  g_assert_cmpuint (status.filled, <=, SUMS_BLOCKS);
}

/* A journal that has lost its end in all copies looks as it does after a power cut. */
static bool
is_excused (uint64_t block, struct dm_sum_entry got)
{
  if (EITHER (is_old))
    return EITHER (blanked) && got.sum == dm_sum_of (NULL, 0);
  return BOTH (lost_end) && got.trust == DM_SUM_EARLIER && sums_image_had (block, got.sum);
}

static void
check_block (const struct sums_input *input, uint64_t block, struct dm_sum_entry got)
{
  struct dm_sum_entry right = sums_image_entry (EITHER (is_old), block);
  const enum dm_sum_trust in_doubt = MIN (right.trust, DM_SUM_EARLIER);

  if (block < SUMS_DIRTY &&
      (!(input->flags & SUMS_KEPT) || (copies[0].edited && got.trust == in_doubt)))
    right.trust = in_doubt;
  if (!BOTH (edited))
    require (got.sum == right.sum && got.trust == right.trust, block, got, right);
  else if (got.trust >= DM_SUM_EARLIER && !is_excused (block, got))
    require (got.sum == right.sum && got.trust <= right.trust, block, got, right);
}

static void
write_some (struct dm_sum *sums, const struct sums_input *input)
{
  const uint64_t first = SUMS_DIRTY + input->written * 6 % (SUMS_BLOCKS - SUMS_DIRTY - WRITTEN);
  uint64_t values[WRITTEN];
  struct dm_sum_write write = { .runs[1] = { first, WRITTEN, values, DM_SUM_SURE } };
  struct dm_sum_entry entries[WRITTEN];

  for (unsigned int i = 0; i < WRITTEN; i++)
    values[i] = 7777 + i;
  g_assert_cmpint (dm_sum_begin_write (sums, &write), ==, 0);
  g_assert_cmpint (dm_sum_end_write (sums, &write, DM_SUM_DURABLE), ==, 0);
  if (input->flags & SUMS_SYNC)
    g_assert_true (dm_sum_sync (sums));
  dm_sum_maintain (sums); /* gives up a page that cannot be read */
  dm_sum_get (sums, first, WRITTEN, entries);
  for (unsigned int i = 0; i < WRITTEN; i++)
    g_assert_true (entries[i].sum == values[i] && entries[i].trust >= DM_SUM_EARLIER);
}

/* Where forged runs or sequences are used up, what is written is not valid. */
static void
check_life (const struct sums_input *input)
{
  static struct dm_sum_entry was[SUMS_BLOCKS], now[SUMS_BLOCKS];
  struct dm_sum *sums = start (input);

  if (sums == NULL)
    return;
  if (EITHER (exhausted)) {
    dm_sum_get (sums, 0, SUMS_BLOCKS, was);
    dm_sum_free (sums);
    return;
  }
  get_all (sums, was);
  for (uint64_t i = 0; !EITHER (forged) && i < SUMS_BLOCKS; i++)
    check_block (input, i, was[i]);
  write_some (sums, input);
  get_all (sums, was);
  dm_sum_free (sums);

  sums = start (input);
  g_assert_nonnull (sums);
  get_all (sums, now);
  for (uint64_t i = 0; i < SUMS_BLOCKS; i++)
    require (now[i].sum == was[i].sum && now[i].trust == was[i].trust, i, now[i], was[i]);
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
  g_assert_cmpuint (dm_sum_blocks (dm_log_volume (mirror_log)), ==, SUMS_BLOCKS);
}

int
LLVMFuzzerTestOneInput (const uint8_t *data, size_t size)
{
  struct sums_input input = { 0 };

  fuzz_begin ();
  memcpy (&input, data, MIN (size, sizeof input));
  if (mirror_log == NULL)
    load_log ();
  dm_log_set_sums (mirror_log, SUMS_TOKEN);
  for (unsigned int i = 0; i < COPIES; i++)
    copies[i] = sums_image_make (&input, i, dm_log_uuid (mirror_log));
  check_life (&input);
  for (unsigned int i = 0; i < COPIES; i++)
    dm_bdev_close (&copies[i].device->bdev);
  return 0;
}

/* Each action on each part, of one copy and of both. */
void
fuzz_seeds (void (*add) (const void *data, size_t size))
{
  static const uint8_t sectors[] = { 0, SUMS_JOURNAL, SUMS_JOURNAL + 2, SUMS_DIRECTORY,
                                     SUMS_TABLE + 17 };
  static const uint8_t flags[] = { 0, SUMS_KEPT, SUMS_VERSION_1 };
  unsigned int n = 0;

  for (size_t f = 0; f < sizeof flags; f++) {
    add (&flags[f], 1);
    for (unsigned int action = 0; action < SUMS_ACTIONS; action++)
      for (size_t i = 0; i < 3 * sizeof sectors; i++, n++) {
        const struct sums_edit edit = { action, 1 + i % 3, sectors[i / 3], n, { 2 } };
        const struct sums_input seed = { flags[f] | (n & SUMS_SYNC), n % 7, n, { edit } };

        add (&seed, offsetof (struct sums_input, edits) + sizeof edit);
      }
  }
}
