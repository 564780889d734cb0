/* dmio
 * Copyright the dmio authors
 * SPDX-License-Identifier: BSD-3-Clause
 */

/* The jobs that look at the legs every second.  They are apart because a server that does not
 * answer can make the last two wait as long as timeout= says.
 */

#ifndef DMIO_MIRROR_MONITOR_H
#define DMIO_MIRROR_MONITOR_H

#include "dm-mirror/mirror-private.h"

extern struct monitor *monitor_new (void);
extern void monitor_free (struct monitor *monitor);

/* Drops legs whose device has failed, ends outages (W4) and doubts (S5), and reports the health. */
extern uint64_t monitor_watch_job (struct dm_mirror *m);
/* Examines legs that return, and alone starts their recovery.  Stamps those that have left (S4),
 * and removes those that were replaced.
 */
extern uint64_t monitor_retry_job (struct dm_mirror *m);

/* Tell if writes are refused from now on, or no longer, and let the watcher look. */
extern void monitor_report_health (struct dm_mirror *m);

#endif /* DMIO_MIRROR_MONITOR_H */
