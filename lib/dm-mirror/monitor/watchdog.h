/* dmio
 * Copyright the dmio authors
 * SPDX-License-Identifier: BSD-3-Clause
 */

/* Fails legs that hang, and gives up copies of the log and of the checksums that do (P2, P3).
 *
 * Every other thread may be waiting for such a device, so this job never waits for one, nor for a
 * commit.  It runs until the mirror is freed.
 */

#ifndef DMIO_MIRROR_MONITOR_WATCHDOG_H
#define DMIO_MIRROR_MONITOR_WATCHDOG_H

#include "dm-mirror/mirror-private.h"

extern struct watchdog *watchdog_new (void);
extern void watchdog_free (struct watchdog *w);

extern uint64_t watchdog_job (struct dm_mirror *m);
/* Makes durable what that has done. */
extern uint64_t watchdog_commit_job (struct dm_mirror *m);

#endif /* DMIO_MIRROR_MONITOR_WATCHDOG_H */
