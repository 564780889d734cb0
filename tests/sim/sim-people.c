/* dmio
 * Copyright the dmio authors
 * SPDX-License-Identifier: BSD-3-Clause
 */

/* What others than the user do to the legs and to the copies of the log.  They write to files that are
 * legs, blank them, put another disk in their place, or set them and copies of the log back to an
 * older state.
 *
 * What the library cannot notice, by what the man page says, does not happen here.
 */

#include <config.h>

#include <errno.h>
#include <string.h>

#include <glib.h>

#include "base/clock.h"
#include "dm-log/log-private.h"
#include "sim-names.h"
#include "sim-plan.h"

/*----------------------------------------------------------------------
 * Others write to files that are legs, while no server runs
 *
 * The library notices that by size and mtime, but not in these cases, which are not simulated:
 * - within LEASE after a server has crashed;
 * - within LATE after a leg has left, or while a request is in flight that was sent to it,
 *   because such writes may still arrive;
 * - if the clock is wrong.
 */

#define LEASE (UINT64_C (16) * NSEC_PER_SEC)
#define LATE (UINT64_C (1100) * 1000 * 1000)

unsigned long
sim_legs_of (unsigned long slots)
{
  unsigned long set = 0;
  unsigned int i;

  for (i = 0; i < SIM_MAX_LEGS; i++)
    if (legs[i] != NULL && legs[i]->leg >= 0 && slots & 1UL << legs[i]->leg)
      set |= 1UL << i;
  return set;
}

bool
sim_has_state (const struct sim_device *dev, enum dm_mirror_state state)
{
  return dev->leg >= 0 && (unsigned) dev->leg < dm_mirror_num_legs (mirror) &&
    inspect_leg (mirror, dev->leg).state == state;
}

unsigned long
sim_edited (void)
{
  unsigned long set = 0;
  unsigned int i;

  for (i = 0; i < SIM_MAX_LEGS; i++)
    if (legs[i] != NULL && legs[i]->leg >= 0 && legs[i]->edited)
      set |= 1UL << i;
  return set;
}

static bool
is_used (const struct sim_device *dev)
{
  return sim_has_state (dev, DM_MIRROR_IN_SYNC) || sim_has_state (dev, DM_MIRROR_RECOVERING);
}

/* Has the log recorded durably what is out of sync? */
static bool
is_recorded (const struct dm_log *log)
{
  return !log->dead && !log->leading &&
    log_next_bit (log->sets, 0, log->g.blocks) == log->g.blocks;
}

/* Has the mirror looked at this leg, and recorded durably what it saw; or is the leg in sync,
 * by the log?
 */
static bool
was_looked_at (const struct sim_device *dev)
{
  struct sim_record record;

  if (mirror == NULL || !is_used (dev))
    return false;
  if (sim_has_state (dev, DM_MIRROR_IN_SYNC) ||
      is_recorded (inspect_mirror (mirror).log))
    return true;
  sim_record_read (&record, true, SIM_ALL_COPIES);
  return sim_in_sync (&record, dev);
}

void
sim_note_looked (unsigned long set)
{
  unsigned int i;

  for (i = 0; i < SIM_MAX_LEGS; i++) {
    if (legs[i] == NULL || legs[i]->leg < 0)
      continue;
    if (was_looked_at (legs[i]))
      legs[i]->was_used = true;
    else if (legs[i]->remote || !(set & 1UL << i))
      continue;
    legs[i]->edited = legs[i]->behind = false;
  }
}

void
sim_note_joined (void)
{
  struct sim_record record;
  unsigned int i;

  sim_record_read (&record, true, SIM_ALL_COPIES);
  for (i = 0; i < SIM_MAX_LEGS; i++)
    if (legs[i] != NULL && sim_in_sync (&record, legs[i]))
      legs[i]->edited = legs[i]->behind = false;
}

/* A superblock that arrived late says that these legs are in sync, too: they had all data when
 * the server was killed.
 */
void
sim_note_late (unsigned long in_sync, uint64_t killed)
{
  unsigned int i;

  for (i = 0; i < SIM_MAX_LEGS; i++)
    if (legs[i] != NULL && legs[i]->leg >= 0 && in_sync & 1UL << i &&
        legs[i]->mtime_set_at <= killed)
      legs[i]->edited = legs[i]->behind = false;
}

/* Legs that were set back to the mtime that these copies of the log have recorded. */
unsigned long
sim_as_known (const struct sim_record *seen)
{
  unsigned long set = 0;
  unsigned int i;

  for (i = 0; i < SIM_MAX_LEGS; i++)
    if (legs[i] != NULL && legs[i]->leg >= 0 && legs[i]->edited &&
        legs[i]->mtime == seen->stamp[i])
      set |= 1UL << i;
  return set;
}

/* Is this leg in sync, by these copies of the log, although it was replaced or set back in a
 * way that the library notices only by comparing it with other legs?
 */
static bool
needs_others (const struct sim_device *dev, unsigned long seen)
{
  struct sim_record record;

  if (dev == NULL || !(dev->behind || (dev->remote && dev->edited)))
    return false;
  sim_record_read (&record, false, seen);
  return sim_in_sync (&record, dev);
}

/* Is there such a leg, by any copy of the log?  That copy may be the only one that the next start
 * gets to see, even if it is outdated.
 */
static bool
any_needs_others (void)
{
  unsigned int i, j;

  for (i = 0; i < SIM_MAX_LEGS; i++)
    for (j = 0; j < SIM_MAX_COPIES; j++)
      if (needs_others (legs[i], 1UL << j))
        return true;
  return false;
}

/* Would the library notice that this leg was edited? */
bool
sim_can_edit (const struct sim_device *dev)
{
  struct sim_record record;

  if (dev == NULL || dev->leg < 0 || dev->remote || plan.clock_jumps || phase.growing ||
      sim_is_busy (dev))
    return false;
  sim_record_read (&record, true, SIM_ALL_COPIES);
  if (record.valid && record.volume < plan.sectors) /* after a power cut it would be growing again */
    return false;
  return record.stamp[dev->number] != 0 ||
    (dev->was_used && !sim_in_sync (&record, dev));
}

static void
edit (struct sim_device *dev, enum sim_event event)
{
  uint32_t first = dev->start + sim_pick (0, plan.sectors - 1);

  unsigned int kind = sim_below (&sim_plan, 8);

  sim_count (event);
  if (kind == 0) {
    sim_count (SIM_BLANK_LEG);
    sim_device_blank (dev);
    sim_edited_now (dev);
  }
  else if (kind == 1 && dev->saved) {
    sim_set_back (dev);
    sim_edited_now (dev);
  }
  else if (kind < 4)
    sim_edit (dev, dev->start, plan.sectors);
  else
    sim_edit (dev, first, sim_pick (1, 64));
}

void
sim_edit_unserved (bool in_order)
{
  struct sim_device *dev = legs[sim_below (&sim_plan, plan.num_legs)];
  struct sim_record record;

  if (!sim_chance (&sim_plan, 20) || !sim_can_edit (dev) || any_needs_others ())
    return;
  sim_record_read (&record, true, SIM_ALL_COPIES);
  /* If all legs in sync were edited, the history ends, so that is rare. */
  if ((record.in_sync & ~sim_edited () & ~(1UL << dev->number)) == 0 &&
      sim_chance (&sim_plan, 80))
    return;
  if (!in_order || record.dirty)
    sim_now += LEASE;
  edit (dev, SIM_EDIT_UNSERVED);
  if (sim_chance (&sim_plan, 30))
    sim_names_renew (dev);
}

/*----------------------------------------------------------------------
 * Others replace legs and copies of the log before a start: by blank ones, by other disks, or
 * by older states of themselves
 *
 * One copy of the log is always left that is up to date; without it the library could not
 * notice anything.  A leg that was set back together with its mtime can be noticed after a
 * crash only if another leg was written since, and not if the mtime is within the lease.  A
 * remote leg, which has no mtime, is noticed by samples: of a volume that is small and clean
 * they cover all.
 */

#define SAMPLED 512             /* sectors: so much is sampled completely */

/* Keep the present state of some devices.  Not that of a copy with blocks that a power cut can
 * still take back: it might have an epoch that no other copy has, as if it had been used
 * alone, and the library would rightly refuse to start.
 */
void
sim_save_some (void)
{
  unsigned int i;

  if (sim_chance (&sim_plan, 70))
    return;
  for (i = 0; i < sim_num_devices; i++)
    if (!sim_devices[i]->saved && sim_devices[i]->exists &&
        (sim_devices[i]->kind != SIM_COPY || sim_devices[i]->num_dirty == 0))
      sim_save (sim_devices[i]);
}

/* Is all that the copies say durable? */
static bool
copies_are_stable (void)
{
  unsigned int i, n = 0;

  for (i = 0; i < SIM_MAX_COPIES; i++)
    n += copies[i] != NULL && copies[i]->exists ? copies[i]->num_dirty : 0;
  return n == 0;
}

/* Is another copy up to date, durably, so that this one is not needed? */
static bool
can_do_without (const struct sim_device *copy)
{
  struct sim_record record;

  sim_record_read (&record, false, SIM_ALL_COPIES);
  return copies_are_stable () && (record.current & ~(1UL << copy->number)) != 0;
}

static void
blank_copy (struct sim_device *dev)
{
  if (!dev->exists || !can_do_without (dev) || any_needs_others ())
    return;
  phase.blank = true;
  for (unsigned int i = 0; i < SIM_MAX_LEGS; i++)
    if (legs[i] != NULL)        /* only this copy may have known that the mirror wrote it */
      legs[i]->ever_edited = true;
  sim_trace ("%s is blank", dev->name);
  sim_count (SIM_BLANK_COPY);
  sim_device_blank (dev);
  sim_late_forget (dev);        /* the blank one is another file */
  if (!dev->remote && sim_chance (&sim_plan, 50)) {
    sim_count (SIM_COPY_DELETED);
    sim_names_delete (dev);
  }
}

/* Will the next start see another copy that is up to date?  Else nothing shows that this copy
 * and its leg are old.
 */
static bool
another_is_seen (const struct sim_device *copy)
{
  struct sim_record record;

  sim_record_read (&record, false, SIM_ALL_COPIES);
  return (record.current & phase.findable & ~(1UL << copy->number)) != 0;
}

static bool
set_copy_back (struct sim_device *dev)
{
  if (!dev->saved || !dev->exists || !can_do_without (dev) || dev->bdev.late > 0 ||
      any_needs_others ())
    return false;
  if (!sim_record_set_back (dev)) {
    sim_device_blank (dev);
    phase.blank = true;
    return false;
  }
  sim_count (SIM_OLD_COPY);
  return true;
}

/* Is there another leg in sync that was certainly written after this one, by its mtime, and that
 * the library believes?
 */
static bool
other_was_written (const struct sim_record *record,
                   const struct sim_device *dev)
{
  unsigned int i;

  for (i = 0; i < SIM_MAX_LEGS; i++)
    if (legs[i] != NULL && legs[i] != dev && sim_in_sync (record, legs[i]) &&
        legs[i]->present && !legs[i]->remote && !legs[i]->edited &&
        !(sim_beside_old_copies () & 1UL << i) &&
        record->stamp[i] != 0 &&
        legs[i]->mtime > record->latest_stamp[i] &&
        legs[i]->mtime > record->stamp[dev->number])
      return true;
  return false;
}

/* Set a leg back together with its mtime, if the library can notice that. */
static bool
set_leg_back (struct sim_device *dev)
{
  struct sim_record record;

  sim_record_read (&record, true, SIM_ALL_COPIES);
  if (!dev->saved || !copies_are_stable () || !sim_can_edit (dev) ||
      record.stamp[dev->number] == 0 || any_needs_others () ||
      dev->saved_mtime == dev->mtime)
    return false;
  if (dev->saved_mtime < record.stamp[dev->number]) {
    sim_count (SIM_OLD_LEG);
    sim_set_back (dev);
    dev->edited = true;
    return true;
  }
  if (dev->saved_mtime > record.stamp[dev->number] || !record.dirty ||
      phase.blank || !sim_in_sync (&record, dev) ||
      !other_was_written (&record, dev))
    return false;
  sim_count (SIM_OLD_AFTER_CRASH);
  sim_set_back (dev);
  dev->behind = true;
  return true;
}

/* Would samples show that the leg is another disk?  Not where a late write may still make a chunk dirty
 * in the log.
 */
static bool
can_be_other_disk (const struct sim_device *dev)
{
  struct sim_record record;
  unsigned int i;

  if (dev->leg < 0 || !dev->remote || sim_late_pending (dev) ||
      dev->bdev.block_size != DM_IO_SECTOR_SIZE ||
      plan.sectors > SAMPLED || !copies_are_stable () || any_needs_others ())
    return false;
  for (i = 0; i < sim_num_devices; i++)
    if (sim_devices[i]->num_bad > 0 ||
        (sim_devices[i]->kind == SIM_COPY && sim_late_pending (sim_devices[i])))
      return false;
  sim_record_read (&record, true, SIM_ALL_COPIES);
  return !record.dirty &&
    (record.in_sync & ~sim_edited () & ~(1UL << dev->number)) != 0;
}

static void
put_other_disk (struct sim_device *dev)
{
  if (!can_be_other_disk (dev))
    return;
  sim_count (SIM_OTHER_DISK);
  if (dev->saved && sim_chance (&sim_plan, 50) &&
      memcmp (dev->saved_values, dev->cached,
              dev->sectors * sizeof dev->cached[0]) != 0)
    sim_set_back (dev);
  else
    sim_edit (dev, dev->start, plan.sectors);
  dev->edited = true;
}

void
sim_replace_some (void)
{
  struct sim_device *leg = legs[sim_below (&sim_plan, plan.num_legs)];
  struct sim_device *copy = sim_pick_copy (&sim_plan);

  if (phase.growing)
    return;
  switch (sim_below (&sim_plan, 30)) {
  case 0: case 1:
    blank_copy (copy);
    break;
  case 2: case 3:
    set_copy_back (copy);
    break;
  case 4: case 5:
    set_leg_back (leg);
    break;
  case 6: case 7: case 8:
    if (sim_beside (leg) != NULL)
      copy = sim_beside (leg);
    if (another_is_seen (copy) && set_leg_back (leg) && set_copy_back (copy))
      sim_count (SIM_OLD_BOTH);
    break;
  case 9: case 10:
    put_other_disk (leg);
    break;
  default:
    return;
  }
  sim_find_copies ();
}

/* Another disk is in the place of this leg.  The user starts with that, or without the leg. */
static void
show_other_disk (struct sim_device *dev)
{
  struct sim_record record;
  unsigned int i, others = 0;

  sim_record_read (&record, false, phase.findable);
  for (i = 0; i < SIM_MAX_LEGS; i++)
    others += legs[i] != NULL && legs[i] != dev && legs[i]->present &&
      !legs[i]->edited && sim_in_sync (&record, legs[i]);
  dev->present = others > 0 && !phase.trouble && !phase.last &&
    sim_chance (&sim_plan, 30);
  dev->omitted = dev->omitted && !dev->present;
  phase.degraded = !dev->present;
}

static void
show_behind (void)
{
  unsigned int i;

  for (i = 0; i < SIM_MAX_LEGS; i++)
    if (legs[i] != NULL) {
      legs[i]->present = true;
      legs[i]->omitted = false;
      if (sim_beside (legs[i]) != NULL)
        sim_beside (legs[i])->present = true;
      phase.trouble = phase.trouble || sim_is_faulty (legs[i]);
    }
  phase.degraded = false;
  sim_find_copies ();
}

void
sim_show_replaced (void)
{
  unsigned int i;

  if (phase.last && phase.blank)
    phase.degraded = true;
  for (i = 0; i < SIM_MAX_LEGS; i++)
    if (!needs_others (legs[i], phase.findable))
      continue;
    else if (legs[i]->behind)
      show_behind ();
    else
      show_other_disk (legs[i]);
}

unsigned long
sim_beside_old_copies (void)
{
  unsigned long set = 0;
  unsigned int i;

  for (i = 0; i < SIM_MAX_COPIES; i++)
    if (copies[i] != NULL && copies[i]->set_back && sim_beside (copies[i]) != NULL &&
        sim_beside (copies[i])->leg >= 0)
      set |= 1UL << sim_beside (copies[i])->number;
  return set;
}

unsigned long
sim_other_disks (void)
{
  unsigned long set = 0;
  unsigned int i;

  for (i = 0; i < SIM_MAX_LEGS; i++)
    if (needs_others (legs[i], phase.findable) && !legs[i]->behind)
      set |= 1UL << i;
  return set;
}

/*----------------------------------------------------------------------
 * Others write to a file that was a leg, while the server runs
 */

void
sim_edit_lost (void)
{
  struct sim_device *dev = NULL;
  struct sim_record record;
  unsigned int i;

  for (i = 0; i < SIM_MAX_LEGS && dev == NULL; i++)
    if (legs[i] != NULL && legs[i]->bdev.failed)
      dev = legs[i];
  if (dev != NULL)
    sim_sleep (LATE);
  if (!sim_can_edit (dev) || !dev->bdev.failed || is_used (dev) ||
      inspect_mirror (mirror).log->dead || inspect_leg (mirror, dev->leg).state == DM_MIRROR_MISSING ||
      sim_date () < inspect_leg (mirror, dev->leg).left + LATE)
    return;
  sim_record_read (&record, true, SIM_ALL_COPIES);
  if (!sim_in_sync (&record, dev) && sim_date () > record.until[dev->number])
    edit (dev, SIM_EDIT_LOST);
}

void
sim_edit_wished (struct sim_device *dev)
{
  if (!sim_can_edit (dev) || !sim_chance (&sim_plan, 40))
    return;
  sim_sleep (LATE);
  if (!sim_is_busy (dev))
    edit (dev, SIM_EDIT_WISHED);
}
