/* dmio
 * Copyright the dmio authors
 * SPDX-License-Identifier: BSD-3-Clause
 */

/* The copies of the log in the table of devices, for log-files-*.c.  The other files call
 * log-files-open.c.
 *
 * After the start, the lock owns the list.  It is held while a copy is opened or changed, so that
 * no copy is opened twice.  Only commands that change something and the return of a leg take it:
 * never a request, the status or 'fail'. It is taken after change_lock of the legs.
 */

#ifndef DMIO_VOLUME_MEMBERS_LOG_FILES_PRIVATE_H
#define DMIO_VOLUME_MEMBERS_LOG_FILES_PRIVATE_H

#include <pthread.h>
#include <sys/types.h>

#include "devices/sum-store.h"
#include "volume/members/log-files.h"

struct copy {
  struct device dev; /* first; its id is its location */
  enum planned_copy_kind kind;
  bool is_tried;         /* by log_files_open */
  bool is_closed_here;   /* not closed by the log, which would open it again */
  bool is_owed;          /* a sidecar that could not be created, and is tried again */
  bool is_superseded;    /* see struct planned_copy */
  bool has_cost_leg;     /* the start does without a sound leg, as this copy of it has failed */
  bool is_other;         /* it is not the file that the log has recorded there */
  char *leg;             /* id of the leg whose sidecar it is, or NULL */
  mode_t mode;           /* permissions to create it with; 0: do not */
  bool created;          /* by the start, or by the change that is under way */
  unsigned int reported; /* hash of the last report that it cannot be created; or 0 */
  struct stat made;      /* of the file that was created */
  off_t cut_at;          /* the old size if the file was only extended; else -1 */
  enum { GAP_NOT_KNOWN, IN_GAP, IN_NO_GAP } gap; /* see is_in_gap */
  char *lost;                                    /* what the start overwrites there, or NULL */
};

struct log_files {
  const struct params *params;
  const struct volume_owner *owner;
  struct devices *devices;
  struct claim *claim;
  struct legs *legs;
  struct dm_log *log;
  struct dm_sum *sums;
  struct sum_store store;
  bool in_sidecars; /* there was no log= */
  bool degraded;    /* see struct plan */

  pthread_mutex_t lock;
  struct command_context *cmd; /* of the thread that has the lock, or NULL */
  uint64_t not_before;         /* clock_now: no copy that log= names is tried earlier */
};

#define FOR_EACH_COPY(c, f) FOR_EACH_DEVICE (struct copy, c, (f)->devices, DEVICE_COPY)
#define IS_OPEN(c) ((c)->dev.region.bdev != NULL)

/* Report to the user that something was not done as asked. */
#define shortfall(f, ...) remark ((f)->owner, (f)->cmd, G_LOG_LEVEL_CRITICAL, __VA_ARGS__)

static inline struct log_files *
copies_lock (struct log_files *f, struct command_context *cmd)
{
  pthread_mutex_lock (&f->lock);
  f->cmd = cmd;
  return f;
}

static inline void
copies_unlock (struct log_files *const *f)
{
  (*f)->cmd = NULL;
  pthread_mutex_unlock (&(*f)->lock);
}

/* Hold the lock until the end of the scope. */
#define LOCK_COPIES(f, cmd)                                                                        \
  __attribute__ ((cleanup (copies_unlock), unused)) struct log_files *const locked =               \
    copies_lock (f, cmd)

/* Append a copy, NULL if the list is full; and close one and take it out. */
extern struct copy *copies_append (struct log_files *f, struct spec *spec, const char *leg);
extern void copies_drop (struct log_files *f, struct copy *c);
/* The copy at the path or URI, and sector, of SPEC; or NULL. */
extern struct copy *copies_find (struct log_files *f, const struct spec *spec);
/* An inspection of the location of the leg with this ID, which may have been removed. */
struct own_location {
  struct inspections *all;
  struct spec *region;
  const struct inspection *seen;
};

extern struct own_location own_location_of (struct log_files *f, const char *id);
extern void own_location_clear (struct own_location *o);

#define AUTO_OWN_LOCATION __attribute__ ((cleanup (own_location_clear))) struct own_location

/* False if a new copy at SPEC would have the name of a sidecar of a leg or of another copy, or if
 * one of its own sidecars would have the name of another copy.
 */
extern bool copies_check_name (struct log_files *f, const struct spec *spec, char **error);

/* As device_begin.  True if the copy is on the same device as a leg. */
extern bool copy_begin (struct log_files *f, struct copy *c, unsigned int flags);
/* True if what is SEEN at the place of C is not the KNOWN copy, going by LOG, which may be NULL. */
extern bool copy_is_other (const struct copy *c, const struct identity *known,
                           const struct inspection *seen, const struct membership *log);
/* copy_begin and device_end. */
extern int copy_open (struct log_files *f, struct copy *c, unsigned int flags, char **error);
/* Create its file with SECTORS, durably; and remove that again, unless it is to be KEPT. */
extern bool copy_create (struct copy *c, sector_t sectors, char **error);
extern void copy_settle (struct copy *c, bool kept);
/* While the mirror runs: open a copy, which is created if it does not exist and its mode is not 0.
 */
extern bool copy_open_or_create (struct log_files *f, struct copy *c, char **error);
/* Describe an open copy for the log; and add it to the log. */
extern struct dm_log_copy copy_describe (const struct copy *c);
extern void copy_give_to_log (struct log_files *f, struct copy *c);
/* For a sidecar: true if a symbolic link in the name of its leg leads to another file now. */
extern bool copy_is_left_behind (struct log_files *f, const struct copy *c);

/* Enlarge the file of this open copy of LOG, if the volume has outgrown it while it was absent.
 * True if the file was enlarged.
 */
extern bool copy_catch_up (struct log_files *f, struct copy *c, struct dm_log *log);
/* If the open copy is not a file, let the checksums use the rest of its region. */
extern void copy_offer_to_sums (struct log_files *f, struct copy *c);
/* With checksums: report if the copy has no room for them. */
extern void copy_report_no_sums (struct log_files *f, struct copy *c);

/* From log-files-change.c, for a running mirror. */

/* The log's status of a copy.  The number is UINT_MAX if the log does not know the copy. */
extern struct dm_log_copy_status copy_status (const struct log_files *f, const struct copy *c);
/* False if there can be no further copy at SPEC. */
extern bool copies_may_add (struct log_files *f, const struct spec *spec, char **error);
/* Open or create a new copy, check what it would overwrite, and claim it. */
extern bool copy_prepare (struct log_files *f, struct copy *c, char **error);
/* C could not be brought into use.  True if the log keeps it all the same. */
extern bool copy_keep_or_refuse (struct log_files *f, const struct copy *c, char **error);
/* Links to C are to lead to SUCCESSOR, or to any copy if that is NULL.  LEG_GOES: C is the sidecar
 * of a leg that is removed, too.
 */
extern bool copy_remove (struct log_files *f, struct copy *c, const struct copy *successor,
                         bool leg_goes, char **error);

/* From log-files-voters.c. */

/* OLD or SPEC may be NULL.  A failure does not undo a step that was made, and the same command goes
 * on from there.
 */
extern bool copies_change_voter (struct log_files *f, struct copy *old, struct spec *spec,
                                 char **error);

static inline bool
is_log_disk (const struct copy *c)
{
  return c->leg == NULL && c->dev.known.kind == IDENTITY_LABEL;
}

/* The start could open it only for reading. */
static inline bool
copy_is_read_only (const struct copy *c)
{
  return IS_OPEN (c) && !bdev_can_be_written (c->dev.region.bdev);
}

/* False if it leaves the table when it is absent at a start. */
static inline bool
copy_is_awaited (const struct copy *c)
{
  return c->dev.is_added ||
         (c->kind != COPY_LINKED && (c->kind != COPY_RECORDED || is_log_disk (c)));
}

#endif /* DMIO_VOLUME_MEMBERS_LOG_FILES_PRIVATE_H */
