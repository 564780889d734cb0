/* dmio
 * Copyright the dmio authors
 * SPDX-License-Identifier: BSD-3-Clause
 */

/* The last steps of a start, when the members are open and the log is loaded.  The start's thread
 * calls these functions; jobs of the mirror call its callbacks later.
 */

#ifndef DMIO_VOLUME_START_MIRROR_H
#define DMIO_VOLUME_START_MIRROR_H

#include "volume/volume-private.h"

/* What the start has seen; that is reported only if it succeeds. */
struct findings {
  struct application members;
  const struct dm_log_outlook *outlook;
  bool loaded;                   /* the log was there before */
  bool has_claimed;              /* or has tried to, on leg servers */
  bool is_left_alone;            /* by takeover=if-dead */
  char *lost[DM_IO_MAX_REGIONS]; /* what init=sync overwrites in each region, or NULL */
};

/* Does init=sync overwrite region I? */
static inline bool
is_copied_to (const struct volume *v, unsigned int i)
{
  return v->params.init == INIT_SYNC && i > 0;
}

/* Make the mirror, which chooses the states of the legs, and may still refuse the start. */
extern bool start_make_mirror (struct volume *v, const struct findings *found, char **error);

/* The start has succeeded: set up what follows the log, and report what was found. */
extern void start_finish (struct volume *v, const struct findings *found);

#endif /* DMIO_VOLUME_START_MIRROR_H */
