/* dmio
 * Copyright the dmio authors
 * SPDX-License-Identifier: BSD-3-Clause
 */

/* Compares the mirror's health with what it was at the last check, and reports the difference. */

#include <config.h>

#include "base/clock.h"
#include "dm-mirror/monitor/health.h"
#include "volume/snapshots/snapshots.h"
#include "volume/volume-private.h"

#define NO_EVENT NOTICE_KINDS

enum reporter {
  HERE,          /* nobody else reports it */
  HERE_UNLOGGED, /* the same, but the log has a line about the cause */
  LIBRARY,       /* the library reports it, unless it was there at the start */
};

static const struct {
  enum notice_kind begins, ends;
  enum reporter reporter;
} events_of[HEALTH_CAUSES] = {
  [HEALTH_WRITES_REFUSED] = { NOTICE_WRITES_REFUSED, NO_EVENT, LIBRARY },
  [HEALTH_LEG_STUCK] = { NOTICE_LEG_STUCK, NO_EVENT, LIBRARY },
  [HEALTH_LEG_NOT_IN_SYNC] = { NO_EVENT, NO_EVENT, LIBRARY }, /* one for each state */
  [HEALTH_LEG_UNREACHABLE] = { NOTICE_LEG_UNREACHABLE, NOTICE_LEG_REACHABLE, HERE_UNLOGGED },
  [HEALTH_LEG_UNFLUSHED] = { NO_EVENT, NO_EVENT, LIBRARY }, /* writes-lost */
  [HEALTH_LEG_HANGING] = { NOTICE_LEG_HANGING, NO_EVENT, HERE },
  [HEALTH_LEG_SLOW] = { NOTICE_LEG_SLOW, NO_EVENT, LIBRARY },
  [HEALTH_LEG_UNRELIABLE] = { NOTICE_LEG_UNRELIABLE, NO_EVENT, HERE },
  [HEALTH_NO_FLUSH] = { NOTICE_NO_FLUSH, NO_EVENT, HERE_UNLOGGED },
  [HEALTH_SPACE_LOW] = { NOTICE_SPACE_LOW, NOTICE_SPACE_ENOUGH, HERE },
  [HEALTH_RECONCILING] = { NO_EVENT, NO_EVENT, LIBRARY },
  [HEALTH_REPLACING] = { NO_EVENT, NO_EVENT, LIBRARY },
  [HEALTH_REPLACE_STUCK] = { NOTICE_REPLACE_STUCK, NO_EVENT, HERE },
  [HEALTH_LOG_COPY_UNUSED] = { NOTICE_LOG_COPY_FAILED, NO_EVENT, LIBRARY },
  [HEALTH_LOG_COPY_UNREACHABLE] = { NOTICE_LOG_COPY_UNREACHABLE, NOTICE_LOG_COPY_REACHABLE,
                                    HERE_UNLOGGED },
  [HEALTH_CHECKSUM_COPY_UNUSED] = { NO_EVENT, NO_EVENT, LIBRARY }, /* it tries each at the start */
  [HEALTH_CHECKSUMS_FILLING] = { NO_EVENT, NO_EVENT, LIBRARY },
  [HEALTH_DAMAGE_REPAIRABLE] = { NOTICE_DAMAGE_LISTED, NO_EVENT, HERE },
  [HEALTH_DAMAGE_UNDECIDED] = { NOTICE_DAMAGE_LISTED, NO_EVENT, HERE },
  [HEALTH_DAMAGE_UNREADABLE] = { NOTICE_DAMAGE_LISTED, NO_EVENT, HERE },
  [HEALTH_DAMAGE_LOST] = { NOTICE_DAMAGE_LISTED, NO_EVENT, HERE },
  [HEALTH_NO_TAKEOVER] = { NOTICE_NO_TAKEOVER, NOTICE_TAKEOVER_POSSIBLE, HERE },
  [HEALTH_LABEL_DAMAGED] = { NOTICE_LABEL_DAMAGED, NO_EVENT, HERE },
  [HEALTH_SPARE_UNUSABLE] = { NOTICE_SPARE_UNUSABLE, NOTICE_SPARE_USABLE, HERE },
  [HEALTH_STATE_UNWRITABLE] = { NOTICE_STATE_UNWRITABLE, NOTICE_STATE_WRITTEN, HERE_UNLOGGED },
  [HEALTH_DEVICE_FAILED] = { NOTICE_DEVICE_FAILED, NOTICE_DEVICE_OK, HERE },
  [HEALTH_DEVICE_MISUSED] = { NOTICE_DEVICE_MISUSED, NOTICE_DEVICE_OK, HERE },
  [HEALTH_SNAPSHOT_COPYING] = { NO_EVENT, NO_EVENT, LIBRARY },
  [HEALTH_SNAPSHOT_DEGRADED] = { NOTICE_SNAPSHOT_DEGRADED, NOTICE_SNAPSHOT_OK, HERE },
  [HEALTH_ROLLING_BACK] = { NO_EVENT, NO_EVENT, LIBRARY },
};

struct health_events {
  struct volume *v;
  /* Owns the rest.  It is held for a whole check, so that events have the order of the changes.
   * Only the mirror's watcher takes it.
   */
  pthread_mutex_t lock;
  struct health last; /* problems is NULL before the first check */
  uint64_t damage_version;
};

static bool
has_problem (const struct health *health, const struct health_problem *problem)
{
  for (unsigned int i = 0; health->problems != NULL && i < health->problems->len; i++) {
    const struct health_problem *const p = health_problem (health, i);

    if (p->cause == problem->cause && p->leg == problem->leg && p->copy == problem->copy)
      return true;
  }
  return false;
}

static void
report (const struct health_events *h, enum notice_kind kind, const struct health_problem *problem,
        const char *message)
{
  const struct notice notice = {
    .kind = kind,
    .leg = problem->leg,
    .name = problem->name,
    .message = message,
    .unlogged = events_of[problem->cause].reporter != HERE,
  };

  notice_tell (&h->v->owner.notices, &notice);
}

/* True if a member is unreachable only because it obeys another server, as during a takeover. */
static bool
is_fenced (const struct dm_mirror_status *status, const struct health_problem *problem)
{
  for (unsigned int i = 0; problem->cause == HEALTH_LEG_UNREACHABLE && i < status->num_legs; i++)
    if ((int)status->legs[i].number == problem->leg)
      return status->legs[i].is_outbid;
  for (unsigned int i = 0;
       problem->cause == HEALTH_LOG_COPY_UNREACHABLE && i < status->log_copies_all; i++)
    if ((int)status->copies[i].number == problem->copy)
      return status->copies[i].is_outbid;
  return false;
}

/* Returns true if there was any. */
static bool
report_new (const struct health_events *h, const struct dm_mirror_status *status,
            const struct health *now)
{
  const bool is_first = h->last.problems == NULL;
  bool any = false;

  for (unsigned int i = 0; i < now->problems->len; i++) {
    const struct health_problem *const problem = health_problem (now, i);
    const enum notice_kind kind =
      is_fenced (status, problem) ? NOTICE_MEMBER_FENCED : events_of[problem->cause].begins;

    if (has_problem (&h->last, problem))
      continue;
    any = true;
    if (kind != NO_EVENT && (events_of[problem->cause].reporter != LIBRARY ||
                             (is_first && events_count (h->v->events, kind) == 0)))
      report (h, kind, problem, problem->text);
  }
  return any;
}

/* A leg or copy that was unreachable may have been dropped or removed instead of coming back. */
static bool
is_back (const struct dm_mirror_status *status, const struct health_problem *problem)
{
  for (unsigned int i = 0; i < status->num_legs; i++)
    if ((int)status->legs[i].number == problem->leg)
      return status->legs[i].state == DM_MIRROR_IN_SYNC ||
             status->legs[i].state == DM_MIRROR_RECOVERING;
  for (unsigned int i = 0; i < status->log_copies_all; i++)
    if ((int)status->copies[i].number == problem->copy)
      return status->copies[i].in_use;
  return false;
}

/* To be freed with g_free; NULL if the end of PROBLEM needs no report. */
static char *
describe_end (const struct dm_mirror_status *status, const struct health_problem *problem)
{
  if (problem->cause == HEALTH_SPACE_LOW && problem->leg < 0)
    return g_strdup ("the checksums have room again");
  if (problem->cause == HEALTH_SPACE_LOW)
    return g_strdup_printf ("region %d (%s) is not short of space any more", problem->leg,
                            problem->name);
  if (problem->cause == HEALTH_NO_TAKEOVER)
    return status->refusing == NULL ? g_strdup ("another host could take over again") : NULL;
  if (problem->cause == HEALTH_SPARE_UNUSABLE)
    return g_strdup ("no spare is unusable any more");
  if (problem->cause == HEALTH_STATE_UNWRITABLE)
    return g_strdup ("the state file has been written again");
  if (problem->cause == HEALTH_DEVICE_FAILED)
    return g_strdup ("the device that had failed is gone");
  if (problem->cause == HEALTH_DEVICE_MISUSED)
    return g_strdup ("the device holds nothing that its server needs any more");
  if (problem->cause == HEALTH_SNAPSHOT_DEGRADED)
    return g_strdup ("no snapshot is degraded any more");
  if (!is_back (status, problem))
    return NULL;
  return g_strdup_printf ("%s %d (%s) can be reached again",
                          problem->leg >= 0 ? "region" : "log copy",
                          MAX (problem->leg, problem->copy), problem->name);
}

/* Returns true if there was any. */
static bool
report_ended (const struct health_events *h, const struct dm_mirror_status *status,
              const struct health *now)
{
  bool any = false;

  for (unsigned int i = 0; h->last.problems != NULL && i < h->last.problems->len; i++) {
    const struct health_problem *const problem = health_problem (&h->last, i);
    const enum notice_kind kind = events_of[problem->cause].ends;
    g_autofree char *message = NULL;

    if (has_problem (now, problem))
      continue;
    any = true;
    message = kind != NO_EVENT ? describe_end (status, problem) : NULL;
    if (message != NULL)
      report (h, kind, problem, message);
  }
  return any;
}

static void
report_change (const struct health_events *h, const struct health *now)
{
  g_autofree char *problems = health_describe (now, false);
  g_autofree char *message = g_strdup_printf ("health is %s%s%s", health_level_name (now->level),
                                              *problems != '\0' ? ": " : "", problems);
  const struct notice notice = {
    .kind = NOTICE_HEALTH_CHANGED,
    .leg = -1,
    .message = message,
    .unlogged = true,
  };

  notice_tell (&h->v->owner.notices, &notice);
}

static void
check_health (void *context)
{
  struct health_events *h = context;
  struct dm_mirror_status status;
  struct health now;
  bool ended;

  pthread_mutex_lock (&h->lock);
  dm_mirror_get_status (h->v->mirror, &status);
  health_assess (&status, &now);
  ended = report_ended (h, &status, &now);
  if (report_new (h, &status, &now) || ended)
    report_change (h, &now);
  if (status.damage_version != h->damage_version)
    scrub_damage_changed (h->v->scrub);
  h->damage_version = status.damage_version;
  reach_review (h->v->reach, &status);
  snapshots_review (h->v->snapshots, &status);
  health_clear (&h->last);
  h->last = now;
  dm_mirror_status_clear (&status);
  pthread_mutex_unlock (&h->lock);
}

struct health_events *
health_events_new (struct volume *v, unsigned int timeout)
{
  struct health_events *h = g_new0 (struct health_events, 1);
  const struct dm_mirror_watcher watcher = { .look = check_health,
                                             .context = h,
                                             .timeout = timeout * NSEC_PER_SEC };

  h->v = v;
  pthread_mutex_init (&h->lock, NULL);
  dm_mirror_set_watcher (v->mirror, &watcher);
  check_health (h);
  return h;
}

void
health_events_free (struct health_events *h)
{
  health_clear (&h->last);
  pthread_mutex_destroy (&h->lock);
  g_free (h);
}
