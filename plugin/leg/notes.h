/* dmio
 * Copyright the dmio authors
 * SPDX-License-Identifier: BSD-3-Clause
 */

/* What a leg server with dir= stores for its hosts without reading it: notes on each replica.  And
 * its own id (Q8).  A PATH is that of a replica's directory, whose lock the caller holds.
 */

#ifndef DMIO_LEG_NOTES_H
#define DMIO_LEG_NOTES_H

#include <glib.h>

/* Add the notes to GROUP of KEYS, each with SURVEY_NOTE before its key. */
extern void notes_list (const char *path, GKeyFile *keys, const char *group);

/* Store the note durably.  An empty VALUE removes it.  False with *ERROR. */
extern bool notes_set (const char *path, const char *key, const char *value, char **error);
extern bool notes_remove_all (const char *path, char **error);

/* The tombstones are in the DIRECTORY of all replicas, one for each volume UUID, and need no lock.
 * notes_check_tombstone is false if one could not be written, even with more room.
 * notes_list_tombstones adds them to SURVEY_MACHINE of KEYS.
 */
extern bool notes_has_tombstone (const char *directory, const char *uuid);
extern bool notes_check_tombstone (const char *directory, char **error);
extern bool notes_set_tombstone (const char *directory, const char *uuid, const char *text,
                                 char **error);
extern bool notes_replace_tombstone (const char *directory, const char *uuid, const char *text,
                                     char **error);
extern void notes_list_tombstones (const char *directory, GKeyFile *keys);

/* The id in the DIRECTORY of all replicas, to be freed with g_free.  It is made if there is none;
 * NULL after report_error if that fails.  For one thread at a time.
 */
extern char *notes_machine_id (const char *directory);

/* The mark of a drained machine in that DIRECTORY.  It is set durably; false with *ERROR. */
extern bool notes_is_drained (const char *directory);
extern bool notes_set_drained (const char *directory, bool is_drained, char **error);

#endif /* DMIO_LEG_NOTES_H */
