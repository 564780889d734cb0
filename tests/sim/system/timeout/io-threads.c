/* dmio
 * Copyright the dmio authors
 * SPDX-License-Identifier: BSD-3-Clause
 */

/* The product's pool of I/O threads, once for each process. */

#include "base/io-thread.c" /* NOLINT(bugprone-suspicious-include) */

#include "../fiber.h"

__attribute__ ((__constructor__)) static void
name_statics (void)
{
  SIM_PER_PROCESS (lock);
  SIM_PER_PROCESS (idle);
  SIM_PER_PROCESS (io_threads);
  SIM_PER_PROCESS (may_hang);
  SIM_PER_PROCESS (worker);
}
