/* dmio
 * Copyright the dmio authors
 * SPDX-License-Identifier: BSD-3-Clause
 */

/* Flushes that show which legs work (Q15).  Each leg is flushed by a job of its own, so that the
 * caller need not wait for one that hangs.  A leg that fails its flush is dropped, however late.
 */

#ifndef DMIO_LEG_PROBES_H
#define DMIO_LEG_PROBES_H

#include "dm-mirror/mirror-private.h"

extern struct leg_probes *leg_probes_new (void);
/* Wait for the flushes under way.  Nobody may call leg_probes_run any more. */
extern void leg_probes_stop (struct leg_probes *p);
extern void leg_probes_free (struct leg_probes *p);

/* Flush LEGS, and wait for them.  After a second it is enough that NEEDED good legs have answered.
 */
extern void leg_probes_run (struct dm_mirror *m, unsigned long legs, unsigned int needed);

/* As members_displace.  If only legs on servers would be left, first see that one answers. */
extern bool leg_probes_displace (struct dm_mirror *m, unsigned int leg, enum bdev_place place);

#endif /* DMIO_LEG_PROBES_H */
