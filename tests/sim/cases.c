/* dmio
 * Copyright the dmio authors
 * SPDX-License-Identifier: BSD-3-Clause
 */

/* Scripted histories, each of a fault that the product has had or could have.  They do not shift
 * when the random histories change.  The same oracle judges them; the schedule only chooses the
 * order in which threads run.
 */

#include <config.h>

#include <errno.h>
#include <string.h>

#include "batches.h"
#include "cluster/heard-format.h"
#include "cluster/machine.h"
#include "cluster/predecessor.h"
#include "dmioctl.h"
#include "inside.h"
#include "logs.h"
#include "oracle.h"
#include "series.h"
#include "takeover-steps.h"
#include "volume/events.h"
#include "volume/run.h"

#define MEMBER(i) (&world.members[i])

/* A block in the first chunk, another there, and one in the second. */
#define OLD 3
#define NEIGHBOUR 9
#define FAR 20

static struct server *server; /* the last that was started */

/*----------------------------------------------------------------------
 * Steps
 */

static bool
try_start (struct sim_machine *host)
{
  machine_boot (host);
  server = server_start ((struct start){ host, .takeover = world.setup == SETUP_MACHINES });
  return server_await_start (server);
}

static void
start_on (struct sim_machine *host)
{
  if (!try_start (host))
    sim_fail ("it does not start: %s", server->refusal);
}

static void
start (void)
{
  start_on (world.host);
}

static void
stop (void)
{
  server_stop (server);
  server_await_end (server);
}

static void
begin_with (struct plan plan)
{
  plan.filled = 100;
  plan.blocks = plan.blocks != 0 ? plan.blocks : 32;
  plan.chunk_blocks = plan.chunk_blocks != 0 ? plan.chunk_blocks : 16;
  world_create (&plan);
  FOR_EACH_MEMBER (m)
    m->drive->can_punch = true;
  start ();
}

static void
begin (enum setup setup, unsigned int legs, unsigned int witnesses)
{
  begin_with ((struct plan){ setup, .legs = legs, .witnesses = witnesses });
}

static bool
order (struct client_order wish)
{
  return server_call (server, client_write, &wish) && wish.ok;
}

static void
write_and_flush (uint32_t block)
{
  if (!order ((struct client_order){ block, 1, .flushes = true }))
    sim_fail ("block %u cannot be written", block);
}

static void
read_all (void)
{
  server_call (server, client_read_all, NULL);
}

static void
run_wait (struct server *s, void *unused)
{
  if (!user_wait (s, 100))
    sim_fail ("hang: the mirror does not become whole: %s", status_describe (s));
}

static void
wait_until_whole (void)
{
  server_call (server, run_wait, NULL);
}

static void
run_fail (struct server *s, void *member)
{
  if (!user_fail (s, member))
    sim_fail ("a leg cannot be failed");
}

static void
fail_leg (struct member *m)
{
  server_call (server, run_fail, m);
}

static void
run_pause_and_add (struct server *s, void *member)
{
  g_autofree char *error = NULL;

  client_write (s, &(struct client_order){ FAR, 1, .flushes = true });
  if (!volume_resync_pause (s->volume, true, &error) || !user_add (s, member))
    sim_fail ("a leg cannot be added");
}

static void
fail_requests (struct member *m, struct sim_medium *part, unsigned int kinds, unsigned int seconds)
{
  part->fault = (struct sim_fault){ kinds, 100, EIO, .until = sim_now + seconds * SECOND };
  m->has_had_errors = m->may_be_rewritten = m->has_lost_cache = true;
  status_doubt (m, part->fault.until);
}

static void
rot (struct member *m, uint32_t block)
{
  fault_rot (m, block, GARBAGE + 1);
}

/*----------------------------------------------------------------------
 * Checksums and doubt (E6 to E8)
 */

static void
rot_with_a_late_disk (unsigned int legs)
{
  begin (SETUP_DISKS, legs, 0);
  stop ();
  rot (MEMBER (0), OLD);
  member_pull (MEMBER (legs - 1));
  start ();
  read_all ();
  sim_sleep (5 * SECOND);
  history_finish ();
}

static void
late_disk_serves_no_rot (void)
{
  rot_with_a_late_disk (2);
}

static void
late_disk_spreads_no_rot (void)
{
  rot_with_a_late_disk (3);
}

static void
late_disk_gets_its_log (void)
{
  begin (SETUP_DISKS, 2, 0);
  stop ();
  member_pull (MEMBER (1));
  start ();
  member_plug (MEMBER (1));
  wait_until_whole ();
  write_and_flush (OLD);
  stop ();
  member_pull (MEMBER (0));
  start ();
  read_all ();
  history_finish ();
}

/* The state file knows that the first is stale. */
static void
disk_that_goes_during_a_start_is_missed (void)
{
  begin (SETUP_DISKS, 2, 0);
  stop ();
  member_pull (MEMBER (0));
  start ();
  write_and_flush (OLD);
  sim_sleep (2 * SECOND);
  stop ();
  member_plug (MEMBER (0));
  server = server_start ((struct start){ .host = world.host });
  sim_events_await_any (pick (1, 80), sim_now + SECOND);
  member_pull (MEMBER (1));
  if (server_await_start (server))
    read_all ();
  history_finish ();
}

/* The log on the first disk must not pass for current. */
static void
lapsed_log_is_not_believed (void)
{
  uint64_t offset;

  begin (SETUP_FILES, 2, 0);
  fail_requests (MEMBER (0), member_log (MEMBER (0), &offset), SIM_WRITES, 100);
  write_and_flush (OLD);
  sim_sleep (40 * SECOND);
  write_and_flush (OLD);
  stop ();
  member_log (MEMBER (0), &offset)->fault.until = 0;
  member_pull (MEMBER (1));
  if (try_start (world.host))
    read_all ();
  history_finish ();
}

/* Only the log beside the missing leg knows that this leg has failed. */
static void
log_of_missing_leg_rules (void)
{
  uint64_t offset;

  begin_with ((struct plan){ SETUP_FILES, .legs = 2, .is_unnamed = true });
  write_and_flush (OLD);
  fail_requests (MEMBER (0), member_log (MEMBER (0), &offset), SIM_WRITES, 60);
  fail_requests (MEMBER (1), member_leg (MEMBER (1)), SIM_FLUSHES, 60);
  write_and_flush (OLD);
  stop ();
  faults_end ();
  names_put ("/sim/1/v.img", NULL);
  start ();
  read_all ();
  history_finish ();
}

static void
returned_file_gets_its_checksums (void)
{
  begin (SETUP_FILES, 2, 0);
  write_and_flush (OLD);
  member_pull (MEMBER (1));
  sim_sleep (2 * SECOND);
  write_and_flush (OLD);
  sim_sleep (400 * MSEC);
  member_plug (MEMBER (1));
  wait_until_whole ();
  member_pull (MEMBER (0));
  write_and_flush (OLD);
  history_finish ();
}

static void
power_cut_blesses_no_rot (void)
{
  begin (SETUP_FILES, 2, 0);
  rot (MEMBER (0), OLD);
  fail_leg (MEMBER (1));
  write_and_flush (NEIGHBOUR);
  machine_cut_power (world.host);
  start ();
  read_all ();
  history_finish ();
}

static void
takeover_keeps_checksums (void)
{
  begin (SETUP_MACHINES, 2, 1);
  sim_sleep (70 * SECOND);
  rot (MEMBER (1), OLD);
  write_and_flush (NEIGHBOUR);
  server_kill (server);
  machine_cut_power (MEMBER (0)->machine);
  start_on (MEMBER (1)->machine);
  read_all ();
  history_finish ();
}

/* The client reconnects.  The machine that has died has the block that goes with the checksum. */
static void
flush_after_takeover_covers_old_writes (void)
{
  begin (SETUP_MACHINES, 2, 1);
  order ((struct client_order){ OLD, .count = 1 });
  server_kill (server);
  machine_cut_power (MEMBER (0)->machine);
  start_on (MEMBER (1)->machine);
  sim_sleep (pick (0, 3) * SECOND);
  order ((struct client_order){ .flushes = true });
  if (chance (50))
    server_kill (server);
  history_finish ();
}

/* The same on disks, of which the one with the journal is away for a while. */
static void
flush_after_restart_covers_old_writes (void)
{
  begin (SETUP_DISKS, 2, 0);
  order ((struct client_order){ OLD, .count = 1 });
  server_kill (server);
  member_pull (MEMBER (0));
  start ();
  order ((struct client_order){ .flushes = true });
  history_finish ();
}

/* The leg servers that have stayed up know that no later write explains the difference. */
static void
rot_after (struct client_order last, unsigned int legs)
{
  begin (SETUP_MACHINES, legs, 3 - legs);
  order (last);
  write_and_flush (FAR);
  server_kill (server);
  machine_cut_power (MEMBER (0)->machine);
  for (unsigned int i = 1; i < legs; i++)
    rot (MEMBER (i), OLD);
  machine_boot (MEMBER (0)->machine);
  start_on (MEMBER (1)->machine);
  read_all ();
  history_finish ();
}

static void
rot_after_partial_write_is_known (void)
{
  rot_after ((struct client_order){ OLD, 1, .is_partial = true }, 2);
}

static void
rot_after_trim_is_known (void)
{
  rot_after ((struct client_order){ OLD, 1, .trims = true }, 2);
}

/* Without the journal of the leg in sync, only what its server remembers tells rot from a write. */
static void
rot_beside_a_lost_journal_is_known (void)
{
  uint64_t offset;

  begin (SETUP_MACHINES, 2, 1);
  write_and_flush (OLD);
  server_kill (server);
  machine_cut_power (MEMBER (0)->machine);
  rot (MEMBER (1), OLD);
  machine_boot (MEMBER (0)->machine);
  sim_sleep (SECOND);
  member_sums (MEMBER (1), &offset)->fault =
    (struct sim_fault){ SIM_READS, 100, EIO, .until = sim_now + SECOND };
  MEMBER (1)->has_had_errors = true;
  status_doubt (MEMBER (1), sim_now + SECOND);
  start_on (MEMBER (1)->machine);
  read_all ();
  if (!leg_has_right (MEMBER (1), OLD))
    sim_fail ("promise: rot passes for a write, although the leg server knows of none (E7)");
  history_finish ();
}

static void
rot_on_two_machines_is_known (void)
{
  rot_after ((struct client_order){ OLD, .count = 1 }, 3);
}

/* The rest of the block cannot be read, and the write fails, too. */
static void
failed_partial_write_keeps_the_checksum (void)
{
  begin (SETUP_FILES, 1, 0);
  rot (MEMBER (0), OLD);
  member_leg (MEMBER (0))->fault =
    (struct sim_fault){ SIM_READS | SIM_WRITES, 100, EIO, .until = sim_now + SECOND };
  status_doubt (MEMBER (0), sim_now + SECOND);
  order ((struct client_order){ OLD, 1, .is_partial = true });
  history_finish ();
}

/* A write that fails puts the block in doubt. */
static void
second_damage_is_reported_too (void)
{
  begin (SETUP_FILES, 1, 0);
  for (unsigned int i = 0; i < 2; i++) {
    write_and_flush (OLD);
    fail_requests (MEMBER (0), member_leg (MEMBER (0)), SIM_WRITES, 1);
    order ((struct client_order){ OLD, .count = 1 });
    rot (MEMBER (0), OLD);
    sim_sleep (5 * SECOND);
    read_all ();
  }
  history_finish ();
}

/* The checksums lose their last writes in all copies that are in use.  A named mirror notices that
 * by its journal in /run, and doubts them; another has to dispute them (E8).
 */
static void
lose_last_checksums (bool is_unnamed)
{
  struct sim_medium *then[3] = { NULL };
  uint64_t offset;

  begin_with ((struct plan){ SETUP_FILES, .legs = 3, .is_unnamed = is_unnamed });
  fail_leg (MEMBER (1));
  write_and_flush (NEIGHBOUR);
  for (unsigned int i = 0; i < 3; i += 2)
    medium_copy (then[i] = medium_new (MEMBER (i)->drive, 0), member_sums (MEMBER (i), &offset));
  write_and_flush (OLD);
  server_kill (server);
  for (unsigned int i = 0; i < 3; i += 2) {
    medium_copy (member_sums (MEMBER (i), &offset), then[i]);
    MEMBER (i)->has_bad_journal = true;
    oracle_garble (MEMBER (i), 0, 0);
  }
  history_finish ();
}

static void
stale_leg_overrules_none (void)
{
  lose_last_checksums (true);
}

static void
stale_leg_overrules_no_named_mirror (void)
{
  lose_last_checksums (false);
}

/* The server is killed within NSEC after it has given the checksums of M another header. */
static void
kill_after_next_header (const struct member *m, uint64_t nsec)
{
  uint64_t offset;
  const struct sim_medium *sums = member_sums (m, &offset);
  unsigned char before[BLOCK];

  memcpy (before, medium_stable_block (sums, offset / BLOCK), BLOCK);
  for (const uint64_t end = sim_now + 60 * SECOND;
       memcmp (before, medium_stable_block (sums, offset / BLOCK), BLOCK) == 0; sim_sleep (nsec))
    if (sim_now >= end)
      sim_fail ("hang: the checksums get no header");
  server_kill (server);
}

static void
reboot_machines (void)
{
  FOR_EACH_MEMBER (m) {
    machine_cut_power (m->machine);
    machine_boot (m->machine);
  }
  sim_sleep (SECOND);
}

/* A start without the second machine moves a checksum from the journal to the table, and dies
 * before the log has its token.  So the second machine's table lacks what the newest header claims.
 */
static void
absent_copy_misses_no_checksum (void)
{
  begin (SETUP_MACHINES, 3, 0);
  machine_cut_power (MEMBER (2)->machine);
  write_and_flush (NEIGHBOUR);
  write_and_flush (OLD);
  server_kill (server);
  reboot_machines ();
  member_pull (MEMBER (1));
  server = server_start ((struct start){ world.host, .takeover = true });
  kill_after_next_header (MEMBER (0), USEC);
  member_plug (MEMBER (1));
  member_pull (MEMBER (2));
  reboot_machines ();
  start ();
  server_kill (server);
  member_plug (MEMBER (2));
  member_pull (MEMBER (0));
  reboot_machines ();
  start ();
  read_all ();
  history_finish ();
}

/* The trim reaches one leg, and waits for the quorum.  A stale leg, whose resync is slow to begin,
 * has the data of the old checksum.
 */
static void
waiting_trim_is_no_difference (void)
{
  static struct client_order trim;

  begin (SETUP_MACHINES, 3, 0);
  machine_cut_power (MEMBER (0)->machine);
  write_and_flush (FAR);
  stop ();
  machine_boot (MEMBER (0)->machine);
  start ();
  machine_cut_power (MEMBER (1)->machine);
  trim = (struct client_order){ 31, 1, .trims = true };
  server_spawn (server, client_write, &trim, "client");
  sim_sleep (world.timeout * SECOND - MSEC);
  member_leg (MEMBER (0))->fault =
    (struct sim_fault){ .hangs_once = true, .hangs_until = sim_now + 3 * SECOND };
  status_doubt (MEMBER (0), sim_now + 4 * SECOND);
  sim_sleep (100 * MSEC);
  server_call (server, user_begin_scrub, NULL);
  sim_sleep (20 * SECOND);
  history_finish ();
}

/*----------------------------------------------------------------------
 * What a crash costs (E9)
 */

#define LARGE_BLOCKS 2048
#define LARGE_CHUNK 64

/* A few blocks are written in each chunk of 8 MiB.  Samples and digests take whole runs of blocks.
 */
static void
crash_and_count (struct plan plan, struct member *dying)
{
  uint64_t read[MAX_MEMBERS], written[MAX_MEMBERS];

  plan.blocks = LARGE_BLOCKS;
  plan.chunk_blocks = LARGE_CHUNK;
  begin_with (plan);
  for (uint32_t b = 0; b < LARGE_BLOCKS; b += LARGE_CHUNK)
    order ((struct client_order){ b, 1, .flushes = b % 256 == 0 });
  server_kill (server);
  if (dying != NULL)
    machine_cut_power (dying->machine);
  FOR_EACH_MEMBER (m) {
    read[m - world.members] = member_leg (m)->bytes_read;
    written[m - world.members] = member_leg (m)->bytes_written;
  }
  start ();
  sim_sleep (10 * SECOND);
  faults_end ();
  wait_until_whole ();
  FOR_EACH_MEMBER (m) {
    const uint64_t blocks_read = (member_leg (m)->bytes_read - read[m - world.members]) / BLOCK;
    const uint64_t blocks_written =
      (member_leg (m)->bytes_written - written[m - world.members]) / BLOCK;

    sim_trace ("%s: %" G_GUINT64_FORMAT " blocks read, %" G_GUINT64_FORMAT " written",
               member_leg (m)->name, blocks_read, blocks_written);
    if (blocks_written > 2 * LARGE_BLOCKS / LARGE_CHUNK ||
        (m != dying && blocks_read > LARGE_BLOCKS / 4))
      sim_fail ("bytes: after a crash with %d blocks under way, %s has %" G_GUINT64_FORMAT
                " read and %" G_GUINT64_FORMAT " written (E9)",
                LARGE_BLOCKS / LARGE_CHUNK, member_leg (m)->name, blocks_read, blocks_written);
  }
  history_finish ();
}

static void
takeover_costs_little (void)
{
  crash_and_count ((struct plan){ SETUP_MACHINES, .legs = 3 }, NULL);
}

static void
takeover_without_checksums_costs_little (void)
{
  crash_and_count ((struct plan){ SETUP_MACHINES, .legs = 3, .no_integrity = true }, NULL);
}

static void
dead_machine_costs_little (void)
{
  crash_and_count ((struct plan){ SETUP_MACHINES, .legs = 3 }, MEMBER (0));
}

static unsigned int round_trips, leg_requests;

/* A request that is sent while another is under way on its connection adds no wait. */
static void
count_round_trip (const struct command *command)
{
  const bool is_for_leg = strstr (command->connection->export, "/leg") != NULL;

  leg_requests += is_for_leg;
  round_trips += is_for_leg && command->next == NULL;
}

static void
fragmented_leg_takes_few_round_trips (void)
{
  const uint32_t extents = 128, stride = 8;

  begin_with (
    (struct plan){ SETUP_MACHINES, .legs = 3, .blocks = extents * stride, .chunk_blocks = 256 });
  order ((struct client_order){ 0, extents * stride, .trims = true, .flushes = true });
  member_pull (MEMBER (2));
  for (uint32_t i = 0; i < extents; i++)
    write_and_flush (i * stride);
  round_trips = leg_requests = 0;
  network_before_send = count_round_trip;
  faults_end ();
  wait_until_whole ();
  network_before_send = NULL;
  sim_trace ("%u requests, %u round trips in series", leg_requests, round_trips);
  if (leg_requests >= 3 * extents) /* a read and a write for each, and nothing for its hole */
    sim_fail ("bytes: the resync of %u extents takes %u requests (E9)", extents, leg_requests);
  if (round_trips == 0 || round_trips > extents)
    sim_fail ("bytes: the resync of %u extents takes %u round trips in series (E9)", extents,
              round_trips);
  history_finish ();
}

/* The requests for digests that the legs' servers are working on. */
static struct digest_load {
  unsigned int now, most, ended;
  unsigned int flushes[3]; /* of each leg, since the first of them */
  uint64_t first_at, busy_at,
    busy; /* sim_now of the first and last busy time; the sum before that */
  uint64_t idle_at;
} digest_load;

static void
delay_digests (const struct connection *c, const struct command *command)
{
  struct digest_load *d = &digest_load;

  if (command == NULL || strstr (c->export, "/leg") == NULL)
    return;
  for (size_t i = 0; i < G_N_ELEMENTS (d->flushes) && d->most > 0; i++)
    d->flushes[i] += command_flushes (command) && c->machine == MEMBER (i)->drive->machine;
  if (strstr (c->export, "@digests") == NULL || command->type != COMMAND_READ)
    return;
  if (d->now++ == 0) {
    d->busy += d->idle_at - d->busy_at;
    d->busy_at = sim_now;
  }
  d->first_at = d->first_at != 0 ? d->first_at : sim_now;
  d->most = MAX (d->most, d->now);
  sim_sleep (SECOND / 20);
  d->now--;
  d->ended++;
  d->idle_at = sim_now;
}

/* Every other chunk is out of sync, so that there is work for several jobs. */
static void
begin_scattered_resync (uint32_t runs, uint32_t chunk)
{
  begin_with (
    (struct plan){ SETUP_MACHINES, .legs = 3, .blocks = 2 * runs * chunk, .chunk_blocks = chunk });
  sim_sleep (30 * SECOND);
  member_pull (MEMBER (2));
  for (uint32_t i = 0; i < runs; i++)
    write_and_flush (2 * i * chunk);
  digest_load = (struct digest_load){ 0 };
  network_gate = delay_digests;
  faults_end ();
}

/* Batches and checkpoints flush the source, too.  One may be under way at the end. */
static void
writes_cost_a_resync_no_flushes (void)
{
  const uint32_t runs = 16, chunk = 16;
  const struct digest_load *d = &digest_load;

  begin_scattered_resync (runs, chunk);
  for (const uint64_t end = sim_now + 120 * SECOND; d->ended < runs && sim_now < end;) {
    for (uint32_t i = 0; i < (d->most > 0 ? runs : 1); i += 2)
      order ((struct client_order){ (2 * i + 1) * chunk, .count = 1 });
    sim_sleep (SECOND / 20);
  }
  network_gate = NULL;
  if (d->ended < runs || d->flushes[2] > d->flushes[0] + 1)
    sim_fail (
      "bytes: %u requests for digests take %u flushes of the target, and %u of the source (E9)",
      d->ended, d->flushes[2], d->flushes[0]);
  history_finish ();
}

/* A job takes its first step without a rest before it, so the share may be a little over a third.
 */
static void
scattered_resync_shares_its_third (void)
{
  const uint32_t runs = 24, chunk = 16;
  const struct digest_load *d = &digest_load;

  begin_scattered_resync (runs, chunk);
  for (const uint64_t end = sim_now + 120 * SECOND; d->ended < runs && sim_now < end;) {
    server_call (server, client_read, &(struct client_order){ .block = chunk, .count = 1 });
    sim_sleep (SECOND / 20);
  }
  network_gate = NULL;

  const unsigned int percent = 100 * d->busy / MAX (d->busy_at - d->first_at, 1);

  sim_trace ("%u jobs work for %u %% of the time", d->most, percent);
  if (d->ended < runs || d->most < 2 || percent > 36)
    sim_fail ("bytes: beside clients, %u jobs take %u steps in %u %% of the time (E9)", d->most,
              d->ended, percent);
  history_finish ();
}

static void
missed_trim_gives_room_back (enum setup setup)
{
  begin (setup, 3, 0);
  member_pull (MEMBER (2));
  order ((struct client_order){ 0, 16, .trims = true, .flushes = true });
  history_finish ();
  if (!medium_is_allocated (member_leg (MEMBER (0)), OLD) &&
      medium_is_allocated (member_leg (MEMBER (2)), OLD))
    sim_fail ("bytes: a leg that has missed a trim keeps that room (E9)");
}

static void
file_gives_room_back (void)
{
  missed_trim_gives_room_back (SETUP_FILES);
}

static void
machine_gives_room_back (void)
{
  missed_trim_gives_room_back (SETUP_MACHINES);
}

/* The marks are wider than what was written, but the copies know that, too (P4). */
static void
kill_costs_no_marks (void)
{
  begin_with ((struct plan){ SETUP_FILES, .legs = 2, .blocks = LARGE_BLOCKS, .is_wide = true,
                             .no_integrity = true });
  for (uint32_t b = 0; b < LARGE_BLOCKS; b += 8 * world.chunk_blocks)
    order ((struct client_order){ b, .count = 1 });
  server_kill (server);

  const struct log_view view = logs_read (MEMBER (0), false);
  const uint64_t before = member_leg (MEMBER (0))->bytes_read;

  if (!logs_is_dirty (&view, LARGE_BLOCKS - 7 * world.chunk_blocks))
    sim_fail ("the marks have not become wide");
  start ();
  wait_until_whole ();
  if (member_leg (MEMBER (0))->bytes_read - before > LARGE_BLOCKS / 2 * BLOCK)
    sim_fail ("bytes: after a crash of the process, chunks are compared that nobody wrote (P4)");
  history_finish ();
}

/*----------------------------------------------------------------------
 * Full file systems (E10)
 */

static void
fill_all (void)
{
  FOR_EACH_MEMBER (m)
    fault_fill (m, sim_now + 500 * SECOND);
}

/* Only one leg has room for the write, and where that would be a quorum, only for a part. */
static void
run_out_of_room (enum setup setup, unsigned int legs)
{
  begin (setup, legs, 0);
  order ((struct client_order){ 8, 16, .trims = true, .flushes = true });
  fill_all ();
  MEMBER (0)->drive->free = setup == SETUP_MACHINES ? 100 : 3;
  if (order ((struct client_order){ 4, .count = 16 }))
    sim_fail ("a write succeeds without room");
  if (!status_is_whole ())
    sim_fail ("lost copy: a full file system has cost a leg (E10)");
  read_all ();
  write_and_flush (OLD);
  sim_sleep (10 * SECOND);
  fill_all ();
  server_kill (server);
  start ();
  read_all ();
  order ((struct client_order){ 0, 8, .trims = true, .flushes = true });
  history_finish ();
}

static void
full_files_keep_their_data (void)
{
  run_out_of_room (SETUP_FILES, 2);
}

static void
full_machines_keep_their_data (void)
{
  run_out_of_room (SETUP_MACHINES, 3);
}

/* After the power cut, the holes look like a write that has reached only one leg. */
static void
undone_block_is_reported (void)
{
  begin (SETUP_MACHINES, 3, 0);
  write_and_flush (NEIGHBOUR);
  server_kill (server);
  FOR_EACH_MEMBER (m) {
    machine_cut_power (m->machine);
    machine_boot (m->machine);
  }
  sim_sleep (SECOND);
  fault_rot (MEMBER (1), OLD, 0);
  fault_rot (MEMBER (2), OLD, 0);
  fill_all ();
  FOR_EACH_MEMBER (m)
    m->drive->free = 0;
  start ();
  read_all ();
  history_finish ();
}

/* The first write needs a page of the table.  One machine is full, and another's copy fails. */
static void
one_copy_with_room_keeps_checksums (void)
{
  world_create (&(struct plan){ SETUP_MACHINES, .legs = 3, .blocks = 32, .chunk_blocks = 16 });
  start ();
  fault_fill (MEMBER (2), sim_now + 5 * SECOND);
  MEMBER (2)->drive->free = 0;
  fail_requests (MEMBER (0), member_log (MEMBER (0), &(uint64_t){ 0 }), SIM_WRITES, 5);
  write_and_flush (OLD);
  stop ();
  sim_sleep (10 * SECOND);
  FOR_EACH_MEMBER (m)
    rot (m, OLD);
  start ();
  history_finish ();
}

/* The server dies after the first sync that finds no room on one machine. */
static void
crash_beside_a_full_copy_keeps_checksums (void)
{
  world_create (&(struct plan){ SETUP_MACHINES, .legs = 3, .blocks = 32, .chunk_blocks = 16 });
  start ();
  fault_fill (MEMBER (2), sim_now + 20 * SECOND);
  MEMBER (2)->drive->free = 0;
  write_and_flush (OLD);
  kill_after_next_header (MEMBER (0), 10 * MSEC);
  sim_sleep (30 * SECOND);
  FOR_EACH_MEMBER (m)
    rot (m, NEIGHBOUR);
  start ();
  read_all ();
  history_finish ();
}

/* More pages find no room on one copy than may wait in memory. */
static void
one_full_copy_costs_no_checksums (void)
{
  world_create (&(struct plan){ SETUP_FILES, .legs = 3, .blocks = 2048, .chunk_blocks = 16 });
  start ();
  fault_fill (MEMBER (0), sim_now + 20 * SECOND);
  order ((struct client_order){ 500, .count = 20 });
  order ((struct client_order){ 1500, 40, .flushes = true });
  sim_sleep (10 * SECOND);
  history_finish ();
}

/*----------------------------------------------------------------------
 * Members that return
 */

static void
machine_returns_after_failed_flush (void)
{
  begin (SETUP_MACHINES, 3, 0);
  fail_requests (MEMBER (1), member_leg (MEMBER (1)), SIM_FLUSHES, 1);
  write_and_flush (OLD);
  sim_sleep (2 * SECOND);
  wait_until_whole ();
  history_finish ();
}

/* The log keeps the leg in sync for the quorum, and its connection has never ended (F1). */
static void
kept_machine_tells_its_failed_flush (void)
{
  begin (SETUP_MACHINES, 3, 0);
  machine_cut_power (MEMBER (1)->machine);
  write_and_flush (OLD);
  fail_requests (MEMBER (0), member_leg (MEMBER (0)), SIM_FLUSHES, 1);
  server_spawn (server, client_write, &(struct client_order){ OLD, 8, .flushes = true }, "client");
  sim_sleep (SECOND / 4);
  machine_cut_power (MEMBER (2)->machine);
  sim_sleep (30 * SECOND);
  if (server->losses == 0)
    sim_fail ("a leg whose flush has failed goes on alone, and no loss is announced");
  history_finish ();
}

/* The last server's writes are in the cache when the first flushes of the next one fail. */
static void
failed_flush_after_restart_is_no_damage (void)
{
  begin (SETUP_FILES, 1, 0);
  order ((struct client_order){ OLD, .count = 12 });
  server_kill (server);
  fail_requests (MEMBER (0), member_leg (MEMBER (0)), SIM_FLUSHES, 10);
  start ();
  for (unsigned int i = 0; i < 8; i++) {
    read_all ();
    order ((struct client_order){ FAR, 1, .flushes = true });
    sim_sleep (SECOND);
  }
  history_finish ();
}

static void
failed_fua_stops_no_later_write (void)
{
  begin (SETUP_FILES, 1, 0);
  fail_requests (MEMBER (0), member_leg (MEMBER (0)), SIM_FLUSHES, 1);
  member_leg (MEMBER (0))->fault.error = ETIMEDOUT;
  order ((struct client_order){ OLD, 1, .is_fua = true });
  sim_sleep (3 * SECOND);
  if (!order ((struct client_order){ OLD, 1, .is_fua = true }))
    sim_fail ("a write with FUA fails, although the leg works again");
  history_finish ();
}

/* The flush that fails may be one of the checksums, or of the log (W6). */
static void
failed_flush_counts_for_all_of_a_disk (void)
{
  begin (SETUP_DISKS, 2, 0);
  for (uint32_t b = 0; b < 4; b++) {
    order ((struct client_order){ b * 4, .count = 4 });
    fail_requests (MEMBER (0), member_leg (MEMBER (0)), SIM_FLUSHES, 1);
    member_leg (MEMBER (0))->fault.percent = 50;
    order ((struct client_order){ .flushes = true });
    wait_until_whole ();
    write_and_flush (FAR);
  }
  history_finish ();
}

static void
two_of_three_disks_stay_in_sync (void)
{
  begin (SETUP_DISKS, 3, 0);
  write_and_flush (OLD);
  stop ();
  member_pull (MEMBER (2));
  start ();
  if (MEMBER (0)->leg_since == 0 || MEMBER (1)->leg_since == 0)
    sim_fail ("lost copy: a disk is out of sync because another is missing");
  history_finish ();
}

static void
disk_returns_under_its_link (void)
{
  begin_with ((struct plan){ SETUP_DISKS, .legs = 2, .has_aliases = true });
  member_pull (MEMBER (1));
  write_and_flush (OLD);
  sim_sleep (2 * SECOND);
  member_plug (MEMBER (1));
  history_finish ();
}

/* The link that it was known by still leads to it. */
static void
disk_is_added_under_a_second_name (void)
{
  begin_with ((struct plan){ SETUP_DISKS, .legs = 2, .has_aliases = true, .is_unnamed = true });
  fail_leg (MEMBER (1));
  server_call (server, user_add_by_path, MEMBER (1));
  wait_until_whole ();
  stop ();
  start ();
  history_finish ();
}

static void
run_add (struct server *s, void *member)
{
  user_add (s, member);
}

static void
run_add_copy (struct server *s, void *unused)
{
  user_add_copy (s);
}

/* A copy of the log elsewhere keeps the server able to add a leg. */
static void
last_disk_is_no_new_leg (void)
{
  begin_with ((struct plan){ SETUP_DISKS, .legs = 1, .has_no_aliases = true });
  server_call (server, run_add_copy, NULL);
  member_pull (MEMBER (0));
  order ((struct client_order){ OLD, 1, .flushes = true });
  member_plug (MEMBER (0));
  server_call (server, run_add, MEMBER (0));
  history_finish ();
}

static void
remove_leaves_a_stranger_alone (void)
{
  begin_with ((struct plan){ SETUP_DISKS, .legs = 3, .has_no_aliases = true });
  fail_leg (MEMBER (1));
  sim_sleep (5 * SECOND);
  member_pull (MEMBER (1));
  strangers_take_name (MEMBER (1), false);
  server_call (server, user_remove, MEMBER (1));
  history_finish ();
}

static void
disk_returns_under_a_new_name (void)
{
  begin_with ((struct plan){ SETUP_DISKS, .legs = 2, .has_no_aliases = true });
  fail_leg (MEMBER (1));
  member_pull (MEMBER (1));
  strangers_take_name (MEMBER (1), false);
  member_plug (MEMBER (1));
  history_finish ();
}

static void
degraded_start_leaves_newer_leg_alone (void)
{
  begin_with ((struct plan){ SETUP_FILES, .legs = 2, .is_unnamed = true });
  member_pull (MEMBER (1));
  write_and_flush (OLD);
  stop ();
  member_pull (MEMBER (0));
  member_plug (MEMBER (1));
  server = server_start ((struct start){ world.host, .degraded = true });
  if (server_await_start (server))
    read_all ();
  history_finish ();
}

/* The only block outside the dirty chunk that has data. */
static void
bad_sample_refuses_no_start (void)
{
  begin (SETUP_FILES, 2, 0);
  order ((struct client_order){ 0, FAR, .trims = true });
  order ((struct client_order){ FAR + 1, world.blocks - FAR - 1, .trims = true });
  stop ();
  start ();
  write_and_flush (OLD);
  server_kill (server);
  medium_set_bad (member_leg (MEMBER (0)),
                  member_leg (MEMBER (0))->leg->offset / SECTOR + FAR * BLOCK_SECTORS);
  oracle_bad_block (FAR);
  start ();
  history_finish ();
}

/* All machines are away at once, and a sample differs when they are back. */
static void
checksums_decide_after_an_outage (void)
{
  begin (SETUP_MACHINES, 3, 0);
  rot (MEMBER (0), FAR);
  order ((struct client_order){ OLD, .count = 1 });
  FOR_EACH_MEMBER (m)
    machine_cut_power (m->machine);
  server_spawn (server, client_run, NULL, "client");
  sim_sleep (8 * SECOND);
  history_finish ();
}

/* The same on disks.  The first that is back has to supply the checksum of a failed write alone. */
static void
checksum_of_a_sample_decides_after_an_outage (void)
{
  begin (SETUP_DISKS, 2, 0);
  write_and_flush (FAR);
  rot (MEMBER (1), OLD);
  member_pull (MEMBER (0));
  member_pull (MEMBER (1));
  order ((struct client_order){ FAR, .count = 1 });
  sim_sleep (2 * SECOND);
  member_plug (MEMBER (1));
  sim_sleep (20 * SECOND);
  member_plug (MEMBER (0));
  wait_until_whole ();
  history_finish ();
}

static void
blank_witness_of_idle_mirror_is_renewed (void)
{
  begin (SETUP_MACHINES, 2, 1);
  sim_sleep (20 * SECOND);
  operator_blank (MEMBER (2));
  wait_until_whole ();
  history_finish ();
}

/* A label is erased before it comes into use again, and that has got as far as one superblock. */
static void
torn_label_refuses_no_start (void)
{
  uint64_t offset;

  begin (SETUP_DISKS, 2, 0);
  fail_leg (MEMBER (1));
  server_call (server, run_pause_and_add, MEMBER (1));
  sim_sleep (20 * SECOND);
  fail_requests (MEMBER (0), member_log (MEMBER (0), &offset), SIM_FLUSHES, 30);
  order ((struct client_order){ OLD, .count = 1 });
  sim_sleep (pick (1, 20) * SECOND);
  machine_cut_power (world.host);
  history_finish ();
}

/* The write needs the log first, and then the leg beside it (Q8). */
static void
hung_machine_costs_one_timeout (void)
{
  begin_with ((struct plan){ SETUP_MACHINES, .faults = FAULTS_HANGS, .legs = 3 });
  wait_until_whole ();
  sim_sleep (pick (60000, 63000) * MSEC);

  const uint64_t begun = sim_now, timeout = world.timeout * SECOND;

  MEMBER (1)->drive->fault.hangs_until = begun + 3 * timeout;
  MEMBER (1)->may_be_rewritten = true;
  status_doubt (MEMBER (1), begun + 3 * timeout);
  write_and_flush (FAR);
  if (sim_now - begun > timeout * 3 / 2)
    sim_fail ("a write waits %f s with timeout=%u", (sim_now - begun) / 1e9, world.timeout);
  history_finish ();
}

/* It is found under the kernel's name while the request that hangs keeps its link in use. */
/* The mirror may find it under its other name, while the link still leads to it. */
static void
hung_disk_keeps_its_log (void)
{
  begin_with ((struct plan){ SETUP_DISKS, .faults = FAULTS_HANGS, .legs = 2, .has_aliases = true,
                             .is_unnamed = true });
  sim_sleep (pick (0, 3000) * MSEC);
  MEMBER (1)->drive->fault.hangs_once = true;
  MEMBER (1)->drive->fault.hangs_until = sim_now + pick (2000, 6000) * MSEC;
  MEMBER (1)->may_be_rewritten = true;
  status_doubt (MEMBER (1), sim_now + 9 * SECOND);
  write_and_flush (FAR);
  wait_until_whole ();
  stop ();
  start ();
  history_finish ();
}

static void
hung_disk_gets_its_log (void)
{
  begin_with ((struct plan){ SETUP_DISKS, .faults = FAULTS_HANGS, .legs = 2, .has_aliases = true });
  write_and_flush (OLD);
  sim_sleep (pick (0, 3000) * MSEC);
  MEMBER (0)->drive->fault.hangs_once = true;
  MEMBER (0)->drive->fault.hangs_until = sim_now + 8 * SECOND;
  MEMBER (0)->may_be_rewritten = true;
  status_doubt (MEMBER (0), sim_now + 9 * SECOND);
  write_and_flush (FAR);
  wait_until_whole ();
  history_finish ();
}

/* Only the state file leads to the copy that is left. */
static void
log_without_a_leg_is_found (void)
{
  begin (SETUP_FILES, 2, 0);
  server_call (server, run_add_copy, NULL);
  wait_until_whole ();
  stop ();
  names_put ("/sim/0/v.img.dmlog", NULL);
  names_put ("/sim/1/v.img.dmlog", NULL);
  status_doubt (MEMBER (0), sim_now);
  status_doubt (MEMBER (1), sim_now);
  start ();
  history_finish ();
}

static void
run_replace (struct server *s, void *unused)
{
  user_replace (s, MEMBER (0), true);
}

/* The command may meet the end of the resync. */
static void
cancelled_replace_leaves_the_log (void)
{
  begin (SETUP_DISKS, 2, 0);
  server_call (server, run_replace, NULL);
  history_finish ();
}

/*----------------------------------------------------------------------
 * Disks that come and go, and strangers (L7 to L10)
 */

static void
displace (struct member *m, enum stranger_kind kind)
{
  strangers_make (kind, m);
  member_pull (m);
  strangers_take_name (m, true);
  sim_sleep (5 * SECOND);
}

static void
begin_on_disks (unsigned int legs, bool has_log_disk)
{
  begin_with ((struct plan){ SETUP_DISKS, .faults = FAULTS_CHANGES, .legs = legs, .blocks = 32,
                             .has_no_aliases = true, .has_log_disk = has_log_disk });
}

static void
stranger_is_not_taken_back (void)
{
  begin_on_disks (2, false);
  displace (MEMBER (1), pick (STRANGER_BLANK, STRANGER_OF_MIRROR));
  write_and_flush (OLD);
  sim_sleep (70 * SECOND);
  history_finish ();
}

/* The gate alone stands between the look and the first write. */
static void
stranger_comes_during_a_start (void)
{
  begin_on_disks (2, false);
  for (unsigned int i = 0; i < 8; i++) {
    stop ();
    strangers_make (STRANGER_CLONE, MEMBER (1));
    server = server_start ((struct start){ .host = world.host });
    sim_events_await_any (pick (1, 50), sim_now + SECOND);
    member_pull (MEMBER (1));
    strangers_take_name (MEMBER (1), true);
    if (!server_await_start (server))
      sim_fail ("it does not start: %s", server->refusal);
    member_plug (MEMBER (1));
    wait_until_whole ();
  }
  history_finish ();
}

static void
start_leaves_a_clone_alone (void)
{
  begin_on_disks (2, false);
  stop ();
  displace (MEMBER (1), STRANGER_CLONE);
  start ();
  write_and_flush (OLD);
  sim_sleep (70 * SECOND);
  history_finish ();
}

/* Neither is the leg, and they have the names of the configuration. */
static void
two_clones_refuse_no_start (void)
{
  begin_on_disks (2, false);
  stop ();
  FOR_EACH_MEMBER (m) {
    strangers_make (STRANGER_CLONE, MEMBER (1));
    member_pull (m);
    strangers_take_name (m, true);
  }
  faults_end ();
  start ();
  stop ();
  member_pull (MEMBER (1));
  start ();
  history_finish ();
}

/* The disk whose log cannot be read is not the one that all others are to be copied from. */
static void
disk_that_goes_during_a_start_is_no_source (void)
{
  begin_on_disks (3, false);
  for (unsigned int i = 0; i < 6; i++) {
    stop ();
    server = server_start ((struct start){ .host = world.host });
    sim_events_await_any (pick (20, 130), sim_now + SECOND);
    member_pull (MEMBER (0));
    server_await_start (server);
    server_kill (server);
    start ();
    member_plug (MEMBER (0));
    wait_until_whole ();
  }
  history_finish ();
}

/* In some of these the log is elsewhere, and the disks have no labels. */
static void
bad_first_sector_hides_no_disk (void)
{
  begin_with ((struct plan){ SETUP_DISKS, .legs = 2, .is_unusual = true });
  stop ();
  if (!world.has_labels && MEMBER (0)->kind == MEMBER_DISK) {
    medium_set_bad (MEMBER (0)->drive->disk, 0);
    oracle_bad_block (0);
  }
  start ();
  history_finish ();
}

static void
unreadable_leg_gets_no_rot (void)
{
  begin (SETUP_DISKS, 2, 0);
  write_and_flush (OLD);
  rot (MEMBER (0), OLD);
  fail_requests (MEMBER (1), member_leg (MEMBER (1)), SIM_READS, 20);
  member_leg (MEMBER (1))->fault.percent = 70;
  read_all ();
  sim_sleep (25 * SECOND);
  history_finish ();
}

static void
run_resume (struct server *s, void *unused)
{
  g_autofree char *error = NULL;

  volume_resync_pause (s->volume, false, &error);
}

/* The leg that is resynchronised cannot be read, and may have the block. */
static void
unreadable_machine_gets_no_rot (void)
{
  begin (SETUP_MACHINES, 2, 1);
  write_and_flush (OLD);
  fail_leg (MEMBER (1));
  write_and_flush (NEIGHBOUR);
  server_call (server, run_pause_and_add, MEMBER (1));
  sim_sleep (SECOND);
  rot (MEMBER (0), OLD);
  fail_requests (MEMBER (1), member_leg (MEMBER (1)), SIM_READS, 5);
  server_call (server, run_resume, NULL);
  sim_sleep (10 * SECOND);
  history_finish ();
}

/* The leg server that gets a copy of it takes that for a recent write. */
static void
lost_block_stays_lost_after_a_crash (void)
{
  begin (SETUP_MACHINES, 2, 1);
  write_and_flush (OLD);
  sim_sleep (70 * SECOND);
  fail_leg (MEMBER (1));
  write_and_flush (NEIGHBOUR);
  rot (MEMBER (0), OLD);
  fault_rot (MEMBER (1), OLD, GARBAGE + 2);
  server_call (server, run_add, MEMBER (1));
  sim_sleep (20 * MSEC);
  server_kill (server);
  machine_cut_power (MEMBER (0)->machine);
  machine_boot (MEMBER (0)->machine);
  start ();
  read_all ();
  history_finish ();
}

static void
run_pause (struct server *s, void *unused)
{
  g_autofree char *error = NULL;

  if (!volume_resync_pause (s->volume, true, &error))
    sim_fail ("it cannot be paused: %s", error);
}

/* The files are enlarged, and have not been compared when the server ends. */
static void
questioned_leg_is_the_last_source (void)
{
  begin (SETUP_FILES, 2, 0);
  server_call (server, run_pause, NULL);
  FOR_EACH_MEMBER (m) {
    member_leg (m)->size += BLOCK;
    medium_touch (member_leg (m));
  }
  sim_sleep (25 * SECOND);
  stop ();
  member_pull (MEMBER (0));
  start ();
  read_all ();
  history_finish ();
}

static void
search_leaves_a_clone_alone (void)
{
  begin_on_disks (2, false);
  sim_sleep (40 * SECOND);
  strangers_make (STRANGER_CLONE, MEMBER (1));
  member_pull (MEMBER (1));
  strangers_plug_all ();
  write_and_flush (OLD);
  sim_sleep (70 * SECOND);
  history_finish ();
}

static void
run_replace_by_name (struct server *s, void *path)
{
  user_replace_in_vain (s, MEMBER (0), path);
}

/* The user's word is for the replace, which is refused; it is not for the leg that is away. */
static void
refused_replace_leaves_a_clone_alone (void)
{
  begin_on_disks (3, false);

  char *path = g_strdup (MEMBER (1)->drive->path);

  displace (MEMBER (1), STRANGER_CLONE);
  server_call (server, run_replace_by_name, path);
  write_and_flush (OLD);
  sim_sleep (20 * SECOND);
  history_finish ();
}

static void
run_replace_to_the_end (struct server *s, void *unused)
{
  user_replace (s, MEMBER (0), false);
}

/* It often gets the name that the disk of the log has had. */
static void
new_disk_gets_its_log_beside_a_pulled_one (void)
{
  begin_with (
    (struct plan){ SETUP_DISKS, .faults = FAULTS_CHANGES, .legs = 2, .has_log_disk = true });
  member_pull (MEMBER (2));
  write_and_flush (OLD);
  member_plug (MEMBER (2));
  sim_sleep (10 * SECOND);
  member_pull (MEMBER (2));
  write_and_flush (FAR);
  sim_sleep (3 * SECOND);
  server_call (server, run_replace_to_the_end, NULL);
  member_plug (MEMBER (2));
  history_finish ();
}

static void
stranger_for_log_disk_is_left_alone (void)
{
  begin_on_disks (2, true);
  displace (MEMBER (2), chance (50) ? STRANGER_CLONE : STRANGER_BLANK);
  write_and_flush (OLD);
  sim_sleep (20 * SECOND);
  stop ();
  start ();
  history_finish ();
}

static void
run_add_spare (struct server *s, void *unused)
{
  user_add_spare (s);
}

static void
clone_of_spare_is_left_alone (void)
{
  begin_on_disks (2, false);
  server_call (server, run_add_spare, NULL);
  displace (MEMBER (2), STRANGER_CLONE);
  member_pull (MEMBER (1));
  write_and_flush (OLD);
  sim_sleep (70 * SECOND);
  history_finish ();
}

/* It has the inode of the legs, and the configuration still names it. */
static void
former_twin_is_left_alone (void)
{
  begin_with ((struct plan){ SETUP_FILES, .legs = pick (2, 3), .has_twins = true });
  server_call (server, user_remove_copy, MEMBER (world.num_members - 1));
  write_and_flush (OLD);
  stop ();
  member_pull (MEMBER (0));
  if (try_start (world.host))
    write_and_flush (OLD);
  sim_sleep (20 * SECOND);
  history_finish ();
}

/* No log can be written when it gets its new name. */
static void
last_disk_returns_under_a_new_name (void)
{
  begin_on_disks (1, false);
  write_and_flush (OLD);
  displace (MEMBER (0), STRANGER_CLONE);
  order ((struct client_order){ FAR, 1, .flushes = true });
  member_plug (MEMBER (0));
  wait_until_whole ();
  write_and_flush (OLD);
  history_finish ();
}

/* No request meets its absence, and it has lost what was not flushed. */
static void
quick_replug_is_noticed (void)
{
  begin_on_disks (pick (1, 2), false);
  MEMBER (0)->drive->write_back = 0;
  write_and_flush (NEIGHBOUR);
  sim_sleep (pick (0, 2000) * MSEC);
  order ((struct client_order){ OLD, .count = 1 });
  member_pull (MEMBER (0));
  member_plug (MEMBER (0));
  history_finish ();
}

/* The same while the other is gone, and the user is quicker than the search. */
static void
added_last_disk_tells_its_loss (void)
{
  begin_with ((struct plan){ SETUP_DISKS, .legs = 2, .has_aliases = true });
  MEMBER (1)->drive->write_back = 0;
  write_and_flush (NEIGHBOUR);
  order ((struct client_order){ OLD, .count = 1 });
  member_pull (MEMBER (1));
  member_plug (MEMBER (1));
  member_pull (MEMBER (0));
  server_call (server, run_add, MEMBER (1));
  read_all ();
  history_finish ();
}

static void
run_add_past_clone (struct server *s, void *member)
{
  strangers_make (STRANGER_CLONE, member);
  member_pull (member);
  strangers_take_name (member, true); /* when the server has closed it */
  member_plug (member);
  user_add_by_path (s, member);
}

/* It is not taken for a clone of what has got its name, and so labelled anew. */
static void
added_disk_keeps_its_label (void)
{
  begin_on_disks (2, false);
  member_pull (MEMBER (1));
  write_and_flush (OLD);
  server_call (server, run_add_past_clone, MEMBER (0));
  history_finish ();
}

/* It leaves while no server runs, or while the mirror rests, and misses one block. */
static void
replugged_disk_gets_what_it_missed (void)
{
  const bool is_served = chance (50);

  begin_with ((struct plan){ SETUP_DISKS, .legs = 2, .blocks = LARGE_BLOCKS,
                             .chunk_blocks = LARGE_CHUNK, .has_no_aliases = true });
  sim_sleep (40 * SECOND);
  if (!is_served)
    stop ();
  displace (MEMBER (1), STRANGER_DATA);
  if (!is_served)
    start ();
  write_and_flush (OLD);

  const struct sim_medium *source = member_leg (MEMBER (0));
  const uint64_t before = source->bytes_read;

  member_plug (MEMBER (1));
  wait_until_whole ();
  if (source->bytes_read - before > LARGE_BLOCKS / 2 * BLOCK)
    sim_fail ("bytes: %" G_GUINT64_FORMAT " are read for a disk that has missed one block",
              source->bytes_read - before);
  history_finish ();
}

/* The leg that is named is stale, and the others have rot. */
static void
source_is_read_as_a_volume (void)
{
  begin (chance (50) ? SETUP_FILES : SETUP_DISKS, 3, 0);
  member_pull (MEMBER (0));
  write_and_flush (OLD);
  stop ();
  member_plug (MEMBER (0));
  rot (MEMBER (1), FAR);
  rot (MEMBER (2), NEIGHBOUR);
  if (!operator_read_from (MEMBER (0)))
    sim_fail ("the mirror cannot be read from a stale leg");
  history_finish ();
}

/* A sample takes the first leg out of sync, and a reader resyncs no leg (M4). */
static void
source_is_read_from_an_outvoted_leg (void)
{
  begin (SETUP_DISKS, 2, 0);
  stop ();
  rot (MEMBER (0), OLD);
  medium_set_bad (member_leg (MEMBER (1)),
                  member_leg (MEMBER (1))->leg->offset / SECTOR + FAR * BLOCK_SECTORS);
  oracle_bad_block (FAR);
  if (!operator_read_from (MEMBER (0)))
    sim_fail ("the mirror cannot be read from a damaged leg");
  history_finish ();
}

/* The start may mend the first; the second is left for the scrub. */
static void
damaged_label_is_mended (void)
{
  begin_on_disks (1, false);
  stop ();
  fault_damage_label (MEMBER (0), false);
  start ();
  sim_sleep (5 * SECOND);
  if (member_has_label (MEMBER (0), false))
    fault_damage_label (MEMBER (0), true);
  history_finish ();
}

/* The flush that has failed was one of its log, and its resync has nothing to copy. */
static void
returned_disk_is_not_failed_again (void)
{
  begin_on_disks (2, false);
  stop ();
  fail_requests (MEMBER (0), MEMBER (0)->drive->disk, SIM_FLUSHES, 1);
  start ();
  member_pull (MEMBER (0));
  sim_sleep (3 * SECOND);
  member_plug (MEMBER (0));
  wait_until_whole ();
  member_pull (MEMBER (1));
  write_and_flush (OLD);
  history_finish ();
}

static void
hang (struct member *m, unsigned int seconds)
{
  m->drive->fault.hangs_until = sim_now + seconds * SECOND;
  m->may_be_rewritten = true;
  status_doubt (m, sim_now + (seconds + 1) * SECOND);
}

/* A disk is written only with its own copy of the log (E6), so no other copy can stand in. */
static void
last_disk_keeps_its_log_in_a_hang (void)
{
  begin_with (
    (struct plan){ SETUP_DISKS, FAULTS_HANGS | FAULTS_CHANGES, .legs = 2, .has_log_disk = true });
  fail_leg (MEMBER (0));
  sim_sleep (20 * SECOND);
  hang (MEMBER (1), 7);
  write_and_flush (FAR);
  history_finish ();
}

static void
run_add_file (struct server *s, void *unused)
{
  struct member *m = member_new (MEMBER_FILE);

  m->has_log = false;
  if (!user_add (s, m))
    sim_fail ("a file cannot be added");
}

/* Member 0 is a disk, 1 a disk for the log, and 2 a file that has no copy of the log. */
static void
write_in_a_hang (unsigned int disk_seconds, unsigned int file_seconds)
{
  begin_with (
    (struct plan){ SETUP_DISKS, FAULTS_HANGS | FAULTS_CHANGES, .legs = 1, .has_log_disk = true });
  server_call (server, run_add_file, NULL);
  wait_until_whole ();
  sim_sleep (20 * SECOND);
  hang (MEMBER (0), disk_seconds);
  hang (MEMBER (2), file_seconds);

  const uint64_t begun = sim_now;

  /* An inline write would keep the client's thread until the file answers. */
  if (!order ((struct client_order){ FAR, 1, .is_fua = true }))
    sim_fail ("a write fails in a hang");
  if (sim_now - begun >= MAX (disk_seconds, file_seconds) * SECOND)
    sim_fail ("hang: a write waits for one leg while the other answers");
  history_finish ();
}

static void
hung_disk_is_given_up_for_a_file (void)
{
  write_in_a_hang (25, 0);
}

/* The file gets no write while the log waits for the disk. */
static void
hung_disk_is_not_given_up_for_a_hung_file (void)
{
  write_in_a_hang (6, 25);
}

/* The member comes back with another device number.  It takes data during the whole flush (P1). */
static void
flush_for_long (enum setup setup)
{
  struct member *m = MEMBER (1);

  begin_with ((struct plan){ setup, FAULTS_HANGS | FAULTS_ABSENCE, .legs = 2 });
  member_pull (m);
  write_and_flush (OLD);
  sim_sleep (10 * SECOND);
  m->is_to_be_renamed = true;
  member_plug (m);
  wait_until_whole ();
  sim_sleep (20 * SECOND);
  if (!order ((struct client_order){ FAR, .count = 1 }))
    sim_fail ("a write fails");

  const uint64_t until = sim_now + 8 * SECOND;

  m->drive->fault.flushes_until = until;
  status_doubt (m, until);
  if (!order ((struct client_order){ .flushes = true }) ||
      (sim_now < until && sim_is_local (m->drive)))
    sim_fail ("promise: a leg that takes data is given up: %s", status_describe (server));
  history_finish ();
}

static void
returned_disk_may_flush_for_long (void)
{
  flush_for_long (SETUP_DISKS);
}

static void
returned_file_may_flush_for_long (void)
{
  flush_for_long (SETUP_FILES);
}

/* More writes than a device runs at a time.  MOST_BLOCKED of them may wait in an inline write. */
static void
write_much_in_a_hang (enum setup setup, unsigned int most_blocked)
{
  static struct client_order orders[80];
  unsigned int blocked = 0;

  begin_with ((struct plan){ setup, FAULTS_HANGS, .legs = 2, .blocks = 96, .no_integrity = true });
  if (!order ((struct client_order){ 0, .count = G_N_ELEMENTS (orders) }))
    sim_fail ("a write fails");
  hang (MEMBER (pick (0, 1)), 20);
  for (uint32_t i = 0; i < G_N_ELEMENTS (orders); i++) {
    orders[i] = (struct client_order){ i, .count = 1 };
    server_spawn (server, client_write, &orders[i], "client");
  }
  sim_sleep (10 * SECOND);
  for (uint32_t i = 0; i < G_N_ELEMENTS (orders); i++)
    blocked += !orders[i].ok;
  if (blocked > most_blocked)
    sim_fail ("promise: %u writes wait for a leg that hangs", blocked);

  const uint64_t begun = sim_now;

  if (!order ((struct client_order){ 0, G_N_ELEMENTS (orders), .flushes = true }) ||
      sim_now - begun > 5 * SECOND)
    sim_fail ("promise: a blocked write holds up a later one");
  server_await_idle (server);
  history_finish ();
}

static void
queued_writes_pass_a_hung_disk (void)
{
  write_much_in_a_hang (SETUP_DISKS, 0);
}

static void
inline_writes_pass_a_hung_file (void)
{
  write_much_in_a_hang (SETUP_FILES, 2);
}

/* The disk answers all but the first write, which lands long after the second (P2). */
static void
abandoned_write_lands_on_no_newer_data (void)
{
  begin_with ((struct plan){ SETUP_DISKS, FAULTS_HANGS, .legs = 2, .no_integrity = true });
  write_and_flush (FAR);
  hang (MEMBER (1), 150);
  MEMBER (1)->drive->fault.hangs_once = true;
  write_and_flush (FAR);
  write_and_flush (FAR);
  sim_sleep (155 * SECOND);
  history_finish ();
}

/* A probe finds a hang that has begun before the start, and the start's watchdog a later one. */
static void
start_passes_a_hung_disk (void)
{
  begin_with ((struct plan){ SETUP_DISKS, FAULTS_HANGS, .legs = 2 });
  write_and_flush (OLD);
  stop ();

  const uint64_t begun = sim_now;
  const bool is_late = chance (50);

  server = server_start ((struct start){ world.host, .degraded = true });
  while (is_late && sim_now < begun + SECOND &&
         !sim_has_locked (server->process, MEMBER (1)->drive))
    sim_sleep (10 * USEC);
  hang (MEMBER (1), 40);
  if (!server_await_start (server))
    sim_fail ("it does not start: %s", server->refusal);
  if (sim_now - begun > 20 * SECOND)
    sim_fail ("promise: a start waits for a disk that hangs");
  write_and_flush (FAR);
  history_finish ();
}

static void
caches_are_lost_during_a_start (void)
{
  begin_with ((struct plan){ SETUP_FILES, FAULTS_ABSENCE, .legs = 2, .no_integrity = true });
  if (!order ((struct client_order){ FAR, .count = 1 }))
    sim_fail ("a write fails");
  server_kill (server);
  server = server_start ((struct start){ .host = world.host });
  FOR_EACH_MEMBER (m) {
    member_pull (m);
    member_plug (m);
  }
  if (!server_await_start (server))
    sim_fail ("it does not start: %s", server->refusal);
  wait_until_whole ();
  stop ();
  history_finish ();
}

static void
run_verify_labels (struct server *s, void *unused)
{
  hang (MEMBER (0), 6);
  if (inside_finds_damaged_label (s->volume))
    sim_fail ("a hang passes for damage: %s", status_describe (s));
}

static void
label_of_hung_disk_is_not_damaged (void)
{
  begin_with ((struct plan){ SETUP_DISKS, FAULTS_HANGS, .legs = 2 });
  sim_sleep (6 * SECOND);
  write_and_flush (OLD); /* the watchdog of an idle mirror sleeps */
  server_call (server, run_verify_labels, NULL);
  history_finish ();
}

static void
file_that_goes_refuses_no_start (void)
{
  begin (SETUP_FILES, 2, 0);
  for (unsigned int i = 0; i < 8; i++) {
    stop ();
    server = server_start ((struct start){ .host = world.host });
    sim_events_await_any (pick (1, 30), sim_now + SECOND);
    member_pull (MEMBER (0));
    if (!server_await_start (server))
      sim_fail ("it does not start: %s", server->refusal);
    stop ();
    member_plug (MEMBER (0));
    start ();
    wait_until_whole ();
  }
  history_finish ();
}

static void
begin_with_two_logs (void)
{
  begin_with (
    (struct plan){ SETUP_DISKS, FAULTS_CHANGES, .legs = 2, .logs = 2, .is_unnamed = true });
}

static void
start_degraded (void)
{
  server = server_start ((struct start){ world.host, .degraded = true });
  if (!server_await_start (server))
    sim_fail ("it does not start: %s", server->refusal);
}

/* Only the journal shows that the page of the table has been written (limit 4). */
static void
rot_beside_a_first_write_is_reported (void)
{
  world_create (&(struct plan){ SETUP_FILES, .legs = 2, .logs = 2, .blocks = 32, .chunk_blocks = 16,
                                .is_unnamed = true });
  start ();
  if (chance (50))
    order ((struct client_order){ 0, 32, .trims = true });
  write_and_flush (OLD);
  rot (MEMBER (0), NEIGHBOUR);
  rot (MEMBER (1), NEIGHBOUR);
  machine_cut_power (world.host);
  member_pull (MEMBER (2));
  machine_boot (world.host);
  start_degraded ();
  read_all ();
  history_finish ();
}

/* The only copy that the start finds has never heard of that place. */
static void
stranger_for_unrecorded_log_is_left_alone (void)
{
  begin_with_two_logs ();
  member_pull (MEMBER (3));
  write_and_flush (OLD);
  server_call (server, run_add_copy, NULL);
  stop ();
  server_update_line ();
  member_plug (MEMBER (3));
  member_pull (MEMBER (2));
  member_pull (MEMBER (4));
  strangers_take_name (MEMBER (4), false);
  start_degraded ();
  sim_sleep (40 * SECOND);
  history_finish ();
}

/* The state file has missed that the second copy failed, but knows which was served last. */
static void
forked_log_file_refuses_no_start (void)
{
  begin_with ((struct plan){ SETUP_FILES, .legs = 2, .logs = 2 });
  write_and_flush (OLD);
  sim_sleep (2 * SECOND);
  member_pull (MEMBER (3));
  server_spawn (server, client_write, &(struct client_order){ FAR, .count = 1 }, "client");
  while (logs_read (MEMBER (2), true).generation == logs_read (MEMBER (3), true).generation)
    sim_sleep (MSEC / 100);
  machine_cut_power (world.host);
  member_pull (MEMBER (2));
  member_plug (MEMBER (3));
  if (try_start (world.host)) {
    write_and_flush (OLD);
    stop ();
  }
  history_finish ();
}

/* The same with a disk for the log, which the user removes and adds as the server advises. */
static void
forked_log_disk_is_added_again (void)
{
  begin_on_disks (1, true);

  const uint64_t generation = logs_read (MEMBER (1), true).generation;

  member_pull (MEMBER (0));
  server_spawn (server, client_write, &(struct client_order){ FAR, .count = 1 }, "client");
  while (logs_read (MEMBER (1), true).generation == generation)
    sim_sleep (MSEC / 100);
  machine_cut_power (world.host);
  member_pull (MEMBER (1));
  member_plug (MEMBER (0));
  if (try_start (world.host)) {
    write_and_flush (OLD);
    stop ();
  }
  history_finish ();
}

/* The server is about to make the file of the checksums again. */
static void
stranger_for_checksums_is_left_alone (void)
{
  begin_with_two_logs ();
  for (unsigned int i = 0; i < 4; i++) {
    stop ();
    names_put ("/sim/3/v.dmsum", NULL);
    status_doubt (MEMBER (3), sim_now);
    start ();
    sim_events_await_any (pick (1, 6), sim_now + SECOND);
    member_pull (MEMBER (3));
    strangers_take_name (MEMBER (3), false);
    sim_sleep (SECOND);
    member_plug (MEMBER (3));
    wait_until_whole ();
  }
  history_finish ();
}

/* The stale disk was served alone, but not written (S2). */
static void
newest_disk_rules_after_a_start_without_it (void)
{
  begin_with ((struct plan){ SETUP_DISKS, .legs = 2, .no_integrity = true, .is_unnamed = true });
  member_pull (MEMBER (0));
  write_and_flush (OLD);
  stop ();
  member_pull (MEMBER (1));
  member_plug (MEMBER (0));
  start_degraded ();
  stop ();
  history_finish ();
}

/*----------------------------------------------------------------------
 * Machines (Q6, Q7)
 */

/* The first has got a new seat since its image was taken, so neither has a vote (Q4). */
static void
two_machines_lose_their_state (void)
{
  begin (SETUP_MACHINES, 3, 0);
  operator_back_up ();
  write_and_flush (OLD);
  stop ();
  operator_restore (MEMBER (0));
  start ();
  wait_until_whole ();
  operator_blank (MEMBER (2));
  operator_restore (MEMBER (0));
  history_finish ();
}

/* The rest of the block cannot be verified until a copy of the checksums is in use again. */
static void
partial_write_waits_for_checksums (void)
{
  begin_with ((struct plan){ SETUP_MACHINES, .legs = 2, .witnesses = 1, .blocks = LARGE_BLOCKS });
  for (uint32_t b = 0; b < LARGE_BLOCKS; b += LARGE_BLOCKS / 4) {
    order ((struct client_order){ OLD, .count = 1 });
    FOR_EACH_MEMBER (m)
      if (chance (70))
        machine_cut_power (m->machine);
    sim_sleep (pick (0, 3000) * MSEC);
    faults_end ();
    sim_sleep (pick (0, 6000) * MSEC);
    order ((struct client_order){ b, 1, .is_partial = true });
  }
  history_finish ();
}

/* The journal of the write goes with its host, and one of the other legs has lost the write. */
static void
write_undone_by_old_checksum_is_reported (void)
{
  begin (SETUP_MACHINES, 3, 0);
  stop ();
  start_on (MEMBER (0)->machine);
  write_and_flush (OLD);
  member_leg (MEMBER (2))->leg->loses = OLD + 1;
  order ((struct client_order){ OLD, .count = 1 });
  machine_cut_power (MEMBER (0)->machine);
  start_on (MEMBER (2)->machine);
  sim_sleep (10 * SECOND);
  if (!leg_has_right (MEMBER (1), OLD) && blocks[OLD].reported == 0)
    sim_fail ("an acknowledged write is undone, and no event names its block");
  history_finish ();
}

/* The quorum keeps the first leg in sync (Q2) during a run whose journal lacks its last write. */
static void
write_in_flight_is_no_fault_of_a_kept_leg (void)
{
  begin (SETUP_MACHINES, 3, 0);
  stop ();
  start_on (MEMBER (0)->machine);
  write_and_flush (NEIGHBOUR);
  fault_cut_off (MEMBER (0)->machine, sim_now + 20 * SECOND);
  server_spawn (server, client_write, &(struct client_order){ OLD, .count = 2 }, "client");
  sim_sleep (SECOND);
  server_kill (server);
  machine_cut_power (MEMBER (2)->machine);
  machine_boot (MEMBER (2)->machine);
  sim_sleep (SECOND);
  start_on (MEMBER (1)->machine);
  sim_sleep (pick (0, 3000) * USEC);
  server_kill (server);
  history_finish ();
}

static void
suspended_host_serves_nothing_stale (void)
{
  begin (SETUP_MACHINES, 3, 0);
  stop ();
  start_on (MEMBER (0)->machine);
  write_and_flush (OLD);
  sim_sleep (8 * SECOND);

  struct server *old = server;
  const uint64_t awake = sim_now + 30 * SECOND;

  fault_suspend (old->start.host, 30 * SECOND);
  fault_cut_off (old->start.host, awake + 10 * SECOND);
  start_on (MEMBER (1)->machine);
  write_and_flush (OLD);
  sim_block (NULL, awake, "the end of the suspend");
  server_call (old, client_read, &(struct client_order){ OLD, .count = 1 });
  history_finish ();
}

static struct server *
start_if_dead (struct sim_machine *host)
{
  return server_start ((struct start){ host, .takeover = true, .if_dead = true });
}

static void
expect_alive (void)
{
  const struct server *s = start_if_dead (world.host);

  if (server_await_start (s) || strstr (s->refusal, PREDECESSOR_LIVES) == NULL)
    sim_fail ("takeover=if-dead does not see that the server may live: %s", s->refusal ?: "");
}

static void
expect_dead (void)
{
  server = start_if_dead (MEMBER (1)->machine);
  if (!server_await_start (server))
    sim_fail ("it does not start: %s", server->refusal);
  read_all ();
}

static void
restart_leg_server (struct member *m)
{
  machine_cut_power (m->machine);
  machine_boot (m->machine);
}

/* It is idle; then one machine has not heard it; then a second has just been restarted. */
static void
living_server_is_left_alone (void)
{
  begin (SETUP_MACHINES, 3, 0);
  stop ();
  start_on (MEMBER (0)->machine);

  const uint64_t term = volume_term (server->volume);

  wait_until_whole ();
  sim_sleep (3 * DEAD_AFTER * SECOND);
  expect_alive ();
  for (unsigned int i = 1; i <= 2; i++) {
    const uint64_t until = sim_now + 3 * DEAD_AFTER * SECOND;

    network_cut (MEMBER (0)->machine, MEMBER (3 - i)->machine, until + 3 * DEAD_AFTER * SECOND);
    status_doubt (MEMBER (3 - i), until + 3 * DEAD_AFTER * SECOND);
    sim_sleep ((DEAD_AFTER + 1) * SECOND);
    if (i == 2) {
      restart_leg_server (MEMBER (1));
      sim_sleep (SECOND);
    }
    expect_alive ();
  }
  sim_sleep (60 * SECOND);
  if (!server->process->is_alive || volume_term (server->volume) != term)
    sim_fail ("a refused takeover has raised a term");
  write_and_flush (OLD);
  history_finish ();
}

/* A write of a killed server may arrive late, and the voters count from then (Q12). */
static void
await_dead_after (void)
{
  const uint64_t enough = (DEAD_AFTER + 1) * SECOND;

  sim_sleep (enough);
  while (network_last_late_write () + enough > sim_now)
    sim_sleep (network_last_late_write () + enough - sim_now);
}

/* Leg servers count from their own start, though nobody has opened the replica since. */
static void
dead_server_is_taken_over (void)
{
  begin (SETUP_MACHINES, 3, 0);
  write_and_flush (OLD);
  server_kill (server);
  expect_alive ();
  await_dead_after ();
  expect_dead ();
  server_kill (server);
  FOR_EACH_MEMBER (m)
    restart_leg_server (m);
  sim_sleep ((DEAD_AFTER + 1) * SECOND);
  expect_dead ();
  history_finish ();
}

static void
stopped_server_is_dead_without_a_device (void)
{
  begin (SETUP_MACHINES, 3, 0);
  stop ();
  FOR_EACH_MEMBER (m)
    restart_leg_server (m);
  sim_sleep (SECOND);
  expect_dead ();
  server->start.has_device = true;
  stop ();
  expect_alive ();
  sim_sleep ((DEAD_AFTER + 1) * SECOND);
  expect_dead ();
  history_finish ();
}

static void
one_of_two_hosts_takes_over (void)
{
  begin (SETUP_MACHINES, 3, 0);
  write_and_flush (OLD);
  server_kill (server);
  await_dead_after ();

  struct server *one = start_if_dead (MEMBER (1)->machine);

  sim_sleep (pick (0, 500) * USEC);

  struct server *other = start_if_dead (MEMBER (2)->machine);

  server_await_start (one);
  server_await_start (other);
  sim_sleep (5 * SECOND);
  if (one->process->is_alive == other->process->is_alive || (one->serving && other->serving))
    sim_fail ("not just one of two hosts takes over: %s", one->refusal ?: "");
  history_finish ();
}

/* Either begins first, by any number of steps.  The one for maintenance may be killed meanwhile. */
static void
maintenance_loses_each_race (void)
{
  const struct start starts[] = {
    { &world.machines[1], .takeover = true, .if_dead = true },
    { &world.machines[2], .takeover = true, .if_dead = true, .is_maintenance = true },
  };
  struct server *racers[2];

  begin (SETUP_MACHINES, 3, 0);
  write_and_flush (OLD);
  stop ();

  const unsigned int first = pick (0, 1);

  racers[first] = server_start (starts[first]);
  sim_events_await_any (pick (1, chance (80) ? 60 : 600), sim_now + 100 * MSEC);
  racers[!first] = server_start (starts[!first]);
  if (chance (20)) {
    sim_events_await_any (pick (1, 200), sim_now + 100 * MSEC);
    server_kill (racers[1]);
  }
  server = racers[0];
  server_await_start (server);
  sim_sleep (5 * SECOND);
  if (!server->process->is_alive || racers[1]->process->is_alive)
    sim_fail ("promise: a start loses to maintenance: %s", server->refusal ?: "");
  write_and_flush (OLD);
  history_finish ();
}

/* The first superblock of the claimant has reached one machine, which is away when the old server
 * has the volume back, and is there for the next start.
 */
static void
lone_superblock_of_a_claimant_never_rules (void)
{
  begin (SETUP_MACHINES, 3, 0);
  write_and_flush (OLD);

  const uint64_t term = volume_term (server->volume);
  struct server *claimant = server_start ((struct start){ MEMBER (0)->machine, .takeover = true });
  struct member *first = NULL;

  while (!logs_have_term_above (term) && claimant->process->is_alive)
    sim_sleep (USEC);
  server_kill (claimant);
  FOR_EACH_MEMBER (m)
    first = logs_read (m, false).term > term ? m : first;
  FOR_EACH_MEMBER (m)
    if (m != first)
      restart_leg_server (m);
  network_cut (world.host, first->machine, sim_now + 100 * SECOND);
  status_doubt (first, sim_now + 100 * SECOND);
  server->is_waited_for = true;
  if (order ((struct client_order){ FAR, 1, .flushes = true })) {
    server_kill (server);
    machine_cut_power (MEMBER (first == MEMBER (0))->machine);
    start_on (first->machine);
    read_all ();
  }
  history_finish ();
}

/* Returns a claimant at any step of its start.  A first takeover shows how many there are. */
static struct server *
begin_to_claim (uint32_t blocks_of_volume)
{
  begin_with ((struct plan){ SETUP_MACHINES, .legs = 3, .blocks = blocks_of_volume });

  const uint64_t before = sim_events_count ();

  start_on (MEMBER (0)->machine);

  const uint64_t events = sim_events_count () - before;

  sim_sleep (5 * SECOND);
  wait_until_whole ();
  write_and_flush (OLD);
  order ((struct client_order){ FAR, .count = 1 });
  for (unsigned int n = pick (0, 2); n > 0; n--)
    server_spawn (server, client_run, NULL, "client");

  struct server *claimant = server_start ((struct start){ world.host, .takeover = true });

  sim_events_await_any (pick (1, events), sim_now + SECOND);
  return claimant;
}

/* Unless the claimant has begun to commit, a client only waits, and the mirror becomes whole. */
static bool
expect_server_back (uint64_t term)
{
  if (logs_have_term_above (term))
    return false;
  server->is_waited_for = true;
  if (!order ((struct client_order){ NEIGHBOUR, 1, .flushes = true })) {
    if (server->process->is_alive || !logs_have_term_above (term))
      sim_fail ("a client has an error for a claimant that has committed nothing");
    return false; /* its superblock was on the way */
  }
  sim_sleep (60 * SECOND);
  if (server->losses != 0 || events_count (volume_events (server->volume), NOTICE_SUMS_LOST) != 0)
    sim_fail ("a claimant that has committed nothing costs a loss");
  server->is_contested = false;
  wait_until_whole ();
  read_all ();
  return true;
}

/* The old server does not have all checksums in memory. */
static void
killed_claimant_costs_only_time (void)
{
  server_kill (begin_to_claim (1024));
  expect_server_back (volume_term (server->volume));
  history_finish ();
}

static void
suspended_claimant_fails (void)
{
  const struct server *claimant = begin_to_claim (32);

  fault_suspend (world.host, pick (1, 5 * world.timeout) * SECOND);
  order ((struct client_order){ NEIGHBOUR, 1, .flushes = true });
  server_await_start (claimant);
  sim_sleep (60 * SECOND);
  if (claimant->process->is_alive == server->process->is_alive)
    sim_fail ("not just one of two servers is left: %s", claimant->refusal ?: "");
  history_finish ();
}

/* For the gates of the network. */
static struct race {
  struct server *claimant;
  unsigned int claims_left; /* of the old server, before the claimant wakes */
  uint64_t wakes_at;
} race;

static void
wake_between_claims (const struct connection *c, const struct command *command)
{
  const bool is_superblock = command != NULL && command->type == COMMAND_WRITE &&
                             command->offset < 2 * BLOCK && c->client == race.claimant->process;

  if (is_superblock && race.wakes_at == 0) {
    fault_suspend (world.host, (3 * world.timeout + 2) * SECOND);
    race.wakes_at = world.host->asleep_until;
  }
  if (is_superblock && sim_now < race.wakes_at)
    sim_sleep (race.wakes_at - sim_now);
  if (strstr (c->export, HEARD_CLAIM) != NULL && race.claims_left-- == 0 && sim_now < race.wakes_at)
    sim_sleep (race.wakes_at - sim_now + pick (1, 2000) * USEC);
}

/* The first superblocks of a claimant arrive when the old server has claimed CLAIMS voters back. */
static void
wake_claimant_after (unsigned int claims)
{
  begin (SETUP_MACHINES, 3, 0);
  start_on (MEMBER (0)->machine);
  write_and_flush (OLD);
  race = (struct race){ .claims_left = claims };
  race.claimant = server_start ((struct start){ world.host, .takeover = true });
  network_gate = wake_between_claims;
  server_await_start (race.claimant);
  sim_sleep (60 * SECOND);
  network_gate = NULL;
  if (race.claimant->process->is_alive == server->process->is_alive)
    sim_fail ("not just one of two servers is left: %s", race.claimant->refusal ?: "");
  server = server->process->is_alive ? server : race.claimant;
  server->is_contested = false;
  write_and_flush (OLD);
  wait_until_whole ();
  history_finish ();
}

static void
waking_claimant_keeps_its_majority (void)
{
  wake_claimant_after (1);
}

static void
waking_claimant_loses_with_a_minority (void)
{
  wake_claimant_after (2);
}

static void
stop_before_superblock (const struct command *command)
{
  if (command->type != COMMAND_WRITE || command->offset >= 2 * BLOCK ||
      command->connection->client != race.claimant->process)
    return;
  if (race.wakes_at == 0)
    race.wakes_at = race.claimant->process->stopped_until = sim_now + 2 * world.timeout * SECOND;
  if (sim_now < race.wakes_at)
    sim_sleep (race.wakes_at - sim_now);
}

/* A voter cannot be late with a request that has not been sent (P1). */
static void
stopped_claimant_blames_no_voter (void)
{
  begin (SETUP_MACHINES, 3, 0);
  race = (struct race){ .claimant = NULL };
  race.claimant = server = server_start ((struct start){ MEMBER (0)->machine, .takeover = true });
  network_before_send = stop_before_superblock;
  if (!server_await_start (server))
    sim_fail ("it does not start: %s", server->refusal);
  if (events_count (volume_events (server->volume), NOTICE_LOG_COPY_FAILED) != 0)
    sim_fail ("false alarm: a voter has failed");
  network_before_send = NULL;
  history_finish ();
}

static void
run_begin_run (struct server *s, void *id)
{
  volume_begin_run (s->volume, s->start.host->name);
  *(char **)id = g_strdup (run_id (volume_run (s->volume)));
}

/* The claimant dies with its first superblock, so a device on the old host is not stale (D1). */
static void
dead_claimant_leaves_the_run (void)
{
  g_autofree char *before = NULL, *after = NULL;

  begin (SETUP_MACHINES, 3, 0);
  server_call (server, run_begin_run, (void *)&before);

  const uint64_t term = volume_term (server->volume);

  if (chance (50))
    stop ();

  struct server *claimant = server_start ((struct start){ MEMBER (0)->machine, .takeover = true });

  while (!logs_have_term_above (term) && claimant->process->is_alive)
    sim_sleep (USEC);
  server_kill (claimant);
  start ();
  server_call (server, run_begin_run, (void *)&after);
  if (before == NULL || g_strcmp0 (before, after) != 0)
    sim_fail ("a claimant that has never served ends the run of an attached device");
  history_finish ();
}

/* The start waits for the copy of the log on that disk, and then for the leg. */
static void
waiting_claimant_is_not_dead (void)
{
  struct member *stuck = MEMBER (pick (0, 2));

  begin (SETUP_MACHINES, 3, 0);
  write_and_flush (OLD);
  sim_sleep (5 * SECOND);
  stuck->drive->fault.hangs_until = sim_now + 60 * SECOND;
  stuck->may_be_rewritten = true;
  status_doubt (stuck, sim_now + 61 * SECOND);
  start_on (MEMBER (stuck == MEMBER (0))->machine);
  write_and_flush (OLD);
  history_finish ();
}

/* The claimant fences the first leg, and dies with the machine of the second. */
static void
fenced_leg_outlasts_a_dead_one (void)
{
  begin (SETUP_MACHINES, 2, 1);

  const uint64_t before = sim_events_count ();

  start ();

  const uint64_t events = sim_events_count () - before, term = volume_term (server->volume);

  sim_sleep (5 * SECOND);
  wait_until_whole ();
  write_and_flush (OLD);
  server_start ((struct start){ MEMBER (1)->machine, .takeover = true });
  sim_events_await_any (pick (1, events), sim_now + SECOND);
  machine_cut_power (MEMBER (1)->machine);
  sim_sleep (100 * MSEC);
  server->is_waited_for = true;
  /* The claimant's superblock may still be on its way. */
  if (!logs_have_term_above (term) &&
      !order ((struct client_order){ NEIGHBOUR, 1, .flushes = true }) &&
      (server->process->is_alive || !logs_have_term_above (term)))
    sim_fail ("hang: one machine of three is lost, and a block cannot be written");
  history_finish ();
}

static void
run_set (struct server *s, void *setting)
{
  g_autofree char *error = NULL;

  if (!volume_set (s->volume, &(struct volume_change){ .what = setting }, &error))
    sim_fail ("%s", error);
}

/* The claimant dies, and dead-after= is shorter than timeout=. */
static void
waiting_server_is_not_dead (void)
{
  g_autofree char *setting = g_strdup_printf ("dead-after=%u", DEAD_AFTER);

  begin (SETUP_MACHINES, 3, 0);

  const uint64_t before = sim_events_count ();

  start ();

  const uint64_t events = sim_events_count () - before, term = volume_term (server->volume);

  server_call (server, run_set, setting);

  struct server *claimant = server_start ((struct start){ MEMBER (0)->machine, .takeover = true });

  sim_events_await_any (pick (1, events), sim_now + SECOND);
  server_kill (claimant);
  sim_sleep (100 * MSEC);

  const bool has_committed = logs_have_term_above (term);

  sim_sleep (DEAD_AFTER * SECOND);
  if (!has_committed &&
      server_await_start (server_start ((struct start){ MEMBER (1)->machine, .takeover = true,
                                                        .if_dead = true, .is_maintenance = true })))
    sim_fail ("maintenance takes a server for dead that waits for a claimant");
  history_finish ();
}

/* The next server cannot fence the leg that the old one reads, nor can that hear of it. */
static void
server_that_is_back_keeps_its_lease (void)
{
  server_kill (begin_to_claim (32));

  struct server *old = server;

  if (expect_server_back (volume_term (old->volume))) {
    const uint64_t until = sim_now + 60 * SECOND;

    for (unsigned int i = 1; i <= 2; i++)
      network_cut (MEMBER (0)->machine, MEMBER (i)->machine, until);
    FOR_EACH_MEMBER (m)
      status_doubt (m, until);
    start_on (MEMBER (1)->machine);
    write_and_flush (OLD);
    server_call (old, client_read, &(struct client_order){ OLD, .count = 1 });
  }
  history_finish ();
}

/* The new server cannot fence the leg on the third machine, which the old one still reads. */
static void
answering_server_gives_its_lease (void)
{
  begin (SETUP_MACHINES, 3, 0);
  stop ();
  start_on (MEMBER (0)->machine);
  write_and_flush (OLD);
  sim_sleep (8 * SECOND);
  network_cut (MEMBER (1)->machine, MEMBER (2)->machine, sim_now + 60 * SECOND);
  status_doubt (MEMBER (2), sim_now + 60 * SECOND);
  start_on (MEMBER (1)->machine);

  const uint64_t begun = sim_now;

  write_and_flush (OLD);
  if (sim_now > begun + 2 * SECOND)
    sim_fail ("a write waits for a lease that was given up");
  history_finish ();
}

static void
expect_exit (int status)
{
  const char *said;

  if (dmioctl_await (NULL, &said) != status)
    sim_fail ("dmioctl does not exit with %d: %s", status, said);
}

static void
lose_machine (struct member *m)
{
  member_pull (m);
  write_and_flush (OLD);
}

/* With one of three machines gone there is a takeover, and with two there is none. */
static void
takeover_is_promised_truly (void)
{
  begin (SETUP_MACHINES, 3, 0);
  lose_machine (MEMBER (0));
  machines_try_takeover ();
  member_pull (MEMBER (1));
  machines_try_takeover ();
  history_finish ();
}

static void
needed_machine_stays_on (void)
{
  begin (SETUP_MACHINES, 3, 0);
  machines_try_switch_off (MEMBER (2));
  faults_end ();
  wait_until_whole ();
  lose_machine (MEMBER (0));
  machines_try_switch_off (MEMBER (1));
  stop ();
  machines_try_switch_off (MEMBER (1));
  history_finish ();
}

/* The log keeps all three legs in sync (Q2), but the resync of two meets a bad sector. */
static void
stuck_resync_is_promised_nothing (void)
{
  begin_with ((struct plan){ SETUP_MACHINES, .legs = 3, .no_integrity = true });
  write_and_flush (OLD);
  server_kill (server);
  medium_set_bad (member_leg (MEMBER (0)), NEIGHBOUR * BLOCK_SECTORS);
  oracle_bad_block (NEIGHBOUR);
  for (unsigned int i = 1; i <= 2; i++) {
    machine_cut_power (MEMBER (i)->machine);
    machine_boot (MEMBER (i)->machine);
  }
  sim_sleep (10 * SECOND);
  start ();
  sim_sleep (10 * SECOND);
  machines_try_takeover ();
  machines_try_switch_off (MEMBER (2));
  history_finish ();
}

static void
serving_machine_stays_on (void)
{
  begin (SETUP_MACHINES, 3, 0);
  stop ();
  start_on (MEMBER (0)->machine);
  machines_try_switch_off (MEMBER (0));
  history_finish ();
}

/* The simulated leg servers offer only one connection. */
static void
machines_grow_with_one_connection (void)
{
  begin (SETUP_MACHINES, 3, 0);
  machines_begin_grow (MEMBER (0)->machine);
  expect_exit (0);
  write_and_flush (world.blocks - 1);
  history_finish ();
}

/* After the error, the leg server names its cache anew, which the old connection does not know. */
static void
machine_grows_after_failed_flush (void)
{
  begin (SETUP_MACHINES, 3, 0);
  fail_requests (MEMBER (1), member_leg (MEMBER (1)), SIM_FLUSHES, 1);
  write_and_flush (OLD);
  sim_sleep (2 * SECOND);
  wait_until_whole ();
  machines_begin_grow (MEMBER (0)->machine);
  expect_exit (0);
  wait_until_whole ();
  history_finish ();
}

static void
run_slow_down (struct server *s, void *unused)
{
  g_autofree char *error = NULL;

  volume_resync_rate (s->volume, 4 * BLOCK, &error);
}

/* The growth leaves the last chunk unreconciled, which is no crash: so its checksums still hold. */
static void
growth_disputes_no_block (void)
{
  begin_with ((struct plan){ SETUP_MACHINES, .legs = 3, .blocks = 30 });
  lose_machine (MEMBER (0));
  rot (MEMBER (1), FAR);
  rot (MEMBER (2), FAR);
  machines_begin_grow (MEMBER (1)->machine);
  expect_exit (0);
  sim_sleep (10 * SECOND);
  history_finish ();
}

/* The reconcile of the last chunk writes to a leg that is still recovering. */
static void
growth_rewrites_no_recovering_leg (void)
{
  begin_with ((struct plan){ SETUP_MACHINES, .legs = 3, .blocks = 62 });
  order ((struct client_order){ 0, 50, .flushes = true });
  server_kill (server);
  machine_cut_power (MEMBER (0)->machine);
  machine_boot (MEMBER (0)->machine);
  start ();
  server_call (server, run_slow_down, NULL);
  machines_begin_grow (MEMBER (1)->machine);
  expect_exit (0);
  wait_until_whole ();
  history_finish ();
}

static void
run_enlarge_leg (struct server *s, void *member)
{
  AUTO_MACHINE_ERROR why = { MACHINE_OK };

  if (!machine_enlarge (member_spec (member, "/v/leg"), world.uuid, 0, 2 * world.blocks * BLOCK,
                        world.timeout, &why))
    sim_fail ("the leg is not enlarged: %s", why.text);
}

/* A growth has got so far while a resync has a connection for digests. */
static void
enlarged_leg_gives_right_digests (void)
{
  begin_with ((struct plan){ SETUP_MACHINES, .legs = 3, .blocks = 64 });
  lose_machine (MEMBER (0));
  order ((struct client_order){ 50, 1, .trims = true, .flushes = true });
  server_call (server, run_slow_down, NULL);

  const struct sim_medium *leg = member_leg (MEMBER (0));
  const uint64_t before = leg->bytes_written;

  member_plug (MEMBER (0));
  while (leg->bytes_written == before)
    sim_sleep (MSEC);
  server_call (server, run_enlarge_leg, MEMBER (0));
  wait_until_whole ();
  if (leg->bytes_written - before > 2 * BLOCK)
    sim_fail ("bytes: %u are written for two blocks", (unsigned int)(leg->bytes_written - before));
  history_finish ();
}

static void
stopped_volume_is_drained (void)
{
  begin (SETUP_MACHINES, 2, 1);
  stop ();
  for (unsigned int i = 1; i <= 2; i++) {
    machines_begin_drain (world.host, MEMBER (i));
    expect_exit (0);
  }
  history_finish ();
}

/* The vote has moved, so nothing is left to do on the old machine; but the drain is not complete.
 */
static void
drain_reports_missing_checksums (void)
{
  begin (SETUP_MACHINES, 2, 1);
  machines_begin_drain (world.host, MEMBER (2));
  while (!MEMBER (3)->was_in_use)
    sim_sleep (10 * USEC);
  fault_fill (MEMBER (3), sim_now + 100 * SECOND);
  expect_exit (1);
  history_finish ();
}

static void
run_replace_machine (struct server *s, void *unused)
{
  user_replace (s, MEMBER (0), false);
}

/* The lead loses the journal of a write that only the second machine keeps.  The next server dies
 * before it has compared the legs, and leaves a journal that has all of its own writes.
 */
static void
lost_journal_outlasts_a_start (void)
{
  begin (SETUP_MACHINES, 3, 0);
  stop ();
  start_on (MEMBER (0)->machine);
  write_and_flush (OLD);
  order ((struct client_order){ OLD, .count = 1 });

  const uint64_t term = volume_term (server->volume);

  for (unsigned int i = 0; i <= 2; i += 2) {
    machine_cut_power (MEMBER (i)->machine);
    machine_boot (MEMBER (i)->machine);
  }
  sim_sleep (10 * SECOND);
  server = server_start ((struct start){ world.host, .takeover = true });
  while (!logs_have_term_above (term) && server->process->is_alive)
    sim_sleep (USEC);
  server_kill (server);
  start ();
  wait_until_whole ();
  read_all ();
  history_finish ();
}

static void
run_pause_resync (struct server *s, void *is_paused)
{
  g_autofree char *error = NULL;

  if (!volume_resync_pause (s->volume, *(const bool *)is_paused, &error))
    sim_fail ("the resync cannot be paused or resumed: %s", error);
}

static void
pause_resync (bool is_paused)
{
  server_call (server, run_pause_resync, &is_paused);
}

/* The replace can end at any moment.  The vote is then vacant until both others have committed. */
static void
moving_vote_keeps_machines_on (void)
{
  begin (SETUP_MACHINES, 3, 0);
  pause_resync (true);
  server_call (server, run_replace_machine, NULL);
  if (machines_may_switch_off (MEMBER (1)))
    sim_fail ("promise: 'machine check' counts a vote that is about to move");
  if (!machines_may_switch_off (MEMBER (0)) || !machines_may_switch_off (MEMBER (3)))
    sim_fail ("promise: 'machine check' keeps a machine on that the volume does not need");
  pause_resync (false);
  history_finish ();
}

/* The replace cannot end without a third voter, so its new machine never gets a vote. */
static void
cancelled_replace_is_pruned (void)
{
  begin (SETUP_MACHINES, 3, 0);
  lose_machine (MEMBER (1));
  server_call (server, run_replace_machine, NULL);
  sim_sleep (5 * SECOND);
  machines_begin_drain (world.host, MEMBER (3));
  expect_exit (0);
  history_finish ();
}

static void
run_make_export (struct server *s, void *export)
{
  AUTO_MACHINE_ERROR why = { MACHINE_OK };
  uint64_t size = world.blocks / 2 * BLOCK;
  uint32_t token;

  if (strcmp (export, "/v/log") == 0)
    size = machine_log_size (size);
  if (!machine_create (member_spec (MEMBER (3), export), world.timeout, &size, &token, &why))
    sim_fail ("the export is not made: %s", why.text);
}

/* The EXPORT is all that an interrupted replace has left, when the volume had half its size. */
static void
drain_onto (const char *export)
{
  begin (SETUP_MACHINES, 3, 0);
  machines_begin_drain (world.host, MEMBER (0));
  dmioctl_kill (NULL);
  server_call (server, run_make_export, (void *)export);
  machines_begin_drain (world.host, MEMBER (0));
  expect_exit (0);
  history_finish ();
}

static void
drain_takes_a_blank_log (void)
{
  drain_onto ("/v/log");
}

static void
drain_takes_a_short_leg (void)
{
  drain_onto ("/v/leg");
}

/* A retired leg without data cannot have the right copy of a damaged block (Q13). */
static void
drain_takes_an_unwritten_leg (void)
{
  begin (SETUP_MACHINES, 3, 0);
  pause_resync (true);
  machines_begin_drain (world.host, MEMBER (0));
  sim_sleep (5 * SECOND);
  dmioctl_kill (NULL);
  server_call (server, user_remove, MEMBER (3));
  pause_resync (false);
  for (unsigned int i = 0; i < 3; i++)
    rot (MEMBER (i), OLD);
  read_all ();
  sim_sleep (5 * SECOND);
  machines_begin_drain (world.host, MEMBER (0));
  expect_exit (0);
  history_finish ();
}

/* A write that has failed leaves its copy of the log without the block with its number. */
static void
failing_machine_is_pruned (void)
{
  uint64_t offset;

  begin (SETUP_MACHINES, 3, 0);
  lose_machine (MEMBER (0));
  medium_poke (member_log (MEMBER (0), &offset), 2 * BLOCK, BLOCK, NULL);
  server_call (server, run_replace_machine, NULL);
  wait_until_whole ();
  history_finish ();
}

/* Its leg server may not hear that the connections have ended. */
static void
retired_machine_is_not_needed (void)
{
  begin (SETUP_MACHINES, 3, 0);
  fault_cut_off (MEMBER (0)->machine, sim_now + 15 * SECOND);
  write_and_flush (OLD);
  server_call (server, run_replace_machine, NULL);
  sim_sleep (15 * SECOND);
  history_finish ();
}

/* The other voters have no room to record its address. */
static void
witness_of_full_machines_is_found (void)
{
  begin (SETUP_MACHINES, 2, 1);
  server_call (server, run_replace_machine, NULL); /* later voters get blocks that are holes */
  wait_until_whole ();
  FOR_EACH_MEMBER (m)
    fault_fill (m, sim_now + SECOND);
  server_call (server, run_add_copy, NULL);
  stop ();
  sim_sleep (2 * SECOND);
  machines_begin_drain (world.host, MEMBER (1));
  expect_exit (0);
  history_finish ();
}

/* The configuration names only the first three voters. */
static void
restart_whole (void)
{
  stop ();
  faults_end ();
  start ();
  wait_until_whole ();
  history_finish ();
}

static void
room_for_a_voter_is_reserved_again (void)
{
  begin (SETUP_MACHINES, 2, 1);
  server_call (server, run_replace_machine, NULL);
  wait_until_whole ();
  for (unsigned int i = 0; i < 2; i++) {
    server_call (server, run_add_copy, NULL);
    server_call (server, user_remove_copy, MEMBER (world.num_members - 1));
  }
  FOR_EACH_MEMBER (m)
    fault_fill (m, sim_now + 100 * SECOND);
  server_call (server, run_add_copy, NULL);
  if (dm_log_voters (volume_log (server->volume)) != 4)
    sim_fail ("full machines cannot get another voter");
  restart_whole ();
}

/* The first two witnesses use up the room that was reserved. */
static void
no_voter_has_an_unknown_location (void)
{
  begin (SETUP_MACHINES, 2, 1);
  FOR_EACH_MEMBER (m)
    fault_fill (m, sim_now + 100 * SECOND);
  for (unsigned int i = 0; i < 2; i++) {
    server_call (server, run_add_copy, NULL);
    server_call (server, user_remove_copy, MEMBER (world.num_members - 1));
  }
  server_call (server, run_add_copy, NULL);
  restart_whole ();
}

static void
hold_first_claim (const struct connection *c, const struct command *command)
{
  if (c->client == race.claimant->process && strstr (c->export, "-south") != NULL)
    while (network_gate != NULL)
      sim_sleep (MSEC);
}

/* The old server makes the CHANGE after the claimant has opened the members. */
static void
take_over_after (void (*change) (struct server *s, void *unused))
{
  begin (SETUP_MACHINES, 3, 0);
  race.claimant = server_start ((struct start){ MEMBER (1)->machine, .takeover = true });
  network_gate = hold_first_claim;
  sim_sleep (100 * MSEC);
  server_call (server, change, NULL);
  sim_sleep (3 * SECOND);
  network_gate = NULL;
  server = race.claimant;
  if (!server_await_start (server))
    sim_fail ("it does not start: %s", server->refusal);
  wait_until_whole ();
  history_finish ();
}

static void
run_move_vote (struct server *s, void *unused)
{
  user_replace (s, MEMBER (2), false);
}

static void
takeover_finds_an_added_voter (void)
{
  take_over_after (run_add_copy);
}

static void
takeover_finds_a_new_machine (void)
{
  take_over_after (run_move_vote);
}

/* The first voter has the term and the generation of the others, and one voter fewer. */
static void
older_voter_hides_no_added_one (void)
{
  begin (SETUP_MACHINES, 3, 0);
  operator_back_up ();
  server_call (server, run_add_copy, NULL);
  wait_until_whole ();
  server_kill (server);
  operator_restore (MEMBER (0));
  sim_sleep (SECOND);
  server_update_line ();
  start ();
  history_finish ();
}

/* Its file system fills up between the opening of the new replica and the first claim. */
static void
full_machine_gets_its_label (void)
{
  begin (SETUP_MACHINES, 2, 1);
  operator_blank (MEMBER (2));
  while (names_on_drive (MEMBER (2)->drive, "/v/log.img.dmterm") == NULL)
    sim_sleep (10 * USEC);
  fault_fill (MEMBER (2), sim_now + 10 * SECOND);
  sim_sleep (11 * SECOND);
  history_finish ();
}

static void
destroyed_volume_stays_away (void)
{
  begin (SETUP_MACHINES, 3, 0);
  stop ();
  member_pull (MEMBER (0));
  machines_doom ();
  history_destroy ();
}

/* The files of a machine's replica, or a disk, are overwritten with those of IMAGE while in use. */
static void
roll_back (struct member *m, struct sim_drive *image)
{
  struct member old = *m;
  uint64_t offset;

  old.drive = image;
  m->is_meddled = m->may_be_rewritten = true;
  status_doubt (m, sim_now + 70 * SECOND);
  medium_copy (member_leg (m), member_leg (&old));
  medium_copy (member_log (m, &offset), member_log (&old, &offset));
}

static struct sim_drive *
take_image (const struct member *m)
{
  struct sim_drive *image = m->drive->disk != NULL ?
                              drive_new_disk (m->machine, 0) :
                              drive_new_file_system (m->machine, "/sim/image");

  drive_copy (image, m->drive);
  return image;
}

static void
check_caught_up (const struct member *m)
{
  sim_sleep (10 * SECOND);
  wait_until_whole ();
  if (!versions_match (OLD, leg_block (m, OLD)))
    sim_fail ("a leg that was rolled back is in sync with old data");
}

/* The disk is not pulled, and no request to it fails (L2). */
static void
disk_is_rolled_back_in_use (void)
{
  begin (SETUP_DISKS, 2, 0);
  sim_sleep (7 * SECOND);
  struct sim_drive *image = take_image (MEMBER (1));

  write_and_flush (OLD);
  sim_sleep (20 * SECOND);
  roll_back (MEMBER (1), image);
  write_and_flush (FAR);
  check_caught_up (MEMBER (1));
  history_finish ();
}

/* Nothing is written afterwards. */
static void
machine_is_rolled_back_in_use (void)
{
  begin (SETUP_MACHINES, 3, 0);
  sim_sleep (7 * SECOND);
  struct sim_drive *image = take_image (MEMBER (1));

  write_and_flush (OLD);
  sim_sleep (20 * SECOND);
  roll_back (MEMBER (1), image);
  sim_sleep (60 * SECOND); /* a clean mirror looks once a minute */
  check_caught_up (MEMBER (1));
  history_finish ();
}

/* The volume is so large that the samples of a start miss the block. */
static struct sim_drive *
begin_with_old_image (void)
{
  begin_with ((struct plan){ SETUP_MACHINES, .legs = 3, .blocks = 1024 });
  sim_sleep (7 * SECOND);
  struct sim_drive *image = take_image (MEMBER (1));

  write_and_flush (OLD);
  sim_sleep (20 * SECOND);
  return image;
}

/* Only the last commits of the server see it. */
static void
machine_is_rolled_back_before_a_stop (void)
{
  roll_back (MEMBER (1), begin_with_old_image ());
  stop ();
  start ();
  check_caught_up (MEMBER (1));
  history_finish ();
}

/* Its leg server goes on running, and so keeps its generation number. */
static void
machine_is_rolled_back_after_a_stop (void)
{
  struct sim_drive *image = begin_with_old_image ();

  stop ();
  roll_back (MEMBER (1), image);
  start ();
  check_caught_up (MEMBER (1));
  history_finish ();
}

static void
machine_is_rolled_back_before_a_crash (void)
{
  roll_back (MEMBER (1), begin_with_old_image ());
  server_kill (server);
  start ();
  check_caught_up (MEMBER (1));
  history_finish ();
}

/* The log has no majority until their copies are written again. */
static void
two_machines_are_rolled_back_in_use (void)
{
  begin_with ((struct plan){ SETUP_MACHINES, .legs = 3, .blocks = 1024 });
  sim_sleep (7 * SECOND);
  struct sim_drive *first = take_image (MEMBER (0)), *second = take_image (MEMBER (1));

  write_and_flush (OLD);
  sim_sleep (20 * SECOND);
  roll_back (MEMBER (0), first);
  roll_back (MEMBER (1), second);
  sim_sleep (60 * SECOND);
  check_caught_up (MEMBER (0));
  check_caught_up (MEMBER (1));
  history_finish ();
}

static void
keep_chunk_dirty (unsigned int seconds)
{
  for (const uint64_t end = sim_now + seconds * SECOND; sim_now < end; sim_sleep (SECOND / 5))
    write_and_flush (NEIGHBOUR);
}

/* No write in that time needs a commit. */
static void
roll_back_within_a_dirty_chunk (struct plan plan)
{
  begin_with (plan);
  keep_chunk_dirty (3);
  struct sim_drive *image = take_image (MEMBER (1));

  write_and_flush (OLD);
  keep_chunk_dirty (3);
  roll_back (MEMBER (1), image);
  keep_chunk_dirty (1);
  check_caught_up (MEMBER (1));
  history_finish ();
}

static void
busy_disk_is_rolled_back (void)
{
  roll_back_within_a_dirty_chunk ((struct plan){ SETUP_DISKS, .legs = 2 });
}

static void
busy_machine_is_rolled_back (void)
{
  roll_back_within_a_dirty_chunk ((struct plan){ SETUP_MACHINES, .legs = 3 });
}

static void
newest_copy_is_left_alone (void)
{
  begin (SETUP_MACHINES, 3, 0);
  write_and_flush (OLD);
  sim_sleep (7 * SECOND);
  operator_back_up ();
  machine_cut_power (MEMBER (2)->machine);
  write_and_flush (OLD);
  write_and_flush (FAR);
  stop ();
  machine_cut_power (MEMBER (0)->machine);
  operator_restore (MEMBER (1));
  machine_boot (MEMBER (2)->machine);
  sim_sleep (SECOND);
  try_start (world.host);
  history_finish ();
}

#define CASE(name) { #name, .run = (name) }

const struct scripted_case scripted_cases[] = {
  CASE (late_disk_serves_no_rot),
  CASE (late_disk_spreads_no_rot),
  CASE (late_disk_gets_its_log),
  CASE (disk_that_goes_during_a_start_is_missed),
  CASE (lapsed_log_is_not_believed),
  CASE (log_of_missing_leg_rules),
  CASE (returned_file_gets_its_checksums),
  CASE (power_cut_blesses_no_rot),
  CASE (takeover_keeps_checksums),
  CASE (flush_after_takeover_covers_old_writes),
  CASE (flush_after_restart_covers_old_writes),
  CASE (rot_after_partial_write_is_known),
  CASE (rot_after_trim_is_known),
  CASE (rot_beside_a_lost_journal_is_known),
  CASE (rot_on_two_machines_is_known),
  CASE (failed_partial_write_keeps_the_checksum),
  CASE (second_damage_is_reported_too),
  CASE (stale_leg_overrules_none),
  CASE (stale_leg_overrules_no_named_mirror),
  CASE (absent_copy_misses_no_checksum),
  CASE (waiting_trim_is_no_difference),
  CASE (takeover_costs_little),
  CASE (takeover_without_checksums_costs_little),
  CASE (dead_machine_costs_little),
  CASE (steps_in_series_on_files),
  CASE (steps_in_series_on_disks),
  CASE (steps_in_series_on_machines),
  { "steps_in_series_of_a_takeover", steps_in_series_of_a_takeover, .schedules = 3 },
  CASE (fragmented_leg_takes_few_round_trips),
  CASE (scattered_resync_shares_its_third),
  CASE (writes_cost_a_resync_no_flushes),
  CASE (file_gives_room_back),
  CASE (machine_gives_room_back),
  CASE (kill_costs_no_marks),
  CASE (full_files_keep_their_data),
  CASE (full_machines_keep_their_data),
  CASE (one_copy_with_room_keeps_checksums),
  CASE (crash_beside_a_full_copy_keeps_checksums),
  CASE (one_full_copy_costs_no_checksums),
  CASE (undone_block_is_reported),
  CASE (failed_fua_stops_no_later_write),
  CASE (machine_returns_after_failed_flush),
  CASE (kept_machine_tells_its_failed_flush),
  CASE (failed_flush_after_restart_is_no_damage),
  CASE (failed_flush_counts_for_all_of_a_disk),
  CASE (two_of_three_disks_stay_in_sync),
  CASE (disk_returns_under_its_link),
  CASE (disk_is_added_under_a_second_name),
  CASE (last_disk_is_no_new_leg),
  CASE (remove_leaves_a_stranger_alone),
  CASE (disk_returns_under_a_new_name),
  CASE (degraded_start_leaves_newer_leg_alone),
  CASE (bad_sample_refuses_no_start),
  CASE (checksums_decide_after_an_outage),
  CASE (checksum_of_a_sample_decides_after_an_outage),
  CASE (blank_witness_of_idle_mirror_is_renewed),
  CASE (torn_label_refuses_no_start),
  CASE (hung_machine_costs_one_timeout),
  CASE (hung_disk_keeps_its_log),
  CASE (hung_disk_gets_its_log),
  CASE (log_without_a_leg_is_found),
  CASE (cancelled_replace_leaves_the_log),
  CASE (stranger_is_not_taken_back),
  CASE (stranger_comes_during_a_start),
  CASE (start_leaves_a_clone_alone),
  CASE (two_clones_refuse_no_start),
  CASE (disk_that_goes_during_a_start_is_no_source),
  CASE (bad_first_sector_hides_no_disk),
  CASE (unreadable_leg_gets_no_rot),
  CASE (unreadable_machine_gets_no_rot),
  CASE (lost_block_stays_lost_after_a_crash),
  CASE (questioned_leg_is_the_last_source),
  CASE (search_leaves_a_clone_alone),
  CASE (refused_replace_leaves_a_clone_alone),
  CASE (new_disk_gets_its_log_beside_a_pulled_one),
  CASE (stranger_for_log_disk_is_left_alone),
  CASE (clone_of_spare_is_left_alone),
  CASE (former_twin_is_left_alone),
  CASE (last_disk_returns_under_a_new_name),
  CASE (quick_replug_is_noticed),
  CASE (added_disk_keeps_its_label),
  CASE (added_last_disk_tells_its_loss),
  CASE (replugged_disk_gets_what_it_missed),
  CASE (source_is_read_as_a_volume),
  CASE (source_is_read_from_an_outvoted_leg),
  CASE (damaged_label_is_mended),
  CASE (returned_disk_is_not_failed_again),
  CASE (file_that_goes_refuses_no_start),
  CASE (rot_beside_a_first_write_is_reported),
  CASE (stranger_for_unrecorded_log_is_left_alone),
  CASE (forked_log_file_refuses_no_start),
  CASE (forked_log_disk_is_added_again),
  CASE (stranger_for_checksums_is_left_alone),
  CASE (newest_disk_rules_after_a_start_without_it),
  CASE (two_machines_lose_their_state),
  CASE (partial_write_waits_for_checksums),
  CASE (write_undone_by_old_checksum_is_reported),
  CASE (write_in_flight_is_no_fault_of_a_kept_leg),
  CASE (suspended_host_serves_nothing_stale),
  CASE (living_server_is_left_alone),
  CASE (dead_server_is_taken_over),
  CASE (stopped_server_is_dead_without_a_device),
  CASE (one_of_two_hosts_takes_over),
  CASE (maintenance_loses_each_race),
  CASE (answering_server_gives_its_lease),
  CASE (takeover_is_promised_truly),
  CASE (needed_machine_stays_on),
  CASE (stuck_resync_is_promised_nothing),
  CASE (serving_machine_stays_on),
  CASE (moving_vote_keeps_machines_on),
  CASE (machines_grow_with_one_connection),
  CASE (machine_grows_after_failed_flush),
  CASE (growth_disputes_no_block),
  CASE (growth_rewrites_no_recovering_leg),
  CASE (enlarged_leg_gives_right_digests),
  CASE (stopped_volume_is_drained),
  CASE (drain_reports_missing_checksums),
  CASE (lost_journal_outlasts_a_start),
  CASE (cancelled_replace_is_pruned),
  CASE (drain_takes_a_blank_log),
  CASE (drain_takes_a_short_leg),
  CASE (drain_takes_an_unwritten_leg),
  CASE (failing_machine_is_pruned),
  CASE (retired_machine_is_not_needed),
  CASE (witness_of_full_machines_is_found),
  CASE (room_for_a_voter_is_reserved_again),
  CASE (no_voter_has_an_unknown_location),
  CASE (takeover_finds_an_added_voter),
  CASE (takeover_finds_a_new_machine),
  CASE (older_voter_hides_no_added_one),
  CASE (full_machine_gets_its_label),
  CASE (destroyed_volume_stays_away),
  CASE (killed_claimant_costs_only_time),
  CASE (suspended_claimant_fails),
  CASE (waking_claimant_keeps_its_majority),
  CASE (waking_claimant_loses_with_a_minority),
  CASE (stopped_claimant_blames_no_voter),
  CASE (dead_claimant_leaves_the_run),
  CASE (waiting_claimant_is_not_dead),
  CASE (fenced_leg_outlasts_a_dead_one),
  CASE (waiting_server_is_not_dead),
  CASE (lone_superblock_of_a_claimant_never_rules),
  CASE (server_that_is_back_keeps_its_lease),
  CASE (disk_is_rolled_back_in_use),
  CASE (machine_is_rolled_back_in_use),
  CASE (machine_is_rolled_back_before_a_stop),
  CASE (machine_is_rolled_back_after_a_stop),
  CASE (machine_is_rolled_back_before_a_crash),
  CASE (two_machines_are_rolled_back_in_use),
  CASE (busy_disk_is_rolled_back),
  CASE (busy_machine_is_rolled_back),
  CASE (last_disk_keeps_its_log_in_a_hang),
  CASE (returned_disk_may_flush_for_long),
  CASE (returned_file_may_flush_for_long),
  CASE (queued_writes_pass_a_hung_disk),
  CASE (inline_writes_pass_a_hung_file),
  CASE (abandoned_write_lands_on_no_newer_data),
  CASE (start_passes_a_hung_disk),
  CASE (caches_are_lost_during_a_start),
  CASE (hung_disk_is_given_up_for_a_file),
  CASE (hung_disk_is_not_given_up_for_a_hung_file),
  CASE (label_of_hung_disk_is_not_damaged),
  CASE (newest_copy_is_left_alone),
  CASE (entry_comes_before_its_data),
  CASE (takeover_merges_the_journals),
  CASE (lost_journal_leaves_a_doubt),
  CASE (overtaken_batch_replaces_no_record),
  CASE (servers_remember_a_flush),
  CASE (half_a_flush_is_none),
  CASE (flush_covers_the_journal),
  CASE (failing_log_costs_no_leg),
  CASE (lost_flush_of_log_is_reported),
  CASE (fence_of_log_covers_a_batch),
  CASE (checkpoints_make_no_connections),
  CASE (waiting_writes_share_a_batch),
  CASE (busy_servers_keep_their_batches),
  { "batch_takes_its_turn", batch_takes_its_turn, .schedules = 5 },
  CASE (slow_writes_share_no_batch),
  CASE (earlier_server_takes_its_writes),
  CASE (journal_is_the_exact_record),
  CASE (record_takes_over_from_the_journal),
  { .name = NULL },
};
