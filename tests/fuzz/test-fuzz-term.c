/* dmio
 * Copyright the dmio authors
 * SPDX-License-Identifier: BSD-3-Clause
 */

/* The properties of fuzz-term.c hold for seeded mutations of valid terms, and at the limits. */

#include <config.h>

#include "fuzz.h"
#include "leg/fence.h"

static void
test_zero_byte (void)
{
  static const uint8_t input[] = "1.a.1\0 9.b.1\n";

  LLVMFuzzerTestOneInput (input, sizeof input - 1);
}

static void
test_too_large (void)
{
  g_autofree char *input = g_strdup_printf ("%-*s", FENCE_MAX_FILE + 1, "1.a.1");

  LLVMFuzzerTestOneInput ((const uint8_t *)input, FENCE_MAX_FILE + 1);
}

int
main (int argc, char *argv[])
{
  fuzz_test_init (&argc, &argv);
  g_test_add_func ("/fuzz/zero-byte", test_zero_byte);
  g_test_add_func ("/fuzz/too-large", test_too_large);
  return fuzz_test_run (2000);
}
