/* dmio
 * Copyright the dmio authors
 * SPDX-License-Identifier: BSD-3-Clause
 */

/* The devices of guests (G1, G2, G4), and what is promised of them. */

#ifndef DMIO_SIM_GUESTS_H
#define DMIO_SIM_GUESTS_H

#include "volume/machines/guest.h"
#include "world.h"

extern const struct act_kind guest_acts[];

extern void guests_reset (void);

/* True from the first act for a guest on.  Only then do servers begin runs, as the plugin's do. */
extern bool guests_exist (void);

/* For a device whose guest has certainly gone on with another. */
extern bool guests_is_outdated (const struct sim_device *device);

/* What the plugin reads from the device's state file. */
extern struct guest_device guests_describe (const struct sim_device *device);

/* S is about to write or roll back, so devices with another server may fail from now on (D1). */
extern void guests_note_write (const struct server *s, bool is_rollback);

/* True if a working device is attached on that HOST.  Each server there sees its state file. */
extern bool guests_is_on (const struct sim_machine *host);

/* End the devices on that MACHINE; NULL: all. */
extern void guests_kill (const struct sim_machine *machine);

#endif /* DMIO_SIM_GUESTS_H */
