/* dmio
 * Copyright the dmio authors
 * SPDX-License-Identifier: BSD-3-Clause
 */

/* 'dmioctl scrub': a job that has the mirror compare its legs, from the first byte to the last. Its
 * progress and findings are saved (scrub-record.h), so that it continues after a restart.
 */

#ifndef DMIO_VOLUME_SCRUB_H
#define DMIO_VOLUME_SCRUB_H

#include "base/scheduler.h"
#include "dm-mirror/dm-mirror.h"
#include "config/owner.h"
#include "volume/scrub/scrub-record.h"

struct labels;
struct scrub;

/* Load what an earlier server has saved, and give the mirror its whole list of damage.  LOG is NULL
 * with log=none.  The arguments must live until scrub_close.
 */
extern struct scrub *scrub_new (struct dm_mirror *mirror, struct dm_log *log, struct labels *labels,
                                struct registry *registry, struct scheduler *scheduler,
                                const struct volume_owner *owner);
/* After dm_mirror_start: continue a scrub that was running. */
extern void scrub_continue (struct scrub *s);
/* Make its files now, while there is room (E10). */
extern void scrub_reserve (struct scrub *s);
/* Before dm_mirror_free: stop the job, and save.  Only scrub_damage_changed may still be called. */
extern void scrub_close (struct scrub *s);
extern void scrub_free (struct scrub *s);

/* The commands: by any thread, and only with a log.  They return when the change is saved; false
 * with a message in *ERROR if nothing has changed.  RATE: bytes per second at most; 0: no limit.
 * REPAIR and FROM: see struct dm_mirror_scrub.
 */
extern bool scrub_start (struct scrub *s, uint64_t rate, bool repair, int from, char **error);
/* TO is SCRUB_PAUSED to pause, SCRUB_RUNNING to resume, or SCRUB_NONE to stop. */
extern bool scrub_set_state (struct scrub *s, enum scrub_state to, char **error);

/* The rest never waits for I/O.  The mirror's list of damage has changed: save it soon, if it is
 * too long for the log.
 */
extern void scrub_damage_changed (struct scrub *s);
/* A copy, to be freed with g_free.  *WAITING: the last try found nothing that can be compared. */
extern struct scrub_record *scrub_get_record (struct scrub *s, bool *waiting);
/* In bytes of the volume per second; 0 if it is not running, or that is not known yet. */
extern uint64_t scrub_rate (struct scrub *s);

/* What else a scrub verifies, after the legs.  The function does one step, counts its bytes, and
 * returns false after the last.  To be set before the scheduler starts.
 */
struct scrub_step {
  bool is_first;            /* of this scrub in this server */
  struct scrub_position at; /* as the last step has left it, maybe in an earlier server */
  uint64_t read, repaired, lost;
};
typedef bool scrub_extra (void *context, struct scrub_step *step);
extern void scrub_set_extra (struct scrub *s, scrub_extra *extra, void *context);

#endif /* DMIO_VOLUME_SCRUB_H */
