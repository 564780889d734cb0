/* dmio
 * Copyright the dmio authors
 * SPDX-License-Identifier: BSD-3-Clause
 */

/* The image of 'dmioctl create --from' can be a leg.  Then it is read as a read-only volume, with
 * its states and checksums (L9).  The data is that of this leg: others only stand in for its bad
 * blocks, and only while it is in sync with them.  These functions exit with a message if the leg
 * is not to be copied.
 */

#ifndef DMIO_TOOL_CREATE_SOURCE_LEG_H
#define DMIO_TOOL_CREATE_SOURCE_LEG_H

#include "config/spec.h"
#include "tool/volume.h"

/* The copy of the log of LEG, which is open as BDEV, to be released; NULL if it is no leg. */
extern struct spec *source_leg_find_log (struct spec *leg, const struct block_device *bdev,
                                         bool salvage);

/* False if LEG is to be copied as it is, unverified; that has been said.  PLACES, which end with
 * NULL, are to be written. */
extern bool source_leg_open (struct own_volume *own, const struct spec *leg, const struct spec *log,
                             char *const *places, bool salvage);

/* All has been read: say which legs have not taken part, and what did not match checksums that were
 * in doubt (E8). */
extern void source_leg_report (const struct own_volume *own, const struct spec *leg);

/* True if the block at OFFSET, which could not be read, is in the list of damage. */
extern bool source_leg_has_damage (struct volume *volume, uint64_t offset);

#endif /* DMIO_TOOL_CREATE_SOURCE_LEG_H */
