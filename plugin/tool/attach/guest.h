/* dmio
 * Copyright the dmio authors
 * SPDX-License-Identifier: BSD-3-Clause
 */

/* What 'attach --guest' and 'detach' do with a volume before and after its device.  These functions
 * exit with a message if they fail.
 */

#ifndef DMIO_ATTACH_GUEST_H
#define DMIO_ATTACH_GUEST_H

#include "tool/attach/guest-volume.h"

/* The mirror that the user means by ARGUMENT.  It is imported if only the machines know it. */
extern struct mirror *guest_choose (const char *argument);

/* Start the server here if the last one is dead, and commit a new run (G2). */
extern void guest_start (const struct mirror *mirror);
/* Only the second step. */
extern void guest_begin_run (const struct mirror *mirror);

/* Exits if a device that is not a guest's would end that of a guest on another host. */
extern void guest_refuse_if_lent (const struct mirror *mirror);

/* Ask the machines, and check that a guest can come from another host. */
extern void guest_check_incoming (struct guest_volume *g, const struct mirror *mirror);

/* The id for a new incoming device, to be freed with g_free.  A server elsewhere is told of it. */
extern char *guest_announce (const struct guest_volume *g, const struct mirror *mirror);

/* The mirrors whose devices libvirt's hook has attached for the guest OWNER.  This does not exit.
 */
extern GPtrArray *guest_list_disks (const char *owner);

/* The device ID has gone: tell the server, wherever it is (G4).  A failure is only a note. */
extern void guest_end (const struct mirror *mirror, const char *id);

#endif /* DMIO_ATTACH_GUEST_H */
