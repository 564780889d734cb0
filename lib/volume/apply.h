/* dmio
 * Copyright the dmio authors
 * SPDX-License-Identifier: BSD-3-Clause
 */

/* The first half of a start (L6): the members are looked for, and opened as the plan says.  What
 * NBD servers then tell, or a log that has changed before it was locked, leads to a new plan.
 * Nothing is written, except labels on the empty disks of a new mirror.
 */

#ifndef DMIO_VOLUME_APPLY_H
#define DMIO_VOLUME_APPLY_H

#include "devices/labelling.h"
#include "volume/volume-private.h"

/* All zero at first. */
struct application {
  struct seeds seeds;
  struct inspections *seen;
  struct plan *plan;
  struct labelling labels;
  struct start_watchdog *start_watchdog;
};

/* Sets the devices, legs and files of V.  *A is to be cleared in any case. */
extern bool apply_open (struct application *a, struct volume *v, char **error);

/* Q5: a term that is raised on leg servers ends the old server.  So what would refuse a start
 * because of its regions is looked for before that, by a log that the old server may still change.
 */
extern bool apply_precheck (const struct application *a, struct volume *v, char **error);

/* The term has been taken: what is on leg servers that have not taken it is missing. */
extern void apply_close_unclaimed (const struct application *a, struct volume *v);

/* Unless it HAS_STARTED, new files and labels are taken back, and all is closed for that. */
extern void apply_end (struct application *a, struct volume *v, bool has_started);

#endif /* DMIO_VOLUME_APPLY_H */
