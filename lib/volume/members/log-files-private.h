/* dmio
 * Copyright the dmio authors
 * SPDX-License-Identifier: BSD-3-Clause
 */

/* The copies in the table of devices, for log-files-open.c, and for the other log-files-*.c, which
 * call that.
 *
 * After the start the lock owns the list.  It is held while a copy is opened or changed, so that
 * none is opened twice.  Only commands that change something and the return of a leg take it: never
 * a request, the status or 'fail'.  It is taken after change_lock of the legs.
 */

#ifndef DMIO_VOLUME_MEMBERS_LOG_FILES_PRIVATE_H
#define DMIO_VOLUME_MEMBERS_LOG_FILES_PRIVATE_H

#include <pthread.h>
#include <sys/types.h>

#include "devices/sum-store.h"
#include "volume/members/log-files.h"

struct copy {
  struct device dev; /* first; its id is its place */
  enum planned_copy_kind kind;
  bool is_tried;         /* by log_files_open */
  bool is_closed_here;   /* and not by the log, which would open it again */
  bool is_other;         /* it is not the file that the log has recorded there */
  char *leg;             /* id of the leg whose sidecar it is, or NULL */
  mode_t mode;           /* permissions to create it with; 0: do not */
  bool created;          /* by the start, or by the change that is under way */
  unsigned int reported; /* a hash of the last reason that was told why it cannot be made; or 0 */
  struct stat made;      /* that file */
  off_t cut_at;          /* if it was created from remains: their size; else -1 */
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
  struct command_context *cmd; /* of who has the lock, or NULL */
  uint64_t not_before;         /* clock_now: no copy that log= names is tried earlier */
};

#define FOR_EACH_COPY(c, f) FOR_EACH_DEVICE (struct copy, c, (f)->devices, DEVICE_COPY)
#define IS_OPEN(c) ((c)->dev.region.bdev != NULL)

/* Tell the user of something that was not done as asked. */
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
/* What is at the leg with this ID now, which need not be a leg any more. */
struct own_location {
  struct inspections *all;
  struct spec *region;
  const struct inspection *seen;
};

extern struct own_location own_location_of (struct log_files *f, const char *id);
extern void own_location_clear (struct own_location *o);

#define AUTO_OWN_LOCATION __attribute__ ((cleanup (own_location_clear))) struct own_location

/* False if a new copy at SPEC would have the name of a sidecar of a leg or another copy, or the
 * other way round.
 */
extern bool copies_check_name (struct log_files *f, const struct spec *spec, char **error);

/* As device_begin; true if the copy is on the device of a region. */
extern bool copy_begin (struct log_files *f, struct copy *c, unsigned int flags);
/* That, and device_end. */
extern int copy_open (struct log_files *f, struct copy *c, unsigned int flags, char **error);
/* Create its file with SECTORS, durably; and remove that again, unless it is to be KEPT. */
extern bool copy_create (struct copy *c, sector_t sectors, char **error);
extern void copy_settle (struct copy *c, bool kept);
/* While the mirror runs: open a copy, which is created if it does not exist and its mode is not 0.
 */
extern bool copy_open_or_create (struct log_files *f, struct copy *c, char **error);
/* An open copy, as the log knows it; and tell the log of it. */
extern struct dm_log_copy copy_describe (const struct copy *c);
extern void copy_give_to_log (struct log_files *f, struct copy *c);
/* For a sidecar: true if a symbolic link in the name of its leg leads to another file now. */
extern bool copy_is_left_behind (struct log_files *f, const struct copy *c);

/* The volume may have grown without this open copy of LOG: if its file is too small now, make it
 * larger.  True if it has done so.
 */
extern bool copy_catch_up (struct log_files *f, struct copy *c, struct dm_log *log);
/* Let an open copy have checksums in its region, if it is no file. */
extern void copy_offer_to_sums (struct log_files *f, struct copy *c);
/* With checksums: tell the user if it has no room for them. */
extern void copy_report_no_sums (struct log_files *f, struct copy *c);

static inline bool
is_log_disk (const struct copy *c)
{
  return c->leg == NULL && c->dev.known.kind == IDENTITY_LABEL;
}

#endif /* DMIO_VOLUME_MEMBERS_LOG_FILES_PRIVATE_H */
