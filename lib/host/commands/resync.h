/* dmio
 * Copyright the dmio authors
 * SPDX-License-Identifier: BSD-3-Clause
 */

/* What 'machine drain' and 'heal' share: waiting for a volume, and telling what became of it. */

#ifndef DMIO_HOST_COMMANDS_RESYNC_H
#define DMIO_HOST_COMMANDS_RESYNC_H

#include "host/call.h"

/* Longer than a machine that is back needs to get a new replica, and to be opened. */
#define RESYNC_STALL_USEC (INT64_C (60) * G_USEC_PER_SEC)

typedef bool resync_test (GVariant *status, const void *context);

/* Wait until IS_DONE accepts the status of C.  False with *ERROR if its server does not answer, or
 * has copied nothing for a while.
 */
extern bool resync_await (struct callee *c, resync_test *is_done, const void *context,
                          char **error);

/* True if a copy of the log in use has no copy of the checksums that is up to date. */
extern bool resync_lacks_sums (GVariant *status);

/* A resync_test: no replace is under way, and new voters have their checksums. */
extern bool resync_has_replaced (GVariant *status, const void *unused);

/* False with *ERROR if no job can be done on V. */
extern bool resync_is_possible (const struct inventory_volume *v, char **error);

/* What has become of one volume.  It is valid only while the listener is called. */
struct resync_outcome {
  const struct inventory_volume *volume;
  enum { OUTCOME_MOVED, OUTCOME_LEFT, OUTCOME_WHOLE, OUTCOME_ALL_COPIES } kind;
  const char *to;    /* the address to which its replica has moved; or NULL */
  const char *error; /* NULL, or why the command has failed for it; then KIND means nothing */
};
typedef void resync_listener (void *context, const struct resync_outcome *outcome);

/* Name what ALL could not see, and call host_fail if that is likely to hide a volume.  Even one
 * machine can, so this is true only if it has seen all.  See unseen_check_members for ONLY.
 */
extern bool resync_check_unseen (const struct host *host, const struct inventory *all,
                                 const struct inventory_machine *only);
/* The same for all machines. */
extern bool resync_check_silent (const struct host *host, const struct inventory *all);

/* True if the log of V, which may be NULL, lists blocks whose reads fail. */
extern bool resync_has_lost_blocks (const struct inventory_volume *v);
/* The same, and then it says so in a note. */
extern bool resync_note_lost_blocks (const struct host *host, const struct inventory_volume *v);

#endif /* DMIO_HOST_COMMANDS_RESYNC_H */
