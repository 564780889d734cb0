/* dmio
 * Copyright the dmio authors
 * SPDX-License-Identifier: BSD-3-Clause
 */

/* Holds the pieces of the instant in a local file without a name, so that the server is rid of them
 * however slow the target is (B4).  These functions exit with a message if they fail.
 */

#ifndef DMIO_TOOL_BACKUP_SPOOL_H
#define DMIO_TOOL_BACKUP_SPOOL_H

#include "dm-mirror/extents.h"
#include "tool/progress.h"

struct spool;

extern struct spool *spool_new (void);
extern void spool_free (struct spool *s);

/* How many bytes it takes: half of what is free, as legs may need the rest. */
extern uint64_t spool_room (const struct spool *s);

/* A source_sink. */
extern void spool_put (void *spool, struct extent *extent);
/* After the last of those: each piece, to be freed with g_free; then NULL. */
extern struct extent *spool_get (struct spool *s);

/* Show how much of it has been got. */
extern void spool_show (const struct spool *s, struct progress *bar);

#endif /* DMIO_TOOL_BACKUP_SPOOL_H */
