/* dmio
 * Copyright the dmio authors
 * SPDX-License-Identifier: BSD-3-Clause
 */

/* What the product uses of libnbd, on the connections of network.h. */

#include <config.h>

#include <errno.h>
#include <string.h>
#include <unistd.h>

#include "network.h"

struct nbd_handle {
  enum { CREATED, CONNECTING, READY, DEAD, CLOSED } state;
  struct connection *connection;
  int fd;
  struct command *flying;
};

static int last_errno;
static const char *last_error;

static int
failure (int error, const char *text)
{
  last_errno = error;
  last_error = text;
  return -1;
}

int
nbd_get_errno (void)
{
  return last_errno;
}

const char *
nbd_get_error (void)
{
  return last_error != NULL ? last_error : "";
}

/*----------------------------------------------------------------------
 * Handles
 */

struct nbd_handle *
nbd_create (void)
{
  return g_new0 (struct nbd_handle, 1);
}

void
nbd_close (struct nbd_handle *h)
{
  if (h != NULL && h->connection != NULL)
    close (h->fd);
  g_free (h);
}

int
nbd_set_uri_allow_local_file (struct nbd_handle *h, bool allow)
{
  return 0;
}

int
nbd_set_full_info (struct nbd_handle *h, bool request)
{
  return 0;
}

int
nbd_set_tls_psk_file (struct nbd_handle *h, const char *filename)
{
  return 0;
}

int
nbd_set_tls_username (struct nbd_handle *h, const char *username)
{
  return 0;
}

int
nbd_add_meta_context (struct nbd_handle *h, const char *name)
{
  return 0;
}

int
nbd_aio_connect_uri (struct nbd_handle *h, const char *uri)
{
  const char *host = strstr (uri, "://") + 3, *end = strchrnul (host, '/');
  g_autofree char *name = g_strndup (host, end - host);

  h->connection = connection_open (name, end + (*end == '/'));
  h->fd = sim_fd_new (&h->connection->socket);
  h->state = CONNECTING;
  return 0;
}

int
nbd_aio_disconnect (struct nbd_handle *h, uint32_t flags)
{
  return 0;
}

int
nbd_aio_get_fd (struct nbd_handle *h)
{
  return h->fd;
}

unsigned int
nbd_aio_get_direction (struct nbd_handle *h)
{
  return h->state == CONNECTING || h->state == READY ? LIBNBD_AIO_DIRECTION_READ : 0;
}

/* The whole handshake is one answer here. */
const char *
nbd_connection_state (struct nbd_handle *h)
{
  return h->state == CONNECTING ? "MAGIC.RECV_MAGIC" : "";
}

int
nbd_aio_is_ready (struct nbd_handle *h)
{
  return h->state == READY;
}

int
nbd_aio_is_dead (struct nbd_handle *h)
{
  return h->state == DEAD;
}

int
nbd_aio_is_closed (struct nbd_handle *h)
{
  return h->state == CLOSED;
}

/*----------------------------------------------------------------------
 * What the server offers
 */

int64_t
nbd_get_size (struct nbd_handle *h)
{
  return h->connection->offer.size;
}

int64_t
nbd_get_block_size (struct nbd_handle *h, int size_type)
{
  return size_type == LIBNBD_SIZE_MINIMUM ? h->connection->offer.minimum :
                                            h->connection->offer.maximum;
}

char *
nbd_get_export_description (struct nbd_handle *h)
{
  return g_strdup (h->connection->offer.description);
}

int
nbd_is_read_only (struct nbd_handle *h)
{
  return !h->connection->offer.can_write;
}

int
nbd_is_rotational (struct nbd_handle *h)
{
  return false;
}

int
nbd_can_flush (struct nbd_handle *h)
{
  return h->connection->offer.can_flush;
}

int
nbd_can_fua (struct nbd_handle *h)
{
  return h->connection->offer.can_write;
}

int
nbd_can_zero (struct nbd_handle *h)
{
  return h->connection->offer.can_write;
}

int
nbd_can_fast_zero (struct nbd_handle *h)
{
  return h->connection->offer.can_fast_zero;
}

int
nbd_can_cache (struct nbd_handle *h)
{
  return false;
}

int
nbd_can_meta_context (struct nbd_handle *h, const char *metacontext)
{
  return h->connection->offer.can_extents;
}

/* The requests of one connection overtake each other here, as those of several would. */
int
nbd_can_multi_conn (struct nbd_handle *h)
{
  return false;
}

/*----------------------------------------------------------------------
 * Commands
 */

static int64_t
send_command (struct nbd_handle *h, const struct command *wish, const void *data)
{
  const bool has_data = wish->type == COMMAND_READ || wish->type == COMMAND_WRITE;

  if (h->state != READY)
    return failure (ENOTCONN, "the connection has ended");
  if (wish->offset + wish->count > (uint64_t)h->connection->offer.size)
    return failure (EINVAL, "a request is out of bounds");
  if (wish->type != COMMAND_READ && wish->type != COMMAND_EXTENTS && nbd_is_read_only (h))
    return failure (EPERM, "the export is read-only");

  struct command *c = memcpy (g_malloc (sizeof *c), wish, sizeof *c);

  c->data = has_data ? g_malloc (c->count) : NULL;
  if (data != NULL)
    memcpy (c->data, data, c->count);
  c->next = h->flying;
  h->flying = c;
  connection_send (h->connection, c);
  return 1;
}

int64_t
nbd_aio_pread (struct nbd_handle *h, void *buf, size_t count, uint64_t offset,
               nbd_completion_callback completion_callback, uint32_t flags)
{
  return send_command (h,
                       &(struct command){ .type = COMMAND_READ,
                                          .offset = offset,
                                          .count = count,
                                          .buffer = buf,
                                          .completion = completion_callback },
                       NULL);
}

int64_t
nbd_aio_pwrite (struct nbd_handle *h, const void *buf, size_t count, uint64_t offset,
                nbd_completion_callback completion_callback, uint32_t flags)
{
  return send_command (
    h,
    &(struct command){
      .type = COMMAND_WRITE, flags, offset, count, .completion = completion_callback },
    buf);
}

int64_t
nbd_aio_zero (struct nbd_handle *h, uint64_t count, uint64_t offset,
              nbd_completion_callback completion_callback, uint32_t flags)
{
  return send_command (
    h,
    &(struct command){
      .type = COMMAND_ZERO, flags, offset, count, .completion = completion_callback },
    NULL);
}

int64_t
nbd_aio_flush (struct nbd_handle *h, nbd_completion_callback completion_callback, uint32_t flags)
{
  return send_command (
    h, &(struct command){ .type = COMMAND_FLUSH, .completion = completion_callback }, NULL);
}

int64_t
nbd_aio_block_status (struct nbd_handle *h, uint64_t count, uint64_t offset,
                      nbd_extent_callback extent_callback,
                      nbd_completion_callback completion_callback, uint32_t flags)
{
  return send_command (h,
                       &(struct command){ .type = COMMAND_EXTENTS,
                                          flags,
                                          offset,
                                          count,
                                          .extent = extent_callback,
                                          .completion = completion_callback },
                       NULL);
}

int64_t
nbd_aio_cache (struct nbd_handle *h, uint64_t count, uint64_t offset,
               nbd_completion_callback completion_callback, uint32_t flags)
{
  return failure (EINVAL, "the server has no cache command");
}

/* The callback has had its error. */
int
nbd_aio_command_completed (struct nbd_handle *h, uint64_t cookie)
{
  return 1;
}

static void
receive_answer (struct nbd_handle *h)
{
  struct command *c = h->connection->answers, **link = &h->flying;

  h->connection->answers = c->next_answer;
  while (*link != c)
    link = &(*link)->next;
  *link = c->next;
  if (c->error == 0 && c->type == COMMAND_READ)
    memcpy (c->buffer, c->data, c->count);
  if (c->error == 0 && c->type == COMMAND_EXTENTS)
    c->extent.callback (c->extent.user_data, LIBNBD_CONTEXT_BASE_ALLOCATION, c->offset, c->extents,
                        c->num_entries, &c->error);
  c->completion.callback (c->completion.user_data, &c->error);
  g_free (c->data);
  g_free (c);
}

static int
receive_greeting (struct nbd_handle *h)
{
  struct connection *c = h->connection;

  c->socket.position = 1;
  h->state = c->refusal == 0 && c->has_greeting ? READY : DEAD;
  if (h->state == READY)
    return 0;
  return c->refusal == ENOENT ? failure (ENOENT, "server has no export of that name") :
                                failure (ECONNREFUSED, "connect: Connection refused");
}

int
nbd_aio_notify_read (struct nbd_handle *h)
{
  if (h->state == CONNECTING)
    return receive_greeting (h);
  if (h->connection->answers != NULL)
    receive_answer (h);
  else if (h->connection->has_end) {
    h->state = CLOSED;
    for (struct command *c = g_steal_pointer (&h->flying); c != NULL; c = c->next)
      c->completion.callback (c->completion.user_data, &(int){ ENOTCONN });
    failure (0, "the server has closed the connection");
  }
  return 0;
}

int
nbd_aio_notify_write (struct nbd_handle *h)
{
  return 0;
}
