/* dmio
 * Copyright the dmio authors
 * SPDX-License-Identifier: BSD-3-Clause
 */

#include <config.h>

#include <stdarg.h>

#include "config/refuse.h"

bool
refuse (char **error, const char *fmt, ...)
{
  va_list args;
  char *old;

  if (error == NULL)
    return false;
  old = *error;
  va_start (args, fmt);
  *error = g_strdup_vprintf (fmt, args);
  va_end (args);
  g_free (old);
  return false;
}

const char *
refusal_name (enum refusal kind)
{
  static const char *const names[REFUSAL_END] = {
    [REFUSAL_OUT_OF_RANGE] = "out-of-range",
    [REFUSAL_NO_ROOM] = "no-room",
    [REFUSAL_EXISTS] = "exists",
    [REFUSAL_NOT_FOUND] = "not-found",
    [REFUSAL_IN_USE] = "in-use",
  };

  return names[kind];
}

enum refusal
refusal_called (const char *name)
{
  for (enum refusal kind = REFUSAL_OUT_OF_RANGE; kind < REFUSAL_END; kind++)
    if (g_strcmp0 (name, refusal_name (kind)) == 0)
      return kind;
  return REFUSAL_NONE;
}
