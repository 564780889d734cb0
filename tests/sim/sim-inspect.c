/* dmio
 * Copyright the dmio authors
 * SPDX-License-Identifier: BSD-3-Clause
 */

#include <config.h>

#include "dm-log/log-private.h"
#include "dm-mirror/repair.h"
#include "dm-mirror/verify.h"
#include "dm-mirror/members-private.h"
#include "sim-inspect.h"

struct mirror_view
inspect_mirror (struct dm_mirror *m)
{
  return (struct mirror_view){
    .log = m->log,
    .legs = members_all (m),
    .in_sync = members_in_sync (m),
    .recovering = members_recovering (m),
    .partial = m->members->partial,
    .in_doubt = m->members->in_doubt,
    .unflushed = m->members->unflushed,
    .questioned = members_questioned (m),
    .partial_changes = m->members->partial_changes,
    .has_untold_loss = m->members->losses != m->members->losses_told,
  };
}

struct leg_view
inspect_leg (struct dm_mirror *m, unsigned int slot)
{
  const struct leg *leg = &m->members->legs[slot];

  return (struct leg_view){
    .state = leg->state, .by_user = leg->by_user, .left = leg->left, .bdev = leg->member.region.bdev
  };
}

struct marks_view
inspect_marks (struct dm_mirror *m)
{
  const struct dm_log *log = m->log;

  return (struct marks_view){
    .chunks = log->g.chunks,
    .marked = log_count_bits (log->wide.marks, (log->g.chunks + 63) / 64),
    .is_recorded = log->exact.token != 0 && log->exact.users == 0 && !log->leading &&
                   log->exact.copies == log->current && log->super_durable == log->super_wanted,
    .has_absent = (log->absent & ~log->vacant) != 0,
  };
}

bool
inspect_is_dirty (struct dm_mirror *m, uint32_t chunk)
{
  return log_test_bit (m->log->dirty.wanted, chunk);
}

void
inspect_widen_after (struct dm_mirror *m, unsigned int commits)
{
  m->log->wide.often = commits;
}

pthread_mutex_t *
inspect_state_lock (struct dm_mirror *m)
{
  return &m->members->lock;
}

sector_t
inspect_copy_unit (void)
{
  return SURVEY_SECTORS;
}

bool
inspect_sums_known (struct dm_mirror *m, sector_t sector, sector_t count)
{
  return verify_count_trusted (m, sector, count, DM_SUM_SURE) == count;
}
