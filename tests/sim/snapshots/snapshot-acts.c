/* dmio
 * Copyright the dmio authors
 * SPDX-License-Identifier: BSD-3-Clause
 */

/* The acts of a history that have to do with snapshots. */

#include <config.h>

#include <errno.h>

#include "../limits.h"
#include "commands.h"
#include "copies.h"
#include "snapshot-oracle.h"

/* The default of reconnect-window=, and the time for a start. */
#define RECONNECT_WINDOW (125 * SECOND)

typedef void snapshot_command (struct server *s, struct snapshot_order *order);

struct call {
  snapshot_command *command;
  struct snapshot_order order;
};

static void
run_call (struct server *s, void *arg)
{
  struct call *call = arg;

  call->command (s, &call->order);
  call->order.stage = SNAPSHOT_DONE;
}

/* Returns when the command has reached the stage until=, or has taken ten seconds. */
static void
give (snapshot_command *command, struct snapshot_order order)
{
  static const char *const stages[] = { "done", "recorded", "begun" };
  const enum snapshot_stage until =
    SNAPSHOT_DONE - choose_name ("until", stages, chance (50) ? 2 : pick (0, 1));
  struct server *s = server_current ();
  const uint64_t deadline = sim_now + 10 * SECOND;

  if (s == NULL || s->start.readonly || s->start.is_maintenance || world.is_over)
    return;

  struct call *call = g_new (struct call, 1);

  *call = (struct call){ command, order };
  server_spawn (s, run_call, call, "dmioctl");
  while (call->order.stage < until && s->process->is_alive && sim_now < deadline)
    sim_block (s, deadline, "a command");
}

static unsigned int
choose_snapshot (void)
{
  return choose_number ("older", 0, 0, MAX_SNAPSHOTS, pick (0, 2));
}

/* The members whose file systems can clone from now on. */
static void
choose_clones (void)
{
  static const char *const names[] = { "none", "all", "first", "others" };
  static const unsigned int sets[] = { 0, ~0U, 1, ~1U };
  const unsigned int set = sets[choose_name ("clones", names, pick (0, 5) % 4)];

  FOR_EACH_MEMBER (m)
    m->drive->can_clone = set >> member_index (m) & 1;
}

static void
create (void)
{
  const bool has_directory = choose_flag ("dir", chance (10));
  const bool reads = !choose_flag ("unread", chance (30));

  choose_clones ();
  give (snapshot_create, (struct snapshot_order){ .has_directory = has_directory, .reads = reads });
}

static void
read_one (void)
{
  give (snapshot_read, (struct snapshot_order){ .which = choose_snapshot () });
}

static void
delete_one (void)
{
  give (snapshot_delete, (struct snapshot_order){ .which = choose_snapshot () });
}

/* Until clients have ended, and none can return that a crash has cut off. */
static void
await_quiet (void)
{
  const struct server *s = server_current ();

  if (s == NULL || snapshot_oracle_count_listed () == 0)
    return;
  if (snapshot_oracle_first () < s->serving && limits_has_crashed ())
    sim_block (NULL, s->begun_at + RECONNECT_WINDOW, "reconnect-window=");
  server_await_idle (s);
}

static void
roll_back (void)
{
  const unsigned int which = choose_snapshot ();
  const bool reads = !choose_flag ("unread", chance (50));

  if (!choose_flag ("at-once", chance (50)))
    await_quiet ();
  give (snapshot_roll_back, (struct snapshot_order){ which, .reads = reads });
}

static void
cancel_rollback (void)
{
  give (snapshot_cancel_rollback, (struct snapshot_order){ .which = choose_snapshot () });
}

static void
expect_right_copies (void)
{
  act_judges ();
  snapshot_oracle_scrubbed ();
}

/* In the first copy from that place on. */
static void
rot_copy (struct sim_snapshot *p, unsigned int place, uint32_t block)
{
  struct sim_medium *image = NULL;
  unsigned char data[SECTOR];

  for (unsigned int i = 0; p != NULL && image == NULL && i < PLACES; i++)
    image = copies_image ((place + i) % PLACES, snapshot_oracle_entry (p));
  if (image == NULL || !medium_is_allocated (image, block))
    return;
  sim_trace ("%s: block %u rots", image->name, block);
  act_strikes ("snapshots: a block of a copy rots");
  versions_encode (data, GARBAGE + tick (), block * BLOCK_SECTORS);
  medium_poke (image, (uint64_t)block * BLOCK, SECTOR, data);
  snapshot_oracle_rot (p, block);
}

static void
rot (void)
{
  struct sim_snapshot *p = snapshot_oracle_pick (choose_snapshot ());
  const unsigned int place = choose_number ("member", 0, 0, MAX_MEMBERS - 1, pick (0, 3));

  rot_copy (p, place, choose_block ());
}

static void
fail_directory (void)
{
  static const char *const names[] = { "all", "reads", "writes", "flushes" };
  static const unsigned int sets[] = { SIM_READS | SIM_WRITES | SIM_FLUSHES, SIM_READS, SIM_WRITES,
                                       SIM_FLUSHES };
  struct sim_fault fault = { sets[choose_name ("only", names, pick (0, 3))], .error = EIO };

  fault.percent = choose_number ("percent", 100, 1, 100, chance (50) ? 100 : 30);
  fault.until = sim_now + choose_time ("for", SECOND, pick (1, 8000) * MSEC);
  copies_disturb_directory (fault);
}

static void
hang_directory (void)
{
  const uint64_t time = choose_time ("for", 5 * SECOND, pick (500, 9000) * MSEC);

  copies_disturb_directory ((struct sim_fault){ .hangs_until = sim_now + time });
}

const struct act_kind snapshot_acts[] = {
  { "snapshot", create, FAULTS_SNAPSHOTS, { 20, 20, 20 } },
  { "read-snapshot", read_one, FAULTS_SNAPSHOTS, { 10, 10, 10 } },
  { "delete-snapshot", delete_one, FAULTS_SNAPSHOTS, { 12, 12, 12 } },
  { "roll-back", roll_back, FAULTS_SNAPSHOTS, { 12, 12, 12 } },
  { "cancel-rollback", cancel_rollback, FAULTS_SNAPSHOTS, { 4, 4, 4 } },
  { "expect-right-snapshots", expect_right_copies, FAULTS_SNAPSHOTS, { 0, 0, 0 } },
  { "rot-snapshot", rot, FAULTS_SNAPSHOTS | FAULTS_LIES, { 8, 4, 8 } },
  { "fail-snapshot-dir", fail_directory, FAULTS_SNAPSHOTS | FAULTS_ERRORS, { 2, 8, 0 } },
  { "hang-snapshot-dir", hang_directory, FAULTS_SNAPSHOTS | FAULTS_HANGS, { 2, 8, 0 } },
  { .run = NULL },
};
