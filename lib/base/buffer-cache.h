/* dmio
 * Copyright the dmio authors
 * SPDX-License-Identifier: BSD-3-Clause
 */

/* Buffers that are aligned to a page.  Large ones are kept for a while, since the page faults of a
 * new one cost more than the I/O.  Any thread can call these functions; their lock is a leaf.
 */

#ifndef DMIO_BASE_BUFFER_CACHE_H
#define DMIO_BASE_BUFFER_CACHE_H

#include <stddef.h>

/* NULL if there is no memory. */
extern void *buffer_cache_get (size_t size);
/* SIZE is what buffer_cache_get was given. */
extern void buffer_cache_put (void *buffer, size_t size);

/* Free the kept buffers: all of them; or only if none has been put back for a second. */
extern void buffer_cache_clear (void);
extern void buffer_cache_expire (void);

#endif /* DMIO_BASE_BUFFER_CACHE_H */
