/* dmio
 * Copyright the dmio authors
 * SPDX-License-Identifier: BSD-3-Clause
 */

/* The jobs that look after the members of a running volume: they open legs and copies of the log
 * that are missing, close disks that are pulled and find them again under any name, and remove legs
 * that have been replaced.  Any thread can call these functions, but for the first and the last
 * two.
 */

#ifndef DMIO_VOLUME_MEMBERS_RETURNS_H
#define DMIO_VOLUME_MEMBERS_RETURNS_H

#include "config/spec.h"

struct returns;
struct volume;

/* Called by a job, perhaps repeatedly, to remove the leg in SLOT, whose successor is in sync. */
typedef bool returns_remove (struct volume *v, unsigned int slot, char **error);

extern struct returns *returns_new (struct volume *v, returns_remove *remove_replaced);

/* A member has joined, which may be on a disk. */
extern void returns_review (struct returns *r);

/* The log has changed.  Never waits. */
extern void returns_wake (struct returns *r);

/* For a command.  If the whole disk SPEC has the label of a leg that is not used, that leg is there
 * from now on.  SLOT is the only leg that the command is for, or -1.  With SPEC NULL, the disk of
 * that leg is looked for.
 */
extern void returns_find (struct returns *r, int slot, const struct spec *spec);

/* R may be NULL. */
extern void returns_stop (struct returns *r);
extern void returns_free (struct returns *r);

/* True if DISK, which the user has named, is a leg that was pulled as the last in sync, and has
 * been taken back.  That needs no log, which may be on that very disk.
 */
extern bool returns_find_last (struct returns *r, const struct spec *disk);

#endif /* DMIO_VOLUME_MEMBERS_RETURNS_H */
