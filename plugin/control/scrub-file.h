/* dmio
 * Copyright the dmio authors
 * SPDX-License-Identifier: BSD-3-Clause
 */

/* What is kept of the scrub over a restart: a text file beside each copy of the log that is a file.  It
 * is called like that, with .dmscrub instead of .dmlog.  A file that is lost, or damaged, costs no
 * more than to begin anew, and the detail of a long list of damage.
 */

#ifndef DMIO_SCRUB_FILE_H
#define DMIO_SCRUB_FILE_H

#include <stdbool.h>
#include <stdint.h>

#include <glib.h>

#include "control/scrub-record.h"
#include "dm-mirror/dm-mirror.h"

struct scrub_files {
  GPtrArray *names;             /* where the record was read from, or written to last */
  bool told;                    /* one could not be written, and that was logged */
};

/* Set *RECORD, which is all zero, to what was kept of this mirror. */
extern void scrub_files_read (struct scrub_files *files, struct dm_mirror *mirror,
                              struct scrub_record *record);

/* Keep RECORD durably beside the copies of the log that there are now, and remove the files beside those
 * that there are no more.
 */
extern void scrub_files_write (struct scrub_files *files, struct dm_mirror *mirror,
                               const struct scrub_record *record);
extern void scrub_files_clear (struct scrub_files *files);

#endif /* DMIO_SCRUB_FILE_H */
