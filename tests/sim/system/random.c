/* dmio
 * Copyright the dmio authors
 * SPDX-License-Identifier: BSD-3-Clause
 */

/* See random.h. */

#include <config.h>

#include "random.h"

enum sim_stream sim_stream;

static uint64_t states[STREAMS];

/* splitmix64, by Sebastiano Vigna, public domain. */
static uint64_t
next (uint64_t *state)
{
  uint64_t z = (*state += UINT64_C (0x9e3779b97f4a7c15));

  z = (z ^ (z >> 30)) * UINT64_C (0xbf58476d1ce4e5b9);
  z = (z ^ (z >> 27)) * UINT64_C (0x94d049bb133111eb);
  return z ^ (z >> 31);
}

void
sim_enter_stream (enum sim_stream stream)
{
  g_assert (sim_stream == STREAM_DEVICES);
  sim_stream = stream;
}

uint64_t
sim_leave_stream (uint64_t result)
{
  sim_stream = STREAM_DEVICES;
  return result;
}

void
sim_seed (enum sim_stream stream, uint64_t seed)
{
  seed = seed * STREAMS + stream;
  states[stream] = next (&seed);
}

uint64_t
sim_random (void)
{
  return next (&states[sim_stream]);
}

uint32_t
sim_pick (enum sim_stream stream, uint32_t low, uint32_t high)
{
  return low + (uint32_t)((next (&states[stream]) >> 32) * (high - low + UINT64_C (1)) >> 32);
}
