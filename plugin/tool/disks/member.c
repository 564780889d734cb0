/* dmio
 * Copyright the dmio authors
 * SPDX-License-Identifier: BSD-3-Clause
 */

#include <config.h>

#include <errno.h>
#include <stdio.h>
#include <string.h>

#include "base/escape.h"
#include "cluster/machine.h"
#include "inspect/contents.h"
#include "inspect/foreign.h"
#include "offline/offline.h"
#include "tool/die.h"
#include "tool/disks/member.h"
#include "tool/dmioctl-log.h"
#include "tool/probe.h"

struct io_region
member_open_region (const struct spec *spec)
{
  g_autofree char *error = NULL;
  struct block_device *bdev = member_open (spec, &error);
  struct io_region region;

  if (bdev == NULL)
    die ("%s: %s", spec->text,
         error != NULL ? machine_advise (spec->text, errno) ?: error : strerror (errno));
  if (!spec->has_sector && !spec->has_count)
    return contents_whole (bdev);
  if (!spec_resolve (spec, bdev, &region, &error))
    die ("%s", error);
  return region;
}

[[noreturn]] static void
die_of_foreign (const struct member *member, const struct io_region *region)
{
  const char *const text = member->given->text;
  const struct foreign foreign = foreign_find (member->given, region, NULL);
  const char *const holds = contents_describe (region);
  const struct medium *medium = inspect (member->seen, member->given)->medium;

  if (medium->overlay != NULL)
    die ("%s: was a disk of a mirror, but holds %s now; if that was a mistake, use 'dmioctl label "
         "repair --overwrite %s'",
         text, medium->overlay, text);
  if (member->log != NULL)
    die ("%s: its label has no valid log: it is a spare or a removed leg, or that is damaged "
         "('dmioctl log %s' says how); try another leg, or copy this one with 'dmioctl create NAME "
         "--from %s'",
         text, text, text);
  if (foreign.evidence != NULL)
    die ("%s: has no label, but %s", text, foreign.evidence);
  die ("%s: has no label of a mirror%s%s; if it is a leg whose log is elsewhere, name a copy of "
       "that log; 'dmioctl create NAME --from' copies an image",
       text, holds != NULL ? ", and holds " : "", holds != NULL ? holds : "");
}

/* A disk that has only a copy of the log stands for that. */
static struct spec *
find_log_alone (struct member *member)
{
  const struct medium *medium = inspect (member->seen, member->given)->medium;
  AUTO_SPEC *disk = spec_of_path (member->given->absolute, true);

  return medium->label.flags & DISK_LABEL_NO_LEG && !member->given->has_sector ?
           inspection_expand (inspect (member->seen, disk), disk) :
           NULL;
}

struct member
member_read (const char *text)
{
  g_autofree char *error = NULL;
  struct member m = { inspections_new (), .given = spec_parse_region (text, &error) };

  if (m.given == NULL)
    die ("%s", error);

  const struct io_region region = member_open_region (m.given);

  if ((m.log = find_log_alone (&m)) == NULL)
    m.log = member_find_log (m.seen, m.given, &m.leg);
  if (m.log != NULL)
    m.membership = member_read_membership (m.log);
  else if (region.count > 0 && (m.membership = membership_read (&region)) != NULL) {
    g_clear_pointer (&m.leg, spec_unref);
    m.log = spec_ref (m.given);
  }
  if (m.membership == NULL)
    die_of_foreign (&m, &region);
  dm_bdev_close (region.bdev);
  return m;
}

void
member_clear (struct member *member)
{
  spec_unref (member->given);
  spec_unref (member->leg);
  spec_unref (member->log);
  membership_free (member->membership);
  inspections_free (member->seen);
}

int
member_slot (const struct member *member)
{
  struct membership r = *member->membership;
  const char *ids[DM_IO_MAX_REGIONS] = { NULL };

  /* Only for a log before version 4 are paths followed. */
  for (unsigned int i = 0; i < r.log.num_legs && r.log.leg < 0; i++)
    ids[i] = r.log.legs[i].names.id;
  probe_drop_silent (ids, r.log.num_legs);
  for (unsigned int i = 0; i < r.log.num_legs && r.log.leg < 0; i++)
    if (ids[i] == NULL)
      r.log.legs[i].names.id = NULL;
  return inspection_own_slot (inspect, member->seen, &r);
}

bool
print_log_of (const char *file, char **error)
{
  g_autofree char *text = spec_quote (file, ""), *line = NULL;

  probe_or_die (text, 0);

  g_autoptr (Inspections) all = inspections_new ();
  AUTO_SPEC *given = spec_parse_region (text, NULL);
  AUTO_SPEC *log = given != NULL ? member_find_log (all, given, NULL) : NULL;

  if (given != NULL && log == NULL && inspection_is (inspect (all, given), LOCATION_DISK))
    dm_bdev_close (member_open_region (given).bdev); /* that refuses the partition of a member */
  if (log == NULL)
    return print_log_file (file, 0, error);
  line = escape_line (log->text);
  printf ("a leg: this is its copy of the log, %s\n", line);
  return print_log_file (log->absolute, log->sector, error);
}
