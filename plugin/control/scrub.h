/* dmio
 * Copyright the dmio authors
 * SPDX-License-Identifier: BSD-3-Clause
 */

/* 'dmioctl scrub': a thread compares the legs of the mirror, from the first byte to the last.  There is
 * one scrub, as there is one mirror.  How far it is, and what it has found, is kept beside the log
 * (scrub-file.h), so that it goes on after a restart.
 */

#ifndef DMIO_SCRUB_H
#define DMIO_SCRUB_H

#include <stdbool.h>
#include <stdint.h>

#include "dm-mirror/dm-mirror.h"

/* Find out what an earlier server has kept, and give the mirror its whole list of damage. */
extern void scrub_open (struct dm_mirror *mirror);
/* After dm_mirror_start: go on with a scrub that was running. */
extern void scrub_go_on (void);
/* Keep how far it is, and end the thread.  None of the other functions may run, but scrub_damage_changed. */
extern void scrub_close (void);

/* The mirror's list of damage has changed: keep it soon, if it is too long for the log.  Does not wait. */
extern void scrub_damage_changed (void);

/* For a mirror with a log; by any thread.  These return when the change is kept; false with a message in
 * *ERROR, to be freed with g_free, if nothing has changed.  RATE: bytes per second at most; 0: no limit.
 * REPAIR and FROM: see struct dm_mirror_scrub.
 */
extern bool scrub_start (uint64_t rate, bool repair, int from, char **error);
extern bool scrub_pause (char **error);
extern bool scrub_resume (char **error);
extern bool scrub_stop (char **error);

/* Return what dmio-control(7) describes, floating: a part of the method status, null if there was no scrub yet;
 * and the result of the method scrub.
 */
extern GVariant *scrub_as_variant (void);
extern GVariant *scrub_findings_as_variant (void);

#endif /* DMIO_SCRUB_H */
