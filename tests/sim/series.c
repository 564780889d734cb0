/* dmio
 * Copyright the dmio authors
 * SPDX-License-Identifier: BSD-3-Clause
 */

/* See series.h.  One kind of step is made to take far longer than all else together, so the
 * simulated time of a request tells how many of these it has waited for.  The median of several
 * requests leaves out those that have met a checkpoint.
 */

#include <config.h>

#include <stdlib.h>

#include "series.h"
#include "world.h"

#define STEP (10 * MSEC)
#define SAMPLES 7
#define CHUNK_BLOCKS 16

enum kind { KIND_READ, KIND_WRITE, KIND_FLUSHED, KIND_FUA, KIND_FIRST, KINDS };

static const char *const kind_names[KINDS] = {
  "a read", "a write", "a write with a flush", "a write with FUA", "a write to a clean chunk",
};

struct steps {
  unsigned int round_trips, flushes;
};

struct samples {
  struct server *server;
  uint32_t clean_chunk; /* the first that has not been written */
};

static uint64_t
time_request (struct samples *s, enum kind kind)
{
  struct client_order order = { kind == KIND_FIRST ? s->clean_chunk++ * CHUNK_BLOCKS : 0, 1,
                                .flushes = kind == KIND_FLUSHED, .is_fua = kind == KIND_FUA };
  const uint64_t begin = sim_now;

  if (!server_call (s->server, kind == KIND_READ ? client_read : client_write, &order) || !order.ok)
    sim_fail ("%s fails", kind_names[kind]);
  return sim_now - begin;
}

static int
compare_times (const void *a, const void *b)
{
  const uint64_t x = *(const uint64_t *)a, y = *(const uint64_t *)b;

  return (x > y) - (x < y);
}

static unsigned int
count_steps (struct samples *s, enum kind kind, uint64_t *latency)
{
  uint64_t times[SAMPLES];

  time_request (s, KIND_FLUSHED);
  *latency = STEP;
  for (size_t i = 0; i < SAMPLES; i++)
    times[i] = time_request (s, kind);
  *latency = 0;
  qsort (times, SAMPLES, sizeof times[0], compare_times);
  return times[SAMPLES / 2] / STEP;
}

/* Outside of an act, the simulator would draw settings such as a tiny cache. */
static struct server *
start_with_defaults (enum setup setup, unsigned int legs)
{
  static struct act without_words;

  sim_locals ()->act = &without_words;
  world_create (&(struct plan){ setup, .legs = legs, .blocks = (2 * SAMPLES + 1) * CHUNK_BLOCKS,
                                .chunk_blocks = CHUNK_BLOCKS, .filled = 100 });

  struct server *server = server_start ((struct start){ .host = world.host });

  if (!server_await_start (server))
    sim_fail ("it does not start: %s", server->refusal);
  sim_locals ()->act = NULL;
  return server;
}

static void
expect_steps (enum setup setup, unsigned int legs, const struct steps expected[KINDS])
{
  struct samples s = { start_with_defaults (setup, legs), .clean_chunk = 1 };

  for (enum kind kind = 0; kind < KINDS; kind++) {
    const unsigned int round_trips = count_steps (&s, kind, &network_latency);
    const unsigned int flushes = count_steps (&s, kind, &sim_flush_latency);

    sim_trace ("%s: %u round trips, %u flushes", kind_names[kind], round_trips, flushes);
    if (round_trips != expected[kind].round_trips || flushes != expected[kind].flushes)
      sim_fail ("steps: %s waits for %u round trips and %u flushes, not for %u and %u",
                kind_names[kind], round_trips, flushes, expected[kind].round_trips,
                expected[kind].flushes);
  }
  history_finish ();
}

void
steps_in_series_on_files (void)
{
  static const struct steps expected[KINDS] = {
    [KIND_FLUSHED] = { .flushes = 1 },
    [KIND_FUA] = { .flushes = 1 },
    [KIND_FIRST] = { .flushes = 1 },
  };

  expect_steps (SETUP_FILES, 2, expected);
}

void
steps_in_series_on_disks (void)
{
  static const struct steps expected[KINDS] = {
    [KIND_FLUSHED] = { .flushes = 1 },
    [KIND_FUA] = { .flushes = 1 },
    [KIND_FIRST] = { .flushes = 1 },
  };

  expect_steps (SETUP_DISKS, 2, expected);
}

void
steps_in_series_on_machines (void)
{
  static const struct steps expected[KINDS] = {
    [KIND_READ] = { .round_trips = 1 },
    [KIND_WRITE] = { .round_trips = 1 },
    [KIND_FLUSHED] = { .round_trips = 2, .flushes = 1 },
    [KIND_FUA] = { .round_trips = 2, .flushes = 1 },
    [KIND_FIRST] = { .round_trips = 2, .flushes = 1 },
  };

  expect_steps (SETUP_MACHINES, 3, expected);
}
