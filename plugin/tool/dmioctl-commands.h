/* dmio
 * Copyright the dmio authors
 * SPDX-License-Identifier: BSD-3-Clause
 */

/* The commands of dmioctl.  They print what they have to say, and end the process if they fail. */

#ifndef DMIO_DMIOCTL_COMMANDS_H
#define DMIO_DMIOCTL_COMMANDS_H

#include "tool/options.h"

/* ARGUMENTS ends with NULL.  Those that serve several commands call options.method. */
extern void command_change_leg (char **arguments); /* fail, add, move */
extern void command_remove (char **arguments);
extern void command_replace (char **arguments);
extern void command_rename (char **arguments);
extern void command_grow (char **arguments);
extern void command_rate (char **arguments);
extern void command_control_resync (char **arguments); /* pause, resume */
extern void command_log (char **arguments);
extern void command_log_list (char **arguments);
extern void command_change_log (char **arguments); /* log add, remove, move */
extern void command_change_spare (char **arguments); /* spare add, remove */
extern void command_set (char **arguments);
extern void command_integrity (char **arguments);
extern void command_scrub (char **arguments);
extern void command_scrub_start (char **arguments);
extern void command_control_scrub (char **arguments); /* scrub pause, resume, stop */
extern void command_scrub_status (char **arguments);

#endif /* DMIO_DMIOCTL_COMMANDS_H */
