/* dmio
 * Copyright the dmio authors
 * SPDX-License-Identifier: BSD-3-Clause
 */

/* A mirror consists of its settings and the states of its modules.  Each state is used only by its
 * own module.  docs/design.md has the order of the modules and their locks.
 *
 * A stamp (struct bdev_stamp) is the size and mtime of a leg's file; it shows whether another
 * program has written to the file.  The mtime window (dm_log_keep_lease) is the time up to which a
 * newer mtime may still be the mirror's own.
 */

#ifndef DMIO_MIRROR_PRIVATE_H
#define DMIO_MIRROR_PRIVATE_H

#include <glib.h>

#include "base/clock.h"
#include "dm-mirror/dm-mirror.h"
#include "dm-mirror/range-lock.h"

/* Nothing here changes after dm_mirror_start, except that members_grow sets sectors. */
struct dm_mirror {
  struct dm_mirror_options options;
  struct dm_mirror_watcher watcher;
  struct dm_log *log;  /* or NULL */
  struct dm_sum *sums; /* or NULL */
  bool has_majority;   /* the log has voters */
  unsigned int quorum, block_size;
  sector_t sectors, sectors_at_start;
  unsigned long current_at_start; /* see struct dm_mirror_slots */

  struct range_locks ranges[1]; /* sectors that are being written or copied (W5, S1) */
  struct range_locks held[1];   /* the same for clients' writes that may wait (hold.c) */
  struct jobs *jobs;
  struct members *members;
  struct outside_writes *outside_writes;
  struct slow_legs *slow_legs;
  struct leg_io *leg_io;
  struct mirror_damage *damage;
  struct repair_counts *repair_counts;
  struct repair_io *repair_io;
  struct unverified *unverified;
  struct recent *recent;
  struct remote_compare *remote_compare;
  struct throttle *throttle;
  struct reconcile *reconcile;
  struct resync *resync;
  struct sum_fill *sum_fill;
  struct outside_check *outside_check;
  struct slots *slots;
  struct probations *probations;
  struct leg_probes *leg_probes;
  struct watchdog *watchdog;
  struct monitor *monitor;
  struct space *space;
  struct checkpoint *checkpoint;
};

/* The most that is compared at once. */
#define COMPARE_SECTORS 2048
#define COMPARE_BLOCKS (COMPARE_SECTORS / DM_SUM_SECTORS)

#define BYTES(sectors) ((uint64_t)(sectors) * DM_IO_SECTOR_SIZE)
#define LOAD(variable) __atomic_load_n (&(variable), __ATOMIC_ACQUIRE)
#define STORE(variable, value) __atomic_store_n (&(variable), (value), __ATOMIC_RELEASE)

/* In a set of legs, bit i is the leg in slot i. */
#define FIRST(set) ((unsigned int)__builtin_ctzl (set))
#define COUNT(set) ((unsigned int)__builtin_popcountl (set))
/* NOLINTBEGIN(bugprone-macro-parentheses): I is declared here */
#define FOR_EACH_LEG(i, set)                                                                       \
  for (unsigned long i##_left = (set), i = 0; i##_left != 0 && ((i) = FIRST (i##_left), 1);        \
       i##_left &= i##_left - 1)
/* NOLINTEND(bugprone-macro-parentheses) */

/* Returns the legs of A that are not in B, or all of A if there are none. */
static inline unsigned long
preferably_not (unsigned long a, unsigned long b)
{
  return (a & ~b) != 0 ? a & ~b : a;
}

static inline sector_t
mirror_sectors (const struct dm_mirror *m)
{
  return LOAD (m->sectors);
}

/* With a majority log, the quorum follows the number of legs (Q2). */
static inline unsigned int
mirror_quorum (const struct dm_mirror *m)
{
  return m->has_majority ? dm_log_quorum (m->log) : m->quorum;
}

/* How many of LEGS count for it (Q10). */
static inline unsigned int
mirror_count (const struct dm_mirror *m, unsigned long legs)
{
  return m->has_majority ? dm_log_count (m->log, legs) : COUNT (legs);
}

static inline uint64_t
mirror_chunks (const struct dm_mirror *m)
{
  return (mirror_sectors (m) + dm_log_chunk (m->log) - 1) / dm_log_chunk (m->log);
}

/* The size of so many chunks, of which one may be the short last one. */
static inline uint64_t
mirror_chunk_bytes (const struct dm_mirror *m, uint64_t chunks)
{
  return BYTES (MIN (chunks * dm_log_chunk (m->log), mirror_sectors (m)));
}

/* About half of COUNT, in whole blocks; 0 if COUNT is not more than one block. */
static inline sector_t
mirror_half (const struct dm_mirror *m, sector_t count)
{
  const sector_t block = m->block_size / DM_IO_SECTOR_SIZE;

  return count <= block ? 0 : (count / block + 1) / 2 * block;
}

static inline bool
mirror_is_superseded (const struct dm_mirror *m)
{
  return m->options.is_superseded != NULL && m->options.is_superseded (m->options.context);
}

/* Sets *ERROR to a message for the user, to be freed with g_free, and is false. */
#define REFUSE(error, ...) (*(error) = g_strdup_printf (__VA_ARGS__), false)

/* start.c, which has no state, decides which legs a mirror with a log can use (S2, S4). */

/* Compare LEGS with what the log has recorded, give each its first state, and record that.  False,
 * with a message in *ERROR, if the mirror must not be started.
 */
extern bool assemble_mirror (struct dm_mirror *m, unsigned int num_legs,
                             const struct dm_mirror_leg *legs, char **error);

#endif /* DMIO_MIRROR_PRIVATE_H */
