/* dmio
 * Copyright the dmio authors
 * SPDX-License-Identifier: BSD-3-Clause
 */

/* The machines on which a volume has retired a replica, as its record lists them (Q16).  Each has
 * an entry "ID ADDRESS".  The ID is like that of a snapshot, and is higher than those of the
 * snapshots that the replica can have.
 *
 * Only a server changes the record.  So a host that deletes a replica, or gives it up, adds the ID
 * to the note NOTE_FORGOTTEN of the voters.  These functions do no I/O.
 */

#ifndef DMIO_CONFIG_RETIRED_H
#define DMIO_CONFIG_RETIRED_H

#include "dm-log/record.h"

/* IDs, each between two commas. */
#define NOTE_FORGOTTEN "forgotten"

/* The oldest first, to be freed with g_strfreev. */
extern char **retired_entries (const struct record *record);
extern uint64_t retired_id (const char *entry);
/* A part of ENTRY. */
extern const char *retired_address (const char *entry);

/* Give ADDRESS a new entry, whose ID is at least LEAST. */
extern void retired_add (struct record *record, const char *address, uint64_t least);
/* Remove the entries that NOTE names.  It may be NULL. */
extern void retired_forget (struct record *record, const char *note);

/* The part of NOTE_FORGOTTEN that names ENTRY, to be freed with g_free. */
extern char *retired_note (const char *entry);
extern bool retired_is_forgotten (const char *entry, const char *note);

/* True if the leg with that NUMBER gets its vote back if it stays.  Its value of RECORD_OWED is
 * "NUMBER PLACE", with the place to which the vote was to move, or "-".
 */
extern bool retired_owes_vote (const struct record *record, unsigned int number);

#endif /* DMIO_CONFIG_RETIRED_H */
