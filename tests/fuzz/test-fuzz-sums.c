/* dmio
 * Copyright the dmio authors
 * SPDX-License-Identifier: BSD-3-Clause
 */

/* The properties of fuzz-sums.c hold for seeded mutations of valid checksums, and for inputs that
 * have once broken them.
 */

#include <config.h>

#include "sums-input.h"

/* A directory that is zero in all copies does not say that blocks are. */
static void
test_zeroed_directory (void)
{
  const struct sums_input input = { .edits = { { SUMS_ERASE, 3, SUMS_DIRECTORY },
                                               { SUMS_ERASE, 3, SUMS_TABLE } } };

  LLVMFuzzerTestOneInput ((const uint8_t *)&input, sizeof input);
}

/* No header can take the trust from what later runs write. */
static void
test_future_limit (void)
{
  const struct sums_input input = { SUMS_SYNC,
                                    .edits = { { SUMS_SET_HEADER, 3, 0, 14, { 1, 60 } } } };

  LLVMFuzzerTestOneInput ((const uint8_t *)&input, sizeof input);
}

int
main (int argc, char *argv[])
{
  fuzz_test_init (&argc, &argv);
  g_test_add_func ("/fuzz/zeroed-directory", test_zeroed_directory);
  g_test_add_func ("/fuzz/future-limit", test_future_limit);
  return fuzz_test_run (1000);
}
