/* dmio
 * Copyright the dmio authors
 * SPDX-License-Identifier: BSD-3-Clause
 */

/* A batch is a sector of numbers, little endian, and then the bytes of its parts in their order. */

#include <config.h>

#include <string.h>

#include <glib.h>

#include "block-device/batch.h"
#include "dm-io.h"

#define HEADER ((size_t)DM_IO_SECTOR_SIZE)
#define MAGIC "DMIO BAT"

enum {
  AT_MAGIC,
  AT_FLAGS,
  AT_RECORDS,
  AT_WRITES,
  AT_RUN,
  AT_VERSION,
  AT_COUNT,
  AT_LOG_CACHE,
  AT_FLUSHED,
  AT_CACHE,
  AT_MARK,
  AT_CHECKPOINT,
  AT_SECTORS,
  AT_PARTS = 16,
  WORDS = HEADER / sizeof (uint64_t),
};
enum { FLAG_FLUSH = 1 };

/* The word of a part has its first sector, and in so many low bits the number of its sectors. */
#define COUNT_BITS 16

static_assert (AT_PARTS + 2 + BATCH_MOST_WRITES <= WORDS);

static size_t
sum_lengths (const struct batch_part *parts, unsigned int n)
{
  size_t length = 0;

  for (unsigned int i = 0; i < n; i++)
    length += parts[i].length;
  return length;
}

size_t
batch_length (const struct batch_message *m, unsigned int block_size)
{
  const size_t length = HEADER + sum_lengths (m->batch.records.parts, m->batch.records.n) +
                        sum_lengths (m->writes, m->n);

  return (length + block_size - 1) / block_size * block_size;
}

/* Returns the end of the bytes that were put AT. */
static unsigned char *
put_parts (const struct batch_part *parts, unsigned int n, uint64_t *words, unsigned char *at)
{
  for (unsigned int i = 0; i < n; i++) {
    words[i] =
      parts[i].offset / DM_IO_SECTOR_SIZE << COUNT_BITS | parts[i].length / DM_IO_SECTOR_SIZE;
    at = mempcpy (at, parts[i].data, parts[i].length);
  }
  return at;
}

void
batch_encode (const struct batch_message *m, unsigned int block_size, void *buffer)
{
  const struct bdev_batch *b = &m->batch;
  uint64_t words[WORDS] = {
    [AT_FLAGS] = m->flushes ? FLAG_FLUSH : 0,
    [AT_RECORDS] = b->records.n,
    [AT_WRITES] = m->n,
    [AT_RUN] = b->records.run,
    [AT_VERSION] = b->records.version,
    [AT_COUNT] = b->records.count,
    [AT_LOG_CACHE] = b->records.cache,
    [AT_FLUSHED] = b->flushed,
    [AT_CACHE] = b->mark.cache,
    [AT_MARK] = b->mark.number,
    [AT_CHECKPOINT] = b->mark.checkpoint,
    [AT_SECTORS] = b->mark.sectors,
  };
  unsigned char *const begin = buffer;
  unsigned char *at = put_parts (b->records.parts, b->records.n, words + AT_PARTS, begin + HEADER);

  at = put_parts (m->writes, m->n, words + AT_PARTS + b->records.n, at);
  memset (at, 0, begin + batch_length (m, block_size) - at);
  for (size_t i = 0; i < WORDS; i++)
    words[i] = GUINT64_TO_LE (words[i]);
  memcpy (words + AT_MAGIC, MAGIC, sizeof words[0]);
  memcpy (buffer, words, HEADER);
}

/* False if a part is empty, or the bytes from *AT to END are too few. */
static bool
get_parts (struct batch_part *parts, unsigned int n, const uint64_t *words,
           const unsigned char **at, const unsigned char *end)
{
  for (unsigned int i = 0; i < n; i++) {
    parts[i] = (struct batch_part){ (words[i] >> COUNT_BITS) * DM_IO_SECTOR_SIZE,
                                    words[i] % (1U << COUNT_BITS) * DM_IO_SECTOR_SIZE, *at };
    if (parts[i].length == 0 || parts[i].length > (size_t)(end - *at))
      return false;
    *at += parts[i].length;
  }
  return true;
}

bool
batch_decode (const void *buffer, size_t length, struct batch_message *m)
{
  struct bdev_batch *b = &m->batch;
  uint64_t words[WORDS];

  if (length < HEADER || memcmp (buffer, MAGIC, sizeof words[0]) != 0)
    return false;
  memcpy (words, buffer, HEADER);
  for (size_t i = 0; i < WORDS; i++)
    words[i] = GUINT64_FROM_LE (words[i]);
  if (words[AT_FLAGS] > FLAG_FLUSH || words[AT_RECORDS] > G_N_ELEMENTS (b->records.parts) ||
      words[AT_WRITES] > BATCH_MOST_WRITES ||
      (words[AT_LOG_CACHE] | words[AT_CACHE]) > UINT32_MAX ||
      (words[AT_RUN] | words[AT_FLUSHED]) > INT64_MAX || words[AT_MARK] >= INT64_MAX)
    return false;
  *b = (struct bdev_batch){
    { words[AT_RUN], words[AT_VERSION], words[AT_COUNT], (uint32_t)words[AT_LOG_CACHE],
      .n = (unsigned int)words[AT_RECORDS] },
    words[AT_FLUSHED],
    { words[AT_MARK], (uint32_t)words[AT_CACHE], words[AT_CHECKPOINT], words[AT_SECTORS] },
  };
  m->flushes = words[AT_FLAGS] & FLAG_FLUSH;
  m->n = (unsigned int)words[AT_WRITES];

  const unsigned char *at = (const unsigned char *)buffer + HEADER, *end = at + length - HEADER;

  return get_parts (b->records.parts, b->records.n, words + AT_PARTS, &at, end) &&
         get_parts (m->writes, m->n, words + AT_PARTS + b->records.n, &at, end);
}
