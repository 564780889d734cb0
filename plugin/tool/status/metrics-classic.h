/* dmio
 * Copyright the dmio authors
 * SPDX-License-Identifier: BSD-3-Clause
 */

/* Metrics in the classic text format of Prometheus, version 0.0.4. */

#ifndef DMIO_TOOL_STATUS_METRICS_CLASSIC_H
#define DMIO_TOOL_STATUS_METRICS_CLASSIC_H

#include <stdbool.h>

/* TEXT is OpenMetrics from the server.  Returns the same samples, to be freed with g_free. */
extern char *classic_from_openmetrics (const char *text);

/* True if a client with this Accept header, which may be NULL, prefers that format. */
extern bool classic_is_preferred (const char *accept);

#endif /* DMIO_TOOL_STATUS_METRICS_CLASSIC_H */
