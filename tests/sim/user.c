/* dmio
 * Copyright the dmio authors
 * SPDX-License-Identifier: BSD-3-Clause
 */

/* The user, who gives the commands of dmioctl, one at a time. */

#include <config.h>

#include <string.h>

#include "logs.h"
#include "oracle.h"
#include "snapshots/commands.h"
#include "volume/scrub/scrub.h"

/* Seconds in which a mirror whose members work has to become whole. */
#define PATIENCE 400

#define COMMAND(s, command, ...) run (s, command, #command, (struct volume_change){ __VA_ARGS__ })

static bool
run (struct server *s, volume_command *command, const char *name, struct volume_change change)
{
  g_autofree char *error = NULL;

  sim_trace ("$ %s %s %s%s%s", name, change.what != NULL ? change.what : "",
             change.to != NULL ? change.to : "", change.full ? " --full" : "",
             change.cmd.overwrite ? " --overwrite" : "");
  strangers_begin_command (command == volume_log_remove ? NULL :
                           change.to != NULL            ? change.to :
                                                          change.what);

  act_strikes ("a command is given");
  const bool ok = command (s->volume, &change, &error);

  /* A change that could not be recorded may be in effect. */
  strangers_end_command (!ok && strstr (error, "the log cannot be written") == NULL);
  sim_trace ("%s: %s", name, ok ? "done" : error);
  if (ok != (error == NULL))
    sim_fail ("%s %s", name, ok ? "succeeds with an error" : "is refused without a reason");
  return ok;
}

static bool
await (struct server *s, bool (*is_done) (struct server *s), unsigned int seconds)
{
  const uint64_t until = sim_now + seconds * SECOND;

  for (uint64_t delay = 2 * MSEC; !is_done (s); delay = MIN (4 * delay, 2 * SECOND)) {
    if (sim_now > until || s->is_stopping)
      return false;
    sim_sleep (delay);
  }
  return true;
}

static bool
is_whole (struct server *s)
{
  return status_look (s) && status_is_whole ();
}

bool
user_wait (struct server *s, unsigned int seconds)
{
  return await (s, is_whole, seconds);
}

static char *
number_of (const struct member *m)
{
  return g_strdup_printf ("%d", m->number);
}

static char *
spec_of (const struct member *m)
{
  char *spec = member_spec (m, m->kind == MEMBER_WITNESS ? "/,witness" : "/");

  return m->has_leg && world.file_offset != 0 ?
           g_strdup_printf ("%s,sector=%u", spec, world.file_offset / SECTOR) :
           spec;
}

static void
begin_change (struct member *m)
{
  m->is_changing = m->was_commanded = true;
  status_doubt (m, 0);
}

static bool
end_change (struct server *s, struct member *m, bool ok)
{
  m->is_changing = false;
  m->last_command = tick ();
  status_look (s);
  return ok;
}

/*----------------------------------------------------------------------
 * Legs
 */

bool
user_fail (struct server *s, struct member *m)
{
  m->may_be_rewritten |= m->troubled_until > sim_now; /* no event tells if its flush fails, too */
  begin_change (m);

  const uint64_t before = m->troubled_until;
  const bool ok = COMMAND (s, volume_leg_fail, .what = number_of (m));

  m->may_be_rewritten |= !ok && m->troubled_until > before; /* the fault has begun meanwhile */
  return end_change (s, m, ok);
}

static bool
add_again (struct server *s, struct member *m, bool full, bool overwrite)
{
  const bool by_number =
    m->kind == MEMBER_DISK && m->number >= 0 && !full && choose_flag ("by-number", chance (40));

  if (overwrite)
    world_forbid (m->drive, NULL);
  m->is_out = NULL;
  m->is_added |= m->kind == MEMBER_MACHINE && (!m->belongs || m->is_leaving); /* it is drained */
  begin_change (m);
  return end_change (s, m,
                     COMMAND (s, volume_leg_add, .what = by_number ? number_of (m) : spec_of (m),
                              .full = full, .cmd.overwrite = overwrite));
}

bool
user_add (struct server *s, struct member *m)
{
  return add_again (s, m, false, false);
}

void
user_replace_in_vain (struct server *s, const struct member *old, const char *path)
{
  if (COMMAND (s, volume_leg_replace, .what = number_of (old), .to = g_strdup (path)))
    sim_fail ("%s replaces a leg", path);
}

void
user_add_by_path (struct server *s, void *member)
{
  struct member *m = member;

  begin_change (m);
  if (!end_change (s, m, COMMAND (s, volume_leg_add, .what = g_strdup (m->drive->path))))
    sim_fail ("a disk cannot be added as %s", m->drive->path);
}

static void
fail_leg (struct server *s)
{
  struct member *m = choose_leg ("member");

  if (!user_fail (s, m))
    return;
  sim_count ("dmioctl fail");
  if (!choose_flag ("and-add", chance (60)))
    return;
  sim_sleep (choose_time ("after", 0, chance (70) ? pick (0, 300) * USEC : pick (0, 4000) * MSEC));
  if (member_is_present (m) && add_again (s, m, choose_flag ("full", chance (20)), false))
    sim_count ("dmioctl add, of a leg that was there");
}

static void
add_failed_legs (struct server *s)
{
  FOR_EACH_MEMBER (m)
    if (m->belongs && m->has_leg && m->leg_since == 0 && member_is_present (m))
      user_add (s, m);
}

static struct member *
new_leg (void)
{
  static const enum member_kind kinds[] = { MEMBER_FILE, MEMBER_DISK, MEMBER_MACHINE };
  struct member *m = member_new (world.setup != SETUP_MACHINES && world.timeout != 0 &&
                                     !world.is_named && choose_flag ("export", chance (20)) ?
                                   MEMBER_EXPORT :
                                   kinds[world.setup]);

  if (m != NULL) {
    m->belongs = true;
    begin_change (m);
    sim_sleep (MSEC);
  }
  return m;
}

static void
add_leg (struct server *s)
{
  unsigned int legs = 0;

  FOR_EACH_MEMBER (m)
    legs += m->belongs && m->has_leg;

  struct member *m = legs < 4 ? new_leg () : NULL;

  if (m != NULL && end_change (s, m, COMMAND (s, volume_leg_add, .what = spec_of (m))))
    sim_count ("dmioctl add, of a new leg");
}

void
user_add_spare (struct server *s)
{
  struct member *m = new_leg ();

  if (m == NULL)
    return;
  m->belongs = false;
  m->is_spare = true;
  if (end_change (s, m, COMMAND (s, volume_spare_add, .what = spec_of (m))))
    sim_count ("dmioctl spare add");
}

/* A machine may keep its vote, and a plain server may write late. */
static void
retire (struct member *m)
{
  if (!m->belongs && !member_is_remote (m) && member_leg (m) != NULL && m->troubled_until < sim_now)
    member_leg (m)->off_limits = "it is no leg any more (M2)";
}

void
user_remove (struct server *s, void *member)
{
  struct member *m = member;

  begin_change (m);
  m->is_removed = true;
  if (!end_change (s, m, COMMAND (s, volume_leg_remove, .what = number_of (m))))
    return;
  sim_count ("dmioctl remove");
  retire (m);
}

static void
remove_leg (struct server *s)
{
  struct member *m = choose_leg ("member");

  if (status_has_other (m) || choose_flag ("last-copy", chance (20)))
    user_remove (s, m);
}

/* The server knows the leg of M by the name that its disk had when it was last opened. */
static bool
is_known_as (const struct server *s, const struct member *m, const char *path)
{
  struct dm_mirror *mirror = volume_mirror (s->volume);
  const int slot = dm_mirror_find_leg (mirror, number_of (m));
  const char *id = slot >= 0 ? dm_mirror_leg_id (mirror, slot) : "";

  return strcmp (path, m->drive->path) == 0 ||
         (g_str_has_prefix (id, path) && id[strlen (path)] == ',');
}

void
user_replace (struct server *s, struct member *old, bool cancels)
{
  struct member *m = new_leg ();

  if (m == NULL)
    return;
  begin_change (old);
  old->is_leaving = true;
  /* Under the same name it may be the same disk, whose flush has failed. */
  m->may_be_rewritten |= old->may_be_rewritten && is_known_as (s, old, m->drive->path);
  const bool ok = COMMAND (s, volume_leg_replace, .what = number_of (old), .to = spec_of (m));

  old->is_changing = false;
  if (!end_change (s, m, ok))
    return;
  sim_count ("dmioctl replace");
  if (!cancels)
    return;
  sim_sleep (pick (0, 900) * USEC);
  begin_change (m);
  if (end_change (s, m, COMMAND (s, volume_leg_replace, .what = number_of (old))))
    sim_count ("dmioctl replace --cancel");
}

static void
replace_leg (struct server *s)
{
  struct member *old = choose_leg ("member");

  user_replace (s, old, choose_flag ("cancel", chance (20)));
}

/* The user fails the leg, and copies it; or takes a blank file for such a copy. */
static void
move_leg (struct server *s)
{
  struct member *old = choose_leg ("member");

  if (old->kind != MEMBER_FILE || !member_is_present (old) || member_leg (old) == NULL ||
      !user_fail (s, old))
    return;

  struct member *m = member_new (MEMBER_FILE);

  if (m == NULL)
    return;
  if (!choose_flag ("blank", chance (20)) && member_leg (old) != NULL)
    medium_copy (member_leg (m), member_leg (old));
  m->belongs = true;
  begin_change (m);
  begin_change (old);
  const bool ok = COMMAND (s, volume_leg_move, .what = number_of (old), .to = spec_of (m));

  old->is_changing = false;
  if (!end_change (s, m, ok))
    return;
  sim_count ("dmioctl move");
  retire (old);
}

static void
rename_leg (struct server *s)
{
  char name[] = { (char)('a' + choose_number ("name", 0, 0, 2, pick (0, 2))), '\0' };

  if (COMMAND (s, volume_leg_rename, .what = number_of (choose_leg ("member")), .to = name))
    sim_count ("dmioctl rename");
}

static void
grow (struct server *s)
{
  if (world.setup == SETUP_DISKS) /* a label that is being verified would undo the zeroes */
    sim_sleep (10 * MSEC);
  if (!world_enlarge_legs ()) {
    if (world.setup == SETUP_DISKS && world.blocks >= LEAST_DISK_BLOCKS && world.grown_from == 0 &&
        COMMAND (s, volume_grow, .what = NULL))
      sim_fail ("the volume grows, although its legs have not");
    return;
  }
  sim_sleep (pick (0, 300) * USEC);
  if (!COMMAND (s, volume_grow, .what = NULL))
    return;
  sim_count ("dmioctl grow");
  if (dm_mirror_sectors (volume_mirror (s->volume)) != world.blocks * BLOCK_SECTORS)
    sim_fail ("the volume has not grown to the size of its legs");
}

static void
change_pace (struct server *s)
{
  g_autofree char *error = NULL;

  sim_trace ("$ pause or resume, and rate");
  world.is_paused = choose_flag ("pause", chance (50));
  act_strikes ("dmioctl pause, resume and rate");
  if (!volume_resync_pause (s->volume, world.is_paused, &error) ||
      !volume_resync_rate (s->volume,
                           !choose_flag ("slow", chance (50)) ?
                             0 :
                             world.blocks * BLOCK /
                               choose_number ("seconds", 5, 1, 20, pick (1, 20)),
                           &error))
    sim_fail ("the pace of the resync cannot be changed: %s", error);
}

/*----------------------------------------------------------------------
 * Copies of the log
 */

static struct member *
new_copy (void)
{
  struct member *m =
    world.setup == SETUP_DISKS && world.has_labels && !choose_flag ("file", chance (40)) ?
      member_new_log_disk () :
      member_new (world.setup == SETUP_MACHINES ? MEMBER_WITNESS : MEMBER_LOG);

  if (m != NULL) {
    m->belongs = true;
    begin_change (m);
    sim_sleep (MSEC);
  }
  return m;
}

void
user_add_copy (struct server *s)
{
  struct member *m = new_copy ();

  if (m != NULL &&
      end_change (s, m,
                  m->kind == MEMBER_WITNESS ? COMMAND (s, volume_leg_add, .what = spec_of (m)) :
                                              COMMAND (s, volume_log_add, .what = spec_of (m))))
    sim_count ("dmioctl log add");
}

/* The server may know a dead disk by another name than the user does. */
static char *
name_of_copy (struct server *s, const struct member *m)
{
  const bool is_elsewhere = server_line_misses (m) || (world.is_ending && m->is_dead &&
                                                       m->kind == MEMBER_DISK && !m->has_leg);
  char *listed = is_elsewhere ? status_find_unused_copy (s) : NULL;

  return listed != NULL ? listed : member_spec (m, "/v/log");
}

void
user_remove_copy (struct server *s, void *member)
{
  struct member *old = member, *m = NULL;
  char *what = name_of_copy (s, old);

  if (old->kind != MEMBER_WITNESS && choose_flag ("move", chance (40)))
    m = new_copy ();
  begin_change (old);
  const bool ok = m != NULL ? COMMAND (s, volume_log_move, .what = what, .to = spec_of (m)) :
                              COMMAND (s, volume_log_remove, .what = what);

  old->belongs &= !ok;
  if (m != NULL)
    m->is_changing = false;
  if (!end_change (s, old, ok))
    return;
  sim_count ("dmioctl log remove, or move");
  if (!world.is_named && old->drive->is_read_only) /* it is still there, and log= would add it */
    server_update_line ();
}

static void
remove_copy (struct server *s)
{
  struct member *m = choose_member ("member");

  if (!m->has_leg)
    user_remove_copy (s, m);
}

/*----------------------------------------------------------------------
 * Checksums
 */

static bool
is_scrubbed (struct server *s)
{
  bool is_waiting;
  g_autofree struct scrub_record *record = scrub_get_record (volume_scrub (s->volume), &is_waiting);

  return record->state == SCRUB_NONE;
}

/* True if it has run to its end. */
static bool
scrub (struct server *s, bool repair, uint64_t rate, unsigned int seconds)
{
  if (!is_scrubbed (s))
    COMMAND (s, volume_scrub_stop, .what = NULL);
  return COMMAND (s, volume_scrub_start, .repair = repair, .rate = rate) &&
         await (s, is_scrubbed, seconds);
}

void
user_begin_scrub (struct server *s, void *unused)
{
  if (!COMMAND (s, volume_scrub_start, .repair = false))
    sim_fail ("a scrub does not start");
}

static void
scrub_some_time (struct server *s)
{
  const bool repair = choose_flag ("repair", chance (70)),
             is_slow = choose_flag ("slow", chance (30));

  if (scrub (s, repair, is_slow ? world.blocks * BLOCK / 5 : 0,
             choose_flag ("no-wait", chance (30)) ? 0 : 2))
    sim_count ("a scrub runs to its end");
  else if (choose_flag ("pause", chance (50)) && COMMAND (s, volume_scrub_pause, .what = NULL) &&
           choose_flag ("resume", chance (50)))
    COMMAND (s, volume_scrub_resume, .what = NULL);
}

static void
turn_checksums (struct server *s)
{
  if (world.integrity && !choose_flag ("off", chance (40)))
    return;
  world.integrity = !world.integrity;
  oracle_drop_sums ();
  if (world.integrity ? COMMAND (s, volume_integrity_on, .what = NULL) :
                        COMMAND (s, volume_integrity_off, .what = NULL))
    sim_count ("dmioctl integrity");
}

/*----------------------------------------------------------------------
 * All that the user does
 */

static void
look (struct server *s)
{
  *act_mark () = true;
  status_look (s);
}

static void
give_command (struct server *s, void *unused)
{
  static const struct {
    const char *name;
    void (*run) (struct server *s);
    unsigned int weight;
  } commands[] = {
    { "status", look, 0 },
    { "fail", fail_leg, 4 },
    { "add-failed", add_failed_legs, 2 },
    { "add", add_leg, 1 },
    { "remove", remove_leg, 1 },
    { "replace", replace_leg, 1 },
    { "move", move_leg, 1 },
    { "rename", rename_leg, 1 },
    { "grow", grow, 2 },
    { "pace", change_pace, 1 },
    { "log-add", user_add_copy, 1 },
    { "log-remove", remove_copy, 2 },
    { "scrub", scrub_some_time, 2 },
    { "integrity", turn_checksums, 1 },
    { "spare-add", user_add_spare, 1 },
  };
  const char *names[G_N_ELEMENTS (commands)];
  unsigned int drawn = 0;

  for (unsigned int i = 0, sum = 0; i < G_N_ELEMENTS (commands); i++) {
    names[i] = commands[i].name;
    sum += commands[i].weight;
    if (sum > 0 && sim_pick (STREAM_FAULTS, 1, sum) <= commands[i].weight)
      drawn = i;
  }
  commands[choose_name ("command", names, drawn)].run (s);
  s->has_command = false;
  sim_wake (s, true);
}

static void
begin_command (void)
{
  struct server *s = server_current ();

  if (s == NULL || s->has_command || s->is_contested || s->start.readonly ||
      s->start.is_maintenance)
    return;
  s->has_command = true;
  if (choose_flag ("background", true))
    server_spawn (s, give_command, NULL, "dmioctl");
  else
    server_call (s, give_command, NULL);
}

static struct member *
find_machine (const char *address)
{
  FOR_EACH_MEMBER (m) {
    g_autofree char *spec = member_spec (m, "");

    if (address != NULL && g_str_has_prefix (address, spec))
      return m;
  }
  return NULL;
}

/* The machine M is to take the place of OLD.  TO tells whether with a leg. */
static void
expect_successor (struct member *old, struct member *m, const char *to)
{
  const bool gets_leg = !g_str_has_suffix (to, ",witness");

  /* A crash may have ended an earlier attempt, or another may be under way. */
  if (!m->belongs || gets_leg || (!m->was_in_use && m->number < 0)) {
    m->has_leg = gets_leg;
    m->kind = m->has_leg ? MEMBER_MACHINE : MEMBER_WITNESS;
  }
  m->belongs = m->has_log = true;
  m->is_out = NULL;
  begin_change (m);
  old->is_leaving = old->belongs && old->has_leg;
}

bool
user_obey (struct server *s, const char *method, const char *what, const char *to, char **error)
{
  struct member *old = find_machine (what), *m = find_machine (to);
  struct volume_change change = { .what = g_strdup (what), .to = g_strdup (to) };
  volume_command *command = strcmp (method, "replace") == 0 ? volume_leg_replace :
                            strcmp (method, "remove") == 0  ? volume_leg_remove :
                            strcmp (method, "enlarge") == 0 ? volume_enlarge :
                                                              volume_spare_remove;

  if (strcmp (method, "snapshot_list") == 0)
    return volume_snapshot_list (s->volume, &change, error);
  while (s->has_command)
    sim_block (s, SIM_NEVER, "a command");
  s->has_command = true;
  if (command == volume_enlarge) {
    world_grow ();
    change.what = g_strdup_printf ("%u", world.blocks * BLOCK);
  }
  if (old != NULL) {
    begin_change (old);
    old->is_removed |= command == volume_leg_remove;
  }
  if (old != NULL && m != NULL)
    expect_successor (old, m, to);
  sim_trace ("$ %s %s %s", method, change.what, to != NULL ? to : "");

  const bool ok = command (s->volume, &change, error);

  sim_trace ("%s: %s", method, ok ? "done" : *error);
  if (old != NULL) {
    old->belongs &= old->has_leg || !ok;
    old->is_changing = false;
  }
  if (m != NULL)
    m->is_changing = false;
  status_look (s);
  s->has_command = false;
  sim_wake (s, true);
  return ok;
}

/* After a crash during a command, a refusal tells what has come of it. */
void
user_heed (const char *refusal)
{
  world.omits_takeover |= strstr (refusal, "start without takeover=") != NULL;
  world.omits_takeover &= strstr (refusal, "say takeover=yes") == NULL;
  FOR_EACH_MEMBER (m) {
    g_autofree char *spec = member_spec (m, ""), *quoted = g_strconcat ("'", spec, NULL);

    if (!m->is_moved && strstr (refusal, "is not a leg of this mirror") != NULL &&
        g_str_has_prefix (refusal + strlen ("region "), quoted))
      m->belongs = false;
  }
}

/* A disk comes back by itself, under any name, unless the user or the operator has had a hand in
 * it.
 */
static bool
may_need_command (struct server *s, const struct member *m)
{
  return m->kind != MEMBER_DISK || m->is_meddled ||
         ((m->was_commanded || m->may_be_foreign) && status_waits_for_user (s, m));
}

/* The user's word is needed for a leg that others have written, or that may have been elsewhere. */
static void
take_legs_back (struct server *s, bool insists)
{
  const int stray = status_find_stray_leg (s);

  if (stray >= 0)
    COMMAND (s, volume_leg_remove, .what = g_strdup_printf ("%d", stray));

  FOR_EACH_MEMBER (m)
    if (insists && m->belongs && m->kind == MEMBER_MACHINE && member_leg (m) == NULL)
      user_fail (s, m); /* its disk is new */
  FOR_EACH_MEMBER (m)
    if (m->belongs && m->has_leg && m->leg_since == 0 && !m->is_dead && may_need_command (s, m) &&
        !user_add (s, m) && insists && (m->may_be_foreign || world.has_wrong_clock))
      add_again (s, m, true, true);
}

/* A crash has interrupted the 'add' of a new disk in the place of a dead one.  The user has had no
 * answer, and gives the command again.
 */
static void
finish_interrupted_add (struct server *s)
{
  FOR_EACH_MEMBER (m)
    if (m->kind == MEMBER_DISK && m->belongs && m->has_leg && m->is_added && m->last_command == 0 &&
        !m->was_in_use && !m->is_dead && lasting_dead_member () != NULL)
      add_again (s, m, true, false);
}

/* Without checksums nothing shows which of two legs is right that were away at the same time. */
static void
choose_among_peers (struct server *s)
{
  g_autofree char *health = status_describe (s);

  if (!limits_lack_sums ())
    return;
  FOR_EACH_MEMBER (m)
    if (m->belongs && m->has_leg && m->leg_since == 0 &&
        strstr (health, "away at the same time") != NULL && add_again (s, m, true, false))
      limit_use (LIMIT_NO_START);
}

static bool
reads_no_block (const struct member *m)
{
  const struct sim_medium *leg = m->belongs && m->has_leg ? member_leg (m) : NULL;
  uint32_t b = 0;

  while (leg != NULL && b < world.blocks && medium_is_bad (leg, leg->leg->offset / BLOCK + b))
    b++;
  return b == world.blocks;
}

/* A reconciliation for which no leg waits does not end before that.  A resync has to (S7), unless a
 * leg in sync cannot read any block (limit 10).
 */
static void
write_unreadable_blocks (struct server *s, struct damage_list *damage)
{
  struct damage_range range;
  unsigned int legs = 0;
  bool has_unreadable_source = false;

  FOR_EACH_MEMBER (m) {
    legs += m->belongs && m->has_leg;
    has_unreadable_source |= m->leg_since != 0 && reads_no_block (m);
  }
  FOR_EACH_MEMBER (m)
    if (m->belongs && m->has_leg && m->leg_since == 0 && legs > 1 && !m->is_reconciled) {
      if (!has_unreadable_source)
        return;
      limit_use (LIMIT_TOO_FEW);
    }
  dm_mirror_get_damage (volume_mirror (s->volume), damage);
  for (uint32_t b = 0; b < world.blocks; b++)
    if (blocks[b].is_bad && blocks[b].was_lost &&
        damage_find (damage, b * BLOCK_SECTORS, BLOCK_SECTORS, DAMAGE_FAILS_READS, &range))
      client_write (s, &(struct client_order){ b, 1, .flushes = true });
}

/* What has taken the place of a voter has no vote until a majority without it has been seen (Q4).
 */
static bool
lacks_half_of_the_voters (void)
{
  unsigned int replaced = 0, voters = 0;

  FOR_EACH_MEMBER (m) {
    voters += m->belongs && m->has_log;
    replaced += m->belongs && m->has_log && m->is_meddled;
  }
  return world.setup == SETUP_MACHINES && 2 * replaced >= voters;
}

static void
renew_log (struct server *s, struct member *m, char *known_as)
{
  begin_change (m);
  end_change (s, m,
              COMMAND (s, volume_log_remove, .what = known_as) &&
                COMMAND (s, volume_log_add, .what = spec_of (m), .cmd.overwrite = true));
}

/* A newer copy of the log that a start has missed is left untouched as split brain (limits 6, 7).
 * The server says to use 'dmioctl add --overwrite', to move a file away, or to remove a disk and
 * add it again.
 */
static void
give_up_forked_logs (struct server *s)
{
  FOR_EACH_MEMBER (m)
    if (m->belongs && !member_is_remote (m) && m->was_left_behind && logs_has_own_changes (m)) {
      g_autofree char *path = member_spec (m, ""), *sidecar = g_strconcat (path, ".dmlog", NULL);

      sim_trace ("$ %s is given up", path);
      limit_use (limits_has_forked () ? LIMIT_DEGRADED : LIMIT_STATE_LAGS);
      if (m->has_leg && m->leg_since == 0)
        add_again (s, m, true, true);
      else if (m->kind == MEMBER_DISK)
        renew_log (s, m, spec_of (m));
      else
        names_put (m->has_leg ? sidecar : path, NULL);
      m->was_left_behind = false;
    }
}

static bool
has_lost_labels (const struct member *m)
{
  return m->belongs && !m->is_dead && m->kind == MEMBER_DISK && m->has_log && m->was_in_use &&
         !member_has_label (m, false) && !member_has_label (m, true);
}

/* Nothing on such a disk says whose it is (L3), and the server has said to replace it. */
static void
replace_unlabelled_legs (struct server *s)
{
  FOR_EACH_MEMBER (m)
    if (m->has_leg && m->leg_since == 0 && !m->is_leaving && has_lost_labels (m))
      user_replace (s, m, false);
}

/* An image from before 'log add' is a blank disk, and a file from it may have been deleted. */
static bool
has_lost_added_log (const struct member *m)
{
  return m->is_added && (m->kind == MEMBER_DISK ? m->is_restored : m->is_meddled) &&
         !logs_read (m, false).is_valid;
}

/* Such a place is written only on the user's word (L3, L7). */
static void
renew_lost_logs (struct server *s)
{
  FOR_EACH_MEMBER (m)
    if (m->belongs && !m->has_leg && !member_is_remote (m) && !m->is_dead &&
        (has_lost_added_log (m) || has_lost_labels (m)))
      renew_log (s, m, status_find_unused_copy (s) ?: spec_of (m));
}

/* If it was to replace another, that is cancelled. */
static void
replace_dead_member (struct server *s)
{
  struct member *dead = lasting_dead_member ();
  g_autofree char *error = NULL, *health = dead != NULL ? status_describe (s) : NULL;

  if (dead == NULL || !(dead->belongs || strstr (health, member_spec (dead, "")) != NULL))
    return;
  sim_count ("a dead member is replaced");
  FOR_EACH_MEMBER (m)
    if (m != dead && m->is_leaving && dead->is_added &&
        COMMAND (s, volume_leg_replace, .what = number_of (m)))
      return;
  if (dead->belongs && dead->has_leg && dead->was_in_use)
    user_replace (s, dead, false);
  else if (dead->belongs && dead->has_leg)
    user_remove (s, dead);
  else if (world.setup != SETUP_MACHINES)
    user_remove_copy (s, dead);
  else if (member_new (MEMBER_WITNESS) != NULL) {
    sim_sleep (MSEC);
    user_obey (s, "replace", member_spec (dead, ""),
               spec_of (&world.members[world.num_members - 1]), &error);
  }
}

/* An idle server finds out within minutes that new connections can be made again. */
static void
expect_takeover (struct server *s)
{
  for (unsigned int minutes = 0; status_rules_out_takeover (s); minutes++) {
    if (minutes == 6)
      sim_fail ("all is whole, and health says that no other host could take over (H4)");
    sim_sleep (60 * SECOND);
  }
}

static bool
keeps_last_snapshot (struct server *s)
{
  g_autofree char *health = status_describe (s);

  return strstr (health, "no other place has a copy of snapshot") != NULL;
}

void
user_mend (struct server *s, void *is_done)
{
  g_autofree struct damage_list *damage = g_new (struct damage_list, 1);
  g_autofree char *error = NULL;

  volume_resync_pause (s->volume, false, &error);
  volume_resync_rate (s->volume, 0, &error);
  for (unsigned int round = 0; !user_wait (s, round == 0 ? 0 : PATIENCE / 8); round++) {
    if (round > 3 && lacks_half_of_the_voters ()) {
      limit_use (LIMIT_TOO_FEW);
      server_update_line ();
      *(bool *)is_done = false;
      return;
    }
    FOR_EACH_MEMBER (
      m) /* a plain NBD server cannot replace the last file with a log or a snapshot */
      if (round == 3 && m->is_leaving && (m->has_log || keeps_last_snapshot (s)) &&
          world.setup != SETUP_MACHINES)
        COMMAND (s, volume_leg_replace, .what = number_of (m));
    if (round > 8)
      sim_fail ("hang: the mirror does not become whole: %s", status_describe (s));
    if (round > 0 || status_has_leg_to_add (s))
      take_legs_back (s, round > 0);
    if (round % 3 == 1)
      replace_dead_member (s);
    FOR_EACH_MEMBER (m)
      if (round == 2 && m->belongs && server_line_misses (m))
        user_remove_copy (s, m);
    if (round > 1)
      choose_among_peers (s);
    if (round > 2) {
      give_up_forked_logs (s);
      renew_lost_logs (s);
      replace_unlabelled_legs (s);
      snapshot_give_up_rollback (s);
      snapshot_give_up_dead (s);
      finish_interrupted_add (s);
    }
    if (round > 0)
      write_unreadable_blocks (s, damage);
  }
  client_read_all (s, NULL);
  snapshot_await_copies (s);
  if (!scrub (s, true, 0, PATIENCE))
    sim_fail ("hang: a scrub does not end");
  if (!user_wait (s, PATIENCE))
    sim_fail ("hang: the mirror is not whole after a scrub: %s", status_describe (s));
  dm_mirror_get_damage (volume_mirror (s->volume), damage);
  oracle_scrubbed (damage, dm_log_volume (volume_log (s->volume)) / BLOCK_SECTORS);
  world.keeps_damage = damage->n > 0;
  oracle_sums_mended ();
  snapshot_read_all (s);
  expect_takeover (s);
  status_look (s);
}

const struct act_kind user_acts[] = {
  { "dmioctl", begin_command, FAULTS_CHANGES, { 30, 30, 24 } },
  { .run = NULL },
};
