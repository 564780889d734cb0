/* dmio
 * Copyright the dmio authors
 * SPDX-License-Identifier: BSD-3-Clause
 */

/* One thread polls sockets that do not block.  A request fits into the buffer of a new socket, so
 * only answers are waited for.
 */

#include <config.h>

#include <errno.h>
#include <poll.h>
#include <stdio.h>
#include <string.h>
#include <sys/resource.h>
#include <sys/socket.h>
#include <sys/un.h>
#include <unistd.h>

#include <json-glib/json-glib.h>

#include "control/control-socket.h"
#include "tool/rpc-client.h"
#include "tool/dmioctl-value.h"

#define LENGTH_HEADER "Content-Length:"
#define HEADER_END "\r\n\r\n"
#define LONGEST_ANSWER ((size_t)16 << 20)

static void
answer_free (void *data)
{
  struct answer *answer = data;

  g_clear_pointer (&answer->result, g_variant_unref);
  g_free (answer->error);
  g_free (answer);
}

static int
send_to (const char *path, const char *request)
{
  struct sockaddr_un address = { .sun_family = AF_UNIX };
  int fd, err;

  if (g_strlcpy (address.sun_path, path, sizeof address.sun_path) >= sizeof address.sun_path) {
    errno = ENAMETOOLONG;
    return -1;
  }
  fd = socket (AF_UNIX, SOCK_STREAM | SOCK_NONBLOCK | SOCK_CLOEXEC, 0);
  if (fd == -1)
    return -1;
  /* A server that refuses a client says why, and closes. */
  if (connect (fd, (struct sockaddr *)&address, sizeof address) == 0 &&
      (send (fd, request, strlen (request), MSG_NOSIGNAL) != -1 || errno == EPIPE))
    return fd;
  err = errno;
  close (fd);
  errno = err;
  return -1;
}

/* Returns a socket, or -1 with errno.  Another user's server may have one for its status. */
static int
send_request (const char *control, const char *request)
{
  g_autofree char *status = control_socket_status_path (control);
  int fd = send_to (control, request);

  if (fd == -1 && errno == EACCES && status != NULL && (fd = send_to (status, request)) == -1 &&
      errno == ENOENT)
    errno = EACCES;
  return fd;
}

static bool
is_nobody_there (int err)
{
  return err == ENOENT || err == ECONNREFUSED || err == ENAMETOOLONG;
}

static int
ask (struct answer *answer, const char *request)
{
  const int fd = send_request (answer->mirror->control, request);

  if (fd != -1)
    return fd;
  answer->is_stopped = is_nobody_there (errno);
  answer->error = answer->is_stopped ?
                    g_strdup ("is not running") :
                    g_strdup_printf ("does not answer: %s: %m", answer->mirror->control);
  return -1;
}

static void
parse (struct answer *answer, const char *text, size_t length)
{
  GVariant *floating = json_gvariant_deserialize_data (text, (gssize)length, "a{sv}", NULL);
  g_autoptr (GVariant) message = floating != NULL ? g_variant_take_ref (floating) : NULL;
  g_autoptr (GVariant) problem = NULL;
  const char *why;

  if (message != NULL) {
    answer->result = g_variant_lookup_value (message, "result", G_VARIANT_TYPE_VARDICT);
    problem = g_variant_lookup_value (message, "error", G_VARIANT_TYPE_VARDICT);
  }
  why = problem != NULL ? value_get_string (problem, "message") : NULL;
  if (answer->result == NULL)
    answer->error = g_strdup_printf ("gives no answer: %s", why != NULL ? why : "no JSON-RPC");
}

/* Append what has come to RECEIVED.  False if more is to come. */
static bool
receive (struct answer *answer, int fd, GString *received)
{
  char buffer[16384];
  const ssize_t n = recv (fd, buffer, sizeof buffer, 0);
  const char *header, *body;
  uint64_t length;

  if (n == -1 && (errno == EAGAIN || errno == EINTR))
    return false;
  if (n <= 0 || received->len > LONGEST_ANSWER) {
    answer->error = g_strdup (n <= 0 ? "has ended the connection" : "answers without an end");
    return true;
  }
  g_string_append_len (received, buffer, n);
  header = strstr (received->str, LENGTH_HEADER);
  body = header != NULL ? strstr (header, HEADER_END) : NULL;
  if (body == NULL)
    return false;
  body += strlen (HEADER_END);
  length = g_ascii_strtoull (header + strlen (LENGTH_HEADER), NULL, 10);
  if (length > received->len - (body - received->str))
    return false;
  parse (answer, body, length);
  return true;
}

/* Take answers until END (g_get_monotonic_time), and close the sockets of those that are complete.
 * What has come in time counts, however long this process takes to read it.
 */
static void
collect (GPtrArray *answers, struct pollfd *fds, int64_t end)
{
  g_autoptr (GPtrArray) received = g_ptr_array_new ();
  unsigned int waiting = 0;

  for (unsigned int i = 0; i < answers->len; i++) {
    g_ptr_array_add (received, g_string_new (NULL));
    waiting += fds[i].fd != -1;
  }
  while (waiting > 0) {
    const int64_t left = MAX (end - g_get_monotonic_time (), 0);
    const int ready = poll (fds, answers->len, (int)MIN ((left + 999) / 1000, INT32_MAX));

    if (ready == 0 || (ready == -1 && errno != EINTR))
      break;
    for (unsigned int i = 0; i < answers->len && ready > 0; i++)
      if (fds[i].revents != 0 && receive (answers->pdata[i], fds[i].fd, received->pdata[i])) {
        close (fds[i].fd);
        fds[i].fd = -1;
        waiting--;
      }
  }
  for (unsigned int i = 0; i < answers->len; i++)
    g_string_free (received->pdata[i], TRUE);
}

/* The usual limit is 1024 open files, for the sake of select. */
static void
allow_sockets (unsigned int n)
{
  struct rlimit limit;

  if (getrlimit (RLIMIT_NOFILE, &limit) == 0 && limit.rlim_cur / 2 < n) {
    limit.rlim_cur = limit.rlim_max;
    setrlimit (RLIMIT_NOFILE, &limit); /* or else some answers say that files have run out */
  }
}

GPtrArray *
survey (GPtrArray *mirrors, const char *method, double seconds)
{
  const int64_t end =
    g_get_monotonic_time () + (int64_t)(MIN (seconds, INT32_MAX) * G_USEC_PER_SEC);
  g_autofree char *message =
    g_strdup_printf ("{\"jsonrpc\":\"2.0\",\"id\":1,\"method\":\"%s\",\"params\":{}}", method);
  g_autofree char *request =
    g_strdup_printf (LENGTH_HEADER " %zu" HEADER_END "%s", strlen (message), message);
  struct pollfd *fds = g_new0 (struct pollfd, mirrors->len + 1);
  GPtrArray *answers = g_ptr_array_new_with_free_func (answer_free);

  allow_sockets (mirrors->len);
  for (unsigned int i = 0; i < mirrors->len; i++) {
    struct answer *answer = g_new0 (struct answer, 1);

    answer->mirror = mirrors->pdata[i];
    fds[i] = (struct pollfd){ .fd = ask (answer, request), .events = POLLIN };
    g_ptr_array_add (answers, answer);
  }
  collect (answers, fds, end);
  for (unsigned int i = 0; i < answers->len; i++)
    if (fds[i].fd != -1) {
      struct answer *answer = answers->pdata[i];

      answer->error =
        g_strdup_printf ("does not answer within %g s: it hangs, or is starting", seconds);
      close (fds[i].fd);
    }
  g_free (fds);
  return answers;
}

GVariant *
survey_status (const struct mirror *mirror, double seconds)
{
  g_autoptr (GPtrArray) one = g_ptr_array_new (), answers = NULL;

  g_ptr_array_add (one, (void *)mirror);
  answers = survey (one, "status", seconds);
  return g_steal_pointer (&((struct answer *)answers->pdata[0])->result);
}

bool
survey_is_stopped (const struct mirror *mirror)
{
  const int fd = send_request (mirror->control, "");

  if (fd != -1)
    close (fd);
  return fd == -1 && is_nobody_there (errno);
}
