/* dmio
 * Copyright the dmio authors
 * SPDX-License-Identifier: BSD-3-Clause
 */

/* The list of damage of a mirror (H3): what enters it, what leaves it, and when the log records it.
 *
 * Whoever changes the list has the range locked, so a finding and a write of the same block have
 * an order.  Without a log nothing is listed.  These functions can be called by many threads, and
 * do not wait.  Those that the mirror's start and end need are in mirror.h.
 */

#ifndef DMIO_MIRROR_DAMAGE_H
#define DMIO_MIRROR_DAMAGE_H

#include "dm-mirror/mirror-integrity.h"

/* A survey has made a finding where the legs should be alike.  REPAIRED: the legs that were wrong
 * have been written again.
 */
extern void mirror_damage_note (const struct mirror_survey *s, const struct mirror_finding *f,
                                bool repaired);

/* The data of a finding is about to be copied.  If that may be wrong, the copy must not vote. */
extern void mirror_damage_copying (const struct mirror_survey *s, const struct mirror_finding *f);

/* No leg in sync can read these sectors. */
extern void mirror_damage_unreadable (struct dm_mirror *m, sector_t sector, sector_t count);

/* A client has written these sectors. */
extern void mirror_damage_written (struct dm_mirror *m, sector_t sector, sector_t count);

/* Like damage_find.  Takes no lock if the list is empty. */
extern bool mirror_damage_find (struct dm_mirror *m, sector_t sector, sector_t count,
                                unsigned int kinds, struct damage_range *found);

/* The worst damage that is known for certain to be within these sectors. */
extern enum damage_kind mirror_damage_at (struct dm_mirror *m, sector_t sector, sector_t count);

/* How many of these sectors come before the first block that is known for certain to be lost. */
extern sector_t mirror_damage_count_sound (struct dm_mirror *m, sector_t sector, sector_t count);

/* Set the members about damage. */
extern void mirror_damage_get_status (struct dm_mirror *m, struct dm_mirror_status *status);

#endif /* DMIO_MIRROR_DAMAGE_H */
