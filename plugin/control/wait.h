/* dmio
 * Copyright the dmio authors
 * SPDX-License-Identifier: BSD-3-Clause
 */

/* Calls of the methods wait and events that have no answer yet.  All functions have to be called by
 * the thread that answers them, which iterates its thread-default main context.
 */

#ifndef DMIO_WAIT_H
#define DMIO_WAIT_H

#include "control/rpc.h"
#include "volume/volume.h"

struct waits;

extern struct waits *waits_new (struct volume *volume);
/* Only when all calls have an answer. */
extern void waits_free (struct waits *waits);

/* Answer when the mirror is in sync; or with an error, at the latest after the timeout in PARAMS.
 */
extern void waits_add_in_sync (struct waits *waits, struct rpc_call *call, GVariant *params);
/* Answer when there are events after the one that PARAMS name, or with none after their timeout; at
 * once if they name no event.
 */
extern void waits_add_events (struct waits *waits, struct rpc_call *call, GVariant *params);

/* Answer those that can be, and all whose client has gone.  To be called after each event. */
extern void waits_poll (struct waits *waits);

#endif /* DMIO_WAIT_H */
