/* dmio
 * Copyright the dmio authors
 * SPDX-License-Identifier: BSD-3-Clause
 */

/* Whether files and disks answer, before dmioctl touches them (P2).  A child process asks, since a
 * thread that hangs can keep its process from ending.  An error is an answer, and NBD servers are
 * not asked: their connections have a timeout.
 */

#ifndef DMIO_TOOL_PROBE_H
#define DMIO_TOOL_PROBE_H

#include <sys/stat.h>
#include <sys/vfs.h>

#include "config/spec.h"

/* For locations that the user has not named.  TEXTS are N SPECs or NULLs; those that do not answer
 * within two seconds become NULL. */
extern void probe_drop_silent (const char **texts, unsigned int n);

/* Exit unless the SPEC TEXT answers within its timeout=, or else within TIMEOUT seconds; 0: the
 * default.  A disk may have to spin up. */
extern void probe_or_die (const char *text, unsigned int timeout);

struct probe_sizes {
  struct stat file;
  struct statfs file_system;
};

/* An array for the N SPECs TEXTS, to be freed with g_free.  It has zeroes for those that are no
 * files, or do not answer within two seconds.  No data is read.  Only one thread may call this.
 */
extern struct probe_sizes *probe_measure (const char *const *texts, unsigned int n);

#endif /* DMIO_TOOL_PROBE_H */
