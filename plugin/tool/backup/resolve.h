/* dmio
 * Copyright the dmio authors
 * SPDX-License-Identifier: BSD-3-Clause
 */

/* Which backup the address of a machine stands for.  Another host may have a mirror of the same
 * name, so the backup's header has to confirm the choice.  These functions exit with a message if
 * they fail.  Their results are to be freed with g_free.
 */

#ifndef DMIO_TOOL_BACKUP_RESOLVE_H
#define DMIO_TOOL_BACKUP_RESOLVE_H

/* TEXT is a target, perhaps with @POINT.  Returns it, with the export of the backup in the place of
 * a machine.  The backup of another mirror than the user may mean gets a warning from the first,
 * and is refused by the second.
 */
extern char *resolve_for_reading (const char *text);
extern char *resolve_for_removal (const char *text);

/* As for reading, but TEXT may be any image, so a machine without backups stays as it is. */
extern char *resolve_for_restore (const char *text);

/* True if the machine of the backup with the SPEC TEXT answers, and has no such export. */
extern bool resolve_is_absent (const char *text);

#endif /* DMIO_TOOL_BACKUP_RESOLVE_H */
