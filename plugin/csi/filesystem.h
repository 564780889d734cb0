/* dmio
 * Copyright the dmio authors
 * SPDX-License-Identifier: BSD-3-Clause
 */

/* The file system on the attached DEVICE of a volume. */

#ifndef DMIO_CSI_FILESYSTEM_H
#define DMIO_CSI_FILESYSTEM_H

#include "csi/access.h"

/* Make one if the volume NAME is blank, check it, and mount it at PATH. */
extern bool filesystem_mount (struct call *c, const char *name, const char *device,
                              const char *path, const struct access *a);

/* It has that TYPE, and is mounted at PATH. */
extern bool filesystem_grow (struct call *c, const char *type, const char *device,
                             const char *path);

#endif /* DMIO_CSI_FILESYSTEM_H */
