/* dmio
 * Copyright the dmio authors
 * SPDX-License-Identifier: BSD-3-Clause
 */

#include <config.h>

#include "tool/attach/attach.h"
#include "tool/backup/tell.h"
#include "tool/progress.h"
#include "tool/service/register.h"
#include "tool/task.h"

static void
show_progress (uint64_t done, uint64_t all)
{
  static struct progress bar = { .what = "copy" };

  bar.stream = stderr;
  if (all > 0)
    progress_show (&bar, done, all, 0);
  else
    progress_clear (&bar);
}

static char *
find_attached (const char *uuid, char **name)
{
  g_autoptr (Mirror) mirror = register_find (uuid, NULL, NULL);

  *name = mirror != NULL ? g_strdup (mirror->name) : NULL;
  return mirror != NULL ? attach_find_device (mirror) : NULL;
}

struct task tool_task = { note, show_progress, die_is_interrupted, .find_attached = find_attached,
                          .found_damage = tell_damage };

static void
forget_error (void *unused)
{
  g_clear_pointer (&tool_task.error, g_free);
}

void
tool_task_add_undo (void (*undo) (void *context), void *context)
{
  die_add_undo (undo, context);
  die_add_undo (forget_error, NULL);
}
