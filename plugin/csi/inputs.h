/* dmio
 * Copyright the dmio authors
 * SPDX-License-Identifier: BSD-3-Clause
 */

/* What Kubernetes changes under a running pod: the key in the Secret, and the addresses of the leg
 * servers.  Both are copied to files below the root, where servers and dmioctl read them again for
 * new connections.  Any thread can call these functions.
 */

#ifndef DMIO_CSI_INPUTS_H
#define DMIO_CSI_INPUTS_H

/* A Secret without a valid key is logged, and the last key stays.  False if there is none. */
extern bool inputs_update_key (void);
/* Returns their addresses, those of --machine first, to be freed with g_strfreev. */
extern char **inputs_update_machines (void);

/* Start the threads that do both every few seconds. */
extern void inputs_follow (void);

#endif /* DMIO_CSI_INPUTS_H */
