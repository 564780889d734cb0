/* dmio
 * Copyright the dmio authors
 * SPDX-License-Identifier: BSD-3-Clause
 */

/* key-file=: the file from which nbdkit takes the keys at each handshake, and its export
 * (cluster/machine-keys.h).  PATH is NULL if the operator has named none.  Any thread can call
 * these functions.
 */

#ifndef DMIO_LEG_KEYS_H
#define DMIO_LEG_KEYS_H

#include <stdbool.h>

/* Carry out ORDER, unless it is NULL, and return the answer, to be freed with g_free. */
extern char *keys_answer (const char *path, const char *order, bool is_tls, bool may_change);

#endif /* DMIO_LEG_KEYS_H */
