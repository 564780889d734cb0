/* dmio
 * Copyright the dmio authors
 * SPDX-License-Identifier: BSD-3-Clause
 */

/* A mirrored volume as a user knows it: from a command line to an open mirror with its legs, the
 * copies of its log, their sidecar files and its term, and the commands that change it.  A process
 * can have any number of volumes.
 *
 * Functions that have an argument ERROR return false or NULL with a message in *ERROR, which must
 * be NULL before, to be freed with g_free.
 */

#ifndef DMIO_VOLUME_VOLUME_H
#define DMIO_VOLUME_VOLUME_H

#include "dm-mirror/dm-mirror.h"
#include "config/owner.h"

struct identity;
struct volume;

/*----------------------------------------------------------------------
 * The life of a volume: by one thread, in this order
 */

/* A volume without parameters.  OWNER is copied. */
extern struct volume *volume_new (const struct volume_owner *owner);

/* Check and store one parameter of nbdkit-dmio-plugin(1); then check that they go together. */
extern bool volume_configure (struct volume *v, const char *key, const char *value, char **error);
extern bool volume_configure_complete (struct volume *v, char **error);

/* This host has a guest's DEVICE.  Unless takeover= is given, the start takes the volume over for
 * that device, or is refused (G1).  To be called after volume_configure_complete.
 */
struct guest_device;
extern void volume_fetch_for (struct volume *v, const struct guest_device *device);

/* Open the legs and the copies of the log.  If that is refused, no leg was written and no new file
 * is left, and the volume can only be freed.  A start that has lost a copy of the log on its way is
 * repeated once, and then *V is a new volume with the same parameters.
 */
extern bool volume_assemble (struct volume **v, char **error);

/* After a refusal or a takeover, with retry=yes: true if a later start may succeed, because a
 * member is absent and no other host is known to serve the volume.
 */
extern bool volume_may_start_later (const struct volume *v);

/* All of the above for ARGS, which end with NULL.  Each is KEY=VALUE, or else a region. */
extern struct volume *volume_from_args (const char *const *args, const struct volume_owner *owner,
                                        char **error);

/* For an owner that has clients: see run_begin. */
extern void volume_begin_run (struct volume *v, const char *location);

/* End all threads that the devices have started, so that the process can fork. */
extern void volume_quiesce (struct volume *v);

/* Start the background jobs.  Requests and commands can follow. */
extern bool volume_start_jobs (struct volume *v, char **error);

/* For an owner that fills a new volume. volume_filled: all data is written and flushed, and
 * its properties are recorded; see record_set_source for SNAPSHOT.  Before that, volume_spoil makes
 * reads of the checksum block at SECTOR fail until it is written again; it needs checksums.
 */
extern bool volume_filled (struct volume *v, bool is_thick, bool has_4k_sectors,
                           const char *snapshot, char **error);
extern bool volume_spoil (struct volume *v, sector_t sector);

/* Stop in order, and close everything.  No request or command may be under way.  V may be NULL. */
extern void volume_free (struct volume *v);

/*----------------------------------------------------------------------
 * What it is: by any thread
 */

/* The absolute path of control=, or NULL.  Serving that socket is up to the owner. */
extern const char *volume_control_path (const struct volume *v);
extern bool volume_takes_over (const struct volume *v);

/* After volume_assemble: the name of the volume, or NULL; and whether the leg in SLOT has its own
 * log copy or a replica label.
 */
extern const char *volume_name (const struct volume *v);
extern bool volume_is_labelled (const struct volume *v, unsigned int slot);

/* For run.h; it may be NULL. */
extern struct run *volume_run (const struct volume *v);

/* The value that owner= has now, to be freed with g_free; or NULL. */
extern char *volume_socket_owner (const struct volume *v);

/* The UUIDs of this volume and of those that it is stacked on, at most DEPTH deep, with blanks
 * between them; to be freed with g_free.  Waits for their servers.
 */
extern char *volume_stack (const struct volume *v, unsigned int depth);

/* After volume_assemble: the mirror, for its geometry and status; the log, NULL with log=none; and
 * the number of the term.
 */
extern struct dm_mirror *volume_mirror (const struct volume *v);
extern struct dm_log *volume_log (const struct volume *v);
extern uint64_t volume_term (const struct volume *v);

/* For events.h and stats.h; and for scrub.h, after volume_start_jobs. */
extern struct events *volume_events (const struct volume *v);
extern struct stats *volume_stats (const struct volume *v);
extern struct scrub *volume_scrub (const struct volume *v);

/*----------------------------------------------------------------------
 * Requests: by any thread.  They work like those of dm-mirror.h, but fail after a takeover.
 */

/* The result of a request on each slot of the mirror. */
struct volume_outcome {
  unsigned int num_legs;
  struct dm_io_result results[DM_IO_MAX_REGIONS];
};

extern bool volume_io_read (struct volume *v, void *data, sector_t sector, sector_t count,
                            struct volume_outcome *outcome);
extern bool volume_io_write (struct volume *v, enum dm_io_op op, unsigned int flags,
                             const void *data, sector_t sector, sector_t count,
                             struct volume_outcome *outcome);
extern bool volume_io_flush (struct volume *v, struct dm_mirror_client *client,
                             struct volume_outcome *outcome);
extern int volume_io_extents (struct volume *v, sector_t sector, sector_t count,
                              struct bdev_extent *extents, int max);
extern int volume_io_prefetch (struct volume *v, sector_t sector, sector_t count);

/*----------------------------------------------------------------------
 * The commands of dmioctl(1): by any thread.  They wait until the change is durable.  If they
 * return false, nothing has changed.
 */

/* The arguments of a command; what it does not have is zero. */
struct volume_change {
  char *what;    /* a leg: its number, name or SPEC; a copy of the log: its number or SPEC */
  char *to;      /* its new location or name, or what replaces it */
  char *from;    /* scrub: the leg that is right */
  uint64_t rate; /* bytes per second; 0: no limit */
  bool full;     /* copy everything to the leg */
  bool repair;
  struct command_context cmd;
  const struct identity *recorded; /* of a spare that is used; NULL if the user has named it */
  bool by_rule;                    /* a retention rule creates or deletes the snapshot */
  /* NULL, or true once the client no longer waits for the answer. */
  bool (*is_abandoned) (const struct volume_change *change);
  GBytes *data; /* set by a command that reads; the caller releases it */
};
typedef bool volume_command (struct volume *v, struct volume_change *change, char **error);

extern volume_command volume_leg_fail;      /* what */
extern volume_command volume_leg_add;       /* what, full, cmd */
extern volume_command volume_leg_remove;    /* what */
extern volume_command volume_leg_replace;   /* what, to (NULL: cancel), full, cmd */
extern volume_command volume_leg_move;      /* what, to */
extern volume_command volume_leg_rename;    /* what, to */
extern volume_command volume_spare_add;     /* what, cmd */
extern volume_command volume_spare_remove;  /* what */
extern volume_command volume_set;           /* what: KEY=VALUE, for later starts */
extern volume_command volume_confirm;       /* no arguments: a majority still obeys this server */
extern volume_command volume_guest_begin;   /* no arguments; for these five see run.h */
extern volume_command volume_guest_expect;  /* what: the id of a device */
extern volume_command volume_guest_open;    /* the same, of one that a process has open */
extern volume_command volume_guest_look;    /* the same, and sets data (G3) */
extern volume_command volume_guest_end;     /* what: the id of a device */
extern volume_command volume_grow;          /* no arguments */
extern volume_command volume_enlarge;       /* what: the new size in bytes */
extern volume_command volume_upgrade;       /* no arguments */
extern volume_command volume_log_add;       /* what, cmd */
extern volume_command volume_log_remove;    /* what */
extern volume_command volume_log_move;      /* what, to, cmd */
extern volume_command volume_integrity_on;  /* no arguments */
extern volume_command volume_integrity_off; /* no arguments */
extern volume_command volume_scrub_start;   /* rate, repair, from */
extern volume_command volume_scrub_pause;   /* no arguments */
extern volume_command volume_scrub_resume;  /* no arguments */
extern volume_command volume_scrub_stop;    /* no arguments */
extern volume_command volume_backup_forget; /* what */
extern volume_command volume_backup_failed; /* what: why; empty if that is not known */

extern volume_command volume_snapshot_create;   /* what, to (a directory, or NULL), and more */
extern volume_command volume_snapshot_delete;   /* what, by_rule, cmd */
extern volume_command volume_snapshot_rollback; /* what */
extern volume_command volume_snapshot_cancel;   /* what */
extern volume_command volume_snapshot_use;      /* what (a directory) */
extern volume_command volume_snapshot_forget;   /* what (a directory), to, cmd */
extern volume_command volume_snapshot_repair;   /* what: NAME:OFFSET */
extern volume_command volume_snapshot_list;     /* no arguments */

/* For snapshots.h, after volume_start_jobs; NULL with log=none. */
extern struct snapshots *volume_snapshots (const struct volume *v);

/* For backup-targets.h, after volume_start_jobs. */
extern struct backups *volume_backups (const struct volume *v);
extern struct backup *volume_backup_begin (struct volume *v, const char *target, char **error);

/* 'rate', and 'pause' and 'resume'.  These do not wait. */
extern bool volume_resync_rate (struct volume *v, uint64_t rate, char **error);
extern bool volume_resync_pause (struct volume *v, bool paused, char **error);

#endif /* DMIO_VOLUME_VOLUME_H */
