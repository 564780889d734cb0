/* dmio
 * Copyright the dmio authors
 * SPDX-License-Identifier: BSD-3-Clause
 */

/* What the driver says of itself, to the sidecars and to kubelet. */

#ifndef DMIO_CSI_IDENTITY_H
#define DMIO_CSI_IDENTITY_H

#include "csi/grpc.h"

extern const struct grpc_service identity_service, registration_service;

/* Reply with the capabilities of a service.  TYPES ends with 0. */
extern bool identity_list (struct call *c, const int64_t *types);

#endif /* DMIO_CSI_IDENTITY_H */
