/* dmio
 * Copyright the dmio authors
 * SPDX-License-Identifier: BSD-3-Clause
 */

/* The processes behind an attached device, and what others can learn of them. */

#ifndef DMIO_TOOL_ATTACH_SUPERVISOR_H
#define DMIO_TOOL_ATTACH_SUPERVISOR_H

#include <stdbool.h>
#include <sys/types.h>

#include "tool/names.h"

/* Attaches MIRROR.  After SIGTERM or SIGINT its link goes at once, and the device when its last
 * user has closed it and all is flushed; then this returns.  Exits with a message if anything
 * fails. The process must not have had other threads.
 */
extern void supervisor_run (const struct mirror *mirror);

/* Returns where the link to the device is while there is one, to be freed with g_free: for root
 * /dev/dmio/NAME.  The link of another user leads to a file.
 */
extern char *supervisor_link (const struct mirror *mirror);

/* Remove the links of devices whose processes were killed.  OWN is NULL except in a supervisor. */
extern void supervisor_remove_dead_links (const struct mirror *own);

/* Whether the device exists, or is being made or ended. */
extern bool supervisor_is_there (const struct mirror *mirror);

/* The process of the supervisor; 0 if there is none, or it is in another PID namespace. */
extern pid_t supervisor_pid (const struct mirror *mirror);

/* Removes what processes that were killed have left. */
extern void supervisor_clean_up (const struct mirror *mirror);

/* True if a file system, swap or another device has the block device at this path. */
extern bool supervisor_is_claimed (const char *device);

/* Exits with a message while a failed device is claimed in that way: a new one would hide it. */
extern void supervisor_refuse_if_failed_in_use (const struct mirror *mirror);

/* Make the server check the device, and report a change as an event. */
extern void supervisor_notify_server (const struct mirror *mirror);

#endif /* DMIO_TOOL_ATTACH_SUPERVISOR_H */
