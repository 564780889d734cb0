/* dmio
 * Copyright the dmio authors
 * SPDX-License-Identifier: BSD-3-Clause
 */

/* For how long machines have been away, as far as somebody has seen that (Q19).
 *
 * Only the time between two looks counts, by the monotonic clock, so setting a clock changes
 * nothing.  After a reboot or a long pause a machine may have been back unseen.  Its time stays,
 * but it has to be seen away for some minutes more.  One thread at a time uses the struct.
 */

#ifndef DMIO_CLUSTER_REBUILD_ABSENCES_H
#define DMIO_CLUSTER_REBUILD_ABSENCES_H

#include <glib.h>
#include <stdint.h>

struct absences;

extern struct absences *absences_new (void);
extern void absences_free (struct absences *a);

/* The machines at ADDRESSES are away at NOW, a time of clock_now.  All others are forgotten. */
extern void absences_update (struct absences *a, const GPtrArray *addresses, uint64_t now);
extern bool absences_has (const struct absences *a, const char *address);
/* The nsec from the last update until that machine has been away for DELAY. */
extern uint64_t absences_time_left (const struct absences *a, const char *address, uint64_t delay);

/* As a GROUP of KEYS, which is left out if no machine is away.  BOOT is this boot's id. */
extern void absences_save (const struct absences *a, GKeyFile *keys, const char *group,
                           const char *boot);
extern void absences_load (struct absences *a, GKeyFile *keys, const char *group, const char *boot);

#endif /* DMIO_CLUSTER_REBUILD_ABSENCES_H */
