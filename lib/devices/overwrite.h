/* dmio
 * Copyright the dmio authors
 * SPDX-License-Identifier: BSD-3-Clause
 */

/* Decides whether an open device may become a leg or a copy of the log.
 *
 * - A device that is mounted, or behind a loop device in use, is refused.
 * - A leg or a log of another mirror, or a backup, is refused unless the user says --overwrite.
 * - Any other recognised content is reported, or the user is asked if the client can do that.
 *
 * Only overwrite_discard_rest writes.  Any thread can call these functions.  False comes with a
 * message in *ERROR.  All strings that they return or set are to be freed with g_free.
 */

#ifndef DMIO_OVERWRITE_H
#define DMIO_OVERWRITE_H

#include "dm-log/dm-log.h"
#include "devices/devices.h"

/* A log accepts a location that begins with so many zero sectors. */
#define LOG_START_SECTORS 2048

/* False if TARGET is mounted, is behind a loop device in use, or is stacked on the mirror with the
 * UUID OWN, which may be NULL.
 */
extern bool overwrite_is_unused (const struct device *target, const char *own, char **error);

/* May init=sync copy SOURCE over TARGET?  *LOST is set to what is known to be there, or NULL. */
extern bool overwrite_may_sync (const struct device *source, const struct device *target,
                                char **lost, char **error);

/* May the volume be copied to TARGET?  If TARGET is a leg already, VOLUME is a leg in sync, and
 * content that both have needs no consent; otherwise VOLUME is NULL.  *LOST is set as above.
 */
extern bool overwrite_may_add_leg (const struct device *target, const struct device *volume,
                                   struct dm_log *log, struct command_context *cmd, char **lost,
                                   char **error);

/* May TARGET become a copy of LOG?  *LOST as above; if that is not NULL, the caller has to zero
 * LOG_START_SECTORS.
 */
extern bool overwrite_may_add_copy (const struct device *target, struct dm_log *log,
                                    struct command_context *cmd, char **lost, char **error);

/* At a start: may a log be written to TARGET?  If a log is there, dm_log_load judges it.  IS_OTHER:
 * TARGET is not the file that the log has recorded for this copy.
 */
extern bool overwrite_may_start_copy (const struct device *target, bool is_other, char **lost,
                                      char **error);

/* The user gives up REGION, which is SPEC, and its first USED sectors will be overwritten.  Erase
 * what would survive that: a backup header and, if the region HOLDS_SOMETHING, any signature at its
 * end.
 */
extern bool overwrite_discard_rest (const struct spec *spec, const struct io_region *region,
                                    sector_t used, bool holds_something, char **error);

/* Report that LOST, unless it is NULL, is overwritten now. */
extern void overwrite_report (const struct volume_owner *owner, struct command_context *cmd,
                              const struct spec *spec, const char *lost);

/* An automatic resync overwrites all of REGION: report any recognised content, unless VOLUME holds
 * the same.
 */
extern void overwrite_report_resync (const struct volume_owner *owner, const struct spec *spec,
                                     const struct io_region *region,
                                     const struct io_region *volume);

#endif /* DMIO_OVERWRITE_H */
