/* dmio
 * Copyright the dmio authors
 * SPDX-License-Identifier: BSD-3-Clause
 */

#include <config.h>

#include "config/owner.h"

void
remark (const struct volume_owner *owner, struct command_context *cmd, GLogLevelFlags level,
        const char *fmt, ...)
{
  g_autofree char *text = NULL;
  va_list args;

  va_start (args, fmt);
  text = g_strdup_vprintf (fmt, args);
  va_end (args);
  owner->message (owner->context, level, text);
  if (cmd != NULL && cmd->remarks != NULL)
    g_ptr_array_add (cmd->remarks, g_steal_pointer (&text));
}
