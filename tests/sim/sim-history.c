/* dmio
 * Copyright the dmio authors
 * SPDX-License-Identifier: BSD-3-Clause
 */

/* One history: a mirror is made, and then served in several phases.
 *
 * A phase starts with some of the legs and of the copies of the log (sim-start.c).  It ends by a power cut, by a
 * crash of the server, or in an orderly way.  In the last phase all devices are there and
 * work; then the legs have to become equal.
 */

#include <config.h>

#include <errno.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include <glib.h>

#include "base/clock.h"
#include "sim-names.h"
#include "sim-plan.h"

struct phase phase;

static uint64_t seed;

/*----------------------------------------------------------------------
 * A phase
 */

static void
free_volume (void)
{
  struct volume *ending = volume;
  unsigned int i;

  sim_set_volume (NULL);
  volume_free (ending);
  for (i = 0; i < sim_num_devices; i++)
    if (sim_devices[i]->is_open)
      sim_fail ("%s is left open", sim_devices[i]->name);
}

/* The end of a server flushes for all clients, but cannot report a loss any more. */
static void
shut_down (void)
{
  uint64_t begun = sim_flush_begin ();
  bool untold = inspect_mirror (mirror).has_untold_loss;

  sim_note_looked (0);
  free_volume ();
  sim_note_joined ();
  if (sim_must_succeed () && !untold)
    sim_flush_end (begun, SIM_ALL_CLIENTS);
  else
    sim_flush_failed (begun, SIM_ALL_CLIENTS);
}

static void
serve (void)
{
  if (!sim_start ()) {
    phase.over = phase.over || phase.last;
    free_volume ();
    return;
  }
  phase.started = true;
  sim_trace ("started");
  if (phase.last)
    sim_await_in_sync ();
  else {
    sim_run_clients ();
    sim_wide_pause ();
  }
  shut_down ();
  while (sim_io_pending () > 0)  /* a process ends only after what it has left behind */
    sim_sleep (NSEC_PER_SEC / 10);
  phase.ended = true;
}

/* When the power is cut; 0: not.  A start may read for long, and a cut then would show nothing. */
static uint64_t
plan_cut (void)
{
  uint32_t usual = 200 + plan.clients * plan.requests * 40;

  switch (sim_below (&sim_plan, 10)) {
  case 0:
    return 0;
  case 1: case 2: case 3:
    return sim_pick (1, usual / 4);
  case 4: case 5:
    return sim_pick (1, usual * 3);
  default:
    return sim_pick (1, usual);
  }
}

/* The user names a leg or a copy that is missing, or leaves it out.  A leg that is there has its sidecars. */
static void
choose_present (void)
{
  struct sim_device *dev, *other;
  struct sim_record record;
  unsigned int i;

  for (i = 0; i < sim_num_devices; i++) {
    dev = sim_devices[i];
    other = sim_beside (dev);
    if (dev->kind == SIM_SUMS)
      continue;
    if (dev->kind == SIM_COPY && other != NULL)
      dev->present = other->present || sim_chance (&sim_plan, 30);
    else
      dev->present = !sim_chance (&sim_plan, 20);
    if (!dev->present && dev->kind == SIM_COPY)
      dev->omitted = sim_chance (&sim_plan, 70);
    else if (!dev->present && plan.quorum == 1)
      dev->omitted = sim_chance (&sim_plan, 30);
  }
  sim_record_read (&record, false, SIM_ALL_COPIES);
  if (sim_chance (&sim_plan, 98))
    for (i = 0; i < SIM_MAX_COPIES; i++)
      if (record.current & 1UL << i && sim_chance (&sim_plan, 70)) {
        copies[i]->present = true;
        copies[i]->omitted = false;
        if (sim_beside (copies[i]) != NULL)
          sim_beside (copies[i])->omitted = false;
        break;
      }
  phase.degraded = sim_chance (&sim_plan, 60);
}

/* The first start was interrupted.  Unless each copy has the log, and can get no late write, the user blanks them and
 * begins again.
 */
static void
after_first_start (void)
{
  struct sim_record record;
  unsigned int i;

  sim_record_read (&record, true, SIM_ALL_COPIES);
  phase.created = record.valid && record.current == sim_existing_copies ();
  for (i = 0; i < SIM_MAX_COPIES; i++)
    phase.created = phase.created && (copies[i] == NULL || !copies[i]->remote);
  for (i = 0; !phase.created && i < SIM_MAX_COPIES; i++)
    if (copies[i] != NULL) {
      sim_device_blank (copies[i]);
      sim_late_forget (copies[i]);      /* the new copy is another file */
    }
}

/* The last start is to succeed. */
static void
name_stray_copies (void)
{
  struct sim_record truth;
  unsigned int i;

  sim_record_read (&truth, false, SIM_ALL_COPIES);
  if (!plan.beside || (truth.current & ~phase.findable) == 0)
    return;
  if (!phase.may_stray && !phase.blank && sim_beside_old_copies () == 0)
    sim_fail ("all is there, and the legs do not lead to each copy of the log that is in use");
  sim_count (SIM_COPY_STRAYED);
  phase.with_log_params = true;
  for (i = 0; i < SIM_MAX_COPIES; i++)
    if (copies[i] != NULL)
      copies[i]->omitted = !copies[i]->exists;
  sim_find_copies ();
}

static void
note_trouble (void)
{
  struct sim_device *dev;
  unsigned int i;

  phase.copies = phase.findable;
  phase.trouble = false;
  for (i = 0; i < sim_num_devices; i++) {
    dev = sim_devices[i];
    dev->faulty = sim_is_faulty (dev);
    phase.trouble |= dev->faulty && dev->present && dev->kind != SIM_SUMS;
    if (dev->kind == SIM_COPY && dev->faulty)
      phase.copies &= ~(1UL << dev->number);
  }
}

static void
begin_phase (bool last)
{
  struct sim_device *dev;
  unsigned int i;

  phase.last = last;
  phase.ended = phase.started = phase.assembling = phase.written = false;
  phase.degraded = phase.lossy = false;
  sim_set_volume (NULL);
  sim_close_all ();
  for (i = 0; i < sim_num_devices; i++) {
    dev = sim_devices[i];
    if (last || sim_chance (&sim_plan, 80))
      sim_device_heal (dev);
    if (last)
      sim_device_mend (dev);
    dev->lost = dev->faulty = dev->leaving = dev->is_unflushed = false;
    dev->held = dev->closed = dev->joining = false;
    dev->present = true;
    dev->omitted = dev->kind == SIM_COPY && !dev->exists && phase.created && !last && sim_chance (&sim_plan, 50);
  }
  if (phase.number > 0 && !phase.created)
    after_first_start ();
  if (!last && phase.created && sim_chance (&sim_plan, 60))
    choose_present ();
  sim_find_copies ();
  if (phase.created)
    sim_replace_some ();
  if (phase.created && last)
    name_stray_copies ();
  if (phase.number > 0)
    sim_damage_sums ();
  note_trouble ();
  sim_show_replaced ();
  note_trouble ();
  sim_trace ("---- phase %u%s", phase.number, last ? " (last)" : "");
}

/* Has no device lost data that was not flushed, and will none lose any?  A leg that lost some
 * while it was recovered may be in sync by now, so phase.lossy counts, too.
 */
static bool
all_is_kept (void)
{
  struct sim_device *dev;
  unsigned int i;
  uint32_t j;

  for (i = 0; i < sim_num_devices; i++) {
    dev = sim_devices[i];
    if (dev->kind == SIM_SUMS)
      continue;
    if (dev->flush_failed || phase.lossy)
      return false;
    for (j = 0; j < dev->num_dirty; j++)
      if (dev->flags[dev->dirty[j]] & SIM_FORGOTTEN)
        return false;
  }
  return true;
}

/* The power is cut, or only the process ends. */
static void
cut (void)
{
  bool power = sim_chance (&sim_plan, sim_with_wide ? 50 : 75), kept = !power && all_is_kept ();
  unsigned int i;

  sim_trace ("**** %s at step %u", power ? "power cut" : "killed",
             (unsigned) sim_steps);
  sim_count_in_recovery (SIM_CUT_RECOVERY);
  phase.killed_at = sim_now;
  for (i = SIM_MAX_LEGS; phase.assembling && i < SIM_MAX_COPIES; i++)
    if (copies[i] != NULL)      /* the copy that leads to it may be half rewritten */
      sim_note_stray (copies[i]);
  sim_wide_cut (power);
  sim_io_cut (power);
  if (power) {
    sim_late_forget (NULL);
    sim_names_power_cut ();
  }
  for (i = 0; i < sim_num_devices; i++)
    if (power || sim_chance (&sim_plan, 10)) {
      sim_lose_cache (sim_devices[i]);
      kept = false;
    }
  sim_note_looked (0);
  if (phase.created && !phase.over)
    sim_check_cut ();
  sim_oracle_cut (power, kept);
}

/* It has ended in an orderly way; perhaps power goes too. */
static void
stopped (void)
{
  bool power = sim_chance (&sim_plan, 50), kept = !power && all_is_kept ();
  unsigned int i;

  sim_trace ("---- ended after %u steps", (unsigned) sim_steps);
  for (i = 0; power && i < sim_num_devices; i++)
    sim_lose_cache (sim_devices[i]);
  if (power) {
    sim_late_forget (NULL);
    sim_names_power_cut ();
  }
  if (phase.created && !phase.over)
    sim_check_cut ();
  if (!phase.ended || !sim_must_succeed ())
    sim_oracle_cut (power, kept);
}

static void
run_phase (bool last)
{
  begin_phase (last);
  if (last && sim_with_hangs)   /* nothing goes wrong any more, and a slow operation would be a hang */
    sim_style.slow = sim_style.jump = 0;
  sim_late_begin ();
  if (sim_run (serve, SIM_NEVER))
    stopped ();
  else
    cut ();
  if (phase.number == 0)
    sim_first_phase = sim_steps - phase.first_write;
  phase.number++;
  sim_now += NSEC_PER_SEC * sim_pick (1, 100);
  if (phase.created && !last) {
    sim_edit_unserved (phase.ended && sim_must_succeed ());
    sim_save_some ();
  }
  if (plan.clock_jumps && sim_chance (&sim_plan, 50))
    sim_set_clock ();
}

/*----------------------------------------------------------------------
 * The end
 */

static void
check_equal (void)
{
  uint64_t begun = sim_read_begin ();
  const struct sim_device *leg, *first = NULL;
  struct sim_record record;
  unsigned int i;
  uint32_t s;

  sim_record_read (&record, true, SIM_ALL_COPIES);
  for (i = 0; i < SIM_MAX_LEGS; i++) {
    leg = legs[i];
    if (!(record.legs & 1UL << i))
      continue;
    if (first == NULL)
      first = leg;
    for (s = 0; s < plan.sectors; s++) {
      if (leg->stable[leg->start + s] != first->stable[first->start + s])
        sim_fail ("in the end sector %u is %u on leg %u and %u on leg %u", s,
                  first->stable[first->start + s], first->number,
                  leg->stable[leg->start + s], i);
      sim_read_value (begun, s, leg->stable[leg->start + s], false);
    }
  }
  sim_read_done (begun);
}

static void
check_log (void)
{
  struct dm_log_leg known;
  struct dm_log *log;
  char *error = NULL;
  unsigned int i;

  log = sim_read_log (sim_existing_copies (), &error);
  if (log == NULL && sim_late_super)
    return;
  if (log == NULL)
    sim_fail ("in the end the log is refused: %s", error);
  /* A superblock that arrived late may say that a copy is out of use that is in use. */
  if (dm_log_is_dirty (log) && !sim_late_super)
    sim_fail ("in the end chunks are dirty");
  for (i = 0; i < dm_log_num_legs (log); i++) {
    dm_log_get_leg (log, i, &known);
    if (known.state == DM_LOG_VACANT)
      continue;
    if (known.state != DM_LOG_IN_SYNC || dm_log_out_of_sync (log, i) > 0)
      sim_fail ("in the end leg %u is not in sync in the log", i);
  }
  dm_log_free (log);
}

void
sim_history (const struct sim_options *options)
{
  seed = options->seed;
  sim_plan.state = seed * 3;
  sim_schedule.state = seed * 3 + UINT64_C (0x100000001);
  sim_media.state = seed * 3 + UINT64_C (0x200000002);
  sim_now = NSEC_PER_SEC;
  sim_steps = 0;
  sim_clock_error = 0;
  memset (&phase, 0, sizeof phase);
  memset (legs, 0, sizeof legs);
  memset (copies, 0, sizeof copies);
  sim_names_clear ();
  sim_memory_reset ();
  sim_record_init ();
  sim_tick = 0;
  sim_late_forget (NULL);
  sim_late_super = false;
  sim_news = 0;
  sim_make_plan ();
  sim_plan_sums (seed);
  sim_plan_wide (seed);
  phase.with_log_params = !plan.beside;
  while (phase.number < plan.phases && !phase.over) {
    phase.cut_later = plan_cut ();
    if (options->cut_at != 0)
      phase.cut_later = phase.number == 0 ? options->cut_at : 0;
    run_phase (false);
  }
  phase.cut_later = 0;
  if (!phase.over)
    run_phase (true);
  if (!phase.over) {
    check_equal ();
    sim_run (check_log, SIM_NEVER);
  }
  sim_devices_clear ();
}
