/* dmio
 * Copyright the dmio authors
 * SPDX-License-Identifier: BSD-3-Clause
 */

/* A write enters the journal of a lead before it reaches a leg (E4), and the headers name the leads
 * with their caches.  So a start that finds those caches knows every write that a leg may have.
 *
 * Either one copy leads for all legs, or sum-memory.c does in its place.  Or, on machines, each
 * copy is paired with the leg beside it, and gets the journal in the batch of that leg's write.  A
 * leg without such a copy is written only after all the leads.  A leg that has missed a write, as
 * has its lead, can still get the data from another leg.  So that waits for the leads, too.
 *
 * Only a sync changes the leads.  Until it has written the headers, writes enter both the old and
 * the new leads.
 */

#include <config.h>

#include "dm-sum/sum-private.h"

/* Set LEGS for the copies that can be paired, and return those.  A local copy is a better lead:
 * writing its page cache costs little, and outlives the process.
 */
static unsigned long
find_pairs (const struct dm_sum *s, uint64_t *legs)
{
  unsigned long paired = 0;

  FOR_EACH_COPY (i, sum_usable (s)) {
    struct block_device *bdev = s->copies[i].region.bdev;

    if (!bdev_is_on_server (bdev))
      return 0;
    legs[i] = sum_takes_batches (s, i) ? bdev_leg_beside (bdev->whole) : 0;
    paired |= legs[i] != 0 ? 1UL << i : 0;
  }
  return paired;
}

static bool
are_other_pairs (const struct dm_sum *s, unsigned long paired, const uint64_t *legs)
{
  FOR_EACH_COPY (i, paired)
    if (s->copies[i].leg != legs[i])
      return true;
  return paired != (s->has_pairs ? s->lead : 0);
}

bool
sum_leads_are_outdated (struct dm_sum *s)
{
  uint64_t legs[SUM_MAX_COPIES];

  return s->journal.live && are_other_pairs (s, find_pairs (s, legs), legs);
}

static unsigned long
choose_one (const struct dm_sum *s)
{
  const unsigned long present = s->has_pairs ? 0 : s->lead & sum_usable (s);
  unsigned long local = 0;

  FOR_EACH_COPY (i, sum_usable (s))
    local |= bdev_is_on_server (s->copies[i].region.bdev) ? 0 : 1UL << i;

  const unsigned long fit = local != 0 ? local : sum_usable (s);

  return present & fit ? present : fit & -fit;
}

void
sum_leads_choose (struct dm_sum *s)
{
  uint64_t legs[SUM_MAX_COPIES];
  const unsigned long paired = find_pairs (s, legs);
  const unsigned long lead = paired != 0 ? paired : choose_one (s);

  if (lead != s->lead || are_other_pairs (s, paired, legs)) {
    s->former_leads |= sum_memory_leads (s) ? 0 : s->lead;
    s->are_leads_changing = true;
  }
  for (unsigned int i = 0; i < SUM_MAX_COPIES; i++)
    s->copies[i].leg = paired & 1UL << i ? legs[i] : 0;
  s->lead = lead;
  s->has_pairs = paired != 0;
}

/* A release that knows no pairs finds no lead in these headers, and so doubts the recent writes. */
void
sum_leads_name (const struct dm_sum *s, unsigned int copy, struct sum_header *header)
{
  const struct sum_copy *c = &s->copies[copy];
  const bool leads = s->lead & 1UL << copy && s->journal.live && !sum_memory_leads (s);

  header->cache = leads && !s->has_pairs ? c->cache : 0;
  header->leg = leads ? c->leg : 0;
  header->leg_cache = header->leg != 0 ? c->cache : 0;
  header->legs = 0;
  FOR_EACH_COPY (i, header->leg != 0 ? s->lead : 0)
    header->legs += s->copies[i].leg;
}

void
sum_leads_were_named (struct dm_sum *s)
{
  s->former_leads = 0;
  s->are_leads_changing = false;
}

int
sum_lead_of (const struct dm_sum *s, const struct block_device *bdev)
{
  const uint64_t leg = s->has_pairs ? bdev_replica (bdev) : 0;

  FOR_EACH_COPY (i, leg != 0 ? s->lead & sum_usable (s) : 0)
    if (s->copies[i].leg == leg)
      return (int)i;
  return -1;
}

/* Set *LEADS to those of LEGS.  False if some leg needs all. */
static bool
find_own_leads (const struct dm_sum *s, const struct dm_sum_legs *legs, unsigned long *leads)
{
  *leads = 0;
  if (!s->has_pairs || s->are_leads_changing || legs == NULL || legs->set == 0)
    return false;
  FOR_EACH_COPY (leg, legs->set) {
    const int copy = sum_lead_of (s, legs->bdevs[leg]);

    if (copy < 0)
      return false;
    *leads |= 1UL << copy;
  }
  return true;
}

void
sum_leads_write (struct dm_sum *s, const struct dm_sum_legs *legs, bool here)
{
  unsigned long leads;

  if (s->journal.live && sum_memory_leads (s))
    sum_journal_store (s);
  if (!find_own_leads (s, legs, &leads))
    leads = s->former_leads | (sum_memory_leads (s) ? 0 : s->lead); /* it may just have failed */
  sum_journal_write (s, leads, here);
}

bool
sum_leads_batch (struct dm_sum *s, struct dm_sum_legs *legs)
{
  unsigned long leads;

  if (!s->journal.live || !find_own_leads (s, legs, &leads) || !legs->may_batch)
    return false;
  sum_journal_store (s);
  FOR_EACH_COPY (leg, legs->set) {
    const int copy = sum_lead_of (s, legs->bdevs[leg]);

    if (copy < 0 || sum_batch_for_leg (s, copy, legs, leg) == NULL) {
      sum_end_batches (s, legs, 0);
      return false;
    }
  }
  return true;
}

/* A lead that has failed counts for a start until a sync has outdated it. */
void
sum_leads_note_end (struct dm_sum *s, uint64_t version)
{
  bool is_missed = !sum_is_ready (s);

  FOR_EACH_COPY (i, (s->lead | s->former_leads) & sum_usable (s))
    is_missed = is_missed || s->copies[i].journal_version < version;
  if (is_missed)
    s->journal.missed = MAX (s->journal.missed, version);
}
