/* dmio
 * Copyright the dmio authors
 * SPDX-License-Identifier: BSD-3-Clause
 */

/* The commands that change the key of all known machines. */

#ifndef DMIO_TOOL_MACHINES_KEYS_H
#define DMIO_TOOL_MACHINES_KEYS_H

extern void command_key_rotate (char **arguments);
extern void command_key_fetch (char **arguments);
extern void command_key_retire (char **arguments);

#endif /* DMIO_TOOL_MACHINES_KEYS_H */
