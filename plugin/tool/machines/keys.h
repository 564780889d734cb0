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

/* Warn if the machine at ADDRESS has several keys.  Its leg server need not tell them. */
extern void keys_note_older (const char *address);

#endif /* DMIO_TOOL_MACHINES_KEYS_H */
