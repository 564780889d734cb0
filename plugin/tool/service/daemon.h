/* dmio
 * Copyright the dmio authors
 * SPDX-License-Identifier: BSD-3-Clause
 */

/* A mirror's server without systemd: dmioctl runs nbdkit in the background, and ends it.  These
 * functions exit with a message if they fail.
 */

#ifndef DMIO_TOOL_SERVICE_DAEMON_H
#define DMIO_TOOL_SERVICE_DAEMON_H

#include <sys/types.h>

#include "tool/names.h"

/* The value of takeover= for one start. */
enum takeover { TAKEOVER_NO, TAKEOVER_YES, TAKEOVER_IF_DEAD };

/* The paths of the programs, to be freed with g_free. */
extern char *daemon_find_nbdkit (void);
extern char *daemon_find_plugin (void);

/* Exit if it is plain that the server could not be started. */
extern void daemon_check (const struct mirror *mirror);

/* For this process, if it may: see oom_score_adj in proc(5).  Safe between fork and exec. */
extern void daemon_adjust_oom_score (const char *score);

/* The nbdkit of this user that serves the mirror, or 0. */
extern pid_t daemon_find (const struct mirror *mirror);
/* Its last server, if that was killed but a thread still waits in the kernel; or 0. */
extern pid_t daemon_find_killed (const struct mirror *mirror);

/* No server may be running.  Returns when the new one has assembled the mirror, or false when it
 * has ended.  *SAID is set to its messages so far, to be freed with g_free.
 */
extern bool daemon_start (const struct mirror *mirror, enum takeover takeover, char **said);

/* Returns when the server has ended, and its sockets are removed.  False if none was running. */
extern bool daemon_stop (const struct mirror *mirror);
/* The socket for clients outlasts a server that has ended in another way, and would show a crash.
 */
extern void daemon_remove_socket (const struct mirror *mirror);

#endif /* DMIO_TOOL_SERVICE_DAEMON_H */
