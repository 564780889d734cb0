/* dmio
 * Copyright the dmio authors
 * SPDX-License-Identifier: BSD-3-Clause
 */

/* See disks/label.h. */

#include <config.h>

#include <stdio.h>
#include <errno.h>
#include <string.h>

#include "block-device/block-device.h"
#include "base/clock.h"
#include "base/escape.h"
#include "tool/die.h"
#include "tool/disks/label.h"
#include "tool/dmioctl-log.h"
#include "tool/probe.h"
#include "inspect/contents.h"
#include "inspect/foreign.h"
#include "cluster/machine.h"

struct spec *
member_expand (struct inspections *all, const struct spec *given)
{
  const struct inspection *seen = inspect (all, given);

  return seen->medium->overlay == NULL ? inspection_expand (seen, given) : NULL;
}

struct spec *
member_find_log (struct inspections *all, struct spec *given, struct spec **leg)
{
  AUTO_SPEC *region = member_expand (all, given) ?: spec_ref (given);
  struct spec *log = inspect (all, region)->own_log;

  if (leg != NULL)
    *leg = spec_ref (region);
  return inspection_is (inspect (all, log), LOCATION_FILE) ||
             inspection_is (inspect (all, log), LOCATION_DISK) ?
           spec_ref (log) :
           NULL;
}

struct io_region
member_open_region (const struct spec *spec)
{
  const struct dm_bdev_options options = { .flags =
                                             spec->is_uri ? 0 : DM_BDEV_BUFFERED | BDEV_NO_LOCK };
  g_autofree char *error = NULL;
  char *why = NULL;
  struct block_device *bdev = inspect_open_with (spec->absolute, options, &why);
  struct io_region region;

  if (bdev == NULL)
    die ("%s: %s", spec->text,
         why != NULL ? machine_advise (spec->text, errno) ?: why : strerror (errno));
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
  const struct medium *medium = inspect (member->seen, member->given)->medium;

  if (medium->overlay != NULL)
    die ("%s: was a disk of a mirror, but holds %s now; if that was a mistake, use 'dmioctl label "
         "repair --overwrite %s'",
         text, medium->overlay, text);
  if (member->log != NULL)
    die ("%s: its label has no valid log: it is a spare or a removed leg, or that is damaged "
         "('dmioctl log %s' says how); try another leg, or copy this one with 'dmioctl create "
         "NAME --from %s'",
         text, text, text);
  if (foreign.evidence != NULL)
    die ("%s: has no label, but %s", text, foreign.evidence);
  die (
    "%s: has no label of a mirror%s%s; if it is a leg whose log is elsewhere, name a copy of that "
    "log; 'dmioctl create NAME --from' copies an image",
    text, holds != NULL ? ", and holds " : "", holds != NULL ? holds : "");
}

struct membership *
member_read_membership (const struct spec *log)
{
  const struct dm_bdev_options options = { .flags =
                                             log->is_uri ? 0 : DM_BDEV_BUFFERED | BDEV_NO_LOCK };
  struct block_device *bdev = inspect_open_with (log->absolute, options, NULL);
  const sector_t size = bdev != NULL ? dm_bdev_sectors (bdev) : 0, at = MIN (log->sector, size);
  struct membership *membership =
    bdev != NULL ? membership_read (&(struct io_region){ bdev, at, size - at }) : NULL;

  dm_bdev_close (bdev);
  return membership;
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

void
member_read (struct member *member, const char *text)
{
  g_autofree char *error = NULL;
  struct io_region region;

  *member = (struct member){ inspections_new (), .given = spec_parse_region (text, &error) };
  if (member->given == NULL)
    die ("%s", error);
  region = member_open_region (member->given);
  if ((member->log = find_log_alone (member)) == NULL)
    member->log = member_find_log (member->seen, member->given, &member->leg);
  if (member->log != NULL)
    member->membership = member_read_membership (member->log);
  else if (region.count > 0 && (member->membership = membership_read (&region)) != NULL) {
    g_clear_pointer (&member->leg, spec_unref);
    member->log = spec_ref (member->given);
  }
  if (member->membership == NULL)
    die_of_stranger (member, &region);
  dm_bdev_close (region.bdev);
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

/* A server that has it open moves its time no further than the log says. */
bool
member_was_changed (const struct spec *region, const struct log_leg_description *leg)
{
  struct stat st;
  uint64_t mtime;

  if (!leg->stamp.valid || stat (region->absolute, &st) == -1 || !S_ISREG (st.st_mode))
    return false;
  mtime = st.st_mtim.tv_sec * NSEC_PER_SEC + st.st_mtim.tv_nsec;
  return (uint64_t)st.st_size != leg->stamp.size || mtime < leg->stamp.mtime ||
         mtime > MAX (leg->stamp.mtime, leg->until);
}

bool
print_log_of (const char *file, char **error)
{
  g_autofree char *text = spec_quote (file, ""), *place = NULL;

  probe_or_die (text, 0);

  g_autoptr (Inspections) all = inspections_new ();
  AUTO_SPEC *given = spec_parse_region (text, NULL);
  AUTO_SPEC *label = given != NULL ? member_find_log (all, given, NULL) : NULL;

  if (given != NULL && label == NULL && inspection_is (inspect (all, given), LOCATION_DISK))
    dm_bdev_close (member_open_region (given).bdev); /* that refuses the partition of a member */
  if (label == NULL)
    return print_log_file (file, 0, error);
  place = escape_line (label->text);
  printf ("a leg: this is its copy of the log, %s\n", place);
  return print_log_file (label->absolute, label->sector, error);
}
