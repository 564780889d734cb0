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

/* Set *FLAG to the parameter KEY; to false if there is none.  False if that is neither true nor false. */
extern bool message_get_flag (GVariant *params, const char *key, bool *flag);

/* Initializers of a GVariantBuilder: an object, a list of objects, and one of strings. */
#define MESSAGE_OBJECT G_VARIANT_BUILDER_INIT (G_VARIANT_TYPE_VARDICT)
#define MESSAGE_LIST G_VARIANT_BUILDER_INIT (G_VARIANT_TYPE ("aa{sv}"))
#define MESSAGE_TEXTS G_VARIANT_BUILDER_INIT (G_VARIANT_TYPE_STRING_ARRAY)

/* Floating values for a message.  S and NAME need not be UTF-8: S is escaped for people
 * (escape_line), NAME so that the other side can restore it (escape_name).  NULL becomes null.
 */
extern GVariant *message_string (const char *s);
extern GVariant *message_name (const char *name);
/* The same without escapes; what is not UTF-8 is replaced. */
extern GVariant *message_text (const char *text);
/* DATE is in nanoseconds since 1970, and written as 2026-12-24T18:00:00.000Z. */
extern GVariant *message_time (uint64_t date);
extern GVariant *message_null (void);

/* Add a member to an object, of type G_VARIANT_TYPE_VARDICT.  VALUE may be floating.  The keys stay in
 * this order, for people who read the JSON.
 */
extern void message_put (GVariantBuilder *object, const char *key, GVariant *value);

/* Returns a floating copy of OBJECT in which KEY is set; a new key comes last.  OBJECT and VALUE may be floating. */
extern GVariant *message_with (GVariant *object, const char *key, GVariant *value);

#endif /* DMIO_MESSAGE_H */
