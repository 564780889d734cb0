/* dmio
 * Copyright the dmio authors
 * SPDX-License-Identifier: BSD-3-Clause
 */

/* What a user was promised of snapshots (B4, B6).
 *
 * - A snapshot is the volume at one instant of its command, between writes, and never changes.
 * - It can be read while a copy is in reach that no fault has damaged.
 * - One that dmioctl has called complete stays so, and keeps its copies, until the user deletes it.
 * - One that dmioctl has called deleted does not return.
 * - One is made if nothing is wrong.  After a scrub, each leg has a right copy if any had.
 */

#ifndef DMIO_SIM_SNAPSHOTS_SNAPSHOT_ORACLE_H
#define DMIO_SIM_SNAPSHOTS_SNAPSHOT_ORACLE_H

#include "../versions.h"
#include "volume/snapshots/snapshots.h"

#define MAX_SNAPSHOTS 8

/* A snapshot has a digest for so many blocks, which are read or lost together. */
#define EXTENT_BLOCKS (EXTENT_MIN_SECTORS / BLOCK_SECTORS)

/* sim_count, apart for each setup. */
#define COUNT_BY_SETUP(what)                                                                       \
  do {                                                                                             \
    if (world.setup == SETUP_FILES)                                                                \
      sim_count ("snapshots on files: " what);                                                     \
    else if (world.setup == SETUP_DISKS)                                                           \
      sim_count ("snapshots on disks: " what);                                                     \
    else                                                                                           \
      sim_count ("snapshots on machines: " what);                                                  \
  } while (0)

/* When a command has begun, and where. */
struct attempt {
  struct server *server;
  uint32_t begun; /* tick */
  uint64_t begun_at;
};

struct sim_snapshot;

extern void snapshot_oracle_reset (void);

/* The Nth newest of those that the last list has had, counted in a circle; NULL if there is none.
 */
extern struct sim_snapshot *snapshot_oracle_pick (unsigned int n);
extern unsigned int snapshot_oracle_count_listed (void);

/* The tick at which the user has first asked for one, or 0. */
extern uint32_t snapshot_oracle_first (void);

/* Its name; and the rest as it was listed last. */
extern const struct catalog_entry *snapshot_oracle_entry (const struct sim_snapshot *p);

/* The value of each sector, or NULL if some have never been read. */
extern const uint32_t *snapshot_oracle_values (const struct sim_snapshot *p);

/* 'snapshot create' begins, unless there have been too many; it would thaw; it fails. */
extern struct sim_snapshot *snapshot_oracle_create (struct attempt a);
extern void snapshot_oracle_thaw (struct sim_snapshot *p);
extern void snapshot_oracle_not_made (const struct sim_snapshot *p, const char *why);

extern void snapshot_oracle_delete_begin (struct sim_snapshot *p);
extern void snapshot_oracle_deleted (struct sim_snapshot *p);

/* LIST has struct snapshot_status. */
extern void snapshot_oracle_listed (struct attempt a, const GArray *list);

extern void snapshot_oracle_read (struct sim_snapshot *p, uint32_t extent,
                                  const unsigned char *data);
extern void snapshot_oracle_unreadable (const struct sim_snapshot *p, struct attempt a,
                                        uint32_t extent, const char *why);

/* The product is about to remove or empty this file. */
extern void snapshot_oracle_removal (const struct sim_medium *file);

/* The block has rotted in a copy. */
extern void snapshot_oracle_rot (struct sim_snapshot *p, uint32_t block);

/* A copy of the snapshot with that NAME has rotted or failed a read, so a scrub may tell of it. */
extern bool snapshot_oracle_has_damage (const char *name);

/* The mirror is whole, and has been scrubbed. */
extern void snapshot_oracle_scrubbed (void);

#endif /* DMIO_SIM_SNAPSHOTS_SNAPSHOT_ORACLE_H */
