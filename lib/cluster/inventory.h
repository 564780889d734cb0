/* dmio
 * Copyright the dmio authors
 * SPDX-License-Identifier: BSD-3-Clause
 */

/* The volumes of a set of machines, put together from their surveys.  It needs no server of a
 * volume, and is as old as the surveys.  Members are recognised by their replica labels and their
 * logs, whatever address their machine has now (Q1, Q4).
 */

#ifndef DMIO_CLUSTER_INVENTORY_H
#define DMIO_CLUSTER_INVENTORY_H

#include "cluster/survey.h"

struct inventory_machine {
  char *address;
  struct survey *survey; /* NULL: see the error */
  struct machine_error error;
  bool is_given;                        /* else only the log of a volume names it */
  const struct inventory_machine *same; /* an earlier one has this id; then this has no replicas */
};

/* A replica, and where it was found.  Both may be NULL. */
struct inventory_place {
  const struct inventory_machine *machine;
  const struct survey_replica *replica;
};

/* A voter or a leg of a volume. */
struct inventory_member {
  const char *spec; /* as the log has it; or NULL */
  char *address;    /* of that; NULL if it is not on a machine */
  int slot;         /* of a leg in the log; -1 for a voter */
  bool is_found;    /* a machine has it, with its label; such a voter has its vote */
  bool works;       /* a voter with a superblock too; or a leg that is in sync and not set back */
  bool is_used;     /* it works, and the server of the volume, if there is one, is using it */
  /* Its address; but if it is not found and another member is there, the one left vacant (Q8). */
  const char *expected_at;
  /* If it is not found: the machine where it is expected, and any replica of that name there. */
  struct inventory_place place;
};

struct inventory_volume {
  const char *uuid;
  char *name;
  const struct log_description *log; /* the newest copy that was seen */
  GArray *voters, *legs;             /* struct inventory_member */
  GArray *replicas;                  /* struct inventory_place: all that have its name */
  unsigned int quorum;               /* as recorded, or the default */
  unsigned int run_quorum;           /* that of its last server, if that is higher */
  const struct term *server;         /* the highest term that is in use on a member; or NULL */
  char *rescued_as;                  /* if it was rescued, and cannot be started; else NULL */
  char *rescue_advice;               /* then what to tell the user, after its name */
  bool is_rescue_done;               /* that copy was completed */
  bool is_given_up;                  /* it was rescued, and still has no majority */
  const char *clones;                /* see struct inventory; or NULL */
};

struct inventory {
  GPtrArray *machines; /* struct inventory_machine; those that were given come first */
  GPtrArray *volumes;  /* struct inventory_volume, by name; several can have one name */
  GPtrArray *surveys;  /* those of the machines that have answered */
  GArray *strays;      /* struct inventory_place: replicas that no volume counts as its own */
  /* By the UUID of a volume: the message that it was seen on a machine and on a clone of that.
   * Nothing shows which is meant, so such a volume must not be imported, changed or deleted (M3).
   */
  GHashTable *clones;
};

/* Survey the machines at ADDRESSES, all at once; and then those where the logs name members that
 * were not found.  Each step waits for up to TIMEOUT seconds.  A machine that does not answer is
 * left out if only rescued volumes name it.
 */
extern struct inventory *inventory_take (const char *const *addresses, unsigned int timeout);
/* Also survey the recorded addresses of members that were found elsewhere.  All volumes are made
 * anew.
 */
extern void inventory_ask_recorded (struct inventory *all, unsigned int timeout);
/* Likewise the machines at ADDRESSES, which do not count as given. */
extern void inventory_ask_more (struct inventory *all, const char *const *addresses,
                                unsigned int timeout);
/* As inventory_take; but also ask where those of the volumes UUIDS have gone that are on none. */
extern struct inventory *inventory_seek (const char *const *addresses, const char *const *uuids,
                                         unsigned int timeout);
/* Of the machines of OLD.  Those that were silent, or slow to fail, are not waited for again. */
extern struct inventory *inventory_take_again (const struct inventory *old, unsigned int timeout);
extern void inventory_free (struct inventory *all);

typedef struct inventory Inventory;
G_DEFINE_AUTOPTR_CLEANUP_FUNC (Inventory, inventory_free)

/* Each returns NULL if there is none.  For a second address of a machine, that of its first. */
extern const struct inventory_machine *inventory_machine (const struct inventory *all,
                                                          const char *address_or_id);
extern const struct inventory_volume *inventory_volume (const struct inventory *all,
                                                        const char *uuid);
/* The first volume with that NAME. */
extern const struct inventory_volume *inventory_volume_called (const struct inventory *all,
                                                               const char *name);

/* The log of R if M is a voter, and else its leg. */
extern const struct survey_export *inventory_export (const struct inventory_member *m,
                                                     const struct survey_replica *r);

/* How many MEMBERS work, apart from those on the machine WITHOUT, which may be NULL.  A replacement
 * counts only for a leg that does not work.
 */
extern unsigned int inventory_count (const struct inventory_volume *v, const GArray *members,
                                     const struct inventory_machine *without);
/* True if these VOTERS, with a bit for each index in V->voters, suffice for a start (T4, Q4). */
extern bool inventory_are_enough (const struct inventory_volume *v, uint64_t voters);
/* True if those that are found and can store do, apart from one on WITHOUT, which may be NULL. */
extern bool inventory_has_majority (const struct inventory_volume *v,
                                    const struct inventory_machine *without);
/* True if a majority of the voters and a quorum of the legs work, apart from those on WITHOUT. */
extern bool inventory_can_serve (const struct inventory_volume *v,
                                 const struct inventory_machine *without);
/* The same of the members that are used, and with at least QUORUM legs; also if a replace ends just
 * as the machines WITHOUT, which may be NULL, are switched off.
 */
extern bool inventory_goes_on (const struct inventory_volume *v, const GPtrArray *without,
                               unsigned int quorum);
/* True if a majority of its voters has not heard its server for MSEC. */
extern bool inventory_is_silent (const struct inventory_volume *v, uint64_t msec);
/* True if its server still has connections, but is dead by Q12, as after a power loss. */
extern bool inventory_has_dead_server (const struct inventory_volume *v);
/* True if it has a server that is not dead. */
extern bool inventory_has_living_server (const struct inventory_volume *v);
/* The kinds of damage that its log lists (H3), as a set like DAMAGE_ANY. */
extern unsigned int inventory_damage (const struct inventory_volume *v);
/* True if a majority of the voters was found, so that no commit can have been missed. */
extern bool inventory_is_certain (const struct inventory_volume *v);
/* True if a create has ended before it was filled, so that it has never been served. */
extern bool inventory_is_abandoned (const struct inventory_volume *v);

/* True if R is all that is left of a volume that was never started: most of its machines have given
 * it up, or have been taken by the next attempt.  R then belongs to no volume.
 */
extern bool inventory_is_remnant (const struct inventory *all, const struct survey_replica *r);

/* True if a member is on M, or ought to be. */
extern bool inventory_has_member (const struct inventory_volume *v,
                                  const struct inventory_machine *m);
/* True if LEG has lost its vote to a removal that has not taken place, and is to get one (Q4). */
extern bool inventory_is_owed_vote (const struct inventory_volume *v,
                                    const struct inventory_member *leg);
/* True if all members are used, no leg is being replaced, and none is owed a vote. */
extern bool inventory_is_whole (const struct inventory_volume *v);

/* For the inventory itself: set what V says of its rescue.  ALL has the logs of all volumes, and V
 * has its members. */
extern void inventory_judge_rescue (const struct inventory *all, struct inventory_volume *v);

/* True if the rescue of V is complete, and its new volume is in ALL or V was destroyed. */
extern bool inventory_is_superseded (const struct inventory *all, const struct inventory_volume *v);

/* A rescued volume with that NAME and another UUID; or NULL. */
extern const struct inventory_volume *
inventory_rescued_namesake (const struct inventory *all, const char *name, const char *uuid);

#endif /* DMIO_CLUSTER_INVENTORY_H */
