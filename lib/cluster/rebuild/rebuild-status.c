/* dmio
 * Copyright the dmio authors
 * SPDX-License-Identifier: BSD-3-Clause
 */

/* What the user is told of a rebuild: see rebuild.h. */

#include <config.h>

#include <inttypes.h>

#include "base/clock.h"
#include "cluster/rebuild/rebuild.h"

struct rebuild_status
rebuild_status_of (const struct rebuild_plan *plan)
{
  return (struct rebuild_status){
    .state = plan->state,
    .machine = plan->member != NULL ? g_strdup (plan->member->expected_at) : NULL,
    .target = plan->target != NULL ? g_strdup (plan->target->address) : NULL,
    .reason = g_strdup (plan->reason),
    .due_at = plan->time_left == REBUILD_NEVER ? REBUILD_NEVER : clock_now () + plan->time_left,
  };
}

void
rebuild_status_clear (struct rebuild_status *status)
{
  g_free (status->machine);
  g_free (status->target);
  g_free (status->reason);
}

const char *
rebuild_status_name (const struct rebuild_status *status)
{
  switch (status->state) {
  case REBUILD_WAITING:
    return "waiting";
  case REBUILD_BLOCKED:
    return "blocked";
  case REBUILD_QUEUED:
    return "queued";
  default:
    return "running";
  }
}

uint64_t
rebuild_status_seconds (const struct rebuild_status *status)
{
  const uint64_t now = clock_now ();

  return status->due_at > now ? (status->due_at - now - 1) / NSEC_PER_SEC + 1 : 0;
}

static char *
describe_wait (const struct rebuild_status *status)
{
  const uint64_t seconds = rebuild_status_seconds (status);
  const bool is_soon = seconds < 120;

  if (status->due_at == REBUILD_NEVER)
    return g_strdup_printf ("%s is not replaced while %s", status->machine, status->reason);
  return g_strdup_printf ("%s will be replaced in %" PRIu64 " %s%s%s", status->machine,
                          is_soon ? seconds : (seconds + 59) / 60, is_soon ? "s" : "min",
                          status->reason != NULL ? "; " : "", status->reason ?: "");
}

char *
rebuild_status_text (const struct rebuild_status *status)
{
  switch (status->state) {
  case REBUILD_WAITING:
    return describe_wait (status);
  case REBUILD_BLOCKED:
    return g_strdup_printf ("%s cannot be replaced: %s", status->machine, status->reason);
  case REBUILD_QUEUED:
    return g_strdup_printf ("%s will be replaced after %s", status->machine, status->reason);
  case REBUILD_REMOVE:
    return g_strdup_printf ("%s loses its vote, which is not needed", status->machine);
  case REBUILD_CANCEL:
    return g_strdup_printf ("the replace of %s is cancelled, as %s", status->machine,
                            status->reason);
  default:
    return g_strdup_printf ("%s is being replaced by %s", status->machine, status->target);
  }
}
