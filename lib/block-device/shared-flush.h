/* dmio
 * Copyright the dmio authors
 * SPDX-License-Identifier: BSD-3-Clause
 */

#ifndef DMIO_SHARED_FLUSH_H
#define DMIO_SHARED_FLUSH_H

/* The flushes that have failed on any of the devices that use parts of one file.  Both are atomic.
 */
struct shared_flush {
  int error; /* of the last, negative */
  unsigned int failures;
};

#endif /* DMIO_SHARED_FLUSH_H */
