/* dmio
 * Copyright the dmio authors
 * SPDX-License-Identifier: BSD-3-Clause
 */

#include <config.h>

#include <inttypes.h>

#include "dm-mirror/io/verify.h"
#include "dm-mirror/members/members.h"
#include "dm-mirror/repair/mirror-damage.h"
#include "dm-mirror/repair/remote-compare.h"
#include "dm-mirror/repair/repair-private.h"
#include "dm-mirror/repair/unverified.h"

/*----------------------------------------------------------------------
 * Checksums
 */

/* True if the checksum of the data may be sure: two legs have agreed, a leg matches a checksum from
 * before a crash, or no leg is left that could disagree.  A target that was empty is no witness.  A
 * target that could not be read may have been lost as a whole, and come back with the block; so may
 * a leg that was dropped before it got the chosen data.
 */
static bool
is_proved (const struct comparison *s, const struct finding *f)
{
  const unsigned long targets = s->targets & members_written (s->mirror) & ~s->away & ~s->bad;

  if (f->by_user)
    return true;
  if (f->verdict == VERDICT_CHOSEN && COUNT (f->right) < 2)
    return (f->wrong & ~members_in_sync (s->mirror)) == 0;
  return (f->verdict == VERDICT_PROVED && f->matches) || f->verdict == VERDICT_CHOSEN ||
         COUNT (f->right & ~s->empty) > 1 ||
         (members_all (s->mirror) & ~(s->read | (s->bad & s->legs) | targets)) == 0;
}

bool
findings_learn (const struct comparison *s, const struct finding *f, bool served)
{
  struct dm_mirror *m = s->mirror;
  const bool replaces = f->trust != DM_SUM_UNKNOWN && !f->matches;
  struct dm_sum_entry before[COMPARE_BLOCKS];
  uint64_t sums[COMPARE_BLOCKS];

  if (s->ticket == DM_SUM_NO_TICKET || !findings_is_conclusive (f) || f->unverified ||
      (f->matches && f->trust == DM_SUM_SURE))
    return true;
  /* What a client has got after a crash is the content of the block, whatever other legs have. */
  const bool sure = (is_proved (s, f) && !f->keeps_sum) || (served && f->trust == DM_SUM_EARLIER);
  if (!sure && COUNT (s->legs) == 1)
    dm_sum_note_alone (m->sums);
  /* Unless a crash explains the difference, the old checksum may yet show that a leg is right. */
  if (!sure && (f->matches || f->keeps_sum ||
                (replaces && !(f->trust == DM_SUM_WEAK && compare_may_differ (s, f)))))
    return true;
  if (f->data != NULL)
    verify_sum_blocks (f->data, f->count, sums);
  const struct dm_sum_run run = { f->sector / DM_SUM_SECTORS, dm_sum_blocks (f->count),
                                  f->data != NULL ? sums : NULL, sure ? DM_SUM_SURE : DM_SUM_WEAK };

  const bool is_dirty = compare_is_dirty (s, f);

  /* A weak checksum says to the next start that no write explains a difference between legs. */
  if (!sure && is_dirty && members_await_drops (m) < 0)
    return true;
  if (replaces && served)
    dm_sum_get (m->sums, run.first, run.n, before);
  dm_sum_learn (m->sums, s->ticket, &run, replaces || is_dirty);
  if (replaces && f->by_user)
    return dm_sum_flush (m->sums) == 0;
  if (!replaces || !served || dm_sum_flush (m->sums) == 0 || f->trust != DM_SUM_EARLIER ||
      is_proved (s, f) || dm_log_overrule (m->log, f->sector, f->count) == 0)
    return true;
  /* After a restart the old checksums would decide against this data.  So they stay. */
  for (uint64_t i = 0; i < run.n; i++)
    dm_sum_learn (m->sums, s->ticket,
                  &(struct dm_sum_run){ run.first + i, 1, &before[i].sum, before[i].trust }, true);
  return false;
}

enum digest_finding { DIGEST_NO_NEWS, DIGEST_CONFIRMS, DIGEST_REPLACES, DIGEST_OPEN };

/* Judge as a comparison would, where that needs neither the data nor another leg. */
static enum digest_finding
judge_digest (const struct dm_mirror *m, const struct dm_sum_entry *entry, uint64_t digest,
              unsigned long legs)
{
  if (digest == 0 || (entry->trust == DM_SUM_SURE && entry->sum == digest))
    return DIGEST_NO_NEWS;
  if (entry->trust == DM_SUM_EARLIER && entry->sum == digest)
    return DIGEST_CONFIRMS;
  if (COUNT (legs) < 2 || entry->trust == DM_SUM_SURE || entry->unread ||
      compare_is_marked (entry->sum))
    return DIGEST_OPEN;
  return entry->trust == DM_SUM_UNKNOWN || entry->sum == digest ||
             (entry->before == digest && dm_sum_was_kept (m->sums)) ?
           DIGEST_CONFIRMS :
           DIGEST_REPLACES;
}

/* A block that fails the checksum of its last write is damaged, whatever other legs have (E7).  It
 * loses its digest, and is left to a comparison.
 */
static void
open_damaged (struct dm_mirror *m, unsigned long legs, sector_t sector, unsigned int n,
              const struct dm_sum_entry *entries, uint64_t *digests, bool *is_open)
{
  uint64_t written[COMPARE_BLOCKS];
  bool is_asked = false;

  for (unsigned int i = 0; i < n; i++) {
    if (digests[i] == 0 || entries[i].trust != DM_SUM_EARLIER || entries[i].sum == digests[i])
      continue;
    if (!is_asked && !remote_compare_written (m, legs & members_kept_cache (m), sector, n, written))
      return;
    is_asked = true;
    if (written[i] == entries[i].sum) {
      digests[i] = 0;
      is_open[i] = true;
    }
  }
}

void
findings_learn_digests (struct dm_mirror *m, uint64_t ticket, unsigned long legs, sector_t sector,
                        unsigned int n, uint64_t *digests, bool *is_open)
{
  const uint64_t first = sector / DM_SUM_SECTORS;
  struct dm_sum_entry entries[COMPARE_BLOCKS];

  dm_sum_get (m->sums, first, n, entries);
  open_damaged (m, legs, sector, n, entries, digests, is_open);
  for (unsigned int i = 0, end; i < n; i = end) {
    const enum digest_finding found = judge_digest (m, &entries[i], digests[i], legs);

    for (end = i; end < n && judge_digest (m, &entries[end], digests[end], legs) == found; end++)
      is_open[end] = is_open[end] || found == DIGEST_OPEN;
    if (found == DIGEST_REPLACES)
      unverified_add (m, UNVERIFIED_IN_DOUBT, legs, (first + i) * DM_SUM_SECTORS,
                      (sector_t)(end - i) * DM_SUM_SECTORS);
    if (found == DIGEST_CONFIRMS || found == DIGEST_REPLACES)
      dm_sum_learn (m->sums, ticket,
                    &(struct dm_sum_run){ first + i, end - i, digests + i, DM_SUM_SURE }, true);
  }
}

/* Checksums that are sure already stay out of the journal, whose replay would lower their trust. */
static void
learn_zeroes (struct dm_mirror *m, uint64_t ticket, uint64_t first, uint64_t end)
{
  const uint64_t chunk = dm_log_chunk (m->log) / DM_SUM_SECTORS;
  struct dm_sum_run run = { first, 0, NULL, DM_SUM_SURE };

  for (bool sure; run.first < end; run.first += run.n) {
    run.n = dm_sum_count_alike (m->sums, run.first, end - run.first, &sure);
    if (!sure)
      dm_sum_learn (m->sums, ticket, &run,
                    dm_log_next_dirty (m->log, run.first / chunk) * chunk < run.first + run.n);
  }
}

/* A hole on one leg alone gives no checksum: a weak checksum would only take room. */
sector_t
findings_learn_holes (struct dm_mirror *m, uint64_t ticket, unsigned long legs, sector_t sector,
                      sector_t count, bool all)
{
  const bool alone = COUNT (legs) == 1 && legs != members_all (m);

  if (ticket == DM_SUM_NO_TICKET || verify_count_trusted (m, sector, count, DM_SUM_SURE) == count)
    return count;
  const sector_t known =
    all && !alone ? count : verify_count_trusted (m, sector, count, DM_SUM_EARLIER);

  if (known == 0) {
    if (alone)
      dm_sum_note_alone (m->sums);
    return count;
  }
  learn_zeroes (m, ticket, sector / DM_SUM_SECTORS, dm_sum_blocks (sector + known));
  return known;
}

/*----------------------------------------------------------------------
 * Damage
 */

/* The damage of a finding that is not repaired; DAMAGE_NONE if none is known.  A leg that is away
 * or hangs may have the block, but one that fails a sure checksum is wrong in any case (H3).
 */
static enum damage_kind
damage_of (const struct comparison *s, const struct finding *f)
{
  switch (f->verdict) {
  case VERDICT_LOST:
    return DAMAGE_LOST;
  case VERDICT_UNPROVED:
  case VERDICT_UNREAD:
    if ((s->away & s->legs) != 0 || !s->bad_sector)
      return f->wrong != 0 && f->trust == DM_SUM_SURE && f->listed == DAMAGE_NONE ?
               DAMAGE_REPAIRABLE :
               DAMAGE_NONE;
    return f->wrong != 0 ? DAMAGE_LOST : DAMAGE_UNREADABLE;
  case VERDICT_UNDECIDED:
    return DAMAGE_UNDECIDED;
  case VERDICT_AGREED: /* a copy of one leg must not vote */
    return f->listed == DAMAGE_REPAIRABLE && f->stale != 0 && COUNT (s->read & s->legs) == 1 ?
             DAMAGE_UNDECIDED :
             DAMAGE_NONE;
  default:
    return f->wrong != 0 && (f->trust == DM_SUM_SURE || !compare_may_differ (s, f)) ?
             DAMAGE_REPAIRABLE :
             DAMAGE_NONE;
  }
}

/* A difference may be on a leg that was not read, and come back with that leg.  A target that has
 * just been written does not prove the block right either.
 */
void
findings_list (const struct comparison *s, const struct finding *f, bool repaired)
{
  const enum damage_kind kind = repaired ? DAMAGE_NONE : damage_of (s, f);
  const unsigned long right = (repaired ? s->read | s->bad : f->right) & s->legs;
  const bool all = (members_all (s->mirror) & ~right) == 0;

  if (kind != DAMAGE_NONE)
    mirror_damage_add (s->mirror, kind, f->sector, f->count);
  else if (f->verdict != VERDICT_UNPROVED && f->verdict != VERDICT_UNREAD)
    mirror_damage_remove (s->mirror, all ? DAMAGE_ANY : DAMAGE_FAILS_READS, f->sector, f->count);
}

/* The data from before the last write is normal after a crash.  But unless the journal is whole, it
 * does not show whether a flush of that write had ended, and the legs may have lost it.
 */
void
findings_report_unverified (const struct comparison *s, const struct finding *f, bool is_used)
{
  if (f->unverified && is_used)
    unverified_add (s->mirror, UNVERIFIED_UNREAD, f->right, f->sector, f->count);
  else if (f->trust != DM_SUM_UNKNOWN && f->verdict >= VERDICT_AGREED && !f->matches &&
           !f->by_user &&
           (!f->was_before || COUNT (f->right & s->legs) < 2 || !dm_sum_was_kept (s->mirror->sums)))
    unverified_add (s->mirror, f->trust == DM_SUM_WEAK ? UNVERIFIED_WEAK : UNVERIFIED_IN_DOUBT,
                    f->right & s->legs, f->sector, f->count);
}

void
findings_report_lost (const struct comparison *s, const struct finding *f)
{
  mirror_damage_count_hit (s->mirror);
  members_notify (
    s->mirror, f->source, NOTICE_DATA_LOST,
    ": %" PRIu64 " bytes at offset %" PRIu64 " do not have their checksums, %s, so "
    "reads of them fail; write them again, in whole blocks of %d bytes, from a backup; "
    "or take what one region has with 'dmioctl scrub start --repair-from LEG'",
    BYTES (f->count), BYTES (f->sector),
    f->trust == DM_SUM_WEAK    ? "which may be outdated and prove no other region right" :
    f->verdict == VERDICT_LOST ? "nor have they on any other region in sync" :
                                 "and other regions in sync cannot be read now",
    DM_SUM_BYTES);
}

/* If only legs that have kept their caches over the crash had the other data, that may have been an
 * acknowledged write (E2), unless the journal has all writes.  If another such leg has the data of
 * the checksum, the write was in flight or that leg has lost it, so only the range is reported
 * (E8).
 */
void
findings_note_overruled (const struct comparison *s, const struct finding *f)
{
  struct dm_mirror *m = s->mirror;
  const unsigned long kept = members_kept_cache (m);

  if (f->wrong & kept && !(f->right & s->legs & kept) &&
      !(f->verdict == VERDICT_PROVED && dm_sum_was_kept (m->sums)))
    members_note_undone (m, FIRST (f->wrong & kept), f->sector);
  else if (f->verdict == VERDICT_PROVED &&
           (!(f->right & s->legs) || (f->wrong & kept && !dm_sum_was_kept (m->sums))))
    members_notify (m, FIRST (f->wrong), NOTICE_DATA_CHOSEN,
                    ": %" PRIu64 " bytes at offset %" PRIu64
                    " were damaged, or of a write that was not flushed; "
                    "they now have the data of region %u, which has their checksums",
                    BYTES (f->count), BYTES (f->sector), dm_mirror_leg_number (m, f->source));
}
