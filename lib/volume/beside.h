/* dmio
 * Copyright the dmio authors
 * SPDX-License-Identifier: BSD-3-Clause
 */

/* The file beside a region that is a file: without log=, a copy of the log.  It may belong to
 * another mirror, and then so may the region.  Any thread can call these functions.
 */

#ifndef DMIO_BESIDE_H
#define DMIO_BESIDE_H

#include <sys/types.h>

#include "dm-log/dm-log.h"
#include "volume/spec.h"

#define BESIDE_SUFFIX ".dmlog"

/* The permissions of the file at PATH, or 0 if there is no regular file. */
extern mode_t beside_file_mode (const char *path);

/* The path of the file beside REGION, to be freed with g_free; NULL if there is none. */
extern char *beside_path (const struct spec *region);

/* If the file beside REGION is a symbolic link, the log is elsewhere ('dmioctl log move' makes such
 * links): returns the absolute path to which it leads, also if nothing is there, to be freed with
 * g_free.  Else NULL.
 */
extern char *beside_link (const struct spec *region);

/* Make such a link in the place of the file at PATH, durably and at once.  Returns 0 or an errno,
 * positive.
 */
extern int beside_make_link (const char *path, const char *target);

/* True if PLACE, of a copy as the log records it, is beside the file to which this id of a leg
 * leads now. */
extern bool beside_is_place (const char *place, const char *id);

/* The path of a file that belongs to the copy of the log at PLACE: like that, with SUFFIX instead
 * of BESIDE_SUFFIX. To be freed with g_free; NULL if PLACE is NULL, or not in a regular file.
 */
extern char *beside_copy_path (const char *place, const char *suffix);

/* True if FILE has the name of a sidecar of OWNER, a region or a copy of the log: of its checksums,
 * its scrub or its term.  Neither need exist.
 */
extern bool beside_is_sidecar (const struct spec *file, const struct spec *owner);

/* Open the file beside a region read-only and without a lock.  Returns NULL and a message in
 * *ERROR, to be freed with free, if that fails.
 */
extern struct block_device *beside_open (const char *path, char **error);

/* True if REGION, which is open, may become a leg of the mirror of LOG, or be one again (KNOWN).
 * False with a message in *ERROR, to be freed with g_free, if the log beside it shows that it is
 * used by another mirror, or was used by this one without LOG.
 */
extern bool beside_allows (const struct spec *region, struct dm_log *log, bool known, char **error);

/* The same for a region that is to take the place of a leg: the message advises that command. */
extern bool beside_allows_replacing (const struct spec *region, struct dm_log *log, bool known,
                                     char **error);

/* The same for a leg of a mirror whose log is not beside its legs, or at a start.  A log that is
 * left over from an earlier mirror does not count: it must know this very file as its leg, and LOG
 * must not.
 */
extern bool beside_allows_return (const struct spec *region, struct dm_log *log, char **error);

/* REGION has become a leg although beside_allows was false: remove the file beside it, if it is
 * still a log that knows what LOG does not, and nobody has it open.
 */
extern void beside_give_up (const struct spec *region, struct dm_log *log);

#endif /* DMIO_BESIDE_H */
