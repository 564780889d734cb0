/* dmio
 * Copyright the dmio authors
 * SPDX-License-Identifier: BSD-3-Clause
 */

/* Asks the servers of many mirrors at the same time, so that those that hang cost one timeout in
 * all.  Any thread can call these functions.
 */

#ifndef DMIO_TOOL_RPC_CLIENT_H
#define DMIO_TOOL_RPC_CLIENT_H

#include "tool/names.h"

/* Seconds; less than Nagios and Prometheus wait by default, so that they hear of the others. */
#define SURVEY_PATIENCE 5

struct answer {
  const struct mirror *mirror;
  GVariant *result; /* an object; NULL if there is none */
  char *error;      /* then why not, as what follows the mirror's name */
  bool is_stopped;  /* no server listens */
};

/* Call METHOD, which has no parameters, of all MIRRORS, and wait for at most SECONDS.  Returns a
 * struct answer for each, in their order, in an array that frees them.  MIRRORS must outlive it.
 */
extern GPtrArray *survey (GPtrArray *mirrors, const char *method, double seconds);

/* Returns the status of one mirror, or NULL. */
extern GVariant *survey_status (const struct mirror *mirror, double seconds);

/* True if no server listens for the mirror.  This does not wait. */
extern bool survey_is_stopped (const struct mirror *mirror);

#endif /* DMIO_TOOL_RPC_CLIENT_H */
