/* dmio
 * Copyright the dmio authors
 * SPDX-License-Identifier: BSD-3-Clause
 */

/* The commands of dmioctl.  They print what they have to say, and end the process if they fail. */

#ifndef DMIO_DMIOCTL_COMMANDS_H
#define DMIO_DMIOCTL_COMMANDS_H

#include "tool/options.h"

/* ARGUMENTS ends with NULL. */
extern void command_status (char **arguments);
extern void command_events (char **arguments);
extern void command_metrics (char **arguments);
extern void command_fail (char **arguments);
extern void command_add (char **arguments);
extern void command_remove (char **arguments);
extern void command_replace (char **arguments);
extern void command_move (char **arguments);
extern void command_rename (char **arguments);
extern void command_grow (char **arguments);
extern void command_rate (char **arguments);
extern void command_pause (char **arguments);
extern void command_resume (char **arguments);
extern void command_log (char **arguments);
extern void command_log_list (char **arguments);
extern void command_log_add (char **arguments);
extern void command_log_remove (char **arguments);
extern void command_log_move (char **arguments);
extern void command_spare_add (char **arguments);
extern void command_spare_remove (char **arguments);
extern void command_set (char **arguments);
extern void command_integrity_on (char **arguments);
extern void command_integrity_off (char **arguments);
extern void command_scrub (char **arguments);
extern void command_scrub_start (char **arguments);
extern void command_scrub_pause (char **arguments);
extern void command_scrub_resume (char **arguments);
extern void command_scrub_stop (char **arguments);
extern void command_scrub_status (char **arguments);

#endif /* DMIO_DMIOCTL_COMMANDS_H */
