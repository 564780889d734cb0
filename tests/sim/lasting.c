/* dmio
 * Copyright the dmio authors
 * SPDX-License-Identifier: BSD-3-Clause
 */

/* Faults that do not go away by themselves.  At the end of a history the user mounts a file system
 * again and ends the other program; but a sector stays bad until it is written, and a dead member
 * has to be replaced.
 */

#include <config.h>

#include "inspect/disk-label.h"
#include "logs.h"
#include "oracle.h"

/* A fault of another kind may go on for so long. */
#define LONGEST_FAULT (45 * SECOND)

static void
begin_errors (struct member *m)
{
  m->has_had_errors = m->may_be_rewritten = true;
  m->fails_until = SIM_LASTING;
  status_doubt (m, SIM_LASTING);
}

/*----------------------------------------------------------------------
 * Bad sectors
 */

/* With the word 'stays', no write cures it before the faults end. */
static bool
spoil (struct sim_medium *medium, uint64_t sector)
{
  medium_set_bad (medium, sector);
  if (!medium_is_bad (medium, sector / BLOCK_SECTORS))
    return false;
  sim_trace ("%s: sector %" G_GUINT64_FORMAT " cannot be read", medium->name, sector);
  medium->keeps_bad_sectors |= choose_flag ("stays", chance (40));
  return true;
}

static void
spoil_leg (struct member *m)
{
  struct sim_medium *leg = member_leg (m);
  const uint32_t block = choose_block ();

  if (leg == NULL || !spoil (leg, leg->leg->offset / SECTOR + block * BLOCK_SECTORS))
    return;
  act_strikes ("a sector of a leg stays unreadable");
  oracle_bad_block (block);
  if (leg->keeps_bad_sectors)
    begin_errors (m);
}

/* In a log or its checksums, only one sector goes bad: nothing is promised of more.  With the word
 * 'again' another does, but only if the last one has been written.
 */
static bool
spoil_metadata (struct member *m, struct sim_medium *medium, uint64_t sector)
{
  if (choose_flag ("again", false) && world.bad_metadata != NULL &&
      !medium_is_bad (world.bad_metadata, world.bad_metadata_block))
    world.bad_metadata = NULL;
  if (world.bad_metadata != NULL || !spoil (medium, sector))
    return false;
  world.bad_metadata = medium;
  world.has_bad_log = false;
  world.bad_metadata_block = sector / BLOCK_SECTORS;
  begin_errors (m);
  return true;
}

bool
lasting_hides (const struct member *m)
{
  return world.bad_metadata != NULL && world.has_bad_log && world.bad_metadata->drive == m->drive &&
         medium_is_bad (world.bad_metadata, world.bad_metadata_block);
}

/* The log begins with two superblocks, its label and the dirty bits.  With 'kind=', 'block='
 * counts the blocks of that kind.
 */
static void
spoil_log (struct member *m)
{
  static const char *const kinds[] = { "any",      "description", "record", "out-of-sync",
                                       "location", "newest",      "older" };
  uint64_t offset;
  struct sim_medium *log = member_log (m, &offset);
  const uint32_t index = choose_number ("block", 0, 0, 64, pick (0, 5));
  const enum logs_kind kind =
    choose_name ("kind", kinds, chance (50) ? LOGS_ANY : pick (LOGS_DESCRIPTION, LOGS_OLDER));
  const uint32_t block = logs_locate (m, kind, index, choose_flag ("duplicate", chance (15)));

  if (log == NULL || !spoil_metadata (m, log, offset / SECTOR + block * BLOCK_SECTORS))
    return;
  world.has_bad_log = true;
  act_strikes ("a sector of a log stays unreadable");
  if (choose_flag ("head", false)) /* without these blocks, nothing of the log can be used */
    for (uint64_t i = 0; i < 3; i++)
      medium_set_bad (log, offset / SECTOR + i * BLOCK_SECTORS);
}

static void
spoil_sums (struct member *m)
{
  uint64_t offset;
  struct sim_medium *sums = member_sums (m, &offset);

  if (sums == NULL)
    return;

  const uint32_t sector = fault_choose_sums_sector (sums, offset);

  if (!spoil_metadata (m, sums, offset / SECTOR + sector))
    return;
  act_strikes ("a sector of the checksums stays unreadable");
  for (uint32_t i = 0; i < BLOCK_SECTORS; i++)
    fault_note_sums_damage (m, sector - sector % BLOCK_SECTORS + i);
}

static void
spoil_label (struct member *m)
{
  static const uint32_t sectors[] = { 0, DISK_LABEL_SCRUB_SECTOR, DISK_LABEL_SECOND_SECTOR };
  const uint32_t sector =
    choose_number ("sector", 0, 0, DISK_LABEL_LOG_SECTOR - 1, PICK_FROM (sectors));

  if (m->kind == MEMBER_DISK && m->has_log && spoil_metadata (m, m->drive->disk, sector))
    act_strikes ("a sector of a disk label stays unreadable");
}

static void
make_unreadable (void)
{
  static const char *const parts[] = { "leg", "log", "sums", "label" };
  static void (*const spoil_part[]) (struct member *m) = { spoil_leg, spoil_log, spoil_sums,
                                                           spoil_label };
  struct member *m = choose_member ("member");

  spoil_part[choose_name ("part", parts, pick (0, m->kind == MEMBER_DISK ? 3 : 2))](m);
}

/*----------------------------------------------------------------------
 * Members that cannot be used
 */

/* As ext4 does after an error.  What its cache has not written yet may be lost. */
static void
turn_read_only (void)
{
  struct member *m = choose_member ("member");

  if (m->kind == MEMBER_DISK || !m->drive->is_present)
    return;
  sim_trace ("%s turns read-only", m->drive->path);
  act_strikes ("a file system turns read-only");
  m->drive->is_read_only = m->has_lost_cache = true;
  begin_errors (m);
}

/* As badblocks or qemu do, once no server has it.  The program only reads. */
static void
hold_open (void)
{
  struct member *m = choose_leg ("member");

  if (m->kind == MEMBER_EXPORT || member_leg (m) == NULL || !m->drive->is_present ||
      m->holder != NULL || (m->holder = sim_hold (member_leg (m))) == NULL)
    return;
  sim_trace ("another program holds %s", member_leg (m)->name);
  act_strikes ("another program holds a leg open");
  status_doubt (m, SIM_LASTING);
}

struct member *
lasting_dead_member (void)
{
  FOR_EACH_MEMBER (m)
    if (m->is_dead)
      return m;
  return NULL;
}

/* Nothing can be acknowledged while M is alone.  A command waits for a majority without a limit, so
 * the power has to return before the user has lost patience with it.
 */
static void
cut_power_of_others (const struct member *m)
{
  FOR_EACH_MEMBER (other)
    if (other != m && other->belongs)
      fault_cut_power_until (other, sim_now + 600 * SECOND);
  sim_sleep (choose_time ("after", SECOND, pick (0, 1000) * MSEC));
}

/* A full leg may have refused a write already, and be about to fail. */
static bool
are_others_full (const struct member *m)
{
  FOR_EACH_MEMBER (other)
    if (other != m && other->leg_since != 0 && !other->was_full)
      return false;
  return true;
}

/* A mirror survives the loss of one member while another has all data. */
static void
die (void)
{
  struct member *m = choose_member ("member");

  if (lasting_dead_member () != NULL || !status_has_other (m) ||
      (m->has_leg && are_others_full (m)))
    return;
  if (world.setup == SETUP_MACHINES && status_is_whole () &&
      choose_flag ("in-power-cut", chance (20)))
    cut_power_of_others (m);
  sim_trace ("member %u is lost for good", member_index (m));
  act_strikes ("a disk or machine is lost for good");
  if (member_is_remote (m))
    machine_cut_power (m->machine);
  member_pull (m);
  m->is_dead = true;
}

/*----------------------------------------------------------------------
 * The end
 */

/* If the operator has spoilt another member too, the dead one is needed, and returns after all. */
static bool
can_do_without (const struct member *dead)
{
  unsigned int legs = 0;

  FOR_EACH_MEMBER (m) {
    if (m->is_meddled || m->is_moved)
      return false;
    legs += m != dead && m->belongs && m->has_leg && m->was_in_use;
  }
  return legs >= world.quorum && world.num_members < MAX_MEMBERS && !world.has_wrong_clock;
}

void
lasting_end (void)
{
  FOR_EACH_MEMBER (m) {
    m->is_dead = m->is_dead && can_do_without (m);
    m->is_daemon_ending |= m->drive->is_read_only && m->daemon != NULL; /* to unmount it */
    m->drive->is_read_only = false;
    for (struct sim_medium *medium = m->drive->media; medium != NULL; medium = medium->next)
      medium->keeps_bad_sectors = false;
    if (m->holder != NULL)
      sim_kill (g_steal_pointer (&m->holder));
    if (m->troubled_until >= SIM_LASTING)
      m->troubled_until = m->fails_until = sim_now + LONGEST_FAULT;
  }
}

const struct act_kind lasting_acts[] = {
  { "unreadable", make_unreadable, FAULTS_LASTING, { 10, 12, 8 } },
  { "turn-read-only", turn_read_only, FAULTS_LASTING, { 5, 0, 6 } },
  { "hold-open", hold_open, FAULTS_LASTING, { 8, 8, 4 } },
  { "die", die, FAULTS_LASTING, { 5, 6, 10 } },
  { .run = NULL },
};
