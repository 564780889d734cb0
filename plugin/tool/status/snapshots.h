/* dmio
 * Copyright the dmio authors
 * SPDX-License-Identifier: BSD-3-Clause
 */

#ifndef DMIO_TOOL_STATUS_SNAPSHOTS_H
#define DMIO_TOOL_STATUS_SNAPSHOTS_H

#include <glib.h>

/* Their number, age and room by a server's STATUS, to be freed with g_free; NULL if it has none. */
extern char *status_describe_snapshots (GVariant *status);

#endif /* DMIO_TOOL_STATUS_SNAPSHOTS_H */
