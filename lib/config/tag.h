/* dmio
 * Copyright the dmio authors
 * SPDX-License-Identifier: BSD-3-Clause
 */

/* Block devices named by a tag, as in fstab(5): UUID=, LABEL=, PARTUUID= or PARTLABEL=.  All
 * functions can be called by any thread.
 */

#ifndef DMIO_TAG_H
#define DMIO_TAG_H

/* True if TEXT begins with the name of a tag, in any letter case, and '='. */
extern bool tag_is_tag (const char *text);

/* Returns the path of the one block device that has the tag TEXT, or NULL with a message in *ERROR.
 * If none has it and ABSENT is not NULL, sets *ABSENT and returns the path that udev would give it,
 * where nothing is.  Both strings are to be freed with g_free.  This reads from every block device.
 */
extern char *tag_find (const char *text, bool *absent, char **error);

/* The message for a tag that no device has. */
#define TAG_NOT_FOUND                                                                              \
  "no block device has this tag; 'lsblk -o +UUID,LABEL,PARTUUID,PARTLABEL' lists them"

#endif /* DMIO_TAG_H */
