/* dmio
 * Copyright the dmio authors
 * SPDX-License-Identifier: BSD-3-Clause
 */

/* The image of 'dmioctl create --from'.  It is only read. */

#ifndef DMIO_TOOL_CREATE_IMAGE_H
#define DMIO_TOOL_CREATE_IMAGE_H

#include "config/spec.h"
#include "tool/volume.h"

struct image {
  struct spec *spec;
  struct own_volume source; /* if it is a leg: the volume that is read in its place (L9) */
  struct io_region region;  /* else its whole blocks */
  uint64_t size;            /* bytes; a file can end within a sector */
  char *holds;              /* see contents_describe */
  bool salvage;
};

/* TEXT is a SPEC, as are the PLACES that it is copied to.  The image is locked against writers
 * until image_close.  Exits with a message if it cannot be read, is in use, or is not raw; and
 * unless SALVAGE, if it is a backup or a leg that is not whole.
 */
extern void image_open (struct image *image, const char *text, char *const *places, bool salvage);
extern void image_close (struct image *image);

/* Write the image to the start of VOLUME, which must be large enough.  Blocks of zeroes are left
 * out if the volume IS_ZERO, and are written as holes if not.  False with a message in *ERROR.
 */
extern bool image_copy (const struct image *image, struct volume *volume, bool is_zero,
                        char **error);

#endif /* DMIO_TOOL_CREATE_IMAGE_H */
