/* dmio
 * Copyright the dmio authors
 * SPDX-License-Identifier: BSD-3-Clause
 */

/* The metrics of the server, in the text format of OpenMetrics. */

#ifndef DMIOCTL_METRICS_H
#define DMIOCTL_METRICS_H

#include <stdbool.h>

extern void print_metrics (bool classic);

/* Serve them over HTTP, at /metrics.  LISTEN is a port on the loopback address, or ADDRESS:PORT.  Never
 * returns.
 */
extern void serve_metrics (const char *listen) __attribute__ ((__noreturn__));

#endif /* DMIOCTL_METRICS_H */
