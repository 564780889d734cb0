/* dmio
 * Copyright the dmio authors
 * SPDX-License-Identifier: BSD-3-Clause
 */

/* The exact record (P4).  While there are coarse dirty regions (log-wide.h), the exact set of dirty
 * chunks is written to the copies, too: before a leg is written, but never flushed.  It survives
 * the process in the page cache, so after kill -9 the coarse regions cost nothing.  dmio-log(5) has
 * the format.
 *
 * A block is valid only with the token in the superblock, and only while all copies have the page
 * caches that it was written through.  A valid block has all dirty chunks; where there is none, the
 * coarse regions count.  So if the record cannot be kept, no write begins until the superblock has
 * no token.
 *
 * With checksums, the journal names each write of a client before a leg has it (E4).  Those chunks
 * enter the record only before the journal drops their entries.  Such a record has the journal's
 * seed in its own, so it is valid only together with that journal, and for no release that would
 * take it alone.
 *
 * All functions are called with log->lock, which owns the state, and release it for I/O.
 */

#ifndef DMIO_LOG_EXACT_H
#define DMIO_LOG_EXACT_H

#include <stdint.h>

struct dm_log;

/* Begin a record, if there is none and it is possible.  True if a commit has to record that. */
extern bool log_exact_begin (struct dm_log *log);
/* End the record, for the next commit, if the copies or the geometry change.  Does no I/O. */
extern void log_exact_check (struct dm_log *log);
/* The same if it is on one of these COPIES, which may block a thread that others wait for. */
extern void log_exact_end_on (struct dm_log *log, unsigned long copies);

/* Before a write.  True if it has to wait for a commit, as a record has ended or begun. */
extern bool log_exact_needs_commit (struct dm_log *log);
/* Call this next.  True if the record does not hold up a write to the dirty chunks [FIRST, END).
 * Else the function has done or awaited one step towards that.
 */
extern bool log_exact_note (struct dm_log *log, uint64_t first, uint64_t end, bool is_journalled);
/* Write the chunks that only the journal has.  True if a commit has to record that the record has
 * ended instead.
 */
extern bool log_exact_complete (struct dm_log *log);
/* A commit has made chunks clean, or removed coarse dirty regions. */
extern void log_exact_cleaned (struct dm_log *log);

/* Wait until log_exact_hanging has no copies, unless they hang. */
extern void log_exact_drain (struct dm_log *log);

/* Without the lock, when the log is loaded: clear what a valid record lacks in log->dirty.wanted.
 * BUFFER has room for a block.
 */
extern void log_exact_load (struct dm_log *log, void *buffer);

#endif /* DMIO_LOG_EXACT_H */
