/* dmio
 * Copyright the dmio authors
 * SPDX-License-Identifier: BSD-3-Clause
 */

/* A job that looks for the machines which a served volume misses.  It follows one that has got a
 * new address (Q16), and replaces one that stays away (Q19).  It asks nobody while all members
 * work.
 */

#ifndef DMIO_VOLUME_MACHINES_REBUILDER_H
#define DMIO_VOLUME_MACHINES_REBUILDER_H

#include "cluster/rebuild/rebuild.h"

struct rebuilder;
struct volume;

/* The job calls these.  The first does the step of PLAN.  The second uses the leg or voter M at the
 * SPEC TO from now on.
 */
typedef bool rebuilder_step (struct volume *v, const struct rebuild_plan *plan, char **error);
typedef bool rebuilder_move (struct volume *v, const struct inventory_member *m, const char *to,
                             char **error);

/* NULL unless V is on machines, and serves clients.  R may be NULL, except in rebuilder_free. */
extern struct rebuilder *rebuilder_new (struct volume *v, rebuilder_step *step,
                                        rebuilder_move *move);
extern void rebuilder_stop (struct rebuilder *r);
extern void rebuilder_free (struct rebuilder *r);

/* Before rebuilder_start: go on from the absences that the host has SEEN.  Takes that. */
extern void rebuilder_inherit (struct volume *v, struct rebuild *seen);

/* Any thread can call the rest, and none waits.  The job does nothing before rebuilder_start. */
extern void rebuilder_start (struct volume *v);
/* A member may have failed or returned, or rebuild-after= has changed. */
extern void rebuilder_wake (struct rebuilder *r);
extern struct rebuild_status rebuilder_get_status (const struct volume *v);

#endif /* DMIO_VOLUME_MACHINES_REBUILDER_H */
