/* dmio
 * Copyright the dmio authors
 * SPDX-License-Identifier: BSD-3-Clause
 */

/* The commands by which dmioctl reports what only it has seen of restore points (B1). */

#ifndef DMIO_VOLUME_BACKUP_REPORTS_H
#define DMIO_VOLUME_BACKUP_REPORTS_H

#include "volume/volume.h"

extern volume_command volume_backup_pruned;    /* what (the target), to (which point) */
extern volume_command volume_backup_damaged;   /* what (the target) */
extern volume_command volume_backup_deleted;   /* what (the target) */
extern volume_command volume_backup_rule;      /* what (the target), to (the rule) */
extern volume_command volume_schedule_warning; /* what */
extern volume_command volume_snapshot_failed;  /* what: why; empty if that is not known */

#endif /* DMIO_VOLUME_BACKUP_REPORTS_H */
