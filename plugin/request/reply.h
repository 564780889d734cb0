/* dmio
 * Copyright the dmio authors
 * SPDX-License-Identifier: BSD-3-Clause
 */

/* From the results of all legs to one errno for the client. */

#ifndef DMIO_REPLY_H
#define DMIO_REPLY_H

#include "dm-io.h"

/* The errno, positive, for a request that has failed with these N results.
 * nbdkit can put it into an NBD reply.  EIO if no result is an error.
 */
extern int reply_errno (const struct dm_io_result *results, unsigned int n);

#endif /* DMIO_REPLY_H */
