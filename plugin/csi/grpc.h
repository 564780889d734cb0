/* dmio
 * Copyright the dmio authors
 * SPDX-License-Identifier: BSD-3-Clause
 */

/* A server for unary calls of gRPC.  The default main context does all I/O, and each call runs in a
 * thread of its own.  A call that its sender gives up still runs to its end.
 */

#ifndef DMIO_CSI_GRPC_H
#define DMIO_CSI_GRPC_H

#include <gio/gio.h>

#include "csi/call.h"
#include "csi/protobuf.h"

#define GRPC_MAX_REQUEST 65536

struct grpc_method {
  const char *name;
  bool (*run) (struct call *c);
};

struct grpc_service {
  const ProtobufCServiceDescriptor *type;
  const struct grpc_method *methods; /* up to one without a name */
};

/* Takes LISTENER.  SERVICES ends with NULL, and has to stay. */
extern void grpc_serve (GSocket *listener, const struct grpc_service *const *services);

#endif /* DMIO_CSI_GRPC_H */
