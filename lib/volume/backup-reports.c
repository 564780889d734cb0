/* dmio
 * Copyright the dmio authors
 * SPDX-License-Identifier: BSD-3-Clause
 */

#include <config.h>

#include "backup/retention.h"
#include "volume/backup-reports.h"
#include "volume/backup-targets.h"
#include "volume/volume-private.h"

bool
volume_backup_pruned (struct volume *v, struct volume_change *change, char **error)
{
  if (!volume_may_change (v, false, error))
    return false;
  notice (&v->owner.notices, NOTICE_BACKUP_PRUNED, -1, change->what, "backup '%s': removing %s",
          change->what, change->to);
  return true;
}

bool
volume_backup_damaged (struct volume *v, struct volume_change *change, char **error)
{
  return volume_may_change (v, false, error) &&
         backups_report_damage (v->backups, change->what, error);
}

bool
volume_backup_deleted (struct volume *v, struct volume_change *change, char **error)
{
  return volume_may_change (v, true, error) &&
         backups_report_deletion (v->backups, change->what, error);
}

bool
volume_backup_rule (struct volume *v, struct volume_change *change, char **error)
{
  struct backup_keep keep;
  const char *why = retention_parse (change->to, &keep);

  if (why != NULL)
    return refuse (error, "rule '%s': %s; say such as 24h,7d,4w", change->to, why);
  return volume_may_change (v, true, error) &&
         backups_report_rule (v->backups, change->what, &keep, error);
}

bool
volume_schedule_warning (struct volume *v, struct volume_change *change, char **error)
{
  if (!volume_may_change (v, false, error))
    return false;
  backups_report_warning (v->backups, change->what);
  return true;
}

bool
volume_snapshot_failed (struct volume *v, struct volume_change *change, char **error)
{
  if (!volume_may_change (v, false, error))
    return false;
  backups_report_snapshot_failure (v->backups, *change->what != '\0' ? change->what : NULL);
  return true;
}
