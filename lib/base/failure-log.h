/* dmio
 * Copyright the dmio authors
 * SPDX-License-Identifier: BSD-3-Clause
 */

/* The messages about failed requests.  The first failure with the same leg, operation and errno
 * is logged in full; repeats are summed up (ratelimit.h).
 */

#ifndef DMIO_FAILURE_LOG_H
#define DMIO_FAILURE_LOG_H

#include "base/ratelimit.h"
#include "dm-io.h"

struct failure {
  unsigned int number; /* of the leg, as the user knows it */
  const char *name;
  enum dm_io_op op;
  uint64_t offset, length; /* bytes */
  int error;               /* errno, positive */
  const char *consequence; /* what happens to the leg now */
};

/* To be freed with ratelimit_free. */
extern struct ratelimit *failure_log_new (void);
extern void failure_log_add (struct ratelimit *log, const struct failure *failure);

extern const char *failure_log_op_name (enum dm_io_op op);

#endif /* DMIO_FAILURE_LOG_H */
