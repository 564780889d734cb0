/* dmio
 * Copyright the dmio authors
 * SPDX-License-Identifier: BSD-3-Clause
 */

/* What the files of struct snapshots share. */

#ifndef DMIO_VOLUME_SNAPSHOTS_SNAPSHOTS_PRIVATE_H
#define DMIO_VOLUME_SNAPSHOTS_SNAPSHOTS_PRIVATE_H

#include "base/clock.h"
#include "dm-log/record.h"
#include "volume/registry.h"
#include "volume/snapshots/snapshots.h"
#include "volume/volume-private.h"
#include "volume/volume.h"

/* Holes are sought in ranges of this size first, since each question can be a round trip. */
#define HOLE_SECTORS ((sector_t)1 << 19)
/* The end of a connection is noticed a moment after its client has ended. */
#define LEAVING_NSEC NSEC_PER_SEC

/* Seconds for a machine that may be dead.  The end of the server waits for that. */
#define SEARCH_TIMEOUT 3

#define ROLLBACK_CANCELLED "the rollback is cancelled, and nothing was changed"

struct place {
  char *location;    /* for folder_new */
  int slot;          /* of its leg; or -1 */
  bool is_ready;     /* it answers, and its leg is in sync */
  bool is_listed;    /* the same, or its leg is short of space, which a deletion has to free */
  bool is_low;       /* its leg is short of space */
  bool is_successor; /* its leg is to replace another */
  bool is_former;    /* its leg has left, or it is another mirror's, so it is only read */
  bool is_fenced;    /* its leg is in sync, but its machine obeys another host */
  int error;         /* of the listing, or 0 */
  char **files;
  uint64_t identity; /* see folder_identity */
  bool has_alias;    /* another leg or directory leads to its folder, and is no place of its own */
};

#define FOR_EACH_PLACE(p, places)                                                                  \
  for (struct place * (p) = (void *)(places)->data; (p)->location != NULL; (p)++)

struct snapshots {
  struct volume *v;
  unsigned int timeout; /* seconds for which a client may wait for a place */
  struct job *maker, *copier, *roller;
  struct snapshot_readers *readers;
  struct snapshot_leases *leases;

  bool is_stopping;   /* atomic, as are the next five */
  bool is_search_due; /* a command waits for the copier to look on former legs */
  uint64_t left, copied, to_verify, verified_bytes;
  unsigned int cancels;            /* of replaces, which are verifying */
  struct making *making;           /* handed to the maker */
  struct scrubbing *scrubbing;     /* the scrub's */
  uint64_t retry_nsec, measure_at; /* the copier's */

  /* In this order, and before the lock of the record.  They are held over I/O. */
  pthread_mutex_t command_lock, repair_lock, survey_lock;

  pthread_mutex_t lock;     /* owns the rest; only that of the log is taken under it */
  GArray *places;           /* as they were seen last */
  GHashTable *rooms;        /* bytes by id */
  GHashTable *merged;       /* a set: see places_note_merged */
  GHashTable *verified;     /* clock_now by copy: see snapshots-spare.c */
  GHashTable *unverifiable; /* the set of copies whose last verification has failed */
  uint64_t followed_at;     /* clock_now of the last snapshots_follow_legs */
  uint64_t making_id;       /* or 0 */
  uint64_t failed_id;       /* the last that this server has left incomplete; or 0 */
  char *failure, *copy_failure;
  char *ending;     /* the snapshot of the rollback whose end is being recorded, or NULL */
  GSList *requests; /* the rollbacks that can still be cancelled */
  unsigned int users;
  uint64_t cut_off_until; /* clock_now until which a client may return */
  bool is_closed;         /* to users, until a rollback is recorded */
  uint64_t legs_seen;     /* a digest of their states */
  bool is_space_low, has_leftover;
};

/* snapshots.c */

extern GArray *snapshots_catalog (const struct snapshots *s);
extern struct catalog_entry snapshots_find (const struct snapshots *s, const char *name,
                                            uint64_t id);
/* False also if the snapshot has been deleted, unless STATE is CATALOG_NONE. */
extern bool snapshots_set_state (struct snapshots *s, uint64_t id, enum catalog_state state,
                                 char **error);
/* Set a text that the lock owns to a copy of TEXT, which may be NULL. */
extern void snapshots_set_text (struct snapshots *s, char **field, const char *text);
extern bool snapshots_exist (const struct snapshots *s);
extern bool snapshots_is_making (struct snapshots *s);
/* For the label of E. */
extern struct backup_header snapshots_header (const struct snapshots *s,
                                              const struct catalog_entry *e);
extern void snapshots_measure (struct snapshots *s);
extern bool snapshots_may_go_on (const struct snapshots *s, char **error);
/* True if the client of CHANGE, which may be NULL, has hung up. */
extern bool snapshots_is_abandoned (const struct volume_change *change);
/* For repairs, which need no report of rot. */
extern struct point *snapshots_open_entry (struct snapshots *s, const struct catalog_entry *e,
                                           char **error);

/* snapshots-readers.c */

extern void readers_start (struct snapshots *s);
extern void readers_stop (struct snapshots *s);
extern void readers_unref (struct snapshot_readers *all);
/* The rot that the point meets is repaired.  Only a client keeps the snapshot from being deleted.
 */
extern struct point *readers_open (struct snapshots *s, uint64_t id, bool is_client, char **error);
/* Returns when all rot that was met so far is repaired or recorded. */
extern void readers_repair (struct snapshots *s);
/* Around a deletion, under the command lock.  False if the snapshot is being read. */
extern bool readers_exclude (struct snapshots *s, const struct catalog_entry *e);
extern void readers_admit (struct snapshots *s);
extern unsigned int readers_count (struct snapshots *s, uint64_t id);

/* snapshots-leases.c */

/* Returns the job, which is to run whenever a client has come or gone. */
extern struct job *leases_start (struct snapshots *s);
extern void leases_stop (struct snapshots *s);
extern void leases_free (struct snapshot_leases *l);
/* For how many seconds a reader of an earlier server keeps the snapshot; or 0. */
extern unsigned int leases_seconds_left (struct snapshots *s, uint64_t id);

/* snapshots-directories.c.  Those with S need the command lock. */

/* For struct folder_options. */
extern unsigned int directories_mount_depth (const struct record *record, const char *location);
/* True if several disks may take turns there. */
extern bool directories_is_rotated (const struct record *record, const char *location);
extern void directories_remove (struct record *record, const char *location);

/* What a new snapshot does to the directories.  These are locations of folders. */
struct directory_change {
  char *named; /* or NULL */
  bool is_new;
  GPtrArray *obsolete; /* to be removed when the snapshot is recorded */
};

/* The first sets the first two fields, and the second adds to the last. */
extern bool directories_add (struct snapshots *s, const char *directory, struct directory_change *c,
                             char **error);
extern bool directories_review (struct snapshots *s, const struct directory_change *c,
                                char **error);
/* The snapshot is refused.  A new directory stays only if it is needed, which is added to *ERROR.
 */
extern void directories_undo (struct snapshots *s, const struct directory_change *c, char **error);

/* snapshots-places.c.  The arrays have struct place, and are the caller's. */

/* List the places, remove the files of deleted snapshots, and set the health. */
extern GArray *places_survey (struct snapshots *s);
/* The same, with the retired replicas that may have what all other places lack.  This may
 * wait for dead machines.  Sets *IS_AWAITED if any that was asked is away.
 */
extern GArray *places_survey_with_retired (struct snapshots *s, bool *is_awaited);
/* As they were seen last; and their locations, those that have answered first. */
extern GArray *places_get (struct snapshots *s);
extern char **places_locations (struct snapshots *s);

/* The files at LOCATION; NULL if it does not answer within so many SECONDS. */
extern char **places_list (const char *location, unsigned int seconds);

/* Remove the images beside legs that are short of space.  False if there are none. */
extern bool places_remove (struct snapshots *s, const struct catalog_entry *e);

/* What is known of a damaged snapshot: the copy at the location TARGET has each extent right that
 * the one at SOURCE has; or, with EVERY_SOURCE, all extents.  NO_SOURCE only says that a repair has
 * been tried.
 */
#define EVERY_SOURCE "every"
#define NO_SOURCE "none"
extern void places_note_merged (struct snapshots *s, const struct catalog_entry *e,
                                const char *target, const char *source);
extern bool places_are_merged (struct snapshots *s, const struct catalog_entry *e,
                               const char *target, const char *source);
extern void places_forget_merged (struct snapshots *s, const struct catalog_entry *e);

extern bool place_has (const struct place *p, const struct catalog_entry *e);
extern bool place_lacks (const struct place *p, const struct catalog_entry *e);
/* True if P has a copy to which that at the location SOURCE can add nothing. */
extern bool place_covers (struct snapshots *s, const struct place *p, const char *source,
                          const struct catalog_entry *e);
/* Of a copy in a hash table, to be freed with g_free. */
extern char *place_key (const struct place *p, const struct catalog_entry *e);
extern unsigned int places_count (const GArray *places, const struct catalog_entry *e);
/* IS_URGENT: clients wait for it. */
extern struct folder *place_open (const struct snapshots *s, const struct place *p, bool is_urgent);

/* snapshots-copies.c */

/* Make the image durable, and then give it its label.  Returns 0 or an errno. */
extern int copies_seal (struct folder *f, const struct catalog_entry *e, const struct label *label);
/* Repair FOLDER_MAX_WORK bytes from OFFSET on in all copies, or record the snapshot as damaged. */
extern void copies_repair_at (struct snapshots *s, uint64_t id, uint64_t offset);
/* DATA is what the copies have of an extent.  True if the volume has supplied what was wrong. */
extern bool copies_complete_from_volume (struct dm_mirror *m, const struct point *p, uint64_t index,
                                         void *data);
/* Read and repair the whole copy at PLACE, until CHANGE is abandoned.  Returns 0 or an errno. */
extern int copies_verify (struct snapshots *s, const struct place *place,
                          const struct catalog_entry *e, const struct volume_change *change);
/* If all labels are damaged, make one again from its image.  False if that has to be tried again.
 * The snapshot must not be recorded as damaged then, which would forbid it.
 */
extern bool copies_rebuild_label (struct snapshots *s, const struct catalog_entry *e);
extern void copies_end_scrub (struct snapshots *s);
extern job_fn copies_job;

/* snapshots-spare.c */

/* False if OLD may have a part of the snapshot that no other place has. */
extern bool places_can_spare (struct snapshots *s, const GArray *places, const struct place *old,
                              const struct catalog_entry *e);
/* False unless each snapshot at OLD has a verified copy that stays.  See snapshots_can_spare. */
extern bool places_verify_others (struct snapshots *s, const char *old,
                                  const struct spare_check *check, char **error);

/* snapshots-room.c.  PLACE is as it was listed before the copies began, the newest first. */

/* False if there is surely too little room for a copy of E. */
extern bool copy_may_fit (struct snapshots *s, const struct place *place,
                          const struct catalog_entry *e);
/* LACKING has found no room.  If a replace waits for it, remove the new copies, and return true. */
extern bool copy_take_back (struct snapshots *s, const struct place *place,
                            const struct catalog_entry *lacking);

/* snapshots-make.c */
extern job_fn make_job;

/* snapshots-restore.c: false if the volume could not become P, or once the atomic *IS_CANCELLED is
 * set; and make it so, durably. */
extern bool restore_check (struct snapshots *s, struct point *p, const bool *is_cancelled,
                           char **error);
extern bool restore_volume (struct snapshots *s, struct point *p, char **error);

/* snapshots-rollback.c */
extern void rollback_start (struct snapshots *s);
extern void rollback_stop (struct snapshots *s);
extern bool rollback_end (struct snapshots *s, char **error);
extern job_fn rollback_job;

/* Take command_lock.  False if a rollback holds it and stalls, as when writes wait for a quorum. */
extern bool snapshots_lock_commands (struct snapshots *s, char **error);

#endif /* DMIO_VOLUME_SNAPSHOTS_SNAPSHOTS_PRIVATE_H */
