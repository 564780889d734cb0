/* dmio
 * Copyright the dmio authors
 * SPDX-License-Identifier: BSD-3-Clause
 */

/* What the copies of the log say, as 'dmioctl log' would show it: read from the media with the
 * product's decoder, but with none of its logic.
 */

#ifndef DMIO_SIM_LOGS_H
#define DMIO_SIM_LOGS_H

#include "world.h"

struct log_view {
  bool is_valid; /* it is one of this mirror */
  uint64_t generation, sequence, term;
  uint64_t dirty[MAX_BLOCKS / 16 / 64]; /* chunks; all, if the bitmap is damaged */
};

extern void logs_reset (void);

/* STABLE: what a power cut would leave. */
extern struct log_view logs_read (const struct member *m, bool stable);

/* The copy of M has recorded changes of the legs that the copy of OTHER has not (S2). */
extern bool logs_knows_more (const struct member *m, const struct member *other);
/* The same for the copy of any other member. */
extern bool logs_has_own_changes (const struct member *m);

/* Some copy has a superblock with a higher term. */
extern bool logs_have_term_above (uint64_t term);

static inline bool
logs_is_dirty (const struct log_view *view, uint32_t block)
{
  const uint32_t chunk = block / world.chunk_blocks;

  return view->dirty[chunk / 64] >> chunk % 64 & 1;
}

static inline bool
logs_is_newer (const struct log_view *a, const struct log_view *b)
{
  return a->generation != b->generation ? a->generation > b->generation : a->sequence > b->sequence;
}

enum logs_kind {
  LOGS_ANY,
  LOGS_DESCRIPTION,
  LOGS_RECORD,
  LOGS_OUT_OF_SYNC,
  LOGS_LOCATION,
  LOGS_NEWEST,
  LOGS_OLDER
};

/* Where the log of M has block INDEX of that KIND, or its DUPLICATE if there is one. */
extern unsigned int logs_locate (const struct member *m, enum logs_kind kind, unsigned int index,
                                 bool duplicate);

#endif /* DMIO_SIM_LOGS_H */
