/* dmio
 * Copyright the dmio authors
 * SPDX-License-Identifier: BSD-3-Clause
 */

/* Established connections to an NBD server: polling and closing them. */

#ifndef DMIO_NBD_CONNECTIONS_H
#define DMIO_NBD_CONNECTIONS_H

#include <poll.h>
#include <stdbool.h>
#include <stdint.h>

#include <libnbd.h>

#include "block-device/term.h"

/* What a server offers. */
struct nbdev_abilities {
  uint32_t max_transfer;        /* bytes of a command */
  bool flush, fua, zero, fast_zero, cache;
  bool block_status;            /* with base:allocation */
  bool multi_conn;
  unsigned int batch_writes;    /* see struct term_report */
};

/* What the server says about the export. */
struct nbdev_export {
  uint64_t size;                /* bytes */
  unsigned int block_size;      /* of requests, at least a sector */
  bool read_only, rotational;
  struct nbdev_abilities can;
  char mirror[1024];            /* see struct block_device; empty: none */
  bool is_leg_server;           /* then: */
  struct term_report report;
};

/* True if the exports are alike in all but rotational and the term. */
extern bool nbdev_same_export (const struct nbdev_export *a,
                               const struct nbdev_export *b);

/* All connections to one export.  Each shows the same export, and any can be
 * used for any command.  There is more than one only if the server allows that
 * (can.multi_conn).  An attempt makes nbdev_first_connections; for a leg server nbd-spread.c adds more.
 */
#define NBD_CONNECTIONS 16
struct nbdev_connections {
  unsigned int n;
  struct nbd_handle *nbd[NBD_CONNECTIONS];
  int fds[NBD_CONNECTIONS];     /* duplicates of their sockets, or -1; see
                                 * nbd-disconnect.c */
  struct nbdev_export export;
  uint64_t made_at;             /* clock_now when the first was ready */
};

/* A leg server has many volumes, and threads for each connection.  With two, a flush holds up no write.
 * A client without a term can do neither.
 */
static inline unsigned int
nbdev_first_connections (const struct nbdev_export *export)
{
  return !export->is_leg_server ? 4 : export->read_only ? 1 : 2;
}

/* Tell the server that the client disconnects, and close the connections.  No
 * command may be in flight.
 */
extern void nbdev_connections_close (struct nbdev_connections *connections);
extern void nbdev_connections_close_last (struct nbdev_connections *connections);

/* Close the connections without telling the server.  Over TCP, what the kernel
 * has not sent yet is thrown away.  Whether libnbd calls the completion
 * callbacks of commands in flight depends on its version, so end these commands
 * before (nbdev_abandon_commands).
 */
extern void nbdev_connections_abort (struct nbdev_connections *connections);

/* Close the connections without telling the server; the kernel still sends what
 * it has been given.
 */
extern void nbdev_connections_forget (struct nbdev_connections *connections);

/* Have the kernel throw away what it has not sent yet when the socket is closed. */
extern void nbdev_set_reset (int fd);

/* The events for which to poll the handle's socket. */
extern short nbdev_poll_events (struct nbd_handle *nbd);

/* Pass on to libnbd what poll has found on the handle's socket.  libnbd may call
 * the callbacks of commands.  False if the connection has failed or ended.
 */
extern bool nbdev_notify (struct nbd_handle *nbd, const struct pollfd *fd);
/* True if the connection has failed or ended. */
extern bool nbdev_has_failed (struct nbd_handle *nbd);

/* Milliseconds until UNTIL (clock_now), rounded up, for poll; at most a minute. */
extern int nbdev_poll_timeout (uint64_t until);

#endif /* DMIO_NBD_CONNECTIONS_H */
