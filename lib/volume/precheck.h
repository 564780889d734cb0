/* dmio
 * Copyright the dmio authors
 * SPDX-License-Identifier: BSD-3-Clause
 */

/* Q5: a term that is raised on leg servers ends the old server.  So what would refuse a start
 * because of its regions is looked for before that, by a log that the old server may still change.
 */

#ifndef DMIO_VOLUME_PRECHECK_H
#define DMIO_VOLUME_PRECHECK_H

#include "volume/legs.h"

/* Only reads.  UUID is that of the mirror, which need not be that of all COPIES. */
extern bool precheck_legs (struct legs *legs, const struct discovery *found, const char *uuid,
                           unsigned int num_copies, const struct dm_log_copy *copies, char **error);

#endif /* DMIO_VOLUME_PRECHECK_H */
