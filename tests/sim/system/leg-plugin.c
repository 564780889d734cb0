/* dmio
 * Copyright the dmio authors
 * SPDX-License-Identifier: BSD-3-Clause
 */

/* The plugin of leg servers, with its static variables once for each process. */

#include "leg/leg.c" /* NOLINT(bugprone-suspicious-include) */

#include "network.h"

__attribute__ ((__constructor__)) static void
name_statics (void)
{
  sim_per_process (&leg, sizeof leg);
}

const struct nbdkit_plugin *
plugin_of_legs (void)
{
  return &plugin;
}
