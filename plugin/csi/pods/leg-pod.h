/* dmio
 * Copyright the dmio authors
 * SPDX-License-Identifier: BSD-3-Clause
 */

/* The roles in the pod of a leg server.  Each exits after a failure.
 */

#ifndef DMIO_CSI_PODS_LEG_POD_H
#define DMIO_CSI_PODS_LEG_POD_H

/* Print the zone of the node, or nothing if it has no such label. */
extern void leg_pod_print_zone (void);

/* Start the leg server with ARGV, and end with it.  The default main context has to run. */
extern void leg_pod_start (char **argv);

/* The liveness probe, the readiness probe, and the hook before a stop. */
extern void leg_pod_check_alive (void);
extern void leg_pod_check_ready (void);
extern void leg_pod_await_stop (void);

#endif /* DMIO_CSI_PODS_LEG_POD_H */
