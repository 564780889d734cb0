/* dmio
 * Copyright the dmio authors
 * SPDX-License-Identifier: BSD-3-Clause
 */

/* The text that the log keeps about the volume (M1, M2): lines of KEY=VALUE with its settings, its
 * spares, and the places where its legs are or were.  See dmio-log(5).  These functions do no I/O.
 * A RECORD may be NULL; what they return is to be freed with g_free or g_strfreev.
 */

#ifndef DMIO_VOLUME_RECORD_H
#define DMIO_VOLUME_RECORD_H

#include <stdbool.h>

#define RECORD_SPARE "spare"
#define RECORD_BACKUP "backup"

/* The value of KEY, or NULL. */
extern char *record_get (const char *record, const char *key);
/* The SPECs of the spares. */
extern char **record_spares (const char *record);
/* The values that backups.c keeps. */
extern char **record_backups (const char *record);
/* True if a leg is or was at the place ID, a spec_id. */
extern bool record_has_place (const char *record, const char *id);
/* A place for these functions that stands for ID with that IDENTITY at it. */
extern char *record_place_with (const char *id, const char *identity);

/* These replace *RECORD.  record_remove takes out the lines with KEY; only that with VALUE, unless
 * it is NULL.
 */
extern void record_add (char **record, const char *key, const char *value);
extern void record_remove (char **record, const char *key, const char *value);
extern void record_add_place (char **record, const char *id);
extern void record_remove_place (char **record, const char *id);
/* Forget all places, spares and backups: they are those of a mirror of which this one is a copy. */
extern void record_disinherit (char **record);

#endif /* DMIO_VOLUME_RECORD_H */
