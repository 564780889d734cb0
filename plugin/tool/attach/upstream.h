/* dmio
 * Copyright the dmio authors
 * SPDX-License-Identifier: BSD-3-Clause
 */

/* The connection of an attached device to its mirror: always to the volume that it had at first. */

#ifndef DMIO_TOOL_ATTACH_UPSTREAM_H
#define DMIO_TOOL_ATTACH_UPSTREAM_H

#include <stdint.h>

#include <libnbd.h>

#include "tool/attach/samples.h"
#include "tool/names.h"

/* What the device has to know of the volume. */
struct export_shape {
  uint64_t size; /* at the last connection */
  uint32_t sector_size;
  uint16_t flags; /* NBD's transmission flags */
};

struct upstream;

/* Looks at the volume, and exits with a message if it cannot.  MIRROR must outlive the result. */
extern struct upstream *upstream_new (const struct mirror *mirror);
extern void upstream_free (struct upstream *upstream);

extern const struct export_shape *upstream_shape (const struct upstream *upstream);
extern bool upstream_is_shared (const struct upstream *upstream);

/* Returns a new connection; or, after a pause, NULL.  It tells when the server goes and comes, and
 * ends the process if the run of the volume has ended, or a new server lacks the SAMPLES (D1). */
extern struct nbd_handle *upstream_connect (struct upstream *upstream,
                                            const struct samples *samples);

/* Prints a line about the mirror on stderr. */
extern void upstream_say (const struct upstream *upstream, const char *message);

#endif /* DMIO_TOOL_ATTACH_UPSTREAM_H */
