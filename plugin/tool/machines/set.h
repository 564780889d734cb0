/* dmio
 * Copyright the dmio authors
 * SPDX-License-Identifier: BSD-3-Clause
 */

/* 'dmioctl set' for a volume on machines that has no server on this host. */

#ifndef DMIO_TOOL_MACHINES_SET_H
#define DMIO_TOOL_MACHINES_SET_H

#include <glib.h>

/* Returns the status, or dies.  NULL if SETTING is for the control socket on this host. */
extern GVariant *set_elsewhere (const char *setting);

#endif /* DMIO_TOOL_MACHINES_SET_H */
