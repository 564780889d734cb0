/* dmio
 * Copyright the dmio authors
 * SPDX-License-Identifier: BSD-3-Clause
 */

/* Files of a few lines that are written as a whole, also while their file system is full (E10). */

#ifndef DMIO_SMALL_FILE_H
#define DMIO_SMALL_FILE_H

#include <stdbool.h>

#include <glib.h>

/* Make TEXT the contents of PATH, durably.  A new file with this MODE replaces the old one.  If
 * there is no room or no inode for that, the old one is overwritten: then a power cut can leave
 * empty lines at its end, and tear a text of more than 512 bytes.  False with *ERROR.
 */
extern bool small_file_write (const char *path, const char *text, int mode, GError **error);
/* True if ERROR says that the file system or the quota is full. */
extern bool small_file_lacks_room (const GError *error);

#endif /* DMIO_SMALL_FILE_H */
