/* dmio
 * Copyright the dmio authors
 * SPDX-License-Identifier: BSD-3-Clause
 */

/* Processes that run the commands of lib/host.  Each machine can run one at a time. */

#ifndef DMIO_SIM_DMIOCTL_H
#define DMIO_SIM_DMIOCTL_H

#include "host/host.h"
#include "world.h"

#define DMIOCTL_KILLED (-1)

extern void dmioctl_reset (void);

/* Returns at once.  COMMAND returns false with a message in *ERROR. */
typedef bool dmioctl_command (const struct host *host, void *arg, char **error);
extern void dmioctl_start (struct sim_machine *machine, dmioctl_command *command, void *arg);

/* For a command: true after host_fail. */
extern bool dmioctl_has_failed (const struct host *host);

/* Of the command on MACHINE; if that is NULL, of those on any. */
extern bool dmioctl_runs (const struct sim_machine *machine);
extern void dmioctl_kill (const struct sim_machine *machine);

/* Wait until no call of a killed command can be taken any more.  False if that took no time. */
extern bool dmioctl_await_stale_calls (void);

/* Wait for the last command on MACHINE; if that is NULL, for the one that was started last. Returns
 * its exit status, and sets *SAID to its last message.
 */
extern int dmioctl_await (const struct sim_machine *machine, const char **said);

/* In a fiber of the server: take calls from other hosts (Q14). */
extern void dmioctl_listen (struct server *s);

#endif /* DMIO_SIM_DMIOCTL_H */
