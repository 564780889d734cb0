/* dmio
 * Copyright the dmio authors
 * SPDX-License-Identifier: BSD-3-Clause
 */

/* Batches, as a leg server gets them.  The parts of one that is accepted lie in the input, one
 * after another, and it means the same when it has been encoded again.
 */

#include <config.h>

#include "block-device/batch.h"
#include "dm-io.h"
#include "fuzz.h"

#define SECTOR ((size_t)DM_IO_SECTOR_SIZE)
#define BLOCK 4096

/* Returns the end of the last part. */
static const uint8_t *
check_parts (const struct batch_part *parts, const struct batch_part *again, unsigned int n,
             const uint8_t *at)
{
  for (unsigned int i = 0; i < n; i++) {
    g_assert_true (parts[i].data == at);
    g_assert_cmpuint (parts[i].length, >, 0);
    g_assert_cmpuint (parts[i].offset + parts[i].length, <, BATCH_OFFSET);
    g_assert_cmpuint (again[i].offset, ==, parts[i].offset);
    g_assert_cmpmem (again[i].data, again[i].length, parts[i].data, parts[i].length);
    at += parts[i].length;
  }
  return at;
}

static void
assert_same_numbers (const struct bdev_batch *a, const struct bdev_batch *b)
{
  g_assert_cmpuint (a->records.run, ==, b->records.run);
  g_assert_cmpuint (a->records.version, ==, b->records.version);
  g_assert_cmpuint (a->records.count, ==, b->records.count);
  g_assert_cmpuint (a->records.cache, ==, b->records.cache);
  g_assert_cmpuint (a->records.n, ==, b->records.n);
  g_assert_cmpuint (a->flushed, ==, b->flushed);
  g_assert_cmpuint (a->mark.number, ==, b->mark.number);
  g_assert_cmpuint (a->mark.cache, ==, b->mark.cache);
  g_assert_cmpuint (a->mark.checkpoint, ==, b->mark.checkpoint);
  g_assert_cmpuint (a->mark.sectors, ==, b->mark.sectors);
}

int
LLVMFuzzerTestOneInput (const uint8_t *data, size_t size)
{
  struct batch_message m, again;

  fuzz_begin ();
  if (!batch_decode (data, size, &m))
    return 0;

  const size_t length = batch_length (&m, BLOCK);
  g_autofree uint8_t *encoded = g_malloc (length);

  g_assert_cmpuint (length % BLOCK, ==, 0);
  batch_encode (&m, BLOCK, encoded);
  g_assert_true (batch_decode (encoded, length, &again));
  assert_same_numbers (&again.batch, &m.batch);
  g_assert_cmpint (again.flushes, ==, m.flushes);
  g_assert_cmpuint (again.n, ==, m.n);

  const uint8_t *end = check_parts (m.batch.records.parts, again.batch.records.parts,
                                    m.batch.records.n, data + SECTOR);

  end = check_parts (m.writes, again.writes, m.n, end);
  g_assert_true (end <= data + size);
  return 0;
}

static void
add_encoded (void (*add) (const void *data, size_t size), const struct batch_message *m)
{
  const size_t length = batch_length (m, SECTOR);
  g_autofree uint8_t *encoded = g_malloc (length);
  struct batch_message decoded;

  batch_encode (m, SECTOR, encoded);
  g_assert_true (batch_decode (encoded, length, &decoded));
  assert_same_numbers (&decoded.batch, &m->batch);
  add (encoded, length);
}

void
fuzz_seeds (void (*add) (const void *data, size_t size))
{
  static const uint8_t bytes[2 * SECTOR] = { 1, 2, 3, [SECTOR] = 4 };
  struct batch_message m = { .batch.mark = { 1, 2, 3, 4 } };

  add_encoded (add, &m);
  m.batch.records = (struct batch_records){
    5, 6, 7, 8, 2, { { 9 * SECTOR, SECTOR, bytes }, { 0, SECTOR, bytes + SECTOR } }
  };
  m.batch.flushed = 10;
  m.flushes = true;
  add_encoded (add, &m);
  for (; m.n < BATCH_MOST_WRITES; m.n++) {
    m.writes[m.n] = (struct batch_part){ (uint64_t)SECTOR << m.n, sizeof bytes, bytes };
    if (m.n == 1)
      add_encoded (add, &m);
  }
  add_encoded (add, &m);
}
