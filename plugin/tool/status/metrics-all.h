/* dmio
 * Copyright the dmio authors
 * SPDX-License-Identifier: BSD-3-Clause
 */

/* The metrics of all mirrors as one text. */

#ifndef DMIO_TOOL_STATUS_METRICS_ALL_H
#define DMIO_TOOL_STATUS_METRICS_ALL_H

/* Asks all known mirrors.  Returns OpenMetrics in which each sample has the label "mirror", and
 * dmio_up says which have answered; or NULL with a message in *ERROR.  Both are to be freed with
 * g_free.  Any thread can call it.
 */
extern char *merge_metrics (char **error);

#endif /* DMIO_TOOL_STATUS_METRICS_ALL_H */
