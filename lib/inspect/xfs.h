/* dmio
 * Copyright the dmio authors
 * SPDX-License-Identifier: BSD-3-Clause
 */

/* What XFS tells of a file system. */

#ifndef DMIO_INSPECT_XFS_H
#define DMIO_INSPECT_XFS_H

#include <stdint.h>
#include <sys/ioctl.h>

/* XFS_IOC_FSGEOMETRY_V4, which any user may ask; its header is in a package of its own. */
struct xfs_geometry {
  uint64_t before[8];
  uint8_t uuid[16];
  uint32_t between[3], flags, after[4];
};
#define XFS_GET_GEOMETRY _IOR ('X', 124, struct xfs_geometry)
#define XFS_HAS_REFLINK (UINT32_C (1) << 20)

#endif /* DMIO_INSPECT_XFS_H */
