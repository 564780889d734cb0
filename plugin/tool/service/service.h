/* dmio
 * Copyright the dmio authors
 * SPDX-License-Identifier: BSD-3-Clause
 */

/* Starts and stops the server of a named mirror: through systemd if mirrors_use_systemd, else with
 * service/daemon.h.  These functions exit with a message if they fail.
 */

#ifndef DMIO_TOOL_SERVICE_H
#define DMIO_TOOL_SERVICE_H

#include "tool/service/daemon.h"

/* The exit status if TAKEOVER_IF_DEAD has left the mirror to its server. */
#define SERVICE_EXIT_NOT_DEAD 2

/* Returns when the mirror is served; false if it was already.  What the server says while it starts
 * goes to stderr, and so does its reason for a refusal.
 */
extern bool service_start (const struct mirror *mirror, enum takeover takeover);

/* For a server that is needed only for a moment.  False, in silence, if it does not start. */
extern bool service_try_to_start (const struct mirror *mirror);

/* As service_start, but if a mirror on machines is refused, call FOLLOW, and try once more if its
 * configuration has changed.
 */
extern bool service_start_or_follow (const struct mirror *mirror, enum takeover takeover,
                                     void (*follow) (void));

/* Returns when the server has ended; false if none was running. */
extern bool service_stop (const struct mirror *mirror);

/* Have the mirror started at each boot, and scrubbed each month; without systemd, say that this is
 * not possible.  service_disable undoes that; if that fails it says so, and returns.
 */
extern void service_enable (const struct mirror *mirror);
extern void service_disable (const struct mirror *mirror);
/* For a guest's device: have the mirror scrubbed, but not started at a boot. */
extern void service_follow_guest (const struct mirror *mirror);
/* As service_disable, for the timer of its backup, which the user has enabled. */
extern void service_end_backups (const struct mirror *mirror);

/* Returns to whom the socket has been given, as a value of owner=, to be freed with g_free; NULL if
 * it is this user's alone, or is not there.
 */
extern char *owner_of_socket (const struct mirror *mirror);

/* Record OWNER, which may be NULL, unless the mirror has that already or does not answer.  So a
 * chown(1) of the socket outlasts its server.
 */
extern void owner_keep (const struct mirror *mirror, const char *owner);

#endif /* DMIO_TOOL_SERVICE_H */
