/* dmio
 * Copyright the dmio authors
 * SPDX-License-Identifier: BSD-3-Clause
 */

/* The commands of dmioctl that start, stop, forget and import a named mirror.  ARGUMENTS ends with
 * NULL.  They end the process if they fail.
 */

#ifndef DMIO_TOOL_SERVICE_MIRRORS_H
#define DMIO_TOOL_SERVICE_MIRRORS_H

extern void command_start (char **arguments);
extern void command_stop (char **arguments);
extern void command_restart (char **arguments);
extern void command_destroy (char **arguments);
extern void command_import (char **arguments);
extern void command_uri (char **arguments);

#endif /* DMIO_TOOL_SERVICE_MIRRORS_H */
