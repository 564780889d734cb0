/* dmio
 * Copyright the dmio authors
 * SPDX-License-Identifier: BSD-3-Clause
 */

/* Reading what the server has answered.  The JSON parser makes a number an int64 or a double,
 * whatever it was in the server, and a server of another version may not send it at all: then it is
 * 0, or false. A DICT that is NULL counts as empty.
 */

#ifndef DMIO_CONFIG_DICTIONARY_H
#define DMIO_CONFIG_DICTIONARY_H

#include <glib.h>
#include <stdint.h>

/* Returns an object of DICT, to be unreferenced; or NULL. */
extern GVariant *value_get_object (GVariant *dict, const char *key);
extern double value_get_double (GVariant *dict, const char *key);
extern uint64_t value_get_number (GVariant *dict, const char *key);
extern bool value_get_bool (GVariant *dict, const char *key);
/* Returns a string of DICT, or NULL. */
extern const char *value_get_string (GVariant *dict, const char *key);
/* Returns it escaped for a line of text, to be freed with g_free; empty if there is none. */
extern char *value_get_line (GVariant *dict, const char *key);
/* Returns the elements of a list, to be freed with g_ptr_array_unref; empty if there is none. */
extern GPtrArray *value_get_list (GVariant *dict, const char *key);

#endif /* DMIO_CONFIG_DICTIONARY_H */
