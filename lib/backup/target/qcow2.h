/* dmio
 * Copyright the dmio authors
 * SPDX-License-Identifier: BSD-3-Clause
 */

/* An older point of a backup: a qcow2 file with the extents in which it differs from its backing
 * file, and with its label.  dmio-backup(5) has the layout.  For one thread at a time.  Functions
 * that return int return 0 or an errno, and what they change is durable.
 */

#ifndef DMIO_BACKUP_TARGET_QCOW2_H
#define DMIO_BACKUP_TARGET_QCOW2_H

#include "backup/point.h"

#define QCOW2_LABEL_AT BACKUP_BLOCK
/* The name of a file until it is complete. */
#define QCOW2_TEMPORARY "point" BACKUP_CLONE

/* Where an extent is, besides an offset in the file. */
#define QCOW2_IN_BACKING UINT64_C (0)
#define QCOW2_ZERO UINT64_MAX

struct qcow2;

/* A BACKING name that has a slash is that of the raw image; any other is that of a point. */
extern int qcow2_create (struct folder *f, const char *name, const struct label *label,
                         const char *backing);
/* *BACKING is to be freed with g_free. */
extern int qcow2_get_backing (struct folder *f, const char *name, char **backing);
/* These two also cover the rest of the header, and the L1 table. */
extern bool qcow2_has_backing (struct folder *f, const char *name, const char *backing);
extern int qcow2_set_backing (struct folder *f, const char *name, const char *backing);

/* *Q is to be freed in any case. */
extern int qcow2_open (struct qcow2 **q, struct folder *f, const char *name);
extern void qcow2_free (struct qcow2 *q);
typedef struct qcow2 Qcow2;
G_DEFINE_AUTOPTR_CLEANUP_FUNC (Qcow2, qcow2_free)

extern struct extents qcow2_extents (const struct qcow2 *q);
extern uint64_t qcow2_find (const struct qcow2 *q, uint64_t index);

/* The point is to have its own copy of an extent, unless it has one or is too short: of what is at
 * FROM in the file SOURCE of the next commit, or QCOW2_ZERO.  After an error Q can only be freed.
 */
extern void qcow2_add (struct qcow2 *q, uint64_t index, uint64_t from);
extern int qcow2_commit (struct qcow2 *q, const char *source);

/* The size of the file, without what no entry leads to. */
extern uint64_t qcow2_bytes (const struct qcow2 *q);

/* From now on the file is no point, and only holds extents for older ones.  This needs no room. */
extern int qcow2_give_up (const struct qcow2 *q);
extern bool qcow2_is_given_up (struct folder *f, const char *name);
/* After that: free the room of an extent.  It may be free only after the next commit. */
extern int qcow2_discard (const struct qcow2 *q, uint64_t index);

/* True if there is something to commit: after qcow2_open, entries that had rotted. */
extern bool qcow2_is_changed (const struct qcow2 *q);

#endif /* DMIO_BACKUP_TARGET_QCOW2_H */
