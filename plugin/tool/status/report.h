/* dmio
 * Copyright the dmio authors
 * SPDX-License-Identifier: BSD-3-Clause
 */

/* 'dmioctl status' for a person at a terminal. */

#ifndef DMIO_TOOL_STATUS_REPORT_H
#define DMIO_TOOL_STATUS_REPORT_H

#include <glib.h>

#include "tool/rpc-client.h"

/* NAME is that by which dmioctl knows the mirror; NULL if it was reached by its socket. */
extern void report_status (const char *name, GVariant *status);

/* For a mirror that has given no status. */
extern void report_silence (const struct answer *answer);

#endif /* DMIO_TOOL_STATUS_REPORT_H */
