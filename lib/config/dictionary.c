/* dmio
 * Copyright the dmio authors
 * SPDX-License-Identifier: BSD-3-Clause
 */

#include <config.h>

#include "base/escape.h"
#include "config/dictionary.h"

GVariant *
value_get_object (GVariant *dict, const char *key)
{
  return dict != NULL ? g_variant_lookup_value (dict, key, G_VARIANT_TYPE_VARDICT) : NULL;
}

double
value_get_double (GVariant *dict, const char *key)
{
  gint64 integer;
  double number;

  if (dict != NULL && g_variant_lookup (dict, key, "d", &number))
    return number;
  return dict != NULL && g_variant_lookup (dict, key, "x", &integer) ? (double)integer : 0;
}

uint64_t
value_get_number (GVariant *dict, const char *key)
{
  const double number = value_get_double (dict, key);

  return number > 0 ? (uint64_t)number : 0;
}

const char *
value_get_string (GVariant *dict, const char *key)
{
  const char *string;

  return dict != NULL && g_variant_lookup (dict, key, "&s", &string) ? string : NULL;
}

bool
value_get_bool (GVariant *dict, const char *key)
{
  gboolean value;

  return dict != NULL && g_variant_lookup (dict, key, "b", &value) && value;
}

char *
value_get_line (GVariant *dict, const char *key)
{
  const char *string = value_get_string (dict, key);

  return escape_line (string != NULL ? string : "");
}

GPtrArray *
value_get_list (GVariant *dict, const char *key)
{
  GPtrArray *list = g_ptr_array_new_with_free_func ((GDestroyNotify)g_variant_unref);
  g_autoptr (GVariant) value = dict != NULL ? g_variant_lookup_value (dict, key, NULL) : NULL;

  for (size_t i = 0;
       value != NULL && g_variant_is_container (value) && i < g_variant_n_children (value); i++) {
    GVariant *element = g_variant_get_child_value (value, i);

    if (g_variant_is_of_type (element, G_VARIANT_TYPE_VARIANT)) {
      GVariant *inner = g_variant_get_variant (element);

      g_variant_unref (element);
      element = inner;
    }
    g_ptr_array_add (list, element);
  }
  return list;
}
