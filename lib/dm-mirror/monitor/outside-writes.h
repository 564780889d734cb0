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
#define QUESTIONED_SIZE (EDITED_SIZE - 1)

extern struct edits *edits_new (void);
extern void edits_free (struct edits *e);

/* Before a request: look at the local files, unless that was done in this tick of the clock. */
extern void edits_glance (struct dm_mirror *m);
/* Look at LEGS, which waits as long as fstat.  FLUSHED: 0, or clock_now before their last flush. */
extern void edits_look (struct dm_mirror *m, unsigned long legs, uint64_t flushed);
/* members_stamp_left, after a last look at the leg. */
extern void edits_stamp_left (struct dm_mirror *m, unsigned int leg);
/* Around all by which the mirror itself changes LEGS, or their times. */
extern void edits_begin_own (const struct dm_mirror *m, unsigned long legs);
extern void edits_end_own (const struct dm_mirror *m, unsigned long legs);
extern bool edits_is_changing (const struct dm_mirror *m, unsigned int leg);
/* A leg is about to be written again: what has happened so far is dealt with by others.  With
 * IS_COMPARED all of it will be, so it is no longer questioned.
 */
extern void edits_restart (struct dm_mirror *m, unsigned int leg, bool is_compared);
/* Question a leg, as its file has become larger while it was not in use. */
extern void edits_question (struct dm_mirror *m, unsigned int leg);

/* The rest never waits.  Those of members_questioned whose times show a write. */
extern unsigned long edits_certain (const struct dm_mirror *m);
/* Those of LEGS against which least speaks. */
extern unsigned long edits_prefer (const struct dm_mirror *m, unsigned long legs);
/* The legs in sync that are to be compared now; and those whose stamps get EDITED_SIZE. */
extern unsigned long edits_to_compare (const struct dm_mirror *m);
extern unsigned long edits_unstamped (const struct dm_mirror *m);

/* Grows whenever something is noticed or cleared. */
extern uint64_t edits_version (const struct dm_mirror *m);
/* LEGS have been found right: clear those of which nothing was noticed after version SINCE, and
 * return them.
 */
extern unsigned long edits_clear (struct dm_mirror *m, unsigned long legs, uint64_t since);

#endif /* DMIO_MIRROR_MONITOR_OUTSIDE_WRITES_H */
