/* dmio
 * Copyright the dmio authors
 * SPDX-License-Identifier: BSD-3-Clause
 */

/* The product's probes of paths, with their variables once for each process or fiber. */

#include <config.h>

#include <unistd.h>

#include "../descriptors.h"

/* A probe ignores the data, so the oracle must not think that the product has seen it. */
static ssize_t
read_for_probe (int fd, void *data, size_t size)
{
  if (sim_fd (fd)->node.medium != NULL)
    sim_await_hang (sim_fd (fd)->node.medium);
  return (ssize_t)size;
}

#define read read_for_probe
#include "block-device/file/timeout/probe.c" /* NOLINT(bugprone-suspicious-include) */

__attribute__ ((__constructor__)) static void
name_statics (void)
{
  SIM_PER_PROCESS (lock);
  SIM_PER_PROCESS (probes);
  SIM_PER_PROCESS (last_settings);
  SIM_PER_PROCESS (shuns_paths);
  SIM_PER_FIBER (own_settings);
  SIM_PER_FIBER (hangs);
  SIM_PER_FIBER (own_probe);
}
