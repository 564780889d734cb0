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

/* Returns the answer, to be unreferenced; NULL after a failure, also an earlier one of C.  PATH can
 * have a query.  BODY is NULL unless METHOD is "PATCH". */
extern GVariant *api_request (struct call *c, const char *method, const char *path,
                              const char *body);
/* The same for a PATH such as "pods/NAME" in the namespace of this pod, below API such as "api/v1".
 */
extern GVariant *api_request_here (struct call *c, const char *method, const char *api,
                                   const char *path, const char *body);

#endif /* DMIO_CSI_PODS_API_H */
