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

/* What the checksums say of a block: whether it is in doubt as unflushed, and whether the start has
 * found every write in the journal.
 */
extern bool inside_doubts (struct volume *volume, uint32_t block);
extern bool inside_has_kept_journal (struct volume *volume);
/* Write the tables of the checksums, so that the journal drops what is flushed. */
extern void inside_sync_sums (struct volume *volume);
extern uint64_t inside_count_dirty (struct volume *volume);

/* Verify the disk labels now.  True if the health then says that one is damaged. */
extern bool inside_finds_damaged_label (struct volume *volume);

#endif /* DMIO_SIM_INSIDE_H */
