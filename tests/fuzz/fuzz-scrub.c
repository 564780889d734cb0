/* dmio
 * Copyright the dmio authors
 * SPDX-License-Identifier: BSD-3-Clause
 */

/* The scrub file.  An input is its text.  It is refused, or gives a record that is consistent,
 * lies inside the volume, and is the same after it was written and read again.
 */

#include <config.h>

#include <string.h>

#include "volume/scrub/scrub-record.h"
#include "fuzz.h"

#define UUID "3f1c7a52-6f0e-4c1b-9d53-0a1b2c3d4e5f"
#define SECTORS (UINT64_C (1) << 31)

static void
assert_consistent (const struct scrub_record *record)
{
  uint64_t end = 0;

  g_assert_cmpint (record->state != SCRUB_NONE, ==, record->now.began != 0);
  g_assert_true (record->last.began == 0 || record->last.size > 0); /* progress divides by it */
  g_assert_cmpuint (record->now.done % 4096, ==, 0);
  g_assert_cmpuint (record->date, <, UINT64_MAX); /* the next one is later */
  g_assert_true (record->from >= -1 && record->from < 64);
  g_assert_cmpuint (record->n, <=, SCRUB_KEPT);
  g_assert_cmpuint (record->damage.n, <=, DAMAGE_MAX_RANGES);
  for (unsigned int i = 0; i < record->damage.n; i++) {
    const struct damage_range *range = &record->damage.ranges[i];

    g_assert_true (range->kind > DAMAGE_NONE && range->kind < DAMAGE_KINDS);
    g_assert_true (range->sector >= end && range->sector < SECTORS);
    g_assert_true (range->count > 0 && range->count <= SECTORS - range->sector);
    end = range->sector + range->count;
  }
}

static void
assert_round_trip (const struct scrub_record *record)
{
  static struct scrub_record back;
  size_t length;
  g_autofree char *text = scrub_record_compose (record, UUID, &length), *again = NULL;

  g_assert_cmpuint (length, <=, SCRUB_RECORD_MAX);
  g_assert_true (scrub_record_parse (text, length, UUID, SECTORS, &back));
  again = scrub_record_compose (&back, UUID, &length);
  g_assert_cmpstr (again, ==, text);
  g_assert_cmpuint (damage_digest (&back.damage), ==, damage_digest (&record->damage));
}

int
LLVMFuzzerTestOneInput (const uint8_t *data, size_t size)
{
  static struct scrub_record record;

  fuzz_begin ();
  if (scrub_record_parse ((const char *)data, size, UUID, SECTORS, &record)) {
    g_assert_nonnull (memmem (data, size, UUID, strlen (UUID)));
    assert_consistent (&record);
    assert_round_trip (&record);
  }
  return 0;
}

void
fuzz_seeds (void (*add) (const void *data, size_t size))
{
  static struct scrub_record record = {
    .date = 1798000000000000000,
    .rate = 1 << 20,
    .repair = true,
    .from = 1,
    .now = { .began = 1797000000000000000, .done = 8192, .differences = 2, .different = 8192 },
    .last = { .began = 1, .ended = 2, .done = 4096, .size = 1 << 20, .unread = 4096 },
    .n = 2,
    .list = { { 0, 4096, 3, 0, false, false }, { 4096, 4096, 7, 4, true, true } },
    .damage = { 2, { { 0, 8, DAMAGE_UNDECIDED, true }, { 64, 800, DAMAGE_LOST, false } } },
  };

  for (record.state = SCRUB_NONE; record.state <= SCRUB_PAUSED; record.state++) {
    size_t length;
    g_autofree char *text = scrub_record_compose (&record, UUID, &length);

    add (text, length);
  }
}
