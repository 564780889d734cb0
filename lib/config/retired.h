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

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

/* IDs, each between two commas. */
#define NOTE_FORGOTTEN "forgotten"

/* The oldest first, to be freed with g_strfreev. */
extern char **retired_entries (const char *record);
extern uint64_t retired_id (const char *entry);
/* A part of ENTRY. */
extern const char *retired_address (const char *entry);

/* Give ADDRESS a new entry, whose ID is at least LEAST. */
extern void retired_add (char **record, const char *address, uint64_t least);
/* Remove the entries that NOTE names.  It may be NULL. */
extern void retired_forget (char **record, const char *note);
/* If *RECORD has more than MOST bytes, and need not without entries: remove the oldest ones, and
 * return their addresses, to be freed with g_free.  Else NULL.
 */
extern char *retired_make_room (char **record, size_t most);
/* The length of RECORD without its entries. */
extern size_t retired_length_without (const char *record);

/* The part of NOTE_FORGOTTEN that names ENTRY, to be freed with g_free. */
extern char *retired_note (const char *entry);
extern bool retired_is_forgotten (const char *entry, const char *note);

#endif /* DMIO_CONFIG_RETIRED_H */
