/* dmio
 * Copyright the dmio authors
 * SPDX-License-Identifier: BSD-3-Clause
 */

#ifndef DMIO_SHARED_FLUSH_H
#define DMIO_SHARED_FLUSH_H

/* The failed flushes of all devices that use parts of one file.  Both fields are atomic. */
struct shared_flush {
  int error; /* of the last, negative */
  unsigned int failures;
};

#endif /* DMIO_SHARED_FLUSH_H */
