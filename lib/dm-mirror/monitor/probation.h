/* dmio
 * Copyright the dmio authors
 * SPDX-License-Identifier: BSD-3-Clause
 */

/* A leg that has held clients up proves itself with the mirror's own I/O, before they wait for it
 * again (P3).  That may take long, so it has a job of its own.
 */

#ifndef DMIO_MIRROR_MONITOR_PROBATION_H
#define DMIO_MIRROR_MONITOR_PROBATION_H

#include "dm-mirror/mirror-private.h"

extern struct probations *probations_new (void);
extern void probations_free (struct probations *p);

/* These two are for the retry job.  True if the leg has to be left alone: its proof is under way,
 * or not due yet.
 */
extern bool probation_is_awaited (struct dm_mirror *m, unsigned int leg);
/* Checks since VERSION have shown that the leg may be written.  False if it owes no proof. */
extern bool probation_begin (struct dm_mirror *m, unsigned int leg, uint64_t version);

extern uint64_t probation_job (struct dm_mirror *m);

#endif /* DMIO_MIRROR_MONITOR_PROBATION_H */
