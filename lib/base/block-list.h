/* dmio
 * Copyright the dmio authors
 * SPDX-License-Identifier: BSD-3-Clause
 */

/* A set of blocks, as a GArray of extents.  Nothing here takes a lock. */

#ifndef DMIO_BLOCK_LIST_H
#define DMIO_BLOCK_LIST_H

#include <stdint.h>

#include <glib.h>

/* An empty list, to be freed with g_array_unref. */
extern GArray *block_list_new (void);

/* Add the blocks from FIRST to END, in any order.  block_list_sort has to follow. */
extern void block_list_add (GArray *list, uint64_t first, uint64_t end);
extern void block_list_sort (GArray *list);

/* Set *FIRST and *N to the next blocks of the set from *FIRST on and before END.  False if there
 * are none.
 */
extern bool block_list_next (const GArray *list, uint64_t *first, uint64_t *n, uint64_t end);

#endif /* DMIO_BLOCK_LIST_H */
