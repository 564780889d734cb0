/* dmio
 * Copyright the dmio authors
 * SPDX-License-Identifier: BSD-3-Clause
 */

/* What no volume needs any more (Q13): a whole replica, or the leg on a machine that has stayed as
 * a witness.  Snapshots go with their leg.  These functions do no I/O.
 */

#ifndef DMIO_CLUSTER_LEFTOVERS_H
#define DMIO_CLUSTER_LEFTOVERS_H

#include "cluster/inventory.h"

/* The note on a replica that was retired as a half of a split brain, since the history in the log
 * of its volume is bounded.  Its text is the epoch of the replica's log, in decimal, so it is void
 * once that is overwritten.
 */
#define NOTE_SPLIT_BRAIN "split-brain"

enum leftover_kind {
  LEFTOVER_NONE,      /* a member, a backup, a half of a split brain, in use, or not known */
  LEFTOVER_RETIRED,   /* a majority of the voters records that it has left a whole volume */
  LEFTOVER_DESTROYED, /* a majority of the voters records that its volume is destroyed; or it was
                         never finished */
};

extern enum leftover_kind leftover_kind (const struct inventory *all, struct inventory_place at);

/* True if a majority of the voters records that the replica AT has left its volume.  It may still
 * have a connection: a leg server does not hear the end of one while it is cut off.
 */
extern bool leftover_is_retired (const struct inventory *all, struct inventory_place at);

/* True if the replica AT is a retired one of V, and a resync from the legs of V would lose nothing
 * that V needs.  Unlike a deletion, that is allowed while V is not whole.
 */
extern bool leftover_may_rejoin (const struct inventory *all, const struct inventory_volume *v,
                                 struct inventory_place at);

/* True if each connection of R is of the server that has last written its log, and that needs a
 * majority.  Such connections only linger once the volume has no server, or is destroyed.
 */
extern bool leftover_may_be_fenced (const struct survey_replica *r);

/* True if the leftover AT has a copy of the log that is to be deleted by its label.  An export that
 * nobody has ever used has none: the leg server deletes that with the other one.
 */
extern bool leftover_has_log (const struct inventory *all, struct inventory_place at);
extern bool leftover_has_leg (struct inventory_place at);

/* True if the copy of the log AT is a voter, so that only its leg can be left over. */
extern bool leftover_is_beside_vote (const struct inventory *all, struct inventory_place at);

/* Why a replica that has left a known volume is no leftover, with advice.  Else NULL. */
extern const char *leftover_obstacle (const struct inventory *all, struct inventory_place at);
/* The same, but also for any other stray with a label. */
extern const char *leftover_why_kept (const struct inventory *all, struct inventory_place at);

/* True if the stray AT has a connection that is not known just to linger. */
extern bool leftover_has_unknown_user (const struct inventory *all, struct inventory_place at);

/* "retired" or "destroyed"; NULL for LEFTOVER_NONE. */
extern const char *leftover_kind_name (enum leftover_kind kind);

/* The leftovers on the machine M, or on all if that is NULL: struct inventory_place. */
extern GArray *leftovers_find (const struct inventory *all, const struct inventory_machine *m);

#endif /* DMIO_CLUSTER_LEFTOVERS_H */
