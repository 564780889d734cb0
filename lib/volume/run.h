/* dmio
 * Copyright the dmio authors
 * SPDX-License-Identifier: BSD-3-Clause
 */

/* The id of an unbroken run of the volume at one place (D1).  It stays the same over restarts of a
 * server, and changes when clients of another may have written, or a start may serve older data.
 * The record of the log has it.
 */

#ifndef DMIO_VOLUME_RUN_H
#define DMIO_VOLUME_RUN_H

#include "volume/registry.h"

struct run;

/* What the start has found.  HOST is that of the last server; MAY_BE_OLDER: nothing shows that
 * these members have all that it has written.  The other arguments have to outlive the result.
 */
extern struct run *run_new (struct dm_log *log, struct registry *registry,
                            const struct volume_owner *owner, const char *host, bool may_be_older);

/* Before clients come.  PLACE is a word that is the same for all servers of one device, and for no
 * others.  HOST is that of this server's term.
 */
extern void run_begin (struct run *run, const char *place, const char *host);

/* Any thread can call these two.  RUN may be NULL.  The id is NULL if there is none. */
extern const char *run_id (const struct run *run);
extern void run_note_use (struct run *run);

/* While the log can be written.  If nobody has used this run, the one before it goes on. */
extern void run_end (struct run *run);

#endif /* DMIO_VOLUME_RUN_H */
