/* dmio
 * Copyright the dmio authors
 * SPDX-License-Identifier: BSD-3-Clause
 */

/* Logs and collects remarks: see remarks.h. */

#include <config.h>

#include <glib.h>

#include "volume/remarks.h"

static __thread GPtrArray *collected;

void
remarks_collect (GPtrArray *list)
{
  collected = list;
}

static void
keep (const char *text)
{
  if (collected != NULL)
    g_ptr_array_add (collected, g_strdup (text));
}

void
remark_done (const char *fmt, ...)
{
  g_autofree char *text = NULL;
  va_list args;

  va_start (args, fmt);
  text = g_strdup_vprintf (fmt, args);
  va_end (args);
  g_message ("%s", text);
  keep (text);
}

void
remark_shortfall (const char *fmt, ...)
{
  g_autofree char *text = NULL;
  va_list args;

  va_start (args, fmt);
  text = g_strdup_vprintf (fmt, args);
  va_end (args);
  report_error ("%s", text);
  keep (text);
}
