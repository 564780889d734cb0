/* dmio
 * Copyright the dmio authors
 * SPDX-License-Identifier: BSD-3-Clause
 */

/* Without log=, copies that are not beside a region: 'dmioctl log add' and 'log move' have put them
 * there.  The other copies record the place of one that was added.  Where one was moved away or
 * removed, a symbolic link to another copy is left beside the region, so a start finds a copy even
 * if none is beside a region any more.  And if somebody has moved a region without its copy, that
 * is still where the region was.
 */

#include <config.h>

#include <errno.h>
#include <string.h>

#include <glib.h>

#include "dm-log/log-describe.h"
#include "volume/remarks.h"
#include "volume/beside.h"
#include "volume/copies-private.h"

/* The copy to which the link beside REGION leads, not open if it is new in the list; or NULL. */
struct copy *
copies_follow (struct copies *copies, const struct spec *region)
{
  g_autofree char *path = beside_link (region), *message = NULL;
  struct copy *copy;
  struct spec *spec;
  GString *text;

  if (path == NULL)
    return NULL;
  text = g_string_new (path);
  g_string_replace (text, ",", ",,", 0);
  spec = spec_parse_log (text->str, &message);
  copy = copies_find (copies, spec);
  if (copy == NULL && copies->n < DM_IO_MAX_REGIONS)
    copy = copies_append (copies, spec, 0);
  spec_unref (spec);
  g_string_free (text, TRUE);
  return copy;
}

void
copies_report (const struct spec *link, const char *message)
{
  if (link != NULL)
    report_error ("%s%s leads to the %s", link->device, BESIDE_SUFFIX, message);
  else
    report_error ("%s", message);
}

/* Returns 0, or a positive errno after copies_report. */
static int
open_copy (struct copies *copies, struct copy *copy, const struct spec *link)
{
  g_autofree char *message = NULL;
  int err;

  copies_begin_one (copies, copy, copy->spec->device);
  err = copies_end_one (copy, false, &message);
  if (err != 0)
    copies_report (link, message);
  return err;
}

/* False if a link leads to something that can never be a copy.  One that is only missing may be
 * newer than the others: these have recorded that it is in use (S2).
 */
static bool
open_links (struct copies *copies)
{
  const struct spec *region;
  struct copy *copy;
  unsigned int i;
  int err = 0;

  for (i = 0; i < legs_count (copies->legs) && err == 0; i++) {
    region = legs_spec (copies->legs, i);
    copy = copies_follow (copies, region);
    if (copy == NULL || copy->region.bdev != NULL || copy->leg != NULL)
      continue;
    err = open_copy (copies, copy, region);
    if (err != 0 && may_come_back (copy->spec, err))
      err = 0;
    if (copy->region.bdev == NULL)
      copies_drop (copies, copy);
  }
  return err == 0;
}

/* The copy of the log in REGION; false if there is no valid one. */
static bool
describe (const struct io_region *region, struct log_description *d)
{
  g_autofree char *error = NULL;

  return region->bdev != NULL && log_describe (region, d, &error);
}

/* Open the copy at PLACE, which belongs to mirror UUID, unless something else is there now.  LEG:
 * the id of the leg that was beside it, or NULL.
 */
static void
open_place (struct copies *copies, const char *place, const char *uuid, const char *leg)
{
  g_autofree char *message = NULL;
  struct spec *spec = spec_parse_log (place, &message);
  struct copy *copy;

  if (spec == NULL || copies_find (copies, spec) != NULL || copies->n == DM_IO_MAX_REGIONS) {
    spec_unref (spec);
    return;
  }
  copy = copies_append (copies, spec, 0);
  copy->leg = g_strdup (leg);
  spec_unref (spec);
  if (open_copy (copies, copy, NULL) != 0 || !dm_log_is_copy (&copy->region, uuid))
    copies_drop (copies, copy);
}

/* The leg that is beside the copy at PLACE, or was; NULL: none. */
static const struct log_names *
find_leg (const struct log_description *d, const char *place)
{
  unsigned int i;

  for (i = 0; i < d->num_legs; i++)
    if (d->legs[i].names.id != NULL && beside_is_place (place, d->legs[i].names.id))
      return &d->legs[i].names;
  return NULL;
}

/* Is the leg named at another place now? */
static bool
has_moved (const struct legs *legs, const struct log_names *names)
{
  struct dm_mirror_leg leg;
  unsigned int i;

  for (i = 0; i < legs_count (legs); i++) {
    leg = legs_get (legs, i);
    if (names->identity != NULL && g_strcmp0 (leg.identity, names->identity) == 0 &&
        strcmp (leg.id, names->id) != 0)
      return true;
  }
  return false;
}

/* Open the copies that this one records as in use.  A copy beside a leg belongs to that: it is left
 * out if the leg is not named.
 */
static void
open_recorded (struct copies *copies, const struct log_description *d)
{
  const struct log_names *leg;
  unsigned int number;

  for (number = 0; number < DM_IO_MAX_REGIONS; number++) {
    if (!(d->copies >> number & 1) || d->places[number] == NULL)
      continue;
    leg = find_leg (d, d->places[number]);
    if (leg == NULL || has_moved (copies->legs, leg))
      open_place (copies, d->places[number], d->uuid, leg != NULL ? leg->id : NULL);
  }
}

/* Set *NEWEST to the newest copy that is open.  False if none is newer than *NEWEST was. */
static bool
find_newer (const struct copies *copies, struct log_description *newest)
{
  struct log_description d;
  bool found = false;
  unsigned int i;

  for (i = 0; i < copies->n; i++)
    if (describe (&copies->list[i].region, &d)) {
      if (d.generation > newest->generation ||
          (d.generation == newest->generation && d.sequence > newest->sequence)) {
        log_description_clear (newest);
        *newest = d;
        found = true;
      }
      else
        log_description_clear (&d);
    }
  return found;
}

/* The newest copy knows best, and may itself be one that an older copy has recorded. */
bool
copies_open_elsewhere (struct copies *copies)
{
  struct log_description newest = { .generation = 0 };

  if (!open_links (copies))
    return false;
  while (find_newer (copies, &newest))
    open_recorded (copies, &newest);
  log_description_clear (&newest);
  return true;
}
