/* dmio
 * Copyright the dmio authors
 * SPDX-License-Identifier: BSD-3-Clause
 */

/* What dmioctl does with machines (cluster/machine.h), and with their key.  These functions exit
 * with a message if they fail. */

#ifndef DMIO_TOOL_CREATE_MACHINES_H
#define DMIO_TOOL_CREATE_MACHINES_H

#include "tool/service/register.h"

/* For 'create'.  If ARGUMENTS are machines, make the replicas of the volume NAME there, with SIZE
 * bytes, and add their SPECs to R; die removes the replicas again.  False if they are no machines.
 */
extern bool machines_create (const char *name, char **arguments, uint64_t size,
                             struct registration *r);

extern void command_keygen (char **arguments);

#endif /* DMIO_TOOL_CREATE_MACHINES_H */
