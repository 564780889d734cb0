/* dmio
 * Copyright the dmio authors
 * SPDX-License-Identifier: BSD-3-Clause
 */

/* A question to a loop device about its file is one to that file's server, which may hang. */

#ifndef DMIO_LOOP_PROBE_H
#define DMIO_LOOP_PROBE_H

#include <stdbool.h>

/* True if DEVICE, or for who cannot open that its FILE, has not answered within two seconds; or has
 * still not answered an earlier call.
 */
extern bool loop_probe_hangs (const char *device, const char *file);

#endif /* DMIO_LOOP_PROBE_H */
