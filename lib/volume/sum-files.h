/* dmio
 * Copyright the dmio authors
 * SPDX-License-Identifier: BSD-3-Clause
 */

/* The files of the checksums: one beside each copy of the log that is a file.  Any thread can call
 * these functions. */

#ifndef DMIO_SUM_FILES_H
#define DMIO_SUM_FILES_H

#include "dm-sum/dm-sum.h"

/* For dm_sum_new. */
extern const struct dm_sum_store sum_files;

/* True if the copy of the log at PLACE, which may be NULL, can have such a file. */
extern bool sum_files_possible (const char *place);

/* What a user is told who wants checksums, if no copy of the log is a file. */
#define SUM_FILES_NEEDED                                                                           \
  "checksums are kept beside those copies of the log that are files, and there is none"

/* Remove the file that belongs to the copy of the log at PLACE, if there is one.  A symbolic link
 * may be at PLACE now.
 */
extern void sum_files_remove (const char *place);

#endif /* DMIO_SUM_FILES_H */
