/* dmio
 * Copyright the dmio authors
 * SPDX-License-Identifier: BSD-3-Clause
 */

/* See dmioctl-label.h. */

#include <config.h>

#include <stdio.h>
#include <errno.h>
#include <string.h>

#include "block-device/block-device.h"
#include "base/escape.h"
#include "tool/dmioctl-die.h"
#include "tool/dmioctl-label.h"
#include "tool/dmioctl-log.h"
#include "tool/dmioctl-probe.h"
#include "inspect/contents.h"
#include "inspect/foreign.h"
#include "volume/label.h"
#include "cluster/machine.h"

static struct spec *
region_of (struct spec *given)
{
  struct spec *on_disk = label_expand (given);

  return on_disk != NULL ? on_disk : spec_ref (given);
}

struct spec *
member_find_log (const char *text)
{
  AUTO_SPEC *given = spec_parse_region (text, NULL);
  AUTO_SPEC *leg = given != NULL ? region_of (given) : NULL;

  return leg != NULL ? label_find_log (leg) : NULL;
}

struct io_region
member_open_region (const struct spec *spec)
{
  const struct dm_bdev_options options = {
    .flags = DM_BDEV_READ_ONLY | (spec->is_uri ? 0 : DM_BDEV_BUFFERED | BDEV_NO_LOCK),
  };
  g_autofree char *error = NULL;
  char *why = NULL;
  struct block_device *bdev = dm_bdev_open (spec->absolute, &options, &why);
  struct io_region region;

  if (bdev == NULL)
    die ("%s: %s", spec->text,
         why != NULL ? machine_advise (spec->text, why) ?: why : strerror (errno));
  if (!spec->has_sector && !spec->has_count)
    return contents_whole (bdev);
  if (!spec_resolve (spec, bdev, &region, &error))
    die ("%s", error);
  return region;
}

static void __attribute__ ((__noreturn__))
die_of_stranger (const struct member *member, const struct io_region *region)
{
  const char *const text = member->given->text;
  const struct foreign foreign = foreign_find (member->given, region, NULL);
  const char *const holds = contents_describe (region);

  if (member->log != NULL)
    die ("%s: its label has no valid log: it is a spare or a removed leg, or that is damaged "
         "('dmioctl log %s' says how); try another leg",
         text, text);
  if (foreign.evidence != NULL)
    die ("%s: has no label, but %s", text, foreign.evidence);
  die (
    "%s: has no label of a mirror%s%s; if it is a leg whose log is elsewhere, name a copy of that "
    "log",
    text, holds != NULL ? ", and holds " : "", holds != NULL ? holds : "");
}

void
member_read (struct member *member, const char *text)
{
  g_autofree char *error = NULL;
  struct io_region region;

  *member = (struct member){ .given = spec_parse_region (text, &error) };
  if (member->given == NULL)
    die ("%s", error);
  region = member_open_region (member->given);
  member->leg = region_of (member->given);
  member->log = label_find_log (member->leg);
  if (!label_read (member->log, &member->description)) {
    if (member->log != NULL || region.count == 0 ||
        !log_describe_members (&region, &member->description, &error))
      die_of_stranger (member, &region);
    g_clear_pointer (&member->leg, spec_unref);
    member->log = spec_ref (member->given);
  }
  dm_bdev_close (region.bdev);
}

void
member_clear (struct member *member)
{
  spec_unref (member->given);
  spec_unref (member->leg);
  spec_unref (member->log);
  log_description_clear (&member->description);
}

int
member_slot (const struct member *member)
{
  struct log_description d = member->description;
  const char *ids[DM_IO_MAX_REGIONS] = { NULL };

  if (d.leg >= 0) /* then no path is followed */
    return label_slot (&d);
  for (unsigned int i = 0; i < d.num_legs; i++)
    ids[i] = d.legs[i].names.id;
  probe_drop_silent (ids, d.num_legs);
  for (unsigned int i = 0; i < d.num_legs; i++)
    if (ids[i] == NULL)
      d.legs[i].names.id = NULL;
  return label_slot (&d);
}

bool
print_log_of (const char *file, char **error)
{
  g_autofree char *text = spec_quote (file, ""), *place = NULL;

  probe_or_die (text, 0);

  AUTO_SPEC *label = member_find_log (text);
  if (label == NULL)
    return print_log_file (file, 0, error);
  place = escape_line (label->text);
  printf ("a leg: this is its copy of the log, %s\n", place);
  return print_log_file (label->absolute, label->sector, error);
}
