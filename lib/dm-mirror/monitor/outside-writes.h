/* dmio
 * Copyright the dmio authors
 * SPDX-License-Identifier: BSD-3-Clause
 */

/* Notices that another program has, or may have, written to the file of a leg in use (S6).
 *
 * Such a leg is suspect.  It stays in sync, so a false alarm costs no redundancy.  But until
 * outside-check.c has compared all of it, the leg is not read while another can be, has no vote
 * against another, and its stamp is not recorded.  If it leaves earlier, all chunks are out of sync
 * on it.
 */

#ifndef DMIO_MIRROR_MONITOR_OUTSIDE_WRITES_H
#define DMIO_MIRROR_MONITOR_OUTSIDE_WRITES_H

#include "dm-mirror/mirror-private.h"

/* No file has these sizes, so a start takes a leg for changed if its recorded stamp has one of
 * them.  SUSPECT_SIZE says that no outside write is certain: such a leg is still a source if no
 * other is left.
 */
#define WRITTEN_SIZE ((uint64_t)INT64_MAX)
#define SUSPECT_SIZE (WRITTEN_SIZE - 1)

extern struct outside_writes *outside_writes_new (void);
extern void outside_writes_free (struct outside_writes *e);

/* Before a request: stat the local files, unless that was done in this tick of the clock. */
extern void outside_writes_stat (struct dm_mirror *m);
/* Stat LEGS, which may wait like fstat.  FLUSHED is 0, or clock_now before their last flush. */
extern void outside_writes_examine (struct dm_mirror *m, unsigned long legs, uint64_t flushed);
/* Stat the leg a last time, and call members_stamp_left. */
extern void outside_writes_stamp_left (struct dm_mirror *m, unsigned int leg);
/* Call these around every change that the mirror itself makes to LEGS or their mtimes. */
extern void outside_writes_begin_own (const struct dm_mirror *m, unsigned long legs);
extern void outside_writes_end_own (const struct dm_mirror *m, unsigned long legs);
extern bool outside_writes_is_changing (const struct dm_mirror *m, unsigned int leg);
/* A leg is about to be written again.  Other code deals with what has happened to it so far.  With
 * IS_COMPARED all of the leg will be compared, so it is no longer suspect.
 */
extern void outside_writes_restart (struct dm_mirror *m, unsigned int leg, bool is_compared);
/* Mark a leg as suspect, since its file has become larger while it was not in use. */
extern void outside_writes_suspect (struct dm_mirror *m, unsigned int leg);

/* The remaining functions never wait.  Returns the suspect legs whose mtimes prove a write. */
extern unsigned long outside_writes_certain (const struct dm_mirror *m);
/* Returns the least suspect of LEGS. */
extern unsigned long outside_writes_prefer (const struct dm_mirror *m, unsigned long legs);
/* The legs in sync that are to be compared now; and those whose stamps get WRITTEN_SIZE. */
extern unsigned long outside_writes_to_compare (const struct dm_mirror *m);
extern unsigned long outside_writes_unstamped (const struct dm_mirror *m);

/* Grows whenever something is noticed or cleared. */
extern uint64_t outside_writes_version (const struct dm_mirror *m);
/* LEGS have been found right: clear those of which nothing was noticed after version SINCE, and
 * return them.
 */
extern unsigned long outside_writes_clear (struct dm_mirror *m, unsigned long legs, uint64_t since);

#endif /* DMIO_MIRROR_MONITOR_OUTSIDE_WRITES_H */
