/* dmio
 * Copyright the dmio authors
 * SPDX-License-Identifier: BSD-3-Clause
 */

/* The backup targets of a volume: what the record in the log says of each, and which are being
 * brought up to date.  A target is only a name here, and is never opened (B1).  Any thread can call
 * these functions.  False or NULL comes with a message in *ERROR.
 */

#ifndef DMIO_VOLUME_BACKUP_TARGETS_H
#define DMIO_VOLUME_BACKUP_TARGETS_H

#include "volume/backup-delta.h"
#include "volume/registry.h"

struct backups;
struct backup;

struct backups_options {
  struct dm_mirror *mirror;
  struct dm_log *log;
  struct registry *registry;
  struct trackers *trackers;
  struct events *events;
};

extern struct backups *backups_new (const struct backups_options *options);
/* None may be running.  ALL may be NULL. */
extern void backups_free (struct backups *all);

struct backup_status {
  char *target;
  uint64_t instant; /* of its last whole image, in nsec since 1970; 0: there was none */
  uint64_t age;     /* of that, in seconds */
  bool is_whole;    /* it still has that image */
  bool is_running;
  char *failure; /* of the last attempt with this server, or NULL */
};

/* Of struct backup_status, to be freed with g_array_unref.  ALL may be NULL.  Waits for no I/O. */
extern GArray *backups_list (struct backups *all);

extern bool backups_forget (struct backups *all, const char *target, char **error);

/* One backup.  Its thread has the delta until backup_end; FAILURE is NULL if it has succeeded. */
extern struct backup *backup_begin (struct backups *all, const char *target, char **error);
extern struct delta *backup_delta (const struct backup *b);
extern void backup_end (struct backup *b, const char *failure);

/* Record, durably, that the target has a whole image of INSTANT; 0: that it has none any more. */
extern bool backup_record (struct backup *b, uint64_t instant, char **error);

#endif /* DMIO_VOLUME_BACKUP_TARGETS_H */
