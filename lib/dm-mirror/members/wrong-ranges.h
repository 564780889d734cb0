/* dmio
 * Copyright the dmio authors
 * SPDX-License-Identifier: BSD-3-Clause
 */

/* The places where a leg has returned wrong data in the last 24 hours (I4).  Ranges that touch or
 * nearly touch are one place, since one stray write is one fault, however long it is.  The caller
 * locks.  NOW is clock_now.
 */

#ifndef DMIO_MIRROR_MEMBERS_WRONG_RANGES_H
#define DMIO_MIRROR_MEMBERS_WRONG_RANGES_H

#include <stdint.h>

#include "dm-io.h"

/* So many are too many.  No more are kept. */
#define WRONG_RANGES_LIMIT 128

struct wrong_ranges;

extern struct wrong_ranges *wrong_ranges_new (void);
extern void wrong_ranges_free (struct wrong_ranges *places);

extern void wrong_ranges_add (struct wrong_ranges *places, sector_t sector, sector_t count,
                              uint64_t now);
/* PLACES may be NULL. */
extern unsigned int wrong_ranges_count (const struct wrong_ranges *places, uint64_t now);

#endif /* DMIO_MIRROR_MEMBERS_WRONG_RANGES_H */
