/* dmio
 * Copyright the dmio authors
 * SPDX-License-Identifier: BSD-3-Clause
 */

/* NAME.places tells dmio-generator which file systems a mirror needs.  The generator runs before
 * they are mounted, so it may be unable to reach the state file or to see where a link leads.
 */

#ifndef DMIO_TOOL_SERVICE_BOOT_MOUNTS_H
#define DMIO_TOOL_SERVICE_BOOT_MOUNTS_H

#include "tool/names.h"

/* Record the legs, copies of the log and spares of STATUS, unless MIRROR is NULL.  A failure is
 * only reported.
 */
extern void boot_mounts_record (const struct mirror *mirror, GVariant *status);
/* The same without a server: replace the recorded URIs by those among the SPECs LEGS and LOGS. */
extern void boot_mounts_follow (const struct mirror *mirror, const GPtrArray *legs,
                                const GPtrArray *logs);

#endif /* DMIO_TOOL_SERVICE_BOOT_MOUNTS_H */
