/* dmio
 * Copyright the dmio authors
 * SPDX-License-Identifier: BSD-3-Clause
 */

/* The properties of fuzz-sums.c hold for seeded mutations of valid checksums, and for inputs that
 * have once broken them.
 */

#include <config.h>

#include "sums-input.h"

/* A record that is sealed, but has no sequence, is not blank: its blocks need not be zero. */
static void
test_no_sequence (void)
{
  const struct sums_input input = { .edits = { { SUMS_SET_SEQUENCE, 3, 12, 0, { 0 } } } };

  LLVMFuzzerTestOneInput ((const uint8_t *)&input, sizeof input);
}

int
main (int argc, char *argv[])
{
  fuzz_test_init (&argc, &argv);
  g_test_add_func ("/fuzz/no-sequence", test_no_sequence);
  return fuzz_test_run (2000);
}
