/* dmio
 * Copyright the dmio authors
 * SPDX-License-Identifier: BSD-3-Clause
 */

/* 'dmioctl create --copies'. */

#ifndef DMIO_TOOL_CREATE_CHOOSE_H
#define DMIO_TOOL_CREATE_CHOOSE_H

#include <stdint.h>

struct source_image;

/* The known machines for the volume NAME of SIZE bytes, with any IMAGE, as the user would name
 * them; to be freed with g_strfreev.  Exits with a message if there are too few.
 */
extern char **choose_machines (const char *name, uint64_t size, const struct source_image *image);

#endif /* DMIO_TOOL_CREATE_CHOOSE_H */
