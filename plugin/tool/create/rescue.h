/* dmio
 * Copyright the dmio authors
 * SPDX-License-Identifier: BSD-3-Clause
 */

/* A volume is rescued if 'create --from' copies its leg while no majority of its voters answers.
 * The voters that do answer get a note, and a start that meets one is refused.  These functions
 * exit with a message if they fail.
 */

#ifndef DMIO_TOOL_CREATE_RESCUE_H
#define DMIO_TOOL_CREATE_RESCUE_H

#include "tool/names.h"

/* The SPEC FROM is about to be copied to the new volume NAME.  die takes the notes back. */
extern void rescue_announce (const char *from, const char *name);
/* The copy is complete, so the old volume may be destroyed without a majority. */
extern void rescue_complete (void);

/* For 'start --ignore-rescue': remove the notes from the machines that answer. */
extern void rescue_withdraw (const struct mirror *mirror);

#endif /* DMIO_TOOL_CREATE_RESCUE_H */
