/* dmio
 * Copyright the dmio authors
 * SPDX-License-Identifier: BSD-3-Clause
 */

/* Chooses the errno for a request that has failed. */

#include <config.h>

#include <errno.h>
#include <stdbool.h>

#include <glib.h>

#include "block-device/block-device.h"
#include "request/reply.h"

/* True if nbdkit can send this errno to a client.  It turns all others into
 * EINVAL, which would say that the request was wrong.
 */
static bool
has_nbd_error (int error)
{
  switch (error) {
  case EPERM: case EROFS: case EIO: case ENOMEM:
  case ENOSPC: case EDQUOT: case EFBIG:
    return true;
  default:
    return false;
  }
}

/* If all regions that failed did so with one errno, it is that.  If some failed
 * with ENOSPC and the others with EIO, it is ENOSPC, which a client can do
 * something about.  Else it is EIO.  But a fast zero that was not fast gets
 * EOPNOTSUPP.
 */
int
reply_errno (const struct dm_io_result *results, unsigned int n)
{
  bool same = true, space = true;
  int first = 0, error;
  unsigned int i;

  for (i = 0; i < n; i++) {
    error = results[i].error;
    if (error == 0)
      continue;
    if (error == BDEV_REFUSED || error == BDEV_DONE_SLOWLY)
      return EOPNOTSUPP;
    if (first == 0)
      first = error;
    same = same && error == first;
    space = space && (error == ENOSPC || error == EIO);
  }

  if (same && has_nbd_error (first))
    return first;
  return !same && space ? ENOSPC : EIO;
}
