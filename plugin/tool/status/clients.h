/* dmio
 * Copyright the dmio authors
 * SPDX-License-Identifier: BSD-3-Clause
 */

/* The NBD clients that a status names. */

#ifndef DMIO_TOOL_STATUS_CLIENTS_H
#define DMIO_TOOL_STATUS_CLIENTS_H

#include <glib.h>

#include "tool/names.h"

/* Returns them in one line, to be freed with g_free; NULL if there are none. */
extern char *clients_describe (GVariant *status);

/* Before the server of MIRROR is stopped: if it has clients, ask the person at the terminal, and
 * exit unless the answer is yes.  A script only gets a warning.
 */
extern void clients_confirm_cut (const struct mirror *mirror);

#endif /* DMIO_TOOL_STATUS_CLIENTS_H */
