/* dmio
 * Copyright the dmio authors
 * SPDX-License-Identifier: BSD-3-Clause
 */

/* What 'create', 'import' and 'backup' share.  They work on files, disks and exports directly,
 * without a server.  One thread at a time uses a task and all that belongs to it.
 */

#ifndef DMIO_OFFLINE_OFFLINE_H
#define DMIO_OFFLINE_OFFLINE_H

#include "block-device/term.h"
#include "devices/devices.h"
#include "volume/volume.h"

/* The timeout= of a volume on machines: a dead machine holds up clients for so many seconds. */
#define SHARED_TIMEOUT 5

/* The link to the program that runs such a command.  A function that fails sets the error of its
 * task, and returns false, NULL or 0.  If that value is also a normal result, the caller has to ask
 * task_is_ok.  The owner takes the error before it uses the task again.
 */
struct task {
  /* A line for the user.  Any thread may call this. */
  void (*report) (const char *fmt, ...) G_GNUC_PRINTF (1, 2);
  /* DONE of ALL bytes of an image are copied.  Both are 0 when the copy has ended. */
  void (*progress) (uint64_t done, uint64_t all);
  bool (*is_interrupted) (void);
  /* The device as which the volume UUID is attached on this host, and its *NAME; or NULL. */
  char *(*find_attached) (const char *uuid, char **name);
  /* The backup at the SPEC TARGET, of the volume UUID, does not have its digests.  May be NULL. */
  void (*found_damage) (const char *target, const char *uuid);
  char *error;
};

static inline bool
task_is_ok (const struct task *task)
{
  return task->error == NULL;
}

/* As refuse, but the first error stays: it is the cause of any other. */
#define task_fail(task, ...) refuse (task_is_ok (task) ? &(task)->error : NULL, __VA_ARGS__)

/* False if the task has failed, or fails here because the user has interrupted it. */
static inline bool
task_may_continue (struct task *task)
{
  return task->is_interrupted () ? task_fail (task, "interrupted") : task_is_ok (task);
}

/*----------------------------------------------------------------------
 * location.c: a location that is taken for a leg, a copy of the log or a backup
 */

enum location_type {
  WHOLE_FILE,   /* a regular file, or one that is to be made: its size can be chosen */
  WHOLE_DISK,   /* a block device: it gets a disk label */
  FIXED_REGION, /* an NBD export, or some sectors of a device */
};

struct location {
  struct task *task;
  struct device dev;    /* open from location_lock to location_close, unless the file is missing */
  struct device *trial; /* keeps dev open, unless it is a file */
  struct term_claim claim; /* of a leg server that has to be written */
  enum location_type type;
  uint64_t size;                      /* bytes, before the command; 0 if there was no file */
  unsigned int block_size;            /* likewise */
  char *holds;                        /* what is lost if the location is taken, or NULL */
  bool is_zero;                       /* all of it is known to read as zero */
  bool is_missing;                    /* there was no file */
  bool is_made, is_resized, is_taken; /* what has to be undone */
};

#define location_fail(l, fmt, ...)                                                                 \
  task_fail ((l)->task, "%s '%s': " fmt, (l)->dev.spec->what, (l)->dev.spec->text, ##__VA_ARGS__)

/* TEXT is a SPEC.  Nothing is opened yet. */
extern struct location *location_new (struct task *task, const char *text, bool is_log);
extern void location_free (struct location *l);

/* Open and lock the location; then set holds and is_zero.  Both fail if the location is in use.
 * Nothing is written.
 */
extern bool location_lock (struct location *l, struct devices *all);
extern bool location_inspect (struct location *l);
extern void location_close (struct location *l, struct devices *all);

/* If the location is on a leg server, have that server accept writes. */
extern bool location_claim (struct location *l);

/* Remove the sidecars of a mirror.  False if one is left; that is reported, and is no error. */
extern bool location_remove_sidecars (const struct location *l);

/* Make the file of a leg, or make it at least SIZE bytes large.  Nothing is lost yet. */
extern bool location_make (struct location *l, uint64_t size);

/* Discard what the location holds, and zero all of it if that is quick.  The file of a leg gets
 * SIZE bytes, unless SIZE is 0.
 */
extern bool location_take (struct location *l, uint64_t size);

/* Leave the location empty, or remove its file.  It is closed, and no server has it open.  A
 * failure is only reported.
 */
extern void location_undo (struct location *l);

/*----------------------------------------------------------------------
 * member.c: what a named file or disk says about its mirror.  Nothing is written or locked.
 */

/* As inspection_expand; but a disk that has been formatted for something else is no leg. */
extern struct spec *member_expand (struct inspections *all, const struct spec *given);

/* Returns the own log copy of the leg GIVEN, or NULL.  *LEG, unless LEG is NULL, is set to the
 * region that GIVEN means.  Both are to be released.
 */
extern struct spec *member_find_log (struct inspections *all, struct spec *given,
                                     struct spec **leg);

/* Opens the device of SPEC, as inspect_open_with does. */
extern struct block_device *member_open (const struct spec *spec, char **error);

/* What the copy of the log at LOG says, or NULL. */
extern struct membership *member_read_membership (const struct spec *log);

/* True if REGION is a file whose size or mtime is not what the log has recorded for LEG. */
extern bool member_was_changed (const struct spec *region, const struct log_leg_description *leg);

/*----------------------------------------------------------------------
 * own-volume.c: a volume in this process, which is being made or is only read (L9)
 */

/* The caller sets the fields up to the empty line, and the others to zero. */
struct own_volume {
  struct task *task;      /* only to report a takeover */
  GLogLevelFlags least;   /* the least level of the messages that are kept */
  bool fills, is_dry_run; /* see struct volume_owner */

  struct volume *volume; /* NULL if it is refused */
  char *error;           /* then: why */
  GMutex lock;           /* owns the messages while the volume has threads */
  GPtrArray *messages;
};

/* Assemble the volume with these PARAMETERS.  *OWN is to be cleared in any case. */
extern bool own_volume_open (struct own_volume *own, const GPtrArray *parameters);
extern void own_volume_clear (struct own_volume *own);

/* A new array of parameters, which frees them, with region= for LEGS and log= for LOGS. */
extern GPtrArray *own_volume_parameters (const GPtrArray *legs, const GPtrArray *logs);
/* Append KEY=VALUE to such an array. */
extern void own_volume_add (GPtrArray *parameters, const char *key, const char *value);

#endif /* DMIO_OFFLINE_OFFLINE_H */
