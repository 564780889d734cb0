/* dmio
 * Copyright the dmio authors
 * SPDX-License-Identifier: BSD-3-Clause
 */

/* What all modules of a mirror share: sets of legs, and sizes. */

#ifndef DMIO_PARTS_H
#define DMIO_PARTS_H

#include "dm-mirror/mirror-types.h"

#define BYTES(sectors) ((uint64_t)(sectors) * DM_IO_SECTOR_SIZE)
#define LOAD(variable) __atomic_load_n (&(variable), __ATOMIC_ACQUIRE)
#define STORE(variable, value) __atomic_store_n (&(variable), (value), __ATOMIC_RELEASE)

/* About half of COUNT, in whole blocks; 0 if COUNT is not more than one block. */
static inline sector_t
mirror_half (const struct dm_mirror *m, sector_t count)
{
  const sector_t block = m->block_size / DM_IO_SECTOR_SIZE;

  return count <= block ? 0 : (count / block + 1) / 2 * block;
}

#endif /* DMIO_PARTS_H */
