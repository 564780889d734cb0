/* dmio
 * Copyright the dmio authors
 * SPDX-License-Identifier: BSD-3-Clause
 */

/* Which sectors of open devices are in use: one part of a device can be a region, and
 * other parts can hold copies of the log.  Any thread can call these functions.
 */

#ifndef DMIO_PART_H
#define DMIO_PART_H

#include <stdbool.h>

#include "volume/spec.h"

/* Take the sectors of BDEV that SPEC means, and set *REGION to them.  BDEV was opened with
 * BDEV_IN_PARTS.  Returns false if BDEV does not have these sectors, or if some of them have
 * been taken before, other than for INSTEAD, which may be NULL; with a message in *ERROR, to be
 * freed with g_free.
 */
extern bool part_take (const struct spec *spec, struct block_device *bdev,
                       const struct block_device *instead, struct io_region *region, char **error);

/* The region that part_take has set has another size now.  Returns false, with a message in *ERROR,
 * to be freed with g_free, if some of its sectors are in use as something else.
 */
extern bool part_resize (const struct io_region *region, char **error);

/* Give back the sectors of a device that stays open, but is not used any more.  NULL is ignored. */
extern void part_give_back (const struct block_device *bdev);

/* Close the device and give back the sectors that were taken.  NULL is ignored. */
extern void part_close (struct block_device *bdev);

/* True if a leg has the first sector of the device of SPEC, which is open as BDEV. */
extern bool part_is_behind_leg (const struct spec *spec, const struct block_device *bdev);

#endif /* DMIO_PART_H */
