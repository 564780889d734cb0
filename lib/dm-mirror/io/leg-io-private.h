/* dmio
 * Copyright the dmio authors
 * SPDX-License-Identifier: BSD-3-Clause
 */

/* For leg-io*.c alone: what comes before and after each request to legs. */

#ifndef DMIO_MIRROR_IO_LEG_IO_PRIVATE_H
#define DMIO_MIRROR_IO_LEG_IO_PRIVATE_H

#include "dm-mirror/io/leg-io.h"

/* Sets the regions for dm_io, and returns their number. */
extern unsigned int leg_io_begin (struct dm_mirror *m, enum dm_io_op op, unsigned long legs,
                                  sector_t sector, sector_t count, struct io_region *where);
/* SOME are the results of dm_io.  Sets RESULTS and returns as leg_io_run does. */
extern unsigned long leg_io_end (struct dm_mirror *m, enum dm_io_op op, unsigned long legs,
                                 const struct dm_io_result *some, struct dm_io_result *results);
/* The copy that FAILURE describes has FAILED on these legs.  Returns as leg_io_write_copy does. */
extern int leg_io_end_copy (struct dm_mirror *m, struct leg_failure *failure, unsigned long failed,
                            const struct dm_io_result *results);

#endif /* DMIO_MIRROR_IO_LEG_IO_PRIVATE_H */
