/* dmio
 * Copyright the dmio authors
 * SPDX-License-Identifier: BSD-3-Clause
 */

/* A server for JSON-RPC 2.0.  jsonrpc-glib's own is not used: it aborts the process on
 * some malformed messages, never answers others, accepts messages so large that the
 * JSON parser overflows the stack, and keeps a thread for each client that does not
 * read.
 *
 * Each connection has a GSource that watches its socket.  The connection is freed when
 * it is closed, which destroys the source, and all its calls are answered.  Connections
 * take turns, one request each.  Nothing more is read from one while too many calls are
 * under way or the client does not read its answers.
 *
 * No client can lock out the others.  Listeners, which have called a method that waits,
 * get only a part of the connections.  If all are taken, an idle one of the rest is
 * closed for the next client.
 *
 * No locks: everything happens in one thread.
 */

#include <config.h>

#include <errno.h>
#include <fcntl.h>
#include <sys/resource.h>
#include <sys/socket.h>
#include <unistd.h>

#include <glib-unix.h>

#include "control/frame.h"
#include "control/rpc.h"

/* dmio-control(7) states these limits. */
#define MAX_CONNECTIONS 256
/* Calls of waiting_methods on one connection; more are refused. */
#define MAX_WAITING 64
/* Limits of one connection, at which no more requests are handled: other calls without
 * an answer, and bytes not sent yet.
 */
#define MAX_CALLS 16
#define MAX_UNSENT 65536

/* The methods that change nothing, and those of them that may have no answer for ever. */
static const char *const queries[] = { "events", "metrics", "scrub", "status", "wait", NULL };
static const char *const waiting_methods[] = { "events", "wait", NULL };

struct rpc {
  unsigned int most;            /* connections, if the limit of open files allows */
  rpc_handler handler;
  void *context;
  int fd;
  int spare_fd;                 /* given up if the process has no other; then -1 */
  GSource *source;              /* of the listening socket; NULL after rpc_close */
  GQueue counted;               /* connections that are open, or have calls */
  unsigned int num_listeners;   /* among the open ones */
  unsigned int num_connections; /* not freed yet */
};

struct connection {
  struct rpc *rpc;
  int fd;
  GSource *source;              /* NULL: closed */
  void *tag;                    /* of fd in the source, or NULL */
  GIOCondition watched;
  gint64 active_at;             /* last request or answer; g_get_monotonic_time */
  bool listener;
  bool starved;                 /* all complete requests were handled */
  bool ended;                   /* the client has shut down its sending side */
  bool gone;                    /* answers cannot be sent any more */
  bool unframed;                /* after a wrong frame: what follows is dropped */
  unsigned int waiting, calls;  /* not answered: of waiting_methods, and of others */
  struct exchange *exchange;    /* a batch with requests left, or NULL */
  GString *received;            /* not handled yet */
  GString *unsent;
};

struct rpc_call {
  struct connection *connection;
  struct exchange_request *request;
  bool waits;
};

/* Three quarters of the descriptors stay for legs and NBD clients. */
static unsigned int
max_connections (void)
{
  struct rlimit limit = { .rlim_cur = RLIM_INFINITY };

  getrlimit (RLIMIT_NOFILE, &limit);
  return CLAMP (limit.rlim_cur / 4, 2, MAX_CONNECTIONS);
}

static unsigned int
max_listeners (void)
{
  return max_connections () * 3 / 4;
}

static void
keep_spare (struct rpc *rpc)
{
  if (rpc->spare_fd == -1 && rpc->source != NULL)
    rpc->spare_fd = fcntl (rpc->fd, F_DUPFD_CLOEXEC, 0);
}

/* False if there is none. */
static bool
release_spare (struct rpc *rpc)
{
  if (rpc->spare_fd == -1)
    return false;
  close (rpc->spare_fd);
  rpc->spare_fd = -1;
  return true;
}

/*----------------------------------------------------------------------
 * Connections
 */

static void
clear_connection (void *arg)
{
  struct connection *c = arg;

  g_string_free (c->received, TRUE);
  g_string_free (c->unsent, TRUE);
  c->rpc->num_connections--;
}

static void
unref_connection (void *arg)
{
  g_rc_box_release_full (arg, clear_connection);
}

/* Calls under way still have to be answered, but the answers are not sent.  The
 * connection counts until then, which limits their threads.
 */
static void
close_connection (struct connection *c)
{
  g_autoptr (GSource) source = g_steal_pointer (&c->source);

  if (c->calls == 0)
    g_queue_remove (&c->rpc->counted, c);
  if (source == NULL)
    return;
  c->gone = true;
  if (c->listener)
    c->rpc->num_listeners--;
  g_clear_pointer (&c->exchange, exchange_unref);
  close (c->fd);
  keep_spare (c->rpc);
  g_source_destroy (source);    /* may free the connection */
}

static void
send_unsent (struct connection *c)
{
  ssize_t n = 0;

  if (!c->gone && c->unsent->len > 0)
    n = send (c->fd, c->unsent->str, c->unsent->len, MSG_NOSIGNAL);
  if (n == -1 && errno != EAGAIN && errno != EINTR)
    c->gone = true;
  if (c->gone)
    g_string_truncate (c->unsent, 0);
  else if (n > 0)
    g_string_erase (c->unsent, 0, n);
}

static bool
may_handle (const struct connection *c)
{
  return c->calls < MAX_CALLS && c->unsent->len < MAX_UNSENT;
}

static bool
may_receive (const struct connection *c)
{
  return c->starved && !c->ended;
}

/* GLib reports a hang-up whatever the condition is, so a socket of which nothing is
 * wanted after that is not watched at all.
 */
static void
watch (struct connection *c, GIOCondition condition)
{
  bool wanted = condition != 0 || !c->gone;

  if (c->tag == NULL && wanted)
    c->tag = g_source_add_unix_fd (c->source, c->fd, condition);
  else if (c->tag != NULL && !wanted)
    g_source_remove_unix_fd (c->source, g_steal_pointer (&c->tag));
  else if (c->tag != NULL && condition != c->watched)
    g_source_modify_unix_fd (c->source, c->tag, condition);
  c->watched = condition;
}

/* Send what can be sent, and arrange the connection's next turn.  Close it if the client
 * sends no more and has all its answers.
 */
static void
go_on (struct connection *c)
{
  bool answered;

  send_unsent (c);
  answered = c->gone || (c->calls == 0 && c->waiting == 0 && c->unsent->len == 0);
  if (c->source == NULL || (c->starved && c->ended && answered)) {
    close_connection (c);
    return;
  }
  /* Closing would make the client's write fail before it has read why. */
  if (c->unframed && answered)
    shutdown (c->fd, SHUT_WR);
  watch (c, (may_receive (c) ? G_IO_IN : 0) | (c->unsent->len > 0 ? G_IO_OUT : 0));
  g_source_set_ready_time (c->source, !c->starved && may_handle (c) ? 0 : -1);
}

/*----------------------------------------------------------------------
 * Answers
 */

static void
end_call (struct rpc_call *call)
{
  struct connection *c = call->connection;

  if (call->waits)
    c->waiting--;
  else
    c->calls--;
  c->active_at = g_get_monotonic_time ();
  go_on (c);
  unref_connection (c);
  g_free (call);
}

void
rpc_reply (struct rpc_call *call, GVariant *result)
{
  exchange_reply (call->request, result);
  end_call (call);
}

void
rpc_error (struct rpc_call *call, int code, const char *fmt, ...)
{
  g_autofree char *text = NULL;
  va_list args;

  va_start (args, fmt);
  text = g_strdup_vprintf (fmt, args);
  va_end (args);
  exchange_fail (call->request, code, text);
  end_call (call);
}

void
rpc_decline (struct rpc_call *call, const char *reason, const char *text)
{
  exchange_decline (call->request, reason, text);
  end_call (call);
}

int
rpc_hand_over (struct rpc_call *call)
{
  struct connection *c = call->connection;
  const bool is_alone = c->calls == 1 && c->waiting == 0 && c->exchange == NULL &&
    c->received->len == 0 && c->unsent->len == 0;
  const int fd = is_alone ? fcntl (c->fd, F_DUPFD_CLOEXEC, 0) : -1;

  if (fd == -1) {
    rpc_error (call, RPC_FAILED, "%s",
               is_alone ? g_strerror (errno) : "this has to be the only call on its connection");
    return -1;
  }
  exchange_reply (call->request, g_variant_new_parsed ("@a{sv} {}"));
  send_unsent (c);
  close_connection (c);
  end_call (call);
  return fd;
}

int
rpc_dup_socket (const struct rpc_call *call)
{
  return fcntl (call->connection->fd, F_DUPFD_CLOEXEC, 0);
}

bool
rpc_is_gone (const struct rpc_call *call)
{
  return call->connection->gone;
}

/*----------------------------------------------------------------------
 * Requests
 */

/* False, with an answer, if the call may not wait.  A client stays a listener until it
 * hangs up, so that it does not lose its place between two calls.
 */
static bool
admit_waiting (struct rpc_call *call)
{
  struct connection *c = call->connection;
  struct rpc *rpc = c->rpc;

  if (c->waiting > MAX_WAITING)
    rpc_error (call, RPC_FAILED, "too many calls of events and wait on this connection: the "
               "limit is %d at a time", MAX_WAITING);
  else if (c->listener)
    return true;
  else if (rpc->num_listeners >= max_listeners ())
    rpc_error (call, RPC_FAILED, "too many clients follow events or wait: the limit is %u; end "
               "one of them", max_listeners ());
  else if (rpc->spare_fd == -1)
    rpc_error (call, RPC_FAILED, "the server has too many open files to let another client "
               "follow events or wait; raise its limit (ulimit -n)");
  else {
    c->listener = true;
    rpc->num_listeners++;
    return true;
  }
  return false;
}

static void
begin_call (struct connection *c, struct exchange_request *request)
{
  struct rpc_call *call = g_new (struct rpc_call, 1);
  /* The handler may use these after it has answered, which frees the request. */
  g_autofree char *method = g_steal_pointer (&request->method);
  g_autoptr (GVariant) params = g_steal_pointer (&request->params);

  *call = (struct rpc_call) {
    .connection = g_rc_box_acquire (c), .request = request,
    .waits = g_strv_contains (waiting_methods, method),
  };
  if (call->waits)
    c->waiting++;
  else
    c->calls++;
  if ((request->id == NULL || c->gone) && g_strv_contains (queries, method))
    rpc_error (call, RPC_FAILED, "nobody would get the answer");
  else if (!call->waits || admit_waiting (call))
    c->rpc->handler (c->rpc->context, call, method, params);
}

/* False if no complete message has been received. */
static bool
begin_exchange (struct connection *c)
{
  size_t begin, length;

  switch (frame_find (c->received->str, c->received->len, FRAME_MAX, &begin, &length)) {
  case FRAME_COMPLETE:
    c->exchange = exchange_new (c->received->str + begin, length, c->unsent);
    g_string_erase (c->received, 0, begin + length);
    return true;
  case FRAME_CUT:
    return false;
  case FRAME_TOO_LONG:
    exchange_refuse (c->unsent, RPC_INVALID_REQUEST, "the request is too long: the limit is "
                     G_STRINGIFY (FRAME_MAX) " bytes, with the header");
    break;
  case FRAME_WRONG:
    exchange_refuse (c->unsent, RPC_PARSE_ERROR, "a message must begin with 'Content-Length: "
                     "BYTES' and an empty line, each ended by CR LF");
    break;
  }
  c->unframed = true;
  return false;
}

static void
handle_request (struct connection *c)
{
  struct exchange_request *request;

  if (c->exchange == NULL && !begin_exchange (c)) {
    c->starved = true;
    return;
  }
  c->active_at = g_get_monotonic_time ();
  request = exchange_take (c->exchange);
  if (!exchange_has_more (c->exchange))
    g_clear_pointer (&c->exchange, exchange_unref);
  if (request != NULL)
    begin_call (c, request);
}

static void
receive (struct connection *c)
{
  char buffer[16384];
  ssize_t n = recv (c->fd, buffer, sizeof buffer, 0);

  if (n == 0 || (n == -1 && errno != EAGAIN && errno != EINTR))
    c->ended = true;
  else if (n > 0 && !c->unframed) {
    g_string_append_len (c->received, buffer, n);
    c->starved = false;
  }
}

/* A client may shut down its sending side and still wait for answers.  One that has hung
 * up gets none, but all changes that it has sent are carried out.
 */
static gboolean
take_turn (gpointer arg)
{
  struct connection *c = g_rc_box_acquire (arg);

  if (c->tag != NULL && g_source_query_unix_fd (c->source, c->tag) & (G_IO_HUP | G_IO_ERR))
    c->gone = true;
  if (may_receive (c))
    receive (c);
  if (!c->starved && may_handle (c))
    handle_request (c);
  go_on (c);
  unref_connection (c);
  return G_SOURCE_CONTINUE;
}

/*----------------------------------------------------------------------
 * New clients
 */

static gboolean
dispatch (GSource *source, GSourceFunc callback, gpointer arg)
{
  return callback (arg);
}

static void
open_connection (struct rpc *rpc, int fd)
{
  static GSourceFuncs funcs = { .dispatch = dispatch };
  struct connection *c = g_rc_box_new (struct connection);

  *c = (struct connection) {
    .rpc = rpc, .fd = fd, .source = g_source_new (&funcs, sizeof (GSource)),
    .active_at = g_get_monotonic_time (), .starved = true,
    .received = g_string_new (NULL), .unsent = g_string_new (NULL),
  };
  rpc->num_connections++;
  g_queue_push_tail (&rpc->counted, c);
  g_source_set_callback (c->source, take_turn, c, unref_connection);
  watch (c, G_IO_IN);
  g_source_attach (c->source, g_main_context_get_thread_default ());
}

/* Close the connection that has been idle longest, if that is since before the time
 * SINCE.  False if there is none.
 */
static bool
close_idle (struct rpc *rpc, gint64 since)
{
  struct connection *idle = NULL;
  GList *l;

  for (l = rpc->counted.head; l != NULL; l = l->next) {
    struct connection *c = l->data;

    if (!c->listener && c->calls == 0 && c->active_at < since) {
      idle = c;
      since = c->active_at;
    }
  }
  if (idle == NULL)
    return false;
  exchange_refuse (idle->unsent, RPC_FAILED, "too many clients: the server has closed this "
                   "connection, which was idle longest; connect again");
  send_unsent (idle);
  close_connection (idle);
  return true;
}

static void
refuse_client (int fd, unsigned int most)
{
  g_autoptr (GString) answer = g_string_new (NULL);
  g_autofree char *text = g_strdup_printf ("too many clients: the limit is %u, and all wait for "
                                           "an answer; try again later", most);

  exchange_refuse (answer, RPC_FAILED, text);
  send (fd, answer->str, answer->len, MSG_NOSIGNAL);
  close (fd);
}

/* False if accept fails. */
static bool
accept_one (struct rpc *rpc)
{
  int fd = accept4 (rpc->fd, NULL, NULL, SOCK_CLOEXEC | SOCK_NONBLOCK);

  if (fd == -1)
    return false;
  if (rpc->counted.length < MIN (max_connections (), rpc->most) || close_idle (rpc, G_MAXINT64))
    open_connection (rpc, fd);
  else
    refuse_client (fd, MIN (max_connections (), rpc->most));
  keep_spare (rpc);
  return true;
}

/* A client is there, but the process is out of descriptors. */
static void
find_descriptor (struct rpc *rpc)
{
  if (rpc->spare_fd == -1)
    close_idle (rpc, g_get_monotonic_time () - G_USEC_PER_SEC); /* its descriptor is the spare */
  if (!release_spare (rpc) || !accept_one (rpc))
    g_usleep (G_USEC_PER_SEC / 10);
}

/* Takes several clients in a turn, but so few that they have theirs before later ones
 * can displace them.
 */
static gboolean
on_client (gint listening, GIOCondition condition, gpointer arg)
{
  struct rpc *rpc = arg;
  int more = ((int) max_connections () - (int) rpc->num_listeners) / 4;

  if (accept_one (rpc))
    while (more-- > 0 && accept_one (rpc))
      ;
  else if (errno != EAGAIN)
    find_descriptor (rpc);
  return G_SOURCE_CONTINUE;
}

/*----------------------------------------------------------------------
 * The server
 */

struct rpc *
rpc_new (int fd, unsigned int most, rpc_handler handler, void *context)
{
  struct rpc *rpc = g_new0 (struct rpc, 1);

  rpc->handler = handler;
  rpc->context = context;
  rpc->fd = fd;
  rpc->most = most;
  rpc->source = g_unix_fd_source_new (fd, G_IO_IN);
  g_source_set_callback (rpc->source, G_SOURCE_FUNC (on_client), rpc, NULL);
  g_source_attach (rpc->source, g_main_context_get_thread_default ());
  rpc->spare_fd = -1;
  keep_spare (rpc);
  return rpc;
}

void
rpc_close (struct rpc *rpc)
{
  g_source_destroy (rpc->source);
  g_clear_pointer (&rpc->source, g_source_unref);
  release_spare (rpc);
  while (rpc->counted.length > 0)
    close_connection (g_queue_pop_head (&rpc->counted));
}

bool
rpc_is_busy (const struct rpc *rpc)
{
  return rpc->num_connections > 0;
}

void
rpc_free (struct rpc *rpc)
{
  g_free (rpc);
}
