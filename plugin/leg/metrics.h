/* dmio
 * Copyright the dmio authors
 * SPDX-License-Identifier: BSD-3-Clause
 */

/* metrics=: the room of a leg server with dir=, for Prometheus. */

#ifndef DMIO_LEG_METRICS_H
#define DMIO_LEG_METRICS_H

#include "leg/surveyor.h"
#include "text/exporter.h"

/* For .get_ready and .after_fork.  S must outlive E.  NULL or false after report_error. */
extern struct exporter *metrics_listen (const char *address);
extern bool metrics_serve (struct exporter *e, struct surveyor *s);

#endif /* DMIO_LEG_METRICS_H */
