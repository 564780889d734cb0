/* dmio
 * Copyright the dmio authors
 * SPDX-License-Identifier: BSD-3-Clause
 */

/* The server as the source of a backup: dmioctl's side of control/backup-wire.h.  These functions
 * exit with a message if they fail, and the server hears of whatever makes dmioctl die.
 */

#ifndef DMIO_TOOL_BACKUP_SOURCE_H
#define DMIO_TOOL_BACKUP_SOURCE_H

#include <gio/gio.h>

#include "control/backup-wire.h"

struct source;

/* Gets a piece, and has to free it. */
typedef void source_sink (void *context, struct extent *extent);

/* STREAM is good for nothing else afterwards. */
extern struct source *source_begin (GIOStream *stream, const char *target, unsigned int timeout);
/* The target is whole.  Frees S; or exits with FAILURE, unless that is empty. */
extern void source_end (struct source *s, const char *failure);
/* It is not, or is about to be written. */
extern void source_report_broken (struct source *s);

/* Tell what the target has.  Returns how many bytes may differ; with SCAN, no rough guess. */
extern uint64_t source_compare (struct source *s, struct extents extents, const uint64_t *digests,
                                bool scan);
/* Get these, each as it is just then.  Returns how many may differ again. */
extern uint64_t source_copy (struct source *s, source_sink *sink, void *context);

/* Returns the instant, in nsec since 1970.  source_drain has to follow at once, with a quick SINK.
 */
extern uint64_t source_freeze (struct source *s);
extern void source_drain (struct source *s, source_sink *sink, void *context);

#endif /* DMIO_TOOL_BACKUP_SOURCE_H */
