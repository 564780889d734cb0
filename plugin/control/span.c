/* dmio
 * Copyright the dmio authors
 * SPDX-License-Identifier: BSD-3-Clause
 */

/* Each skip_ function moves a scanner past one part of the grammar.  If that part is not there it
 * returns false, with the scanner at the fault.
 */

#include <config.h>

#include <string.h>

#include "control/control-private.h"

struct scanner {
  const char *at, *end;
  unsigned int depth; /* open arrays and objects */
};

/* Skip one byte, if it is among ANY. */
static bool
skip_one (struct scanner *s, const char *any)
{
  if (s->at == s->end || *s->at == '\0' || strchr (any, *s->at) == NULL)
    return false;
  s->at++;
  return true;
}

static bool
skip_some (struct scanner *s, const char *any)
{
  const char *begin = s->at;

  while (skip_one (s, any))
    ;
  return s->at > begin;
}

static void
skip_space (struct scanner *s)
{
  skip_some (s, " \t\r\n");
}

static bool
skip_word (struct scanner *s, const char *word)
{
  size_t length = strlen (word);

  if ((size_t)(s->end - s->at) < length || memcmp (s->at, word, length) != 0)
    return false;
  s->at += length;
  return true;
}

static bool
skip_number (struct scanner *s)
{
  skip_one (s, "-");
  if (!skip_one (s, "0") && !skip_some (s, G_CSET_DIGITS))
    return false;
  if (skip_one (s, ".") && !skip_some (s, G_CSET_DIGITS))
    return false;
  if (!skip_one (s, "eE"))
    return true;
  skip_one (s, "+-");
  return skip_some (s, G_CSET_DIGITS);
}

/* What follows a backslash.  Sets *UNIT to the UTF-16 code unit that it stands for. */
static bool
skip_escape (struct scanner *s, gunichar2 *unit)
{
  static const char letters[] = "\"\\/bfnrt", meanings[] = "\"\\/\b\f\n\r\t";

  *unit = 0;
  if (skip_one (s, letters)) {
    *unit = (guchar)meanings[strchr (letters, s->at[-1]) - letters];
    return true;
  }
  if (!skip_one (s, "u"))
    return false;
  for (int i = 0; i < 4; i++) {
    if (!skip_one (s, G_CSET_DIGITS "abcdefABCDEF"))
      return false;
    *unit = *unit * 16 + g_ascii_xdigit_value (s->at[-1]);
  }
  return true;
}

static bool
skip_string (struct scanner *s)
{
  gunichar2 unit;

  if (!skip_one (s, "\""))
    return false;
  while (!skip_one (s, "\"")) {
    if (s->at == s->end || (guchar)*s->at < ' ')
      return false;
    if (*s->at++ == '\\' && !skip_escape (s, &unit))
      return false;
  }
  return true;
}

static bool skip_value (struct scanner *s);

static bool
skip_member (struct scanner *s)
{
  if (!skip_string (s))
    return false;
  skip_space (s);
  if (!skip_one (s, ":"))
    return false;
  skip_space (s);
  return skip_value (s);
}

/* The rest of an array or object, after its opening bracket. */
static bool
skip_items (struct scanner *s, bool (*skip_item) (struct scanner *s), const char *closing)
{
  if (++s->depth > SPAN_MAX_DEPTH)
    return false;
  skip_space (s);
  if (!skip_one (s, closing)) {
    do {
      skip_space (s);
      if (!skip_item (s))
        return false;
      skip_space (s);
    } while (skip_one (s, ","));
    if (!skip_one (s, closing))
      return false;
  }
  s->depth--;
  return true;
}

static bool
skip_value (struct scanner *s)
{
  if (skip_one (s, "{"))
    return skip_items (s, skip_member, "}");
  if (skip_one (s, "["))
    return skip_items (s, skip_value, "]");
  if (s->at < s->end && *s->at == '"')
    return skip_string (s);
  return skip_word (s, "true") || skip_word (s, "false") || skip_word (s, "null") ||
         skip_number (s);
}

bool
span_parse (const char *text, size_t length, struct span *value, char **error)
{
  struct scanner s = { .at = text, .end = text + length };
  const char *invalid;
  bool valid;

  skip_word (&s, "\xef\xbb\xbf"); /* a byte order mark, which a reader may ignore */
  skip_space (&s);
  value->begin = s.at;
  valid = skip_value (&s);
  value->end = s.at;
  if (valid)
    skip_space (&s);

  if (s.depth > SPAN_MAX_DEPTH)
    *error = g_strdup_printf ("arrays and objects are nested more than %d deep", SPAN_MAX_DEPTH);
  else if (s.at < s.end)
    *error = g_strdup_printf ("invalid JSON at offset %td", s.at - text);
  else if (!valid)
    *error = g_strdup ("the JSON ends too early; Content-Length has to count its bytes");
  else if (!g_utf8_validate_len (text, length, &invalid))
    *error = g_strdup_printf ("invalid UTF-8 at offset %td", invalid - text);
  else
    return true;
  return false;
}

enum span_type
span_type (struct span value)
{
  switch (*value.begin) {
  case '{':
    return SPAN_OBJECT;
  case '[':
    return SPAN_ARRAY;
  case '"':
    return SPAN_STRING;
  case 't':
  case 'f':
    return SPAN_BOOLEAN;
  case 'n':
    return SPAN_NULL;
  default:
    return SPAN_NUMBER;
  }
}

bool
span_next (struct span container, struct span *item)
{
  struct scanner s = {
    .at = item->end != NULL ? item->end : container.begin + 1,
    .end = container.end - 1,
  };

  skip_some (&s, " \t\r\n,:");
  if (s.at == s.end)
    return false;
  item->begin = s.at;
  skip_value (&s);
  item->end = s.at;
  return true;
}

/* Like span_next for an object.  *KEY is as from span_to_string. */
static bool
next_member (struct span object, char **key, struct span *value)
{
  if (!span_next (object, value))
    return false;
  *key = span_to_string (*value);
  span_next (object, value);
  return true;
}

bool
span_find (struct span object, const char *key, struct span *value)
{
  struct span item = { 0 };
  bool found = false;
  char *name;

  while (next_member (object, &name, &item)) {
    if (g_strcmp0 (name, key) == 0) {
      *value = item;
      found = true;
    }
    g_free (name);
  }
  return found;
}

/* Append the character of the escape at S, after its backslash; a surrogate pair is two escapes. */
static bool
append_escaped (GString *string, struct scanner *s)
{
  g_autofree char *character = NULL;
  gunichar2 units[3] = { 0 };

  skip_escape (s, &units[0]);
  if (g_unichar_type (units[0]) == G_UNICODE_SURROGATE && skip_one (s, "\\"))
    skip_escape (s, &units[1]);
  character = g_utf16_to_utf8 (units, -1, NULL, NULL, NULL);
  if (character == NULL || *character == '\0')
    return false;
  g_string_append (string, character);
  return true;
}

char *
span_to_string (struct span value)
{
  struct scanner s = { .at = value.begin + 1, .end = value.end - 1 };
  GString *string;
  bool valid = true;

  if (span_type (value) != SPAN_STRING)
    return NULL;
  string = g_string_new (NULL);
  while (valid && s.at < s.end) {
    if (skip_one (&s, "\\"))
      valid = append_escaped (string, &s);
    else
      g_string_append_c (string, *s.at++);
  }
  return g_string_free (string, !valid);
}

static GVariant *
object_to_variant (struct span object)
{
  g_autoptr (GVariantDict) members = g_variant_dict_new (NULL);
  struct span item = { 0 };
  char *name;

  while (next_member (object, &name, &item)) {
    g_autofree char *key = name;
    GVariant *value = key != NULL ? span_to_variant (item) : NULL;

    if (value == NULL)
      return NULL;
    g_variant_dict_insert_value (members, key, value);
  }
  return g_variant_dict_end (members);
}

static GVariant *
array_to_variant (struct span array)
{
  g_autoptr (GVariantBuilder) items = g_variant_builder_new (G_VARIANT_TYPE ("av"));
  struct span item = { 0 };

  while (span_next (array, &item)) {
    GVariant *value = span_to_variant (item);

    if (value == NULL)
      return NULL;
    g_variant_builder_add (items, "v", value);
  }
  return g_variant_builder_end (items);
}

static GVariant *
number_to_variant (struct span number)
{
  g_autofree char *text = g_strndup (number.begin, number.end - number.begin);
  gint64 integer;

  if (g_ascii_string_to_signed (text, 10, G_MININT64, G_MAXINT64, &integer, NULL))
    return g_variant_new_int64 (integer);
  return g_variant_new_double (g_ascii_strtod (text, NULL));
}

GVariant *
span_to_variant (struct span value)
{
  char *string;

  switch (span_type (value)) {
  case SPAN_OBJECT:
    return object_to_variant (value);
  case SPAN_ARRAY:
    return array_to_variant (value);
  case SPAN_STRING:
    string = span_to_string (value);
    return string != NULL ? g_variant_new_take_string (string) : NULL;
  case SPAN_NUMBER:
    return number_to_variant (value);
  case SPAN_BOOLEAN:
    return g_variant_new_boolean (*value.begin == 't');
  default:
    return g_variant_new_maybe (G_VARIANT_TYPE_VARIANT, NULL);
  }
}
