/* dmio
 * Copyright the dmio authors
 * SPDX-License-Identifier: BSD-3-Clause
 */

/* NAME.places tells dmio-generator which file systems a mirror needs.  The generator runs before
 * they are mounted, so it may be unable to reach the state file or to see where a link leads.
 */

#ifndef DMIO_HOST_PLACES_H
#define DMIO_HOST_PLACES_H

#include "host/mirrors.h"

/* Record the legs, copies of the log and spares of STATUS. */
extern bool places_record (const struct mirror *mirror, GVariant *status, char **error);
/* The same without a server: replace the recorded URIs by those among the SPECs LEGS and LOGS. */
extern bool places_follow (const struct mirror *mirror, const GPtrArray *legs,
                           const GPtrArray *logs, char **error);

/* Add to SPECS, which frees them, those of the recorded legs.  A leg may come under two names. */
extern void places_add_legs (const struct mirror *mirror, GPtrArray *specs);

#endif /* DMIO_HOST_PLACES_H */
