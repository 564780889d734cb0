/* dmio
 * Copyright the dmio authors
 * SPDX-License-Identifier: BSD-3-Clause
 */

#include <config.h>

#include "base/clock.h"
#include "dm-log/log-exact.h"
#include "dm-log/log-private.h"
#include "dm-log/log-wide.h"

/* Spans become at least four times as large at a time. */
#define STEP 2
/* A commit counts once more for each such period that it takes, since few commits fit into a round
 * on a slow copy.
 */
#define SLOW_NSEC (NSEC_PER_SEC / LOG_WIDE_OFTEN)

void
log_wide_count (struct dm_log *log, uint64_t first, uint64_t end)
{
  struct log_wide *w = &log->wide;
  uint64_t clean = 0;

  if (w->first_writes >= w->often)
    return;
  /* Chunks that would be clean by now count, too, since cleaning is put off while this is busy. */
  for (; first < end; first = (first | 63) + 1) {
    const uint64_t i = first / 64;

    clean |= log_bits (first, end) & (~log->dirty.wanted[i] | (log->chosen[i] & ~log->touched[i]));
  }
  w->first_writes += clean != 0;
}

static bool
is_durable (const struct dm_log *log, uint64_t first, uint64_t end)
{
  for (; first < end; first = (first | 63) + 1)
    if (!log_is_durable (&log->dirty, first / 64, log_bits (first, end)))
      return false;
  return true;
}

static void
mark_spans (struct dm_log *log, uint64_t first, uint64_t end)
{
  struct log_wide *w = &log->wide;
  const uint64_t within = (UINT64_C (1) << w->shift) - 1;

  end = MIN (((end - 1) | within) + 1, log->g.chunks);
  for (first &= ~within; first < end; first = (first | 63) + 1) {
    w->marks[first / 64] |= log_bits (first, end);
    if (!log_is_durable (&log->dirty, first / 64, log_bits (first, end)))
      log_flag_block (log->sets, log_block_of (log, &log->dirty, first));
  }
  log_exact_begin (log);
}

static unsigned int
count_spans (const struct log_wide *w)
{
  unsigned int n = 0;

  for (unsigned int i = 0, k; i < w->num_seen; i++) {
    for (k = 0; w->seen[k] >> w->shift != w->seen[i] >> w->shift;)
      k++;
    n += k == i;
  }
  return n;
}

/* Writes that go all over the volume would pay for each step on the way to the span they need. */
static void
widen_spans (struct log_wide *w)
{
  for (w->shift += STEP; count_spans (w) > LOG_WIDE_SPANS;)
    w->shift++;
  w->commits = w->num_seen = 0;
}

/* Writes that share a commit count once.  A commit that hangs counts as at most a quarter of the
 * limit.
 */
void
log_wide_step (struct dm_log *log, uint64_t first, uint64_t end)
{
  struct log_wide *w = &log->wide;
  const bool needs_bits = !is_durable (log, first, end);
  const bool counts = needs_bits && w->counted != log->begun + 1;
  const uint64_t begin = clock_now ();

  if (counts) {
    w->counted = log->begun + 1;
    if (w->num_seen < G_N_ELEMENTS (w->seen))
      w->seen[w->num_seen++] = first;
    if (++w->commits >= w->often && UINT64_C (1) << w->shift < log->g.chunks)
      widen_spans (w);
  }
  if (needs_bits && w->shift != 0)
    mark_spans (log, first, end);
  log_step (log);
  const unsigned int more = counts ? MIN ((clock_now () - begin) / SLOW_NSEC, w->often / 4) : 0;

  w->commits += more;
  w->first_writes += more;
}

static void
unmark (struct dm_log *log, uint64_t first, uint64_t end)
{
  for (; first < end; first = (first | 63) + 1)
    if (log->wide.marks[first / 64] & log_bits (first, end)) {
      log->wide.marks[first / 64] &= ~log_bits (first, end);
      log_flag_block (log->clears, log_block_of (log, &log->dirty, first));
    }
}

void
log_wide_end (struct dm_log *log)
{
  if (log->wide.shift != 0)
    unmark (log, 0, log->g.chunks);
  log->wide.shift = 0;
}

/* Halve the spans so many times, and keep those that have a dirty chunk. */
static void
shrink_spans (struct dm_log *log, unsigned int halves)
{
  struct log_wide *w = &log->wide;
  const uint64_t n = log->g.chunks;

  if (w->shift <= halves) {
    log_wide_end (log);
    return;
  }
  w->shift -= halves;
  const uint64_t span = UINT64_C (1) << w->shift;

  for (uint64_t i = 0; i < n;) {
    const uint64_t dirty = log_next_bit (log->dirty.wanted, i, n);

    unmark (log, i, dirty < n ? dirty - dirty % span : n);
    i = dirty - dirty % span + span;
  }
}

static bool
is_busy (const struct log_wide *w)
{
  return w->shift != 0 && w->first_writes >= w->often;
}

bool
dm_log_is_busy (struct dm_log *log)
{
  pthread_mutex_lock (&log->lock);
  const bool busy = is_busy (&log->wide);
  pthread_mutex_unlock (&log->lock);
  return busy;
}

/* The legs need no flush for this: a chunk that is dirty only by its span is clean. */
void
dm_log_narrow (struct dm_log *log, bool thorough)
{
  struct log_wide *w = &log->wide;

  pthread_mutex_lock (&log->lock);
  const unsigned int halves = !is_busy (w) ? STEP : thorough ? 1 : 0;

  w->first_writes = w->commits = w->num_seen = 0;
  if (w->shift != 0 && halves != 0) {
    shrink_spans (log, halves);
    if (log_commit (log, true) == 0)
      log_exact_cleaned (log);
  }
  if (w->shift != 0 && log_exact_begin (log))
    log_commit (log, false); /* the log reports a failure itself */
  pthread_mutex_unlock (&log->lock);
}
