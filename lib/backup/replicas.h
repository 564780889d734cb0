/* dmio
 * Copyright the dmio authors
 * SPDX-License-Identifier: BSD-3-Clause
 */

/* Which machines have the snapshots of a volume, without its server.  These functions wait for the
 * machines, unless the volume has no snapshot.  Strings are to be freed with g_free.
 */

#ifndef DMIO_BACKUP_REPLICAS_H
#define DMIO_BACKUP_REPLICAS_H

#include "cluster/inventory.h"

/* For folder_new. */
extern char *replicas_location (struct inventory_place at);

/* True if AT has a leg that V no longer counts.  This does not wait. */
extern bool replicas_is_former_leg (const struct inventory_volume *v, struct inventory_place at);

/* True if a leg that was found lacks a snapshot that another has, or a former one. */
extern bool replicas_lack_snapshot (const struct inventory_volume *v);
/* Also true if one still has files of a deleted snapshot.  Any server mends both. */
extern bool replicas_differ_from_catalog (const struct inventory_volume *v);
/* True if a snapshot is damaged, or on no leg that was found. */
extern bool replicas_have_lost_snapshot (const struct inventory_volume *v);
/* The catalog of V, in which a snapshot is also damaged if all legs answer and none has it. */
extern GArray *replicas_read_catalog (const struct inventory_volume *v);
/* True if a former leg has a copy of a damaged snapshot. */
extern bool replicas_may_mend_snapshot (const struct inventory_volume *v);

/* The name of a snapshot that may be AT, and is on no other leg of V; or NULL. */
extern char *replicas_find_only_copy (const struct inventory_volume *v, struct inventory_place at);
/* The same if the legs on the machines WITHOUT, which include that of AT, do not count. */
extern char *replicas_find_last_copy (const struct inventory_volume *v, struct inventory_place at,
                                      const GPtrArray *without);

/* The name of a snapshot with blocks that are right on no leg of V, and may be so AT; or NULL.
 * The machines read a whole copy of each for this.  ONLY_MENDABLE asks for what 'dmioctl heal'
 * would fetch: a right extent of a snapshot that is recorded as damaged.
 */
extern char *replicas_find_damaged (const struct inventory_volume *v, struct inventory_place at,
                                    bool only_mendable);

#endif /* DMIO_BACKUP_REPLICAS_H */
