/* dmio
 * Copyright the dmio authors
 * SPDX-License-Identifier: BSD-3-Clause
 */

/* Keeps the label of a leg server (replica.h) in a file beside that of its term.  A label holds
 * only for the file or disk that it was given to, and only if nobody has changed that while this
 * server did not run (L1).  By one thread at a time; false after report_error.
 */

#ifndef DMIO_LABEL_FILE_H
#define DMIO_LABEL_FILE_H

#include "block-device/block-device.h"

#define LABEL_FILE_SUFFIX ".dmlabel"

struct label_file;

/* TERMS is the file of the term, SERVED what BDEV has open.  Sets *LABEL, to none unless HAS_TERM.
 * NULL after report_error.
 */
extern struct label_file *label_file_open (const char *terms, bool has_term, const char *served,
                                           struct block_device *bdev, struct replica *label);
extern void label_file_free (struct label_file *file);

/* Durably.  A label whose id is 0 removes the one that is there. */
extern bool label_file_set (struct label_file *file, const struct replica *label, uint64_t mark);

/* See bdev_mark. */
extern uint64_t label_file_mark (const struct label_file *file);
/* True if it could not be written last time, as its file system is full. */
extern bool label_file_lacks_room (const struct label_file *file);

/* After the last request: record how BDEV is left. */
extern bool label_file_seal (struct label_file *file, const struct replica *label,
                             struct block_device *bdev);

#endif /* DMIO_LABEL_FILE_H */
