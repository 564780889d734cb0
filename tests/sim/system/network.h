/* dmio
 * Copyright the dmio authors
 * SPDX-License-Identifier: BSD-3-Clause
 */

/* NBD between simulated machines.  The product's client uses it through libnbd.c; a server is a
 * plugin of nbdkit in a process of its own.  A request travels, is carried out by a thread of the
 * server, and its answer travels back.  Either way may take long, and waits while the cable is cut.
 * A request whose connection has ended may still arrive.
 */

#ifndef DMIO_SIM_NETWORK_H
#define DMIO_SIM_NETWORK_H

#include <libnbd.h>

#include "descriptors.h"

/*----------------------------------------------------------------------
 * For a history
 */

/* The seconds after the end of its connection within which a plain server does a request, if at
 * all (S5).  And how many of a thousand messages take seconds.
 */
extern unsigned int network_timeout, network_late;

/* The nanoseconds that are added to each round trip. */
extern uint64_t network_latency;

/* The machines, a bit for each number, whose next leg servers are of a release without batches. */
extern unsigned int network_earlier;

/* NULL, or called in the server when a request arrives; it may wait.  COMMAND is NULL for the
 * greeting.
 */
struct connection;
struct command;
extern void (*network_gate) (const struct connection *c, const struct command *command);
/* NULL, or called in the client, before it sends a request. */
extern void (*network_before_send) (const struct command *command);

extern void network_reset (void);

/* An event of replay/events.h, at which others may run. */
extern void network_on_event (const char *name, const struct sim_machine *machine);

/* The address of a machine is nbd://NAME.  It serves a directory with the leg plugin, or one file
 * as any NBD server would.
 */
extern struct sim_process *network_serve_legs (struct sim_machine *machine, const char *directory);
extern struct sim_process *network_serve_file (struct sim_machine *machine, const char *path);

/* As at SIGTERM.  It ends soon. */
extern void network_stop (struct sim_process *server);

/* Nothing passes between the two until then. */
extern void network_cut (const struct sim_machine *a, const struct sim_machine *b, uint64_t until);
extern bool network_is_cut (const struct sim_machine *a, const struct sim_machine *b);

/* True while the server carries out a request of a process that has ended (S5). */
extern bool network_serves_the_dead (const struct sim_process *server);

/* True while a server has a connection to a process that has ended.  That lasts up to a minute. */
extern bool network_has_dead_client (void);

/* When a write has last been carried out after the end of its connection; or 0. */
extern uint64_t network_last_late_write (void);

/* A client has closed a connection, and its server has not yet. */
extern bool network_has_half_open (void);

/* The clients of the server find their connections reset; it may not know for a while. */
extern void network_reset_connections (const struct sim_process *server);

/*----------------------------------------------------------------------
 * For libnbd.c and descriptors.c
 */

enum command_type { COMMAND_READ, COMMAND_WRITE, COMMAND_ZERO, COMMAND_FLUSH, COMMAND_EXTENTS };

#define COMMAND_MAX_EXTENTS 64

struct command {
  struct command *next, *next_answer;
  struct connection *connection;
  enum command_type type;
  uint32_t flags; /* of libnbd */
  uint64_t offset, count;
  void *data; /* its own */
  uint32_t extents[2 * COMMAND_MAX_EXTENTS];
  size_t num_entries;
  int error;

  /* The client's. */
  void *buffer;
  nbd_extent_callback extent;
  nbd_completion_callback completion;
};

struct export_offer {
  int64_t size;
  uint32_t minimum, maximum;
  bool can_write, can_flush, can_fast_zero, can_extents;
  char *description;
};

struct connection {
  struct connection *next;
  struct sim_description socket;
  struct sim_process *client;
  struct sim_machine *machine; /* of the server */
  struct listener *listener;
  char *export;
  void *handle; /* of the plugin */

  /* What has reached the client. */
  bool has_greeting, has_end;
  int refusal; /* errno, with the greeting */
  struct export_offer offer;
  struct command *answers;

  uint64_t closed_at;   /* by the client; or 0 */
  unsigned int busy;    /* threads of the server */
  unsigned int running; /* those of them that are in the plugin with a request */
};

/* For the running process. */
extern struct connection *connection_open (const char *host, const char *export);
extern void connection_send (struct connection *c, struct command *command);
extern void connection_close (struct connection *c);

/* For poll. */
extern short connection_events (const struct connection *c);

/* A process has ended, which may be a server. */
extern void network_note_end (const struct sim_process *process);

/*----------------------------------------------------------------------
 * nbdkit.c: these run in the process of the server
 */

struct nbdkit_plugin;
extern const struct nbdkit_plugin *plugin_of_legs (void), *plugin_of_a_file (void);

/* False if it does not start. */
extern bool plugin_start (const struct nbdkit_plugin *plugin, const char *key, const char *value);
extern void plugin_stop (const struct nbdkit_plugin *plugin);

/* Returns the handle, or NULL. */
extern void *plugin_open (const struct nbdkit_plugin *plugin, const char *export,
                          struct export_offer *offer);
extern void plugin_run (const struct nbdkit_plugin *plugin, void *handle, struct command *command);
extern void plugin_close (const struct nbdkit_plugin *plugin, void *handle);

#endif /* DMIO_SIM_NETWORK_H */
