/* dmio
 * Copyright the dmio authors
 * SPDX-License-Identifier: BSD-3-Clause
 */

/* The metrics of a mirror in the text format of OpenMetrics 1.0, as Prometheus reads it. */

#ifndef DMIO_METRICS_H
#define DMIO_METRICS_H

#include "volume/volume.h"

/* Returns the text, to be freed with g_free. */
extern char *metrics_as_text (struct volume *v);

#endif /* DMIO_METRICS_H */
