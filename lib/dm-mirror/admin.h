/* dmio
 * Copyright the dmio authors
 * SPDX-License-Identifier: BSD-3-Clause
 */

/* The user's commands of dm-mirror.h: fail, add, remove, move, grow, integrity.  They examine what
 * the user has named, have members.h make the change, and close what is no longer used.  Has no
 * state.
 */

#ifndef DMIO_ADMIN_H
#define DMIO_ADMIN_H

#include "dm-mirror/members.h"

/* Examine how->region if the leg has none open, and let the leg be recovered: see members_readmit.
 */
extern bool admin_readmit (struct dm_mirror *m, unsigned int leg, struct readmission *how,
                           char **error);

#endif /* DMIO_ADMIN_H */
