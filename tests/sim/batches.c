/* dmio
 * Copyright the dmio authors
 * SPDX-License-Identifier: BSD-3-Clause
 */

/* See batches.h.  A case holds batches up at the gate of the network, and looks at what the next
 * server knows.  The oracle judges the rest.
 */

#include <config.h>

#include <errno.h>
#include <string.h>

#include "batches.h"
#include "inside.h"
#include "oracle.h"

#define MEMBER(i) (&world.members[i])
#define CHUNK_BLOCKS 16

/* Two blocks of the first chunk. */
#define ONE 3
#define OTHER 9

static struct server *server; /* the last that was started */

/* The gate.  Sets are of members. */
static struct gate {
  const struct server *of;                  /* whose batches are held */
  unsigned int held;                        /* those for these legs wait, */
  unsigned int left;                        /* but only so many */
  unsigned int claims_held;                 /* later servers cannot connect to these legs */
  unsigned int marks, batches, most_writes; /* that have arrived; the first as connections */
  unsigned int connections;                 /* that have arrived for batches to a leg */
  uint64_t delay;                           /* of each batch, */
  bool delays_others;                       /* or else of each other write */
  uint64_t busy_until[SIM_MAX_MACHINES];
} gate;

static bool
decode (const struct command *command, struct batch_message *m)
{
  return command != NULL && command->type == COMMAND_WRITE && command->offset == BATCH_OFFSET &&
         batch_decode (command->data, command->count, m);
}

bool
command_flushes (const struct command *command)
{
  struct batch_message m;

  return command->type == COMMAND_FLUSH || (decode (command, &m) && m.flushes);
}

static unsigned int
bit_of (const struct connection *c)
{
  FOR_EACH_MEMBER (m)
    if (m->machine == c->machine)
      return 1U << member_index (m);
  return 0;
}

/* A machine has one, so batches wait for each other. */
static void
await_processor (const struct sim_machine *machine)
{
  uint64_t *busy_until = &gate.busy_until[machine->number];

  *busy_until = MAX (*busy_until, sim_now) + gate.delay;
  sim_sleep (*busy_until - sim_now);
}

static void
pass_gate (const struct connection *c, const struct command *command)
{
  const bool is_for_leg = strstr (c->export, REPLICA_LEG) != NULL;
  const bool is_old = c->client == gate.of->process;
  struct batch_message m;

  gate.marks += command == NULL && strstr (c->export, REPLICA_MARK) != NULL;
  gate.connections += command == NULL && is_for_leg && strstr (c->export, BATCH_WORD) != NULL;
  while (command == NULL && is_for_leg && !is_old && strstr (c->export, BATCH_WORD) != NULL &&
         gate.claims_held & bit_of (c))
    sim_sleep (MSEC);
  if (is_for_leg && gate.delays_others && command != NULL && command->type == COMMAND_WRITE &&
      command->offset != BATCH_OFFSET)
    await_processor (c->machine);
  if (!is_for_leg || !is_old || !decode (command, &m) || m.batch.records.n == 0)
    return;
  gate.batches++;
  gate.most_writes = MAX (gate.most_writes, m.n);
  if (gate.delay != 0 && !gate.delays_others)
    await_processor (c->machine);
  if (gate.left == 0 || !(gate.held & bit_of (c)))
    return;
  for (gate.left--; gate.held & bit_of (c);)
    sim_sleep (MSEC);
}

static void
hold (unsigned int members, unsigned int n)
{
  gate.held = members;
  gate.left = n;
}

/*----------------------------------------------------------------------
 * Steps
 */

static void
start_on (struct sim_machine *host)
{
  machine_boot (host);
  server = server_start ((struct start){ host, .takeover = world.setup == SETUP_MACHINES });
}

static void
await_start (void)
{
  if (!server_await_start (server))
    sim_fail ("it does not start: %s", server->refusal);
}

static void
order (struct client_order wish)
{
  if (!server_call (server, client_write, &wish) || !wish.ok)
    sim_fail ("promise: block %u cannot be written", wish.block);
}

static void
begin_order (struct client_order wish)
{
  server_spawn (server, client_write, g_memdup2 (&wish, sizeof wish), "client");
  sim_sleep (20 * MSEC);
}

/* The first chunk is dirty afterwards, and its writes are flushed.  Outside of an act, the
 * simulator would draw a tiny cache, with which checksums are written all the time.
 */
static void
begin_with (struct plan plan)
{
  static struct act without_words;

  sim_locals ()->act = &without_words;
  plan.filled = 100;
  plan.chunk_blocks = CHUNK_BLOCKS;
  world_create (&plan);
  start_on (world.host);
  await_start ();
  sim_locals ()->act = NULL;
  sim_sleep (5 * SECOND);
  order ((struct client_order){ 0, 1, .flushes = true });
  gate = (struct gate){ .of = server };
  network_gate = pass_gate;
}

static void
begin (unsigned int legs)
{
  begin_with ((struct plan){ SETUP_MACHINES, .legs = legs, .witnesses = 3 - legs,
                             .blocks = 2 * CHUNK_BLOCKS });
}

/* On another host, so that the journal in memory does not help. */
static void
take_over (void)
{
  server_kill (server);
  start_on (MEMBER (2)->machine);
  await_start ();
  gate.held = 0;
}

static void
get_status (struct server *s, void *status)
{
  dm_mirror_get_status (volume_mirror (s->volume), status);
}

static struct dm_mirror_status
status_now (void)
{
  struct dm_mirror_status status;

  server_call (server, get_status, &status);
  return status;
}

/* No leg has lied, so none may be blamed. */
static void
finish (void)
{
  network_gate = NULL;
  gate.held = gate.claims_held = 0;
  server_call (server, client_read_all, NULL);
  sim_sleep (5 * SECOND);

  const struct dm_mirror_status status = status_now ();

  for (unsigned int i = 0; i < status.num_legs; i++)
    if (status.legs[i].wrong != 0 || status.lost != 0)
      sim_fail ("promise: a leg is blamed for a write that it was given (E4)");
  history_finish ();
}

struct knowledge {
  bool has_kept_journal, doubts_one;
  uint64_t dirty;
};

static void
look (struct server *s, void *k)
{
  *(struct knowledge *)k =
    (struct knowledge){ inside_has_kept_journal (s->volume), inside_doubts (s->volume, ONE),
                        inside_count_dirty (s->volume) };
}

static struct knowledge
knowledge (void)
{
  struct knowledge k = { 0 };

  server_call (server, look, &k);
  return k;
}

/*----------------------------------------------------------------------
 * The host dies while it sends
 */

/* The logs are slow, so the host dies while the servers are in the middle of the batch. */
void
entry_comes_before_its_data (void)
{
  uint64_t offset;

  begin (3);
  FOR_EACH_MEMBER (m)
    member_log (m, &offset)->fault.slow_until = sim_now + SECOND;
  begin_order ((struct client_order){ ONE, .count = 1 });
  FOR_EACH_MEMBER (m)
    member_log (m, &offset)->fault.slow_until = 0;
  take_over ();
  finish ();
}

void
takeover_merges_the_journals (void)
{
  begin (3);
  hold (1U << 0 | 1U << 2, 2);
  begin_order ((struct client_order){ ONE, .count = 1 });
  take_over ();
  if (!knowledge ().has_kept_journal)
    sim_fail ("promise: all caches were kept, but the journal does not count (E4)");
  finish ();
}

/* The only leg that has the write keeps its cache, and the log beside it does not. */
void
lost_journal_leaves_a_doubt (void)
{
  uint64_t offset;

  begin (3);
  hold (1U << 0 | 1U << 2, 2);
  begin_order ((struct client_order){ ONE, .count = 1 });
  server_kill (server);
  member_sums (MEMBER (1), &offset)->fault =
    (struct sim_fault){ SIM_READS, 100, EIO, .until = sim_now + SECOND };
  MEMBER (1)->has_had_errors = true;
  status_doubt (MEMBER (1), sim_now + SECOND);
  take_over ();
  if (knowledge ().has_kept_journal)
    sim_fail ("promise: the journal counts although that of a leg in sync is lost (E4)");
  finish ();
}

void
overtaken_batch_replaces_no_record (void)
{
  begin (3);
  hold (7, 3);
  begin_order ((struct client_order){ ONE, .count = 1 });
  order ((struct client_order){ OTHER, .count = 1 });
  gate.held = 0;
  server_await_idle (server);
  take_over ();
  finish ();
}

/* The new server has the logs, and waits for the legs, when the batch of the old one arrives. */
void
fence_of_log_covers_a_batch (void)
{
  uint64_t offset;

  begin (3);
  hold (1U << 1, 1);
  begin_order ((struct client_order){ ONE, .count = 1 });
  server_kill (server);
  gate.claims_held = 7;
  start_on (MEMBER (2)->machine);
  sim_sleep (SECOND);

  const struct sim_medium *log = member_log (MEMBER (1), &offset);
  const uint64_t version = log->version;

  gate.held = 0;
  sim_sleep (20 * MSEC);
  if (log->version != version)
    sim_fail ("promise: a batch of an earlier term has written a log (T2)");
  gate.claims_held = 0;
  await_start ();
  finish ();
}

/*----------------------------------------------------------------------
 * Flushes
 */

void
servers_remember_a_flush (void)
{
  begin (3);
  order ((struct client_order){ ONE, 1, .flushes = true });
  take_over ();
  if (knowledge ().doubts_one)
    sim_fail ("promise: a flushed block is in doubt although only its host has died (E4)");
  finish ();
}

void
half_a_flush_is_none (void)
{
  begin (3);
  order ((struct client_order){ ONE, .count = 1 });
  hold (1U << 1, 1);
  begin_order ((struct client_order){ .flushes = true });
  take_over ();
  if (!knowledge ().doubts_one)
    sim_fail ("promise: a block counts as flushed although one leg has not flushed it (E4)");
  finish ();
}

void
flush_covers_the_journal (void)
{
  uint64_t offset;

  begin (3);
  order ((struct client_order){ ONE, 1, .flushes = true });
  FOR_EACH_MEMBER (m)
    if (member_sums (m, &offset)->dirty != NULL)
      sim_fail ("promise: a flush has ended before the journal is durable (E4)");
  world_cut_all_power ();
  sim_sleep (SECOND); /* until the leg servers listen */
  start_on (world.host);
  await_start ();
  finish ();
}

/*----------------------------------------------------------------------
 * Batches that fail
 */

static void
fail_log (struct member *m, unsigned int kinds, uint64_t nsec)
{
  uint64_t offset;

  member_log (m, &offset)->fault = (struct sim_fault){ kinds, 100, EIO, .until = sim_now + nsec };
  m->has_had_errors = m->may_be_rewritten = true;
  status_doubt (m, sim_now + nsec);
}

void
failing_log_costs_no_leg (void)
{
  begin (3);
  fail_log (MEMBER (1), SIM_WRITES, SECOND);
  order ((struct client_order){ ONE, .count = 1 });
  if (status_now ().in_sync != 3)
    sim_fail ("promise: a leg is dropped since the log beside it has failed");
  finish ();
}

/* The error has passed when the parts of the batch are repeated. */
void
lost_flush_of_log_is_reported (void)
{
  begin (3);
  order ((struct client_order){ ONE, .count = 1 });
  network_latency = 100 * MSEC;
  fail_log (MEMBER (1), SIM_FLUSHES, 75 * MSEC);
  order ((struct client_order){ .flushes = true });
  network_latency = 0;

  const struct dm_mirror_status status = status_now ();

  if (status.in_sync != 3 || status.sum_copies == 3)
    sim_fail ("promise: the flush of a log has failed, and %u legs and %u copies stay in use (W6)",
              status.in_sync, status.sum_copies);
  finish ();
}

/*----------------------------------------------------------------------
 * What batches save
 */

void
checkpoints_make_no_connections (void)
{
  begin (3);
  for (unsigned int i = 0; i < 4; i++) {
    order ((struct client_order){ ONE, .count = 1 });
    sim_sleep (5 * SECOND);
    if (knowledge ().dirty != 0)
      sim_fail ("no checkpoint has ended");
  }
  if (gate.marks != 0)
    sim_fail ("bytes: checkpoints have made %u connections", gate.marks);
  finish ();
}

static void
write_at_once (unsigned int n)
{
  for (uint32_t i = 0; i < n; i++) {
    const struct client_order wish = { i, .count = 1 };

    server_spawn (server, client_write, g_memdup2 (&wish, sizeof wish), "client");
  }
  server_await_idle (server);
}

void
waiting_writes_share_a_batch (void)
{
  begin (3);
  network_latency = 200 * USEC;
  write_at_once (CHUNK_BLOCKS);
  network_latency = 0;
  if (gate.batches > 3 * CHUNK_BLOCKS / 2)
    sim_fail ("bytes: %u writes to 3 machines take %u batches", CHUNK_BLOCKS, gate.batches);
  take_over ();
  finish ();
}

#define ROUNDS 40

static void
write_in_rounds (struct server *s, void *wish)
{
  for (unsigned int i = 0; i < ROUNDS; i++)
    client_write (s, wish);
}

/* The servers wait for a processor, and not for their disks.  More connections would not help. */
void
busy_servers_keep_their_batches (void)
{
  begin (3);
  gate.delay = 3 * MSEC;
  gate.connections = 0;
  for (uint32_t i = 0; i < CHUNK_BLOCKS; i++) {
    const struct client_order wish = { i, .count = 1 };

    server_spawn (server, write_in_rounds, g_memdup2 (&wish, sizeof wish), "client");
    sim_sleep (700 * USEC);
  }
  server_await_idle (server);
  gate.delay = 0;
  if (gate.batches > ROUNDS * CHUNK_BLOCKS || gate.connections != 0)
    sim_fail ("bytes: %u writes to 3 machines take %u batches and %u more connections",
              ROUNDS * CHUNK_BLOCKS, gate.batches, gate.connections);
  finish ();
}

/* There are always more large writes than flow control lets pass (P1). */
void
batch_takes_its_turn (void)
{
  const uint32_t clients = 12, large = 3 * CHUNK_BLOCKS;

  begin_with ((struct plan){ SETUP_MACHINES, .legs = 3, .blocks = CHUNK_BLOCKS + clients * large });
  gate.delay = 100 * MSEC;
  gate.delays_others = true;
  for (uint32_t i = 0; i < clients; i++) {
    const struct client_order wish = { CHUNK_BLOCKS + i * large, .count = large };

    server_spawn (server, write_in_rounds, g_memdup2 (&wish, sizeof wish), "client");
  }
  sim_sleep (3 * SECOND);

  const uint64_t begun = sim_now;

  order ((struct client_order){ ONE, .count = 1 });
  if (sim_now > begun + 10 * SECOND)
    sim_fail ("promise: a small write waits %u s for later large ones",
              (unsigned int)((sim_now - begun) / SECOND));
  gate.delay = 0;
  server_await_idle (server);
  finish ();
}

/* In one batch, these writes would take so long that the leg times out (P1). */
void
slow_writes_share_no_batch (void)
{
  begin (3);
  network_latency = 200 * USEC;
  member_leg (MEMBER (1))->fault.slow_until = sim_now + 10 * SECOND;

  const uint64_t begun = sim_now;

  write_at_once (CHUNK_BLOCKS);
  network_latency = 0;
  if (gate.most_writes < 2 || sim_now > begun + 2 * SECOND)
    sim_fail ("promise: writes to a slow disk wait for each other, for %u ms",
              (unsigned int)((sim_now - begun) / MSEC));
  finish ();
}

/* The leg on the earlier server is written after the journals of the others, so those cover it. */
void
earlier_server_takes_its_writes (void)
{
  begin (3);
  network_earlier = 1U << MEMBER (0)->machine->number;
  sim_kill (MEMBER (0)->daemon);
  MEMBER (0)->has_lost_cache = true;
  status_doubt (MEMBER (0), sim_now);
  member_start_daemon (MEMBER (0));
  sim_sleep (60 * SECOND);
  order ((struct client_order){ 0, 1, .flushes = true });
  hold (1U << 1 | 1U << 2, 2);
  begin_order ((struct client_order){ ONE, .count = 1 });
  take_over ();
  if (!knowledge ().has_kept_journal)
    sim_fail ("promise: beside an earlier server, the journal does not count (E4)");
  finish ();
}

/*----------------------------------------------------------------------
 * The journal and the exact record (P4)
 */

#define WIDE_CHUNKS 64

static void
fail_leg (struct server *s, void *member)
{
  if (!user_fail (s, member))
    sim_fail ("a leg cannot be failed");
}

static void
sync_sums (struct server *s, void *unused)
{
  inside_sync_sums (s->volume);
}

/* Every fourth chunk is written while a leg is out, and coarse regions cover the others. */
static void
kill_with_coarse_regions (bool moves_tail)
{
  begin_with (
    (struct plan){ SETUP_FILES, .legs = 3, .blocks = WIDE_CHUNKS * CHUNK_BLOCKS, .is_wide = true });
  server_call (server, fail_leg, MEMBER (2));
  for (uint32_t chunk = 0; chunk < WIDE_CHUNKS; chunk += 4)
    order ((struct client_order){ chunk * CHUNK_BLOCKS, 1, .flushes = true });
  if (moves_tail)
    server_call (server, sync_sums, NULL);
  server_kill (server);
  start_on (world.host);
  await_start ();

  const uint64_t dirty = knowledge ().dirty;

  if (dirty != WIDE_CHUNKS / 4)
    sim_fail ("%s: %u chunks were written, and %u are dirty after a kill (P4)",
              dirty < WIDE_CHUNKS / 4 ? "promise" : "bytes", WIDE_CHUNKS / 4, (unsigned int)dirty);
  history_finish ();
}

void
journal_is_the_exact_record (void)
{
  kill_with_coarse_regions (false);
}

void
record_takes_over_from_the_journal (void)
{
  kill_with_coarse_regions (true);
}
