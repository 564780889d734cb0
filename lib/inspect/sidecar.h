/* dmio
 * Copyright the dmio authors
 * SPDX-License-Identifier: BSD-3-Clause
 */

/* The files that dmio keeps next to others.  Without log=, a region that is a file has a copy of
 * the log as its sidecar; and a copy that is a file has sidecars for checksums and the scrub.  Any
 * thread can call these functions.  Strings that they return are to be freed with g_free.
 */

#ifndef DMIO_VOLUME_SIDECAR_H
#define DMIO_VOLUME_SIDECAR_H

#include <sys/types.h>

#include "dm-sum/dm-sum.h"
#include "config/spec.h"

#define SIDECAR_LOG ".dmlog"
#define SIDECAR_SUMS ".dmsum"

/*----------------------------------------------------------------------
 * sidecar.c: names and files
 */

/* The permissions of the file at PATH, or 0 if there is no regular file. */
extern mode_t sidecar_file_mode (const char *path);

/* Where the copy of the log next to REGION is, or would be; NULL for a URI. */
extern char *sidecar_log_path (const struct spec *region);
/* True if PLACE, of a copy as the log records it, is that path for the leg with this id now; or
 * is the label before it on a disk.
 */
extern bool sidecar_is_log_of (const char *place, const char *id);

/* If a symbolic link is at that path, the log is elsewhere ('dmioctl log move' makes such links):
 * the absolute path to which it leads, also if nothing is there.  Else NULL.
 */
extern char *sidecar_read_link (const struct spec *region);
/* Put such a link in the place of the file at PATH, at once but not durably.  0 or an errno. */
extern int sidecar_make_link (const char *path, const char *target);
/* Likewise.  Both give ETIMEDOUT if the place hangs; it may still be done later. */
extern int sidecar_unlink (const char *path);

/* The sidecar with SUFFIX of the copy of the log at PLACE; NULL if PLACE is NULL or no file. */
extern char *sidecar_path (const char *place, const char *suffix);
/* True if FILE has the name of the checksums, the scrub or the term of OWNER.  Neither need exist.
 */
extern bool sidecar_has_name (const struct spec *file, const struct spec *owner);

/* All of the file at PATH, read-only and without a lock.  If that fails bdev is NULL, and *ERROR is
 * set as by dm_bdev_open.
 */
extern struct io_region sidecar_open_to_read (const char *path, char **error);

/*----------------------------------------------------------------------
 * sidecar-sums.c
 */

/* The store of checksums for copies of the log that are files; it needs no context. */
extern const struct dm_sum_store sidecar_sums;
/* The same with overlays on the files that exist. */
extern const struct dm_sum_store sidecar_sums_to_read;
/* Remove the checksums of the copy of the log at PLACE, where a symbolic link may be now. */
extern void sidecar_remove_sums (const char *place);

/*----------------------------------------------------------------------
 * sidecar-log.c: what the log next to a region says of it.  It may belong to another mirror, and
 * then so may the region.
 */

/* REGION has become a leg, though it was foreign: remove its sidecar, if that is still a log that
 * knows what LOG does not, and nobody has it open.
 */
extern void sidecar_discard (const struct spec *region, struct dm_log *log,
                             const struct volume_owner *owner);

/* For log=none: true if the N REGIONS have no log, or it says that they are alike. */
extern bool sidecar_allows_no_log (struct spec *const *regions, unsigned int n,
                                   const struct volume_owner *owner, char **error);

/* True if the copy of the log at PLACE does not answer, so that nothing beside it may be touched.
 */
extern bool sidecar_hangs (const char *place);

#endif /* DMIO_VOLUME_SIDECAR_H */
