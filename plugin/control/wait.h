/* dmio
 * Copyright the dmio authors
 * SPDX-License-Identifier: BSD-3-Clause
 */

/* Calls of the method wait that have no answer yet.  All functions have to be called by the thread
 * that answers them, which iterates its thread-default main context.
 */

#ifndef DMIO_WAIT_H
#define DMIO_WAIT_H

#include "control/rpc.h"
#include "volume/volume.h"

struct waits;

extern struct waits *waits_new (struct volume *volume);
/* Only when all calls have an answer. */
extern void waits_free (struct waits *waits);

/* Answer when the mirror is in sync; or with an error, at the latest after the time that PARAMS
 * may have.
 */
extern void waits_add (struct waits *waits, struct rpc_call *call, GVariant *params);

/* Answer those that can be: all of which the client has gone. */
extern void waits_look (struct waits *waits);

#endif /* DMIO_WAIT_H */
