/* dmio
 * Copyright the dmio authors
 * SPDX-License-Identifier: BSD-3-Clause
 */

/* Writes the file of control/attachment.h.  These functions exit with a message if they fail. */

#ifndef DMIO_TOOL_ATTACH_STATE_H
#define DMIO_TOOL_ATTACH_STATE_H

#include "tool/names.h"

/* For the relay: make the file anew, and hold its lock until this process ends. */
extern void attach_state_begin (const struct mirror *mirror);

/* Add a line, if the file is there. */
extern void attach_state_add (const struct mirror *mirror, const char *key, const char *value);

extern void attach_state_remove (const struct mirror *mirror);

#endif /* DMIO_TOOL_ATTACH_STATE_H */
