/* dmio
 * Copyright the dmio authors
 * SPDX-License-Identifier: BSD-3-Clause
 */

#include <config.h>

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
