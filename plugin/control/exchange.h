/* dmio
 * Copyright the dmio authors
 * SPDX-License-Identifier: BSD-3-Clause
 */

/* JSON-RPC 2.0 without the transport.  An exchange is one message, a request or a batch of them,
 * and its answer.  One thread uses it.
 */

#ifndef DMIO_EXCHANGE_H
#define DMIO_EXCHANGE_H

#include <stddef.h>

#include <glib.h>

#define EXCHANGE_MAX_BATCH 256

enum {
  RPC_PARSE_ERROR = -32700,
  RPC_INVALID_REQUEST = -32600,
  RPC_NO_SUCH_METHOD = -32601,
  RPC_INVALID_PARAMS = -32602,
  RPC_FAILED = -32000, /* the request is valid but cannot be done */
};

struct exchange;

/* Has to be ended with exchange_reply or exchange_fail, even if it is a notification. */
struct exchange_request {
  struct exchange *exchange;
  char *id; /* its JSON as it was sent; NULL for a notification */
  char *method;
  GVariant *params; /* or NULL */
};

/* Begin with a copy of the message TEXT.  Once exchange_unref was called and all requests that were
 * taken have ended, the answer, if one is due, is appended to STREAM as a frame.
 */
extern struct exchange *exchange_new (const char *text, size_t length, GString *stream);
extern void exchange_unref (struct exchange *exchange);

/* True until all requests were taken. */
extern bool exchange_has_more (const struct exchange *exchange);

/* Take the next request.  NULL if none is left, or if it is invalid: then it has its error. */
extern struct exchange_request *exchange_take (struct exchange *exchange);

/* End and free REQUEST.  RESULT may be floating.  TEXT need not be UTF-8. */
extern void exchange_reply (struct exchange_request *request, GVariant *result);
extern void exchange_fail (struct exchange_request *request, int code, const char *text);
/* The same with RPC_FAILED, and with the REASON of a final refusal unless that is NULL. */
extern void exchange_decline (struct exchange_request *request, const char *reason,
                              const char *text);

/* Append a frame with an error that belongs to no request. */
extern void exchange_refuse (GString *stream, int code, const char *text);

#endif /* DMIO_EXCHANGE_H */
