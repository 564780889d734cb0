/* dmio
 * Copyright the dmio authors
 * SPDX-License-Identifier: BSD-3-Clause
 */

/* A call reaches the server of a volume through one of its voters, since hosts need not reach each
 * other.  The leg server keeps the call in memory, and gives it out once.  Until then it answers
 * the server's probes with a hole that does not read as zero.  A call whose sender has stopped
 * asking for it is not given out.  Any thread can call these functions.
 */

#ifndef DMIO_CLUSTER_CALLS_H
#define DMIO_CLUSTER_CALLS_H

#include "block-device/term.h"
#include "cluster/machine.h"

/* The states of a call, after REPLICA_DONE.  CALL_ALONE follows the first two if the export is not
 * in use by a server that could answer.
 */
#define CALL_WAITING "waiting"
#define CALL_RUNNING "running"
#define CALL_ANSWERED "answered " /* and the reply */
#define CALL_ALONE " alone"

/* The code of JSON-RPC with which a server answers a call that it has taken, but cannot run. */
#define CALL_NOT_RUN (-32001)

/* A call is fresh for so long after its sender was last heard, and again after it was taken. */
#define CALL_FRESH_SECONDS 10

enum call_outcome {
  CALL_OK,
  CALL_NO_SERVER, /* this and the next: it has not run, and never will */
  CALL_NOT_TAKEN,
  CALL_FAILED, /* it may have run */
};

/* Send REQUEST through the copy of the log at URI, and wait for the reply.  *TEXT is set to that,
 * or else to a message; it is to be freed with g_free.
 */
extern enum call_outcome calls_send (const char *uri, const char *request, unsigned int timeout,
                                     char **text);

/* Returns the reply to REQUEST, to be freed with g_free. */
typedef char *call_handler (void *context, const char *request);

/* For the server with this TERM: take a call from the copy of the log at URI, if there is one, and
 * reply to it.
 */
extern bool calls_answer (const char *uri, const struct term *term, unsigned int timeout,
                          call_handler *handler, void *context, char **error);

#endif /* DMIO_CLUSTER_CALLS_H */
