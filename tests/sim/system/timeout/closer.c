/* dmio
 * Copyright the dmio authors
 * SPDX-License-Identifier: BSD-3-Clause
 */

/* The product's closer.  Its tables are too large to be copied whenever another process runs, so
 * the variable becomes a pointer.
 */

#define closer (*own_closer)
#include "block-device/file/timeout/closer.c" /* NOLINT(bugprone-suspicious-include) */

#include "../fiber.h"

__attribute__ ((__constructor__)) static void
name_statics (void)
{
  sim_per_process_memory ((void *)&own_closer, sizeof closer);
  SIM_PER_FIBER (own_id);
  SIM_PER_FIBER (own_entry);
}
