/* dmio
 * Copyright the dmio authors
 * SPDX-License-Identifier: BSD-3-Clause
 */

/* The JSON-RPC client of dmioctl.  Any thread can call these functions. */

#ifndef DMIO_TOOL_RPC_CLIENT_H
#define DMIO_TOOL_RPC_CLIENT_H

#include "tool/names.h"

/* Seconds; less than Nagios and Prometheus wait by default, so that they hear of the others. */
#define RPC_CLIENT_TIMEOUT 5

/* Connect to the socket CONTROL.  If that *IS_DENIED, try the status socket that another user's
 * server may have.  Returns a non-blocking socket, or -1 with errno.
 */
extern int rpc_client_connect (const char *control, bool *is_denied);

/* Call METHOD on FD, a connection to CONTROL, and wait for at most SECONDS; 0: for ever.  PARAMS,
 * an object, may be floating.  Returns the result, an object; or NULL with a message in *ERROR.
 */
extern GVariant *rpc_client_call (int fd, const char *control, unsigned int seconds,
                                  const char *method, GVariant *params, char **error);

struct answer {
  const struct mirror *mirror;
  GVariant *result; /* an object; NULL if there is none */
  char *error;      /* then why not, worded to follow the name of the mirror */
  bool is_stopped;  /* no server listens */
};

/* Call METHOD, which has no parameters, of all MIRRORS at once, so that servers that hang cost one
 * timeout of SECONDS in all.  Returns a struct answer for each mirror, in their order, in an array
 * that frees them.  MIRRORS must outlive the array.
 */
extern GPtrArray *rpc_client_ask_all (GPtrArray *mirrors, const char *method, double seconds);

/* Returns the status of one mirror, or NULL. */
extern GVariant *rpc_client_status (const struct mirror *mirror, double seconds);

/* True if no server listens for the mirror.  This does not wait. */
extern bool rpc_client_is_stopped (const struct mirror *mirror);

#endif /* DMIO_TOOL_RPC_CLIENT_H */
