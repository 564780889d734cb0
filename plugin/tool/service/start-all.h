/* dmio
 * Copyright the dmio authors
 * SPDX-License-Identifier: BSD-3-Clause
 */

/* 'dmioctl start --all'. */

#ifndef DMIO_TOOL_SERVICE_START_ALL_H
#define DMIO_TOOL_SERVICE_START_ALL_H

/* Call START for each mirror, several at once and each in a process of its own; report them, and
 * set the exit status.  START returns and exits as service_start does.  With --takeover-if-dead,
 * the other volumes that nobody serves are named, or with --import are started too (Q16).
 */
extern void start_all (bool (*start) (const char *name));

#endif /* DMIO_TOOL_SERVICE_START_ALL_H */
