/* dmio
 * Copyright the dmio authors
 * SPDX-License-Identifier: BSD-3-Clause
 */

/* The periods in which a volume has handed out snapshots for backups, one for each server (B8).  An
 * older state of the log lacks the later ones.  They are the value of RECORD_BACKUP_HISTORY.  These
 * functions do no I/O, and their times are in nanoseconds since 1970.
 */

#ifndef DMIO_BACKUP_PERIODS_H
#define DMIO_BACKUP_PERIODS_H

#include "dm-log/record.h"

/* Of one server.  All zero until it has begun its period. */
struct backup_clock {
  uint64_t date, uptime; /* when it has last added an instant */
};

/* The instant of a backup that is made NOW, by a server that has made its FIRST one then.  All
 * instants of one server agree below the millisecond.  That tells them from those of a copy of the
 * volume that runs at the same time, or whose clock differs.
 */
extern uint64_t backup_periods_instant (uint64_t now, uint64_t first);

extern void backup_periods_add (struct record *record, struct backup_clock *clock,
                                uint64_t instant);

/* The volume is started NOW from members that may lack later writes, and the backups of those. */
extern void backup_periods_add_gap (struct record *record, uint64_t now);

/* True if the volume has made a backup at INSTANT.  An instant from before all periods has to be
 * older than what is RECORDED for its target.
 */
extern bool backup_periods_have (const char *history, uint64_t instant, uint64_t recorded);

#endif /* DMIO_BACKUP_PERIODS_H */
