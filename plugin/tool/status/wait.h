/* dmio
 * Copyright the dmio authors
 * SPDX-License-Identifier: BSD-3-Clause
 */

/* 'dmioctl wait'. */

#ifndef DMIO_TOOL_STATUS_WAIT_H
#define DMIO_TOOL_STATUS_WAIT_H

extern void command_wait (char **unused);

#endif /* DMIO_TOOL_STATUS_WAIT_H */
