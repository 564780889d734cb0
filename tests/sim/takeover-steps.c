/* dmio
 * Copyright the dmio authors
 * SPDX-License-Identifier: BSD-3-Clause
 */

/* See takeover-steps.h.  As in series.c, one kind of step is made to take far longer than any
 * other. The *depth* of such a step is one more than that of the deepest which has ended before it
 * began. The oracle cannot follow a volume of a real size, so the case makes volumes of its own on
 * the machines, and each server reads back what the last one has written.
 *
 * A connection counts as one step, whatever its handshake takes.  Simulated servers allow only one
 * connection to an export at a time, so the second ones of real servers are not counted.
 */

#include <config.h>

#include <inttypes.h>
#include <string.h>

#include "cluster/machine.h"
#include "inspect/sidecar.h"
#include "takeover-steps.h"
#include "world.h"

#define STEP (50 * MSEC)
#define MACHINES 3
#define MIB (UINT64_C (1) << 20)
#define TIB (MIB << 20)

enum step { STEP_NONE, STEP_CONNECTION, STEP_REQUEST };

struct counts {
  unsigned int connections;           /* that the new server makes */
  unsigned int connections_in_series; /* of those */
  unsigned int round_trips;           /* of requests, in series */
};

struct shared_volume {
  const char *name;
  uint64_t size;
  bool is_busy; /* its next server is taken over while a chunk is dirty */
  char uuid[40];
  unsigned int writes; /* one for each of its servers */
};

/* A server of such a volume. */
struct contender {
  struct shared_volume *volume;
  struct sim_process *process;
  enum step slow;
  unsigned int steps, depth; /* of the slow ones that have ended before it serves */
  bool serves;
  bool is_ready; /* to be taken over */
};

static struct contender *latest;

/*----------------------------------------------------------------------
 * Servers
 */

static void
end_contender (void *contender, const char *text)
{
  sim_kill (((struct contender *)contender)->process);
  sim_yield ();
}

static struct volume *
assemble (struct contender *c)
{
  const struct volume_owner owner = { .message = quiet_owner.message,
                                      .taken_over = end_contender,
                                      .context = c };
  g_autoptr (GStrvBuilder) line = g_strv_builder_new ();
  g_autofree char *name = g_strconcat ("name=", c->volume->name, NULL);
  g_autofree char *uuid = g_strconcat ("volume=", c->volume->uuid, NULL), *error = NULL;

  FOR_EACH_MEMBER (m) {
    const char *machine = m->machine->name;
    g_autofree char *leg = g_strdup_printf ("region=nbd://%s/%s/leg", machine, c->volume->name);
    g_autofree char *log = g_strdup_printf ("log=nbd://%s/%s/log", machine, c->volume->name);

    g_strv_builder_add_many (line, leg, log, NULL);
  }
  g_strv_builder_add_many (line, name, "log-quorum=majority", NULL);
  if (c->volume->writes == 0)
    g_strv_builder_add_many (line, "init=clean", "integrity=on", NULL);
  else
    g_strv_builder_add_many (line, uuid, "takeover=yes", NULL);

  g_auto (GStrv) args = g_strv_builder_end (line);
  struct volume *v = volume_from_args ((const char *const *)args, &owner, &error);

  if (v != NULL)
    volume_quiesce (v);
  if (v == NULL || !volume_start_jobs (v, &error))
    sim_fail ("it does not start: %s", error);
  g_strlcpy (c->volume->uuid, dm_log_uuid (volume_log (v)), sizeof c->volume->uuid);
  return v;
}

static void
write_block (struct volume *v, uint64_t offset, int byte)
{
  unsigned char data[BLOCK];
  struct volume_outcome outcome;

  memset (data, byte, sizeof data);
  if (!volume_io_write (v, DM_IO_WRITE, 0, data, offset / SECTOR, BLOCK_SECTORS, &outcome))
    sim_fail ("a write fails");
}

static void
expect_block (struct volume *v, uint64_t offset, int byte)
{
  unsigned char expected[BLOCK], found[BLOCK];
  struct volume_outcome outcome;

  memset (expected, byte, sizeof expected);
  if (!volume_io_read (v, found, offset / SECTOR, BLOCK_SECTORS, &outcome) ||
      memcmp (found, expected, sizeof found) != 0)
    sim_fail ("wrong data: the write of the last server is lost");
}

/* Servers write the first two blocks in turn. */
static void *
serve (void *contender)
{
  struct contender *c = contender;
  struct volume *v = assemble (c);
  const int n = (int)c->volume->writes++;
  const uint64_t began = sim_now;

  c->serves = true;
  write_block (v, (uint64_t)(n % 2) * BLOCK, n + 1);
  if (sim_now - began > DM_LOG_READ_LEASE / 4)
    sim_fail ("steps: the first write waits, although all legs are fenced (Q6)");
  if (n > 0)
    expect_block (v, (uint64_t)((n - 1) % 2) * BLOCK, n);
  if (!c->volume->is_busy)
    sim_sleep (15 * SECOND);
  c->is_ready = true;
  sim_wake (c, true);
  return NULL;
}

/* Returns when it is ready. */
static const struct contender *
start_contender (struct shared_volume *volume, enum step slow)
{
  const uint64_t until = sim_now + 100 * SECOND;

  latest = g_new (struct contender, 1);
  *latest = (struct contender){ volume, sim_process_new ("contender", world.host), .slow = slow };
  sim_detach (sim_spawn (latest->process, serve, latest, "main"));
  while (!latest->is_ready)
    if (!sim_block (latest, until, "a takeover"))
      sim_fail ("hang: a takeover does not end");
  return latest;
}

static void
make_export (const struct member *m, const char *name, const char *role, uint64_t size)
{
  g_autofree char *spec = g_strdup_printf ("nbd://%s/%s%s", m->machine->name, name, role);
  AUTO_MACHINE_ERROR error = { MACHINE_OK };
  uint32_t token;

  if (!machine_create (spec, 0, &size, &token, &error))
    sim_fail ("%s is not made: %s", spec, error.text);
}

static void *
make_exports (void *shared_volume)
{
  const struct shared_volume *volume = shared_volume;

  FOR_EACH_MEMBER (m) {
    make_export (m, volume->name, REPLICA_LEG, volume->size);
    make_export (m, volume->name, REPLICA_LOG, machine_log_size (volume->size));
    for (struct sim_medium *file = m->drive->media; file != NULL; file = file->next)
      if (file != member_leg (m))
        file->leg = NULL; /* so the oracle leaves it alone */
  }
  return NULL;
}

/*----------------------------------------------------------------------
 * Counting
 */

static void
hold_up (const struct connection *to, const struct command *command)
{
  struct contender *c = latest;
  const unsigned int depth = c->depth + 1;

  if (to->client != c->process || c->serves ||
      c->slow != (command == NULL ? STEP_CONNECTION : STEP_REQUEST))
    return;
  if (command == NULL)
    sim_trace ("step %u: a connection to %s", depth, to->export);
  else
    sim_trace ("step %u: command %d to %s, for %" PRIu64 " bytes at %" PRIu64, depth,
               (int)command->type, to->export, command->count, command->offset);
  sim_sleep (STEP);
  if (c->serves)
    return;
  c->steps++;
  c->depth = MAX (c->depth, depth);
}

static void
expect_counts (struct shared_volume *volume, struct counts expected)
{
  start_contender (volume, STEP_NONE);
  network_gate = hold_up;

  const struct contender *connecting = start_contender (volume, STEP_CONNECTION);
  const struct contender *asking = start_contender (volume, STEP_REQUEST);

  network_gate = NULL;
  if (connecting->steps != expected.connections ||
      connecting->depth != expected.connections_in_series || asking->depth > expected.round_trips)
    sim_fail (
      "steps: a takeover of the %s %s volume makes %u connections, and waits for %u of them "
      "and for %u round trips; not %u, %u and at most %u",
      volume->is_busy ? "busy" : "idle", volume->name, connecting->steps, connecting->depth,
      asking->depth, expected.connections, expected.connections_in_series, expected.round_trips);
}

static void
take_over (const char *name, uint64_t size, unsigned int more_round_trips)
{
  struct shared_volume *volume = g_new (struct shared_volume, 1);

  *volume = (struct shared_volume){ name, .size = size };
  sim_join (sim_spawn (sim_process_new ("dmioctl", world.host), make_exports, volume, "main"));
  expect_counts (volume, (struct counts){ 21, 6, 102 + more_round_trips });
  volume->is_busy = true;
  expect_counts (volume, (struct counts){ 24, 7, 103 + more_round_trips });
  sim_kill (latest->process);
}

/* The bitmaps of a large volume are more than a new connection has in flight at a time, and so is
 * the directory of its checksums.  How their requests queue depends on the schedule.
 */
void
steps_in_series_of_a_takeover (void)
{
  world_create (
    &(struct plan){ SETUP_MACHINES, .legs = MACHINES, .blocks = 64, .chunk_blocks = 16 });
  take_over ("small", 256 * MIB, 0);
  take_over ("large", TIB, 3);
  history_finish ();
}
