/* dmio
 * Copyright the dmio authors
 * SPDX-License-Identifier: BSD-3-Clause
 */

/* One history: a mirror is made, and then served in several phases.
 *
 * A phase starts with some of the legs and of the copies of the log, in any order; if the
 * mirror must not start with these, it has to refuse.  The phase ends by a power cut, by a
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
#include "sim-plan.h"

struct dm_mirror *mirror;
struct phase phase;

static struct dm_log *mirror_log;
static uint64_t seed;
static uint64_t killed_at;       /* sim_now, when the last crash or power cut was */
static unsigned long in_sync_before; /* legs, by the log, before late writes arrived */

/*----------------------------------------------------------------------
 * Start
 */

struct io_region
sim_region_of (struct sim_device *dev)
{
  return (struct io_region) {
    .bdev = &dev->bdev, .sector = dev->start, .count = dev->sectors - dev->room - dev->start,
  };
}

/* Is a leg larger than the log says of the volume? */
static bool
is_growing (struct dm_log *log)
{
  unsigned int i;

  for (i = 0; i < SIM_MAX_LEGS; i++)
    if (legs[i] != NULL && sim_region_of (legs[i]).count > dm_log_volume (log))
      return true;
  return false;
}

static unsigned int
collect_copies (struct dm_log_copy *list)
{
  unsigned int i, j, n = 0;

  for (i = 0; i < plan.num_copies; i++) {
    if (!copies[i]->present)
      continue;
    j = sim_below (&sim_plan, n + 1);
    list[n++] = list[j];
    list[j] = (struct dm_log_copy) {
      .region = sim_region_of (copies[i]), .name = copies[i]->name,
      .place = copies[i]->name,
      .leg = sim_beside (copies[i]) != NULL ? sim_beside (copies[i])->name : NULL,
    };
  }
  return n;
}

static struct dm_log *
make_log (unsigned int n, const struct dm_log_copy *list)
{
  struct dm_log_leg known[SIM_MAX_LEGS] = { 0 };
  struct dm_log *log;
  char *error = NULL;
  unsigned int i;

  for (i = 0; i < plan.num_legs; i++) {
    known[i] = (struct dm_log_leg) {
      .id = legs[i]->name, .sectors = plan.sectors,
      .state = plan.init_sync && i > 0 ? DM_LOG_OUT_OF_SYNC : DM_LOG_IN_SYNC,
    };
    if (known[i].state == DM_LOG_IN_SYNC)       /* as plugin/volume/assemble.c does */
      bdev_stamp (&legs[i]->bdev, &known[i].stamp);
    legs[i]->leg = i;
  }
  log = dm_log_new (n, list, plan.sectors, plan.chunk, plan.num_legs, known,
                    &error);
  if (log == NULL)
    sim_fail ("dm_log_new: %s", error);
  phase.created = true;
  return log;
}

/* Is one of the copies of the log there an older state of itself? */
static bool
any_set_back (void)
{
  unsigned int i;

  for (i = 0; i < plan.num_copies; i++)
    if (copies[i]->present && copies[i]->set_back)
      return true;
  return false;
}

static struct dm_log *
load_log (unsigned int n, const struct dm_log_copy *list)
{
  struct sim_record record;
  struct dm_log *log;
  char *error = NULL;
  bool hopeless;

  sim_record_read (&record, false, SIM_ALL_COPIES);
  in_sync_before = record.in_sync;
  hopeless = (record.current & phase.copies) == 0;
  phase.stale = hopeless;
  phase.stale_unseen = hopeless && any_set_back ();
  log = dm_log_load (n, list, &error);
  /* A superblock that arrived late seems to be that of a second server. */
  if (log == NULL && sim_late_super)
    phase.over = true;
  else if (log == NULL && !hopeless && !phase.trouble)
    sim_fail ("the log is refused: %s", error == NULL ? "blank" : error);
  if (log == NULL)
    sim_trace ("no log: %s", error == NULL ? "blank" : error);
  /* With "degraded" the user vouches for an outdated log: that start would prove nothing. */
  if (log != NULL && hopeless && (phase.degraded || phase.trouble || is_growing (log)))
    g_clear_pointer (&log, dm_log_free);
  if (log != NULL) {
    plan.sectors = dm_log_volume (log);
    phase.growing = is_growing (log);
  }
  g_free (error);
  return log;
}

/* The legs as the user names them: in any order, those that are missing
 * with no device, or not at all.
 */
static unsigned int
collect_legs (struct dm_mirror_leg *list)
{
  unsigned int i, j, n = 0;

  for (i = 0; i < SIM_MAX_LEGS; i++) {
    if (legs[i] == NULL || legs[i]->leg < 0)
      continue;
    if (!legs[i]->present && n > 0 && sim_chance (&sim_plan, 30))
      continue;
    j = sim_below (&sim_plan, n + 1);
    list[n++] = list[j];
    list[j] = (struct dm_mirror_leg) {
      .region = sim_region_of (legs[i]), .name = legs[i]->name,
    };
    if (!legs[i]->present)
      list[j].region.bdev = NULL;
  }
  return n;
}

/* Find the number of each leg in the log.  The log does not have a leg if the power was cut
 * while it was added.
 */
static void
recognize_legs (void)
{
  unsigned int i, j, n = dm_log_num_legs (mirror_log);
  int leg;
  struct dm_log_leg known;

  for (i = 0; i < SIM_MAX_LEGS; i++) {
    if (legs[i] == NULL)
      continue;
    leg = -1;
    for (j = 0; j < n; j++) {
      dm_log_get_leg (mirror_log, j, &known);
      if (known.state != DM_LOG_VACANT && strcmp (known.id, legs[i]->name) == 0)
        leg = j;
    }
    legs[i]->leg = leg;
  }
}

static bool
reopen (void *unused, const char *name, struct io_region *region)
{
  unsigned int i;

  sim_yield ();
  for (i = 0; i < SIM_MAX_LEGS; i++)
    if (legs[i] != NULL && strcmp (legs[i]->name, name) == 0) {
      if (!legs[i]->present || legs[i]->bdev.offline)
        return false;
      *region = sim_region_of (legs[i]);
      return true;
    }
  return false;
}

static void
unopen (void *unused, struct io_region *region)
{
}

static unsigned long
legs_present (void)
{
  unsigned long set = 0;
  unsigned int i;

  for (i = 0; i < SIM_MAX_LEGS; i++)
    if (legs[i] != NULL && legs[i]->leg >= 0 && legs[i]->present)
      set |= 1UL << i;
  return set;
}

static bool
have_the_same (const struct sim_device *a, const struct sim_device *b)
{
  return memcmp (a->cached + a->start, b->cached + b->start,
                 plan.sectors * sizeof a->cached[0]) == 0;
}

static bool
is_in (const struct sim_device *leg, unsigned long set)
{
  return leg != NULL && set & 1UL << leg->number;
}

/* Do all legs of SET have what a leg has that is truly in sync, by all copies of the log? */
static bool
are_right (unsigned long set)
{
  struct sim_record truth;
  unsigned int i, j;

  sim_record_read (&truth, false, SIM_ALL_COPIES);
  for (i = 0; i < SIM_MAX_LEGS; i++) {
    if (!is_in (legs[i], truth.in_sync & ~sim_edited ()))
      continue;
    for (j = 0; j < SIM_MAX_LEGS; j++)
      if (is_in (legs[j], set) && !have_the_same (legs[i], legs[j]))
        break;
    if (j == SIM_MAX_LEGS)
      return true;
  }
  return false;
}

/* Why the mirror must not start, or NULL.  SEEN is what those copies of the log say that are
 * there; all of them may be outdated.  If a copy is missing that was in use, the mirror may
 * still start if the legs prove that this does not matter.
 */
static const char *
why_not (const struct sim_record *seen)
{
  unsigned long there = legs_present (), edited = sim_edited ();

  if (phase.stale_unseen ||
      (phase.stale && (seen->in_sync & there & sim_as_known (seen)) != 0))
    return NULL;                /* nothing that is there shows the mistake */
  if ((seen->in_sync & there & ~edited) == 0)
    return "no leg in sync is there that only the mirror has written";
  if (seen->in_sync & ~there && !phase.degraded)
    return "a leg in sync is missing, and nobody said degraded";
  if (phase.stale && !are_right (seen->in_sync & there & ~edited))
    return "all copies of the log that are there are outdated";
  if (seen->in_sync & there & sim_other_disks ()) {
    if (mirror == NULL)
      sim_count (SIM_OTHER_DISK_REFUSED);
    return "a leg in sync is another disk";
  }
  return NULL;
}

/* Was it right to start, or not to?
 *
 * The mirror may refuse to start, which ends the history, if the clock was set: then its own
 * last write can seem to be somebody else's.  The same is true if somebody else has written to
 * all legs in sync.  A superblock that arrived late may be believed or not.
 */
static void
judge_start (const struct sim_record *seen, const char *error)
{
  unsigned long there = legs_present (), edited = sim_edited ();
  unsigned long doubtful = edited | sim_beside_old_copies ();
  bool started = mirror != NULL;
  const char *because = why_not (seen);
  struct sim_record truth, before = *seen;

  before.in_sync = in_sync_before;
  if (sim_late_super && started == (because != NULL))
    because = why_not (&before);
  if (started && because != NULL && !phase.trouble)
    sim_fail ("S2: it starts although %s", because);
  if (!started && because == NULL && !phase.trouble && !phase.stale &&
      !plan.clock_jumps && (seen->in_sync & there & ~doubtful) != 0 &&
      ((!seen->missing && !phase.blank) || phase.degraded ||
       (!phase.blank && phase.copies == (1UL << plan.num_copies) - 1)))
    sim_fail ("it does not start: %s", error);
  if (!started)
    sim_trace ("not started: %s", error);
  phase.over = phase.over || (!started && (plan.clock_jumps || phase.last));
  sim_record_read (&truth, false, SIM_ALL_COPIES);
  if (!started && (truth.in_sync & ~doubtful) == 0) {
    sim_count (SIM_EDIT_REFUSED);
    phase.over = true;
  }
}

/* Legs that the mirror takes to be in sync.  That is only one, if a copy of the log is missing
 * and the user has said "degraded".
 */
static unsigned long
believed_legs (void)
{
  return sim_legs_of (inspect_mirror (mirror).in_sync);
}

/* Legs on which old writes may still land after a crash: while others are in sync, the mirror
 * may take them to be out of sync for a while.
 */
static unsigned long
late_legs (void)
{
  unsigned long late = 0;
  unsigned int i;

  for (i = 0; i < SIM_MAX_LEGS; i++)
    if (legs[i] != NULL && legs[i]->leg >= 0 && legs[i]->bdev.late > 0)
      late |= 1UL << i;
  return late;
}

/* Legs that have, or seem to have, the state of when the mirror was last clean. */
static unsigned long
legs_behind (const struct sim_record *record)
{
  unsigned long behind = 0;
  unsigned int i;

  for (i = 0; i < SIM_MAX_LEGS; i++)
    if (legs[i] != NULL && legs[i]->leg >= 0 &&
        (legs[i]->behind || legs[i]->mtime <= record->stamp[i]))
      behind |= 1UL << i;
  return behind;
}

/* The copy of the log beside a leg that the user has failed is closed: if just then all others fail, it
 * cannot be used again before one of them.
 */
static void
note_leaving_copies (void)
{
  unsigned int i;

  for (i = 0; mirror != NULL && i < SIM_MAX_LEGS; i++)
    if (legs[i] != NULL && legs[i]->leg >= 0 && inspect_leg (mirror, legs[i]->leg).by_user &&
        sim_beside (legs[i]) != NULL)
      sim_beside (legs[i])->faulty = true;
}

/* As in the plugin: not while the user changes legs, nor when the server ends. */
static int
remove_replaced (void *unused, unsigned int leg, char **error)
{
  if (mirror != NULL && !sim_is_adding)
    return dm_mirror_remove (mirror, leg, error);
  *error = g_strdup ("not now");
  return -1;
}

static bool
start_mirror (void)
{
  struct dm_mirror_options options = {
    .policy = sim_chance (&sim_plan, 20) ? DM_MIRROR_READ_FIRST :
      DM_MIRROR_READ_BALANCE,
    .log = mirror_log,
    .degraded = phase.degraded,
    .larger = phase.growing,
    .quorum = plan.quorum,
    .resync_rate = phase.last ? 0 : plan.resync_rate,
    .reopen = reopen,
    .unopen = unopen,
    .remove = remove_replaced,
  };
  struct dm_mirror_leg list[SIM_MAX_LEGS];
  struct sim_record record;
  unsigned long behind;
  unsigned int n;
  char *error = NULL;

  recognize_legs ();
  n = collect_legs (list);
  sim_record_read (&record, false, phase.copies);
  if (sim_late_super)
    sim_note_late (record.in_sync & ~in_sync_before, killed_at);
  /* If it starts with outdated copies, the others will contradict them from now on. */
  phase.over = phase.stale;
  sim_open_sums (mirror_log, &options);
  mirror = dm_mirror_new (n, list, &options, &error);
  if (mirror == NULL)
    phase.over = false;
  judge_start (&record, error);
  note_leaving_copies ();
  behind = legs_behind (&record) | sim_beside_old_copies ();
  phase.in_sync = record.in_sync & legs_present () & ~sim_edited ();
  if (mirror != NULL)
    sim_note_looked (legs_present ());
  if (mirror != NULL && record.missing && phase.degraded)
    phase.in_sync &= believed_legs ();
  else if (mirror != NULL)
    phase.in_sync &= believed_legs () | ~(late_legs () | behind);
  g_free (error);
  return mirror != NULL && !phase.over && dm_mirror_start (mirror) == 0;
}

/*----------------------------------------------------------------------
 * A phase
 */

/* The end of a server flushes for all clients, but cannot report a loss any more. */
static void
shut_down (void)
{
  uint64_t begun = sim_flush_begin ();
  struct dm_mirror *ending = mirror;
  bool untold = inspect_mirror (mirror).has_untold_loss;

  sim_note_looked (0);
  mirror = NULL;
  dm_mirror_free (ending);
  sim_note_joined ();
  if (sim_must_succeed () && !untold)
    sim_flush_end (begun, SIM_ALL_CLIENTS);
  else
    sim_flush_failed (begun, SIM_ALL_CLIENTS);
}

static void
serve (void)
{
  struct dm_log_copy list[SIM_MAX_COPIES];
  unsigned int n = collect_copies (list);

  mirror_log = phase.created ? load_log (n, list) : make_log (n, list);
  if (mirror_log == NULL)
    return;
  if (start_mirror ()) {
    phase.started = true;
    sim_trace ("started");
    if (phase.growing) {
      sim_count (SIM_GROW_LATER);
      sim_grow ();
    }
    if (phase.last)
      sim_await_in_sync ();
    else
      sim_run_clients ();
    shut_down ();
    phase.ended = true;
  }
  else if (mirror != NULL)
    dm_mirror_free (g_steal_pointer (&mirror));
  sim_close_sums ();
  dm_log_free (mirror_log);
}

/* When the power is cut; SIM_NEVER: not. */
static uint64_t
plan_cut (void)
{
  uint32_t usual = 200 + plan.clients * plan.requests * 40;

  switch (sim_below (&sim_plan, 10)) {
  case 0:
    return SIM_NEVER;
  case 1: case 2: case 3:
    return sim_pick (1, usual / 4);
  case 4: case 5:
    return sim_pick (1, usual * 3);
  default:
    return sim_pick (1, usual);
  }
}

static void
choose_present (void)
{
  struct sim_record record;
  unsigned int i;

  for (i = 0; i < SIM_MAX_LEGS; i++)
    if (legs[i] != NULL)
      legs[i]->present = !sim_chance (&sim_plan, 20) || legs[i]->spared;
  sim_record_read (&record, false, SIM_ALL_COPIES);
  for (i = 0; i < plan.num_copies; i++)
    copies[i]->present = !phase.created || !sim_chance (&sim_plan, 20) || copies[i]->spared;
  if (sim_chance (&sim_plan, 98))
    for (i = 0; i < plan.num_copies; i++)
      if (record.current & 1UL << i && sim_chance (&sim_plan, 70)) {
        copies[i]->present = true;
        break;
      }
  phase.degraded = sim_chance (&sim_plan, 60);
}

static void
begin_phase (bool last)
{
  unsigned int i;

  phase.last = last;
  phase.ended = phase.started = false;
  sim_is_adding = false;
  phase.degraded = phase.lossy = false;
  for (i = 0; i < sim_num_devices; i++) {
    if (last || sim_chance (&sim_plan, 80))
      sim_device_heal (sim_devices[i]);
    if (last)
      sim_device_mend (sim_devices[i]);
    sim_devices[i]->lost = sim_devices[i]->faulty = false;
    sim_devices[i]->leaving = sim_devices[i]->is_unflushed = false;
    sim_devices[i]->bdev.released = sim_devices[i]->closed = false;
  }
  if (!last && phase.number > 0 && sim_chance (&sim_plan, 50))
    choose_present ();
  if (phase.number > 0 && phase.created && !sim_has_liars ())
    sim_replace_some ();
  if (phase.number > 0)
    sim_damage_sums ();
  phase.copies = 0;
  phase.trouble = false;
  for (i = 0; i < sim_num_devices; i++) {
    sim_devices[i]->faulty = sim_is_faulty (sim_devices[i]);
    phase.trouble |= sim_devices[i]->faulty && sim_devices[i]->present && sim_devices[i]->kind != SIM_SUMS;
    if (sim_devices[i]->kind == SIM_COPY && sim_devices[i]->present &&
        !sim_devices[i]->faulty)
      phase.copies |= 1UL << sim_devices[i]->number;
  }
  if (!phase.created)
    for (i = 0; i < plan.num_copies; i++) {
      sim_device_heal (copies[i]);
      sim_device_blank (copies[i]);
      sim_late_forget (copies[i]);      /* the new copy is another file */
    }
  sim_show_replaced ();
  sim_trace ("---- phase %u%s%s", phase.number, last ? " (last)" : "",
             phase.degraded ? " degraded" : "");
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
  bool power = sim_chance (&sim_plan, 75), kept = !power && all_is_kept ();
  unsigned int i;

  sim_trace ("**** %s at step %u", power ? "power cut" : "killed",
             (unsigned) sim_steps);
  sim_count_in_recovery (SIM_CUT_RECOVERY);
  killed_at = sim_now;
  sim_io_cut (power);
  if (power)
    sim_late_forget (NULL);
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
  if (power)
    sim_late_forget (NULL);
  if (phase.created && !phase.over)
    sim_check_cut ();
  if (!phase.ended || !sim_must_succeed ())
    sim_oracle_cut (power, kept);
}

static void
run_phase (bool last, uint64_t cut_at)
{
  begin_phase (last);
  sim_late_begin ();
  mirror = NULL;
  if (sim_run (serve, cut_at))
    stopped ();
  else
    cut ();
  if (phase.number == 0)
    sim_first_phase = sim_steps;
  phase.number++;
  sim_now += NSEC_PER_SEC * sim_pick (1, 100);
  if (phase.created && !last) {
    if (!sim_has_liars ())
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
    if (!is_in (leg, record.legs))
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
  struct dm_log_copy list[SIM_MAX_COPIES];
  struct dm_log_leg known;
  char *error = NULL;
  unsigned int i;

  mirror_log = dm_log_load (collect_copies (list), list, &error);
  if (mirror_log == NULL && sim_late_super)
    return;
  if (mirror_log == NULL)
    sim_fail ("in the end the log is refused: %s", error);
  /* A superblock that arrived late may say that a copy is out of use that is in use. */
  if (dm_log_is_dirty (mirror_log) && !sim_late_super)
    sim_fail ("in the end chunks are dirty");
  for (i = 0; i < dm_log_num_legs (mirror_log); i++) {
    dm_log_get_leg (mirror_log, i, &known);
    if (known.state == DM_LOG_VACANT)
      continue;
    if (known.state != DM_LOG_IN_SYNC || dm_log_out_of_sync (mirror_log, i) > 0)
      sim_fail ("in the end leg %u is not in sync in the log", i);
  }
  dm_log_free (mirror_log);
}

void
sim_history (const struct sim_options *options)
{
  uint64_t cut_at;

  seed = options->seed;
  sim_plan.state = seed * 3;
  sim_schedule.state = seed * 3 + UINT64_C (0x100000001);
  sim_media.state = seed * 3 + UINT64_C (0x200000002);
  sim_now = NSEC_PER_SEC;
  sim_clock_error = 0;
  memset (&phase, 0, sizeof phase);
  memset (legs, 0, sizeof legs);
  sim_memory_reset ();
  sim_record_init ();
  sim_tick = 0;
  sim_late_forget (NULL);
  sim_late_super = false;
  sim_news = 0;
  sim_make_plan ();
  sim_plan_sums (seed);
  while (phase.number < plan.phases && !phase.over) {
    cut_at = plan_cut ();
    if (options->cut_at != 0)
      cut_at = phase.number == 0 ? options->cut_at : SIM_NEVER;
    run_phase (false, cut_at);
  }
  if (!phase.over)
    run_phase (true, SIM_NEVER);
  if (!phase.over) {
    check_equal ();
    sim_run (check_log, SIM_NEVER);
  }
  sim_devices_clear ();
}
