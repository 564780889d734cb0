/* dmio
 * Copyright the dmio authors
 * SPDX-License-Identifier: BSD-3-Clause
 */

/* Checksums of blocks; and encoding and decoding the header and the records.  All numbers are
 * little endian.
 */

#include <config.h>

#include <stddef.h>
#include <string.h>

#include <xxhash.h>
#ifdef HAVE_XXH3_64BITS_DISPATCH
#include <xxh_x86dispatch.h> /* the same functions, with the processor's vector instructions */
#endif

#include "dm-sum/sum-format.h"

/* A header and a record are one sector each, of numbers of 64 bits.  These are their positions. */
enum { AT_MAGIC = 0, AT_UUID = 6, AT_SEQUENCE = SUM_WORDS, AT_CHECKSUM };

static const struct {
  size_t at, offset;
} header_fields[] = {
#define FIELD(at, name) { at, offsetof (struct sum_header, name) }
  FIELD (1, version),        FIELD (2, id),
  FIELD (3, token),          FIELD (4, before),
  FIELD (5, filled),         FIELD (11, blocks),
  FIELD (12, base),          FIELD (13, run),
  FIELD (14, weak_below),    FIELD (15, earlier_below),
  FIELD (16, journal_pages), FIELD (17, tail),
  FIELD (18, cache),         FIELD (19, alone),
  FIELD (20, journal_seed),  FIELD (21, head),
  FIELD (22, lapsed),        FIELD (23, none_stale),
  FIELD (24, synced),        FIELD (25, leg),
  FIELD (26, leg_cache),     FIELD (27, legs),
};

static const char magic[8] = { 'D', 'M', 'I', 'O', ' ', 'S', 'U', 'M' };
#define UUID_LENGTH 36
/* No size or position is that large, so sums and products of them do not overflow. */
#define HUGE (UINT64_C (1) << 53)

static_assert (SUM_PER_PAGE == DM_SUM_SPAN);

/* XXH3 of a block of zeroes. */
#define SUM_OF_ZEROES UINT64_C (0x93d76fe148c689ba)

uint64_t
dm_sum_of (const void *data, sector_t count)
{
  unsigned char padded[DM_SUM_BYTES];

  if (data == NULL)
    return SUM_OF_ZEROES;
  if (count < DM_SUM_SECTORS) {
    memset (padded, 0, sizeof padded);
    data = memcpy (padded, data, count * DM_IO_SECTOR_SIZE);
  }
  const uint64_t sum = XXH3_64bits (data, DM_SUM_BYTES);
  return sum != 0 ? sum : 1;
}

uint64_t
sum_hash (const void *data, size_t length, uint64_t seed)
{
  return XXH3_64bits_withSeed (data, length, seed);
}

sector_t
dm_sum_sectors (sector_t volume)
{
  return (1 + sum_end_at (dm_sum_blocks (volume))) * SUM_PAGE_SECTORS;
}

static void
put (void *sector, size_t at, uint64_t value)
{
  value = GUINT64_TO_LE (value);
  memcpy ((char *)sector + at * sizeof value, &value, sizeof value);
}

static uint64_t
get (const void *sector, size_t at)
{
  uint64_t value;

  memcpy (&value, (const char *)sector + at * sizeof value, sizeof value);
  return GUINT64_FROM_LE (value);
}

static uint64_t
checksum (const void *sector, uint64_t seed)
{
  return sum_hash (sector, AT_CHECKSUM * sizeof seed, seed);
}

void
sum_encode_header (void *page, const char *uuid, const struct sum_header *header)
{
  memset (page, 0, SUM_PAGE);
  memcpy (page, magic, sizeof magic);
  for (size_t i = 0; i < G_N_ELEMENTS (header_fields); i++)
    put (page, header_fields[i].at, G_STRUCT_MEMBER (uint64_t, header, header_fields[i].offset));
  memcpy ((uint64_t *)page + AT_UUID, uuid, UUID_LENGTH);
  put (page, AT_CHECKSUM, checksum (page, 0));
}

bool
sum_has_magic (const void *sector)
{
  return memcmp (sector, magic, sizeof magic) == 0;
}

bool
sum_is_garbled_header (const void *page)
{
  return !sum_has_magic (page) || get (page, AT_CHECKSUM) != checksum (page, 0);
}

static bool
is_plausible (const struct sum_header *h)
{
  return h->version == 1 ||
         (h->version == SUM_VERSION && h->base > 0 && (h->base | h->blocks | h->tail) < HUGE &&
          h->run < INT32_MAX && MAX (h->weak_below, h->earlier_below) <= h->run &&
          h->journal_pages > 0 && h->journal_pages <= SUM_JOURNAL_PAGES);
}

bool
sum_decode_header (const void *page, const char *uuid, struct sum_header *header)
{
  for (size_t i = 0; i < G_N_ELEMENTS (header_fields); i++)
    G_STRUCT_MEMBER (uint64_t, header, header_fields[i].offset) = get (page, header_fields[i].at);
  return !sum_is_garbled_header (page) &&
         memcmp ((const uint64_t *)page + AT_UUID, uuid, UUID_LENGTH) == 0 && is_plausible (header);
}

void
sum_encode_record (void *record, uint64_t seed, uint64_t sequence, const uint64_t *words)
{
  for (size_t i = 0; i < SUM_WORDS; i++)
    put (record, i, words[i]);
  put (record, AT_SEQUENCE, sequence);
  put (record, AT_CHECKSUM, checksum (record, seed));
}

uint64_t
sum_decode_record (const void *record, uint64_t seed, uint64_t *words)
{
  const uint64_t sequence = get (record, AT_SEQUENCE);

  if (sequence == 0 || sequence > INT64_MAX || get (record, AT_CHECKSUM) != checksum (record, seed))
    return 0;
  for (size_t i = 0; words != NULL && i < SUM_WORDS; i++)
    words[i] = get (record, i);
  return sequence;
}

/* The duplicate is a valid record of the journal, with a sequence that no run reaches.  So a
 * release that keeps none neither replays it nor takes it for damage.
 */
#define DUPLICATE_SEED sum_journal_record_seed (SUM_DUPLICATE_AT *SUM_RECORDS)
#define DUPLICATE_SEQUENCE ((uint64_t)INT64_MAX)

void
sum_encode_duplicate (void *duplicate, const void *header)
{
  memcpy (duplicate, header, SUM_PAGE);
  put (duplicate, AT_SEQUENCE, DUPLICATE_SEQUENCE);
  put (duplicate, AT_CHECKSUM, checksum (duplicate, DUPLICATE_SEED));
}

bool
sum_decode_duplicate (void *page)
{
  if (sum_decode_record (page, DUPLICATE_SEED, NULL) != DUPLICATE_SEQUENCE)
    return false;
  put (page, AT_SEQUENCE, 0);
  put (page, AT_CHECKSUM, checksum (page, 0));
  return true;
}
