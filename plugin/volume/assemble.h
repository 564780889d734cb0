/* dmio
 * Copyright the dmio authors
 * SPDX-License-Identifier: BSD-3-Clause
 */

/* Makes a mirror of the parameters: opens the regions and the copies of the log, and
 * refuses what does not belong together.  To be called by one thread.
 */

#ifndef DMIO_ASSEMBLE_H
#define DMIO_ASSEMBLE_H

#include "dm-mirror/dm-mirror.h"
#include "volume/copies.h"
#include "volume/legs.h"
#include "volume/params.h"

struct assembly;

/* Returns NULL after report_error; then no region was written, and no new file is
 * left.  PARAMS must live as long as the result, which assembly_free frees.
 */
extern struct assembly *assemble (const struct params *params, struct notice_sink sink);

extern struct dm_mirror *assembly_mirror (const struct assembly *a);
/* NULL with log=none. */
extern struct dm_log *assembly_log (const struct assembly *a);
extern struct copies *assembly_copies (const struct assembly *a);

/* While the mirror runs, from any thread, and only with a log: legs_add, legs_move and legs_remove, for
 * the copy of the log beside the leg, too.
 */
extern int assembly_add (struct assembly *a, const struct legs_addition *addition,
                         char **error);
extern int assembly_move (struct assembly *a, unsigned int slot, const char *text,
                          char **error);
extern int assembly_remove (struct assembly *a, unsigned int slot, char **error);
/* dm_mirror_set_integrity.  False with a message in *ERROR, to be freed with g_free. */
extern bool assembly_set_integrity (struct assembly *a, bool on, char **error);
/* legs_grow */
extern int assembly_grow (struct assembly *a, char **error);

/* End all threads that assemble has started, so that nbdkit can fork. */
extern void assembly_quiesce (struct assembly *a);

/* End the mirror, and close its regions and the copies of the log. */
extern void assembly_free (struct assembly *a);

#endif /* DMIO_ASSEMBLE_H */
