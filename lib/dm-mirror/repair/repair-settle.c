/* dmio
 * Copyright the dmio authors
 * SPDX-License-Identifier: BSD-3-Clause
 */

/* Acts on one finding of a comparison: writes the legs that need its data, and gives that to the
 * reader.  The range is locked.
 */

#include <config.h>

#include <string.h>

#include "base/memory.h"
#include "dm-mirror/io/io-private.h"
#include "dm-mirror/io/verify.h"
#include "dm-mirror/repair/mirror-damage.h"
#include "dm-mirror/repair/repair-private.h"
#include "dm-mirror/repair/repair.h"

/* The legs in sync that have other data, and are to get that of the finding. */
static unsigned long
find_overruled (const struct repair *r, const struct finding *f)
{
  if (f->wrong == 0 || !findings_is_conclusive (f))
    return 0;
  if (r->kind == REPAIR_SCRUB)
    return r->scrub->repair ? f->wrong : 0;
  return f->verdict != VERDICT_MAJORITY || compare_may_differ (&r->comparison, f) ? f->wrong : 0;
}

/* Returns the OVERRULED legs that cannot just have lost a write, and so are at fault.  Even against
 * a sure checksum, a leg that the log has kept in sync while it was away (Q2) may have a write that
 * was in flight, and that no journal in use knows.  And a leg whose flush has failed may lose a
 * write of a dirty chunk at any time until it has been rewritten (F1).
 */
static unsigned long
find_faulty (const struct repair *r, const struct finding *f, unsigned long overruled)
{
  const bool is_excused = f->trust != DM_SUM_SURE && overruled != 0 && r->kind != REPAIR_SCRUB &&
                          (f->verdict != VERDICT_PROVED || !(f->right & r->comparison.legs) ||
                           compare_is_dirty (&r->comparison, f));

  if (is_excused || overruled == 0)
    return 0;
  if (overruled & r->comparison.unflushed && compare_is_dirty (&r->comparison, f))
    overruled &= ~r->comparison.unflushed;
  if (f->verdict == VERDICT_PROVED && compare_may_differ (&r->comparison, f))
    overruled &= ~compare_as_written (&r->comparison, f, overruled);
  return overruled;
}

static bool
has_data (struct dm_mirror *m, unsigned int leg, const struct finding *f)
{
  const size_t length = BYTES (f->count);
  g_autofree char *data = g_malloc (length);

  return leg_io_read (m, leg, data, f->sector, f->count, NULL) == 0 &&
         (f->data != NULL ? memcmp (data, f->data, length) == 0 : memory_is_zero (data, length));
}

/* The legs that may have been copied from overruled legs: they are recovering, or have joined since
 * the comparison.  One that has joined was flushed, so a read shows what it has.
 */
static unsigned long
find_copied (const struct comparison *s, const struct finding *f)
{
  struct dm_mirror *m = s->mirror;
  unsigned long legs =
    (members_recovering (m) | (members_written (m) & ~s->legs)) & ~s->targets & ~(1UL << f->source);

  FOR_EACH_LEG (i, legs & members_in_sync (m) & ~members_unflushed (m))
    if (has_data (m, i, f))
      legs &= ~(1UL << i);
  return legs;
}

/* Give the legs in sync the data.  Returns true if any needed it, and all have it now. */
static bool
make_right (struct repair *r, const struct finding *f, int *result)
{
  const struct comparison *s = &r->comparison;
  const unsigned long overruled = find_overruled (r, f);
  const unsigned long unreadable = s->bad | ((f->right & ~r->unreadable) != 0 ? r->unreadable : 0);
  const unsigned long bad =
    findings_is_conclusive (f) && overruled == f->wrong ? unreadable & s->legs : 0;
  const unsigned long faulty = find_faulty (r, f, overruled) | bad;
  const unsigned long at_once = equalizes (r) ? faulty : overruled | bad;
  const unsigned long later = equalizes (r) && findings_is_conclusive (f) ?
                                (overruled | (s->forced & s->legs)) & ~at_once :
                                0;
  bool ok = at_once == 0 || repair_io_write_durably (s, f, at_once, faulty);

  if (later != 0) {
    repair_io_touch_others (r->mirror, later);
    ok = repair_io_write (s, f, later) == 0 && ok;
  }

  const unsigned long copied = overruled != 0 ? find_copied (s, f) : 0;

  if (copied != 0)
    repair_io_write_durably (s, f, copied, 0);
  if (!ok && (equalizes (r) || (r->kind == REPAIR_READ && overruled & ~faulty)))
    *result = -EIO;
  if (f->verdict == VERDICT_CHOSEN)
    repair_count_chosen (r->mirror, f);
  if ((overruled & ~faulty) != 0)
    findings_note_overruled (s, f);
  return ok && (overruled | bad) != 0 && overruled == f->wrong;
}

static void
note_difference (struct repair *r, const struct finding *f, unsigned long wrong, bool by_sum,
                 bool repaired)
{
  const struct comparison *s = &r->comparison;
  const struct dm_mirror_difference d = { f->sector, f->count, s->legs & ~s->bad,
                                          wrong,     by_sum,   repaired };

  if (r->differences == NULL)
    r->differences = g_array_new (FALSE, FALSE, sizeof d);
  g_array_append_val (r->differences, d);
}

/* The last block is longer than it was if the volume has grown. */
static void
deliver (const struct repair *r, const struct finding *f)
{
  const sector_t from = MAX (f->sector, r->first), to = MIN (f->sector + f->count, r->end);

  if (r->data == NULL || from >= to)
    return;
  if (f->data == NULL)
    memset (r->data + BYTES (from - r->first), 0, BYTES (to - from));
  else
    memcpy (r->data + BYTES (from - r->first), f->data + BYTES (from - f->sector),
            BYTES (to - from));
}

/* A leg server takes a copy for a recent write.  So after a crash, only the list of damage shows
 * that a lost block is no unflushed write (H3).
 */
static int
write_stale (struct repair *r, const struct finding *f)
{
  if (f->verdict == VERDICT_LOST && f->stale != 0)
    mirror_damage_record (r->mirror);
  if (r->kind != REPAIR_RESYNC)
    return repair_io_write (&r->comparison, f, f->stale);
  return repair_io_gather (&r->piece, &r->comparison, f);
}

static int
settle_skipped (struct repair *r, struct finding *f)
{
  const struct comparison *s = &r->comparison;

  if (s->read & s->named && !(f->verdict == VERDICT_PROVED && f->trust == DM_SUM_SURE) &&
      !skip_take_named (s, f))
    return -ENODATA;
  const bool is_restored = skip_restore (s, f, r->kind == REPAIR_READ);

  if (is_restored && r->kind == REPAIR_SCRUB)
    note_difference (r, f, s->legs & ~f->right, f->matches, true);
  r->needs_leaving |= !is_restored && findings_is_conclusive (f) && r->leaving & 1UL << f->source;
  if (is_restored || (r->kind == REPAIR_READ && f->verdict == VERDICT_PROVED)) {
    deliver (r, f);
    return 0;
  }
  if (r->kind == REPAIR_RESYNC || r->kind == REPAIR_RECONCILE)
    return skip_block (r->mirror, f, 0, s->targets) ? 0 : -ENODATA;
  return r->kind == REPAIR_READ ? -EBADMSG : -ENODATA;
}

/* A write that has failed, or is to be tried again, explains that only a stale leg has the old
 * checksum.  The next checkpoint settles such a block.
 */
static bool
is_unsettled (const struct comparison *s, const struct finding *f)
{
  return f->verdict == VERDICT_PROVED && f->trust == DM_SUM_EARLIER && !(f->right & s->legs) &&
         compare_is_dirty (s, f);
}

/* A block that matches its checksum on no leg is still copied to targets.  It cannot be read there
 * either, but without it they would never be in sync, which would leave all other blocks with fewer
 * copies.  Data that cannot be verified now, however, overwrites no other data.
 */
int
settle_finding (struct repair *r, struct finding *f)
{
  const struct comparison *s = &r->comparison;
  const bool by_sum = f->verdict < VERDICT_AGREED;
  const unsigned long wrong = f->wrong;
  int result = 0;

  if (f->listed == DAMAGE_SKIPPED)
    return settle_skipped (r, f);
  if (r->kind == REPAIR_SCRUB && is_unsettled (s, f))
    return -EAGAIN;
  if (s->read & s->named && f->wrong != 0 && f->verdict != VERDICT_PROVED &&
      f->verdict != VERDICT_UNPROVED)
    compare_overrule (s, f, FIRST (s->named));
  if (!scans (r) && f->wrong != 0 && (f->verdict == VERDICT_LOST || f->verdict == VERDICT_UNPROVED))
    findings_report_lost (s, f);
  if (f->verdict == VERDICT_UNPROVED && r->kind == REPAIR_SCRUB && f->wrong != 0) {
    note_difference (r, f, f->wrong, true, false);
    findings_list (s, f, false);
    return 0;
  }
  if (f->verdict == VERDICT_UNREAD || f->verdict == VERDICT_UNPROVED)
    return SETTLE_UNREAD;
  if (f->unverified && (f->wrong | (f->stale & ~s->empty)) != 0)
    return scans (r) ? -EAGAIN : -EIO;
  findings_report_unverified (s, f, r->data != NULL || f->stale != 0);

  const bool repaired = make_right (r, f, &result);

  if (r->kind == REPAIR_SCRUB && wrong != 0)
    note_difference (r, f,
                     f->verdict == VERDICT_UNDECIDED ? 0 :
                     by_sum                          ? wrong :
                                                       f->wrong,
                     by_sum, repaired || f->wrong == 0);
  r->needs_leaving |= !repaired && findings_is_conclusive (f) && (f->right & s->legs) == r->leaving;
  r->undecided += f->verdict == VERDICT_UNDECIDED ? f->count : 0;
  findings_list (s, f, repaired);
  /* A leg that is behind may have a write that has failed, and may leave with it. */
  if (result == 0 &&
      (repaired || (f->right & s->legs && (f->wrong == 0 || r->kind != REPAIR_SCRUB))) &&
      !findings_learn (s, f, r->kind == REPAIR_READ))
    result = -EIO;
  result = worse_result (result, write_stale (r, f));
  if (r->kind == REPAIR_READ && f->verdict == VERDICT_LOST)
    return -EBADMSG;
  deliver (r, f);
  return result;
}
