/* dmio
 * Copyright the dmio authors
 * SPDX-License-Identifier: BSD-3-Clause
 */

#ifndef DMIO_CONFIG_REFUSE_H
#define DMIO_CONFIG_REFUSE_H

#include <stdbool.h>

#include <glib.h>

/* Replace *ERROR by a message, of which the old one can be a part; ERROR may be NULL.  Returns
 * false.
 */
extern bool refuse (char **error, const char *fmt, ...) G_GNUC_PRINTF (2, 3);

#endif /* DMIO_CONFIG_REFUSE_H */
