/* dmio
 * Copyright the dmio authors
 * SPDX-License-Identifier: BSD-3-Clause
 */

/* The list of damage of a mirror (H3): what enters it, what leaves it, and when the log records it.
 *
 * Whoever changes the list has the range locked, so a finding and a write of the same block have
 * an order.  Without a log nothing is listed.  These functions can be called by many threads, and
 * do not wait, except for those that flush or record.
 */

#ifndef DMIO_MIRROR_REPAIR_MIRROR_DAMAGE_H
#define DMIO_MIRROR_REPAIR_MIRROR_DAMAGE_H

#include "dm-mirror/mirror-private.h"

/* Begin with the list that the log has recorded, if there is one. */
extern void mirror_damage_init (struct dm_mirror *m);
extern void mirror_damage_fini (struct dm_mirror *m);

/* KINDS is a set, such as DAMAGE_ANY.  Neither changes what is listed as skipped. */
extern void mirror_damage_add (struct dm_mirror *m, enum damage_kind kind, sector_t sector,
                               sector_t count);
extern void mirror_damage_remove (struct dm_mirror *m, unsigned int kinds, sector_t sector,
                                  sector_t count);

/* List a block as skipped (S7), which these legs are LACKING.  False if the log has no room for
 * that. */
extern bool mirror_damage_skip (struct dm_mirror *m, sector_t sector, sector_t count,
                                unsigned long lacking);
/* True if an empty list would take so many RANGES of them. */
extern bool mirror_damage_can_skip (struct dm_mirror *m, uint64_t ranges);
extern bool mirror_damage_is_skipped (struct dm_mirror *m, sector_t sector, sector_t count);
/* The legs that may have other data in skipped blocks.  The log records them with the list. */
extern unsigned long mirror_damage_lacking (struct dm_mirror *m);
extern void mirror_damage_add_lacking (struct dm_mirror *m, unsigned long legs);
/* False, which is logged, if a write of these sectors could not take them off the list. */
extern bool mirror_damage_may_write (struct dm_mirror *m, sector_t sector, sector_t count);
/* All legs have been written here since members_losses was LOSSES: take the sectors off the list.
 * Skipped ones are flushed first, and stay listed if that fails; then the result is false.
 */
extern bool mirror_damage_cure (struct dm_mirror *m, sector_t sector, sector_t count,
                                unsigned int losses);
/* Changes before a skipped block leaves the list.  What was read without a lock until then is void.
 */
extern unsigned int mirror_damage_cures (const struct dm_mirror *m);

/* Count that a block was needed which matches its checksum on no leg. */
extern void mirror_damage_count_hit (struct dm_mirror *m);
/* If the user has turned the checksums off, nothing shows any more that lost blocks are wrong. */
extern void mirror_damage_follow_sums (struct dm_mirror *m);

/* Have the log record the list, if that has changed.  Called with no lock.  False if the log still
 * has damage that has left the list.
 */
extern bool mirror_damage_record (struct dm_mirror *m);
/* The same, but true only if the log has all that was listed before the call. */
extern bool mirror_damage_commit (struct dm_mirror *m);

/* Like damage_find.  Takes no lock if the list is empty. */
extern bool mirror_damage_find (struct dm_mirror *m, sector_t sector, sector_t count,
                                unsigned int kinds, struct damage_range *found);

/* The worst damage that is known for certain to be within these sectors. */
extern enum damage_kind mirror_damage_at (struct dm_mirror *m, sector_t sector, sector_t count);

/* How many of these sectors come before the first block that is known for certain to be wrong on a
 * leg. */
extern sector_t mirror_damage_count_sound (struct dm_mirror *m, sector_t sector, sector_t count);

/* Set the fields about damage. */
extern void mirror_damage_get_status (struct dm_mirror *m, struct dm_mirror_status *status);

#endif /* DMIO_MIRROR_REPAIR_MIRROR_DAMAGE_H */
