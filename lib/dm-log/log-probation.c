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

/* The probation writes the copy's label block back as it is. */
static bool
is_quick (struct dm_log *log, unsigned int i, uint64_t limit)
{
  struct log_writer writer = { 0 };
  bool ok = log_writer_init (&writer) &&
            log_read_blocks (&log->copies[i].region, LOG_LABEL_AT, 1, writer.buffer) == 0;
  struct probation_score score = { .needed = PROBATION_WRITES };

  while (ok && !probation_is_over (&score)) {
    const uint64_t begun = clock_now ();

    ok = log_copies_io (log, &writer, 1UL << i, DM_IO_WRITE, DM_IO_FUA, LOG_LABEL_AT, 1) == 0;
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
  bool may = !(pace->rests || pace->was_silent) || log->dead;
  if (!may && clock_now () >= pace->not_before) {
    const uint64_t limit = pace->limit;

    pthread_mutex_unlock (&log->lock);
    may = is_quick (log, i, limit);
    pthread_mutex_lock (&log->lock);
    pace->rests = !may;
    pace->not_before = clock_now () + PAUSE_NSEC;
    pace->back_since = may ? clock_now () : pace->back_since;
  }
  pace->was_silent = pace->was_silent && !may;
  pthread_mutex_unlock (&log->lock);
  return may;
}
