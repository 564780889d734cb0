/* dmio
 * Copyright the dmio authors
 * SPDX-License-Identifier: BSD-3-Clause
 */

/* report_error without nbdkit.  In a file of its own, so that a target can define another. */

#include <config.h>

#include <stdarg.h>

#include "fuzz.h"
#include "text/log.h"

void
report_error (const char *fmt, ...)
{
  va_list args;

  va_start (args, fmt);
  g_string_append_vprintf (fuzz_messages (), fmt, args);
  va_end (args);
  g_string_append_c (fuzz_messages (), '\n');
}
