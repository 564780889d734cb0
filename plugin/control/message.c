/* dmio
 * Copyright the dmio authors
 * SPDX-License-Identifier: BSD-3-Clause
 */

/* The values in messages. */

#include <config.h>

#include <string.h>

#include "base/clock.h"
#include "base/escape.h"
#include "control/message.h"

bool
message_get_end (GVariant *params, gint64 *end)
{
  g_autoptr (GVariant) value = g_variant_lookup_value (params, "timeout", NULL);
  double seconds;

  *end = G_MAXINT64;
  if (value == NULL)
    return true;
  if (g_variant_is_of_type (value, G_VARIANT_TYPE_INT64))
    seconds = g_variant_get_int64 (value);
  else if (g_variant_is_of_type (value, G_VARIANT_TYPE_DOUBLE))
    seconds = g_variant_get_double (value);
  else
    return false;
  if (!(seconds >= 0))
    return false;
  if (seconds < INT32_MAX)
    *end = g_get_monotonic_time () + (gint64) (seconds * G_USEC_PER_SEC);
  return true;
}

bool
message_get_flag (GVariant *params, const char *key, bool *flag)
{
  gboolean value = FALSE;
  const bool is_valid = g_variant_lookup (params, key, "b", &value) || !g_variant_lookup (params, key, "*", NULL);

  *flag = value;
  return is_valid;
}

GVariant *
message_string (const char *s)
{
  return s != NULL ? g_variant_new_take_string (escape_line (s)) : message_null ();
}

GVariant *
message_name (const char *name)
{
  return name != NULL ? g_variant_new_take_string (escape_name (name)) : message_null ();
}

GVariant *
message_text (const char *text)
{
  return text != NULL ? g_variant_new_take_string (g_utf8_make_valid (text, -1)) : message_null ();
}

GVariant *
message_time (uint64_t date)
{
  g_autoptr (GDateTime) time = g_date_time_new_from_unix_utc (date / NSEC_PER_SEC);
  g_autofree char *text = g_date_time_format (time, "%FT%T");
  unsigned int milliseconds = date % NSEC_PER_SEC / (NSEC_PER_SEC / 1000);

  return g_variant_new_take_string (g_strdup_printf ("%s.%03uZ", text, milliseconds));
}

GVariant *
message_null (void)
{
  return g_variant_new_maybe (G_VARIANT_TYPE_VARIANT, NULL);
}

void
message_put (GVariantBuilder *object, const char *key, GVariant *value)
{
  g_variant_builder_add (object, "{sv}", key, value);
}

GVariant *
message_with (GVariant *object, const char *key, GVariant *value)
{
  g_autoptr (GVariant) owned = g_variant_ref_sink (object);
  GVariantBuilder copy = MESSAGE_OBJECT;
  GVariantIter iter;
  GVariant *old;
  const char *name;

  g_variant_iter_init (&iter, owned);
  while (g_variant_iter_loop (&iter, "{&sv}", &name, &old))
    message_put (&copy, name, strcmp (name, key) == 0 ? value : old);
  if (!g_variant_lookup (owned, key, "*", NULL))
    message_put (&copy, key, value);
  return g_variant_builder_end (&copy);
}
