/* dmio
 * Copyright the dmio authors
 * SPDX-License-Identifier: BSD-3-Clause
 */

/* The kernel's NBD driver as the client of a relay.  It sends whole requests and always takes
 * replies, so these calls can block.
 */

#include <config.h>

#include <errno.h>
#include <string.h>
#include <sys/socket.h>

#include <linux/nbd.h>

#include "tool/attach/client.h"
#include "tool/die.h"

#define MAX_PAYLOAD (64 << 20)
/* One system call receives many small requests. */
#define INPUT_BYTES ((size_t)32 << 10)

struct socket_client {
  struct client client;
  size_t input_at, input_end; /* what has not been taken from the input */
  char input[INPUT_BYTES];
};

/* Returns how many of COUNT bytes there are in BUFFER now. */
static size_t
receive_some (struct socket_client *s, void *buffer, size_t count)
{
  if (s->input_at == s->input_end) {
    const bool is_large = count >= INPUT_BYTES;
    const ssize_t r = is_large ? recv (s->client.fd, buffer, count, MSG_WAITALL) :
                                 recv (s->client.fd, s->input, INPUT_BYTES, 0);

    if (r == 0 || (r == -1 && errno != EINTR))
      s->client.has_gone = true;
    if (r <= 0 || is_large)
      return MAX (r, 0);
    s->input_at = 0;
    s->input_end = r;
  }
  count = MIN (count, s->input_end - s->input_at);
  memcpy (buffer, s->input + s->input_at, count);
  s->input_at += count;
  return count;
}

static bool
receive_all (struct socket_client *s, void *buffer, size_t count)
{
  size_t done = 0;

  while (done < count && !s->client.has_gone)
    done += receive_some (s, (char *)buffer + done, count - done);
  return done == count;
}

static void
receive_request (struct socket_client *s)
{
  struct nbd_request header;

  if (!receive_all (s, &header, sizeof header))
    return;

  struct client_request request = { .type = GUINT32_FROM_BE (header.type) & 0xffff,
                                    .flags = GUINT32_FROM_BE (header.type) >> 16,
                                    .offset = GUINT64_FROM_BE (header.from),
                                    .count = GUINT32_FROM_BE (header.len) };

  memcpy (request.handle.bytes, header.handle, sizeof header.handle);
  if (GUINT32_FROM_BE (header.magic) != NBD_REQUEST_MAGIC ||
      (request.type <= NBD_CMD_WRITE && request.count > MAX_PAYLOAD))
    die ("the device has sent something that is no NBD request");
  if (request.type == NBD_CMD_WRITE) {
    request.buffer = request.data = g_malloc (request.count);
    receive_all (s, request.data, request.count);
  }
  if (request.type == NBD_CMD_DISC)
    s->client.has_gone = true;
  if (s->client.has_gone)
    g_free (request.buffer);
  else
    g_queue_push_tail (&s->client.requests, g_memdup2 (&request, sizeof request));
}

static void
receive (struct client *client)
{
  struct socket_client *s = (struct socket_client *)client;

  do
    receive_request (s);
  while (s->input_at < s->input_end && !client->has_gone);
}

static void
transmit (struct client *client, struct iovec header, struct iovec data)
{
  struct iovec parts[] = { header, data };
  const struct msghdr message = { .msg_iov = parts, .msg_iovlen = G_N_ELEMENTS (parts) };

  while (parts[0].iov_len + parts[1].iov_len > 0 && !client->has_gone) {
    ssize_t r = sendmsg (client->fd, &message, MSG_NOSIGNAL);

    if (r == -1 && errno != EINTR)
      client->has_gone = true;
    for (size_t i = 0; i < G_N_ELEMENTS (parts) && r > 0; i++) {
      const size_t n = MIN ((size_t)r, parts[i].iov_len);

      parts[i] = (struct iovec){ (char *)parts[i].iov_base + n, parts[i].iov_len - n };
      r -= (ssize_t)n;
    }
  }
}

static void
answer (struct client *client, const struct client_reply *reply)
{
  const bool has_data = reply->type == NBD_CMD_READ && reply->error == 0;
  struct nbd_reply header = { .magic = GUINT32_TO_BE (NBD_REPLY_MAGIC),
                              .error = GUINT32_TO_BE (reply->error) };

  memcpy (header.handle, reply->handle.bytes, sizeof header.handle);
  transmit (client, (struct iovec){ &header, sizeof header },
            has_data ? (struct iovec){ reply->data, reply->count } : (struct iovec){ NULL, 0 });
}

static void
free_client (struct client *client)
{
  g_free (client);
}

struct client *
socket_client_new (int socket)
{
  static const struct client_ops ops = { .receive = receive,
                                         .answer = answer,
                                         .free = free_client };
  struct socket_client *s = g_new0 (struct socket_client, 1);

  s->client = (struct client){ .ops = &ops, .fd = socket };
  return &s->client;
}
