/* dmio
 * Copyright the dmio authors
 * SPDX-License-Identifier: BSD-3-Clause
 */

/* A start with log=none must not serve regions of which a log says that they differ. */

#ifndef DMIO_VOLUME_NO_LOG_H
#define DMIO_VOLUME_NO_LOG_H

#include "config/owner.h"
#include "inspect/inspect.h"

/* True if the N REGIONS have no log beside them, or it says that they are alike. */
extern bool no_log_is_allowed (struct inspections *all, struct spec *const *regions, unsigned int n,
                               const struct volume_owner *owner, char **error);

#endif /* DMIO_VOLUME_NO_LOG_H */
