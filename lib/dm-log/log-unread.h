/* dmio
 * Copyright the dmio authors
 * SPDX-License-Identifier: BSD-3-Clause
 */

/* Legs whose own log copies cannot be read, and whose ages are therefore not known (L8); and a
 * record that cannot be read (S8).
 */

#ifndef DMIO_LOG_UNREAD_H
#define DMIO_LOG_UNREAD_H

#include "dm-log/dm-log.h"

/* Before dm_log_start: true if dm_log_load could not read the own copy of LEG, or the voter on its
 * machine.
 */
extern bool log_is_own_copy_unread (struct dm_log *log, unsigned int leg);

/* Before dm_log_start: true if LEG has been in sync, and all chunks are out of sync on it. */
extern bool log_is_written_off (const struct dm_log *log, unsigned int leg);

/* The disk of LEG, which is not used, has shown a history of its own.  Make all its chunks out of
 * sync, so that no start takes it for stale if its copy becomes unreadable.  Waits for a commit; if
 * that fails, the next one has the change.  A file's stamp or a majority makes this needless.
 */
extern void log_write_off (struct dm_log *log, unsigned int leg);

/* Before dm_log_start: LEG is recorded as foreign, but has been shown to have no newer data.  It
 * stays failed, since the user may have failed it, too.
 */
extern void log_clear_foreign (struct dm_log *log, unsigned int leg);

/* The user has given up what the leg with this ID holds.  If its own copy cannot be read, erase
 * that, so that dm_log_restore can bring it into use.  Waits for I/O, and reports a failure.
 */
extern void log_erase_unreadable (struct dm_log *log, const char *id);

/* Right after dm_log_load.  If no copy has given the record, the next commit forgets it for good.
 * This warns of that.  But if a copy in use is absent, which may have the record, it returns false
 * with a message in *ERROR, unless MAY_FORGET.
 */
extern bool log_check_record (const struct dm_log *log, bool may_forget, char **error);

#endif /* DMIO_LOG_UNREAD_H */
