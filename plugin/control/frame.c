/* dmio
 * Copyright the dmio authors
 * SPDX-License-Identifier: BSD-3-Clause
 */

/* The framing of messages in a stream. */

#include <config.h>

#include <stdbool.h>
#include <string.h>

#include <glib.h>

#include "control/frame.h"

#define LENGTH "Content-Length:"
#define LINE_END "\r\n"

/* Set *LENGTH if the header line LINE is a valid Content-Length.  A huge one saturates. */
static bool
take_line (const char *line, size_t *length)
{
  g_autofree char *value = NULL;

  if (g_ascii_strncasecmp (line, LENGTH, strlen (LENGTH)) != 0)
    return false;
  value = g_strstrip (g_strdup (line + strlen (LENGTH)));
  if (*value == '\0' || value[strspn (value, G_CSET_DIGITS)] != '\0')
    return false;
  *length = g_ascii_strtoull (value, NULL, 10);
  return true;
}

static bool
take_header (const char *header, size_t n, size_t *length)
{
  g_autofree char *text = g_strndup (header, n);
  g_auto (GStrv) lines = g_strsplit (text, LINE_END, -1);
  bool found = false;
  size_t i;

  for (i = 0; lines[i] != NULL; i++)
    found |= take_line (lines[i], length);
  return found;
}

/* True if JSON begins where a header line should.  Its sender has left out the header or the
 * carriage returns, and would wait for ever.
 */
static bool
has_json (const char *header, size_t n)
{
  return (n > 0 && (*header == '{' || *header == '[')) ||
    memmem (header, n, "\n{", 2) != NULL || memmem (header, n, "\n[", 2) != NULL;
}

enum frame
frame_find (const char *data, size_t n, size_t most, size_t *begin, size_t *length)
{
  const char *end;

  n = MIN (n, most);
  end = memmem (data, n, LINE_END LINE_END, 4);
  if (has_json (data, end != NULL ? (size_t) (end - data) : n))
    return FRAME_WRONG;
  if (end == NULL)
    return n < most ? FRAME_CUT : FRAME_TOO_LONG;
  *begin = end - data + 4;
  if (!take_header (data, end - data, length))
    return FRAME_WRONG;
  if (*length > most - *begin)
    return FRAME_TOO_LONG;
  return *length <= n - *begin ? FRAME_COMPLETE : FRAME_CUT;
}

void
frame_append (GString *stream, const char *text, size_t length)
{
  g_string_append_printf (stream, LENGTH " %zu" LINE_END LINE_END, length);
  g_string_append_len (stream, text, length);
}
