/* dmio
 * Copyright the dmio authors
 * SPDX-License-Identifier: BSD-3-Clause
 */

#include <config.h>

#include <errno.h>
#include <poll.h>
#include <sys/socket.h>
#include <sys/un.h>
#include <unistd.h>

#include <json-glib/json-glib.h>

#include "control/request.h"

#define LONGEST_ANSWER ((size_t)16 << 20)

int
request_connect (const char *path, int flags)
{
  struct sockaddr_un address = { .sun_family = AF_UNIX };

  if (g_strlcpy (address.sun_path, path, sizeof address.sun_path) >= sizeof address.sun_path) {
    errno = ENOENT; /* no socket can have such a path */
    return -1;
  }

  const int fd = socket (AF_UNIX, SOCK_STREAM | SOCK_CLOEXEC | flags, 0);

  if (fd == -1 || connect (fd, (struct sockaddr *)&address, sizeof address) == 0)
    return fd;

  const int err = errno;

  close (fd);
  errno = err;
  return -1;
}

/* A server that refuses a client says why and closes, so a failed send can have an answer. */
struct request
request_send (int fd, const char *method, GVariant *params)
{
  g_autofree char *json = json_gvariant_serialize_data (params, NULL);
  g_autofree char *text = g_strdup_printf (
    "{\"jsonrpc\":\"2.0\",\"id\":1,\"method\":\"%s\",\"params\":%s}", method, json);
  g_autoptr (GString) frame = g_string_new (NULL);
  struct request request = { fd, g_string_new (NULL), .frame = FRAME_CUT };

  frame_append (frame, text, strlen (text));
  if (fd != -1 && send (fd, frame->str, frame->len, MSG_NOSIGNAL) == -1) {
    request.failure = g_strdup_printf ("Error sending data: %m");
    shutdown (fd, SHUT_RD); /* what has arrived can still be read, but nothing is waited for */
  }
  return request;
}

static void
parse (struct request *request, const char *text, size_t length)
{
  g_autoptr (GError) error = NULL;
  GVariant *message = json_gvariant_deserialize_data (text, (gssize)length, NULL, &error);

  if (message != NULL)
    request->message = g_variant_take_ref (message);
  else if (request->failure == NULL)
    request->failure = g_strdup (error != NULL ? error->message : "no answer");
}

/* Read what has arrived.  False if more is to come. */
static bool
receive (struct request *request)
{
  char buffer[16384];
  const ssize_t n = recv (request->fd, buffer, sizeof buffer, 0);
  const int err = errno;
  GString *const received = g_string_append_len (request->received, buffer, MAX (n, 0));

  request->frame =
    frame_find (received->str, received->len, LONGEST_ANSWER, &request->begin, &request->length);
  if (request->frame == FRAME_CUT && (n > 0 || (n == -1 && (err == EAGAIN || err == EINTR))))
    return false;
  if (request->frame == FRAME_COMPLETE)
    parse (request, received->str + request->begin, request->length);
  else if (request->failure != NULL)
    return true;
  else if (request->frame == FRAME_WRONG)
    request->failure = g_strdup ("Invalid or missing Content-Length header from peer");
  else if (request->frame == FRAME_TOO_LONG)
    request->failure = g_strdup ("Invalid Content-Length received from peer");
  else if (n == -1)
    request->failure = g_strdup_printf ("Error receiving data: %s", g_strerror (err));
  else if (request->length > 0)
    request->failure = g_strdup_printf ("Failed to read %zu bytes", request->length);
  else
    request->failure = g_strdup ("No data to read from peer");
  return true;
}

void
request_collect (struct request *requests, unsigned int n, int64_t end)
{
  g_autofree struct pollfd *fds = g_new0 (struct pollfd, n + 1);
  unsigned int waiting = 0;

  for (unsigned int i = 0; i < n; i++) {
    fds[i] = (struct pollfd){ requests[i].fd, .events = POLLIN };
    waiting += fds[i].fd != -1;
  }
  while (waiting > 0) {
    const int64_t left = MAX (end - g_get_monotonic_time (), 0);
    const int ready =
      poll (fds, n, end == INT64_MAX ? -1 : (int)MIN ((left + 999) / 1000, INT_MAX));

    if (ready == 0 || (ready == -1 && errno != EINTR))
      break;
    for (unsigned int i = 0; i < n && ready > 0; i++)
      if (requests[i].fd != -1 && fds[i].revents != 0 && receive (&requests[i])) {
        fds[i].fd = -1;
        waiting--;
      }
  }
}

void
request_clear (struct request *request)
{
  g_string_free (request->received, TRUE);
  g_clear_pointer (&request->message, g_variant_unref);
  g_free (request->failure);
}
