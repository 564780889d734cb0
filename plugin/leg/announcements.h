/* dmio
 * Copyright the dmio authors
 * SPDX-License-Identifier: BSD-3-Clause
 */

/* The announcements that a leg server with dir= stores for its hosts, and counts down (Q20).  Any
 * thread can call these functions.
 */

#ifndef DMIO_LEG_ANNOUNCEMENTS_H
#define DMIO_LEG_ANNOUNCEMENTS_H

#include "cluster/machines/away-format.h"
#include "leg/directory.h"

/* Add them to SURVEY_MACHINE of KEYS. */
extern void announcements_list (const struct directory *d, GKeyFile *keys);

/* Store A durably, unless it or a newer one is there.  False with *ERROR. */
extern bool announcements_store (struct directory *d, const struct announcement *a, char **error);

/* Record which have run out, so that no wrong date can bring them back. */
extern void announcements_expire (struct directory *d);

#endif /* DMIO_LEG_ANNOUNCEMENTS_H */
