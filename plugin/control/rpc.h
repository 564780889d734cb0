/* dmio
 * Copyright the dmio authors
 * SPDX-License-Identifier: BSD-3-Clause
 */

/* A server for JSON-RPC 2.0, with messages framed as frame.h says.
 *
 * All functions of one struct rpc have to be called by one thread, which iterates
 * its thread-default main context.
 */

#ifndef DMIO_RPC_H
#define DMIO_RPC_H

#include <stdbool.h>

#include <glib.h>

#include "control/exchange.h"

struct rpc;

/* A request that has to be answered exactly once, with rpc_reply or rpc_error.  The answer
 * to a notification is dropped.
 */
struct rpc_call;

/* Called for each request, which may be answered at once or later.  PARAMS is NULL if
 * there are none.
 */
typedef void (*rpc_handler) (void *context, struct rpc_call *call,
                             const char *method, GVariant *params);

/* Accept at MOST so many connections on FD, a listening socket, which has to stay open until rpc_close. */
extern struct rpc *rpc_new (int fd, unsigned int most, rpc_handler handler, void *context);

/* Accept no more connections, and close all.  Calls under way still have to be
 * answered, and the main context to be iterated until rpc_is_busy returns false.
 */
extern void rpc_close (struct rpc *rpc);
extern bool rpc_is_busy (const struct rpc *rpc);
/* Only after rpc_close, when rpc_is_busy returns false. */
extern void rpc_free (struct rpc *rpc);

/* Answer, and free the call.  RESULT may be floating.  CODE is one of exchange.h. */
extern void rpc_reply (struct rpc_call *call, GVariant *result);
extern void rpc_error (struct rpc_call *call, int code, const char *fmt, ...)
  __attribute__ ((__format__ (__printf__, 3, 4)));
/* See exchange_decline. */
extern void rpc_decline (struct rpc_call *call, const char *reason, const char *text);

/* Answer with an empty object, and return the socket, which is the caller's from now on.  Or answer with
 * an error, and return -1.
 */
extern int rpc_hand_over (struct rpc_call *call);

/* True if the client has gone, so that an answer would not be sent. */
extern bool rpc_is_gone (const struct rpc_call *call);

/* Another descriptor of the socket, on which any thread can poll for that; or -1. */
extern int rpc_dup_socket (const struct rpc_call *call);

#endif /* DMIO_RPC_H */
