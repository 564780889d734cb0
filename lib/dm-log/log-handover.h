/* dmio
 * Copyright the dmio authors
 * SPDX-License-Identifier: BSD-3-Clause
 */

/* A start that can write none of its current log copies hands the log over to another (S9). */

#ifndef DMIO_LOG_HANDOVER_H
#define DMIO_LOG_HANDOVER_H

#include "dm-log/dm-log.h"

/* Before dm_log_start: if all current copies are read-only, the name of one of them; else NULL.
 * Always NULL with a majority, whose voters change only by a commit (Q4).
 */
extern const char *log_read_only_copy (const struct dm_log *log);

/* Before dm_log_start: something else will show a later start that the current copies are outdated.
 * Does nothing with a majority.
 */
extern void log_allow_handover (struct dm_log *log);

/* For dm_log_start; locked, but for the I/O.  No copy is in use.  Write the log to another one, and
 * commit there.  False if that is not allowed, or no copy takes it.
 */
extern bool log_hand_over (struct dm_log *log);

#endif /* DMIO_LOG_HANDOVER_H */
