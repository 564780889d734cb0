/* dmio
 * Copyright the dmio authors
 * SPDX-License-Identifier: BSD-3-Clause
 */

/* The agent's thread that restarts a server when most of its machines have new addresses.  A server
 * follows fewer by itself, but needs a majority to record that.
 */

#ifndef DMIO_CSI_PODS_MOVES_H
#define DMIO_CSI_PODS_MOVES_H

extern void *moves_run (void *unused);

#endif /* DMIO_CSI_PODS_MOVES_H */
