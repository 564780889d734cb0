/* dmio
 * Copyright the dmio authors
 * SPDX-License-Identifier: BSD-3-Clause
 */

/* Room in a file system is reserved by writing: NBD has no other way, and only what was written is
 * sure to be overwritten in place (E10).
 */

#ifndef DMIO_RESERVE_H
#define DMIO_RESERVE_H

#include "block-device/block-device.h"

/* Fill the holes of REGION, which has whole pages, from its beginning on, and leave its contents as
 * they are.  Nobody else may write there meanwhile.  Returns how many sectors come before the first
 * for which the file system has no room.  Other errors are left to the next write.
 */
extern sector_t region_reserve (const struct io_region *region);

#endif /* DMIO_RESERVE_H */
