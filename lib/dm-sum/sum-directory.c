/* dmio
 * Copyright the dmio authors
 * SPDX-License-Identifier: BSD-3-Clause
 */

/* The directory says of each page of the table whether it is stored, or all its blocks are zero, or
 * nothing is known of them.  So a thin volume has a thin table, and yet a page that reads as zeroes
 * is damage, and no statement about the volume (E5).  All of the directory is in memory.  A page
 * that is stored stays so, and is durable before the copies list it.
 */

#include <config.h>

#include <string.h>

#include "block-device/fan-out.h"
#include "dm-sum/sum-private.h"

#define GROUP_WORDS (SUM_RECORDS * SUM_WORDS)
/* A word in which each pair of bits is 1. */
#define ONES UINT64_C (0x5555555555555555)
/* So many pages are written at once. */
#define BATCH 32

struct image {
  uint64_t group;
  unsigned char data[SUM_PAGE];
};

void
sum_list (struct dm_sum *s, uint64_t page, enum sum_listing listing)
{
  if (sum_listed (s, page) == listing)
    return;
  sum_set_pair (s->directory, page, listing);
  s->group_changed[page / SUM_GROUP] = true;
}

uint64_t
sum_count_listed (const struct dm_sum *s, uint64_t first, uint64_t n, unsigned int listings)
{
  uint64_t page = first;

  while (page < first + n && listings & 1U << sum_listed (s, page))
    page = s->directory[page / 32] == ONES * sum_listed (s, page) ? (page | 31) + 1 : page + 1;
  return MIN (page - first, n);
}

bool
sum_directory_resize (struct dm_sum *s, uint64_t blocks)
{
  const uint64_t had = s->directory != NULL ? sum_groups (s->blocks) : 0;
  const uint64_t groups = sum_groups (blocks);

  if (groups <= had)
    return true;
  uint64_t *directory = g_try_malloc0_n (groups * GROUP_WORDS, sizeof *directory);
  if (directory == NULL)
    return false;
  if (had > 0)
    memcpy (directory, s->directory, had * GROUP_WORDS * sizeof *directory);
  g_free (s->directory);
  s->directory = directory;
  s->group_changed = g_realloc (s->group_changed, groups);
  memset (s->group_changed + had, true, groups - had);
  return true;
}

void
sum_directory_renew (struct dm_sum *s, bool forget)
{
  if (forget)
    memset (s->directory, 0, sum_groups (s->blocks) * GROUP_WORDS * sizeof *s->directory);
  memset (s->group_changed, true, sum_groups (s->blocks));
}

/*----------------------------------------------------------------------
 * Reading
 */

/* Take the records of a copy that are newer than BEST. */
static void
merge_copy (struct dm_sum *s, unsigned int copy, uint64_t group, const unsigned char *data,
            uint64_t *best)
{
  for (unsigned int i = 0; i < SUM_RECORDS; i++) {
    const uint64_t seed = sum_seed (s->id, sum_directory_at (group), i);
    const uint64_t sequence = sum_decode_record (data + i * SUM_RECORD, seed, NULL);

    if (sequence == 0)
      sum_report_damage (s, copy);
    if (sequence == 0 || (best[i] != 0 && sequence != best[i]))
      s->group_changed[group] = true;
    if (sequence > best[i])
      best[i] = sum_decode_record (data + i * SUM_RECORD, seed,
                                   s->directory + group * GROUP_WORDS + i * SUM_WORDS);
    s->sequence = MAX (s->sequence, sequence);
  }
}

/* IMAGES has the directory page of each of these COPIES.  A damaged record says nothing. */
static void
find_missed (const struct dm_sum *s, uint64_t group, unsigned long copies,
             const unsigned char *images, GArray *missed)
{
  g_autofree unsigned long *lacking = g_new0 (unsigned long, SUM_GROUP);
  const uint64_t per_record = SUM_GROUP / SUM_RECORDS;
  uint64_t words[SUM_WORDS];

  FOR_EACH_COPY (copy, copies)
    for (uint64_t i = 0; i < SUM_RECORDS; i++, images += SUM_RECORD) {
      if (sum_decode_record (images, sum_seed (s->id, sum_directory_at (group), i), words) == 0)
        continue;
      for (uint64_t k = 0; k < per_record; k++)
        if (sum_get_pair (words, k) != SUM_PAGE_STORED)
          lacking[i * per_record + k] |= 1UL << copy;
    }
  for (uint64_t i = 0; i < SUM_GROUP; i++) {
    const struct sum_missed page = { group * SUM_GROUP + i, lacking[i] };

    if (page.copies != 0 && sum_listed (s, page.page) == SUM_PAGE_STORED)
      g_array_append_val (missed, page);
  }
}

static bool
is_bad_on_all (struct dm_sum *s, unsigned long copies, uint64_t group)
{
  FOR_EACH_COPY (i, copies)
    if (!sum_is_bad_sector (s, i, sum_directory_at (group)))
      return false;
  return copies != 0;
}

/* IMAGES has the page of each of the COPIES, and ANY says that one of them could be read.  Where no
 * copy has a record, any page may be stored: reading it shows that.
 */
static bool
load_group (struct dm_sum *s, uint64_t group, unsigned long copies, const unsigned char *images,
            bool any, GArray *missed)
{
  const unsigned char *data = images;
  uint64_t best[SUM_RECORDS] = { 0 };

  s->group_changed[group] = false;
  FOR_EACH_COPY (i, copies) {
    merge_copy (s, i, group, data, best);
    data += SUM_PAGE;
  }
  any = any || is_bad_on_all (s, copies, group);
  for (uint64_t i = 0, page = group * SUM_GROUP; any && i < SUM_GROUP; i++, page++)
    if (page >= sum_pages (s->blocks))
      sum_list (s, page, SUM_PAGE_UNKNOWN);
    else if (best[i / (SUM_GROUP / SUM_RECORDS)] == 0) {
      sum_list (s, page, SUM_PAGE_STORED);
      sum_report_lost (s, page * SUM_PER_PAGE);
    }
  if (any && s->group_changed[group])
    find_missed (s, group, copies, images, missed);
  return any;
}

static bool
load_groups (struct dm_sum *s, uint64_t groups, unsigned char *images, GArray *missed)
{
  struct sum_source sources[SUM_MOST_SOURCES];

  for (uint64_t group = 0; group < groups;) {
    const unsigned long copies = s->current;
    const unsigned int each = __builtin_popcountl (copies);
    unsigned int n = 0;

    if (copies == 0)
      return false;
    for (uint64_t next = group; next < groups && n + each <= SUM_MOST_SOURCES; next++)
      FOR_EACH_COPY (i, copies)
        sources[n++] = (struct sum_source){ i, sum_directory_at (next) };

    const unsigned long done = sum_read_pages (s, sources, n, images);

    for (unsigned int at = 0; at < n; at += each, group++)
      if (!load_group (s, group, copies, images + at * SUM_PAGE,
                       (done >> at & fan_out_first (each)) != 0, missed))
        return false;
  }
  return true;
}

bool
sum_directory_load (struct dm_sum *s, uint64_t blocks, GArray *missed)
{
  unsigned char *images = g_malloc_n (SUM_MOST_SOURCES, SUM_PAGE);
  const bool ok = load_groups (s, sum_groups (MIN (blocks, s->blocks)), images, missed);

  g_free (images);
  return ok;
}

void
sum_directory_forget_zeroes (struct dm_sum *s)
{
  for (uint64_t page = 0; page < sum_pages (s->blocks); page++)
    if (sum_listed (s, page) > SUM_PAGE_STORED)
      sum_list (s, page, SUM_PAGE_UNKNOWN);
}

/*----------------------------------------------------------------------
 * Writing
 */

GArray *
sum_directory_snapshot (struct dm_sum *s)
{
  GArray *images = g_array_new (FALSE, FALSE, sizeof (struct image));
  struct image image;

  for (image.group = 0; image.group < sum_groups (s->blocks); image.group++) {
    if (!s->group_changed[image.group])
      continue;
    s->group_changed[image.group] = false;
    for (unsigned int i = 0; i < SUM_RECORDS; i++)
      sum_encode_record (image.data + i * SUM_RECORD,
                         sum_seed (s->id, sum_directory_at (image.group), i), s->sequence,
                         s->directory + image.group * GROUP_WORDS + i * SUM_WORDS);
    g_array_append_val (images, image);
  }
  return images;
}

void
sum_directory_amend (struct dm_sum *s, GArray *snapshot, uint64_t page, enum sum_listing listing)
{
  const uint64_t per_record = SUM_GROUP / SUM_RECORDS;
  const unsigned int record = page % SUM_GROUP / per_record;
  const uint64_t seed = sum_seed (s->id, sum_directory_at (page / SUM_GROUP), record);
  struct image *images = (void *)snapshot->data;
  uint64_t words[SUM_WORDS];

  for (struct image *image = images; image < images + snapshot->len; image++)
    if (image->group == page / SUM_GROUP) {
      unsigned char *data = image->data + record * SUM_RECORD;
      const uint64_t sequence = sum_decode_record (data, seed, words);

      sum_set_pair (words, page % per_record, listing);
      sum_encode_record (data, seed, sequence, words);
    }
}

void
sum_directory_write (struct dm_sum *s, GArray *snapshot)
{
  const struct image *images = (void *)snapshot->data;

  for (size_t done = 0, n; done < snapshot->len; done += n) {
    n = MIN (BATCH, snapshot->len - done);
    struct sum_transfer *t = sum_transfer_new (DM_IO_WRITE, 0, n);

    for (size_t i = 0; i < n; i++) {
      memcpy (sum_transfer_page (t, i), images[done + i].data, SUM_PAGE);
      sum_transfer_add (s, t, sum_usable (s), sum_directory_at (images[done + i].group), i, 1);
    }
    sum_transfer_run (s, t);
  }
  if (snapshot->len > 0)
    sum_transfer_end (s, sum_start_flush (s, sum_usable (s)));
  g_array_unref (snapshot);
}
