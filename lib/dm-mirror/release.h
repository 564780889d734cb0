/* dmio
 * Copyright the dmio authors
 * SPDX-License-Identifier: BSD-3-Clause
 */

/* Closes a leg that was removed, and one that the user has failed, with its copies of the log: so
 * its disk can be taken out, or another program can have its file.  Opens the latter again when the
 * user adds it; so what this process has no right to open stays open, until it has, or the leg is
 * removed.
 */

#ifndef DMIO_RELEASE_H
#define DMIO_RELEASE_H

#include "dm-mirror/parts.h"

extern struct release *release_new (void);
extern void release_free (struct release *r);

/* A job of its own, since the disk of such a leg may hang. */
extern uint64_t release_job (struct dm_mirror *m);
/* Have that job close the leg now, and wait for that, though not for long. */
extern void release_soon (struct dm_mirror *m, unsigned int leg);
/* Why something of a leg that the user has failed is still open, or NULL.  Never waits. */
extern const char *release_why_open (const struct dm_mirror *m, unsigned int leg);

/* Between these no leg is closed, and no other thread gets here.  Taken before all other locks, and
 * for long.
 */
extern void release_suspend (struct dm_mirror *m);
extern void release_resume (struct dm_mirror *m);
/* Meanwhile: open the leg and the copies of the log beside it again, if they are closed.  False
 * with a message in *ERROR if that is not possible; the leg may be open then.  Sets *CHANGED if the
 * leg was closed, and its file shows that it was changed.
 */
extern bool release_reopen (struct dm_mirror *m, unsigned int leg, bool *changed, char **error);

/* Also meanwhile: the slot of a removed leg, not one of KEPT, that nothing refers to any more; or
 * -1.  And let a new leg have that slot.
 */
extern int release_next_slot (struct dm_mirror *m, unsigned long kept);
extern void release_free_slot (struct dm_mirror *m);

/* True of the slot of a removed leg whose device may be gone: see JOBS_VISIT. */
extern bool release_is_retired (const struct dm_mirror *m, unsigned int leg);

#endif /* DMIO_RELEASE_H */
