/* dmio
 * Copyright the dmio authors
 * SPDX-License-Identifier: BSD-3-Clause
 */

/* The user, who gives the commands of dmioctl. */

#include <config.h>

#include <glib.h>

#include "evidence.h"
#include "volume/scrub.h"

/* Seconds in which a volume whose disks work has to become whole. */
#define PATIENCE 300

#define COMMAND(command, ...) run (command, #command, (struct volume_change){ __VA_ARGS__ })

static bool
run (volume_command *command, const char *name, struct volume_change change)
{
  g_autofree char *error = NULL;

  sim_trace ("%s %s %s", name, change.what != NULL ? change.what : "",
             change.to != NULL ? change.to : "");
  const bool ok = command (history.volume, &change, &error);

  sim_trace ("%s: %s", name, ok ? "done" : error);
  return ok;
}

static bool
await (bool (*is_done) (void), unsigned int seconds)
{
  const uint64_t until = sim_now + seconds * NSEC_PER_SEC;

  for (uint64_t delay = NSEC_PER_SEC / 100; !is_done (); delay = MIN (4 * delay, NSEC_PER_SEC)) {
    if (sim_now > until)
      return false;
    sim_sleep (delay);
  }
  return true;
}

bool
user_wait (unsigned int seconds)
{
  return await (status_look, seconds);
}

/*----------------------------------------------------------------------
 * Legs
 */

static bool
take_out (volume_command *command, const char *name, struct disk *d)
{
  d->leaving = true;
  status_doubt_leg (d);
  status_doubt_copies (d);
  const bool ok = run (command, name, (struct volume_change){ .what = d->leg->name });

  d->leaving = false;
  status_look ();
  return ok;
}

/* With --overwrite if it has to be: after degraded=yes, or if it was touched and has lost its
 * label, that is no mistake. */
static void
add_again (struct disk *d, bool full)
{
  if (full)
    d->missed = ALL_CHUNKS;
  d->joining = true;
  if (!COMMAND (volume_leg_add, .what = d->leg->name, .full = full) &&
      (history.was_degraded || d->touched)) {
    d->missed = ALL_CHUNKS;
    COMMAND (volume_leg_add, .what = d->leg->name, .dialogue.overwrite = true);
  }
  d->joining = false;
  status_look ();
}

static void
fail_leg (void)
{
  struct disk *d = disk_pick_leg ();

  if (!take_out (volume_leg_fail, "volume_leg_fail", d))
    return;
  sim_count (EV_FAIL);
  client_pause ();
  if (chance (30))
    disk_touch (d);
  if (chance (70) && d->named)
    add_again (d, chance (20));
}

static void
remove_leg (void)
{
  if (take_out (volume_leg_remove, "volume_leg_remove", disk_pick_leg ()))
    sim_count (EV_REMOVE);
}

/* REPLACED: NULL, or the leg whose place it takes. */
static void
add_new (struct disk *replaced)
{
  const bool remote = chance (15) && (replaced == NULL || !history.beside);
  struct disk *d = disk_new (true, history.beside && !remote, remote);

  if (d == NULL)
    return;
  d->named = d->joining = d->is_new = true;
  d->log_in_use = d->log != NULL;
  oracle_review ();
  if (replaced != NULL ?
        COMMAND (volume_leg_replace, .what = replaced->leg->name, .to = d->leg->name) :
        COMMAND (volume_leg_add, .what = d->leg->name))
    sim_count (replaced != NULL ? EV_REPLACE : EV_ADD);
  d->joining = false;
  status_look ();
}

static void
add_leg (void)
{
  unsigned int legs = 0;

  FOR_EACH_DISK (d)
    legs += d->named;
  if (legs < 3)
    add_new (NULL);
}

static void
replace_leg (void)
{
  struct disk *d = disk_pick_leg ();

  d->retiring = true;
  status_doubt_copies (d);
  add_new (d);
}

static void
bring_back (void)
{
  FOR_EACH_DISK (d) {
    disk_return (d);
    if (d->named && d->used_since == 0)
      add_again (d, false);
  }
}

/*----------------------------------------------------------------------
 * Checksums
 */

static bool
is_scrubbed (void)
{
  bool waiting;
  g_autofree struct scrub_record *record =
    scrub_get_record (volume_scrub (history.volume), &waiting);

  return record->state == SCRUB_NONE;
}

/* True if it has run to its end.  Then it has repaired the copies of the checksums, too (E5). */
static bool
scrub (bool repair, unsigned int seconds)
{
  const bool whole = status_look ();
  const unsigned int before = status_doubts () + history.garblings;

  if (!is_scrubbed ())
    COMMAND (volume_scrub_stop, .what = NULL);
  if (!COMMAND (volume_scrub_start, .repair = repair) || !await (is_scrubbed, seconds))
    return false;
  sim_count (EV_SCRUB);
  if (repair && whole && status_look () && before == status_doubts () + history.garblings)
    FOR_EACH_DISK (d)
      d->garbled = d->garbled && !d->current;
  return true;
}

static void
scrub_some_time (void)
{
  scrub (chance (70), chance (70) ? 2 : 0);
}

static void
turn_on (void)
{
  if (history.plain || history.integrity)
    return;
  history.integrity = true;
  if (!COMMAND (volume_integrity_on, .what = NULL))
    return;
  FOR_EACH_DISK (d) {
    d->current = d->current && d->sums == NULL;
    if (d->named && d->used_since == 0)
      sim_count (EV_ON_DEGRADED);
  }
}

static void
turn_off (void)
{
  if (!history.integrity || chance (70))
    return;
  sim_count (EV_OFF);
  history.integrity = false;
  oracle_keep_sums (false);
  oracle_drop_sums ();
  COMMAND (volume_integrity_off, .what = NULL);
}

/*----------------------------------------------------------------------
 * All that the user does
 */

static void
wait_some_time (void)
{
  user_wait (5);
}

void
user_act (void)
{
  static void (*const acts[]) (void) = {
    fail_leg,   fail_leg, fail_leg, remove_leg, add_leg,         replace_leg,     bring_back,
    bring_back, turn_on,  turn_on,  turn_off,   scrub_some_time, scrub_some_time, wait_some_time,
  };

  acts[pick (0, G_N_ELEMENTS (acts) - 1)]();
}

void
user_mend_all (void)
{
  g_autofree struct damage_list *damage = g_new (struct damage_list, 1);

  bring_back ();
  if (!user_wait (PATIENCE))
    sim_fail ("the volume does not become whole");
  client_read_all ();
  if (!scrub (true, PATIENCE))
    sim_fail ("a scrub does not end");
  if (!user_wait (PATIENCE))
    sim_fail ("the volume is not whole after a scrub");
  dm_mirror_get_damage (volume_mirror (history.volume), damage);
  oracle_scrubbed (damage);
}
