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
