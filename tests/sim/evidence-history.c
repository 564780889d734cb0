/* dmio
 * Copyright the dmio authors
 * SPDX-License-Identifier: BSD-3-Clause
 */

/* One history: a volume is made, and served a few times.  Each time ends by kill -9, a power cut or
 * an orderly stop, and disks rot, die and return in between, too.  At last all disks work, and the
 * user makes the volume whole.
 */

#include <config.h>

#include <stdio.h>
#include <string.h>

#include <glib.h>

#include "evidence.h"
#include "sim-inspect.h"
#include "sim-names.h"

#define MAX_CLIENTS 3

struct sim_rng sim_plan;
struct history history;

static struct course {
  bool created;        /* the first start has succeeded */
  bool last;           /* this start is the last one */
  bool over;           /* there can be no other */
  bool watching;       /* for status_watch */
  unsigned int faults; /* at most, each time that clients work */
  unsigned int acts;   /* of the user, likewise */
} course;

/*----------------------------------------------------------------------
 * The plan
 */

static void
plan_schedule (void)
{
  static const unsigned char yields[] = { 100, 50, 20, 5 }, ios[] = { 20, 50, 80, 95 };
  static const unsigned char paces[] = { 0, 0, 5, 25 };

  sim_style = (struct sim_style){ .yield = yields[pick (0, 3)] };
  sim_style.io = ios[pick (0, 3)];
  history.pace = paces[pick (0, 3)];
  course.faults = pick (1, 5);
  course.acts = pick (0, 3);
}

static void
fill_legs (void)
{
  const unsigned int zero_percent = pick (0, 2) * 50;
  sim_value first[MAX_SECTORS];

  for (uint32_t b = 0; b < history.blocks; b++) {
    const sim_value value = chance (zero_percent) ? 0 : 1 + b;

    for (uint32_t i = 0; i < BLOCK_SECTORS; i++)
      first[b * BLOCK_SECTORS + i] = value;
  }
  contents_init (first);
  FOR_EACH_DISK (d)
    if (d->leg != NULL) {
      memcpy (d->leg->cached, first, d->leg->sectors * sizeof first[0]);
      memcpy (d->leg->stable, first, d->leg->sectors * sizeof first[0]);
      d->named = true;
    }
}

static void
plan_volume (void)
{
  static const unsigned char legs[] = { 1, 2, 2, 2, 2, 2, 3, 3 };

  history.blocks = CHUNK_BLOCKS * (chance (90) ? pick (1, 2) : pick (3, MAX_CHUNKS));
  if (chance (30))
    history.blocks -= pick (0, CHUNK_BLOCKS - 2);
  for (unsigned int i = 0; i < G_N_ELEMENTS (history.hot); i++)
    history.hot[i] = pick (0, history.blocks - 1);
  history.beside = chance (70);
  history.plain = chance (10);
  history.integrity = !history.plain && chance (88);
  const unsigned int n = history.plain ? 3 : legs[pick (0, sizeof legs - 1)];

  for (unsigned int i = 0; i < n; i++) {
    const bool remote = chance (15) && (i > 0 || !history.beside);

    disk_new (true, history.beside && !remote, remote);
  }
  for (unsigned int i = history.beside ? 0 : pick (1, 2); i > 0; i--)
    disk_new (false, true, false);
  fill_legs ();
}

/*----------------------------------------------------------------------
 * A start
 */

static void
on_message (void *context, GLogLevelFlags level, const char *text)
{
  sim_trace ("log: %s", text);
}

static void
on_takeover (void *context, const char *text)
{
  sim_fail ("there is no other server, but: %s", text);
}

static void
name_disks (GString *line)
{
  const unsigned int first = pick (0, history.n_disks - 1);

  for (unsigned int i = 0; i < history.n_disks; i++) {
    const struct disk *d = &history.disks[(first + i) % history.n_disks];

    if (d->named)
      g_string_append_printf (line, " region=%s", d->leg->name);
    if (d->log != NULL && !history.beside)
      g_string_append_printf (line, " log=%s", d->log->name);
  }
}

static struct volume *
assemble (bool degraded, char **error)
{
  static const struct volume_owner owner = { .notices.fn = status_notice,
                                             .message = on_message,
                                             .taken_over = on_takeover };
  g_autoptr (GString) line = g_string_new (history.integrity ? "integrity=on" : "integrity=off");

  name_disks (line);
  if (!course.created)
    g_string_append_printf (line, " init=clean chunk=%u", DM_LOG_MIN_CHUNK * SECTOR);
  if (history.integrity)
    g_string_append (line, " integrity-cache=16K");
  if (degraded)
    g_string_append (line, " degraded=yes");
  if (chance (30))
    g_string_append (line, " read=first");
  if (!course.last && chance (25))
    g_string_append (line, " resync-rate=64K");
  sim_trace ("nbdkit dmio %s", line->str);
  g_auto (GStrv) args = g_strsplit (line->str, " ", 0);

  return volume_from_args ((const char *const *)args, &owner, error);
}

/* After a crash during add, remove or replace, the refusal tells the user what has come of it. */
static bool
forget_stranger (const char *error)
{
  FOR_EACH_DISK (d)
    if (d->named && strstr (error, "is not a leg of this mirror") != NULL &&
        g_str_has_prefix (error, "region '") && g_str_has_prefix (error + 8, d->leg->name)) {
      d->named = d->in_sync = d->current = false;
      return true;
    }
  return false;
}

/* Dead disks stay away if the others have all that was written.  True if any does. */
static bool
choose_disks (void)
{
  const bool without = !course.last && disks_suffice (NULL) && chance (70);
  bool degraded = false, log_missing = false, timeless = false;

  FOR_EACH_DISK (d) {
    if (!without)
      disk_return (d);
    disk_restart (d);
    degraded |= d->dead;
    log_missing |= d->dead && d->log_in_use;
    timeless |= d->named && d->leg->remote;
  }
  if (log_missing) {
    sim_count (EV_DEGRADED);
    history.was_degraded = true;
    oracle_log_missing ();
  }
  if (log_missing && timeless)
    oracle_drop_sums ();
  return degraded;
}

/* A leg may have been failed for a lie just before the crash: then the next start has the dead
 * disks again.  A start with both halves of a split brain is the user's mistake.
 */
static void
judge_refusal (const char *error, bool degraded)
{
  if (degraded && history.lied && strstr (error, "no region that is in sync is there") != NULL)
    return;
  if (strstr (error, "but differ in the block") != NULL && oracle_has_undecided ())
    sim_count (EV_EXCEPT_START);
  else if (!history.was_degraded || strstr (error, "(split brain)") == NULL)
    sim_fail ("it does not start: %s", error);
  course.over = true;
}

static bool
start (void)
{
  const bool degraded = choose_disks ();
  g_autofree char *error = NULL;

  history.troubled = degraded;
  history.starting = true;
  do {
    g_clear_pointer (&error, g_free);
    history.volume = assemble (degraded, &error);
  } while (history.volume == NULL && forget_stranger (error));
  if (history.volume == NULL) {
    judge_refusal (error, degraded);
    return false;
  }
  status_look ();
  if (sim_with_wide)
    inspect_widen_after (volume_mirror (history.volume), 1);
  if (!volume_start_jobs (history.volume, &error))
    sim_fail ("its jobs do not start: %s", error);
  return true;
}

/*----------------------------------------------------------------------
 * The volume is served
 */

static void *
strike (void *unused)
{
  for (unsigned int n = pick (0, course.faults); n > 0; n--) {
    disk_strike ();
    client_pause ();
  }
  return NULL;
}

static void *
act (void *unused)
{
  for (unsigned int n = pick (0, course.acts); n > 0; n--) {
    client_pause ();
    user_act ();
  }
  return NULL;
}

static void
work (void)
{
  struct sim_fiber *fibers[MAX_CLIENTS + 2];
  unsigned int n = 0;

  for (unsigned int clients = pick (0, MAX_CLIENTS); n < clients;)
    fibers[n++] = sim_spawn (client_run, NULL, "client");
  fibers[n++] = sim_spawn (strike, NULL, "bad luck");
  fibers[n++] = sim_spawn (act, NULL, "user");
  while (n > 0)
    sim_join (fibers[--n]);
  if (chance (15))
    client_read_all ();
}

static void
rest (void)
{
  status_look ();
  sim_sleep (61 * NSEC_PER_SEC);
  status_look ();
}

static void
use (void)
{
  if (!course.created && chance (90) && !user_wait (10))
    sim_fail ("a new volume does not become whole");
  course.created = true;
  if (chance (35))
    sim_cut_after (pick (1, chance (50) ? 300 : 1500));
  work ();
  if (chance (10))
    rest ();
  if (chance (20))
    work ();
  if (chance (60)) {
    sim_cut_after (pick (1, 100));
    sim_sleep (SIM_NEVER / 2);
  }
}

static void
serve (void)
{
  if (!start ())
    return;
  course.watching = true;
  struct sim_fiber *watcher = sim_spawn (status_watch, &course.watching, "watcher");

  if (!course.last)
    use ();
  else {
    if (chance (70))
      client_read_all ();
    user_mend_all ();
  }
  course.watching = false;
  status_wake ();
  sim_join (watcher);
  status_look ();
  sim_trace ("the server stops");
  if (!course.last && chance (20))
    sim_cut_after (pick (1, 200));
  volume_free (history.volume);
}

/*----------------------------------------------------------------------
 * Between two servers
 */

static void
end_server (bool in_order)
{
  const bool power = chance (50);

  sim_trace ("**** %s%s", in_order ? "stopped" : "killed", power ? ", and the power is cut" : "");
  sim_count (in_order ? EV_STOP : power ? EV_POWER_CUT : EV_KILL);
  history.volume = NULL;
  sim_io_cut (power);
  if (in_order)
    oracle_stop ();
  oracle_crash (power);
  sim_close_all ();
  if (power)
    sim_names_power_cut ();
  for (unsigned int i = 0; power && i < sim_num_devices; i++)
    sim_lose_cache (sim_devices[i]);
  FOR_EACH_DISK (d) {
    d->must_compare = d->must_compare && in_order && d->in_sync;
    d->leaving = d->joining = false;
    d->used_since = 0;
  }
  sim_now += pick (1, 30) * NSEC_PER_SEC;
}

static void
meanwhile (bool second_crash)
{
  for (unsigned int n = pick (0, 2); n > 0; n--) {
    if (second_crash)
      sim_count (EV_ROT_BETWEEN_CRASHES);
    disk_rot ();
  }
  if (chance (8))
    disk_garble_sums ();
  if (chance (15))
    disk_die ();
  if (chance (10))
    disk_touch (disk_pick_leg ());
}

void
sim_history (const struct sim_options *options)
{
  bool crashed = false;

  sim_plan.state = options->seed * 3;
  sim_schedule.state = options->seed * 3 + UINT64_C (0x100000001);
  sim_media.state = options->seed * 3 + UINT64_C (0x200000002);
  sim_now = 10 * NSEC_PER_SEC;
  sim_tick = 0;
  history = (struct history){ 0 };
  course = (struct course){ 0 };
  sim_names_clear ();
  sim_memory_reset ();
  plan_schedule ();
  plan_volume ();
  oracle_init ();
  for (unsigned int n = pick (1, 4); n > 0 && !course.over; n--) {
    const bool in_order =
      sim_run (serve, course.created && chance (15) ? pick (1, 400) : SIM_NEVER);

    end_server (in_order);
    meanwhile (crashed && !in_order);
    crashed = !in_order;
  }
  course.last = true;
  FOR_EACH_DISK (d) {
    memset (d->misread, 0, sizeof d->misread);
    memset (d->loses_write, 0, sizeof d->loses_write);
  }
  if (!course.over)
    sim_run (serve, SIM_NEVER);
  sim_devices_clear ();
}
