/* dmio
 * Copyright the dmio authors
 * SPDX-License-Identifier: BSD-3-Clause
 */

/* The leg that is expected to answer first is the one with the least cost:
 * (reads in flight + 1) * latency.
 *
 * The latency of a leg is a moving average.  That of legs not chosen slowly
 * decays, so that a leg which was slow once is tried again: a very slow one
 * after some thousand reads, a failing one somewhat later.
 *
 * Of legs whose costs are nearly equal the first is chosen: spreading reads over equal, idle legs
 * would only fill the caches with the same data twice.
 */

#include <config.h>

#include <glib.h>

#include "dm-mirror/read-balance.h"

/* The least latency, in nsec.  With 0, the cost of a leg that has not been measured would stay 0,
 * and many reads at once would all go to it.
 */
#define LEAST_LATENCY 1000
/* The least latency that a failed read counts as, in nsec. */
#define FAILED_LATENCY 1000000000

/* Each read has a weight of 1 / 2^AVERAGE_SHIFT in the average; each decay takes 1 / 2^DECAY_SHIFT
 * off the latency.
 */
#define AVERAGE_SHIFT 3
#define DECAY_SHIFT 10

/* A read belongs to a stream if it begins this close to the end of the stream's last read: requests
 * that are in flight together arrive in any order.
 */
#define STREAM_SECTORS (2 * 1024 * 1024 / DM_IO_SECTOR_SIZE)

/* A stream stays on its leg until the cost of that is this many times the cost of the best leg. */
#define STREAM_PATIENCE 16
/* A leg is spared until the cost of the others is this many times its own. */
#define SPARE_PATIENCE 16

/* A stream is stored as a sector, which is less than 2^55, and below it LEG_BITS with the leg. */
#define LEG_BITS 6
#define LEG_MASK ((1 << LEG_BITS) - 1)
G_STATIC_ASSERT (DM_IO_MAX_REGIONS <= LEG_MASK + 1);

#define LOAD(x) __atomic_load_n (&(x), __ATOMIC_RELAXED)
#define STORE(x, value) __atomic_store_n (&(x), value, __ATOMIC_RELAXED)

void
read_balance_init (struct read_balance *b)
{
  size_t i;

  *b = (struct read_balance) { 0 };
  for (i = 0; i < G_N_ELEMENTS (b->legs); i++)
    b->legs[i].latency = LEAST_LATENCY;
  for (i = 0; i < G_N_ELEMENTS (b->streams); i++)
    b->streams[i] = UINT64_MAX;        /* far from all reads */
}

static uint64_t
cost (const struct read_balance *b, unsigned int leg)
{
  return (LOAD (b->legs[leg].in_flight) + 1) * LOAD (b->legs[leg].latency);
}

static unsigned int
soonest (const struct read_balance *b, unsigned long legs)
{
  unsigned int best = __builtin_ctzl (legs), i;
  uint64_t least = cost (b, best), other;

  for (legs &= legs - 1; legs != 0; legs &= legs - 1) {
    i = __builtin_ctzl (legs);
    other = cost (b, i);
    if (other + other / 4 < least) {
      best = i;
      least = other;
    }
  }
  return best;
}

static void
decay (struct read_balance *b, unsigned long legs)
{
  uint64_t latency;
  unsigned int i;

  for (; legs != 0; legs &= legs - 1) {
    i = __builtin_ctzl (legs);
    latency = LOAD (b->legs[i].latency);
    if (latency > LEAST_LATENCY)
      STORE (b->legs[i].latency, latency - (latency >> DECAY_SHIFT));
  }
}

/* Returns the stream that the read belongs to, and its leg in *LEG; or -1. */
static int
find_stream (const struct read_balance *b, unsigned long legs,
             sector_t sector, unsigned int *leg)
{
  uint64_t stream;
  int i;

  for (i = 0; i < READ_BALANCE_STREAMS; i++) {
    stream = LOAD (b->streams[i]);
    *leg = stream & LEG_MASK;
    if (sector - (stream >> LEG_BITS) + STREAM_SECTORS <=
        2 * STREAM_SECTORS && legs & 1UL << *leg)
      return i;
  }
  return -1;
}

unsigned int
read_balance_choose (struct read_balance *b, unsigned long legs,
                     sector_t sector, sector_t count)
{
  unsigned int best = soonest (b, legs), leg;
  int stream = find_stream (b, legs, sector, &leg);

  if (stream < 0)
    stream = __atomic_fetch_add (&b->next_stream, 1, __ATOMIC_RELAXED) %
      READ_BALANCE_STREAMS;
  else if (cost (b, leg) <= STREAM_PATIENCE * cost (b, best))
    best = leg;
  decay (b, legs & ~(1UL << best));
  STORE (b->streams[stream], (sector + count) << LEG_BITS | best);
  return best;
}

unsigned long
read_balance_spare (const struct read_balance *b, unsigned long legs, unsigned int leg)
{
  unsigned long others = legs & ~(1UL << leg);

  return others != 0 && cost (b, soonest (b, others)) <= SPARE_PATIENCE * cost (b, leg) ? others : legs;
}

void
read_balance_begin (struct read_balance *b, unsigned int leg)
{
  __atomic_add_fetch (&b->legs[leg].in_flight, 1, __ATOMIC_RELAXED);
}

bool
read_balance_is_busy (const struct read_balance *b, unsigned int leg)
{
  return LOAD (b->legs[leg].in_flight) != 0;
}

void
read_balance_end (struct read_balance *b, unsigned int leg, bool ok,
                  uint64_t nsec)
{
  int64_t old = LOAD (b->legs[leg].latency), now;

  now = ok ? old + (((int64_t) nsec - old) >> AVERAGE_SHIFT) :
    MAX ((int64_t) nsec, FAILED_LATENCY);
  STORE (b->legs[leg].latency, (uint64_t) MAX (now, LEAST_LATENCY));
  __atomic_sub_fetch (&b->legs[leg].in_flight, 1, __ATOMIC_RELAXED);
}
