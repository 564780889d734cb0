/* dmio
 * Copyright the dmio authors
 * SPDX-License-Identifier: BSD-3-Clause
 */

/* Reads JSON (RFC 8259) in place: a span is the text of one value.
 *
 * json-glib's parser will not do for requests.  It accepts what is not JSON, recurses without a
 * limit, cuts strings at U+0000, and rounds large numbers, whereas an id has to go back as it came.
 */

#ifndef DMIO_SPAN_H
#define DMIO_SPAN_H

#include <stdbool.h>
#include <stddef.h>

#include <glib.h>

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

#endif /* DMIO_SPAN_H */
