/* dmio
 * Copyright the dmio authors
 * SPDX-License-Identifier: BSD-3-Clause
 */

/* What happens to a mirror, told to people and to programs: as a line in GLib's log, and as an event
 * whose name stays the same, whatever the line says.
 */

#ifndef DMIO_NOTICE_H
#define DMIO_NOTICE_H

#include <stdbool.h>

#include <glib.h>

/* dmio-control(7) describes each.  The table in notice.c has their names, and how grave they are. */
enum notice_kind {
  NOTICE_LEG_IN_SYNC,
  NOTICE_LEG_RECOVERING,
  NOTICE_LEG_PROGRESS,
  NOTICE_LEG_USED,
  NOTICE_LEG_OUT_OF_SYNC,
  NOTICE_LEG_FAILED,
  NOTICE_LEG_FAILED_BY_USER,
  NOTICE_LEG_STUCK,
  NOTICE_LEG_CHANGED,
  NOTICE_LEG_REPAIRED,
  NOTICE_LEG_MOVED,
  NOTICE_LEG_REMOVED,
  NOTICE_SPLIT_BRAIN,
  NOTICE_WRITES_LOST,
  NOTICE_WRITES_REFUSED,
  NOTICE_WRITES_RESUMED,
  NOTICE_LOG_COPY_FAILED,
  NOTICE_LOG_COPY_DAMAGED,
  NOTICE_LOG_COPY_USED,
  NOTICE_LOG_LOST,
  NOTICE_LOG_BACK,
  NOTICE_RECOVERY_PAUSED,
  NOTICE_RECOVERY_RESUMED,
  NOTICE_VOLUME_GROWN,
  NOTICE_SCRUB_BEGUN,
  NOTICE_SCRUB_DIFFERENCE,
  NOTICE_SCRUB_ENDED,
  NOTICE_LEG_WRONG,
  NOTICE_DATA_LOST,
  NOTICE_SUMS_COMPLETE,
  NOTICE_SUMS_COPY_FAILED,
  NOTICE_SUMS_COPY_USED,
  NOTICE_SUMS_LOST,
  NOTICE_LEG_UNREACHABLE,
  NOTICE_LEG_REACHABLE,
  NOTICE_LEG_HANGING,
  NOTICE_LEG_SLOW,
  NOTICE_LEG_UNRELIABLE,
  NOTICE_NO_FLUSH,
  NOTICE_REPLACE_STUCK,
  NOTICE_LOG_COPY_UNREACHABLE,
  NOTICE_LOG_COPY_REACHABLE,
  NOTICE_DAMAGE_LISTED,
  NOTICE_HEALTH_CHANGED,
  NOTICE_DATA_CHOSEN,
  NOTICE_DATA_UNVERIFIED,
  NOTICE_SPARE_USED,
  NOTICE_BACKUP_DONE,
  NOTICE_BACKUP_FAILED,
  NOTICE_SPACE_LOW,
  NOTICE_SPACE_ENOUGH,
  NOTICE_NO_TAKEOVER,
  NOTICE_TAKEOVER_POSSIBLE,
  NOTICE_LABEL_DAMAGED,
  NOTICE_LABEL_REPAIRED,
  NOTICE_SPARE_UNUSABLE,
  NOTICE_SPARE_USABLE,
  NOTICE_STATE_UNWRITABLE,
  NOTICE_STATE_WRITTEN,
  NOTICE_DEVICE_FAILED,
  NOTICE_DEVICE_MISUSED,
  NOTICE_DEVICE_OK,
  NOTICE_MEMBER_FENCED,
  NOTICE_BACKUP_FAILED_AGAIN,
  NOTICE_BACKUP_PRUNED,
  NOTICE_BACKUP_DAMAGED,
  NOTICE_SCHEDULE_WARNING,
  NOTICE_SNAPSHOT_DONE,
  NOTICE_SNAPSHOT_FAILED,
  NOTICE_SNAPSHOT_DELETED,
  NOTICE_SNAPSHOT_DEGRADED,
  NOTICE_SNAPSHOT_OK,
  NOTICE_ROLLED_BACK,
  NOTICE_REBUILD_STARTED,
  NOTICE_REBUILD_BLOCKED,
  NOTICE_MACHINE_MOVED,
  NOTICE_KINDS
};

struct notice {
  enum notice_kind kind;
  int leg;                      /* its number, or -1 */
  const char *name;             /* of the leg or of the copy of the log, or NULL */
  const char *message;
  bool unlogged;                /* the log gets no line of this */
};

extern const char *notice_name (enum notice_kind kind);
/* G_LOG_LEVEL_WARNING: somebody should look after it.  G_LOG_LEVEL_MESSAGE: good to know.
 * G_LOG_LEVEL_INFO: progress.
 */
extern GLogLevelFlags notice_level (enum notice_kind kind);

/* Its MESSAGE_ID in the journal of systemd: 32 hexadecimal digits. */
extern const char *notice_id (enum notice_kind kind);

/* Where the notices of one volume go.  FN gets all of them, and writes the log, too.  It is called by
 * any thread, with locks held, and must not wait or use the mirror.  FN NULL: GLib's log gets them.
 */
struct notice_sink {
  void (*fn) (void *context, const struct notice *notice);
  void *context;
};

extern void notice_tell (const struct notice_sink *sink, const struct notice *notice);

/* The same, with a message that is made here. */
extern void notice (const struct notice_sink *sink, enum notice_kind kind, int leg,
                    const char *name, const char *fmt, ...) G_GNUC_PRINTF (5, 6);

#endif /* DMIO_NOTICE_H */
