/* dmio
 * Copyright the dmio authors
 * SPDX-License-Identifier: BSD-3-Clause
 */

/* The values in a message: JSON, as GVariant. */

#ifndef DMIO_MESSAGE_H
#define DMIO_MESSAGE_H

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

#include <glib.h>

/* Set *END to when the time is over (g_get_monotonic_time) that PARAMS, an object, has as timeout, in
 * seconds; to G_MAXINT64 if it has none.  False if that is no such number.
 */
extern bool message_get_end (GVariant *params, gint64 *end);

/* Floating values for a message.  S and NAME need not be UTF-8: S is escaped for people
 * (escape_line), NAME so that the other side can restore it (escape_name).
 */
extern GVariant *message_string (const char *s);
extern GVariant *message_name (const char *name);
/* DATE is in nanoseconds since 1970, and written as 2026-12-24T18:00:00.000Z. */
extern GVariant *message_time (uint64_t date);
extern GVariant *message_null (void);

/* Add a member to an object, of type G_VARIANT_TYPE_VARDICT.  VALUE may be floating.  The keys stay in
 * this order, for people who read the JSON.
 */
extern void message_put (GVariantBuilder *object, const char *key, GVariant *value);

#endif /* DMIO_MESSAGE_H */
