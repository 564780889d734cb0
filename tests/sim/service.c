/* dmio
 * Copyright the dmio authors
 * SPDX-License-Identifier: BSD-3-Clause
 */

/* The promise of service: a request does not wait longer than SERVICE_TIME while the members of
 * limit 10 are there and work.  That is judged by what has been done to them, since the status
 * would excuse a server that is slow to take a member back.
 */

#include <config.h>

#include "oracle.h"

/* Six times the timeout= of machines.  No simulated disk hangs for half as long, and a resync of
 * these small volumes takes no time.
 */
#define SERVICE_TIME (30 * SECOND)

static bool
has_worked_since (const struct server *s, const struct member *m, uint64_t since)
{
  return m->belongs && m->was_in_use && member_is_present (m) && !m->is_meddled &&
         MAX (m->troubled_until, m->full_until) <= since &&
         !sim_has_dead_device (s->process, m->drive);
}

static bool
is_due_since (const struct server *s, uint64_t since)
{
  unsigned int in_sync = 0, stale = 0, voters = 0, working = 0;

  FOR_EACH_MEMBER (m) {
    voters += m->has_log && (m->belongs || m->is_listed);
    if (!has_worked_since (s, m, since))
      continue;
    working += m->has_log;
    if (m->successor != NULL && m->successor->leg_since != 0 &&
        has_worked_since (s, m->successor, since))
      continue; /* the two are one leg (Q2) */
    in_sync += m->leg_since != 0;
    stale += m->has_leg && m->leg_since == 0 && !m->was_commanded && !m->awaits_choice;
  }
  return !s->is_contested && !s->is_stopping && limits_rollback () == LIMIT_NONE && in_sync > 0 &&
         in_sync + (world.is_paused ? 0 : stale) >= world.quorum &&
         working > (world.setup == SETUP_MACHINES ? voters / 2 : 0);
}

bool
service_is_near (const struct server *s)
{
  return is_due_since (s, sim_now + SERVICE_TIME);
}

void
service_judge (const struct server *s, uint64_t begun_at)
{
  if (sim_now <= begun_at + SERVICE_TIME)
    return;
  sim_count ("judged: a request has waited long");
  if (is_due_since (s, sim_now - SERVICE_TIME))
    sim_fail ("service: a request has waited for %d s while enough members were working",
              (int)(SERVICE_TIME / SECOND));
}
