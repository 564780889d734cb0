/* dmio
 * Copyright the dmio authors
 * SPDX-License-Identifier: BSD-3-Clause
 */

/* The commands for the log, the checksums and the resync of a running volume. */

#include <config.h>

#include <errno.h>

#include "block-device/nbd/nbd-uri.h"
#include "devices/overwrite.h"
#include "volume/machines/retire.h"
#include "volume/members/cluster.h"
#include "volume/members/returns.h"
#include "volume/members/spares.h"
#include "volume/registry.h"
#include "volume/volume-private.h"
#include "volume/volume.h"

/* Other hosts could not reach a copy in a local file or disk. */
static bool
may_be_log (struct volume *v, const char *text, char **error)
{
  if (v->cluster != NULL && !nbdev_is_uri (text))
    return refuse (
      error,
      "log copy '%s': other hosts could not reach it; 'dmioctl add ADDRESS,witness' adds a voter",
      text);

  AUTO_SPEC *spec = spec_parse_log (text, NULL);

  return spares_allow_log (v->spares, text, error) && labelling_allows_log (v->log, spec, error);
}

/* Record those of the VOTERS that have lost their votes. */
static void
retire_voters (struct volume *v, char *const *voters)
{
  for (char *const *voter = voters; v->cluster != NULL && *voter != NULL; voter++)
    if (!cluster_has_vote (v->cluster, *voter))
      retire_record (v, *voter);
}

/* As log_files_change.  A whole disk gets a disk label only if the volume has that feature, since
 * older releases could not read it (U1).
 */
static bool
change_log (struct volume *v, const char *from, const char *to, struct command_context *cmd,
            char **error)
{
  struct labelling labels = { .undo = NULL };
  AUTO_SPEC *given =
    to != NULL && dm_log_features (v->log) & DM_LOG_DISK_LABELS ? spec_parse_log (to, NULL) : NULL;
  const bool is_disk = v->params.label_disks && volume_labels_disk (v, given);
  AUTO_SPEC *part = is_disk ? labelling_add (&labels, v->devices, v->log, given, cmd, error) : NULL;
  g_autofree char *location = part != NULL ? spec_absolute_text (part) : g_strdup (to);
  const uint64_t named = registry_named_copies (v->registry);
  g_auto (GStrv) voters = dm_log_voter_places (v->log);

  if (part != NULL && labels.undo != NULL)
    registry_expect_disk (v->registry, part);

  const bool ok = *error == NULL && log_files_change (v->files, from, location, cmd, error);

  if (ok) {
    overwrite_report (&v->owner, cmd, given, labels.lost);
    log_files_unopened (v->files, v->mirror, false);
    registry_retire_copies (v->registry, named);
    retire_voters (v, voters);
    registry_update (v->registry);
    returns_review (v->returns);
  }
  labelling_end (&labels, ok, &v->owner);
  return ok;
}

/* A copy can be added even if no existing copy can be written. */
bool
volume_log_add (struct volume *v, struct volume_change *c, char **error)
{
  return volume_end_change (v, volume_may_change (v, false, error) &&
                                 may_be_log (v, c->what, error) &&
                                 change_log (v, NULL, c->what, &c->cmd, error));
}

bool
volume_log_remove (struct volume *v, struct volume_change *c, char **error)
{
  return volume_end_change (v, volume_may_change (v, true, error) &&
                                 change_log (v, c->what, NULL, &c->cmd, error));
}

bool
volume_log_move (struct volume *v, struct volume_change *c, char **error)
{
  return volume_end_change (v, volume_may_change (v, true, error) && may_be_log (v, c->to, error) &&
                                 change_log (v, c->what, c->to, &c->cmd, error));
}

static void
keep_sums_failure (void *context, const struct event *event)
{
  if (event->kind == NOTICE_SUMS_COPY_FAILED)
    g_string_printf (context, " (last report: %s)", event->message);
}

/* Checksums protect nothing without a copy.  The mirror reports each location only once, so the
 * cause may be in an event from before this command.
 */
static bool
check_sums_have_copy (struct volume *v, bool were_on, char **error)
{
  g_autoptr (GString) cause = g_string_new (NULL);
  struct dm_sum_status sums;
  uint64_t last;

  dm_sum_get_status (v->sums, &sums);
  if (sums.copies > 0)
    return true;
  events_visit (v->events, 0, EVENTS_KEPT, keep_sums_failure, cause, &last);
  if (!were_on)
    return refuse (error,
                   "checksums stay off, since no copy of them can be made%s; mend the cause, or "
                   "give them another place with 'dmioctl log add FILE'",
                   cause->str);
  return refuse (
    error,
    "checksums are on, but no copy of them is in use%s; %s until one is: mend the "
    "cause and give this command again, or use 'dmioctl log add FILE' or 'dmioctl integrity "
    "off'",
    cause->str, sums.refusing ? "writes fail" : "nothing is verified");
}

static bool
set_integrity (struct volume *v, bool on, struct command_context *cmd, char **error)
{
  const bool were_on = dm_sum_is_on (v->sums);

  if (on && !log_files_check_sums (v->files, error))
    return refuse (error, "%s, or make another copy with 'dmioctl log add FILE'", *error);
  if (!on && !dm_mirror_may_end_integrity (v->mirror, error))
    return false;
  if (on)
    log_files_report_no_sums (v->files, cmd);
  const int r = dm_mirror_set_integrity (v->mirror, on);
  if (r == 0 && (!on || check_sums_have_copy (v, were_on, error)))
    return true;
  if (on && !were_on)
    dm_mirror_set_integrity (v->mirror, false);
  if (r == -EIO)
    return refuse (error, "%s, since no copy of the log can be written; try again when one can",
                   !on                    ? "checksums stay on" :
                   dm_sum_is_on (v->sums) ? "checksums are on only until the server ends" :
                                            "checksums stay off");
  if (r < 0)
    return refuse (error, "checksums cannot be turned on: %s; try again", g_strerror (-r));
  return false;
}

bool
volume_upgrade (struct volume *v, struct volume_change *c, char **error)
{
  if (!volume_may_change (v, true, error))
    return false;

  const int r = dm_log_upgrade (v->log);

  if (r == -ENOSPC)
    return refuse (error, "the file system of a log copy is full; free some space, and try again");
  if (r != 0)
    return refuse (error, "the log cannot be written now; the upgrade is recorded when it can");
  labels_verify (v->labels, true);
  return true;
}

bool
volume_integrity_on (struct volume *v, struct volume_change *c, char **error)
{
  return volume_end_change (v, volume_may_change (v, true, error) &&
                                 set_integrity (v, true, &c->cmd, error));
}

bool
volume_integrity_off (struct volume *v, struct volume_change *c, char **error)
{
  return volume_end_change (v, volume_may_change (v, true, error) &&
                                 set_integrity (v, false, &c->cmd, error));
}

static bool
has_resync (const struct volume *v, char **error)
{
  return volume_is_writable (v, error) &&
         (v->log != NULL ||
          refuse (error,
                  "this mirror has no log (log=none), so it never copies from one leg to another"));
}

bool
volume_resync_rate (struct volume *v, uint64_t rate, char **error)
{
  if (!has_resync (v, error))
    return false;
  dm_mirror_set_rate (v->mirror, rate);
  return true;
}

bool
volume_resync_pause (struct volume *v, bool paused, char **error)
{
  if (!has_resync (v, error))
    return false;
  dm_mirror_set_paused (v->mirror, paused);
  return true;
}
