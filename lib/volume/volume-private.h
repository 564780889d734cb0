/* dmio
 * Copyright the dmio authors
 * SPDX-License-Identifier: BSD-3-Clause
 */

/* What the files of struct volume share: volume.c (life cycle and requests), start.c and apply.c
 * (the start), and reconfigure*.c (the commands).  Each calls only the files named after it.  The
 * volume's jobs read these fields, too.  The fields do not change after volume_assemble, and each
 * module behind them has its own locks.
 */

#ifndef DMIO_VOLUME_PRIVATE_H
#define DMIO_VOLUME_PRIVATE_H

#include "cluster/claim.h"
#include "config/owner.h"
#include "config/params-source.h"
#include "devices/labelling.h"
#include "dm-mirror/dm-mirror.h"
#include "inspect/inspect.h"
#include "volume/events.h"
#include "volume/members/log-files.h"
#include "volume/scrub/scrub.h"

struct inventory_member;
struct rebuild_plan;

struct volume {
  struct volume_owner owner;
  struct volume_owner given_owner; /* as volume_new has got it */
  struct params params;
  struct params_source *source;
  GPtrArray *arguments;   /* the keys and values of volume_configure, in turn */
  char *guest;            /* the id of the device for which it is fetched (G1), or NULL */
  bool is_guest_incoming; /* of that device */
  bool may_be_older;      /* only the user's word says that its members are the newest */
  struct scheduler *scheduler;
  struct events *events;
  struct stats *stats;
  struct trackers *trackers;
  struct claim *claim;
  uint64_t claimed_at;   /* when the term was claimed, in nsec of CLOCK_BOOTTIME */
  struct reader *reader; /* only with readonly=yes and a log */
  struct devices *devices;
  struct legs *legs;
  struct log_files *files; /* NULL with log=none, as are the next ten */
  struct closing *closing;
  struct registry *registry;
  struct spares *spares;
  struct returns *returns;
  struct labels *labels;
  struct run *run;             /* NULL with readonly=yes, too */
  struct cluster *cluster;     /* NULL unless it is on machines */
  struct rebuilder *rebuilder; /* likewise, and NULL for maintenance */
  struct dm_log *log;
  struct dm_sum *sums;
  struct dm_mirror *mirror;
  bool in_sidecars;     /* see struct plan */
  bool may_start_later; /* see volume_may_start_later */
  struct scrub *scrub;  /* from volume_start_jobs on, as is the next */
  struct health_events *health;
  struct reach *reach;         /* likewise, with a majority log */
  struct backups *backups;     /* likewise, if there is a log */
  struct snapshots *snapshots; /* likewise */

  /* Held from the last checks until a leg or a directory for snapshots is given up. */
  pthread_mutex_t removal_lock;
};

#define VOLUME_RECONNECT_WINDOW_NSEC (120 * NSEC_PER_SEC)

#define VOLUME_QUORUM_OF_ONE                                                                       \
  "a write is acknowledged when one leg has it, so the loss of that machine can lose it; three "   \
  "legs or quorum=2 prevent that"

/* False if no command may begin.  With NEEDS_COPY, a copy of the log must be writable. */
extern bool volume_may_change (struct volume *v, bool needs_copy, char **error);
/* From now on this thread probes paths with the timeout of VOLUME. */
extern void volume_set_probe_timeout (void *volume);
extern bool volume_is_writable (const struct volume *v, char **error);
/* End a command: wake the jobs of an idle mirror, so that they see the change.  Returns OK. */
extern bool volume_end_change (struct volume *v, bool ok);
/* True if SPEC is a whole disk that has a disk label, or is to get one. */
extern bool volume_labels_disk (const struct volume *v, const struct spec *spec);
/* The slot of the leg that the user calls TEXT, or -1. */
extern int volume_find_leg (struct volume *v, const char *text, char **error);
/* See log_files_open_for_leg. */
extern int volume_open_copies (struct volume *v, const char *id, char **error);

/* The callbacks of spares_new, returns_new and rebuilder_new. */
extern bool volume_use_spare (struct volume *v, const char *what, const char *spare,
                              const struct identity *recorded, char **error);
extern bool volume_remove_replaced (struct volume *v, unsigned int slot, char **error);
extern bool volume_rebuild (struct volume *v, const struct rebuild_plan *plan, char **error);
extern bool volume_follow_member (struct volume *v, const struct inventory_member *m,
                                  const char *to, char **error);

/* start.c: One try of volume_assemble.  *HAS_LOST_COPY: it has failed, and another may do without a
 * copy of the log that has gone meanwhile.
 */
extern bool start_volume (struct volume *v, bool *has_lost_copy, char **error);

/* apply.c: The first half of a start: find the members, and open them as the plan says (L6).  The
 * plan is made again if NBD servers report something new, or if a log has changed before it was
 * locked.  Nothing is written, except disk labels on the empty disks of a new mirror.
 */

/* All zero at first. */
struct application {
  struct named_members given;
  struct inspections *seen;
  struct plan *plan;
  struct labelling labels;
  struct start_watchdog *start_watchdog;
};

/* Sets the devices, legs and files of V.  *A is to be cleared in any case. */
extern bool apply_open (struct application *a, struct volume *v, char **error);

/* Raising the term on leg servers ends the old server.  So this first looks for faults of the legs
 * that would refuse the start (Q5).  It goes by a log that the old server may still change.
 */
extern bool apply_precheck (const struct application *a, struct volume *v, char **error);

/* After the claim: a member whose leg server has not accepted the term is closed as missing. */
extern void apply_close_unclaimed (const struct application *a, struct volume *v);

/* Unless the volume HAS_STARTED, remove new files, and close the disks to undo disk labels. */
extern void apply_end (struct application *a, struct volume *v, bool has_started);

/* quorum.c: Which legs count for the quorum (Q10).  All need a log. */

/* Before the mirror is made. */
extern void quorum_follow_record (struct volume *v);
/* Before a leg that may not be on a leg server is added or moved to. */
extern bool quorum_expect_stranger (struct volume *v, char **error);
/* Tell the user if other hosts cannot use the leg in SLOT.  CMD may be NULL. */
extern void quorum_remark_on_leg (struct volume *v, unsigned int slot, struct command_context *cmd);
/* False if writes would wait, now or on the next server.  The mirror itself checks whether it can
 * fail a leg now.  RECORD has a new quorum=.
 */
extern bool quorum_may_fail (struct volume *v, unsigned int slot, char **error);
extern bool quorum_may_remove (struct volume *v, unsigned int slot, char **error);
extern bool quorum_may_record (struct volume *v, const struct record *record, char **error);

/* reach.c: Finds out whether leg servers take new connections: see bdev_reach. */

/* NULL unless the volume is writable and has a majority log.  R may be NULL but in reach_free. */
extern struct reach *reach_new (struct volume *v);
/* For the watcher of the mirror. */
extern void reach_review (struct reach *r, const struct dm_mirror_status *status);
extern void reach_stop (struct reach *r);
extern void reach_free (struct reach *r);

/* health-events.c: Turns changes of the mirror's health into events (H1), and has the scrub save a
 * list of damage that has changed.
 */
struct health_events;

/* Before dm_mirror_start.  TIMEOUT is timeout=, in seconds. */
extern struct health_events *health_events_new (struct volume *v, unsigned int timeout);
/* After dm_mirror_free. */
extern void health_events_free (struct health_events *h);

/* no-log.c: A start with log=none must not serve legs that differ according to a log. */

/* True if the N REGIONS have no sidecar log, or if that log says that they are identical. */
extern bool no_log_is_allowed (struct inspections *all, struct spec *const *regions, unsigned int n,
                               const struct volume_owner *owner, char **error);

/* reader.c: What a volume with readonly=yes needs besides overlays (M4).  It holds no term, and NBD
 * servers have no locks, so nothing keeps a writer away from a log on such servers.  But a writer
 * records its start in the log before it writes a leg.  So a read is valid if the superblocks are
 * unchanged after it.
 */
struct reader;

/* To be called before the log is loaded from these COPIES, which are overlays.  The result is to be
 * freed with g_free; NULL if a writer has started since the copies were opened.  Any thread can
 * call the other functions.
 */
extern struct reader *reader_new (const struct volume_owner *owner, struct claim *claim,
                                  unsigned int num_copies, const struct dm_log_copy *copies,
                                  char **error);

/* To be called after a read.  False if the superblocks cannot be read, or if a writer has started,
 * in which case the claim is lost.  True if READER is NULL.
 */
extern bool reader_is_alone (struct reader *reader);

/* The owner's sink, except that notices of repairs add that nothing was written. */
extern struct notice_sink reader_sink (struct reader *reader);

#endif /* DMIO_VOLUME_PRIVATE_H */
