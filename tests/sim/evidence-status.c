/* dmio
 * Copyright the dmio authors
 * SPDX-License-Identifier: BSD-3-Clause
 */

/* What the user knows of the disks.  Only the status makes something certain; an event, a command
 * or a fault ends that at once.
 */

#include <config.h>

#include <string.h>

#include <glib.h>

#include "dm-mirror/health.h"
#include "evidence.h"

static unsigned int doubts;

unsigned int
status_doubts (void)
{
  return doubts;
}

void
status_doubt_leg (struct disk *d)
{
  doubts++;
  d->in_sync = false;
  d->used_since = 0;
  oracle_leg_leaves (d);
  oracle_review ();
}

void
status_doubt_copies (struct disk *d)
{
  doubts++;
  d->current = false;
  if (d->sums != NULL)
    oracle_sums_shaken ();
  oracle_review ();
}

/*----------------------------------------------------------------------
 * Events
 */

static bool
is_named (const struct sim_device *dev, const char *name)
{
  return dev != NULL && name != NULL && strcmp (dev->name, name) == 0;
}

static void
doubt_named (const char *name)
{
  FOR_EACH_DISK (d)
    if (is_named (d->leg, name))
      status_doubt_leg (d);
    else if (is_named (d->log, name) || is_named (d->sums, name))
      status_doubt_copies (d);
}

void
status_notice (void *context, const struct notice *notice)
{
  sim_trace ("event %s: %s", notice_name (notice->kind), notice->message);
  switch (notice->kind) {
  case NOTICE_WRITES_LOST:
    sim_count (EV_LOSS);
    history.troubled = true;
    FOR_EACH_DISK (d)
      d->must_compare = false;
    doubts++;
    oracle_loss ();
    break;
  case NOTICE_LEG_CHANGED:
    FOR_EACH_DISK (d)
      if (is_named (d->leg, notice->name))
        d->missed = ALL_CHUNKS;
    break;
  case NOTICE_LEG_FAILED: /* after an error its cache proves nothing (E1) */
    FOR_EACH_DISK (d)
      d->must_compare = d->must_compare && !is_named (d->leg, notice->name);
    doubt_named (notice->name);
    break;
  case NOTICE_LEG_OUT_OF_SYNC:
  case NOTICE_LEG_FAILED_BY_USER:
  case NOTICE_LEG_REMOVED:
  case NOTICE_LOG_COPY_FAILED:
  case NOTICE_SUMS_COPY_FAILED:
    doubt_named (notice->name);
    break;
  case NOTICE_LOG_LOST:
    doubts++;
    history.log_since = 0;
    history.refusing = true;
    break;
  case NOTICE_LEG_WRONG:
  case NOTICE_DATA_LOST:
  case NOTICE_SCRUB_DIFFERENCE:
    if (!history.lied)
      sim_fail ("a false alarm: %s", notice->message);
    break;
  default:
    break;
  }
  sim_wake (&doubts, true);
}

/*----------------------------------------------------------------------
 * The status
 */

static bool
is_in_trouble (const struct disk *d)
{
  return d->dead || sim_now <= d->trouble_until;
}

static const struct dm_mirror_leg_status *
find_leg (const struct dm_mirror_status *status, const struct disk *d)
{
  for (unsigned int i = 0; i < status->num_legs; i++)
    if (is_named (d->leg, status->legs[i].name) && status->legs[i].state != DM_MIRROR_REMOVED)
      return &status->legs[i];
  return NULL;
}

static void
learn_leg (const struct dm_mirror_status *status, struct disk *d)
{
  const struct dm_mirror_leg_status *leg = find_leg (status, d);
  const bool used = leg != NULL && leg->state != DM_MIRROR_FAILED &&
                    leg->state != DM_MIRROR_MISSING && !leg->unreachable && !leg->unflushed &&
                    !is_in_trouble (d) && !d->leg->bdev.failed && !d->leaving;

  d->named = leg != NULL || (d->named && d->joining);
  if (!d->in_sync || history.starting)
    d->in_sync_since = tick ();
  d->in_sync = used && leg->state == DM_MIRROR_IN_SYNC;
  if (!used)
    d->used_since = 0;
  else if (d->used_since == 0)
    d->used_since = tick ();
  if (leg != NULL && leg->out_of_sync > (uint64_t)__builtin_popcount (d->missed) * status->chunk)
    d->missed = ALL_CHUNKS;
  if (!d->in_sync)
    return;
  if (d->touched && d->must_compare)
    sim_count (EV_COMPARED);
  d->touched = false;
  if (!status->reconciling)
    d->missed = 0;
}

static void
learn_copies (const struct dm_mirror_status *status, struct disk *d, bool complete)
{
  bool in_use = false;

  for (unsigned int i = 0; i < status->log_copies_all; i++)
    in_use |= status->copies[i].in_use && is_named (d->log, status->copies[i].place);
  d->log_in_use = in_use || (d->log != NULL && !d->dead);
  d->current =
    in_use && !d->leaving && !d->retiring && !is_in_trouble (d) && (d->current || complete);
}

static void
learn (const struct dm_mirror_status *status, bool complete)
{
  bool calm = !status->reconciling && status->refusing == NULL;

  if (history.starting)
    oracle_start ((status->to_reconcile + status->chunk - 1) / status->chunk);
  history.refusing = status->refusing != NULL;
  for (unsigned int i = 0; i < status->num_legs; i++)
    calm = calm && !status->legs[i].unflushed;
  FOR_EACH_DISK (d)
    complete = complete && !is_in_trouble (d);
  FOR_EACH_DISK (d) {
    learn_leg (status, d);
    learn_copies (status, d, complete);
    d->must_compare = d->named && !d->leg->remote &&
                      ((d->must_compare && !(history.starting && status->reconciling)) || complete);
    calm = calm && sim_now > d->trouble_until;
  }
  if (status->log_copies == 0)
    history.log_since = 0;
  else if (history.log_since == 0)
    history.log_since = tick ();
  if (history.integrity && status->integrity && status->sum_copies > 0)
    oracle_keep_sums (true);
  history.starting = false;
  oracle_status (calm, status->to_sum == 0, complete);
}

bool
status_look (void)
{
  struct dm_mirror_status status;
  struct health health;
  unsigned int before;
  bool complete;

  do {
    before = doubts;
    dm_mirror_get_status (volume_mirror (history.volume), &status);
    health_assess (&status, &health);
    complete = health.complete;
    if (before == doubts)
      learn (&status, complete);
    health_clear (&health);
    dm_mirror_status_clear (&status);
  } while (before != doubts);
  return complete;
}

void *
status_watch (void *arg)
{
  const bool *goes_on = arg;

  while (*goes_on)
    if (sim_block (&doubts, SIM_NEVER, "an event"))
      status_look ();
  return NULL;
}

void
status_wake (void)
{
  sim_wake (&doubts, true);
}
