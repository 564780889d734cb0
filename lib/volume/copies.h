/* dmio
 * Copyright the dmio authors
 * SPDX-License-Identifier: BSD-3-Clause
 */

/* The copies of the log: files, block devices or exports of NBD servers.  Those
 * that are for a running mirror can be called by any thread.
 */

#ifndef DMIO_COPIES_H
#define DMIO_COPIES_H

#include <stdbool.h>

#include "dm-log/dm-log.h"
#include "dm-sum/dm-sum.h"
#include "volume/legs.h"
#include "volume/params.h"

struct copies;

/* Begin to open the copies that log= names.  To be called after legs_begin, so that
 * all NBD servers are connected to at the same time.  LEGS must live as long as the
 * result, which copies_free frees.
 */
extern struct copies *copies_begin (const struct params *params, struct claim *claim,
                                    struct legs *legs);

/* Wait until the copies that log= names are open; without log=, open the copies beside
 * the legs.  legs_open has to come first.  Returns false after report_error if the
 * mirror must not be started.
 */
extern bool copies_open (struct copies *copies, const struct params *params);

/* After copies_open: false after report_error if one of them is too small for any log, or must not
 * be overwritten with one.
 */
extern bool copies_look (struct copies *copies);

/* The sectors of the smallest place that has a size of its own; UINT64_MAX if none has. */
extern sector_t copies_least_room (const struct copies *copies);

/* Close those on leg servers that have not taken the term: they are missing. */
extern void copies_close_unclaimed (struct copies *copies);

/* While the mirror runs, from any thread: open the copies that are not open and may have
 * been used with the leg with this id, and give them to LOG.  Returns 0; -EAGAIN if a copy
 * that log= names cannot be opened now; or another negative errno, with a message in *ERROR
 * to be freed with g_free, if a copy may be beside the leg and cannot be opened, or is
 * the log of another mirror.
 */
extern int copies_open_later (struct copies *copies, struct dm_log *log, const char *id,
                              char **error);

/* The same for all that log= names. */
extern void copies_find_named (struct copies *copies, struct dm_log *log);
/* How many of those that log= names are not open. */
extern unsigned int copies_count_unopened (struct copies *copies);

/* The leg with this id was added while the mirror runs: without log=, bring the copy beside it into
 * use, and create it if it does not exist.  Says so if that fails, and leaves no new file then.
 */
extern void copies_add_beside (struct copies *copies, struct dm_log *log, const char *id);

/* A leg is being removed: remove the copy of the log beside it.  False with a message in *ERROR, to
 * be freed with g_free, if that is the only one in use; then nothing has changed.
 */
extern bool copies_give_up (struct copies *copies, struct dm_log *log, const char *id,
                            char **error);
/* Do so for all that are beside no leg any more, as legs have moved. */
extern void copies_give_up_lost (struct copies *copies, struct dm_log *log);
/* A symbolic link in the name of the leg with this id may lead to another file now: remove the copy
 * beside the old file, unless it is still in use.  True if there was such a copy.
 */
extern bool copies_give_up_left (struct copies *copies, struct dm_log *log, const char *id);

/* The user adds, removes or moves copies while the mirror runs.  TEXT, FROM: the number of a copy,
 * its place or its SPEC; of a new copy and TO the SPEC.  The log has recorded the change durably
 * when they return true.  False with a message in *ERROR, to be freed with g_free; then nothing has
 * changed.
 */
extern bool copies_add (struct copies *copies, struct dm_log *log, const char *text,
                        struct dialogue *consent, char **error);
extern bool copies_remove (struct copies *copies, struct dm_log *log, const char *text,
                           char **error);
extern bool copies_move (struct copies *copies, struct dm_log *log, const char *from,
                         const char *to, struct dialogue *consent, char **error);

/* True if a copy is in a regular file, or will be: so there can be checksums beside it. */
extern bool copies_any_file (struct copies *copies);
/* At the start.  SUMS are the checksums beside the copies: those of a copy that is removed are
 * first given to the others.
 */
extern void copies_set_sums (struct copies *copies, struct dm_sum *sums);
/* At the start: remove the files of the checksums. */
extern void copies_remove_sums (struct copies *copies);

/* For log=none: true if there is no log beside LEGS, or if it says that all of them are
 * alike.  Else false after report_error.
 */
extern bool copies_allow_none (const struct legs *legs);

/* Close all copies.  The log must have been freed. */
extern void copies_free (struct copies *copies);

/* End the threads of the copies' devices, so that the process can fork. */
extern void copies_quiesce (struct copies *copies);

/* Put the open copies into LIST, which has DM_IO_MAX_REGIONS elements.  Returns how
 * many.  Their strings belong to COPIES.
 */
extern unsigned int copies_get (const struct copies *copies, struct dm_log_copy *list);

/* The names of all copies, for a message, to be freed with g_free. */
extern char *copies_names (const struct copies *copies);

/* What becomes of a start if a file that log= names cannot be created. */
enum copies_need {
  COPIES_NEED_ALL,     /* it is refused: the mirror is new */
  COPIES_NEED_CONSENT, /* it is refused, but would not be with degraded=yes */
  COPIES_NEED_NONE,    /* it goes on; the copy is missing, and is created later */
};

/* Check that the copies that exist have at least LEAST sectors, and create the others
 * with SECTORS, durably; copies_get puts these last.  Returns false after report_error;
 * then no new file is left.
 */
extern bool copies_create (struct copies *copies, sector_t least, sector_t sectors,
                           enum copies_need need);

/* Remove the files that copies_create has created. */
extern void copies_remove_created (struct copies *copies);

#endif /* DMIO_COPIES_H */
