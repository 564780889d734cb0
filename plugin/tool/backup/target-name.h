/* dmio
 * Copyright the dmio authors
 * SPDX-License-Identifier: BSD-3-Clause
 */

/* How the user and the status of a mirror name the target of a backup.  TEXT is a SPEC.  Results
 * are to be freed with g_free.
 */

#ifndef DMIO_TOOL_BACKUP_TARGET_NAME_H
#define DMIO_TOOL_BACKUP_TARGET_NAME_H

#include <glib.h>

/* As the status has it, but without escapes.  Exits if TEXT is malformed. */
extern char *target_name (const char *text);
/* If TEXT is a machine with a name for a backup, as in nbds://vault/NAME, the SPEC of that backup;
 * else a copy of TEXT.  This may ask the machine.
 */
extern char *target_name_expand (const char *text, unsigned int timeout);
/* What the volume with that STATUS calls its backup on a machine, unless the user names it. */
extern const char *target_name_of_volume (GVariant *status);
/* True if A and B are spellings of one backup on a machine.
 * An address alone stands for the backup of VOLUME, which may be NULL.
 */
extern bool target_name_is_same (const char *a, const char *b, const char *volume);
/* The names under which the STATUS of a mirror lists that target, to be freed with g_strfreev:
 * earlier releases have listed each spelling.  And the best of them, or NULL.  These ask nobody.
 */
extern char **target_names_in (GVariant *status, const char *text);
extern char *target_name_in (GVariant *status, const char *text);
/* That object of the list, or NULL. */
extern GVariant *target_name_find (GVariant *status, const char *name);

#endif /* DMIO_TOOL_BACKUP_TARGET_NAME_H */
