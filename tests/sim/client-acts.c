/* dmio
 * Copyright the dmio authors
 * SPDX-License-Identifier: BSD-3-Clause
 */

/* Acts that use the mirror, or let time pass. */

#include <config.h>

#include "oracle.h"

/* Servers that have been taken over keep their clients. */
struct server *
server_for_clients (unsigned int older)
{
  for (struct server *s = world.servers + world.num_servers; s-- > world.servers;)
    if (s->process->is_alive && s->volume != NULL && !s->is_stopping && !s->start.is_maintenance &&
        older-- == 0)
      return s;
  return NULL;
}

static void
connect_to (struct server *s, void (*run) (struct server *s, void *arg))
{
  if (s == NULL)
    return;
  act_strikes ("a client connects");
  if (choose_flag ("background", true))
    server_spawn (s, run, NULL, "client");
  else
    server_call (s, run, NULL);
}

static void
client (void)
{
  connect_to (server_for_clients (choose_number ("older-server", 0, 0, MAX_SERVERS, 0)),
              client_run);
}

static void
read_all (void)
{
  struct server *s = server_current ();

  connect_to (s != NULL && !s->start.is_maintenance ? s : NULL, client_read_all);
}

static void
sleep_a_while (void)
{
  act_strikes ("time passes");
  sim_sleep (choose_time ("for", SECOND, pick (0, 8000) * MSEC));
}

static void
wait_for_start (void)
{
  if (server_alive () == NULL)
    return;
  act_strikes ("the user waits for a start");
  server_await_start (server_alive ());
}

static void
wait_until_idle (void)
{
  if (server_current () == NULL)
    return;
  act_strikes ("the user waits for clients and commands");
  server_await_idle (server_current ());
}

static void
run_wait (struct server *s, void *unused)
{
  act_strikes ("dmioctl wait");
  user_wait (s, choose_time ("within", 20 * SECOND, (chance (70) ? 3 : 20) * SECOND) / SECOND);
}

static void
wait_until_whole (void)
{
  if (server_current () != NULL)
    server_call (server_current (), run_wait, NULL);
}

static void
rest (void)
{
  struct server *s = server_current ();

  if (s == NULL)
    return;
  act_strikes ("the user leaves the mirror alone");
  server_await_idle (s);

  const uint32_t since = tick ();
  const bool was_whole = status_is_whole ();

  sim_sleep (62 * SECOND);
  for (uint32_t b = 0; b < world.blocks; b++)
    if (blocks[b].written > since || blocks[b].is_lied || blocks[b].is_bad)
      return;
  if (was_whole && server_current () == s && status_suffices (s, since) && status_is_whole () &&
      s->losses == 0 && !s->start.readonly && !(world.is_paused && world.is_reconciling))
    oracle_rested ();
}

const struct act_kind client_acts[] = {
  { "client", client, 0, { 0, 0, 0 } },
  { "read-all", read_all, 0, { 4, 4, 4 } },
  { "sleep", sleep_a_while, 0, { 0, 0, 0 } },
  { "wait", sim_events_wait, 0, { 0, 0, 0 } },
  { "wait-for-start", wait_for_start, 0, { 1, 1, 1 } },
  { "wait-until-idle", wait_until_idle, 0, { 0, 0, 0 } },
  { "wait-until-whole", wait_until_whole, 0, { 6, 6, 6 } },
  { "rest", rest, 0, { 1, 1, 1 } },
  { .run = NULL },
};
