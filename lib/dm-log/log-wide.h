/* dmio
 * Copyright the dmio authors
 * SPDX-License-Identifier: BSD-3-Clause
 */

/* Coarse dirty regions (P4).  The first write to a clean chunk waits for a commit.  While many
 * writes do, that commit marks the whole span around the chunk as dirty on the copies, and spans
 * grow until such commits are rare.  When first writes are rare, too, the spans shrink again.
 *
 * The copies get log->dirty.wanted, the exact set, together with the marked spans.  Everything else
 * in a running mirror sees only the exact set.  No span is marked while that set is empty, so the
 * copies show a start whether legs may have been written since their stamps.
 *
 * All functions are called with log->lock, which owns the state.
 */

#ifndef DMIO_LOG_WIDE_H
#define DMIO_LOG_WIDE_H

#include <stdint.h>

struct dm_log;

/* A write to the chunks [FIRST, END) begins; they have not been marked for it yet. */
extern void log_wide_count (struct dm_log *log, uint64_t first, uint64_t end);
/* That write has to wait, so call log_step.  If it waits for dirty bits, mark their spans first. */
extern void log_wide_step (struct dm_log *log, uint64_t first, uint64_t end);
/* Unmark all spans, for the next commit that clears bits. */
extern void log_wide_end (struct dm_log *log);

#endif /* DMIO_LOG_WIDE_H */
