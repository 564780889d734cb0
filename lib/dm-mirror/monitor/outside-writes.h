/* dmio
 * Copyright the dmio authors
 * SPDX-License-Identifier: BSD-3-Clause
 */

/* Notices that another program has, or may have, written to the file of a leg in use (S6).
 *
 * Such a leg is *questioned*.  It stays in sync, so a false alarm costs no redundancy; but it is
 * not read while another can be, has no vote against one, and its stamp is not recorded, until
 * outside-check.c has compared all of it.  If it leaves before, all chunks are out of sync on it.
 */

#ifndef DMIO_MIRROR_MONITOR_OUTSIDE_WRITES_H
#define DMIO_MIRROR_MONITOR_OUTSIDE_WRITES_H

#include "dm-mirror/mirror-private.h"

/* No file of a leg has this size.  In the log, a stamp with it makes a start take the leg for
 * changed.  So it does with the second, which says that no write is certain: that leg is still a
 * source if no other is left.
 */
#define EDITED_SIZE ((uint64_t)INT64_MAX)
#define SUSPECT_SIZE (EDITED_SIZE - 1)

extern struct outside_writes *outside_writes_new (void);
extern void outside_writes_free (struct outside_writes *e);

/* Before a request: look at the local files, unless that was done in this tick of the clock. */
extern void outside_writes_stat (struct dm_mirror *m);
/* Look at LEGS, which waits as long as fstat.  FLUSHED: 0, or clock_now before their last flush. */
extern void outside_writes_examine (struct dm_mirror *m, unsigned long legs, uint64_t flushed);
/* members_stamp_left, after a last look at the leg. */
extern void outside_writes_stamp_left (struct dm_mirror *m, unsigned int leg);
/* Around all by which the mirror itself changes LEGS, or their times. */
extern void outside_writes_begin_own (const struct dm_mirror *m, unsigned long legs);
extern void outside_writes_end_own (const struct dm_mirror *m, unsigned long legs);
extern bool outside_writes_is_changing (const struct dm_mirror *m, unsigned int leg);
/* A leg is about to be written again: what has happened so far is dealt with by others.  With
 * IS_COMPARED all of it will be, so it is no longer questioned.
 */
extern void outside_writes_restart (struct dm_mirror *m, unsigned int leg, bool is_compared);
/* Question a leg, as its file has become larger while it was not in use. */
extern void outside_writes_suspect (struct dm_mirror *m, unsigned int leg);

/* The rest never waits.  Those of members_suspect whose times show a write. */
extern unsigned long outside_writes_certain (const struct dm_mirror *m);
/* Those of LEGS against which least speaks. */
extern unsigned long outside_writes_prefer (const struct dm_mirror *m, unsigned long legs);
/* The legs in sync that are to be compared now; and those whose stamps get EDITED_SIZE. */
extern unsigned long outside_writes_to_compare (const struct dm_mirror *m);
extern unsigned long outside_writes_unstamped (const struct dm_mirror *m);

/* Grows whenever something is noticed or cleared. */
extern uint64_t outside_writes_version (const struct dm_mirror *m);
/* LEGS have been found right: clear those of which nothing was noticed after version SINCE, and
 * return them.
 */
extern unsigned long outside_writes_clear (struct dm_mirror *m, unsigned long legs, uint64_t since);

#endif /* DMIO_MIRROR_MONITOR_OUTSIDE_WRITES_H */
