/* dmio
 * Copyright the dmio authors
 * SPDX-License-Identifier: BSD-3-Clause
 */

/* The attached device as its server sees it: a part of the health (H4) and of the status.  Any
 * thread can call these functions.
 */

#ifndef DMIO_CONTROL_DEVICE_H
#define DMIO_CONTROL_DEVICE_H

#include <glib.h>
#include <sys/types.h>

#include "volume/volume.h"

/* Identifies this host and control socket, for volume_begin_run.  To be freed with g_free. */
extern char *device_location (const struct volume *volume);

/* Before the start: if this host has a guest's device, call volume_fetch_for. */
extern void device_fetch_for_guest (struct volume *volume);

/* Another server has taken over.  True if that may be for a guest.  VOLUME may be NULL. */
extern bool device_note_takeover (const struct volume *volume);

/* Check the device, and bring the health of VOLUME up to date. */
extern void device_review (struct volume *volume);

/* Let the volume see the devices of its snapshots (B11). */
extern void device_watch_snapshots (struct volume *volume);

/* False if a write of the process CLIENT would end the run of a guest on another host. */
extern bool device_admits_writes (const struct volume *volume, pid_t client);

/* The server ends in order.  Unless a device waits for the next one, it counts as dead (Q12). */
extern void device_note_stop (struct volume *volume);

/* Nor does it count as dead after this command. */
extern volume_command device_expect_restart;

/* For the status: an object or null, floating.  *RELAY is set to the process that is its client. */
extern GVariant *device_as_variant (const struct volume *volume, pid_t *relay);
/* Likewise, the hosts that have a guest's device. */
extern GVariant *device_guest_as_variant (const struct volume *volume);

/* Refuses while a guest on another host has the volume (G2). */
extern volume_command device_check_unused;

/* volume_snapshot_rollback, unless a device is attached (B10). */
extern volume_command device_roll_back;
/* volume_snapshot_delete, unless that snapshot is attached (B11). */
extern volume_command device_delete_snapshot;

#endif /* DMIO_CONTROL_DEVICE_H */
