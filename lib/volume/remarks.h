/* dmio
 * Copyright the dmio authors
 * SPDX-License-Identifier: BSD-3-Clause
 */

/* What the user has to hear of a change that succeeds.  A remark goes to the server's log and, if
 * the calling thread does the change for a client of the control socket, into the answer.
 */

#ifndef DMIO_REMARKS_H
#define DMIO_REMARKS_H

#include <glib.h>

#define report_error(...) g_log (G_LOG_DOMAIN, G_LOG_LEVEL_CRITICAL, __VA_ARGS__)

/* Something that was done as asked; and something that was not. */
extern void remark_done (const char *fmt, ...) G_GNUC_PRINTF (1, 2);
extern void remark_shortfall (const char *fmt, ...) G_GNUC_PRINTF (1, 2);

/* Append this thread's remarks to LIST from now on, as strings that g_free frees; NULL ends that.
 */
extern void remarks_collect (GPtrArray *list);

#endif /* DMIO_REMARKS_H */
