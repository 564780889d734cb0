/* dmio
 * Copyright the dmio authors
 * SPDX-License-Identifier: BSD-3-Clause
 */

/* Closes a leg that was removed, and one that has failed until the user adds it, with its copies of
 * the log: so its disk can be taken out, or another program can have its file.  Opens the latter
 * again when the user adds it; so what this process has no right to open stays open, until it has,
 * or the leg is removed.  Any thread can call these functions, but for the first four.
 */

#ifndef DMIO_VOLUME_MEMBERS_CLOSING_H
#define DMIO_VOLUME_MEMBERS_CLOSING_H

#include "base/scheduler.h"
#include "config/owner.h"
#include "dm-mirror/dm-mirror.h"

struct closing;

/* SUMS may be NULL.  Until closing_start, legs are closed only by closing_await. */
extern struct closing *closing_new (struct dm_mirror *mirror, struct dm_log *log,
                                    struct dm_sum *sums, const struct volume_owner *owner);
extern void closing_start (struct closing *c, struct scheduler *scheduler);
/* C may be NULL. */
extern void closing_stop (struct closing *c);
extern void closing_free (struct closing *c);

/* A leg may have gone out of use.  Never waits. */
extern void closing_wake (struct closing *c);
/* Have the leg in SLOT closed now, and wait for that, though not for long. */
extern void closing_await (struct closing *c, unsigned int slot);

/* Between these no leg is closed, and no other thread gets here.  They go around dm_mirror_add,
 * dm_mirror_move, dm_mirror_grow and dm_mirror_free_slot.
 */
extern void closing_suspend (struct closing *c);
extern void closing_resume (struct closing *c);

/* dm_mirror_add, after opening the leg and the copies of the log beside it if they are closed. */
extern int closing_add (struct closing *c, const struct dm_mirror_leg *leg, char **error);

/* The disk of the leg in SLOT was pulled and closed, and is back: open it again.  *ERROR may be
 * set, as by bdev_reopen.
 */
extern void closing_reopen_pulled (struct closing *c, unsigned int slot, char **error);

#endif /* DMIO_VOLUME_MEMBERS_CLOSING_H */
