/* dmio
 * Copyright the dmio authors
 * SPDX-License-Identifier: BSD-3-Clause
 */

#include <config.h>

#include <errno.h>
#include <string.h>

#include "dm-mirror/io/leg-io.h"
#include "dm-mirror/jobs.h"
#include "dm-mirror/members/slots.h"
#include "dm-mirror/monitor/free-space.h"
#include "dm-mirror/monitor/outside-writes.h"
#include "dm-mirror/monitor/slow-legs.h"

/* How long a new leg waits for a slot if there is no other. */
#define WAIT_NSEC (2 * NSEC_PER_SEC)
/* A command may still refer to the slot of a leg that another command removes.  So this many slots
 * stay retired, as long as there are others.
 */
#define KEPT_SLOTS 4

/* The slots of removed legs that are closed, and that no new request or job uses. */
struct slots {
  unsigned long retired; /* atomic to read */
  struct {
    unsigned int slot, era;
  } queue[DM_IO_MAX_REGIONS]; /* the oldest first */
};

struct slots *
slots_new (void)
{
  return g_new0 (struct slots, 1);
}

void
slots_free (struct slots *s)
{
  g_free (s);
}

bool
slots_is_retired (const struct dm_mirror *m, unsigned int leg)
{
  return LOAD (m->slots->retired) & 1UL << leg;
}

struct dm_mirror_use
dm_mirror_get_use (struct dm_mirror *m, unsigned int leg)
{
  JOBS_VISIT (m);
  const struct member_state l = members_get (m, leg);

  if (!l.is_open || slots_is_retired (m, leg))
    return (struct dm_mirror_use){ .bdev = NULL };
  return (struct dm_mirror_use){
    members_bdev (m, leg),
    members_leg (m, leg)->name,
    .is_removed = l.state == DM_MIRROR_REMOVED,
    .is_unused = l.state == DM_MIRROR_REMOVED || (l.by_user && l.state == DM_MIRROR_FAILED),
    .is_busy = leg_io_is_busy (m, leg),
    .hangs = bdev_is_given_up (members_bdev (m, leg)),
  };
}

void
dm_mirror_before_close (struct dm_mirror *m, unsigned int leg)
{
  outside_writes_stamp_left (m, leg);
  clock_await_tick (); /* so that a later outside write changes the file's mtime */
}

bool
dm_mirror_is_closed (struct dm_mirror *m, unsigned int leg)
{
  const struct block_device *bdev = slots_is_retired (m, leg) ? NULL : members_bdev (m, leg);

  return bdev == NULL || (bdev_is_released (bdev) && !leg_io_is_busy (m, leg) &&
                          clock_now () >= LOAD (bdev->late_until));
}

/* Returns the slot of a removed leg, not one of KEPT, that nothing refers to any more; or -1. */
static int
find_unused (struct dm_mirror *m, unsigned long kept)
{
  struct slots *s = m->slots;
  const bool is_short =
    dm_log_may_add_leg (m->log, &(struct dm_log_leg){ .id = (char *)"-" }) == -ENOSPC;
  const uint64_t end = clock_now () + (is_short ? WAIT_NSEC : 0);

  FOR_EACH_LEG (i, members_removed (m) & ~s->retired & ~kept)
    if (dm_mirror_is_closed (m, i)) {
      s->queue[COUNT (s->retired)].slot = i;
      s->queue[COUNT (s->retired)].era = jobs_era (m);
      __atomic_or_fetch (&s->retired, 1UL << i, __ATOMIC_SEQ_CST);
    }
  if (COUNT (s->retired) <= (is_short ? 0 : KEPT_SLOTS))
    return -1;
  while (!jobs_have_left (m, s->queue[0].era)) {
    if (clock_now () >= end)
      return -1;
    g_usleep (5000);
  }
  return s->queue[0].slot;
}

int
dm_mirror_free_slot (struct dm_mirror *m, unsigned long kept)
{
  struct slots *s = m->slots;
  const int slot = find_unused (m, kept);

  if (slot < 0)
    return -1;
  outside_writes_clear (m, 1UL << slot, UINT64_MAX);
  leg_io_forget (m, slot);
  slow_legs_forget (m, slot);
  space_forget (m, slot);
  members_free_slot (m, slot);
  STORE (s->retired, s->retired & ~(1UL << slot));
  memmove (s->queue, s->queue + 1, COUNT (s->retired) * sizeof s->queue[0]);
  return slot;
}
