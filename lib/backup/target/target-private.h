/* dmio
 * Copyright the dmio authors
 * SPDX-License-Identifier: BSD-3-Clause
 */

/* The parts of a backup target. */

#ifndef DMIO_BACKUP_TARGET_PRIVATE_H
#define DMIO_BACKUP_TARGET_PRIVATE_H

#include "backup/label.h"
#include "backup/target/target.h"

/*----------------------------------------------------------------------
 * io.c
 */

/* AT counts from the start of REGION. */
extern bool backup_io (struct task *task, const struct io_region *region, enum dm_io_op op,
                       sector_t at, sector_t count, void *data);
/* Write each struct extent of BATCH, several at a time, and flush. */
extern bool backup_io_write (struct task *task, const struct io_region *image,
                             struct extents extents, const GPtrArray *batch);
extern struct byte_reader backup_io_reader (const struct io_region *region);
/* The digest of an extent of IMAGE; DIGEST_UNKNOWN if it has a bad sector, or is beyond the end. */
extern uint64_t backup_io_digest (struct task *task, const struct io_region *image,
                                  struct extents extents, uint64_t index);
/* Give the file of REGION at least that size, and make REGION all of it. */
extern bool backup_io_resize (struct task *task, struct io_region *region, sector_t sectors);
/* Open a sidecar or a clone for writing.  NULL with errno, and perhaps with a message in *WHY. */
extern struct block_device *backup_io_open (const char *path, char **why);

/*----------------------------------------------------------------------
 * metadata.c
 */

/* These two act in memory.  Extents that are new, or have another size, get no digest. */
extern bool backup_resize_table (struct backup_metadata *m, struct extents extents);
extern void backup_set_digest (struct backup_metadata *m, uint64_t index, uint64_t digest);

extern bool backup_write_header (struct backup_metadata *m, enum backup_state state);
/* As it is in memory, with the hash of the table that was read. */
extern bool backup_store_header (const struct backup_metadata *m);
extern bool backup_write_table (struct backup_metadata *m);
/* False if another backup has written the header since. */
extern bool backup_is_ours (const struct backup_metadata *m);

/* True if a clone has replaced the file at PATH, but its sidecar has not followed. */
extern bool backup_sidecar_lags (struct task *task, const char *path);
/* What is at the PATH of a sidecar.  A blank file is ours: a killed backup has made it. */
enum backup_sidecar { SIDECAR_IS_ABSENT, SIDECAR_IS_OURS, SIDECAR_IS_OTHER };
extern enum backup_sidecar backup_sidecar_at (const char *path);

/*----------------------------------------------------------------------
 * target-location.c.  L is locked.  PATH is its canonical path if it is a file, and else NULL.
 */

extern bool target_check_names (const struct location *l, const char *path, const char *sidecar);
/* See struct backup_hints. */
extern unsigned int target_measure_depth (const char *path);
/* L has no backup.  True if the mirror knows of none there, or the user may have moved it away. */
extern bool target_check_vanished (const struct location *l, const char *path,
                                   const struct target_options *o);
/* L has a backup with that header.  False if it is one that a missing disk used to hide. */
extern bool target_check_mounted (const struct location *l, const char *path,
                                  const struct target_options *o, const struct backup_header *h);
/* Never NULL, but the task fails if L cannot keep the points of KEEP, which may be NULL, or of M.
 */
extern struct history *target_open_history (const struct location *l, struct backup_metadata *m,
                                            const struct backup_keep *keep, unsigned int timeout);
/* Store the header of M with the rule KEEP. */
extern bool target_store_rule (const struct location *l, const char *path,
                               struct backup_metadata *m, const struct history *h,
                               const struct backup_keep *keep);

/*----------------------------------------------------------------------
 * space.c
 */

/* True if the image beside the folder F has room for BATCH, which has so many BYTES of data. */
extern bool backup_batch_fits (struct folder *f, struct extents extents, const GPtrArray *batch,
                               uint64_t bytes);
/* Free the room of an image that has never been whole. */
extern bool backup_empty_image (struct backup_metadata *m, const struct io_region *image);

/*----------------------------------------------------------------------
 * verify.c
 */

/* Quick checks for an outside write to IMAGE (B5): by state, mtime and samples; by samples alone.
 */
extern bool backup_is_suspect (const struct backup_metadata *m, const struct io_region *image);
extern bool backup_samples_differ (const struct backup_metadata *m, const struct io_region *image);
extern bool backup_has_recorded_mtime (const struct backup_metadata *m,
                                       const struct io_region *image);

/* How many bytes this update is to verify (B9); and verify the next so many. */
extern uint64_t backup_share (const struct backup_header *h);
extern bool backup_share_differs (struct backup_metadata *m, const struct io_region *image);

/* IS_CHOSEN has a bool for each extent. */
extern bool backup_chosen_differ (const struct backup_metadata *m, const struct io_region *image,
                                  const bool *is_chosen);

/* Read all of IMAGE.  *CHANGED gets the bytes of the extents that differ; they lose their digests.
 */
extern bool backup_verify (struct backup_metadata *m, const struct io_region *image,
                           uint64_t *changed);

/*----------------------------------------------------------------------
 * signatures.c.  H is changed only in memory.
 */

extern void signatures_read (struct backup_header *h, const struct io_region *image);
/* True if H has to be stored before EXTENT is written. */
extern bool signatures_expect (struct backup_header *h, const struct extent *extent);
/* True if somebody else has written to a signature in that extent. */
extern bool signatures_differ (const struct backup_header *h, const struct io_region *image,
                               uint64_t index);

/*----------------------------------------------------------------------
 * clone.c.  PATH is that of the backup, which the caller has locked.
 */

/* Fails if a foreign file has the name of the clone, or of its sidecar. */
extern bool clone_check_names (struct task *task, const char *path);
/* Returns the path of a clone of IMAGE, to be freed with g_free; NULL if there can be none. */
extern char *clone_make (struct task *task, const char *path, const struct block_device *image);
/* The clone and its sidecar are consistent, and replace the image OLD. */
extern bool clone_promote (struct task *task, const char *path, const struct stat *old);

/*----------------------------------------------------------------------
 * watch.c
 */

/* Signs of an outside write to a file or disk during the backup (B5): its mtime has moved between
 * our own writes, or inotify reports that another program has had it open.
 */
struct watch {
  int file;   /* -1: its mtime shows nothing */
  int events; /* -1: there are none */
  uint64_t mtime;
  unsigned int openers; /* an estimate, since equal events are merged */
  bool has_sign;
};

/* Watch BDEV, instead of any image before. */
extern void watch_image (struct watch *w, struct task *task, const struct block_device *bdev,
                         bool has_mtime);
extern void watch_end (const struct watch *w);
/* True if there has been a sign since watch_image, or one could have been missed.  Each write of
 * ours is between this and watch_resume.
 */
extern bool watch_poll (struct watch *w);
extern void watch_resume (struct watch *w);

/* verify.c: The damaged blocks of EXTENT get what the image has, if that is intact and not just a
 * hole (B9). */
extern void backup_keep_last_good (const struct backup_metadata *m, const struct io_region *image,
                                   struct extent *extent);

/*----------------------------------------------------------------------
 * target-plan.c
 */

#define OR_OVERWRITE "name another place, or say --overwrite if that may be lost"

enum target_plan {
  PLAN_START_AFRESH,
  PLAN_RESUME,        /* it holds the last backup of this volume, which may have grown since */
  PLAN_RECOVER_LABEL, /* older points need the image, so it gets a label without digests */
  PLAN_MOVE_LABEL,    /* the disk or export has been enlarged */
};

struct target {
  struct task *task;
  struct target_options o;
  struct devices *devices;
  struct location *location;
  char *path;              /* of a file that has a sidecar, or is to get one; else NULL */
  struct location *clone;  /* or NULL */
  bool is_cloned;          /* a clone was made, whether or not it could be opened */
  struct io_region *image; /* of the clone if there is one, else of the location */
  struct watch watch;      /* likewise */
  bool is_cloned_suspect;  /* the last image had signs of an outside write when it was cloned */
  struct backup_metadata meta;
  struct history *history;
  enum target_plan plan;
  uint64_t changed;            /* bytes of the last image that another program may have written */
  struct label last;           /* as it was found; without digests unless it was consistent */
  struct backup_damage damage; /* of the new image */
  uint64_t rotten;             /* bytes of the last image that are written again */
  bool is_resized;             /* the table has another size than the stored one */
  bool is_begun;
  GPtrArray *batch; /* struct extent */
  size_t batch_bytes;
  uint64_t sent;
};

/* Lock the target, and set its plan. */
extern bool target_plan (struct target *t);
/* Those that the new image has. */
extern struct extents target_planned_extents (const struct target *t);
extern bool target_check_room (const struct target *t);
/* True if its machine has to enlarge the export first. */
extern bool target_must_grow (const struct target *t);

/* The point that the update will make, as far as that is known before. */
extern struct retention_point target_next_point (void);

/* Unless it starts afresh: load the table, verify what is due, and set "last", "changed" and
 * "rotten". */
extern bool target_judge (struct target *t);
/* After that: false if the user has not allowed to overwrite what has changed. */
extern bool target_check_unchanged (const struct target *t);

#endif /* DMIO_BACKUP_TARGET_PRIVATE_H */
