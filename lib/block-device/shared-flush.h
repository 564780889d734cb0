/* dmio
 * Copyright the dmio authors
 * SPDX-License-Identifier: BSD-3-Clause
 */

#ifndef DMIO_SHARED_FLUSH_H
#define DMIO_SHARED_FLUSH_H

#include <stdint.h>

/* The flushes of all devices that use parts of one file.  All fields are atomic. */
struct shared_flush {
  int error; /* of the last that has failed, negative */
  unsigned int failures;
  uint64_t begun, succeeded; /* how many have begun; and the number of one that has succeeded */
};

#endif /* DMIO_SHARED_FLUSH_H */
