/* dmio
 * Copyright the dmio authors
 * SPDX-License-Identifier: BSD-3-Clause
 */

/* The agent's thread that starts scrubs.  A volume's log has the progress and the date of the last
 * one, so it does not matter how often the volume moves.
 */

#ifndef DMIO_CSI_PODS_SCRUBS_H
#define DMIO_CSI_PODS_SCRUBS_H

extern void *scrubs_run (void *unused);

#endif /* DMIO_CSI_PODS_SCRUBS_H */
