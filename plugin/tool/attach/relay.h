/* dmio
 * Copyright the dmio authors
 * SPDX-License-Identifier: BSD-3-Clause
 */

/* Carries the requests of one NBD client to the server of a mirror, and hides its restarts.
 *
 * Neither the kernel's client nor nbdfuse can do that: they pass ESHUTDOWN on to the file system,
 * and know nothing of writes that a server has acknowledged and then lost.
 */

#ifndef DMIO_TOOL_ATTACH_RELAY_H
#define DMIO_TOOL_ATTACH_RELAY_H

#include <stdbool.h>

#include "tool/attach/upstream.h"

/* CLIENT is a socket in NBD's transmission phase, with simple replies.  If TRIM_ZEROES, what the
 * client trims reads as zeroes.  Returns when the client has gone and its writes are flushed: false
 * if some may be lost without its knowledge.
 */
extern bool relay_run (struct upstream *upstream, int client, bool trim_zeroes);

#endif /* DMIO_TOOL_ATTACH_RELAY_H */
