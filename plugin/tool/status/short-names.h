/* dmio
 * Copyright the dmio authors
 * SPDX-License-Identifier: BSD-3-Clause
 */

/* Short names for the legs of a status, and texts that use them. */

#ifndef DMIO_TOOL_STATUS_SHORT_NAMES_H
#define DMIO_TOOL_STATUS_SHORT_NAMES_H

#include <stdbool.h>

#include <glib.h>

/* Returns a name for each leg, in their order, in an array that frees them: the one that the user
 * has given, or else the host or the least of the path that tells it from the others.
 */
extern GPtrArray *short_names_new (GVariant *status);

/* Returns the SPEC of the leg that has the short name TEXT, to be freed with g_free; or NULL.  If
 * TEXT also names another file, or one that IS_TO_BE_MADE, a script means that, and a person has to
 * choose.
 */
extern char *short_names_find (GVariant *status, const char *text, bool is_to_be_made);

/* Return a text of the server with "leg" for "region", sizes with units and no sectors; the second
 * also with these NAMES.  To be freed with g_free.
 */
extern char *short_names_tidy (const char *text);
extern char *short_names_apply (GVariant *status, const GPtrArray *names, const char *text);

#endif /* DMIO_TOOL_STATUS_SHORT_NAMES_H */
