/* dmio
 * Copyright the dmio authors
 * SPDX-License-Identifier: BSD-3-Clause
 */

/* Makes legs equal before they are read (R2, F1). */

#ifndef DMIO_RECONCILE_H
#define DMIO_RECONCILE_H

#include "dm-mirror/parts.h"

#define reconcile_chunks mirror_reconcile
#define reconcile_sectors mirror_reconcile_part
#define reconcile_rewrite mirror_rewrite

extern sector_t reconcile_count_equal (struct dm_mirror *m, sector_t sector, sector_t count);

#endif /* DMIO_RECONCILE_H */
