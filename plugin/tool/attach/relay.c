/* dmio
 * Copyright the dmio authors
 * SPDX-License-Identifier: BSD-3-Clause
 */

/* The relay between an attached device and its server.  It runs in one thread.
 *
 * A request that the server does not answer, or answers with ESHUTDOWN, is sent again on a new
 * connection.  A write stays here from its acknowledgement until a flush has covered it; a new
 * connection first gets all of these again, in their order.  The relay's own flushes keep them few
 * and young.  After a flush that fails they are sent again, too.  If the second flush fails as
 * well, so does the client's next flush.
 *
 * An idle relay has no connection, since nbdkit does not end while it has one.
 */

#include <config.h>

#include <errno.h>
#include <malloc.h>
#include <poll.h>
#include <string.h>
#include <unistd.h>

#include <linux/nbd.h>

#include "tool/attach/attach-private.h"
#include "tool/die.h"

/* The relay flushes at this many unflushed bytes, and takes no requests at twice as many.  They
 * cannot be reclaimed, so a small machine gets fewer.
 */
#define FLUSH_BYTES ((uint64_t)64 << 20)
#define PARTS_OF_MEMORY 64
/* It also flushes when a write is this old, and disconnects after so long without requests. */
#define LINGER_USEC (2 * G_USEC_PER_SEC)

struct request {
  union client_handle handle;
  bool is_own; /* a flush that the client has not asked for */
  uint16_t type, flags;
  uint64_t offset;
  uint32_t count;
  void *buffer, *data; /* the memory that it owns, and the payload within that */
  uint32_t asked;      /* the client's count */
  uint32_t skip;       /* a read is of whole sectors; the client's bytes begin here */
  bool has_waited;     /* for a new connection, which knows the present size of the volume */
  bool has_failed;     /* a flush: it gets a second try, after the writes have been repeated */
  bool was_sent;
  int64_t cookie;      /* libnbd's, while it is in flight */
  unsigned int covers; /* a flush in flight: this many at the head of unflushed */
  int64_t acknowledged_at;
};

struct relay {
  struct upstream *upstream;
  struct nbd_handle *nbd; /* NULL while there is no connection */
  bool is_ending;         /* this connection is to be closed, and gets no more requests */
  struct client *client;
  GQueue waiting;        /* to be sent */
  GQueue flushes;        /* likewise, one at a time, so that no success overtakes a failure */
  GHashTable *in_flight; /* by cookie */
  bool is_flushing;
  bool has_written; /* on this connection */
  GQueue unflushed; /* acknowledged writes, oldest first */
  uint64_t unflushed_bytes, flush_bytes;
  unsigned int unsure; /* this many at the head of unflushed came before a failed write */
  struct samples samples;
  bool has_lost; /* writes may be lost, and the client does not know yet */
  int64_t answered_at;
};

static void
request_free (struct request *request)
{
  g_free (request->buffer);
  g_free (request);
}

/*----------------------------------------------------------------------
 * The client
 */

static void
answer (struct relay *relay, const struct request *request, int error)
{
  const bool is_known = error == 0 || error == EPERM || error == EINVAL || error == ENOSPC;
  const struct client_reply reply = {
    .handle = request->handle,
    .type = request->type,
    .error = is_known ? error : EIO,
    .count = request->asked,
    .data = request->data != NULL ? (char *)request->data + request->skip : NULL,
  };

  relay->client->ops->answer (relay->client, &reply);
}

static void
fail_waiting (struct relay *relay)
{
  while (relay->waiting.length > 0) {
    struct request *request = g_queue_pop_head (&relay->waiting);

    answer (relay, request, EIO);
    request_free (request);
  }
}

static void
prepare_read (struct request *read, uint32_t sector)
{
  read->skip = read->offset % sector;
  read->offset -= read->skip;
  read->count = (read->skip + read->count + sector - 1) / sector * sector;
  read->buffer = read->data = g_malloc (read->count);
}

static void
take_request (struct relay *relay)
{
  g_autofree struct client_request *given = g_queue_pop_head (&relay->client->requests);
  struct request *request = g_new (struct request, 1);

  *request = (struct request){ .handle = given->handle,
                               .type = given->type,
                               .flags = given->flags,
                               .offset = given->offset,
                               .count = given->count,
                               .asked = given->count,
                               .buffer = given->buffer,
                               .data = given->data };
  if (request->type == NBD_CMD_READ)
    prepare_read (request, relay->upstream->shape.sector_size);
  g_queue_push_tail (request->type == NBD_CMD_FLUSH ? &relay->flushes : &relay->waiting, request);
}

/* These enclose each wait in which the client is not polled. */
static void
begin_wait (struct relay *relay)
{
  if (relay->client->ops->begin_wait != NULL)
    relay->client->ops->begin_wait (relay->client);
}

static void
end_wait (struct relay *relay)
{
  if (relay->client->ops->end_wait != NULL)
    relay->client->ops->end_wait (relay->client);
}

/*----------------------------------------------------------------------
 * Ends of requests
 */

static uint64_t
weight (const struct request *request)
{
  return MAX (request->data != NULL ? request->count : 0, 4096);
}

static void
note_loss (struct relay *relay, const char *what, int error)
{
  g_autofree char *message =
    g_strdup_printf ("%s failed: %s; writes may be lost, so the device's next flush fails", what,
                     g_strerror (error));

  if (!relay->has_lost)
    upstream_say (relay->upstream, message);
  relay->has_lost = true;
}

static void
end_flush (struct relay *relay, struct request *flush, int error)
{
  for (unsigned int i = 0; i < flush->covers; i++) {
    struct request *write = g_queue_pop_head (&relay->unflushed);
    const bool is_sure = relay->unsure == 0;

    relay->unsure -= !is_sure;
    relay->unflushed_bytes -= weight (write);
    samples_forget (&relay->samples, write->offset, write->count);
    if (error == 0 && is_sure && !relay->has_lost && write->type != NBD_CMD_TRIM)
      samples_add (&relay->samples, write->offset, write->count, write->data,
                   g_steal_pointer (&write->buffer));
    request_free (write);
  }

  const bool is_awaited = !flush->is_own && !relay->client->has_gone;

  if (!flush->is_own)
    answer (relay, flush, relay->has_lost ? EIO : error);
  if (is_awaited)
    relay->has_lost = false;
  else if (error != 0)
    note_loss (relay, "a flush", error);
  request_free (flush);
}

static bool
is_disconnected (const struct relay *relay)
{
  return nbd_aio_is_dead (relay->nbd) || nbd_aio_is_closed (relay->nbd);
}

static bool
is_server_gone (const struct relay *relay, int error)
{
  return error == ESHUTDOWN || (error != 0 && is_disconnected (relay));
}

static void
keep_unflushed (struct relay *relay, struct request *write)
{
  write->acknowledged_at = g_get_monotonic_time ();
  relay->unflushed_bytes += weight (write);
  g_queue_push_tail (&relay->unflushed, write);
}

static void
forget_samples_of (void *request, void *context)
{
  const struct request *change = request;
  struct relay *relay = context;

  if (change->type != NBD_CMD_READ && change->was_sent)
    samples_forget (&relay->samples, change->offset, change->count);
}

static void
end_request (struct relay *relay, struct request *request, int error)
{
  const bool is_flush = request->type == NBD_CMD_FLUSH;

  relay->answered_at = g_get_monotonic_time ();
  if (is_flush)
    relay->is_flushing = false;

  const bool is_first_failure =
    is_flush && error != 0 && !is_server_gone (relay, error) && !request->has_failed;

  request->has_failed |= is_first_failure;
  if (is_server_gone (relay, error) || is_first_failure) {
    relay->is_ending = true;
    g_queue_push_head (is_flush ? &relay->flushes : &relay->waiting, request);
    return;
  }
  if (is_flush) {
    end_flush (relay, request, error);
    return;
  }
  if (error == 0 && request->type != NBD_CMD_READ)
    upstream_note_write (relay->upstream);
  answer (relay, request, error);
  if (error != 0 && request->type != NBD_CMD_READ) {
    forget_samples_of (request, relay);
    relay->unsure = relay->unflushed.length;
  }
  if (error != 0 || request->type == NBD_CMD_READ || request->count == 0) {
    request_free (request);
    return;
  }
  /* Also with FUA, or else an older write to its range would be sent again without it. */
  keep_unflushed (relay, request);
}

/*----------------------------------------------------------------------
 * The server
 */

static int
last_error (void)
{
  return nbd_get_errno () ?: EIO;
}

/* Returns libnbd's cookie, or -1. */
static int64_t
submit (struct nbd_handle *nbd, const struct request *r)
{
  switch (r->type) {
  case NBD_CMD_READ:
    return nbd_aio_pread (nbd, r->data, r->count, r->offset, NBD_NULL_COMPLETION, 0);
  case NBD_CMD_WRITE:
    return nbd_aio_pwrite (nbd, r->data, r->count, r->offset, NBD_NULL_COMPLETION, r->flags);
  case NBD_CMD_FLUSH:
    return nbd_aio_flush (nbd, NBD_NULL_COMPLETION, 0);
  case NBD_CMD_TRIM:
    return nbd_aio_trim (nbd, r->count, r->offset, NBD_NULL_COMPLETION, r->flags);
  case CMD_WRITE_ZEROES:
    return nbd_aio_zero (nbd, r->count, r->offset, NBD_NULL_COMPLETION, r->flags);
  default:
    die ("the device has sent a request of type %u, which it was not offered", r->type);
  }
}

/* Returns 0 or an error number. */
static int
send_and_wait (struct relay *relay, const struct request *request)
{
  const int64_t cookie = submit (relay->nbd, request);
  int done = cookie == -1 ? -1 : 0;

  begin_wait (relay);
  while (done == 0 && (done = nbd_aio_command_completed (relay->nbd, cookie)) == 0)
    nbd_poll (relay->nbd, -1); /* if it fails for good, so does the command */
  end_wait (relay);
  return done == 1 ? 0 : last_error ();
}

/* With leg servers, the first flush of a connection may fail for lost writes of earlier connections
 * (Q3).  The relay repeats its writes anyway, so it uses up that flush before it writes.
 */
static void
prepare_to_write (struct relay *relay)
{
  if (!relay->has_written && relay->upstream->is_shared)
    send_and_wait (relay, &(struct request){ .type = NBD_CMD_FLUSH });
  relay->has_written = true;
}

static void
send_request (struct relay *relay, struct request *request)
{
  if (request->type != NBD_CMD_READ)
    prepare_to_write (relay);
  request->cookie = submit (relay->nbd, request);
  if (request->cookie == -1)
    end_request (relay, request, last_error ());
  else
    g_hash_table_insert (relay->in_flight, &request->cookie, request);
}

/* Carries out the COUNT bytes of a change that begin at OFFSET and lie in one sector, by reading
 * and writing that sector.  Returns 0 or an error number.
 */
static int
change_part (struct relay *relay, const struct request *change, uint64_t offset, uint32_t count)
{
  const uint32_t size = relay->upstream->shape.sector_size;
  struct request *sector = g_new (struct request, 1);
  char *data = g_malloc (size);

  *sector = (struct request){ .type = NBD_CMD_READ,
                              .offset = offset - offset % size,
                              .count = size,
                              .buffer = data,
                              .data = data,
                              .was_sent = true };

  int error = send_and_wait (relay, sector);

  if (change->data != NULL)
    memcpy (data + offset % size, (const char *)change->data + (offset - change->offset), count);
  else
    memset (data + offset % size, 0, count);
  sector->type = NBD_CMD_WRITE;
  sector->flags = change->flags & LIBNBD_CMD_FLAG_FUA;
  if (error == 0 && (error = send_and_wait (relay, sector)) == 0)
    keep_unflushed (relay, sector);
  else
    request_free (sector);
  return error;
}

/* A FUSE file accepts writes of parts of sectors.  Nothing else may be in flight. */
static void
send_unaligned (struct relay *relay, struct request *change)
{
  const uint32_t size = relay->upstream->shape.sector_size;
  const uint32_t head = MIN ((size - change->offset % size) % size, change->count);
  const uint32_t tail = (change->count - head) % size;
  int error = 0;

  prepare_to_write (relay);
  if (head > 0)
    error = change_part (relay, change, change->offset, head);
  if (tail > 0 && error == 0)
    error = change_part (relay, change, change->offset + change->count - tail, tail);
  if (error == 0) {
    change->offset += head;
    change->count -= head + tail;
    if (change->data != NULL)
      memmove (change->data, (const char *)change->data + head, change->count);
  }
  if (error != 0 || change->count == 0)
    end_request (relay, change, error);
  else
    send_request (relay, change);
}

/* Overlapping changes are sent one at a time, so the answers come in the order of the writes. */
static gboolean
conflicts (void *cookie, void *in_flight, void *next)
{
  const struct request *a = in_flight, *b = next;

  return a->type != NBD_CMD_READ && a->offset < b->offset + b->count &&
         b->offset < a->offset + a->count;
}

/* False if the next request has to wait. */
static bool
send_next (struct relay *relay)
{
  struct request *next = g_queue_peek_head (&relay->waiting);
  const bool is_aligned = (next->offset | next->count) % relay->upstream->shape.sector_size == 0;

  if (next->offset + next->count > relay->upstream->shape.size && !next->has_waited) {
    next->has_waited = relay->is_ending = true;
    return false;
  }
  if (!is_aligned && g_hash_table_size (relay->in_flight) > 0)
    return false;
  if (next->type != NBD_CMD_READ && g_hash_table_find (relay->in_flight, conflicts, next) != NULL)
    return false;
  if (next->type != NBD_CMD_READ && next->type != NBD_CMD_FLUSH)
    upstream_check_guest (relay->upstream);
  next->was_sent = true;
  (is_aligned ? send_request : send_unaligned) (relay, g_queue_pop_head (&relay->waiting));
  return true;
}

/* True if later changes overwrite all of this write.  Its repeat may then fail for lack of room. */
static bool
is_superseded (const GList *link)
{
  const struct request *write = link->data;
  uint64_t from = write->offset, before;

  do {
    before = from;
    for (const GList *l = link->next; l != NULL; l = l->next) {
      const struct request *later = l->data;

      if (later->offset <= from)
        from = MAX (from, later->offset + later->count);
    }
  } while (from > before && from < write->offset + write->count);
  return from >= write->offset + write->count;
}

/* True if the first request that waits could be answered without a server here. */
static bool
look (struct relay *relay)
{
  struct request *read = g_queue_peek_head (&relay->waiting);

  if (read == NULL || read->type != NBD_CMD_READ)
    return false;
  begin_wait (relay);

  const bool is_read = upstream_look (relay->upstream, read->data, read->count, read->offset);

  end_wait (relay);
  if (is_read)
    end_request (relay, g_queue_pop_head (&relay->waiting), 0);
  return is_read;
}

static void
connect_and_rewrite (struct relay *relay)
{
  g_queue_foreach (&relay->unflushed, forget_samples_of, relay);
  g_queue_foreach (&relay->waiting, forget_samples_of, relay);
  begin_wait (relay);
  relay->nbd = upstream_connect (relay->upstream, &relay->samples);
  end_wait (relay);
  if (relay->upstream->is_refused)
    fail_waiting (relay);
  if (relay->nbd == NULL)
    return;
  for (const GList *l = relay->unflushed.head; l != NULL && !relay->is_ending; l = l->next) {
    prepare_to_write (relay);
    const int error = send_and_wait (relay, l->data);

    if (is_server_gone (relay, error))
      relay->is_ending = true;
    else if (error != 0 && !is_superseded (l))
      note_loss (relay, "a repeated write", error);
  }
}

static void
disconnect (struct relay *relay)
{
  begin_wait (relay);
  if (!relay->is_ending)
    nbd_shutdown (relay->nbd, 0);
  end_wait (relay);
  g_clear_pointer (&relay->nbd, nbd_close);
  relay->is_ending = relay->has_written = false;
}

static bool
is_usable (const struct relay *relay)
{
  return relay->nbd != NULL && !relay->is_ending;
}

static void
send_flushes (struct relay *relay)
{
  while (!relay->is_flushing && relay->flushes.length > 0 &&
         (relay->unflushed.length == 0 || is_usable (relay))) {
    struct request *flush = g_queue_pop_head (&relay->flushes);

    flush->covers = relay->unflushed.length;
    if (flush->covers == 0)
      end_flush (relay, flush, 0);
    else {
      relay->is_flushing = true;
      send_request (relay, flush);
    }
  }
}

static bool
has_answer (const struct relay *relay)
{
  return g_hash_table_size (relay->in_flight) > 0 &&
         nbd_aio_peek_command_completed (relay->nbd) > 0;
}

static void
collect_answers (struct relay *relay)
{
  while (has_answer (relay)) {
    const int64_t cookie = nbd_aio_peek_command_completed (relay->nbd);
    struct request *request = g_hash_table_lookup (relay->in_flight, &cookie);
    const int error = nbd_aio_command_completed (relay->nbd, cookie) == 1 ? 0 : last_error ();

    g_hash_table_remove (relay->in_flight, &cookie);
    end_request (relay, request, error);
  }
  if (is_disconnected (relay))
    relay->is_ending = true;
}

/*----------------------------------------------------------------------
 * The loop
 */

static bool
is_idle (const struct relay *relay)
{
  return relay->client->requests.length == 0 && relay->waiting.length == 0 &&
         relay->flushes.length == 0 && g_hash_table_size (relay->in_flight) == 0 &&
         relay->unflushed.length == 0;
}

/* When the relay has to flush or to disconnect; G_MAXINT64 for never. */
static int64_t
next_deadline (const struct relay *relay)
{
  if (is_idle (relay))
    return relay->nbd != NULL ? relay->answered_at + LINGER_USEC : G_MAXINT64;
  if (relay->unflushed.length == 0 || relay->is_flushing || relay->flushes.length > 0)
    return G_MAXINT64;
  if (relay->unflushed_bytes >= relay->flush_bytes || relay->client->has_gone)
    return 0;
  return ((const struct request *)relay->unflushed.head->data)->acknowledged_at + LINGER_USEC;
}

static void
meet_deadline (struct relay *relay)
{
  static const struct request flush = { .is_own = true, .type = NBD_CMD_FLUSH };

  if (next_deadline (relay) > g_get_monotonic_time ())
    return;
  if (is_idle (relay)) {
    disconnect (relay);
    malloc_trim (0);
  }
  else
    g_queue_push_tail (&relay->flushes, g_memdup2 (&flush, sizeof flush));
}

static bool
has_room (const struct relay *relay)
{
  return relay->unflushed_bytes < 2 * relay->flush_bytes;
}

static bool
can_take_request (const struct relay *relay)
{
  return relay->client->requests.length > 0 && has_room (relay);
}

/* In milliseconds, for poll. */
static int
time_to_sleep (const struct relay *relay)
{
  const int64_t deadline = next_deadline (relay);

  if (can_take_request (relay) || (relay->nbd == NULL && !is_idle (relay)))
    return 0;
  if (relay->nbd != NULL && (is_disconnected (relay) || has_answer (relay) ||
                             (relay->is_ending && g_hash_table_size (relay->in_flight) == 0)))
    return 0;
  return deadline == G_MAXINT64 ? -1 : MAX (deadline - g_get_monotonic_time () + 999, 0) / 1000;
}

static void
await_sockets (struct relay *relay)
{
  const bool polls_client = !relay->client->has_gone && has_room (relay);
  const int timeout = time_to_sleep (relay);
  const unsigned int direction = relay->nbd != NULL ? nbd_aio_get_direction (relay->nbd) : 0;
  struct pollfd fds[] = {
    { .fd = polls_client ? relay->client->fd : -1, .events = POLLIN },
    { .fd = direction != 0 ? nbd_aio_get_fd (relay->nbd) : -1,
      .events = (direction & LIBNBD_AIO_DIRECTION_READ ? POLLIN : 0) |
                (direction & LIBNBD_AIO_DIRECTION_WRITE ? POLLOUT : 0) },
  };

  if (!polls_client)
    begin_wait (relay);

  const int ready = poll (fds, G_N_ELEMENTS (fds), timeout);

  if (!polls_client)
    end_wait (relay);
  if (ready <= 0)
    return;
  if (fds[1].revents & ~POLLOUT && direction & LIBNBD_AIO_DIRECTION_READ)
    nbd_aio_notify_read (relay->nbd);
  else if (fds[1].revents != 0)
    nbd_aio_notify_write (relay->nbd);
  if (fds[0].revents != 0)
    relay->client->ops->receive (relay->client);
}

static void
step (struct relay *relay)
{
  await_sockets (relay);
  while (can_take_request (relay))
    take_request (relay);
  if (relay->nbd != NULL)
    collect_answers (relay);
  /* Not before all answers have come: a write of the old connection must not land later. */
  if (relay->is_ending && g_hash_table_size (relay->in_flight) == 0)
    disconnect (relay);
  if (relay->client->has_gone)
    fail_waiting (relay);
  meet_deadline (relay);
  if (relay->nbd == NULL && (relay->waiting.length > 0 || relay->unflushed.length > 0) &&
      !look (relay))
    connect_and_rewrite (relay);
  while (is_usable (relay) && relay->waiting.length > 0 && send_next (relay))
    continue;
  send_flushes (relay);
}

bool
relay_run (struct upstream *upstream, struct client *client)
{
  const uint64_t memory = (uint64_t)sysconf (_SC_PHYS_PAGES) * (uint64_t)sysconf (_SC_PAGESIZE);
  struct relay relay = { .upstream = upstream,
                         .flush_bytes = MIN (FLUSH_BYTES, memory / PARTS_OF_MEMORY),
                         .client = client,
                         .in_flight = g_hash_table_new (g_int64_hash, g_int64_equal) };

  /* A busy relay keeps the memory of the writes that a flush has freed: it needs it again at once.
   */
  mallopt (M_MMAP_THRESHOLD, 4 << 20);
  mallopt (M_TRIM_THRESHOLD, (int)(2 * relay.flush_bytes));
  while (!client->has_gone || !is_idle (&relay))
    step (&relay);
  if (relay.nbd != NULL)
    disconnect (&relay);
  samples_clear (&relay.samples);
  g_hash_table_unref (relay.in_flight);
  return !relay.has_lost;
}
