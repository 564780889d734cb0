/* dmio
 * Copyright the dmio authors
 * SPDX-License-Identifier: BSD-3-Clause
 */

/* Completes a command line from the log, before anything is opened for writing: members that it
 * does not name are added, retired legs are taken out, and recorded options and settings apply
 * where it gives none (M1, M2).  For the one thread of a start.
 */

#ifndef DMIO_VOLUME_DISCOVER_H
#define DMIO_VOLUME_DISCOVER_H

#include "config/params.h"
#include "volume/whereabouts.h"

/* All zero at first.  The sets are of indexes into params->regions. */
struct discovery {
  bool has_log;                /* one was found, and the rest is valid */
  bool is_provisional;         /* an NBD server may have a newer one: no leg has been added yet */
  uint64_t epoch;              /* of that log */
  struct dm_log_progress last; /* of the state file; or zero */
  bool has_record;             /* that log is not from before options and settings were recorded */
  unsigned long unnamed;       /* regions that were added */
  unsigned long members;       /* regions that have been taken for a leg: */
  int numbers[DM_IO_MAX_REGIONS];
  unsigned long foreign;  /* of these: labelled for another mirror or history, and not opened */
  unsigned long returned; /* at a place that a leg had left */
  struct relocation relocation;
  char *lone_log; /* the place of that log, if it is the label of no leg; or NULL */
};

/* Changes PARAMS.  If no log was found, or the result is provisional, that is done again with N
 * COPIES that are open; at first they are NULL.
 */
extern bool discover (struct discovery *found, struct params *params,
                      const struct dm_log_copy *copies, unsigned int n,
                      const struct volume_owner *owner, char **error);

#endif /* DMIO_VOLUME_DISCOVER_H */
