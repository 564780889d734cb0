/* dmio
 * Copyright the dmio authors
 * SPDX-License-Identifier: BSD-3-Clause
 */

/* A host: the directories with its files, and what the program does for the commands of this layer.
 * A function of this layer that fails returns false or NULL, with a message in *ERROR.
 *
 *             configuration            state                   runtime
 *   root      /etc/dmio                /var/lib/dmio           /run/dmio
 *   others    $XDG_CONFIG_HOME/dmio    $XDG_STATE_HOME/dmio    $XDG_RUNTIME_DIR/dmio
 */

#ifndef DMIO_HOST_HOST_H
#define DMIO_HOST_HOST_H

#include <glib.h>
#include <stdint.h>

#include "config/refuse.h"

struct mirror;
struct own_server;

/* The thread that runs a command calls these. */
struct host_ops {
  /* A line for the user.  If it IS_FAILURE, the command goes on, but has failed in part. */
  void (*note) (void *context, const char *text, bool is_failure);
  /* The bytes of a resync.  ALL is 0 when the wait for it is over. */
  void (*progress) (void *context, uint64_t done, uint64_t all);

  /* Start a server with these PARAMETERS and a control socket.  It ends with the program at the
   * latest.  A refusal *IS_FOR_NOW if the last server is not known to be dead (Q12), or another is
   * just starting.
   */
  struct own_server *(*start_server) (void *context, const GPtrArray *parameters, bool *is_for_now,
                                      char **error);
  /* Returns when it has ended. */
  void (*stop_server) (struct own_server *s);
  const char *(*server_control) (const struct own_server *s);
  /* If it has ended by itself: its last message, to be freed with g_free.  Else NULL. */
  char *(*server_failure) (struct own_server *s);

  /* True if no server listens for MIRROR.  This does not wait. */
  bool (*is_stopped) (const struct mirror *mirror);
  /* Returns the result of METHOD at the socket CONTROL.  Unless it *IS_SENT, it has not run. */
  GVariant *(*call) (void *context, const char *control, const char *method, GVariant *params,
                     bool *is_sent, char **error);
  /* A server on another host has answered a call, perhaps with a final refusal.  May be NULL. */
  void (*answered) (enum refusal kind);
};

struct host {
  char *config, *state, *runtime, *devices; /* absolute paths, which need not exist */
  const struct host_ops *ops; /* NULL until the program sets it, which only commands need */
  void *context;
};

/* With the directories of root, but below ROOT; and with those of another user who runs this. */
extern struct host *host_new (const char *root);
extern struct host *host_new_for_user (void);
/* That of this process: below DMIO_ROOT if that is set, or else by its user. */
extern struct host *host_new_default (void);
extern void host_free (struct host *host);

typedef struct host Host;
G_DEFINE_AUTOPTR_CLEANUP_FUNC (Host, host_free)

/* See note in struct host_ops. */
extern void host_tell (const struct host *host, bool is_failure, const char *fmt, ...)
  G_GNUC_PRINTF (3, 4);
#define host_note(host, ...) host_tell (host, false, __VA_ARGS__)
#define host_fail(host, ...) host_tell (host, true, __VA_ARGS__)

#endif /* DMIO_HOST_HOST_H */
