/* dmio
 * Copyright the dmio authors
 * SPDX-License-Identifier: BSD-3-Clause
 */

/* The start of a phase: if the volume must not start with what is there, it has to refuse, and
 * otherwise it has to start.
 */

#include <config.h>

#include <string.h>

#include <glib.h>

#include "sim-names.h"
#include "sim-plan.h"
#include "volume/volume-private.h"

struct volume *volume;
struct dm_mirror *mirror;

static unsigned long in_sync_before; /* legs, by the log, before late writes arrived */
static struct sim_record loaded;     /* what the copies that a start sees say, until it writes */

bool
sim_is_assembling (void)
{
  return phase.assembling;
}

/* L3: while a copy of the log is missing, no lease explains a write after the stamp of a leg. */
static void
note_unexplained (void)
{
  for (unsigned int i = 0; phase.degraded && loaded.missing && i < SIM_MAX_LEGS; i++)
    if (legs[i] != NULL && !legs[i]->remote && legs[i]->mtime > loaded.stamp[i])
      legs[i]->ever_edited = true;
}

void
sim_note_change (void)
{
  if (phase.written)
    return;
  if (phase.assembling) {
    sim_record_read (&loaded, false, phase.copies);
    note_unexplained (); /* the start may record that, and be cut short */
  }
  if (phase.cut_later != 0 && !sim_awaits_hang ())
    sim_cut_after (phase.cut_later);
  phase.first_write = sim_steps;
  phase.written = true;
}

/* A copy of the log that is opened later counts only while it is in use. */
void
sim_note_open (struct sim_device *dev)
{
  if (!dev->is_open) {
    dev->held = dev->held && mirror == NULL && !phase.assembling;
    return;
  }
  dev->held = true;
  if (dev->kind != SIM_COPY || phase.assembling)
    return;
  dev->closed = true;
  if (dev->faulty && !plan.beside && !dev->omitted)
    sim_count (SIM_COPY_FOUND_LATER);
}

/* Is a leg larger than the volume? */
static bool
is_growing (void)
{
  unsigned int i;

  for (i = 0; i < SIM_MAX_LEGS; i++)
    if (legs[i] != NULL && legs[i]->sectors - legs[i]->room - legs[i]->start > plan.sectors)
      return true;
  return false;
}

/* Is one of the copies of the log there an older state of itself? */
static bool
any_set_back (void)
{
  unsigned int i;

  for (i = 0; i < SIM_MAX_COPIES; i++)
    if (phase.findable & 1UL << i && copies[i]->set_back)
      return true;
  return false;
}

struct dm_log *
sim_read_log (unsigned long set, char **error)
{
  struct dm_log_copy list[SIM_MAX_COPIES];
  unsigned int i, n = 0;

  for (i = 0; i < SIM_MAX_COPIES; i++)
    if (set & 1UL << i)
      list[n++] = (struct dm_log_copy){
        .region = { sim_open_to_read (copies[i]), 0, copies[i]->sectors - copies[i]->room },
        .name = copies[i]->name,
      };
  return dm_log_load (n, list, error);
}

/* The log does not have a leg if the power was cut while it was added. */
static void
take_slots (const struct sim_record *record)
{
  unsigned int i;

  for (i = 0; i < SIM_MAX_LEGS; i++)
    if (legs[i] != NULL)
      legs[i]->leg = record->legs & 1UL << i ? record->slot[i] : -1;
}

/* A copy that is beside no leg may be known only to one that cannot be read. */
static unsigned long
copies_surely_read (void)
{
  const unsigned long beside = (1UL << SIM_MAX_LEGS) - 1;

  if (phase.with_log_params || (phase.findable & ~phase.copies) == 0)
    return phase.copies;
  return phase.copies & beside;
}

/* False if there is to be no start.  With "degraded" the user vouches for an outdated log: that
 * would prove nothing. */
static bool
prepare_start (void)
{
  struct sim_record truth, seen;

  sim_record_read (&truth, false, SIM_ALL_COPIES);
  sim_record_read (&seen, false, phase.findable);
  in_sync_before = truth.in_sync;
  phase.stale = phase.created && (truth.current & copies_surely_read ()) == 0;
  phase.stale_unseen = phase.stale && any_set_back ();
  if (seen.valid) {
    plan.sectors = seen.volume;
    take_slots (&seen);
  }
  phase.growing = is_growing ();
  plan.quorum = MIN (plan.quorum, (unsigned)__builtin_popcountl (phase.legs));
  return !phase.stale || !(phase.degraded || phase.trouble || phase.growing);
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
  return memcmp (a->cached + a->start, b->cached + b->start, plan.sectors * sizeof a->cached[0]) ==
         0;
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

  if (sim_names_absent_copy () && !phase.degraded)
    return "a copy that log= names is missing, and nobody said degraded";
  if (phase.stale_unseen || (phase.stale && (seen->in_sync & there & sim_as_known (seen)) != 0))
    return NULL; /* nothing that is there shows the mistake */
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

unsigned long
sim_existing_copies (void)
{
  unsigned long set = 0;
  unsigned int i;

  for (i = 0; i < SIM_MAX_COPIES; i++)
    if (copies[i] != NULL && copies[i]->exists)
      set |= 1UL << i;
  return set;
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

  /* Checksums decide between legs that have all changed, or are other disks; and writes that others
   * have made are then undone or lost, which this oracle does not follow.  A start whose only
   * checksums cannot be read is refused.
   */
  if (started && dm_sum_is_on (volume->sums) &&
      ((seen->in_sync & there & ~doubtful) == 0 || seen->in_sync & there & sim_other_disks ())) {
    phase.over = true;
    phase.overwritten = (seen->in_sync & there & ~edited) == 0;
    return;
  }
  /* The same holds without them if no leg in sync is vouched, and none is missing (L4). */
  if (started && (seen->in_sync & there) != 0 && (seen->in_sync & there & ~edited) == 0 &&
      ((seen->in_sync & ~there) == 0 || phase.degraded)) {
    phase.over = phase.overwritten = true;
    return;
  }
  if (!started && sim_sums_are_faulty () && strstr (error, "the checksums beside") != NULL)
    return;
  before.in_sync = in_sync_before;
  if (sim_late_super && started == (because != NULL))
    because = why_not (&before);
  if (started && because != NULL && !phase.trouble)
    sim_fail ("S2: it starts although %s", because);
  if (!started && because == NULL && !phase.trouble && !phase.stale && !plan.clock_jumps &&
      (seen->in_sync & there & ~doubtful) != 0 &&
      ((!seen->missing && !phase.blank) || phase.degraded ||
       (!phase.blank && phase.copies == sim_existing_copies ())))
    sim_fail ("it does not start: %s", error);
  phase.over = phase.over || (!started && plan.clock_jumps);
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

/* The copy of the log beside a leg that the user has failed is closed, and that beside one which is
 * replaced is removed: if just then all others fail, it cannot be used again before one of them.
 */
static void
note_leaving_copies (void)
{
  unsigned int i;

  for (i = 0; mirror != NULL && i < SIM_MAX_LEGS; i++)
    if (legs[i] != NULL && legs[i]->leg >= 0 && sim_beside (legs[i]) != NULL &&
        (inspect_leg (mirror, legs[i]->leg).by_user ||
         dm_mirror_find_replacement (mirror, legs[i]->leg) >= 0))
      sim_beside (legs[i])->faulty = true;
}

/* Whatever the reason is, the log has to be sound, and nothing may have changed.  But a superblock
 * that arrived late seems to be that of a second server, or has other legs than the user has named.
 */
static void
judge_refusal (const char *error, unsigned int names)
{
  g_autofree char *why = NULL;
  struct dm_log *log;

  sim_trace ("not started: %s", error);
  if (!phase.created)
    sim_fail ("the mirror is not made: %s", error);
  if (!phase.trouble && (phase.written || sim_names_count () != names))
    sim_fail ("a start has changed something, and is refused: %s", error);
  if (!phase.written)
    sim_record_read (&loaded, false, phase.copies);
  log = sim_read_log (phase.findable, &why);
  phase.over = sim_late_super && (log == NULL || loaded.legs != phase.legs);
  if (log == NULL && !phase.over && !phase.stale && !phase.trouble)
    sim_fail ("the log is refused: %s", why == NULL ? "blank" : why);
  if (log != NULL && !phase.over)
    judge_start (&loaded, error);
  dm_log_free (log);
}

/* Each copy that is up to date, and to which the command line leads, has to be open. */
static void
judge_copies (void)
{
  unsigned int i;

  for (i = 0; i < SIM_MAX_COPIES; i++) {
    if (copies[i] == NULL)
      continue;
    if (sim_names_is_link (copies[i]))
      sim_count (SIM_COPY_BY_LINK);
    if (!(loaded.current & 1UL << i) ||
        (i < SIM_MAX_LEGS && plan.beside && !(loaded.legs & 1UL << i)))
      continue;
    if (!copies[i]->is_open && !phase.trouble)
      sim_fail ("the start has not found %s", copies[i]->name);
    if (plan.beside && i >= SIM_MAX_LEGS)
      sim_count (SIM_COPY_BY_RECORD);
  }
}

static void
note_start (void)
{
  unsigned long behind;
  unsigned int i;

  if (!phase.created)
    sim_record_read (&loaded, false, SIM_ALL_COPIES);
  phase.created = true;
  for (i = 0; i < SIM_MAX_LEGS; i++)
    if (legs[i] != NULL)
      legs[i]->leg = dm_mirror_find_leg (mirror, legs[i]->spec);
  if (sim_late_super)
    sim_note_late (loaded.in_sync & ~in_sync_before, phase.killed_at);
  note_unexplained ();
  judge_start (&loaded, NULL);
  judge_copies ();
  if (phase.growing && dm_mirror_sectors (mirror) > plan.sectors)
    sim_count (SIM_GROW_LATER);
  plan.sectors = dm_mirror_sectors (mirror);
  phase.growing = is_growing ();
  note_leaving_copies ();
  behind = legs_behind (&loaded) | sim_beside_old_copies ();
  phase.in_sync = loaded.in_sync & legs_present () & ~sim_edited ();
  /* The time of a file that has grown shows nothing: it is compared later. */
  sim_note_looked (legs_present () & ~sim_legs_of (inspect_mirror (mirror).questioned));
  if (loaded.missing && phase.degraded)
    phase.in_sync &= believed_legs ();
  else
    phase.in_sync &= believed_legs () | ~(late_legs () | behind);
}

static void
check_locks (const char *why)
{
  if (mirror != NULL && strcmp (why, "lock") != 0 && sim_holds (inspect_state_lock (mirror)))
    sim_fail ("the lock of the legs' states is held during a wait for %s", why);
}

static bool
are_all_edited (void)
{
  return phase.created && (in_sync_before & legs_present ()) != 0 &&
         (in_sync_before & legs_present () & ~sim_edited ()) == 0;
}

void
sim_set_volume (struct volume *v)
{
  sim_before_wait = check_locks;
  volume = v;
  mirror = v != NULL ? volume_mirror (v) : NULL;
  sim_follow_sums ();
  if (v != NULL)
    sim_wide_assembled (are_all_edited ());
}

/* If it starts with outdated copies, the others will contradict them from now on. */
bool
sim_start (void)
{
  unsigned int names = sim_names_count ();
  g_autofree char *error = NULL;

  if (!prepare_start ())
    return false;
  /* A start that is cut short may have taken legs that were all edited: see judge_start. */
  phase.over = phase.stale || are_all_edited ();
  phase.assembling = true;
  sim_set_volume (sim_assemble (&error));
  /* The first superblock of a server that was killed may arrive while the next one waits for it,
   * with the term that this has chosen, too.  The user is told to try again.
   */
  if (volume == NULL && sim_late_super && strstr (error, "has just started with this log")) {
    g_clear_pointer (&error, g_free);
    sim_set_volume (sim_assemble (&error));
  }
  phase.assembling = false;
  if (volume == NULL) {
    phase.over = phase.stale;
    judge_refusal (error, names);
    return false;
  }
  note_start ();
  if (!phase.over && !volume_start_jobs (volume, &error))
    sim_fail ("its jobs do not start: %s", error);
  return !phase.over;
}
