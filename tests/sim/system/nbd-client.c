/* dmio
 * Copyright the dmio authors
 * SPDX-License-Identifier: BSD-3-Clause
 */

/* The files of the product's NBD client that have static variables: each process gets its own. */

#include "block-device/nbd/block-device-nbd.c" /* NOLINT(bugprone-suspicious-include) */
#include "block-device/nbd/nbd-terms.c"        /* NOLINT(bugprone-suspicious-include) */
#include "block-device/watcher.c"              /* NOLINT(bugprone-suspicious-include) */

#include "fiber.h"

__attribute__ ((__constructor__)) static void
name_statics (void)
{
  sim_per_process (&open_lock, sizeof open_lock);
  sim_per_process ((void *)&open_nbds, sizeof open_nbds);
  sim_per_process (&last_count, sizeof last_count);
  sim_per_process (&users_lock, sizeof users_lock);
  sim_per_process ((void *)&current, sizeof current);
}
