/* dmio
 * Copyright the dmio authors
 * SPDX-License-Identifier: BSD-3-Clause
 */

/* Saves the record of the scrub in a sidecar file of each copy of the log that is a file: .dmscrub
 * instead of .dmlog.  A file that is lost or damaged costs only the progress, and the detail of a
 * long list of damage.  For one thread at a time.
 */

#ifndef DMIO_VOLUME_SCRUB_FILE_H
#define DMIO_VOLUME_SCRUB_FILE_H

#include "dm-log/dm-log.h"
#include "config/owner.h"
#include "volume/members/labels.h"
#include "volume/scrub/scrub-record.h"

struct scrub_files;

/* Set *RECORD to the newest that was saved for LOG, if there is any.  LOG NULL: there are no files.
 */
extern struct scrub_files *scrub_files_open (struct dm_log *log, struct labels *labels,
                                             const struct volume_owner *owner,
                                             struct scrub_record *record);
extern void scrub_files_free (struct scrub_files *files);

/* Make those that are missing, with no record: so that one can be saved when there is no room
 * (E10). */
extern void scrub_files_reserve (const struct scrub_files *files);
/* Save RECORD durably for the copies that the log has now, and remove the files of former ones. */
extern void scrub_files_write (struct scrub_files *files, const struct scrub_record *record);

#endif /* DMIO_VOLUME_SCRUB_FILE_H */
