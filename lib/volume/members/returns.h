/* dmio
 * Copyright the dmio authors
 * SPDX-License-Identifier: BSD-3-Clause
 */

/* The jobs that maintain the members of a running volume.  They open missing legs and copies of the
 * log, close disks that are pulled and find them again under any name, take back legs whose ages
 * have become known, remove legs that have been replaced, and return the votes of those that stay.
 * Any thread can call these functions, except for returns_new, returns_stop and returns_free.
 */

#ifndef DMIO_VOLUME_MEMBERS_RETURNS_H
#define DMIO_VOLUME_MEMBERS_RETURNS_H

#include "config/spec.h"

struct returns;
struct volume;

/* Called by a job for the leg in SLOT, perhaps repeatedly. */
typedef bool returns_change (struct volume *v, unsigned int slot, char **error);

/* REMOVE_REPLACED removes a leg whose successor is in sync, and TAKE_BACK adds one that is failed.
 */
extern struct returns *returns_new (struct volume *v, returns_change *remove_replaced,
                                    returns_change *take_back);

/* A member has joined: start the job for disks if it is needed. */
extern void returns_review (struct returns *r);

/* The log has changed.  Never waits. */
extern void returns_wake (struct returns *r);

/* For a command.  If the whole disk SPEC has the disk label of a leg that is not in use, record
 * SPEC as that leg's location.  Unless SLOT is -1, only that leg is considered.  With SPEC NULL,
 * all disks are searched for the leg.
 */
extern void returns_find (struct returns *r, int slot, const struct spec *spec);

/* returns_stop accepts NULL. */
extern void returns_stop (struct returns *r);
extern void returns_free (struct returns *r);

/* True if DISK, which the user has named, was the last leg in sync when it was pulled, and has now
 * been taken back.  This works without writing the log, which may be on that very disk.
 */
extern bool returns_find_last (struct returns *r, const struct spec *disk);

#endif /* DMIO_VOLUME_MEMBERS_RETURNS_H */
