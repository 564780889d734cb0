/* dmio
 * Copyright the dmio authors
 * SPDX-License-Identifier: BSD-3-Clause
 */

/* A backup with all its points, open for reading.  Updates go on meanwhile, unless a point on a
 * disk is read. Errors go to the task.
 */

#ifndef DMIO_BACKUP_TARGET_ARCHIVE_H
#define DMIO_BACKUP_TARGET_ARCHIVE_H

#include "backup/target/history.h"

struct archive;

/* Only the header of the target with the SPEC TEXT.  False if that cannot be read, which does not
 * fail the task.  AMBIGUITY may be NULL, and gets the error of backup_check_unambiguous. */
extern bool archive_peek (const struct task *task, const char *text, struct backup_header *h,
                          char **ambiguity);
/* After backup_find has failed: true if META is a backup on a disk that has been enlarged since.
 * Its region then has the former size. */
extern bool archive_find_in_enlarged (struct backup_metadata *meta);

/* TEXT is the SPEC of a target.  NULL if it is no backup. */
extern struct archive *archive_open (struct task *task, const char *text);
extern void archive_close (struct archive *a);
typedef struct archive Archive;
G_DEFINE_AUTOPTR_CLEANUP_FUNC (Archive, archive_close)

/* struct history_entry, the oldest first.  The image is the last, if it has its digests. */
extern const GArray *archive_entries (const struct archive *a);
/* All zero if the header of the image is damaged. */
extern const struct backup_header *archive_header (const struct archive *a);
extern bool archive_is_image (const struct archive *a, const struct history_entry *entry);
/* True if an update has not ended, which is no damage. */
extern bool archive_is_interrupted (const struct archive *a);
/* No point is pruned or overwritten until archive_close. */
extern bool archive_pin_all (struct archive *a);
/* See history_is_being_read. */
extern bool archive_is_being_read (const struct archive *a);

/* See history_is_linked. */
extern bool archive_is_linked (const struct archive *a, const struct history_entry *entry);
/* The bytes that the point shares with no other; 0 if that is not known. */
extern uint64_t archive_room (const struct archive *a, const struct history_entry *entry);

/* A must outlive the point, and only one point at a time may be read.  NULL after an error. */
extern struct point *archive_point (struct archive *a, const struct history_entry *entry);
/* A number that is the same for two such points if they expect the same data at the same place. */
extern uint64_t archive_origin (const struct point *p, uint64_t index);

/* As fetch, but DATA need not get the extent. */
extern int archive_verify (struct point *p, uint64_t index, void *data);

/* The target of such a point, which keeps it open. */
extern struct io_region archive_target (const struct point *p);
extern uint64_t archive_number (const struct point *p);

/* If TEXT is TARGET@POINT, returns its '@'; else NULL. */
extern const char *archive_find_at (const char *text);
/* TEXT is TARGET@POINT, or a target for its newest point.  The result has its own archive. */
extern struct point *archive_open_quietly (struct task *task, const char *text);
/* The same, and report which point that is (B11). */
extern struct point *archive_open_point (struct task *task, const char *text);

#endif /* DMIO_BACKUP_TARGET_ARCHIVE_H */
