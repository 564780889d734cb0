/* dmio
 * Copyright the dmio authors
 * SPDX-License-Identifier: BSD-3-Clause
 */

/* See network.h. */

#include <config.h>

#include <errno.h>
#include <poll.h>
#include <string.h>
#include <sys/socket.h>

#include "block-device/batch.h"
#include "network.h"

/* After so long, a server's kernel ends a connection whose other machine has gone. */
#define KEEP_ALIVE (60 * SECOND)

WRAP (getsockopt);
WRAP (setsockopt);
WRAP (shutdown);
WRAP (recv);

struct listener {
  struct sim_process *process;
  const struct nbdkit_plugin *plugin;
  const char *key, *value;
  bool is_ready;
  bool is_earlier; /* see network_earlier */
};

unsigned int network_timeout, network_late, network_earlier;
uint64_t network_latency;
void (*network_gate) (const struct connection *c, const struct command *command);
void (*network_before_send) (const struct command *command);

static struct listener *listeners[SIM_MAX_MACHINES]; /* the last of each machine */
static uint64_t cut_until[SIM_MAX_MACHINES][SIM_MAX_MACHINES];
static struct connection *connections; /* that their servers have not closed */
static uint64_t late_write_at;

void
network_reset (void)
{
  memset ((void *)listeners, 0, sizeof listeners);
  memset (cut_until, 0, sizeof cut_until);
  connections = NULL;
  network_late = network_earlier = 0;
  network_latency = 0;
  late_write_at = 0;
  network_gate = NULL;
  network_before_send = NULL;
}

/*----------------------------------------------------------------------
 * Cables
 */

void
network_cut (const struct sim_machine *a, const struct sim_machine *b, uint64_t until)
{
  if (a != b)
    cut_until[a->number][b->number] = cut_until[b->number][a->number] = until;
  sim_wake (cut_until, true);
}

bool
network_is_cut (const struct sim_machine *a, const struct sim_machine *b)
{
  return cut_until[a->number][b->number] > sim_now;
}

static bool
is_cut (const struct connection *c)
{
  return network_is_cut (c->client->machine, c->machine);
}

/* A message is on its way.  After the client has given the connection up, it may be lost. */
static bool
travel (const struct connection *c)
{
  if (network_latency > 0)
    sim_sleep (network_latency / 2);
  if (network_late > 0 && pick (0, 999) < network_late)
    sim_sleep (pick (0, 4000) * MSEC);
  else if (chance (30))
    sim_sleep (pick (1, 50) * USEC);
  while (is_cut (c)) {
    if (c->closed_at != 0 && chance (50))
      return false;
    sim_block (cut_until, cut_until[c->client->machine->number][c->machine->number], "a cable");
  }
  return true;
}

static void
end_for_client (struct connection *c)
{
  c->has_end = true;
  sim_fd_wake (&c->socket);
}

/*----------------------------------------------------------------------
 * Threads of a server
 */

static bool
is_served (const struct connection *c)
{
  return c->listener != NULL && c->listener->process->is_alive;
}

static bool
is_plain (const struct connection *c)
{
  return c->listener->plugin == plugin_of_a_file ();
}

static void
start_thread (struct connection *c, void *(*run) (void *), void *arg)
{
  c->busy++;
  sim_detach (sim_spawn (c->listener->process, run, arg, "nbdkit"));
}

static void *
end_thread (struct connection *c)
{
  if (--c->busy == 1 && c->closed_at != 0)
    sim_wake (&c->busy, true);
  return NULL;
}

static void *
greet (void *arg)
{
  struct connection *c = arg;

  if (!travel (c))
    return end_thread (c);
  network_on_event ("connection", c->machine);
  if (network_gate != NULL)
    network_gate (c, NULL);
  char *word = c->listener->is_earlier ? strstr (c->export, BATCH_WORD) : NULL;
  if (word != NULL) /* it is as unknown as any other */
    word[1] = '?';
  c->handle = plugin_open (c->listener->plugin, c->export, &c->offer);
  c->refusal = c->handle == NULL ? ENOENT : 0;
  c->has_greeting = travel (c);
  sim_fd_wake (&c->socket);
  return end_thread (c);
}

static void *
carry_out (void *arg)
{
  struct command *command = arg, **last;
  struct connection *c = command->connection;

  if (!travel (c))
    return end_thread (c);
  network_on_event ("request", c->machine);
  if (network_gate != NULL)
    network_gate (c, command);
  if (c->closed_at != 0 && command->type == COMMAND_WRITE) {
    if (chance (30))
      sim_sleep (pick (0, 1000 * network_timeout) * MSEC);
    if (is_plain (c) && sim_now > c->closed_at + network_timeout * SECOND * 2 / 3)
      return end_thread (c);
    sim_count ("a write arrives after the end of its connection");
  }
  c->running++;
  plugin_run (c->listener->plugin, c->handle, command);
  c->running--;
  if (c->closed_at != 0 && command->type == COMMAND_WRITE)
    late_write_at = sim_now;
  if (travel (c) && !c->has_end) {
    for (last = &c->answers; *last != NULL; last = &(*last)->next_answer)
      ;
    *last = command;
    sim_fd_wake (&c->socket);
    network_on_event ("reply", c->machine);
  }
  return end_thread (c);
}

static void *
hang_up (void *arg)
{
  struct connection *c = arg, **link = &connections;

  if (c->client->machine->is_off || !travel (c))
    sim_sleep (KEEP_ALIVE);
  while (c->busy > 1)
    sim_block (&c->busy, SIM_NEVER, "requests");
  if (c->handle != NULL)
    plugin_close (c->listener->plugin, g_steal_pointer (&c->handle));
  end_for_client (c);
  while (*link != c)
    link = &(*link)->next;
  *link = c->next;
  return NULL;
}

/*----------------------------------------------------------------------
 * Connections
 */

/* A machine that is on says that nobody is there. */
static void
reset_if_gone (struct connection *c)
{
  if (c->machine->is_off || c->machine->asleep_until > sim_now || is_cut (c))
    return;
  if (!c->has_greeting)
    c->refusal = ECONNREFUSED;
  end_for_client (c);
}

struct connection *
connection_open (const char *host, const char *export)
{
  struct connection *c = g_new0 (struct connection, 1);
  struct listener *l = NULL;

  for (unsigned int i = 0; i < SIM_MAX_MACHINES; i++)
    if (listeners[i] != NULL && strcmp (listeners[i]->process->machine->name, host) == 0)
      l = listeners[i];
  if (l == NULL)
    sim_fail ("there is no machine %s", host);
  c->socket.connection = c;
  c->client = sim_process ();
  c->machine = l->process->machine;
  c->export = g_strdup (export);
  if (!l->process->is_alive || !l->is_ready) {
    reset_if_gone (c);
    return c;
  }
  c->listener = l;
  c->next = connections;
  connections = c;
  start_thread (c, greet, c);
  return c;
}

void
connection_send (struct connection *c, struct command *command)
{
  command->connection = c;
  if (network_before_send != NULL)
    network_before_send (command);
  if (!is_served (c))
    reset_if_gone (c);
  else if (c->closed_at == 0)
    start_thread (c, carry_out, command);
}

void
connection_close (struct connection *c)
{
  if (c->closed_at != 0)
    return;
  c->closed_at = sim_now;
  if (is_served (c))
    start_thread (c, hang_up, c);
  else
    end_for_client (c);
}

short
connection_events (const struct connection *c)
{
  if (c->has_end)
    return POLLIN | POLLRDHUP;
  return c->has_greeting && c->closed_at == 0 && (c->answers != NULL || c->socket.position == 0) ?
           POLLIN :
           0;
}

void
network_note_end (const struct sim_process *process)
{
  for (struct connection **link = &connections, *c; (c = *link) != NULL;)
    if (c->listener->process != process)
      link = &c->next;
    else {
      *link = c->next;
      if (c->closed_at != 0)
        end_for_client (c);
      else
        reset_if_gone (c);
    }
}

bool
network_serves_the_dead (const struct sim_process *server)
{
  for (const struct connection *c = connections; c != NULL; c = c->next)
    if (c->listener->process == server && c->running > 0 && !c->client->is_alive)
      return true;
  return false;
}

bool
network_has_dead_client (void)
{
  for (const struct connection *c = connections; c != NULL; c = c->next)
    if (!c->client->is_alive)
      return true;
  return false;
}

uint64_t
network_last_late_write (void)
{
  return late_write_at;
}

bool
network_has_half_open (void)
{
  for (const struct connection *c = connections; c != NULL; c = c->next)
    if (c->closed_at != 0)
      return true;
  return false;
}

void
network_reset_connections (const struct sim_process *server)
{
  for (struct connection *c = connections; c != NULL; c = c->next)
    if (c->listener->process == server) {
      end_for_client (c);
      connection_close (c);
    }
}

/*----------------------------------------------------------------------
 * Sockets
 */

int
__wrap_getsockopt (int fd, int level, int name, void *value, socklen_t *length) /* NOLINT */
{
  *(int *)value = name == SO_DOMAIN ? AF_INET : 0;
  return 0;
}

int
__wrap_setsockopt (int fd, int level, int name, const void *value, socklen_t length)
{
  return 0;
}

int
__wrap_shutdown (int fd, int how)
{
  connection_close (sim_fd (fd)->connection);
  if (how == SHUT_RDWR)
    end_for_client (sim_fd (fd)->connection);
  return 0;
}

/* Only to see whether the server has ended a connection that was given up. */
ssize_t
__wrap_recv (int fd, void *data, size_t size, int flags)
{
  errno = EAGAIN;
  return sim_fd (fd)->connection->has_end ? 0 : -1;
}

/*----------------------------------------------------------------------
 * Servers
 */

static void *
start (void *arg)
{
  struct listener *l = arg;

  l->is_ready = plugin_start (l->plugin, l->key, l->value);
  if (!l->is_ready)
    sim_kill (l->process);
  return NULL;
}

static struct sim_process *
serve (struct sim_machine *machine, const struct nbdkit_plugin *plugin, const char *key,
       const char *value)
{
  struct listener *l = g_new (struct listener, 1);

  *l = (struct listener){ sim_process_new (machine->name, machine), plugin, key, value,
                          .is_earlier = network_earlier & 1U << machine->number };
  listeners[machine->number] = l;
  sim_detach (sim_spawn (l->process, start, l, "nbdkit"));
  return l->process;
}

struct sim_process *
network_serve_legs (struct sim_machine *machine, const char *directory)
{
  return serve (machine, plugin_of_legs (), "dir", directory);
}

struct sim_process *
network_serve_file (struct sim_machine *machine, const char *path)
{
  return serve (machine, plugin_of_a_file (), "file", path);
}

static bool
has_connections (const struct listener *l)
{
  for (const struct connection *c = connections; c != NULL; c = c->next)
    if (c->listener == l)
      return true;
  return false;
}

/* systemd does not wait for ever. */
static void *
stop (void *arg)
{
  struct listener *l = arg;
  const bool was_ready = l->is_ready;

  l->is_ready = false;
  network_reset_connections (l->process);
  for (unsigned int i = 0; i < 100 && has_connections (l); i++)
    sim_sleep (10 * MSEC);
  if (was_ready && !has_connections (l))
    plugin_stop (l->plugin);
  sim_kill (l->process);
  return NULL;
}

void
network_stop (struct sim_process *server)
{
  sim_detach (sim_spawn (server, stop, listeners[server->machine->number], "nbdkit"));
}
