/* dmio
 * Copyright the dmio authors
 * SPDX-License-Identifier: BSD-3-Clause
 */

/* A voter that is excluded as slow has to pass a probation before commits wait for it again (P3).
 */

#include <config.h>

#include "base/probation.h"
#include "dm-log/log-private.h"
#include "dm-log/log-read.h"

#define PAUSE_NSEC (5 * NSEC_PER_SEC)

/* The probation writes a block of the dirty bitmap back as it is; or, if that has a bad sector, the
 * label block.  Returns which has been read, or 0.
 */
static unsigned int
read_probe (const struct log_copy *copy, const struct log_writer *writer)
{
  if (log_read_blocks (&copy->region, LOG_DIRTY_AT, 1, writer->buffer) == 0)
    return LOG_DIRTY_AT;
  return log_read_blocks (&copy->region, LOG_LABEL_AT, 1, writer->buffer) == 0 ? LOG_LABEL_AT : 0;
}

/* This ends early if the log dies, since clients then wait for the copy. */
static bool
is_quick (struct dm_log *log, unsigned int i, uint64_t limit)
{
  struct log_writer writer = { 0 };
  const unsigned int at = log_writer_init (&writer) ? read_probe (&log->copies[i], &writer) : 0;
  bool ok = at != 0;
  struct probation_score score = { .needed = PROBATION_WRITES };
  unsigned int all;

  while (ok && !probation_is_over (&score) && dm_log_copies (log, &all) > 0) {
    const uint64_t begun = clock_now ();

    ok = log_copies_io (log, &writer, 1UL << i, DM_IO_WRITE, DM_IO_FUA, at, 1) == 0;
    probation_count (&score, clock_now () - begun <= limit);
  }
  log_writer_fini (&writer);
  return ok && probation_is_passed (&score);
}

bool
log_may_end_rest (struct dm_log *log, unsigned int i)
{
  struct log_pace *pace = &log->copies[i].pace;

  pthread_mutex_lock (&log->lock);
  bool may = !(pace->rests || pace->timed_out_at != 0) || log->dead;
  if (!may && clock_now () >= pace->not_before) {
    const uint64_t limit = pace->limit;

    pthread_mutex_unlock (&log->lock);
    may = is_quick (log, i, limit);
    pthread_mutex_lock (&log->lock);
    pace->rests = !may;
    pace->not_before = may ? 0 : clock_now () + PAUSE_NSEC;
    pace->back_since = may ? clock_now () : pace->back_since;
    may = may || log->dead;
  }
  if (may)
    pace->timed_out_at = 0;
  pthread_mutex_unlock (&log->lock);
  return may;
}
