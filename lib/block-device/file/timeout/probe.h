/* dmio
 * Copyright the dmio authors
 * SPDX-License-Identifier: BSD-3-Clause
 */

/* Finds out whether a path hangs that is not open, and so has no timeout layer (P2).  Another
 * thread, the probe, tries the path first.  If that is not back within the timeout, the path and
 * its sidecars count as hanging until it is, and get no second probe.
 */

#ifndef DMIO_TIMEOUT_PROBE_H
#define DMIO_TIMEOUT_PROBE_H

#include <stdbool.h>

/* Set the timeout of the calling thread's probes.  If the thread WILL_WRITE, a frozen file system
 * hangs, too.  A thread that has never called this uses the values that any thread has set last.
 * No path is probed before the first call in the process.
 */
extern void probe_set_timeout (unsigned int seconds, bool will_write);

/* Probe a leg in the calling thread, however long that takes. */
extern void probe_ask_leg (const char *path, bool will_write);

extern bool probe_path_hangs (const char *path);
/* Asking a loop DEVICE for its status waits for the file system of its FILE.  Timeout: 2 seconds.
 */
extern bool probe_loop_hangs (const char *device, const char *file);
/* How often these two have returned true in this thread. */
extern unsigned int probe_count_hangs (void);

/* A probe is under way until its path answers. */
extern bool probe_is_under_way (void);

#endif /* DMIO_TIMEOUT_PROBE_H */
