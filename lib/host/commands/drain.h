/* dmio
 * Copyright the dmio authors
 * SPDX-License-Identifier: BSD-3-Clause
 */

/* Moves all legs and votes off a machine, for 'dmioctl machine drain'. */

#ifndef DMIO_HOST_COMMANDS_DRAIN_H
#define DMIO_HOST_COMMANDS_DRAIN_H

#include "host/commands/resync.h"

struct drain_request {
  const char *machine;       /* an address or an id */
  char **to;                 /* the addresses of the machines that may be chosen; NULL: all */
  resync_listener *listener; /* is told of each volume that has used the machine */
  void *context;
  bool *is_silent; /* NULL, or is set if it does not answer, and so may have unknown volumes */
};

/* Returns the address of the machine, to be freed with g_free; also if some volumes have failed. */
extern char *drain_machine (const struct host *host, const struct drain_request *request,
                            char **error);

#endif /* DMIO_HOST_COMMANDS_DRAIN_H */
