/* dmio
 * Copyright the dmio authors
 * SPDX-License-Identifier: BSD-3-Clause
 */

/* Log lines for requests that are not in whole blocks; few lines for many. */

#ifndef DMIO_UNALIGNED_H
#define DMIO_UNALIGNED_H

#include <stdint.h>

/* Log a request that is not in whole blocks of UNIT bytes; or only count it if
 * one with the same OP was logged less than FAILURE_LOG_INTERVAL ago.  COUNT and
 * OFFSET are in bytes.  OP is not copied.  Can be called by many threads.
 */
extern void unaligned_add (const char *op, uint32_t count, uint64_t offset,
                           unsigned int unit);

/* Log how many were counted and not logged yet. */
extern void unaligned_end (void);

#endif /* DMIO_UNALIGNED_H */
