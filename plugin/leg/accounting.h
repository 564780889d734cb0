/* dmio
 * Copyright the dmio authors
 * SPDX-License-Identifier: BSD-3-Clause
 */

/* A leg server's part of the account of room (Q17): what restore points take, and what is reserved
 * for replicas that are being filled.  All is kept in memory.  Any thread can call these functions,
 * except for the first two.  KEYS are as in cluster/survey-format.h.
 */

#ifndef DMIO_LEG_ACCOUNTING_H
#define DMIO_LEG_ACCOUNTING_H

#include "cluster/room.h"
#include "leg/directory.h"

struct accounting;

extern struct accounting *accounting_new (const struct directory_options *options);
/* Waits for its threads. */
extern void accounting_free (struct accounting *a);

/* Add the restore points to each leg in KEYS.  A folder that is slow or hangs has its last figures.
 */
extern void accounting_add_points (struct accounting *a, GKeyFile *keys);
/* The same for the KEYS of all replicas, which also get the room of the machine. */
extern void accounting_complete (struct accounting *a, GKeyFile *keys);

/* These two take KEYS that are complete.  See room_reserve. */
extern struct room accounting_room (struct accounting *a, GKeyFile *keys);
extern bool accounting_reserve (struct accounting *a, GKeyFile *keys, const char *name,
                                struct room_need need, bool is_coming);

/* What was last reserved for legs, apart from that of the replica of EXPORT.  Does no I/O. */
extern uint64_t accounting_reserved_for_legs (struct accounting *a, const char *export);

/* The bytes that keep-free= withholds of the file system of BDEV, and its space without them. */
extern uint64_t accounting_kept_free (const struct accounting *a, struct block_device *bdev);
extern struct bdev_space accounting_space (const struct accounting *a, struct block_device *bdev);
/* False if a write to BDEV, or allocating all of it, would take from those bytes, together with
 * others that are under way.  The last function has to follow in any case, with COUNT or *BYTES. */
extern bool accounting_begin_write (struct accounting *a, struct block_device *bdev, uint32_t count,
                                    uint64_t offset);
extern bool accounting_begin_allocation (struct accounting *a, struct block_device *bdev,
                                         uint64_t *bytes);
extern void accounting_end_allocation (struct accounting *a, uint64_t bytes);

#endif /* DMIO_LEG_ACCOUNTING_H */
