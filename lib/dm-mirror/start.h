/* dmio
 * Copyright the dmio authors
 * SPDX-License-Identifier: BSD-3-Clause
 */

/* The start of a mirror with a log: which legs can be used (S2, S4).  Has no state. */

#ifndef DMIO_MIRROR_START_H
#define DMIO_MIRROR_START_H

#include "dm-mirror/mirror-private.h"

/* Compare LEGS with what the log has recorded, give each its first state, and record that.  False,
 * with a message in *ERROR, if the mirror must not be started.
 */
extern bool assemble_mirror (struct dm_mirror *m, unsigned int num_legs,
                             const struct dm_mirror_leg *legs, char **error);

#endif /* DMIO_MIRROR_START_H */
