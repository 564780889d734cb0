/* dmio
 * Copyright the dmio authors
 * SPDX-License-Identifier: BSD-3-Clause
 */

/* The snapshots of a running volume (B6, B10).  The log's record lists them, and each place has a
 * copy of each.  A place is the folder beside a leg that is a file or on a machine, or a directory
 * that the user has given.  Any thread can call these functions, except for the first three.  False
 * or NULL comes with a message in *ERROR.
 */

#ifndef DMIO_VOLUME_SNAPSHOTS_SNAPSHOTS_H
#define DMIO_VOLUME_SNAPSHOTS_SNAPSHOTS_H

#include "backup/catalog.h"

struct snapshots;
struct volume;
struct volume_change;

/* For a volume with a log.  No job runs after snapshots_stop, which takes NULL. */
extern struct snapshots *snapshots_new (struct volume *v);
extern void snapshots_stop (struct snapshots *s);
extern void snapshots_free (struct snapshots *s);

/* The server is about to end: make the commands and jobs fail that take long.  S may be NULL. */
extern void snapshots_interrupt (struct snapshots *s);

/* These two return when they are recorded; a job does the rest.  With by_rule, an older
 * snapshot will be pruned, so the new one may borrow room in the log.
 */
extern bool snapshots_create (struct snapshots *s, struct volume_change *change, char **error);
extern bool snapshots_roll_back (struct snapshots *s, const char *name, char **error);
/* Make snapshots_roll_back fail in another thread.  False if it is too late for that. */
extern bool snapshots_cancel (struct snapshots *s, const char *name, char **error);
/* With overwrite, a rollback to it is given up, and its readers fail.  With by_rule, it is no error
 * that it stays for them.
 */
extern bool snapshots_delete (struct snapshots *s, struct volume_change *change, char **error);
/* Find the snapshots in DIRECTORY, and keep copies there.  A pending rollback does not prevent it.
 */
extern bool snapshots_use (struct snapshots *s, const char *directory, char **error);
/* Keep no more copies in the directory WHAT, or if that is not recorded, in TO.  Its files stay.
 * With overwrite they may be the last.
 */
extern bool snapshots_forget (struct snapshots *s, struct volume_change *change, char **error);
/* Another process has met rot AT NAME:OFFSET.  Returns when that is repaired or recorded. */
extern bool snapshots_repair (struct snapshots *s, const char *at, char **error);
/* Find out, for the status, which copies there are and how much room they take; and have the
 * missing ones made. */
extern void snapshots_refresh (struct snapshots *s);

/* STEM is that of catalog_files.  The point does not need S. */
extern struct point *snapshots_open (struct snapshots *s, const char *stem, char **error);

/* An idle device has no connection, so IS_ATTACHED is asked.  HOST is a word that only servers
 * share which see the same devices.  S may be NULL.
 */
typedef bool snapshot_is_attached (const struct volume *v, const struct catalog_entry *e);
extern void snapshots_watch_devices (struct snapshots *s, const char *host,
                                     snapshot_is_attached *is_attached);

struct snapshot_status {
  struct catalog_entry entry;
  const char *state; /* "making", "incomplete", "whole", "damaged" or "missing" */
  unsigned int copies;
  int64_t room; /* the most bytes that a copy shares with nothing, when last measured; or -1 */
};

struct snapshots_status {
  GArray *list; /* struct snapshot_status */
  char **locations;
  char *rollback;     /* the name of the snapshot, or NULL */
  char *failure;      /* why the last snapshot or rollback has not ended, or NULL */
  uint64_t left;      /* bytes that either has to go through */
  uint64_t to_copy;   /* bytes, for places that lack a copy */
  uint64_t to_verify; /* bytes, in copies that are being verified or repaired */
  bool is_full;       /* the log has no room for another snapshot of a rule */
  uint64_t verified;  /* such bytes since the start, without attempts that follow a failure */
};

/* Waits for no I/O.  S may be NULL. */
extern struct snapshots_status snapshots_get_status (struct snapshots *s);
extern void snapshots_status_clear (struct snapshots_status *status);
#define AUTO_SNAPSHOTS_STATUS                                                                      \
  __attribute__ ((cleanup (snapshots_status_clear))) struct snapshots_status

/* Around a client's or a backup's use of the volume, which a rollback excludes.  S may be NULL. */
extern bool snapshots_enter (struct snapshots *s, char **error);
extern void snapshots_leave (struct snapshots *s);

/* The same for a client.  nbdkit does not tell whether it has ended or was cut off. */
extern void snapshots_leave_client (struct snapshots *s, bool is_local);

/* For the watcher of the mirror, which does not wait; and after a leg was added or moved. */
extern void snapshots_review (struct snapshots *s, const struct dm_mirror_status *status);
extern void snapshots_follow_legs (struct snapshots *s);

/* What snapshots_can_spare remembers between its two calls.  The caller sets the first field. */
struct spare_check {
  const struct volume_change *change; /* whose client may hang up; or NULL */
  bool is_repeated;
  bool needs_copies; /* the place answers, so others have to be verified */
  uint64_t since;    /* clock_now from which a verification counts */
};

/* False if a snapshot needs the leg in SLOT; without a message while it is being copied from it.
 * The first call may read a whole copy of each.  The second, under the removal lock, only checks
 * that those copies still stay.
 */
extern bool snapshots_can_spare (struct snapshots *s, unsigned int slot, struct spare_check *check,
                                 char **error);

/* A scrub_extra, which verifies and repairs all copies. */
struct scrub_step;
extern bool snapshots_scrub (void *snapshots, struct scrub_step *step);

#endif /* DMIO_VOLUME_SNAPSHOTS_SNAPSHOTS_H */
