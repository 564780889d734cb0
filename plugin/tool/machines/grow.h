/* dmio
 * Copyright the dmio authors
 * SPDX-License-Identifier: BSD-3-Clause
 */

/* 'dmioctl grow --size'. */

#ifndef DMIO_TOOL_MACHINES_GROW_H
#define DMIO_TOOL_MACHINES_GROW_H

#include <glib.h>

/* Returns the status of the volume, or exits with a message.  Leaves socket_path NULL unless the
 * server of this host has done it.
 */
extern GVariant *grow_to_size (void);

#endif /* DMIO_TOOL_MACHINES_GROW_H */
