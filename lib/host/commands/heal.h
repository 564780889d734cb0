/* dmio
 * Copyright the dmio authors
 * SPDX-License-Identifier: BSD-3-Clause
 */

/* Makes volumes on machines whole, for 'dmioctl heal'. */

#ifndef DMIO_HOST_COMMANDS_HEAL_H
#define DMIO_HOST_COMMANDS_HEAL_H

#include "host/commands/resync.h"

struct heal_request {
  const char *name;          /* of a volume; NULL: all that are not whole */
  resync_listener *listener; /* is told of each of those */
  void *context;
};

struct heal_result {
  unsigned int volumes;  /* of which the listener was told */
  bool others_have_lost; /* a volume that was left alone has lost blocks */
  bool has_seen_all;     /* else there may be more volumes */
};

/* True also if some volumes have failed. */
extern bool heal_volumes (const struct host *host, const struct heal_request *request,
                          struct heal_result *result, char **error);
/* The same, but only what is due for stopped volumes with rebuild-after=. */
extern bool heal_scheduled (const struct host *host, const struct heal_request *request,
                            struct heal_result *result, char **error);

#endif /* DMIO_HOST_COMMANDS_HEAL_H */
