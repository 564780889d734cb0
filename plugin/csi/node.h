/* dmio
 * Copyright the dmio authors
 * SPDX-License-Identifier: BSD-3-Clause
 */

/* The node service.  The agent serves and attaches volumes, and this mounts them. */

#ifndef DMIO_CSI_NODE_H
#define DMIO_CSI_NODE_H

#include "csi/grpc.h"

extern const struct grpc_service node_service;

#endif /* DMIO_CSI_NODE_H */
