/* dmio
 * Copyright the dmio authors
 * SPDX-License-Identifier: BSD-3-Clause
 */

/* The disks of this machine that a search may read.  Any thread can call this. */

#ifndef DMIO_INSPECT_DISKS_H
#define DMIO_INSPECT_DISKS_H

/* Their paths, to be freed with g_strfreev. */
extern char **disks_to_search (void);

#endif /* DMIO_INSPECT_DISKS_H */
