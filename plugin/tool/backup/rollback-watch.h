/* dmio
 * Copyright the dmio authors
 * SPDX-License-Identifier: BSD-3-Clause
 */

/* A thread beside 'snapshot rollback', which waits for the chosen server.  It shows the progress.
 * After a signal such as SIGINT it has the rollback cancelled, or exits saying that it goes on.
 */

#ifndef DMIO_TOOL_BACKUP_ROLLBACK_WATCH_H
#define DMIO_TOOL_BACKUP_ROLLBACK_WATCH_H

struct rollback_watch;

/* Nothing else may print or exit between these two.  NAME is not copied. */
extern struct rollback_watch *rollback_watch_begin (const char *name);
extern void rollback_watch_end (struct rollback_watch *w);

#endif /* DMIO_TOOL_BACKUP_ROLLBACK_WATCH_H */
