/* dmio
 * Copyright the dmio authors
 * SPDX-License-Identifier: BSD-3-Clause
 */

/* Checks log=none: it is refused if there is a log beside the regions that says that
 * one is out of sync, or that they may differ.
 */

#include <config.h>

#include <stdlib.h>

#include <glib.h>

#include "block-device/block-device.h"
#include "volume/remarks.h"
#include "volume/beside.h"
#include "volume/copies.h"
#include "volume/identity.h"

/* Open the copies of the log that exist beside the regions, read-only and without a
 * lock.  Returns how many; *OK becomes false if one cannot be opened.
 */
static unsigned int
peek_beside (const struct legs *legs, struct dm_log_copy *list, bool *ok)
{
  unsigned int n = 0, i;

  for (i = 0; i < legs_count (legs); i++) {
    const struct spec *region = legs_spec (legs, i);
    g_autofree char *beside = beside_path (region);
    struct block_device *bdev;
    char *error = NULL;

    if (beside == NULL)
      continue;
    bdev = beside_open (beside, &error);
    *ok = *ok && bdev != NULL;
    if (bdev == NULL)
      report_error ("log=none: the log beside region '%s' cannot be looked at: "
                    "%s",
                    region->text, error);
    else
      list[n++] = (struct dm_log_copy){
        .region = { .bdev = bdev, .count = dm_bdev_sectors (bdev) },
        .name = dm_bdev_name (bdev),
      };
    free (error);
  }
  return n;
}

/* The legs that the region may be.  If it has a copy of the log beside it, and has been moved or
 * copied with that, it may be any.
 */
static unsigned long
find_legs (struct dm_log *log, const struct spec *spec)
{
  g_autofree char *id = spec_id (spec), *identity = identity_of (spec),
                  *beside = beside_path (spec);
  unsigned long all = 0, found = 0;
  struct dm_log_leg leg;
  unsigned int i;

  for (i = 0; i < dm_log_num_legs (log); i++) {
    dm_log_get_leg (log, i, &leg);
    if (leg.state == DM_LOG_VACANT)
      continue;
    all |= 1UL << i;
    if (spec_ids_meet (leg.id, id) || (identity != NULL && g_strcmp0 (leg.identity, identity) == 0))
      found |= 1UL << i;
  }
  return found == 0 && beside != NULL ? all : found;
}

/* Why, according to LOG, the region must not be used without a log; or NULL.  ALONE:
 * it is the only one, so there is none from which it could differ.
 */
static const char *
objection (struct dm_log *log, const struct spec *spec, bool alone)
{
  unsigned long legs = find_legs (log, spec);
  struct dm_log_leg leg;
  unsigned int i;

  for (i = 0; i < dm_log_num_legs (log); i++) {
    dm_log_get_leg (log, i, &leg);
    if (legs & 1UL << i && leg.state != DM_LOG_IN_SYNC)
      return legs == 1UL << i ? "is out of sync" : "may be a leg that has missed writes";
  }
  return legs != 0 && dm_log_is_dirty (log) && !alone ? "may differ from the others" : NULL;
}

static bool
all_are_alike (const struct legs *legs, struct dm_log *log, const char *name)
{
  const char *why;
  unsigned int i;

  for (i = 0; i < legs_count (legs); i++) {
    why = objection (log, legs_spec (legs, i), legs_count (legs) == 1);
    if (why == NULL)
      continue;
    report_error ("log=none: region '%s' %s, says the log in %s; leave out "
                  "log=none, so that it is recovered, or move the copies of "
                  "the log away if they are wrong",
                  legs_spec (legs, i)->text, why, name);
    return false;
  }
  return true;
}

bool
copies_allow_none (const struct legs *legs)
{
  struct dm_log_copy list[DM_IO_MAX_REGIONS];
  struct dm_log *log = NULL;
  char *error = NULL;
  bool ok = true;
  unsigned int n = peek_beside (legs, list, &ok), i;

  if (n > 0)
    log = dm_log_load (n, list, &error);
  if (log != NULL)
    ok = all_are_alike (legs, log, list[0].name) && ok;
  else if (error != NULL) {
    report_error ("log=none: %s", error);
    ok = false;
  }
  g_free (error);
  dm_log_free (log);
  for (i = 0; i < n; i++)
    dm_bdev_close (list[i].region.bdev);
  return ok;
}
