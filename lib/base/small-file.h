/* dmio
 * Copyright the dmio authors
 * SPDX-License-Identifier: BSD-3-Clause
 */

/* Files of a few lines that are read and written as a whole, also while their file system is full
 * (E10).
 */

#ifndef DMIO_SMALL_FILE_H
#define DMIO_SMALL_FILE_H

#include <glib.h>

/* Sets *TEXT, to be freed with g_free, and *LENGTH.  Returns 0 or -errno: -EINVAL if PATH is not a
 * regular file, and -EFBIG if it has more than MAX_BYTES.  The access time stays, if possible.
 */
extern int small_file_read (const char *path, size_t max_bytes, char **text, size_t *length);
/* Make TEXT the contents of PATH, durably.  A new file with this MODE replaces the old one.  If
 * there is no room or no inode for that, the old one is overwritten: then a power cut can leave
 * empty lines at its end, and tear a text of more than 512 bytes.  False with *ERROR.
 */
extern bool small_file_write (const char *path, const char *text, int mode, GError **error);
/* True if ERROR says that the file system or the quota is full. */
extern bool small_file_lacks_room (const GError *error);

#endif /* DMIO_SMALL_FILE_H */
