/* dmio
 * Copyright the dmio authors
 * SPDX-License-Identifier: BSD-3-Clause
 */

/* Recognises what a 'dmioctl create' has left that was killed, so that it can be run again. */

#ifndef DMIO_TOOL_CREATE_UNFINISHED_H
#define DMIO_TOOL_CREATE_UNFINISHED_H

#include <glib.h>
#include <stdbool.h>

/* PLACES, of struct place, have been locked and surveyed.  Those that hold only such remains get
 * NULL in holds. IMAGE is what the image of this command holds, by contents_describe.  ON_MACHINES:
 * each leg has its copy of the log among them.
 */
extern void unfinished_give_up (const GPtrArray *places, const char *image, bool on_machines);

#endif /* DMIO_TOOL_CREATE_UNFINISHED_H */
