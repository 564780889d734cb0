/* dmio
 * Copyright the dmio authors
 * SPDX-License-Identifier: BSD-3-Clause
 */

#include <config.h>

#include <string.h>

#include "assemble/scan.h"
#include "base/clock.h"
#include "block-device/file/timeout/probe.h"
#include "dm-log/record.h"

/* degraded=auto waits so long for disks that are still appearing, as at boot. */
#define WAIT_NSEC (10 * NSEC_PER_SEC)
#define WAIT_STEP_USEC 250000

static GPtrArray *
copy_specs (struct spec *const *specs, unsigned int n)
{
  GPtrArray *copy = spec_array_new ();

  for (unsigned int i = 0; i < n; i++)
    g_ptr_array_add (copy, spec_ref (specs[i]));
  return copy;
}

bool
scan_read_named (struct named_members *s, const struct params *p, char **error)
{
  *s = (struct named_members){ p, copy_specs (p->regions, p->num_regions),
                               copy_specs (p->logs, p->num_logs), .host = g_get_host_name () };
  if (!state_file_read (p->state, &s->state, error))
    return false;
  return s->state.uuid == NULL ||
         (p->init == INIT_NOT_SAID &&
          (p->volume == NULL || strcmp (p->volume, s->state.uuid) == 0)) ||
         refuse (error, "state=%s: belongs to mirror %s; name another file, or remove that one",
                 p->state, s->state.uuid);
}

void
scan_clear_named (struct named_members *s)
{
  state_file_clear (&s->state);
  g_ptr_array_unref (s->logs);
  g_ptr_array_unref (s->regions);
}

static struct plan *
scan (const struct named_members *given, struct inspections *seen)
{
  struct plan *plan = NULL;

  /* Inspecting the named regions first only saves rounds of planning. */
  for (guint i = 0; i < given->regions->len; i++)
    if (given->logs->len == 0)
      inspect_with_log (seen, given->regions->pdata[i]);
    else
      inspect (seen, given->regions->pdata[i]);
  do {
    plan_free (plan);
    plan = plan_make (given, seen);
  } while (inspections_catch_up (seen));
  return plan;
}

static unsigned int
find_timeout (const struct params *params, const struct plan *plan)
{
  const char *recorded =
    plan->log != NULL ? record_get (plan->log->log.record, RECORD_TIMEOUT) : NULL;
  unsigned int seconds;

  if (params->timeout != 0)
    return params->timeout;
  return recorded != NULL && spec_parse_timeout (recorded, &seconds, NULL) ? seconds :
                                                                             DM_BDEV_TIMEOUT;
}

/* A member that hangs counts as missing (P2).  The timeout may be recorded in the other members, so
 * a first scan with a short timeout reads those.
 */
static struct plan *
scan_past_hangs (const struct named_members *given, struct inspections *seen)
{
  const unsigned int hangs = probe_count_hangs ();

  probe_set_timeout (1, !given->params->readonly);

  struct plan *plan = scan (given, seen);

  probe_set_timeout (find_timeout (given->params, plan), !given->params->readonly);
  if (probe_count_hangs () == hangs)
    return plan;
  plan_free (plan);
  inspections_renew (seen);
  return scan (given, seen);
}

struct plan *
scan_and_plan (const struct named_members *given, struct inspections *seen, bool is_first)
{
  const uint64_t until = clock_now () + WAIT_NSEC;
  struct plan *plan = is_first ? scan_past_hangs (given, seen) : scan (given, seen);

  while (is_first && given->params->degraded_auto && plan->is_waiting && clock_now () < until) {
    plan_free (plan);
    g_usleep (WAIT_STEP_USEC);
    inspections_renew (seen);
    plan = scan_past_hangs (given, seen);
  }
  return plan;
}
