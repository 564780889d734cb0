/* dmio
 * Copyright the dmio authors
 * SPDX-License-Identifier: BSD-3-Clause
 */

/* Where a guest has its device, in words.  The results are to be freed with g_free; they are NULL
 * if there is no such device.
 */

#ifndef DMIO_TOOL_STATUS_GUESTS_H
#define DMIO_TOOL_STATUS_GUESTS_H

#include "tool/status/overview.h"

/* The host with the device, and the host to which it is moving.  Either may be NULL. */
struct guest_hosts {
  char *host, *incoming;
};

extern struct guest_hosts guest_hosts_of_row (const struct overview_row *row);
extern void guest_hosts_clear (struct guest_hosts *hosts);
#define AUTO_GUEST_HOSTS __attribute__ ((cleanup (guest_hosts_clear))) struct guest_hosts

extern char *guest_hosts_describe (const struct guest_hosts *hosts);
extern char *status_describe_guest (GVariant *status);

/* Of a MIRROR without a server here.  The machines are asked only if this host has had its guest
 * since the boot.  *ALL is NULL or their inventory, which the caller frees.
 */
extern char *status_find_guest (const struct mirror *mirror, struct inventory **all);

#endif /* DMIO_TOOL_STATUS_GUESTS_H */
