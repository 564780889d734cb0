/* dmio
 * Copyright the dmio authors
 * SPDX-License-Identifier: BSD-3-Clause
 */

/* The parts of the control socket that only this directory uses. */

#ifndef DMIO_CONTROL_PRIVATE_H
#define DMIO_CONTROL_PRIVATE_H

#include <stddef.h>

#include <glib.h>

#include "control/rpc.h"
#include "volume/volume.h"

/* backup-stream.c: The server's side of backup-wire.h.  Each backup has a connection and a thread,
 * and ends when its dmioctl does.  Only the control thread calls these functions.
 */
struct backup_streams;

extern struct backup_streams *backup_streams_new (struct volume *volume);
/* Cuts off the backups that are running, and waits for their threads. */
extern void backup_streams_free (struct backup_streams *all);

/* The method backup_stream. */
extern void backup_streams_add (struct backup_streams *all, struct rpc_call *call,
                                GVariant *params);

/* fields.c: What the status and the metrics are made of. */
enum field_type { FIELD_GAUGE, FIELD_FLAG, FIELD_COUNTER, FIELD_HISTOGRAM };

#define FIELD_UNKNOWN UINT64_MAX /* the metric has no sample */

struct field {
  const char *key; /* in the status; or NULL */
  enum field_type type;
  uint64_t value;
  const char *metric, *help; /* or NULL */
};

/* Each returns an array of struct field, to be released. */
extern GArray *fields_of_volume (const struct dm_mirror_status *s);
extern GArray *fields_of_log (const struct dm_mirror_status *s);
extern GArray *fields_of_checksums (const struct dm_mirror_status *s);
extern GArray *fields_of_leg (const struct dm_mirror_leg_status *leg);

/* status.c: The status of a mirror; an object, floating. */
extern GVariant *status_as_variant (struct volume *volume);

/* The result of the method scrub; or, without FINDINGS, a part of the status, which is null if
 * there was no scrub yet.  Floating.
 */
extern GVariant *status_scrub_as_variant (struct volume *volume, bool findings);

/* metrics.c: The metrics in the text format of OpenMetrics 1.0, to be freed with g_free. */
extern char *metrics_as_text (struct volume *volume);

/* wait.c: Calls of the methods wait and events that have no answer yet.  All functions have to be
 * called by the thread that answers them, which iterates its thread-default main context.
 */
struct waits;

extern struct waits *waits_new (struct volume *volume);
/* Only when all calls have an answer. */
extern void waits_free (struct waits *waits);

/* Answer when the mirror is in sync; or with an error, at the latest after the timeout in PARAMS.
 */
extern void waits_add_in_sync (struct waits *waits, struct rpc_call *call, GVariant *params);
/* Answer when there are events after the one that PARAMS name, or with none after their timeout; at
 * once if they name no event.
 */
extern void waits_add_events (struct waits *waits, struct rpc_call *call, GVariant *params);

/* Answer the calls that are due, and those whose client has gone.  Call it after each event. */
extern void waits_poll (struct waits *waits);

/* span.c: Reads JSON (RFC 8259) in place: a span is the text of one value.
 *
 * json-glib's parser will not do for requests.  It accepts what is not JSON, recurses without a
 * limit, cuts strings at U+0000, and rounds large numbers, whereas an id has to go back as it came.
 */

/* The most arrays and objects within each other. */
#define SPAN_MAX_DEPTH 32

/* Points into the text that span_parse was given. */
struct span {
  const char *begin, *end;
};

enum span_type { SPAN_OBJECT, SPAN_ARRAY, SPAN_STRING, SPAN_NUMBER, SPAN_BOOLEAN, SPAN_NULL };

/* Check all of TEXT, which needs no NUL at its end, and set *VALUE.  False with the reason in
 * *ERROR, to be freed with g_free.  All other spans come from one that was set here.
 */
extern bool span_parse (const char *text, size_t length, struct span *value, char **error);

extern enum span_type span_type (struct span value);

/* Step to the next item of an array; an object has its keys and values in turn.  *ITEM is zeroed
 * before the first call.  False after the last item.
 */
extern bool span_next (struct span container, struct span *item);

/* Find the member KEY of OBJECT; the last one, if there are several. */
extern bool span_find (struct span object, const char *key, struct span *value);

/* To be freed with g_free.  NULL if VALUE is no string, or has U+0000 or half a surrogate pair. */
extern char *span_to_string (struct span value);

/* A floating value of type a{sv}, av, s, b, mv (null), x, or d for a number that x cannot hold.
 * NULL if VALUE has a string that span_to_string refuses.
 */
extern GVariant *span_to_variant (struct span value);

#endif /* DMIO_CONTROL_PRIVATE_H */
