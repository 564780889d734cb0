/* dmio
 * Copyright the dmio authors
 * SPDX-License-Identifier: BSD-3-Clause
 */

/* The server's answer on health and its list of damage (H1, H3), read from a status. */

#ifndef DMIO_TOOL_STATUS_HEALTH_H
#define DMIO_TOOL_STATUS_HEALTH_H

#include <stdbool.h>

#include <glib.h>

#include "dm-mirror/monitor/health.h"

extern enum health_level status_health_level (GVariant *status);

/* True if every leg and copy is complete and in use. */
extern bool status_is_complete (GVariant *status);

/* Append "; " and a text for each problem that is at least a warning. */
extern void status_append_problems (GVariant *status, GString *line);

/* The lines of 'dmioctl status'. */
extern void status_print_health (GVariant *status);

#endif /* DMIO_TOOL_STATUS_HEALTH_H */
