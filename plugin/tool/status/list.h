/* dmio
 * Copyright the dmio authors
 * SPDX-License-Identifier: BSD-3-Clause
 */

/* dmioctl list: a line for each known mirror. */

#ifndef DMIO_TOOL_STATUS_LIST_H
#define DMIO_TOOL_STATUS_LIST_H

extern void command_list (char **arguments);

#endif /* DMIO_TOOL_STATUS_LIST_H */
