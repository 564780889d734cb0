/* dmio
 * Copyright the dmio authors
 * SPDX-License-Identifier: BSD-3-Clause
 */

/* Choosing machines for new replicas.  Only the last function does I/O. */

#ifndef DMIO_CLUSTER_PLACEMENT_H
#define DMIO_CLUSTER_PLACEMENT_H

#include "cluster/inventory.h"

struct placement_wish {
  const char *name; /* of the volume; a machine that has a replica of that name is left out */
  uint64_t size;    /* of the leg, in bytes; 0 for a witness */
  uint64_t needed;  /* bytes that must be free now; beyond that, a machine may promise too much */
  const GPtrArray *without; /* struct inventory_machine that are left out; or NULL */
  bool is_thick;            /* the leg is to be allocated */
  /* The machines where the volume has legs and votes, whose zones are avoided; or NULL. */
  const GPtrArray *legs, *voters;
  uint64_t points, cloned_points; /* are needed too, as in struct room_need */
  uint64_t log;                   /* likewise, for the log; 0: as SIZE and NEEDED suggest */
  uint64_t expected;              /* bytes that it may need; machines that lack them come last */
  bool is_unasked;                /* it leaves headroom for other legs */
};

/* Why M cannot take the replica, as a constant such as "does not answer"; NULL if it can. */
extern const char *placement_obstacle (const struct inventory_machine *m,
                                       const struct placement_wish *wish);

/* Up to N of the given machines (struct inventory_machine) that can each take such a replica, and
 * are not announced as away.  Those that could never hold the full leg come last.  The others are
 * spread over zones, and then over computers (Q18).  Apart from that, the most free space that is
 * not promised comes first; those that do not tell, last.
 */
extern GPtrArray *placement_choose (const struct inventory *all, const struct placement_wish *wish,
                                    unsigned int n);

/* "; ADDRESS: OBSTACLE" for each given machine that has one, apart from those in WITHOUT.  To be
 * freed with g_free.
 */
extern char *placement_explain (const struct inventory *all, const struct placement_wish *wish);

/* The one of MEMBERS, the legs or voters of a volume, whose place is on M; or NULL. */
extern const struct inventory_member *placement_member_on (const GArray *members,
                                                           const struct inventory_machine *m);

/* The machine for a new leg or witness of V in place of that on LEAVING, among those that V does
 * not use and that are not in EXCLUDED; both may be NULL.  But a vote goes to a machine that has a
 * leg and no vote.  Otherwise one with the empty files of an interrupted replace comes first, and
 * one with a retired replica last.  If there is none, *OBSTACLES is set as by placement_explain.
 * This is for a copy that nobody has asked for.
 */
extern const struct inventory_machine *
placement_choose_member (const struct inventory *all, const struct inventory_volume *v, bool is_leg,
                         const struct inventory_machine *leaving, const GPtrArray *excluded,
                         char **obstacles);

/* The same for a command.  That machine has reserved the room, so that no other command counts on
 * it (Q17).  If the replace does not begin, room_release ends that early.
 */
extern const struct inventory_machine *
placement_reserve_member (const struct inventory *all, const struct inventory_volume *v,
                          bool is_leg, const struct inventory_machine *leaving,
                          const GPtrArray *excluded, unsigned int timeout, char **obstacles);

#endif /* DMIO_CLUSTER_PLACEMENT_H */
