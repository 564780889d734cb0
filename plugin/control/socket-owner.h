/* dmio
 * Copyright the dmio authors
 * SPDX-License-Identifier: BSD-3-Clause
 */

/* Applies owner= to the Unix socket on which nbdkit listens, whoever has made the socket. */

#ifndef DMIO_CONTROL_SOCKET_OWNER_H
#define DMIO_CONTROL_SOCKET_OWNER_H

#include "volume/volume.h"

/* If VOLUME has no owner=, the socket stays as it is; but if owner= WAS_CHANGED, the socket
 * becomes this user's alone.  False with a message in *ERROR, to be freed with g_free.
 */
extern bool socket_owner_apply (const struct volume *volume, bool was_changed, char **error);

#endif /* DMIO_CONTROL_SOCKET_OWNER_H */
