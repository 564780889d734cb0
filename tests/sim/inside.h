/* dmio
 * Copyright the dmio authors
 * SPDX-License-Identifier: BSD-3-Clause
 */

/* All that the simulator knows of the inside of a mirror.  The oracle uses none of it. */

#ifndef DMIO_SIM_INSIDE_H
#define DMIO_SIM_INSIDE_H

#include "volume/volume.h"

/* Make a small volume behave like a large one.  WIDE: a few commits are enough for wide marks. */
extern void inside_tune (struct volume *volume, bool wide);

/* From now on, watch the locks of this volume in the running process; NULL: no longer. */
extern void inside_watch (struct volume *volume);

/* Verify the disk labels now.  True if the health then says that one is damaged. */
extern bool inside_finds_damaged_label (struct volume *volume);

#endif /* DMIO_SIM_INSIDE_H */
