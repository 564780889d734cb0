/* dmio
 * Copyright the dmio authors
 * SPDX-License-Identifier: BSD-3-Clause
 */

/* The job that tells of legs that are questioned (outside-writes.h), and compares all of them with
 * the others.  One that is found wrong fails, and is then recovered in full.
 */

#ifndef DMIO_MIRROR_MONITOR_OUTSIDE_CHECK_H
#define DMIO_MIRROR_MONITOR_OUTSIDE_CHECK_H

#include "dm-mirror/mirror-private.h"

extern struct outside_check *outside_check_new (void);
extern void outside_check_free (struct outside_check *c);

extern uint64_t outside_check_job (struct dm_mirror *m);
/* How many sectors are still to be compared.  Never waits. */
extern sector_t outside_check_left (const struct dm_mirror *m);

#endif /* DMIO_MIRROR_MONITOR_OUTSIDE_CHECK_H */
