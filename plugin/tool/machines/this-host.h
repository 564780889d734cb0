/* dmio
 * Copyright the dmio authors
 * SPDX-License-Identifier: BSD-3-Clause
 */

/* What dmioctl supplies to the commands of lib/host. */

#ifndef DMIO_TOOL_MACHINES_THIS_HOST_H
#define DMIO_TOOL_MACHINES_THIS_HOST_H

#include "host/host.h"

/* For the main thread.  Notes go to stderr, and a failure sets the exit status. */
extern const struct host *this_host (void);

#endif /* DMIO_TOOL_MACHINES_THIS_HOST_H */
