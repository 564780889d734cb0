/* dmio
 * Copyright the dmio authors
 * SPDX-License-Identifier: BSD-3-Clause
 */

/* The controller service.  Each method looks at the leg servers, and has dmioctl do what is still
 * missing; so it can be repeated after the death of the driver.
 */

#ifndef DMIO_CSI_CONTROLLER_H
#define DMIO_CSI_CONTROLLER_H

#include "csi/grpc.h"

extern const struct grpc_service controller_service;

/* The thread that resyncs volumes which no node serves, and deletes leftovers. */
extern void *controller_tend (void *unused);

#endif /* DMIO_CSI_CONTROLLER_H */
