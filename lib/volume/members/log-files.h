/* dmio
 * Copyright the dmio authors
 * SPDX-License-Identifier: BSD-3-Clause
 */

/* Where the copies of a volume's log are: in files, on block devices or on NBD exports.  They are
 * the ones that log= names or, without log=, a sidecar of each leg that is a file. dm-log.h deals
 * with their contents.
 */

#ifndef DMIO_VOLUME_MEMBERS_LOG_FILES_H
#define DMIO_VOLUME_MEMBERS_LOG_FILES_H

#include "dm-sum/dm-sum.h"
#include "volume/members/legs.h"

struct log_files;

/*----------------------------------------------------------------------
 * The start: by one thread, in this order
 */

/* The arguments must live as long as the result. */
extern struct log_files *log_files_new (const struct params *params,
                                        const struct volume_owner *owner, struct devices *devices,
                                        struct claim *claim, struct legs *legs);

/* After legs_begin: make the table match PLAN, and begin to connect to its new servers.  After
 * legs_open: open all new copies.
 */
extern void log_files_begin (struct log_files *f, const struct plan *plan,
                             struct inspections *seen);
extern bool log_files_open (struct log_files *f, const struct plan *plan, char **error);

/* For the final plan: false if no copy exists or can be created. */
extern bool log_files_suffice (struct log_files *f, const struct plan *plan, char **error);

/* Set LIST to the open copies that this start has CREATED, or to the others; their strings belong
 * to F.  Returns how many.
 */
extern unsigned int log_files_get (struct log_files *f, bool created, struct dm_log_copy *list);
/* Refuse any copy whose contents must not be overwritten with a log.  A start BY_MAJORITY goes on
 * without such a copy if that is on a server (Q5).
 */
extern bool log_files_check (struct log_files *f, bool by_majority, char **error);
/* The names of all copies, for a message, to be freed with g_free. */
extern char *log_files_names (struct log_files *f);
/* The sectors of the smallest copy with a fixed size; UINT64_MAX if no copy has one. */
extern sector_t log_files_least_room (struct log_files *f);
/* Enlarge the files of copies that the volume has outgrown, and notify LOG. */
extern void log_files_catch_up (struct log_files *f, struct dm_log *log);
/* Learn from the loaded LOG which of the missing copies are disks, since a read error may have kept
 * that from the plan.  No file is created for those, and they are known when they return.
 */
extern void log_files_expect_disks (struct log_files *f, struct dm_log *log);

/* Check that the copies that exist have at least LEAST sectors, and create the others with SECTORS,
 * durably.  With degraded=yes, one that log= names may be created later.
 */
extern bool log_files_create (struct log_files *f, sector_t least, sector_t sectors, char **error);
/* The start is refused after all: remove those files again. */
extern void log_files_remove_created (struct log_files *f);
/* Before the mirror is made.  Returns the checksums, with so many bytes of CACHE, which the caller
 * frees before F.
 */
extern struct dm_sum *log_files_attach (struct log_files *f, struct dm_log *log, uint64_t cache);
/* For integrity=off: remove the checksums. */
extern void log_files_remove_sums (struct log_files *f);

/* After devices_free. */
extern void log_files_free (struct log_files *f);

/*----------------------------------------------------------------------
 * By any thread.  These wait for each other, and for I/O.  ID is the id of a leg.  CMD is NULL if
 * no user has asked.
 */

/* Open those copies that may have been used with this leg, which is about to return, and give them
 * to the log.  Returns what struct dm_mirror_admission has as copies; or -ESTALE if another file,
 * which has not been read yet, is in the place of one.
 */
extern int log_files_open_for_leg (struct log_files *f, const char *id, char **error);
/* The number of copies that log= names and that are not open; with RETRY, after another
 * attempt to open them.  Unless MIRROR is NULL, its status shows the result.
 */
extern unsigned int log_files_unopened (struct log_files *f, struct dm_mirror *mirror, bool retry);
/* For legs_follow_disk, with F as CONTEXT: the copy on that disk follows, too. */
extern legs_follower log_files_follow_leg;

/* If the copy on the disk of this leg is closed, open it again, on the disk that is the leg now.
 * ONLY_IF_AWAY: only if the copy has stayed away although its leg is back, as opening it has
 * failed.
 */
extern void log_files_reopen_own (struct log_files *f, const char *id, bool only_if_away);

/* Reopen the copies on other disks that were missing or pulled, under whatever names ALL finds
 * these disks.  With ALL NULL, nothing is opened.  True if any such copy is still absent.
 */
extern bool log_files_follow_disks (struct log_files *f, struct inspections *all);

/* Notify the log which copies are on the machines of which legs. */
extern void log_files_pair (struct dm_log *log);

/* False if no copy can have checksums; the message has the size that one needs.  This can be called
 * after log_files_open, too.
 */
extern bool log_files_check_sums (struct log_files *f, char **error);
/* Find out which copies have been enlarged, so that they get the checksums. */
extern void log_files_measure (struct log_files *f);
/* Report each copy that has no room for checksums. */
extern void log_files_report_no_sums (struct log_files *f, struct command_context *cmd);
/* For legs_grow, with F as CONTEXT: make files larger, and find out what other regions have now. */
extern legs_make_room log_files_make_room;

/* Without log=: bring the sidecar of a leg into use, creating it if need be.  A failure is only a
 * remark, and leaves no new file.
 */
extern void log_files_add_sidecar (struct log_files *f, const char *id,
                                   struct command_context *cmd);
/* The leg is being removed: remove its sidecar, unless that is the only copy in use. */
extern bool log_files_remove_sidecar (struct log_files *f, const char *id,
                                      struct command_context *cmd, char **error);
/* Remove the sidecars that belong to no leg any more, as after a move. */
extern void log_files_remove_orphans (struct log_files *f, struct command_context *cmd);
/* A symbolic link in the name of the leg may lead to another file now: remove the sidecar of the
 * old file, unless it is still in use.  True if there was one.
 */
extern bool log_files_remove_left (struct log_files *f, const char *id,
                                   struct command_context *cmd);

/* Remove the copy FROM (its number, location or SPEC), add a copy at TO (a SPEC), or with both,
 * move it.  If this returns true the change is durable; otherwise nothing has changed.
 */
extern bool log_files_change (struct log_files *f, const char *from, const char *to,
                              struct command_context *cmd, char **error);

/* Close the copies that the start could only read, so that their disks can be repaired.  They are
 * then treated as absent, and read again before their legs return.
 */
extern void log_files_close_read_only (struct log_files *f);

/* Add the voters that the start has not known of; log_files_unopened then opens them. */
extern void log_files_follow_voters (struct log_files *f);

/* End an interrupted move of a vote if the old voter is gone, and remove the copies that have lost
 * their votes, under this server or the last one.
 */
extern void log_files_remove_retired (struct log_files *f);

/* With a majority log: true if the vote can pass from the location FROM to TO now. */
extern bool log_files_may_change_voters (struct log_files *f, const char *from, const char *to,
                                         char **error);

/* The leg with this ID is returning: create its sidecar if that could not be opened. */
extern void log_files_heal_sidecar (struct log_files *files, const char *id);

#endif /* DMIO_VOLUME_MEMBERS_LOG_FILES_H */
