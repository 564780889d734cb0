/* dmio
 * Copyright the dmio authors
 * SPDX-License-Identifier: BSD-3-Clause
 */

/* The properties of fuzz-batch.c hold for seeded mutations of valid batches. */

#include <config.h>

#include "fuzz.h"

int
main (int argc, char *argv[])
{
  fuzz_test_init (&argc, &argv);
  return fuzz_test_run (20000);
}
