/* dmio
 * Copyright the dmio authors
 * SPDX-License-Identifier: BSD-3-Clause
 */

/* Tells the user what happens to restore points, and has their volume make an event of it if that
 * runs on this host (B11, B12).  A TARGET is a SPEC.
 */

#ifndef DMIO_TOOL_BACKUP_TELL_H
#define DMIO_TOOL_BACKUP_TELL_H

#include "backup/target/history.h"

/* The status of the volume UUID; NULL if it does not run here. */
extern GVariant *tell_status (const char *uuid);
/* That volume forgets the TARGET, unless it knows of a later image there than that of INSTANT.  Of
 * a file it keeps the rule and the mount point.
 */
extern void tell_deletion (const char *target, const char *uuid, uint64_t instant);
/* With the same exception, a new image at TARGET will get the rule of IMAGE. */
extern void tell_rule (const char *target, const struct backup_header *image);

/* For struct history_listener, and for struct task. */
extern void tell_removal (void *target, const struct backup_header *image,
                          const struct history_entry *entry);
extern void tell_damage (const char *target, const char *uuid);
/* The same, for one who has locked the target.  True if the volume has counted the report. */
extern bool tell_damage_of (const char *target, const struct backup_header *image);

/* The volume may be stopped, or know the target by another path.  So tell_damage also leaves an
 * empty file on this host, which is named after the IMAGE.  Returns its path, or NULL if there is
 * none.  tell_remove_mark takes and frees either.
 */
extern char *tell_damage_mark (const struct backup_header *image);
extern void tell_remove_mark (char *mark);

/* Call METHOD at the socket CONTROL, which may be NULL.  False after a message. */
extern bool tell_reason (const char *control, const char *method, const char *reason);
/* Also on stderr. */
extern void tell_warning (const char *control, const char *fmt, ...) G_GNUC_PRINTF (2, 3);

#endif /* DMIO_TOOL_BACKUP_TELL_H */
