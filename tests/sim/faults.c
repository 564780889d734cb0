/* dmio
 * Copyright the dmio authors
 * SPDX-License-Identifier: BSD-3-Clause
 */

/* What goes wrong by itself: at any time, and in any place. */

#include <config.h>

#include <errno.h>
#include <string.h>

#include "base/memory.h"
#include "dm-sum/sum-format.h"
#include "inspect/disk-label.h"
#include "logs.h"
#include "oracle.h"

/* Something that is undone after a while. */
struct undo {
  void (*run) (struct member *m);
  struct member *member;
  uint64_t at;
};

static uint64_t
choose_end (const char *key)
{
  static const uint32_t longest[] = { 1, 1000, 8000, 25000 };

  return sim_now + choose_time (key, 10 * SECOND, pick (0, 1000 * PICK_FROM (longest)) * USEC);
}

static void *
run_undo (void *arg)
{
  const struct undo *undo = arg;

  sim_block (NULL, undo->at, "the end of a fault");
  if (!world.is_ending)
    undo->run (undo->member);
  return NULL;
}

static void
undo_at (uint64_t at, void (*run) (struct member *m), struct member *m)
{
  struct undo *undo = g_new (struct undo, 1);

  *undo = (struct undo){ run, m, at };
  sim_detach (sim_spawn (NULL, run_undo, undo, "fault"));
}

/* So that the fault meets a request under way, if one comes soon. */
static void
await_change (struct member *m)
{
  if (choose_flag ("at-change", server_current () != NULL && server_current ()->users > 1))
    sim_events_await_change (m, sim_now + 10 * MSEC);
}

/* That of its whole drive, or of one of its files. */
static struct sim_fault *
choose_fault (const struct member *m)
{
  static const char *const names[] = { "all", "leg", "log", "sums" };
  uint64_t offset;
  struct sim_medium *const parts[] = { NULL, member_leg (m), member_log (m, &offset),
                                       member_sums (m, &offset) };
  struct sim_medium *part = parts[choose_name ("part", names, pick (0, 3))];

  sim_trace ("a fault strikes %s", part != NULL ? part->name : m->drive->path);
  return part != NULL ? &part->fault : &m->drive->fault;
}

/*----------------------------------------------------------------------
 * Lies
 */

/* VALUE 0: all of the block becomes a hole.  A new file has nothing that could rot. */
void
fault_rot (struct member *m, uint32_t block, uint32_t value)
{
  struct sim_medium *leg = member_leg (m);
  const uint32_t sector = block * BLOCK_SECTORS + value % BLOCK_SECTORS;
  static const unsigned char zeroes[BLOCK];
  unsigned char data[SECTOR];

  if (leg == NULL || leg->size < leg->leg->offset + (block + UINT64_C (1)) * BLOCK ||
      (value == 0 && versions_may_match (block, zeroes)) ||
      ((!m->was_in_use || m->is_meddled) && medium_count_allocated (leg) == 0))
    return;
  sim_trace ("%s: block %u rots: sector %u is %u", leg->name, block, sector, value);
  versions_encode (data, value, sector);
  medium_poke (leg, leg->leg->offset + (uint64_t)sector * SECTOR, value != 0 ? SECTOR : BLOCK,
               value != 0 ? data : NULL);
  act_strikes ("a block rots");
  oracle_lie (block);
}

/* A value that no other sector has, for the sector of the block that the act says. */
static uint32_t
choose_garbage (void)
{
  return (GARBAGE / BLOCK_SECTORS + tick ()) * BLOCK_SECTORS +
         choose_number ("sector", 0, 0, BLOCK_SECTORS - 1, pick (0, BLOCK_SECTORS - 1));
}

static void
rot (void)
{
  struct member *m = choose_leg ("member");
  const uint32_t block = choose_block ();

  fault_rot (m, block, choose_flag ("to-zeroes", chance (20)) ? 0 : choose_garbage ());
}

static void
rot_everywhere (void)
{
  const uint32_t block = choose_block (), value = choose_garbage ();
  const bool is_alike = choose_flag ("alike", chance (50));

  act_strikes ("a block rots on all legs");
  FOR_EACH_MEMBER (m)
    if (m->belongs)
      fault_rot (m, block, is_alike ? value : choose_garbage () + member_index (m));
}

static void
lose_write (void)
{
  const struct member *one = choose_leg ("member");
  const uint32_t block = choose_block ();
  const bool all = choose_flag ("all", chance (15));

  FOR_EACH_MEMBER (m)
    if ((all || m == one) && member_leg (m) != NULL) {
      member_leg (m)->leg->loses = 1 + block;
      member_leg (m)->leg->has_lost = act_mark ();
    }
}

static void
misread (void)
{
  const struct sim_medium *leg = member_leg (choose_leg ("member"));

  if (leg == NULL)
    return;
  leg->leg->misread = 1 + choose_block ();
  leg->leg->has_misread = act_mark ();
}

/* One that is not zero, from the beginning of the checksums. */
static uint32_t
pick_used_sector (const struct sim_medium *sums, uint64_t offset)
{
  const uint64_t first = offset / BLOCK, end = first + 1 + sum_end_at (world.blocks);
  uint32_t chosen = 0, n = 0;

  for (uint64_t b = medium_next_allocated (sums, first); b < end && b * BLOCK < sums->size;
       b = medium_next_allocated (sums, b + 1))
    for (uint32_t i = 0; i < BLOCK_SECTORS; i++)
      if (!memory_is_zero (medium_block (sums, b) + i * SECTOR, SECTOR) && pick (0, n++) == 0)
        chosen = (b - first) * BLOCK_SECTORS + i;
  return chosen;
}

uint32_t
fault_choose_sums_sector (const struct sim_medium *sums, uint64_t offset)
{
  return choose_number ("sector", 0, 0, 1 << 20, pick_used_sector (sums, offset));
}

/* dmio-sum(5): the header, the journal, the directory, the table. */
void
fault_note_sums_damage (struct member *m, uint32_t sector)
{
  const uint32_t directory = (1 + sum_directory_at (0)) * BLOCK_SECTORS;
  const uint32_t record = sector - directory - BLOCK_SECTORS;

  m->has_bad_journal |= sector < directory;
  if (sector >= directory + BLOCK_SECTORS)
    oracle_garble (m, record * SUM_PER_RECORD, (record + 1) * SUM_PER_RECORD);
  else
    oracle_garble (m, 0, sector < BLOCK_SECTORS || sector >= directory ? MAX_BLOCKS : 0);
}

static void
garble (struct member *m, uint32_t sector, unsigned char byte)
{
  unsigned char data[SECTOR];
  uint64_t offset;
  struct sim_medium *sums = member_sums (m, &offset);

  if (sums == NULL || offset + (sector + UINT64_C (1)) * SECTOR > sums->size)
    return;
  if (member_is_remote (m) && !m->was_in_use && !logs_read (m, false).is_valid)
    return; /* a new replica has no block that could rot */
  sim_trace ("%s: sector %u of the checksums becomes %#x", sums->name, sector, byte);
  memset (data, byte, sizeof data);
  medium_poke (sums, offset + (uint64_t)sector * SECTOR, SECTOR, data);
  fault_note_sums_damage (m, sector);
}

static void
garble_sums (void)
{
  const struct member *one = choose_member ("member");
  uint64_t offset;
  const struct sim_medium *sums = member_sums (one, &offset);

  if (sums == NULL)
    return;

  const uint32_t first = fault_choose_sums_sector (sums, offset);
  const uint32_t count = choose_number ("count", 1, 1, 16, chance (70) ? 1 : pick (2, 16));
  const unsigned char byte = choose_number ("byte", 0, 0, 255, chance (60) ? 0 : pick (1, 255));
  const bool all = choose_flag ("all", chance (20));

  act_strikes ("checksums are damaged");
  FOR_EACH_MEMBER (m)
    for (uint32_t i = 0; (m == one || (all && m->belongs)) && i < count; i++)
      garble (m, first + i, byte);
}

/* It becomes zeroes or garbage, or cannot be read. */
void
fault_damage_label (struct member *m, bool is_second)
{
  const uint64_t sector = is_second ? DISK_LABEL_SECOND_SECTOR : 0;
  unsigned char data[BLOCK];

  sim_trace ("%s: the label at sector %" G_GUINT64_FORMAT " is damaged", m->drive->path, sector);
  act_strikes ("a copy of a label is damaged");
  memset (data, (int)choose_number ("byte", 0, 0, 255, chance (50) ? 0 : pick (1, 255)),
          sizeof data);
  if (choose_flag ("unreadable", chance (30)))
    medium_set_bad (m->drive->disk, sector);
  else
    medium_poke (m->drive->disk, sector * SECTOR,
                 choose_flag ("one-sector", chance (50)) ? SECTOR : BLOCK, data);
}

static void
damage_label (void)
{
  struct member *m = choose_member ("member");
  const bool is_second = choose_flag ("second", chance (30));

  if (m->kind == MEMBER_DISK && m->has_log && member_has_label (m, !is_second))
    fault_damage_label (m, is_second);
}

/*----------------------------------------------------------------------
 * Errors and hangs
 */

static void
fail_requests (void)
{
  static const unsigned char percents[] = { 100, 100, 50, 10 };
  static const int errors[] = { EIO, ETIMEDOUT, EROFS };
  static const char *const error_names[] = { "EIO", "ETIMEDOUT", "EROFS" };
  static const char *const kinds[] = { "all",     "reads",         "writes",        "reads,writes",
                                       "flushes", "reads,flushes", "writes,flushes" };
  struct member *m = choose_member ("member");
  const uint64_t until = choose_end ("for");

  await_change (m);
  struct sim_fault *fault = choose_fault (m);

  fault->kinds = choose_name ("only", kinds, pick (0, 6)) ?: SIM_READS | SIM_WRITES | SIM_FLUSHES;
  fault->percent = choose_number ("percent", 100, 1, 100, PICK_FROM (percents));
  fault->error = errors[choose_name ("error", error_names, pick (0, 3) % 3)];
  fault->until = until;
  sim_trace ("requests of the kinds %u fail until %f", fault->kinds, until / 1e9);
  sim_count ("requests to a member fail");
  fault->has_failed = act_mark ();
  m->has_had_errors = m->may_be_rewritten = m->has_lost_cache = true;
  m->has_failed_reads |= (fault->kinds & SIM_READS) != 0;
  m->fails_until = MAX (m->fails_until, until);
  status_doubt (m, until);
}

static void
make_bad_sector (void)
{
  struct sim_medium *leg = member_leg (choose_leg ("member"));
  const uint32_t block = choose_block ();

  if (leg == NULL)
    return;
  sim_trace ("%s: block %u gets a bad sector", leg->name, block);
  act_strikes ("a sector cannot be read");
  medium_set_bad (leg, leg->leg->offset / SECTOR + block * BLOCK_SECTORS +
                         choose_number ("sector", 0, 0, 7, pick (0, 7)));
  oracle_bad_block (block);
}

/* Not that of a plain NBD server, which then might write later than S5 allows. */
static void
hang (void)
{
  struct member *m = choose_member ("member");

  if (m->kind == MEMBER_EXPORT)
    return;
  await_change (m);

  const uint64_t until = sim_now + choose_time ("for", 9 * SECOND, pick (500, 9000) * MSEC);
  struct sim_fault *fault = choose_fault (m);

  if (choose_flag ("slow", chance (20)))
    fault->slow_until = until;
  else {
    fault->hangs_once = choose_flag ("once", chance (30));
    fault->hangs_until = until;
  }
  sim_trace ("it hangs or is slow until %f", until / 1e9);
  sim_count ("a disk hangs, or is slow");
  fault->has_hung = act_mark ();
  m->may_be_rewritten = true;
  status_doubt (m, until + SECOND);
}

/*----------------------------------------------------------------------
 * Full file systems
 */

static void
make_room (struct member *m)
{
  if (m->drive->free >= SIM_ROOMY / 2)
    return;
  sim_trace ("%s has room again", m->drive->path);
  m->drive->free = SIM_ROOMY;
}

/* A neighbour takes all that is free. */
void
fault_fill (struct member *m, uint64_t until)
{
  sim_trace ("%s is full", m->drive->path);
  m->drive->free = 0;
  m->was_full = true;
  m->full_until = MAX (m->full_until, until);
  undo_at (until, make_room, m);
}

static void
fill_file_systems (void)
{
  const struct member *one = choose_member ("member");
  const uint64_t until = choose_end ("for");
  const bool all = choose_flag ("all", chance (50));

  act_strikes ("a file system is full");
  FOR_EACH_MEMBER (m)
    if (m->kind != MEMBER_DISK && (all || m == one))
      fault_fill (m, until);
}

/*----------------------------------------------------------------------
 * Absence
 */

void
fault_plug_later (struct member *m)
{
  undo_at (choose_end ("for"), member_plug, m);
}

static void
pull (void)
{
  struct member *m = choose_member ("member");

  if (m->machine->is_off)
    return;
  await_change (m);
  act_strikes ("a member is pulled");
  member_pull (m);
  if (m->kind == MEMBER_DISK && choose_flag ("displaced", chance (30)))
    strangers_take_name (m, true);
  if (choose_flag ("returns", chance (60)))
    fault_plug_later (m);
}

static void
plug_all (void)
{
  FOR_EACH_MEMBER (m) {
    if (!member_is_present (m))
      act_strikes ("a member is plugged in");
    member_plug (m);
  }
}

static void
plug (void)
{
  struct member *m = choose_member ("member");

  if (!member_is_present (m))
    act_strikes ("one member is plugged in, or switched on");
  machine_boot (m->machine);
  member_plug (m);
}

static void
boot (struct member *m)
{
  machine_boot (m->machine);
}

void
fault_cut_power_until (struct member *m, uint64_t until)
{
  machine_cut_power (m->machine);
  undo_at (until, boot, m);
}

static void
cut_power_of_members (void)
{
  const struct member *one = choose_member ("member");
  const bool has_others = choose_flag ("others", chance (40));

  FOR_EACH_MEMBER (m)
    if (member_is_remote (m) &&
        (m == one || (has_others && !choose_flag_for ("not", member_index (m), chance (30))))) {
      act_strikes ("a machine loses its power");
      machine_cut_power (m->machine);
      undo_at (choose_end (m == one ? "for" :
                                      choice_key ((char[MAX_NAME]){ "" }, "for", member_index (m))),
               boot, m);
    }
}

static void
restart_daemon (struct member *m)
{
  status_doubt (m, sim_now);
  member_start_daemon (m);
}

static void
end_daemon (void)
{
  struct member *m = choose_member ("member");

  if (m->daemon == NULL || !m->daemon->is_alive)
    return;
  await_change (m);
  sim_trace ("the server on %s ends", m->machine->name);
  act_strikes ("the server of a member ends");
  if (!choose_flag ("in-order", chance (50)))
    sim_kill (m->daemon);
  else
    network_stop (m->daemon);
  m->is_daemon_ending = true;
  m->has_lost_cache = true;
  if (world.setup == SETUP_MACHINES && choose_flag ("other-release", chance (25)))
    network_earlier ^= 1U << m->machine->number;

  const uint64_t until = choose_end ("for") + 2 * SECOND;

  status_doubt (m, until);
  undo_at (until, restart_daemon, m);
}

/*----------------------------------------------------------------------
 * The network
 */

static void
doubt_all (uint64_t until)
{
  FOR_EACH_MEMBER (m)
    status_doubt (m, until);
}

static void
cut_cable (struct sim_machine *a, struct sim_machine *b, uint64_t until)
{
  sim_trace ("the cable between %s and %s is cut until %f", a->name, b->name, until / 1e9);
  network_cut (a, b, until);
  FOR_EACH_MEMBER (m)
    if (a != b && member_is_remote (m) && (m->machine == a || m->machine == b))
      status_doubt (m, until);
}

void
fault_cut_off (struct sim_machine *machine, uint64_t until)
{
  for (unsigned int i = 0; i < world.num_machines; i++)
    cut_cable (machine, &world.machines[i], until);
}

static struct sim_machine *
machine_of_server (void)
{
  return server_alive () != NULL ? server_alive ()->process->machine : world.host;
}

static void
cut_one_cable (void)
{
  struct member *m = choose_member ("member");

  await_change (m);
  act_strikes ("a cable is cut");
  cut_cable (machine_of_server (), m->machine, choose_end ("for"));
}

static void
cut_off (void)
{
  await_change (NULL);
  act_strikes ("the server is cut off");
  fault_cut_off (machine_of_server (), choose_end ("for"));
}

static void
reset_connections (void)
{
  struct member *m = choose_member ("member");

  if (m->daemon == NULL)
    return;
  await_change (m);
  sim_trace ("the connections to %s are reset", m->machine->name);
  act_strikes ("connections are reset");
  network_reset_connections (m->daemon);
  status_doubt (m, sim_now + world.timeout * SECOND);
}

static void
end_lateness (struct member *m)
{
  network_late = 0;
  doubt_all (sim_now + 8 * SECOND);
}

static void
make_messages_late (void)
{
  const uint64_t until = choose_end ("for");

  sim_trace ("messages are late until %f", until / 1e9);
  act_strikes ("messages are late");
  network_late = choose_flag ("few", chance (50)) ? 10 : 60;
  FOR_EACH_MEMBER (m)
    m->may_be_rewritten = true;
  doubt_all (until + 8 * SECOND);
  undo_at (until, end_lateness, NULL);
}

static void
stop_process (void)
{
  struct server *s = server_alive ();
  struct member *m = choose_member ("member");
  const uint64_t until = choose_end ("for");

  act_strikes ("a process is stopped for a while");
  if (s != NULL && choose_flag ("server", chance (50))) {
    sim_trace ("server %u is stopped until %f", s->number, until / 1e9);
    s->process->stopped_until = until;
    doubt_all (until);
  }
  else {
    sim_trace ("the server on %s is stopped until %f", m->machine->name, until / 1e9);
    m->daemon->stopped_until = until;
    m->may_be_rewritten = true;
    status_doubt (m, until);
  }
}

void
fault_suspend (struct sim_machine *machine, uint64_t nsec)
{
  if (machine->is_off || machine->asleep_until > sim_now)
    return;
  sim_trace ("%s is suspended for %f s", machine->name, nsec / 1e9);
  act_strikes ("a machine is suspended");
  sim_suspend (machine, nsec);
  doubt_all (sim_now + nsec);
}

/* Its network may come back later than it does. */
static void
suspend (void)
{
  struct sim_machine *machine = machine_of_server ();
  const uint64_t nsec = choose_time ("for", 10 * SECOND, pick (1, 20) * SECOND);

  fault_suspend (machine, nsec);
  if (choose_flag ("offline", chance (60)))
    fault_cut_off (machine,
                   sim_now + nsec + choose_time ("longer", 2 * SECOND, pick (0, 4000) * MSEC));
}

static void
set_clock (void)
{
  static const int64_t errors[] = { 0, 1, 20, 3600, INT64_C (100) * 86400 };

  world.host->clock_error =
    choose_number ("seconds", 3600, 0, UINT32_MAX, PICK_FROM (errors)) * (int64_t)SECOND;
  if (choose_flag ("back", chance (50)))
    world.host->clock_error *= -1;
  sim_trace ("the clock is wrong by %g s", (double)world.host->clock_error / 1e9);
  act_strikes ("somebody sets the clock");
  world.has_wrong_clock = true;
  doubt_all (sim_now + 15 * SECOND);
}

/*----------------------------------------------------------------------
 * All of them
 */

void
faults_end (void)
{
  lasting_end ();
  network_late = 0;
  for (unsigned int i = 0; i < world.num_machines; i++) {
    machine_boot (&world.machines[i]);
    for (unsigned int k = 0; k < i; k++)
      network_cut (&world.machines[i], &world.machines[k], 0);
  }
  for (unsigned int i = 0; i < sim_num_drives; i++) {
    sim_drives[i]->fault.until = 0;
    for (struct sim_medium *medium = sim_drives[i]->media; medium != NULL; medium = medium->next) {
      medium->fault.until = 0;
      if (medium->leg != NULL)
        medium->leg->loses = medium->leg->misread = 0;
    }
  }
  FOR_EACH_MEMBER (m) {
    make_room (m);
    if (m->is_daemon_ending)
      sim_kill (m->daemon);
    member_plug (m);
  }
  operator_end ();
}

const struct act_kind fault_acts[] = {
  { "rot", rot, FAULTS_LIES, { 14, 14, 14 } },
  { "rot-everywhere", rot_everywhere, FAULTS_LIES, { 2, 2, 2 } },
  { "lose-write", lose_write, FAULTS_LIES, { 4, 4, 4 } },
  { "misread", misread, FAULTS_LIES, { 3, 3, 3 } },
  { "garble-checksums", garble_sums, FAULTS_LIES, { 3, 3, 3 } },
  { "damage-label", damage_label, FAULTS_LIES, { 0, 6, 0 } },
  { "fail-requests", fail_requests, FAULTS_ERRORS, { 14, 14, 10 } },
  { "bad-sector", make_bad_sector, FAULTS_ERRORS, { 4, 4, 4 } },
  { "hang", hang, FAULTS_HANGS, { 14, 14, 8 } },
  { "fill", fill_file_systems, FAULTS_FULL, { 10, 0, 10 } },
  { "pull", pull, FAULTS_ABSENCE, { 10, 12, 4 } },
  { "plug", plug, FAULTS_ABSENCE, { 2, 2, 3 } },
  { "plug-all", plug_all, FAULTS_ABSENCE, { 4, 4, 2 } },
  { "cut-member-power", cut_power_of_members, FAULTS_ABSENCE, { 1, 1, 8 } },
  { "end-leg-server", end_daemon, FAULTS_ABSENCE, { 1, 1, 5 } },
  { "cut-cable", cut_one_cable, FAULTS_NETWORK, { 2, 2, 5 } },
  { "cut-off", cut_off, FAULTS_NETWORK, { 0, 0, 3 } },
  { "reset-connections", reset_connections, FAULTS_NETWORK, { 4, 4, 4 } },
  { "delay-messages", make_messages_late, FAULTS_NETWORK, { 0, 0, 3 } },
  { "pause-process", stop_process, FAULTS_NETWORK, { 0, 0, 4 } },
  { "suspend", suspend, FAULTS_NETWORK, { 0, 0, 4 } },
  { "set-clock", set_clock, FAULTS_CLOCK, { 8, 8, 0 } },
  { .run = NULL },
};
