/* dmio
 * Copyright the dmio authors
 * SPDX-License-Identifier: BSD-3-Clause
 */

/* The image of 'dmioctl create --from'.  It is only read. */

#ifndef DMIOCTL_IMAGE_H
#define DMIOCTL_IMAGE_H

#include "config/spec.h"
#include "volume/volume.h"

struct image {
  struct spec *spec;
  struct io_region region; /* its whole blocks */
  uint64_t size;           /* bytes; a file can end within a sector */
};

/* TEXT is a SPEC.  The image is locked against writers until image_close.  Exits with a message if
 * it cannot be read, is in use, or is not raw.
 */
extern void image_open (struct image *image, const char *text);
extern void image_close (struct image *image);

/* Write the image to the start of VOLUME, which must be large enough.  Blocks of zeroes are left
 * out if the volume IS_ZERO, and are written as holes if not.  False with a message in *ERROR.
 */
extern bool image_copy (const struct image *image, struct volume *volume, bool is_zero,
                        char **error);

/* If so, its label is left out.  Exits if it is not whole, unless SALVAGE. */
extern bool image_is_backup (struct image *image, bool salvage);

#endif /* DMIOCTL_IMAGE_H */
