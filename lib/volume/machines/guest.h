/* dmio
 * Copyright the dmio authors
 * SPDX-License-Identifier: BSD-3-Clause
 */

/* The run id of a guest's device (G1).  It names the device's host, and a device that was attached
 * later has a greater id.  These functions do no I/O.
 */

#ifndef DMIO_VOLUME_GUEST_H
#define DMIO_VOLUME_GUEST_H

#include <stdint.h>

/* So many bytes at the start of a volume can be read without its server (G3). */
#define GUEST_LOOK_BYTES 4096

/* A part of the message that refuses a start for a device which may not use the volume. */
#define GUEST_OUTDATED "a newer device has used the volume"

struct guest_device {
  const char *id;
  bool is_incoming; /* it does not know yet that the log has its id */
};

/* For a device on this host, if the log has that SEQUENCE number now.  To be freed with g_free. */
extern char *guest_make_id (uint64_t sequence);

/* ID may be NULL, or any other run id. */
extern bool guest_is_id (const char *id);
/* A part of ID; NULL unless that is a guest's. */
extern const char *guest_host (const char *id);

/* When the device with this ID was attached, by the clock of its host: nanoseconds since 1970. */
extern uint64_t guest_date (const char *id);

/* True if the DEVICE may use a volume whose log has the run RECORDED, which may be NULL (G1, G2).
 */
extern bool guest_may_use (const struct guest_device *device, const char *recorded);

#endif /* DMIO_VOLUME_GUEST_H */
