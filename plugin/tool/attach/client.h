/* dmio
 * Copyright the dmio authors
 * SPDX-License-Identifier: BSD-3-Clause
 */

/* The client of a relay is the kernel: its NBD driver, or FUSE. */

#ifndef DMIO_ATTACH_CLIENT_H
#define DMIO_ATTACH_CLIENT_H

#include <stdint.h>

#include <glib.h>

#define CMD_WRITE_ZEROES 6 /* only in the headers of Linux 6.12 and later */

union client_handle {
  char bytes[8];
  void *pointer;
};

/* From g_malloc.  Whoever takes it from the client frees it and its buffer, and answers once. */
struct client_request {
  union client_handle handle;
  uint16_t type, flags; /* as in NBD */
  uint64_t offset;
  uint32_t count;
  void *buffer, *data; /* of a write: memory from g_malloc, and the payload within it */
};

struct client_reply {
  union client_handle handle;
  uint16_t type;
  int error;      /* 0, EPERM, EIO, EINVAL or ENOSPC, which are the same in NBD and Linux */
  uint32_t count; /* as requested */
  void *data;     /* of a read */
};

struct client {
  const struct client_ops *ops;
  int fd;          /* to be polled for input */
  GQueue requests; /* received, oldest first; the relay takes them */
  bool has_gone;
};

struct client_ops {
  /* To be called when the descriptor is ready. */
  void (*receive) (struct client *client);
  /* Also after the client has gone. */
  void (*answer) (struct client *client, const struct client_reply *reply);
  /* The relay calls these, unless they are NULL, around each wait in which it does not poll the
   * descriptor.  Between them it leaves the client alone, which may go on receiving.
   */
  void (*begin_wait) (struct client *client);
  void (*end_wait) (struct client *client);
  /* After the client has gone, and all its requests are answered. */
  void (*free) (struct client *client);
};

/* socket-client.c: SOCKET is in NBD's transmission phase, with simple replies. */
extern struct client *socket_client_new (int socket);

/* file-client.c */

struct client_file {
  const char *path; /* its directory is the mount point */
  uint64_t size;
  bool is_read_only;
};

/* Mounts a FUSE file system with that one FILE, or exits.  The descriptor HANG_UP is closed as soon
 * as the file system has been unmounted and its last user has gone.
 */
extern struct client *file_client_new (const struct client_file *file, int hang_up);

#endif /* DMIO_ATTACH_CLIENT_H */
