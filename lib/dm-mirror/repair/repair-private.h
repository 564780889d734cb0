/* dmio
 * Copyright the dmio authors
 * SPDX-License-Identifier: BSD-3-Clause
 */

/* The steps of a repair that only this directory uses. */

#ifndef DMIO_REPAIR_PRIVATE_H
#define DMIO_REPAIR_PRIVATE_H

#include "dm-mirror/mirror-private.h"
#include "dm-mirror/repair/compare.h"
#include "dm-mirror/repair/repair.h"

static inline bool
equalizes (const struct repair *r)
{
  return r->kind == REPAIR_RECONCILE || r->kind == REPAIR_REWRITE;
}

static inline bool
scans (const struct repair *r)
{
  return r->kind == REPAIR_SCRUB || r->kind == REPAIR_FILL;
}

/* repair-counts.c: count for repair_compared and repair_report_chosen. */
extern void repair_count_compared (struct dm_mirror *m, sector_t count);
extern void repair_count_chosen (struct dm_mirror *m, const struct finding *f);

/* repair-settle.c: act on F, which is a finding of R's comparison.  Returns 0 or a negative errno;
 * or SETTLE_UNREAD if no leg has returned usable data, which the caller has to deal with.
 */
#define SETTLE_UNREAD 1
extern int settle_finding (struct repair *r, struct finding *f);

/* record-findings.c, which has no state, keeps the findings of a comparison in the checksums (E3)
 * and the list of damage (H3).  It is called with the range still locked.
 */

/* True if the data of the finding may replace other data on a leg in sync. */
static inline bool
findings_is_conclusive (const struct finding *f)
{
  return f->verdict == VERDICT_PROVED ||
         (f->verdict >= VERDICT_AGREED && f->verdict <= VERDICT_CHOSEN);
}

/* The data is the volume's from now on: compute its checksums, or confirm them.  SERVED: a client
 * gets the data, so no older data may come back; false if that cannot be ensured now.
 */
extern bool findings_learn (const struct comparison *s, const struct finding *f, bool served);
/* The same for N blocks of a dirty chunk that have had these DIGESTS on LEGS, all legs in sync,
 * since TICKET was taken.  A digest of 0 leaves a block out.  Sets IS_OPEN for the blocks that need
 * a comparison, and may clear their digests.
 */
extern void findings_learn_digests (struct dm_mirror *m, uint64_t ticket, unsigned long legs,
                                    sector_t sector, unsigned int n, uint64_t *digests,
                                    bool *is_open);

/* Since TICKET was taken, these sectors were found to be holes on LEGS, all legs in sync, and no
 * checksum contradicts that.  Confirm their checksums; with ALL, also set the missing ones.
 * Returns how many sectors are dealt with.
 */
extern sector_t findings_learn_holes (struct dm_mirror *m, uint64_t ticket, unsigned long legs,
                                      sector_t sector, sector_t count, bool all);

/* Update the list of damage.  REPAIRED: the legs that were wrong have been written again. */
extern void findings_list (const struct comparison *s, const struct finding *f, bool repaired);
/* Report data that fails its checksums, before it is taken (E8).  IS_USED: it is served or copied.
 */
extern void findings_report_unverified (const struct comparison *s, const struct finding *f,
                                        bool is_used);

/* Report blocks that are needed, and that no leg has right. */
extern void findings_report_lost (const struct comparison *s, const struct finding *f);
/* The legs that were wrong have got the data, though they may only have had a newer write. */
extern void findings_note_overruled (const struct comparison *s, const struct finding *f);

/* skip.c lets a resync go on past a lost block (S7).  It is called with the block locked. */

/* No leg in sync has returned the block of F right, and the BAD ones have returned an error.  True
 * if it is durably listed, so that TARGETS may join without it.
 */
extern bool skip_block (struct dm_mirror *m, const struct finding *f, unsigned long bad,
                        unsigned long targets);
/* The user has named a leg for the skipped block of F.  False, which is logged, if that is refused.
 */
extern bool skip_take_named (const struct comparison *s, struct finding *f);
/* F is about a skipped block.  If that has been found, give it to all legs.  True if it is no
 * longer listed.  SERVED: see findings_learn.
 */
extern bool skip_restore (const struct comparison *s, const struct finding *f, bool served);

/* reclaim.c: a resync goes from the beginning of the volume to its end.  A leg that has run out of
 * room may still hold data further on which the volume has trimmed.  That room is reclaimed first
 * (E10).
 */

/* Each resync job calls this before it copies.  One job does the work, and the others wait. */
extern void reclaim_trimmed (struct dm_mirror *m);

#endif /* DMIO_REPAIR_PRIVATE_H */
