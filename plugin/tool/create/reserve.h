/* dmio
 * Copyright the dmio authors
 * SPDX-License-Identifier: BSD-3-Clause
 */

/* The room on the machines for the image of 'dmioctl create --from' (Q17). */

#ifndef DMIO_TOOL_CREATE_RESERVE_H
#define DMIO_TOOL_CREATE_RESERVE_H

#include "create/create.h"

/* The bytes of data that IMAGE may have; 0 if it is not open, or does not tell. */
extern uint64_t reserve_data_of (const struct source_image *image);

/* Reserve it, and warn of each machine that lacks it.  The progress of the task renews the
 * reservations, until reserve_end or die.
 */
extern void reserve_begin (const struct creation *c);
extern void reserve_end (void);

#endif /* DMIO_TOOL_CREATE_RESERVE_H */
