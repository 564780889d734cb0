/* dmio
 * Copyright the dmio authors
 * SPDX-License-Identifier: BSD-3-Clause
 */

/* Checksums of blocks; and encoding and decoding the header and the records.  All numbers are little endian. */

#include <config.h>

#include <string.h>

#include <glib.h>
#include <xxhash.h>
#ifdef HAVE_XXH3_64BITS_DISPATCH
#include <xxh_x86dispatch.h>    /* the same functions, with the vector instructions that the processor has */
#endif

#include "base/memory.h"
#include "dm-sum/sum-format.h"

#define MAGIC "DMIO SUM"
#define VERSION_1 1

/* A header and a record are one sector each, of numbers of 64 bits.  These are their places. */
#define WORDS (SUM_RECORD / 8)
#define AT_CHECKSUM (WORDS - 1)
#define AT_SEQUENCE (WORDS - 2) /* of a record */
enum { AT_MAGIC, AT_VERSION, AT_ID, AT_TOKEN, AT_BEFORE, AT_FILLED, AT_UUID };

#define UUID_LENGTH 36

G_STATIC_ASSERT (AT_SEQUENCE == SUM_PER_RECORD);

/* XXH3 of a block of zeroes. */
#define SUM_OF_ZEROES UINT64_C (0x93d76fe148c689ba)

uint64_t
dm_sum_of (const void *data, sector_t count)
{
  unsigned char padded[DM_SUM_BYTES];
  uint64_t sum;

  if (data == NULL)
    return SUM_OF_ZEROES;
  if (count < DM_SUM_SECTORS) {
    memset (padded, 0, sizeof padded);
    data = memcpy (padded, data, count * DM_IO_SECTOR_SIZE);
  }
  sum = XXH3_64bits (data, DM_SUM_BYTES);
  return sum != 0 ? sum : 1;
}

static void
put (void *sector, unsigned int at, uint64_t value)
{
  value = GUINT64_TO_LE (value);
  memcpy ((char *) sector + 8 * at, &value, sizeof value);
}

static uint64_t
get (const void *sector, unsigned int at)
{
  uint64_t value;

  memcpy (&value, (const char *) sector + 8 * at, sizeof value);
  return GUINT64_FROM_LE (value);
}

static uint64_t
checksum (const void *sector, uint64_t seed)
{
  return XXH3_64bits_withSeed (sector, 8 * AT_CHECKSUM, seed);
}

void
sum_encode_header (void *page, const char *uuid, const struct sum_header *header)
{
  memset (page, 0, SUM_PAGE);
  memcpy (page, MAGIC, 8);
  put (page, AT_VERSION, VERSION_1);
  put (page, AT_ID, header->id);
  put (page, AT_TOKEN, header->token);
  put (page, AT_BEFORE, header->before);
  put (page, AT_FILLED, header->filled);
  memcpy ((char *) page + 8 * AT_UUID, uuid, UUID_LENGTH);
  put (page, AT_CHECKSUM, checksum (page, 0));
}

bool
sum_has_magic (const void *sector)
{
  return memcmp (sector, MAGIC, 8) == 0;
}

bool
sum_decode_header (const void *page, const char *uuid, struct sum_header *header)
{
  *header = (struct sum_header) {
    .id = get (page, AT_ID), .token = get (page, AT_TOKEN), .before = get (page, AT_BEFORE),
    .filled = get (page, AT_FILLED),
  };
  return sum_has_magic (page) && get (page, AT_VERSION) == VERSION_1 &&
    get (page, AT_CHECKSUM) == checksum (page, 0) &&
    memcmp ((const char *) page + 8 * AT_UUID, uuid, UUID_LENGTH) == 0;
}

/* The seed makes a record invalid in any other place, and among any other checksums. */
void
sum_encode_record (void *record, uint64_t id, uint64_t number, uint64_t sequence, const uint64_t *values)
{
  unsigned int i;

  for (i = 0; i < SUM_PER_RECORD; i++)
    put (record, i, values[i]);
  put (record, AT_SEQUENCE, sequence);
  put (record, AT_CHECKSUM, checksum (record, id + number));
}

int64_t
sum_check_record (const void *record, uint64_t id, uint64_t number)
{
  int64_t sequence = get (record, AT_SEQUENCE);

  if (memory_is_zero (record, SUM_RECORD))
    return 0;
  return sequence > 0 && get (record, AT_CHECKSUM) == checksum (record, id + number) ? sequence : -1;
}

void
sum_decode_record (const void *record, uint64_t *values)
{
  unsigned int i;

  for (i = 0; i < SUM_PER_RECORD; i++)
    values[i] = get (record, i);
}
