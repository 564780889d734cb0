/* dmio
 * Copyright the dmio authors
 * SPDX-License-Identifier: BSD-3-Clause
 */

/* Links the library's work on files and disks (offline/offline.h) to the terminal and to die. */

#ifndef DMIO_TOOL_TASK_H
#define DMIO_TOOL_TASK_H

#include "offline/offline.h"
#include "tool/die.h"

extern struct task tool_task;

/* Unless OK, die with the error of that task. */
#define must(ok) ((ok) ? (void)0 : die ("%s", (char *)g_steal_pointer (&tool_task.error)))

/* As die_add_undo, for an UNDO that uses the task.  A pending error would make its steps fail. */
extern void tool_task_add_undo (void (*undo) (void *context), void *context);

#endif /* DMIO_TOOL_TASK_H */
