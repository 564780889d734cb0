/* dmio
 * Copyright the dmio authors
 * SPDX-License-Identifier: BSD-3-Clause
 */

/* dmioctl's side of control/backup-wire.h. */

#include <config.h>

#include <errno.h>
#include <poll.h>
#include <string.h>
#include <sys/socket.h>

#include <glib-unix.h>

#include "control/backup-wire.h"
#include "tool/backup/backup.h"
#include "tool/die.h"
#include "tool/dmioctl-server.h"
#include "tool/dmioctl-value.h"

#define SHUTDOWN_MSEC 2000

struct source {
  int fd;
  int timeout; /* msec */
  struct extents extents;
  struct backup_hints hints;
  bool has_hints, takes_early_hints, is_copying;
};

[[noreturn]] static void
die_of_server (void)
{
  die ("the server has ended during the backup (%m); try again when it runs");
}

/* The server hangs up when its status shows the failure. */
static void
report_failure (void *context)
{
  const struct source *s = context;

  if (wire_send_text (s->fd, WIRE_FAILED, die_reason ()) && shutdown (s->fd, SHUT_RD) == 0)
    poll (&(struct pollfd){ .fd = s->fd }, 1, SHUTDOWN_MSEC);
}

static struct extent *
receive_extent (const struct source *s, struct wire_message *m)
{
  struct extent head = { .right_digest = m->kind == WIRE_DAMAGE ? m->a : DIGEST_UNKNOWN };

  if (m->kind == WIRE_DAMAGE && !(wire_receive (s->fd, head.damaged, sizeof head.damaged) &&
                                  wire_receive (s->fd, m, sizeof *m)))
    die_of_server ();

  const sector_t count = m->a < extents_count (s->extents) ? extents_sectors (s->extents, m->a) : 0;

  if (count == 0 || (m->bytes != 0 && m->bytes != count * DM_IO_SECTOR_SIZE))
    die ("the server has sent a piece that the volume does not have");

  struct extent *extent = extent_new (m->a, m->b, m->bytes);
  memcpy (extent->damaged, head.damaged, sizeof head.damaged);
  extent->right_digest = head.right_digest;
  if (!wire_receive (s->fd, extent->data, extent->bytes))
    die_of_server ();
  return extent;
}

static void
check_majority (GIOStream *stream)
{
  g_autoptr (GVariant) status = call (stream, "status", no_params ());
  g_autoptr (GVariant) log = g_variant_lookup_value (status, "log", G_VARIANT_TYPE_VARDICT);
  gboolean needs_one = FALSE;

  if (log != NULL && g_variant_lookup (log, "majority", "b", &needs_one) && needs_one &&
      value_get_number (log, "copies") == 0)
    die ("the mirror has no majority, so it cannot be read; bring a machine back, and try again");
}

/* A server may compare for long; but one without a majority holds its reads for good (Q6). */
static bool
await_message (const struct source *s, struct wire_message *m)
{
  watchdog_excuse (true);
  while (poll (&(struct pollfd){ s->fd, .events = POLLIN }, 1, s->timeout) == 0) {
    g_autoptr (GIOStream) stream = connect_to_server (0);

    check_majority (stream);
  }
  watchdog_excuse (false);
  die_if_interrupted ();
  return wire_receive (s->fd, m, sizeof *m);
}

static struct wire_message
receive_answer (const struct source *s, source_sink *sink, void *context)
{
  struct wire_message m;

  while (await_message (s, &m)) {
    if (m.kind == WIRE_OK)
      return m;
    if ((m.kind != WIRE_EXTENT && m.kind != WIRE_DAMAGE) || sink == NULL) {
      const char *why = m.kind == WIRE_FAILED ? wire_receive_text (s->fd, &m) : NULL;

      die ("%s", why != NULL ? why : "the server's answer is not understood");
    }
    sink (context, receive_extent (s, &m));
  }
  die_of_server ();
}

/* If the server has hung up, its answer says why. */
static void
send_request (const struct source *s, struct wire_message request, const void *data)
{
  if (!wire_send (s->fd, request, data) && errno != EPIPE)
    die_of_server ();
}

static struct wire_message
ask (const struct source *s, struct wire_message request, const void *data)
{
  send_request (s, request, data);
  return receive_answer (s, NULL, NULL);
}

static struct source *
source_new (GIOStream *stream, unsigned int timeout)
{
  struct source *s = g_new0 (struct source, 1);

  s->timeout = (int)timeout * 1000;
  check_majority (stream);
  g_variant_unref (
    call (stream, "backup_stream",
          g_variant_new_parsed ("{'version': <%x>, 'damage': <true>}", (int64_t)WIRE_VERSION)));
  s->fd = g_socket_get_fd (g_socket_connection_get_socket (G_SOCKET_CONNECTION (stream)));
  if (!g_unix_set_fd_nonblocking (s->fd, FALSE, NULL))
    die_of_server ();
  return s;
}

struct backup_hints
source_peek_hints (GIOStream *stream, const char *target, unsigned int timeout)
{
  g_autofree struct source *s = source_new (stream, timeout);
  struct wire_message m;

  send_request (s, (struct wire_message){ WIRE_PEEK, true, .bytes = strlen (target) }, target);
  if (!await_message (s, &m) ||
      (m.kind == WIRE_OK && !wire_receive (s->fd, &s->hints, sizeof s->hints)))
    die_of_server ();
  return s->hints;
}

struct source *
source_begin (GIOStream *stream, const char *target, unsigned int timeout)
{
  struct source *s = source_new (stream, timeout);
  const struct wire_message answer =
    ask (s, (struct wire_message){ WIRE_BEGIN, true, .bytes = strlen (target) }, target);

  s->has_hints = answer.bytes != 0;
  s->takes_early_hints = answer.a != 0;
  if (s->has_hints && !wire_receive (s->fd, &s->hints, sizeof s->hints))
    die_of_server ();
  die_add_undo (report_failure, s);
  return s;
}

const struct backup_hints *
source_hints (const struct source *s)
{
  return &s->hints;
}

void
source_end (struct source *s, const char *failure, const struct backup_hints *hints)
{
  struct wire_message m;

  if (s->has_hints)
    send_request (s, (struct wire_message){ WIRE_HINTS, .bytes = sizeof *hints }, hints);
  send_request (s, (struct wire_message){ WIRE_DONE, .bytes = strlen (failure) }, failure);
  if (!await_message (s, &m))
    die_of_server ();

  g_autofree char *answer = wire_receive_text (s->fd, &m);
  if (g_strcmp0 (answer, failure) != 0)
    die ("%s", answer ?: "the server's answer is not understood");
  die_forget_undo ();
  g_free (s);
}

void
source_report_broken (struct source *s, const struct backup_hints *hints)
{
  if (s->takes_early_hints && !s->is_copying)
    send_request (s, (struct wire_message){ WIRE_HINTS, .bytes = sizeof *hints }, hints);
  if (s->is_copying)
    send_request (s, (struct wire_message){ .kind = WIRE_BREAKING }, NULL);
  else
    ask (s, (struct wire_message){ .kind = WIRE_BROKEN }, NULL);
}

uint64_t
source_compare (struct source *s, struct extents extents, const uint64_t *digests, bool scan)
{
  const struct wire_message table = { WIRE_TABLE, extents.volume, extents.each,
                                      extents_count (extents) * sizeof *digests };
  const struct wire_message answer = ask (s, table, digests);
  const bool is_tracked = answer.b != 0;

  s->extents = extents;
  return is_tracked || !scan ? answer.a :
                               ask (s, (struct wire_message){ .kind = WIRE_SCAN }, NULL).a;
}

uint64_t
source_growth (struct source *s)
{
  return ask (s, (struct wire_message){ .kind = WIRE_SCAN }, NULL).b;
}

uint64_t
source_copy (struct source *s, source_sink *sink, void *context)
{
  send_request (s, (struct wire_message){ .kind = WIRE_COPY }, NULL);
  s->is_copying = true;

  const uint64_t left = receive_answer (s, sink, context).a;
  s->is_copying = false;
  return left;
}

uint64_t
source_freeze (struct source *s)
{
  send_request (s, (struct wire_message){ .kind = WIRE_FREEZE }, NULL);
  watchdog_excuse (true);
  if (poll (&(struct pollfd){ s->fd, .events = POLLIN }, 1, s->timeout) == 0)
    die (
      "the server has not ended its writes within %d seconds; see 'dmioctl status', and try again",
      s->timeout / 1000);
  return receive_answer (s, NULL, NULL).a;
}

void
source_drain (struct source *s, source_sink *sink, void *context)
{
  receive_answer (s, sink, context);
}
