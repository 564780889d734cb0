/* dmio
 * Copyright the dmio authors
 * SPDX-License-Identifier: BSD-3-Clause
 */

/* Does the medium below a file or disk take data?  Asks only the kernel, and never waits. */

#ifndef DMIO_TIMEOUT_MEDIUM_WORK_H
#define DMIO_TIMEOUT_MEDIUM_WORK_H

#include <stdbool.h>
#include <stdint.h>
#include <sys/types.h>

/* What was seen last; zero at first. */
struct medium_work {
  uint64_t sectors;          /* that the disk has written or discarded */
  uint64_t dirty, writeback; /* pages of the file */
};

/* True if it has since the LAST call.  MEDIUM is the disk, or the file system, that FD is on. */
extern bool medium_has_worked (int fd, dev_t medium, struct medium_work *last);

#endif /* DMIO_TIMEOUT_MEDIUM_WORK_H */
