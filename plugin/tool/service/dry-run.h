/* dmio
 * Copyright the dmio authors
 * SPDX-License-Identifier: BSD-3-Clause
 */

/* --dry-run of 'dmioctl start' and 'import': assemble the volume read-only, and print what a start
 * would do. */

#ifndef DMIO_TOOL_SERVICE_DRY_RUN_H
#define DMIO_TOOL_SERVICE_DRY_RUN_H

#include <glib.h>

/* Of the mirror NAME with these PARAMETERS, to which more are added.  Sets the exit status. */
extern void plan_print (const char *name, GPtrArray *parameters);

/* The SPECs of the legs and copies of the log that such a start would open, in an array that frees
 * them. */
extern GPtrArray *plan_list_members (GPtrArray *parameters);

#endif /* DMIO_TOOL_SERVICE_DRY_RUN_H */
