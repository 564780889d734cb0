/* dmio
 * Copyright the dmio authors
 * SPDX-License-Identifier: BSD-3-Clause
 */

/* Room for the legs that are being filled (Q17).  Their machines reserve it for as long as this
 * server asks again.  Any thread can call these functions, which wait for machines.
 */

#ifndef DMIO_VOLUME_MACHINES_RESERVATIONS_H
#define DMIO_VOLUME_MACHINES_RESERVATIONS_H

#include "cluster/room.h"
#include "config/owner.h"

struct reservations;
struct volume;

extern struct reservations *reservations_new (struct volume *v);
extern void reservations_free (struct reservations *r);

/* What a new leg of V needs.  Only a leg on a machine tells of its snapshots. */
extern struct room_need reservations_need (struct volume *v);

/* The leg in SLOT has been added.  Reserve its room, and remark if there is too little.  R is NULL
 * unless V is on machines.
 */
extern void reservations_add (struct reservations *r, struct volume *v, unsigned int slot,
                              struct command_context *cmd);

/* Renew those of the legs that are being filled, and release the others; or all. */
extern void reservations_review (struct reservations *r);
extern void reservations_release (struct reservations *r);

#endif /* DMIO_VOLUME_MACHINES_RESERVATIONS_H */
