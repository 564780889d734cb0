/* dmio
 * Copyright the dmio authors
 * SPDX-License-Identifier: BSD-3-Clause
 */

/* The kinds of tags.  These need no libblkid, so a leg server can read a configuration. */

#ifndef DMIO_TAG_PRIVATE_H
#define DMIO_TAG_PRIVATE_H

struct tag_kind {
  const char *prefix;
  const char *probed;   /* what libblkid calls it */
  const char *recorded; /* what udev calls it */
  const char *links;    /* udev's directory */
  bool is_uuid;         /* letter case does not matter in the value */
  bool of_partition;    /* it is not among the bytes that a mirror copies */
};

/* NULL if TEXT is no tag. */
extern const struct tag_kind *tag_kind_of (const char *text);

#endif /* DMIO_TAG_PRIVATE_H */
