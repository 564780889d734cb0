/* dmio
 * Copyright the dmio authors
 * SPDX-License-Identifier: BSD-3-Clause
 */

#include <config.h>

#include <string.h>

#include "base/same-identity.h"
#include "volume/label.h"
#include "volume/precheck.h"

/* False if no copy can be read just now. */
static bool
describe_ruling (const char *uuid, unsigned int n, const struct dm_log_copy *copies,
                 struct log_description *ruling)
{
  bool found = false;

  for (unsigned int i = 0; i < n; i++) {
    g_autofree char *why = NULL;
    struct log_description d;

    if (!log_describe_members (&copies[i].region, &d, &why))
      continue;
    if (strcmp (d.uuid, uuid) != 0 || (found && !log_description_rules (&d, ruling))) {
      log_description_clear (&d);
      continue;
    }
    if (found)
      log_description_clear (ruling);
    *ruling = d;
    found = true;
  }
  return found;
}

static bool
check_members (const struct legs *legs, const struct discovery *found,
               const struct log_description *log, char **error)
{
  g_autoptr (GString) names = g_string_new (NULL);

  for (unsigned int i = 0; i < log->num_legs; i++)
    if (log->legs[i].state != DM_LOG_VACANT && log->legs[i].names.id != NULL)
      g_string_append_printf (names, "%s%s", names->len > 0 ? ", " : "", log->legs[i].names.id);
  for (unsigned int i = 0; i < legs_count (legs) && found->has_log; i++) {
    const struct dm_mirror_leg leg = legs_get (legs, i);

    if (legs_device (legs, i)->spec->is_uri && !(found->members & 1UL << i) &&
        !label_knows (log, leg.identity)) {
      *error = dm_mirror_no_leg (&leg, names->str);
      return false;
    }
  }
  return true;
}

/* Is region I a leg in sync, as far as names, labels and sizes tell? */
static bool
is_source (const struct legs *legs, unsigned int i, const struct discovery *found,
           const struct log_description *log)
{
  const struct dm_mirror_leg leg = legs_get (legs, i);

  for (unsigned int slot = 0; slot < log->num_legs && leg.region.bdev != NULL; slot++) {
    const struct log_leg_description *known = &log->legs[slot];
    const bool is_it = identity_replica (known->names.identity) != NULL ?
                         identity_replica (leg.identity) != NULL &&
                           same_identity (known->names.identity, leg.identity) :
                         found->members & 1UL << i && found->numbers[i] == (int)known->number;

    if (is_it && known->state == DM_LOG_IN_SYNC && leg.region.count >= log->volume)
      return true;
  }
  return false;
}

/* If no server can be running, there is none to spare, and the mirror has the better messages. */
static bool
check_source (const struct legs *legs, const struct discovery *found,
              const struct log_description *log, unsigned int n, const struct dm_log_copy *copies,
              char **error)
{
  const struct term_report *in_use = NULL;

  for (unsigned int i = 0; i < n; i++)
    if (copies[i].region.bdev->leg_server != NULL && copies[i].region.bdev->leg_server->in_use)
      in_use = copies[i].region.bdev->leg_server;
  for (unsigned int i = 0; i < legs_count (legs); i++)
    if (is_source (legs, i, found, log))
      return true;
  return in_use == NULL ||
         refuse (error,
                 "no region that is in sync is there, so the server on host %s is left alone; "
                 "make one reachable ('dmioctl log' shows which are in sync)",
                 term_host (&in_use->term));
}

bool
precheck_legs (struct legs *legs, const struct discovery *found, const char *uuid,
               unsigned int num_copies, const struct dm_log_copy *copies, char **error)
{
  struct log_description log;

  if (!describe_ruling (uuid, num_copies, copies, &log))
    return true;
  for (unsigned int i = 0; i < log.num_legs; i++)
    if (log.legs[i].state != DM_LOG_VACANT && log.legs[i].names.id != NULL)
      legs_prefer_place (legs, log.legs[i].names.id, log.legs[i].names.identity);
  const bool ok = check_members (legs, found, &log, error) &&
                  check_source (legs, found, &log, num_copies, copies, error);
  log_description_clear (&log);
  return ok;
}
