/* dmio
 * Copyright the dmio authors
 * SPDX-License-Identifier: BSD-3-Clause
 */

/* The calling thread polls non-blocking sockets, and waits only for answers.  A request fits into
 * the buffer of a socket; if it does not, the server refuses it after reading its header.
 */

#include <config.h>

#include <errno.h>
#include <poll.h>
#include <sys/resource.h>
#include <sys/socket.h>
#include <sys/un.h>
#include <unistd.h>

#include "control/control-socket.h"
#include "control/frame.h"
#include "host/call.h"
#include "tool/die.h"
#include "tool/dmioctl-value.h"
#include "tool/rpc-client.h"

#define LONGEST_ANSWER ((size_t)16 << 20)

/* One call of a method. */
struct request {
  int fd; /* -1: nothing is sent */
  GString *received;
  enum frame frame;  /* what has been received so far */
  GVariant *message; /* the answer, if it is JSON */
  char *failure;     /* else why not; NULL if the time ran out */
};

static int
connect_to (const char *path)
{
  struct sockaddr_un address = { .sun_family = AF_UNIX };

  if (g_strlcpy (address.sun_path, path, sizeof address.sun_path) >= sizeof address.sun_path) {
    errno = ENOENT; /* no socket can have such a path */
    return -1;
  }

  const int fd = socket (AF_UNIX, SOCK_STREAM | SOCK_NONBLOCK | SOCK_CLOEXEC, 0);

  if (fd == -1 || connect (fd, (struct sockaddr *)&address, sizeof address) == 0)
    return fd;

  const int err = errno;

  close (fd);
  errno = err;
  return -1;
}

int
rpc_client_connect (const char *control, bool *is_denied)
{
  g_autofree char *status = control_socket_status_path (control);
  int fd = connect_to (control);

  *is_denied = fd == -1 && errno == EACCES;
  if (*is_denied && status != NULL && (fd = connect_to (status)) == -1 && errno == ENOENT)
    errno = EACCES;
  return fd;
}

/* A server that refuses a client says why and closes, so a failed send can have an answer. */
static struct request
send_request (int fd, const char *method, GVariant *params)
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
  size_t begin, length = 0;

  request->frame = frame_find (received->str, received->len, LONGEST_ANSWER, &begin, &length);
  if (request->frame == FRAME_CUT && (n > 0 || (n == -1 && (err == EAGAIN || err == EINTR))))
    return false;
  if (request->frame == FRAME_COMPLETE)
    parse (request, received->str + begin, length);
  else if (request->failure != NULL)
    return true;
  else if (request->frame == FRAME_WRONG)
    request->failure = g_strdup ("Invalid or missing Content-Length header from peer");
  else if (request->frame == FRAME_TOO_LONG)
    request->failure = g_strdup ("Invalid Content-Length received from peer");
  else if (n == -1)
    request->failure = g_strdup_printf ("Error receiving data: %s", g_strerror (err));
  else if (length > 0)
    request->failure = g_strdup_printf ("Failed to read %zu bytes", length);
  else
    request->failure = g_strdup ("No data to read from peer");
  return true;
}

/* Receive answers until END (g_get_monotonic_time).  An answer that has arrived in time counts,
 * however long this process takes to read it.
 */
static void
collect (struct request *requests, unsigned int n, int64_t end)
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
      if (fds[i].revents != 0 && receive (&requests[i])) {
        fds[i].fd = -1;
        waiting--;
      }
  }
}

/* Returns the result, or NULL; *REFUSAL is the message of the server's error, or NULL. */
static GVariant *
get_result (const struct request *request, char **refusal)
{
  GVariant *const message = request->message;
  const bool is_object = message != NULL && g_variant_is_of_type (message, G_VARIANT_TYPE_VARDICT);
  g_autoptr (GVariant) error = is_object ? value_get_object (message, "error") : NULL;

  *refusal = callee_refusal (error);
  die_set_refusal (callee_refusal_kind (error));
  return is_object ? value_get_object (message, "result") : NULL;
}

static void
request_clear (struct request *request)
{
  g_string_free (request->received, TRUE);
  g_clear_pointer (&request->message, g_variant_unref);
  g_free (request->failure);
}

GVariant *
rpc_client_call (int fd, const char *control, unsigned int seconds, const char *method,
                 GVariant *params, char **error)
{
  g_autoptr (GVariant) owned = g_variant_ref_sink (params);
  struct request request = send_request (fd, method, owned);

  collect (&request, 1,
           seconds == 0 ? INT64_MAX : g_get_monotonic_time () + seconds * G_TIME_SPAN_SECOND);

  GVariant *const result = get_result (&request, error);

  if (request.message == NULL)
    *error = g_strdup_printf ("%s: the server has ended the connection: %s", control,
                              request.failure ?: "Socket I/O timed out");
  else if (result == NULL && *error == NULL)
    *error = g_strdup_printf ("%s: the server has answered something else than an object", control);
  request_clear (&request);
  return result;
}

/*----------------------------------------------------------------------
 * Many servers at once
 */

static void
answer_free (void *data)
{
  struct answer *answer = data;

  g_clear_pointer (&answer->result, g_variant_unref);
  g_free (answer->error);
  g_free (answer);
}

/* Returns a socket; or -1, and completes ANSWER. */
static int
connect_for (struct answer *answer)
{
  bool is_denied;
  const int fd = rpc_client_connect (answer->mirror->control, &is_denied);

  answer->is_stopped = fd == -1 && (errno == ENOENT || errno == ECONNREFUSED);
  if (answer->is_stopped)
    answer->error = g_strdup ("is not running");
  else if (fd == -1)
    answer->error = g_strdup_printf ("does not answer: %s: %m", answer->mirror->control);
  return fd;
}

static void
complete (struct answer *answer, const struct request *request, double seconds)
{
  g_autofree char *refusal = NULL;

  answer->result = get_result (request, &refusal);
  if (answer->result != NULL || answer->error != NULL)
    return;
  if (request->frame == FRAME_TOO_LONG)
    answer->error = g_strdup ("answers without an end");
  else if (request->frame != FRAME_CUT)
    answer->error = g_strdup_printf ("gives no answer: %s", refusal ?: "no JSON-RPC");
  else if (request->failure != NULL)
    answer->error = g_strdup ("has ended the connection");
  else
    answer->error =
      g_strdup_printf ("does not answer within %g s: it hangs, or is starting", seconds);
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
rpc_client_ask_all (GPtrArray *mirrors, const char *method, double seconds)
{
  const int64_t end =
    g_get_monotonic_time () + (int64_t)(MIN (seconds, INT32_MAX) * G_USEC_PER_SEC);
  g_autoptr (GVariant) params = g_variant_ref_sink (g_variant_new ("a{sv}", NULL));
  g_autofree struct request *requests = g_new0 (struct request, mirrors->len + 1);
  GPtrArray *answers = g_ptr_array_new_with_free_func (answer_free);

  allow_sockets (mirrors->len);
  for (unsigned int i = 0; i < mirrors->len; i++) {
    struct answer *answer = g_new0 (struct answer, 1);

    answer->mirror = mirrors->pdata[i];
    requests[i] = send_request (connect_for (answer), method, params);
    g_ptr_array_add (answers, answer);
  }
  collect (requests, mirrors->len, end);
  for (unsigned int i = 0; i < mirrors->len; i++) {
    complete (answers->pdata[i], &requests[i], seconds);
    if (requests[i].fd != -1)
      close (requests[i].fd);
    request_clear (&requests[i]);
  }
  return answers;
}

GVariant *
rpc_client_status (const struct mirror *mirror, double seconds)
{
  g_autoptr (GPtrArray) one = g_ptr_array_new (), answers = NULL;

  g_ptr_array_add (one, (void *)mirror);
  answers = rpc_client_ask_all (one, "status", seconds);
  return g_steal_pointer (&((struct answer *)answers->pdata[0])->result);
}

bool
rpc_client_is_stopped (const struct mirror *mirror)
{
  struct answer answer = { .mirror = mirror };
  const int fd = connect_for (&answer);

  if (fd != -1)
    close (fd);
  g_free (answer.error);
  return answer.is_stopped;
}
