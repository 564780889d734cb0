/* dmio
 * Copyright the dmio authors
 * SPDX-License-Identifier: BSD-3-Clause
 */

/* The checksums with which the blocks of an export were last written (REPLICA_WRITTEN), in bounded
 * memory.  Any thread can call these functions, except the first two.  None does I/O.
 */

#ifndef DMIO_WRITTEN_SUMS_H
#define DMIO_WRITTEN_SUMS_H

#include <stdint.h>

extern struct written_sums *written_sums_new (void);
extern void written_sums_free (struct written_sums *w);

/* N blocks from FIRST on get these SUMS; or all get the same SUM, which is 0 if it is not known. */
extern void written_sums_set (struct written_sums *w, uint64_t first, uint64_t n,
                              const uint64_t *sums);
extern void written_sums_fill (struct written_sums *w, uint64_t first, uint64_t n, uint64_t sum);

/* Blocks of which nothing is remembered get 0. */
extern void written_sums_get (struct written_sums *w, uint64_t first, uint64_t n, uint64_t *sums);

/* Forget the checksums that were set before the previous call of this function. */
extern void written_sums_age (struct written_sums *w);
extern void written_sums_forget (struct written_sums *w);

#endif /* DMIO_WRITTEN_SUMS_H */
