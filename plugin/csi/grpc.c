/* dmio
 * Copyright the dmio authors
 * SPDX-License-Identifier: BSD-3-Clause
 */

#include <config.h>

#include <errno.h>
#include <glib-unix.h>
#include <nghttp2/nghttp2.h>
#include <string.h>
#include <sys/socket.h>
#include <unistd.h>

#include "base/escape.h"
#include "csi/grpc.h"

/* Before each message: whether it is compressed, and its length. */
#define PREFIX 5
#define MAX_CALLS 128
#define MAX_STATUS_TEXT 2000

struct connection {
  const struct grpc_service *const *services;
  int fd;
  guint reader, writer; /* sources; the second only while the socket is full */
  nghttp2_session *session;
  GSList *streams;
};

struct stream {
  struct connection *connection; /* NULL once the stream is closed */
  int32_t id;
  const ProtobufCMethodDescriptor *type;
  const struct grpc_method *method;
  GByteArray *bytes; /* of the request, and then what is left of the reply */
  bool is_running;   /* then its thread has the call */
  struct call call;
};

static unsigned int running;

static void
close_stream (void *stream)
{
  struct stream *s = stream;

  s->connection = NULL;
  if (s->is_running)
    return;
  call_clear (&s->call);
  g_byte_array_unref (s->bytes);
  g_free (s);
}

static void
close_connection (struct connection *c)
{
  g_source_remove (c->reader);
  g_clear_handle_id (&c->writer, g_source_remove);
  nghttp2_session_del (c->session);
  g_slist_free_full (c->streams, close_stream);
  close (c->fd);
  g_free (c);
}

/* Send what there is.  May free the connection. */
static gboolean
flush (int fd, GIOCondition condition, void *connection)
{
  struct connection *c = connection;

  g_clear_handle_id (&c->writer, g_source_remove);
  if (nghttp2_session_send (c->session) != 0 ||
      !(nghttp2_session_want_read (c->session) || nghttp2_session_want_write (c->session)))
    close_connection (c);
  return G_SOURCE_CONTINUE;
}

static ssize_t
on_send (nghttp2_session *session, const uint8_t *data, size_t length, int flags, void *connection)
{
  struct connection *c = connection;
  const ssize_t n = send (c->fd, data, length, MSG_NOSIGNAL);

  if (n != -1 || errno != EAGAIN)
    return n != -1 ? n : NGHTTP2_ERR_CALLBACK_FAILURE;
  c->writer = g_unix_fd_add (c->fd, G_IO_OUT, flush, c);
  return NGHTTP2_ERR_WOULDBLOCK;
}

/*----------------------------------------------------------------------
 * Replies
 */

static nghttp2_nv
header (const char *name, const char *value)
{
  return (nghttp2_nv){ (uint8_t *)name, (uint8_t *)value, strlen (name), strlen (value),
                       NGHTTP2_NV_FLAG_NONE };
}

static ssize_t
read_reply (nghttp2_session *session, int32_t id, uint8_t *data, size_t length, uint32_t *flags,
            nghttp2_data_source *source, void *connection)
{
  GByteArray *bytes = source->ptr;
  const size_t n = MIN (length, bytes->len);
  const nghttp2_nv status = header ("grpc-status", "0");

  memcpy (data, bytes->data, n);
  if (g_byte_array_remove_range (bytes, 0, n)->len > 0)
    return n;
  *flags |= NGHTTP2_DATA_FLAG_EOF | NGHTTP2_DATA_FLAG_NO_END_STREAM;
  return nghttp2_submit_trailer (session, id, &status, 1) == 0 ? (ssize_t)n :
                                                                 NGHTTP2_ERR_CALLBACK_FAILURE;
}

/* A failure has its status among the headers, and no body. */
static void
answer (struct stream *s)
{
  const bool ok = s->call.code == CALL_OK;
  g_autofree char *code = g_strdup_printf ("%u", s->call.code),
                  *part = g_strndup (s->call.message ?: "", MAX_STATUS_TEXT);
  g_autofree char *line = escape_line (part), *text = g_uri_escape_string (line, NULL, FALSE);
  const nghttp2_nv headers[] = { header (":status", "200"),
                                 header ("content-type", "application/grpc"),
                                 header ("grpc-status", code), header ("grpc-message", text) };
  const nghttp2_data_provider body = { { .ptr = s->bytes }, read_reply };

  if (!ok)
    g_printerr ("dmio-csi: %s: %s\n", s->method != NULL ? s->method->name : "a call", line);
  g_byte_array_set_size (s->bytes, PREFIX);
  if (ok && s->call.reply != NULL)
    protobuf_encode (s->type->output, s->call.reply, s->bytes);
  s->bytes->data[0] = 0;
  memcpy (s->bytes->data + 1, &(uint32_t){ GUINT32_TO_BE (s->bytes->len - PREFIX) }, PREFIX - 1);
  if (s->connection != NULL && nghttp2_submit_response (s->connection->session, s->id, headers,
                                                        ok ? 2 : 4, ok ? &body : NULL) != 0)
    nghttp2_session_terminate_session (s->connection->session, NGHTTP2_INTERNAL_ERROR);
}

static gboolean
on_call_ended (void *stream)
{
  struct stream *s = stream;

  running--;
  s->is_running = false;
  answer (s);
  if (s->connection != NULL)
    flush (s->connection->fd, G_IO_OUT, s->connection);
  else
    close_stream (s);
  return G_SOURCE_REMOVE;
}

static void *
run_call (void *stream)
{
  struct stream *s = stream;

  if (!s->method->run (&s->call))
    g_assert (s->call.code != CALL_OK);
  call_release (&s->call);
  g_idle_add (on_call_ended, s);
  return NULL;
}

/*----------------------------------------------------------------------
 * Requests
 */

static bool
start_call (struct stream *s)
{
  struct call *c = &s->call;
  const uint8_t *data = s->bytes->data;

  if (s->method == NULL)
    return call_fail (c, CALL_UNIMPLEMENTED, "this part of dmio-csi has no such method");
  if (s->bytes->len > PREFIX + GRPC_MAX_REQUEST)
    return call_fail (c, CALL_RESOURCE_EXHAUSTED, "a request can have at most %d bytes",
                      GRPC_MAX_REQUEST);
  if (s->bytes->len > 0 && data[0] != 0)
    return call_fail (c, CALL_UNIMPLEMENTED, "send the request without compression");
  if (s->bytes->len >= PREFIX &&
      memcmp (data + 1, &(uint32_t){ GUINT32_TO_BE (s->bytes->len - PREFIX) }, PREFIX - 1) == 0)
    c->request = protobuf_decode (s->type->input, data + PREFIX, s->bytes->len - PREFIX);
  if (c->request == NULL)
    return call_fail (c, CALL_INVALID_ARGUMENT, "the request is not one message of this method");

  GThread *thread = running < MAX_CALLS ? g_thread_try_new ("call", run_call, s, NULL) : NULL;
  if (thread == NULL)
    return call_fail (c, CALL_UNAVAILABLE, "too many calls are under way; try again");
  g_thread_unref (thread);
  running++;
  return s->is_running = true;
}

static int
on_begin_headers (nghttp2_session *session, const nghttp2_frame *frame, void *connection)
{
  struct connection *c = connection;

  if (frame->hd.type != NGHTTP2_HEADERS || frame->headers.cat != NGHTTP2_HCAT_REQUEST)
    return 0;

  struct stream *s = g_new (struct stream, 1);
  *s = (struct stream){ c, frame->hd.stream_id, .bytes = g_byte_array_new () };
  c->streams = g_slist_prepend (c->streams, s);
  return nghttp2_session_set_stream_user_data (session, s->id, s);
}

static int
on_header (nghttp2_session *session, const nghttp2_frame *frame, const uint8_t *name,
           size_t name_length, const uint8_t *value, size_t value_length, uint8_t flags,
           void *connection)
{
  struct stream *s = nghttp2_session_get_stream_user_data (session, frame->hd.stream_id);

  if (s == NULL || strcmp ((const char *)name, ":path") != 0)
    return 0;
  for (const struct grpc_service *const *service = s->connection->services; *service != NULL;
       service++)
    for (const struct grpc_method *m = (*service)->methods; m->name != NULL; m++) {
      g_autofree char *path = g_strconcat ("/", (*service)->type->name, "/", m->name, NULL);

      if (strcmp (path, (const char *)value) == 0) {
        s->method = m;
        s->type = protobuf_c_service_descriptor_get_method_by_name ((*service)->type, m->name);
      }
    }
  return 0;
}

static int
on_data (nghttp2_session *session, uint8_t flags, int32_t id, const uint8_t *data, size_t length,
         void *connection)
{
  const struct stream *s = nghttp2_session_get_stream_user_data (session, id);

  if (s != NULL && s->bytes->len <= PREFIX + GRPC_MAX_REQUEST)
    g_byte_array_append (s->bytes, data, length);
  return 0;
}

static int
on_frame (nghttp2_session *session, const nghttp2_frame *frame, void *connection)
{
  struct stream *s = nghttp2_session_get_stream_user_data (session, frame->hd.stream_id);

  if (s != NULL && (frame->hd.type == NGHTTP2_DATA || frame->hd.type == NGHTTP2_HEADERS) &&
      frame->hd.flags & NGHTTP2_FLAG_END_STREAM && !start_call (s))
    answer (s);
  return 0;
}

static int
on_stream_close (nghttp2_session *session, int32_t id, uint32_t code, void *connection)
{
  struct connection *c = connection;
  struct stream *s = nghttp2_session_get_stream_user_data (session, id);

  c->streams = g_slist_remove (c->streams, s);
  g_clear_pointer (&s, close_stream);
  return 0;
}

static gboolean
on_readable (int fd, GIOCondition condition, void *connection)
{
  struct connection *c = connection;
  uint8_t data[16384];
  const ssize_t n = recv (fd, data, sizeof data, 0);

  if (n > 0 && nghttp2_session_mem_recv (c->session, data, n) >= 0)
    flush (fd, G_IO_OUT, c);
  else if (n != -1 || errno != EAGAIN)
    close_connection (c);
  return G_SOURCE_CONTINUE;
}

/* The rules of HTTP are off, since some clients send the path of the socket as the authority. */
static void
start_session (struct connection *c)
{
  const nghttp2_settings_entry limit = { NGHTTP2_SETTINGS_MAX_CONCURRENT_STREAMS, MAX_CALLS };
  nghttp2_session_callbacks *callbacks;
  nghttp2_option *option;

  if (nghttp2_session_callbacks_new (&callbacks) != 0 || nghttp2_option_new (&option) != 0)
    g_error ("no memory");
  nghttp2_option_set_no_http_messaging (option, 1);
  nghttp2_session_callbacks_set_send_callback (callbacks, on_send);
  nghttp2_session_callbacks_set_on_begin_headers_callback (callbacks, on_begin_headers);
  nghttp2_session_callbacks_set_on_header_callback (callbacks, on_header);
  nghttp2_session_callbacks_set_on_data_chunk_recv_callback (callbacks, on_data);
  nghttp2_session_callbacks_set_on_frame_recv_callback (callbacks, on_frame);
  nghttp2_session_callbacks_set_on_stream_close_callback (callbacks, on_stream_close);
  if (nghttp2_session_server_new2 (&c->session, callbacks, c, option) != 0 ||
      nghttp2_submit_settings (c->session, NGHTTP2_FLAG_NONE, &limit, 1) != 0)
    g_error ("no memory");
  nghttp2_session_callbacks_del (callbacks);
  nghttp2_option_del (option);
}

static gboolean
on_client (GSocket *listener, GIOCondition condition, void *services)
{
  const int fd = accept4 (g_socket_get_fd (listener), NULL, NULL, SOCK_NONBLOCK | SOCK_CLOEXEC);

  if (fd == -1) {
    g_printerr ("dmio-csi: cannot take a connection: %s\n", g_strerror (errno));
    g_usleep (G_USEC_PER_SEC / 10);
    return G_SOURCE_CONTINUE;
  }

  struct connection *c = g_new (struct connection, 1);
  *c = (struct connection){ services, fd, .reader = g_unix_fd_add (fd, G_IO_IN, on_readable, c) };
  start_session (c);
  return flush (fd, G_IO_OUT, c);
}

void
grpc_serve (GSocket *listener, const struct grpc_service *const *services)
{
  g_autoptr (GSource) source = g_socket_create_source (listener, G_IO_IN, NULL);

  g_source_set_callback (source, G_SOURCE_FUNC (on_client), (void *)services, NULL);
  g_source_attach (source, NULL);
  g_object_unref (listener);
}
