/* dmio
 * Copyright the dmio authors
 * SPDX-License-Identifier: BSD-3-Clause
 */

/* The files of snapshots, as a user finds them on the drives.  A place is the folder beside the leg
 * of a member, and has the member's number; or it is the directory that --dir names.
 */

#ifndef DMIO_SIM_SNAPSHOTS_COPIES_H
#define DMIO_SIM_SNAPSHOTS_COPIES_H

#include "../world.h"
#include "backup/catalog.h"

#define DIRECTORY_PLACE MAX_MEMBERS
#define PLACES (MAX_MEMBERS + 1)

extern void copies_reset (void);

/* The path for --dir, which gets a file system at the first call.  NULL if there can be none. */
extern const char *copies_directory (void);

/* That file system has the fault, if it exists. */
extern void copies_disturb_directory (struct sim_fault fault);

/* The snapshot has a copy there, and reads there have been made to fail. */
extern bool copies_was_unreadable (const struct catalog_entry *e);

/* The place is beside a leg of the mirror that is a whole file, or on a machine. */
extern bool copies_is_beside_leg (unsigned int place);

/* Nothing has been wrong with the place since that tick, which was at that time. */
extern bool copies_is_in_reach (unsigned int place, uint32_t since, uint64_t since_at);

/* The image at that place, also while its drive is away.  NULL unless it has its label. */
extern struct sim_medium *copies_image (unsigned int place, const struct catalog_entry *e);

/* No power cut can change the image or its label. */
extern bool copies_is_durable (unsigned int place, const struct catalog_entry *e);

#endif /* DMIO_SIM_SNAPSHOTS_COPIES_H */
