/* dmio
 * Copyright the dmio authors
 * SPDX-License-Identifier: BSD-3-Clause
 */

/* The one place that decides whether a device, which is open, may become a leg, or a copy
 * of the log.
 *
 * - What is mounted, or behind a loop device in use, is refused.
 * - A leg or a log of another mirror, or a backup, is refused, unless the user says --overwrite.
 * - Of anything else that is recognised the user is told, or asked if the client can do that.
 *
 * These functions write nothing, and any thread can call them.  Those that return bool return false
 * with a message in *ERROR.  All strings that they return or set are to be freed with g_free.
 */

#ifndef DMIO_OVERWRITE_H
#define DMIO_OVERWRITE_H

#include "dm-log/dm-log.h"
#include "devices/devices.h"

/* A log takes a place of which so much is zero. */
#define LOG_START_SECTORS 2048

/* Not mounted, and not behind a loop device in use; nor on the mirror with the UUID OWN, which may
 * be NULL. */
extern bool overwrite_is_unused (const struct device *target, const char *own, char **error);

/* May init=sync copy SOURCE over TARGET?  *LOST is set to what is known to be there, or NULL. */
extern bool overwrite_may_sync (const struct device *source, const struct device *target,
                                char **lost, char **error);

/* May the volume be copied to TARGET?  If that is a leg already, VOLUME is one in sync, and what
 * both hold is no reason to ask; else NULL.  *LOST as above.
 */
extern bool overwrite_may_add_leg (const struct device *target, const struct device *volume,
                                   struct dm_log *log, struct command_context *cmd, char **lost,
                                   char **error);

/* May TARGET become a copy of LOG?  *LOST as above; if that is not NULL, the caller has to zero
 * LOG_START_SECTORS.
 */
extern bool overwrite_may_add_copy (const struct device *target, struct dm_log *log,
                                    struct command_context *cmd, char **lost, char **error);

/* At a start: may a log be written to TARGET?  If one is there, the log itself judges that.
 * IS_OTHER: it is not the file that has had this copy.
 */
extern bool overwrite_may_start_copy (const struct device *target, bool is_other, char **lost,
                                      char **error);

/* The only one that writes.  The user gives up REGION, which is SPEC, and its first USED sectors
 * will be overwritten: remove what would outlast that.  That is the label of a backup and, if it
 * HOLDS_SOMETHING, any signature at its end.
 */
extern bool overwrite_discard_rest (const struct spec *spec, const struct io_region *region,
                                    sector_t used, bool holds_something, char **error);

/* Tell the user that LOST, unless it is NULL, is overwritten now. */
extern void overwrite_report (const struct volume_owner *owner, struct command_context *cmd,
                              const struct spec *spec, const char *lost);

/* A resync that began by itself overwrites all of REGION: name what is known there, unless VOLUME
 * holds the same.
 */
extern void overwrite_report_resync (const struct volume_owner *owner, const struct spec *spec,
                                     const struct io_region *region,
                                     const struct io_region *volume);

#endif /* DMIO_OVERWRITE_H */
