/* dmio
 * Copyright the dmio authors
 * SPDX-License-Identifier: BSD-3-Clause
 */

/* Records the machines that the members of a running volume leave: see config/retired.h. */

#ifndef DMIO_VOLUME_MACHINES_RETIRE_H
#define DMIO_VOLUME_MACHINES_RETIRE_H

struct volume;

/* The leg or voter at LOCATION is about to be removed.  This does nothing unless it is on a
 * machine.  A failure is reported, and does not hold up the removal.  Any thread can call this.
 */
extern void retire_record (struct volume *v, const char *location);

/* A leg that has lost its vote after retire_record, and is not removed after all, gets one again as
 * soon as it works and has no successor that does (Q4).  For a job.  True while a leg waits for
 * that.  The health shows a failed attempt.
 */
extern bool retire_return_votes (struct volume *v);

#endif /* DMIO_VOLUME_MACHINES_RETIRE_H */
