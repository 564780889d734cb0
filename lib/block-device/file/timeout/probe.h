/* dmio
 * Copyright the dmio authors
 * SPDX-License-Identifier: BSD-3-Clause
 */

/* Does a path answer that is not open, and so has no guard (P2)?  Another thread tries it first.
 * While that has not returned, the path and its sidecars hang, and are not tried again.
 */

#ifndef DMIO_TIMEOUT_PROBE_H
#define DMIO_TIMEOUT_PROBE_H

#include <stdbool.h>

/* Set the timeout of the calling thread's probes.  If the thread WILL_WRITE, a frozen file system
 * hangs, too.  A thread that has never called this uses the values that any thread has set last.
 * No path is probed before the first call in the process.
 */
extern void probe_set_timeout (unsigned int seconds, bool will_write);

extern bool probe_path_hangs (const char *path);
/* A question to the loop device DEVICE is one to the server of its FILE.  Waits for two seconds. */
extern bool probe_loop_hangs (const char *device, const char *file);
/* How often these two have returned true in this thread. */
extern unsigned int probe_count_hangs (void);

/* TELL is called whenever a thread is left behind; it is under way until its path has answered. */
extern void probe_report_hangs (void (*tell) (void));
extern bool probe_is_under_way (void);

#endif /* DMIO_TIMEOUT_PROBE_H */
