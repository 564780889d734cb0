/* dmio
 * Copyright the dmio authors
 * SPDX-License-Identifier: BSD-3-Clause
 */

/* Which restore points a rule keeps (B11), for backups and snapshots alike.  These functions have
 * no state, and read no clock.
 */

#ifndef DMIO_BACKUP_RETENTION_H
#define DMIO_BACKUP_RETENTION_H

#include "inspect/backup-header.h"

#define RETENTION_MAX_POINTS 1000

struct retention_point {
  int64_t time;       /* seconds since 1970 */
  int32_t utc_offset; /* seconds, where and when it was taken */
  bool is_guessed;    /* that was not recorded */
};

/* A point at TIME in the zone of this process. */
extern struct retention_point retention_local (int64_t time);

/* TEXT is such as "24h,7d,4w".  Returns NULL, or why it is refused. */
extern const char *retention_parse (const char *text, struct backup_keep *keep);
/* The text for that, to be freed with g_free. */
extern char *retention_describe (const struct backup_keep *keep);
/* The sum of its counts; 0 for "none". */
extern unsigned int retention_total (const struct backup_keep *keep);

/* POINTS has struct retention_point, in the order in which they were taken.  Returns for each
 * whether it is kept, to be freed with g_free.  The last one always is.
 */
extern bool *retention_choose (const GArray *points, const struct backup_keep *keep);

#endif /* DMIO_BACKUP_RETENTION_H */
