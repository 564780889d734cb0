/* dmio
 * Copyright the dmio authors
 * SPDX-License-Identifier: BSD-3-Clause
 */

/* The properties of fuzz-scrub.c hold for seeded mutations of valid scrub files, and the largest
 * file that a server writes is one that it reads.
 */

#include <config.h>

#include <string.h>

#include "volume/scrub/scrub-record.h"
#include "fuzz.h"

static void
test_largest (void)
{
  static struct scrub_record record = { .from = -1, .n = SCRUB_KEPT }, back;
  const uint64_t step = UINT64_C (1) << 43;
  g_autofree char *text = NULL;
  size_t length;

  for (unsigned int i = 0; i < SCRUB_KEPT; i++)
    record.list[i] =
      (struct scrub_difference){ INT64_MAX, INT64_MAX, UINT64_MAX, UINT64_MAX, true, true };
  for (unsigned int i = 0; i < DAMAGE_MAX_RANGES; i++)
    damage_add (&record.damage,
                (struct damage_range){ i * step, step - 1, DAMAGE_UNREADABLE, false });
  text = scrub_record_compose (&record, "uuid", &length);
  g_assert_cmpuint (length, <, SCRUB_RECORD_MAX / 6);
  g_assert_true (scrub_record_parse (text, length, "uuid", DAMAGE_MAX_RANGES * step, &back));
  g_assert_cmpuint (back.n, ==, SCRUB_KEPT);
  g_assert_cmpuint (back.damage.n, ==, DAMAGE_MAX_RANGES);
  g_assert_cmpuint (damage_digest (&back.damage), ==, damage_digest (&record.damage));
  g_assert_false (scrub_record_parse (text, length, "other", DAMAGE_MAX_RANGES * step, &back));
}

int
main (int argc, char *argv[])
{
  fuzz_test_init (&argc, &argv);
  g_test_add_func ("/fuzz/largest", test_largest);
  return fuzz_test_run (3000);
}
