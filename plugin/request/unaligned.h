/* dmio
 * Copyright the dmio authors
 * SPDX-License-Identifier: BSD-3-Clause
 */

/* The messages about requests that are not in whole blocks.  The first of each operation is logged
 * in full, with the remedy; repeats are summed up (ratelimit.h).
 */

#ifndef DMIO_UNALIGNED_H
#define DMIO_UNALIGNED_H

#include <stdint.h>

/* For .load, and after the last request. */
extern void unaligned_begin (void);
extern void unaligned_end (void);

/* COUNT, OFFSET and UNIT, the size of a block, are in bytes.  Can be called by many threads. */
extern void unaligned_add (const char *op, uint32_t count, uint64_t offset, unsigned int unit);

#endif /* DMIO_UNALIGNED_H */
