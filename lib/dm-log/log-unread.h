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

/* Before dm_log_start: true if LEG has ever been in sync. */
extern bool log_was_in_sync (const struct dm_log *log, unsigned int leg);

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
