/* dmio
 * Copyright the dmio authors
 * SPDX-License-Identifier: BSD-3-Clause
 */

/* The product's timeout layer, with its variables once for each process or fiber. */

#include "block-device/file/timeout/timeout.c"          /* NOLINT(bugprone-suspicious-include) */
#include "block-device/file/timeout/timeout-watchdog.c" /* NOLINT(bugprone-suspicious-include) */

#include "../fiber.h"

__attribute__ ((__constructor__)) static void
name_statics (void)
{
  SIM_PER_PROCESS (timeout_lock);
  SIM_PER_PROCESS (layers);
  SIM_PER_PROCESS (lock);
  SIM_PER_FIBER (timeout_running_for);
  SIM_PER_FIBER (timeout_own_handler);
  SIM_PER_FIBER (own);
}
