/* dmio
 * Copyright the dmio authors
 * SPDX-License-Identifier: BSD-3-Clause
 */

/* The few requests to the API of Kubernetes, by curl with the pod's service account.  One thread at
 * a time makes them.
 */

#ifndef DMIO_CSI_PODS_API_H
#define DMIO_CSI_PODS_API_H

#include "csi/call.h"

/* Returns the object at PATH, to be unreferenced, after merging PATCH into it unless that is NULL.
 * NULL after a failure. */
extern GVariant *api_request (struct call *c, const char *path, const char *patch);
/* The same for a PATH such as "replicasets/NAME" in the namespace of this pod. */
extern GVariant *api_request_apps (struct call *c, const char *path, const char *patch);

#endif /* DMIO_CSI_PODS_API_H */
