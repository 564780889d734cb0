/* dmio
 * Copyright the dmio authors
 * SPDX-License-Identifier: BSD-3-Clause
 */

/* The command of 'backup --exec'.  dmioctl runs it to freeze.  A process of its own runs it to
 * thaw: when it is told, or when dmioctl has ended, however that came about.  If the freeze is
 * still running then, it is ended first.
 */

#ifndef DMIO_TOOL_BACKUP_HOOK_H
#define DMIO_TOOL_BACKUP_HOOK_H

#include <stdbool.h>

#include <glib.h>

struct hook {
  GPid pid; /* 0: there is none */
  int fd;   /* a socket to it */
};

/* Exits if COMMAND fails.  With NULL, none of these does anything.  *H has to last for die. */
extern void hook_freeze (struct hook *h, const char *command);
/* Does not wait.  Exits if a signal has made it thaw before. */
extern void hook_thaw (const struct hook *h);
/* Wait for that.  False, and said, if the command has failed. */
extern bool hook_end (struct hook *h);

#endif /* DMIO_TOOL_BACKUP_HOOK_H */
