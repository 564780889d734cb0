/* dmio
 * Copyright the dmio authors
 * SPDX-License-Identifier: BSD-3-Clause
 */

/* Which lines get the limited room of the log's record (B13).  What a user can do without has to
 * leave a reserve.  If a rollback, a growth or a change of members still does not fit, lines give
 * way that only remember the past.  These functions do no I/O.
 */

#ifndef DMIO_CONFIG_RECORD_ROOM_H
#define DMIO_CONFIG_RECORD_ROOM_H

#include "dm-log/record.h"

/* True if RECORD leaves the reserve that new lines with KEY have to leave. */
extern bool record_room_admits (const struct record *record, enum record_key key);

#define RECORD_ROOM_NO_SNAPSHOT                                                                    \
  "the log has no room for another snapshot; delete one, or use 'dmioctl backup --keep'"

/* The same for a snapshot after which an older one is pruned.  It may borrow from the reserve. */
extern bool record_room_lends (const struct record *record);
/* True if RECORD would not admit one more snapshot of a rule. */
extern bool record_room_is_full (const struct record *record);

/* Drop the lines of deleted snapshots while RECORD does not leave the reserve of snapshots. */
extern void record_room_trim (struct record *record);

/* RECORD is to replace OLD.  False with *ERROR if what it adds takes from a reserve. */
extern bool record_room_check (const struct record *record, const struct record *old, char **error);

/* Remove lines until RECORD, which is to replace OLD, fits or none can give way.  The locations in
 * PRESENT stay.  Returns a message for each loss, to be freed with g_strfreev.
 */
extern char **record_room_make (struct record *record, const struct record *old,
                                const struct record *present);

#endif /* DMIO_CONFIG_RECORD_ROOM_H */
