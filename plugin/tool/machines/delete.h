/* dmio
 * Copyright the dmio authors
 * SPDX-License-Identifier: BSD-3-Clause
 */

/* 'dmioctl destroy --data'.  These functions exit with a message if they fail. */

#ifndef DMIO_TOOL_MACHINES_DELETE_H
#define DMIO_TOOL_MACHINES_DELETE_H

#include "tool/names.h"

/* Lock and destroy the volume that is NAMED, possibly by its UUID.  One on machines need not be
 * known on this host.  Its configuration goes last, so that the command can be repeated.
 */
extern void delete_volume (const struct mirror *named);

#endif /* DMIO_TOOL_MACHINES_DELETE_H */
