/* dmio
 * Copyright the dmio authors
 * SPDX-License-Identifier: BSD-3-Clause
 */

/* A connection to the restore points of an export (backup/folder-files.h).  The client writes a
 * request, and then reads the reply.  One thread at a time uses a connection.
 */

#ifndef DMIO_LEG_POINTS_H
#define DMIO_LEG_POINTS_H

#include "backup/folder-files.h"
#include "leg/accounting.h"
#include "leg/leg-private.h"

#define POINTS_BYTES (sizeof (struct folder_message) + FOLDER_MAX_DATA)

struct points;
/* The name of the EXPORT is not copied. */
extern struct points *points_new (struct accounting *accounting, const char *export);
extern void points_free (struct points *p);

/* False if that is not the next request of this connection. */
extern bool points_write (struct points *p, struct export *e, const void *data, uint32_t count,
                          uint64_t offset);
extern void points_read (const struct points *p, void *data, uint32_t count, uint64_t offset);

#endif /* DMIO_LEG_POINTS_H */
