/* dmio
 * Copyright the dmio authors
 * SPDX-License-Identifier: BSD-3-Clause
 */

/* Metrics for Prometheus, as dmioctl and the leg server export them: in the OpenMetrics format, or
 * in the classic one for a client that prefers it.  Strings that are returned are to be freed with
 * g_free.
 */

#ifndef DMIO_TEXT_EXPORTER_H
#define DMIO_TEXT_EXPORTER_H

#include "cluster/room.h"

struct gauge {
  const char *name, *help;
  uint64_t value;
};

#define ROOM_GAUGES 9

/* Returns how many GAUGES it has set.  The leftovers are not among them. */
extern unsigned int exporter_room_gauges (const struct room *room,
                                          struct gauge gauges[ROOM_GAUGES]);

/* Append the comments of a family to TEXT. */
extern void exporter_begin_gauge (GString *text, const char *name, const char *help);

extern char *exporter_classic (const char *text);

/* Returns the metrics in the OpenMetrics format, or NULL with *ERROR. */
typedef char *exporter_collect (void *context, char **error);

struct exporter;

/* Listen at ADDRESS, which is [IP:]PORT.  No thread is started, so the process can still fork.
 * NULL with *ERROR.
 */
extern struct exporter *exporter_new (const char *address, char **error);

/* Serve /metrics over HTTP.  A thread of the exporter calls COLLECT for each request. */
extern bool exporter_start (struct exporter *e, exporter_collect *collect, void *context,
                            char **error);

/* E may be NULL.  Waits for a request that is being answered. */
extern void exporter_free (struct exporter *e);

#endif /* DMIO_TEXT_EXPORTER_H */
