/* dmio
 * Copyright the dmio authors
 * SPDX-License-Identifier: BSD-3-Clause
 */

/* The relay's end of the socket of the kernel's NBD driver, which only virtual machines have. */

#include <config.h>

#include <errno.h>
#include <string.h>
#include <sys/socket.h>
#include <unistd.h>

#include <linux/nbd.h>

#include "tool/attach/client.h"

#define LARGE 100000 /* more than the client receives at once, and less than a socket holds */

struct fixture {
  int kernel;
  struct client *client;
  char payload[LARGE];
};

static void
set_up (struct fixture *f, const void *unused)
{
  const struct timeval limit = { .tv_sec = 60 };
  int pair[2];

  g_assert_no_errno (socketpair (AF_UNIX, SOCK_STREAM, 0, pair));
  for (size_t i = 0; i < G_N_ELEMENTS (pair); i++) {
    g_assert_no_errno (setsockopt (pair[i], SOL_SOCKET, SO_RCVTIMEO, &limit, sizeof limit));
    g_assert_no_errno (setsockopt (pair[i], SOL_SOCKET, SO_SNDTIMEO, &limit, sizeof limit));
  }
  f->kernel = pair[0];
  f->client = socket_client_new (pair[1]);
  for (size_t i = 0; i < LARGE; i++)
    f->payload[i] = (char)g_test_rand_int ();
}

static void
tear_down (struct fixture *f, const void *unused)
{
  g_assert_cmpuint (f->client->requests.length, ==, 0);
  close (f->kernel);
  close (f->client->fd);
  f->client->ops->free (f->client);
}

/* TYPE has the flags in its upper half.  SENT bytes of the payload follow. */
static void
send_request (const struct fixture *f, uint32_t type, uint64_t offset, uint32_t count, size_t sent)
{
  struct nbd_request header = { .magic = GUINT32_TO_BE (NBD_REQUEST_MAGIC),
                                .type = GUINT32_TO_BE (type),
                                .from = GUINT64_TO_BE (offset),
                                .len = GUINT32_TO_BE (count) };

  memcpy (header.handle, &offset, sizeof header.handle);
  g_assert_cmpint (write (f->kernel, &header, sizeof header), ==, sizeof header);
  g_assert_cmpint (write (f->kernel, f->payload, sent), ==, sent);
}

static void
expect_request (struct fixture *f, uint32_t type, uint64_t offset, uint32_t count)
{
  g_autofree struct client_request *request = g_queue_pop_head (&f->client->requests);

  g_assert_nonnull (request);
  g_assert_cmpmem (request->handle.bytes, sizeof request->handle.bytes, &offset, sizeof offset);
  g_assert_cmpuint (request->type, ==, type & 0xffff);
  g_assert_cmpuint (request->flags, ==, type >> 16);
  g_assert_cmpuint (request->offset, ==, offset);
  g_assert_cmpuint (request->count, ==, count);
  if (request->type == NBD_CMD_WRITE)
    g_assert_cmpmem (request->data, count, f->payload, count);
  else
    g_assert_null (request->buffer);
  g_free (request->buffer);
}

static void
test_requests (struct fixture *f, const void *unused)
{
  send_request (f, NBD_CMD_READ, UINT64_C (1) << 40, 4096, 0);
  send_request (f, NBD_CMD_WRITE | NBD_CMD_FLAG_FUA, 512, 1024, 1024);
  send_request (f, NBD_CMD_TRIM, 8192, 1 << 30, 0);
  send_request (f, NBD_CMD_WRITE, 4096, LARGE, LARGE);
  f->client->ops->receive (f->client);
  expect_request (f, NBD_CMD_READ, UINT64_C (1) << 40, 4096);
  expect_request (f, NBD_CMD_WRITE | NBD_CMD_FLAG_FUA, 512, 1024);
  expect_request (f, NBD_CMD_TRIM, 8192, 1 << 30);
  expect_request (f, NBD_CMD_WRITE, 4096, LARGE);
  g_assert_false (f->client->has_gone);
}

static void
check_reply (struct fixture *f, uint16_t type, int error, size_t data_bytes)
{
  const struct client_reply reply = {
    .handle.bytes = "handle", .type = type, .error = error, .count = 4096, .data = f->payload
  };
  struct nbd_reply header;
  char sent[8192];

  f->client->ops->answer (f->client, &reply);
  g_assert_cmpint (read (f->kernel, sent, sizeof sent), ==, sizeof header + data_bytes);
  memcpy (&header, sent, sizeof header);
  g_assert_cmpuint (GUINT32_FROM_BE (header.magic), ==, NBD_REPLY_MAGIC);
  g_assert_cmpuint (GUINT32_FROM_BE (header.error), ==, error);
  g_assert_cmpmem (header.handle, sizeof header.handle, &reply.handle, sizeof reply.handle);
  g_assert_cmpmem (sent + sizeof header, data_bytes, f->payload, data_bytes);
}

static void
test_replies (struct fixture *f, const void *unused)
{
  check_reply (f, NBD_CMD_READ, 0, 4096);
  check_reply (f, NBD_CMD_READ, EIO, 0);
  check_reply (f, NBD_CMD_WRITE, 0, 0);
  check_reply (f, NBD_CMD_WRITE, ENOSPC, 0);
}

static void
test_disconnect (struct fixture *f, const void *unused)
{
  char byte;

  send_request (f, NBD_CMD_FLUSH, 0, 0, 0);
  send_request (f, NBD_CMD_DISC, 0, 0, 0);
  f->client->ops->receive (f->client);
  g_assert_true (f->client->has_gone);
  expect_request (f, NBD_CMD_FLUSH, 0, 0);
  f->client->ops->answer (f->client, &(struct client_reply){ .type = NBD_CMD_FLUSH });
  g_assert_cmpint (recv (f->kernel, &byte, sizeof byte, MSG_DONTWAIT), ==, -1);
}

/* No part of it may reach the volume. */
static void
test_torn_write (struct fixture *f, const void *unused)
{
  send_request (f, NBD_CMD_WRITE, 0, 4096, 100);
  g_assert_no_errno (shutdown (f->kernel, SHUT_RDWR));
  f->client->ops->receive (f->client);
  g_assert_true (f->client->has_gone);
  g_assert_cmpuint (f->client->requests.length, ==, 0);
}

int
main (int argc, char **argv)
{
  g_test_init (&argc, &argv, NULL);
  g_test_add ("/socket-client/requests", struct fixture, NULL, set_up, test_requests, tear_down);
  g_test_add ("/socket-client/replies", struct fixture, NULL, set_up, test_replies, tear_down);
  g_test_add ("/socket-client/disconnect", struct fixture, NULL, set_up, test_disconnect,
              tear_down);
  g_test_add ("/socket-client/torn-write", struct fixture, NULL, set_up, test_torn_write,
              tear_down);
  return g_test_run ();
}
