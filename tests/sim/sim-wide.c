/* dmio
 * Copyright the dmio authors
 * SPDX-License-Identifier: BSD-3-Clause
 */

/* Histories in which the dirty set widens and shrinks (P4).  A few commits are enough for that
 * here, and requests go all over the volume.
 *
 * The other oracles notice a set that is too small.  These notice one that is too large: only
 * chunks that were written are dirty in a running mirror, a start after kill -9 knows as much, and
 * no mark outlasts a pause.
 */

#include <config.h>

#include <string.h>

#include <glib.h>

#include "base/clock.h"
#include "sim-plan.h"

/* After so long without a write, the manual promises that there are no marks. */
#define PAUSE (60 * NSEC_PER_SEC)

static struct wide {
  struct sim_rng rng;
  bool written[SIM_MAX_CHUNKS]; /* in this phase, or dirty at its start */
  struct marks_view last;
  bool exact;               /* the last phase has left a record that the next start can believe */
  bool had[SIM_MAX_CHUNKS]; /* what it had written */
  uint32_t caches_lost;     /* by all copies, at the start of this phase */
  unsigned long copies;     /* that were in use */
} wide;

void
sim_plan_wide (uint64_t seed)
{
  wide = (struct wide){ .rng.state = seed * 3 + UINT64_C (0x400000004) };
}

static uint32_t
count_caches_lost (void)
{
  uint32_t n = 0;

  for (unsigned int i = 0; i < SIM_MAX_COPIES; i++)
    n += copies[i] != NULL ? copies[i]->caches_lost : 0;
  return n;
}

void
sim_wide_assembled (bool unproven)
{
  if (!sim_with_wide)
    return;
  const struct marks_view now = inspect_marks (mirror);

  inspect_widen_after (mirror, 1 + sim_below (&wide.rng, 3));
  const bool exact = wide.exact && !unproven && count_caches_lost () == wide.caches_lost &&
                     !phase.trouble && !phase.blank && !phase.growing &&
                     (wide.copies & ~phase.copies) == 0 && sim_beside_old_copies () == 0;

  if (exact)
    sim_count (SIM_WIDE_EXACT);
  for (uint32_t i = 0; i < now.chunks; i++) {
    wide.written[i] = inspect_is_dirty (mirror, i);
    if (exact && wide.written[i] && !wide.had[i])
      sim_fail ("P4: after kill -9 chunk %u is dirty, which was not written", i);
  }
  wide.last = now;
  wide.exact = false;
  wide.caches_lost = count_caches_lost ();
}

extern __typeof__ (dm_log_begin) __real_dm_log_begin, __wrap_dm_log_begin, __real_dm_log_begin_lone,
  __wrap_dm_log_begin_lone;

/* Repairs and proofs are writes, too. */
static void
note_written (sector_t sector, sector_t count)
{
  for (uint32_t i = sector / plan.chunk; (sector_t)i * plan.chunk < sector + count; i++)
    wide.written[i] = true;
}

int
__wrap_dm_log_begin (struct dm_log *log, sector_t sector, sector_t count, unsigned long *absent)
{
  note_written (sector, count);
  return __real_dm_log_begin (log, sector, count, absent);
}

int
__wrap_dm_log_begin_lone (struct dm_log *log, sector_t sector, sector_t count,
                          unsigned long *absent)
{
  note_written (sector, count);
  return __real_dm_log_begin_lone (log, sector, count, absent);
}

/* The last chunk also becomes dirty when legs grow or move. */
void
sim_wide_look (void)
{
  if (!sim_with_wide || mirror == NULL)
    return;
  const struct marks_view now = inspect_marks (mirror);

  if (now.marked > wide.last.marked)
    sim_count (SIM_WIDE_GROWS);
  if (now.marked < wide.last.marked && now.marked > 0)
    sim_count (SIM_WIDE_SHRINKS);
  if (now.marked > 0 && now.has_absent)
    sim_count (SIM_WIDE_ABSENT);
  for (uint32_t i = 0; i + 1 < plan.chunks; i++)
    if (inspect_is_dirty (mirror, i) && !wide.written[i])
      sim_fail ("P4: chunk %u is dirty, but was not written", i);
  wide.last = now;
}

void
sim_wide_pause (void)
{
  if (!sim_with_wide || inspect_marks (mirror).marked == 0 || !sim_chance (&wide.rng, 20))
    return;
  /* In steps, as the scheduler may jump to the end of a sleep while a job could run. */
  for (const uint64_t end = sim_now + PAUSE; sim_now < end;)
    sim_sleep (NSEC_PER_SEC);
  if (!sim_must_succeed () || phase.trouble || phase.over)
    return;
  sim_count (SIM_WIDE_ENDS);
  if (inspect_marks (mirror).marked != 0)
    sim_fail ("P4: spans are marked a minute after the last write");
}

void
sim_wide_cut (bool power)
{
  struct sim_record record;

  wide.exact = false;
  if (!sim_with_wide || mirror == NULL)
    return;
  const struct marks_view now = inspect_marks (mirror);

  if (power && now.marked > 0)
    sim_count (SIM_WIDE_POWER_CUT);
  sim_record_read (&record, false, SIM_ALL_COPIES);
  wide.exact = !power && now.marked > 0 && now.is_recorded;
  wide.copies = record.current;
  memcpy (wide.had, wide.written, sizeof wide.had);
  for (uint32_t i = plan.chunks - 1; i < SIM_MAX_CHUNKS; i++)
    wide.had[i] = true;
}
