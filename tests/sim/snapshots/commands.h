/* dmio
 * Copyright the dmio authors
 * SPDX-License-Identifier: BSD-3-Clause
 */

/* What dmioctl and the plugin do with snapshots, in a fiber of the server. */

#ifndef DMIO_SIM_SNAPSHOTS_COMMANDS_H
#define DMIO_SIM_SNAPSHOTS_COMMANDS_H

#include "../world.h"

enum snapshot_stage { SNAPSHOT_BEGUN, SNAPSHOT_RECORDED, SNAPSHOT_DONE };

struct snapshot_order {
  unsigned int which;        /* 0 is the newest that is listed, and so on in a circle */
  bool has_directory;        /* --dir, also if the legs have places */
  bool reads;                /* what the command has made */
  enum snapshot_stage stage; /* how far it has got; sim_wake of the server tells of a change */
};

/* In any fiber, at the beginning of a history. */
extern void snapshot_reset (void);

extern void snapshot_create (struct server *s, struct snapshot_order *order);
extern void snapshot_read (struct server *s, struct snapshot_order *order);
extern void snapshot_delete (struct server *s, struct snapshot_order *order);
extern void snapshot_cancel_rollback (struct server *s, struct snapshot_order *order);
extern void snapshot_roll_back (struct server *s, struct snapshot_order *order);

/* Around the connection of a client.  False if it is refused. */
extern bool snapshot_admit_client (struct server *s);
extern void snapshot_dismiss_client (struct server *s);

/* Nothing goes wrong any more.  The user gives up a rollback whose snapshot cannot be read; has the
 * missing copies made; and after the scrub reads all snapshots.
 */
extern void snapshot_give_up_rollback (struct server *s);
extern void snapshot_await_copies (struct server *s);
extern void snapshot_read_all (struct server *s);

/* The user deletes the snapshots whose only copies have died with a member, if the status says so.
 */
extern void snapshot_give_up_dead (struct server *s);

#endif /* DMIO_SIM_SNAPSHOTS_COMMANDS_H */
