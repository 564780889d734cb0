/* dmio
 * Copyright the dmio authors
 * SPDX-License-Identifier: BSD-3-Clause
 */

#include <config.h>

#include <errno.h>
#include <sys/resource.h>
#include <sys/socket.h>
#include <unistd.h>

#include "control/control-socket.h"
#include "control/request.h"
#include "host/call.h"
#include "tool/die.h"
#include "tool/dmioctl-value.h"
#include "tool/rpc-client.h"

int
rpc_client_connect (const char *control, bool *is_denied)
{
  g_autofree char *status = control_socket_status_path (control);
  int fd = request_connect (control, SOCK_NONBLOCK);

  *is_denied = fd == -1 && errno == EACCES;
  if (*is_denied && status != NULL && (fd = request_connect (status, SOCK_NONBLOCK)) == -1 &&
      errno == ENOENT)
    errno = EACCES;
  return fd;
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

GVariant *
rpc_client_call (int fd, const char *control, unsigned int seconds, const char *method,
                 GVariant *params, char **error)
{
  g_autoptr (GVariant) owned = g_variant_ref_sink (params);
  struct request request = request_send (fd, method, owned);

  request_collect (
    &request, 1, seconds == 0 ? INT64_MAX : g_get_monotonic_time () + seconds * G_TIME_SPAN_SECOND);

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
    requests[i] = request_send (connect_for (answer), method, params);
    g_ptr_array_add (answers, answer);
  }
  request_collect (requests, mirrors->len, end);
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
