/* dmio
 * Copyright the dmio authors
 * SPDX-License-Identifier: BSD-3-Clause
 */

/* The file systems that a mirror needs at a boot: see host/places.h. */

#ifndef DMIO_TOOL_SERVICE_BOOT_MOUNTS_H
#define DMIO_TOOL_SERVICE_BOOT_MOUNTS_H

#include "tool/names.h"

/* Record the legs, copies of the log and spares of STATUS, unless MIRROR is NULL.  A failure is
 * only reported.
 */
extern void boot_mounts_record (const struct mirror *mirror, GVariant *status);

#endif /* DMIO_TOOL_SERVICE_BOOT_MOUNTS_H */
