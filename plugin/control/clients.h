/* dmio
 * Copyright the dmio authors
 * SPDX-License-Identifier: BSD-3-Clause
 */

/* The NBD connections of this server, for the status.  Any thread can call these functions. */

#ifndef DMIO_CONTROL_CLIENTS_H
#define DMIO_CONTROL_CLIENTS_H

#include <glib.h>
#include <sys/types.h>

/* The other end of a connection. */
struct client {
  pid_t pid;        /* on a Unix socket, if this process can see it; else 0 */
  int64_t uid;      /* likewise, or -1 */
  char program[32]; /* the name of that process, or empty */
  char address[64]; /* of its host, over TCP; or empty */
};

/* HANDLE identifies the connection.  This module takes it over, and frees it with END. */
extern void clients_add (void *handle, GDestroyNotify end, const struct client *client);
extern void clients_remove (void *handle);
extern void clients_remove_all (void);

/* A list, floating, with one object for each process or host but the process EXCEPT. */
extern GVariant *clients_as_variant (pid_t except);

#endif /* DMIO_CONTROL_CLIENTS_H */
