/* dmio
 * Copyright the dmio authors
 * SPDX-License-Identifier: BSD-3-Clause
 */

/* The relay between an attached device and its server.  It has one thread.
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
#include <sys/socket.h>
#include <unistd.h>

#include <linux/nbd.h>

#include "tool/attach/attach-private.h"
#include "tool/die.h"

#define CMD_WRITE_ZEROES 6
#define MAX_PAYLOAD (64 << 20)

/* The relay flushes at this many unflushed bytes, and takes no requests at twice as many.  They
 * cannot be reclaimed, so a small machine gets fewer.
 */
#define FLUSH_BYTES ((uint64_t)64 << 20)
#define PARTS_OF_MEMORY 64
/* It also flushes when a write is this old, and disconnects after so long without requests. */
#define LINGER_USEC (2 * G_USEC_PER_SEC)
/* One system call receives many small requests. */
#define INPUT_BYTES ((size_t)32 << 10)

struct request {
  char handle[8]; /* the client's */
  bool is_own;    /* a flush that the client has not asked for */
  uint16_t type, flags;
  uint64_t offset;
  uint32_t count;
  void *data;
  uint32_t skip, asked; /* a read is of whole sectors; the client gets these bytes of them */
  bool has_waited;      /* for a new connection, which knows the present size of the volume */
  bool has_failed;      /* a flush: it gets a second try, after the writes have been repeated */
  bool was_sent;
  int64_t cookie;      /* libnbd's, while it is in flight */
  unsigned int covers; /* a flush in flight: this many at the head of unflushed */
  int64_t acknowledged_at;
};

struct relay {
  struct upstream *upstream;
  struct nbd_handle *nbd; /* NULL while there is no connection */
  bool is_ending;         /* this connection is to be closed, and gets no more requests */
  int client;
  char *input;                /* from the client */
  size_t input_at, input_end; /* what has not been taken from there */
  bool client_has_gone, trim_zeroes;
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
  g_free (request->data);
  g_free (request);
}

/*----------------------------------------------------------------------
 * The client.  It sends whole requests and always takes replies, so these calls can block.
 */

/* Returns how many of COUNT bytes there are in BUFFER now. */
static size_t
receive_some (struct relay *relay, void *buffer, size_t count)
{
  if (relay->input_at == relay->input_end) {
    const bool is_large = count >= INPUT_BYTES;
    const ssize_t r = is_large ? recv (relay->client, buffer, count, MSG_WAITALL) :
                                 recv (relay->client, relay->input, INPUT_BYTES, 0);

    if (r == 0 || (r == -1 && errno != EINTR))
      relay->client_has_gone = true;
    if (r <= 0 || is_large)
      return MAX (r, 0);
    relay->input_at = 0;
    relay->input_end = r;
  }
  count = MIN (count, relay->input_end - relay->input_at);
  memcpy (buffer, relay->input + relay->input_at, count);
  relay->input_at += count;
  return count;
}

static bool
receive (struct relay *relay, void *buffer, size_t count)
{
  size_t done = 0;

  while (done < count && !relay->client_has_gone)
    done += receive_some (relay, (char *)buffer + done, count - done);
  return done == count;
}

static void
transmit (struct relay *relay, struct iovec header, struct iovec data)
{
  struct iovec parts[] = { header, data };
  const struct msghdr message = { .msg_iov = parts, .msg_iovlen = G_N_ELEMENTS (parts) };

  while (parts[0].iov_len + parts[1].iov_len > 0 && !relay->client_has_gone) {
    ssize_t r = sendmsg (relay->client, &message, MSG_NOSIGNAL);

    if (r == -1 && errno != EINTR)
      relay->client_has_gone = true;
    for (size_t i = 0; i < G_N_ELEMENTS (parts) && r > 0; i++) {
      const size_t n = MIN ((size_t)r, parts[i].iov_len);

      parts[i] = (struct iovec){ (char *)parts[i].iov_base + n, parts[i].iov_len - n };
      r -= (ssize_t)n;
    }
  }
}

static void
answer (struct relay *relay, const struct request *request, int error)
{
  /* These have the same numbers in NBD as in Linux. */
  const bool is_known = error == 0 || error == EPERM || error == EINVAL || error == ENOSPC;
  struct nbd_reply reply = { .magic = GUINT32_TO_BE (NBD_REPLY_MAGIC),
                             .error = GUINT32_TO_BE (is_known ? error : EIO) };

  memcpy (reply.handle, request->handle, sizeof reply.handle);
  transmit (relay, (struct iovec){ &reply, sizeof reply },
            request->type == NBD_CMD_READ && error == 0 ?
              (struct iovec){ (char *)request->data + request->skip, request->asked } :
              (struct iovec){ NULL, 0 });
}

static void
widen_read (struct request *read, uint32_t sector)
{
  read->skip = read->offset % sector;
  read->asked = read->count;
  read->offset -= read->skip;
  read->count = (read->skip + read->count + sector - 1) / sector * sector;
}

static void
take_request (struct relay *relay)
{
  struct nbd_request header;
  struct request *request;

  if (!receive (relay, &header, sizeof header))
    return;
  request = g_new (struct request, 1);
  *request = (struct request){ .type = GUINT32_FROM_BE (header.type) & 0xffff,
                               .flags = GUINT32_FROM_BE (header.type) >> 16,
                               .offset = GUINT64_FROM_BE (header.from),
                               .count = GUINT32_FROM_BE (header.len) };
  memcpy (request->handle, header.handle, sizeof header.handle);
  if (GUINT32_FROM_BE (header.magic) != NBD_REQUEST_MAGIC ||
      (request->type <= NBD_CMD_WRITE && request->count > MAX_PAYLOAD))
    die ("the device has sent something that is no NBD request");
  if (request->type == NBD_CMD_READ)
    widen_read (request, relay->upstream->shape.sector_size);
  if (request->type <= NBD_CMD_WRITE)
    request->data = g_malloc (request->count);
  if (request->type == NBD_CMD_TRIM && relay->trim_zeroes)
    request->type = CMD_WRITE_ZEROES;
  if (request->type == NBD_CMD_WRITE)
    receive (relay, request->data, request->count);
  if (request->type == NBD_CMD_DISC)
    relay->client_has_gone = true;
  if (relay->client_has_gone)
    request_free (request);
  else
    g_queue_push_tail (request->type == NBD_CMD_FLUSH ? &relay->flushes : &relay->waiting, request);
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
      samples_add (&relay->samples, write->offset, write->count, g_steal_pointer (&write->data));
    request_free (write);
  }
  if (!flush->is_own && !relay->client_has_gone) {
    answer (relay, flush, relay->has_lost ? EIO : error);
    relay->has_lost = false;
  }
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
send_and_wait (struct nbd_handle *nbd, const struct request *request)
{
  const int64_t cookie = submit (nbd, request);
  int done = cookie == -1 ? -1 : 0;

  while (done == 0 && (done = nbd_aio_command_completed (nbd, cookie)) == 0)
    nbd_poll (nbd, -1); /* if it fails for good, so does the command */
  return done == 1 ? 0 : last_error ();
}

/* With leg servers, the first flush of a connection may fail for lost writes of earlier connections
 * (Q3).  The relay repeats its writes anyway, so it uses up that flush before it writes.
 */
static void
prepare_to_write (struct relay *relay)
{
  if (!relay->has_written && relay->upstream->is_shared)
    send_and_wait (relay->nbd, &(struct request){ .type = NBD_CMD_FLUSH });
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
                              .data = data,
                              .was_sent = true };

  int error = send_and_wait (relay->nbd, sector);

  if (change->data != NULL)
    memcpy (data + offset % size, (const char *)change->data + (offset - change->offset), count);
  else
    memset (data + offset % size, 0, count);
  sector->type = NBD_CMD_WRITE;
  sector->flags = change->flags & LIBNBD_CMD_FLAG_FUA;
  if (error == 0 && (error = send_and_wait (relay->nbd, sector)) == 0)
    keep_unflushed (relay, sector);
  else
    request_free (sector);
  return error;
}

/* The file of nbdfuse accepts writes of parts of sectors.  Nothing else may be in flight. */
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

static void
connect_and_rewrite (struct relay *relay)
{
  g_queue_foreach (&relay->unflushed, forget_samples_of, relay);
  g_queue_foreach (&relay->waiting, forget_samples_of, relay);
  relay->nbd = upstream_connect (relay->upstream, &relay->samples);
  while (relay->upstream->is_refused && relay->waiting.length > 0) {
    struct request *request = g_queue_pop_head (&relay->waiting);

    answer (relay, request, EIO);
    request_free (request);
  }
  if (relay->nbd == NULL)
    return;
  for (const GList *l = relay->unflushed.head; l != NULL && !relay->is_ending; l = l->next) {
    prepare_to_write (relay);
    const int error = send_and_wait (relay->nbd, l->data);

    if (is_server_gone (relay, error))
      relay->is_ending = true;
    else if (error != 0 && !is_superseded (l))
      note_loss (relay, "a repeated write", error);
  }
}

static void
disconnect (struct relay *relay)
{
  if (!relay->is_ending)
    nbd_shutdown (relay->nbd, 0);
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
  return relay->waiting.length == 0 && relay->flushes.length == 0 &&
         g_hash_table_size (relay->in_flight) == 0 && relay->unflushed.length == 0;
}

/* When the relay has to flush or to disconnect; G_MAXINT64 for never. */
static int64_t
next_deadline (const struct relay *relay)
{
  if (is_idle (relay))
    return relay->nbd != NULL ? relay->answered_at + LINGER_USEC : G_MAXINT64;
  if (relay->unflushed.length == 0 || relay->is_flushing || relay->flushes.length > 0)
    return G_MAXINT64;
  if (relay->unflushed_bytes >= relay->flush_bytes || relay->client_has_gone)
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

/* In milliseconds, for poll. */
static int
time_to_sleep (const struct relay *relay)
{
  const int64_t deadline = next_deadline (relay);

  if (relay->nbd == NULL && !is_idle (relay))
    return 0;
  if (relay->nbd != NULL && (is_disconnected (relay) || has_answer (relay) ||
                             (relay->is_ending && g_hash_table_size (relay->in_flight) == 0)))
    return 0;
  return deadline == G_MAXINT64 ? -1 : MAX (deadline - g_get_monotonic_time () + 999, 0) / 1000;
}

static void
await_sockets (struct relay *relay)
{
  const bool has_room = !relay->client_has_gone && relay->unflushed_bytes < 2 * relay->flush_bytes;
  const unsigned int direction = relay->nbd != NULL ? nbd_aio_get_direction (relay->nbd) : 0;
  struct pollfd fds[] = {
    { .fd = has_room ? relay->client : -1, .events = POLLIN },
    { .fd = direction != 0 ? nbd_aio_get_fd (relay->nbd) : -1,
      .events = (direction & LIBNBD_AIO_DIRECTION_READ ? POLLIN : 0) |
                (direction & LIBNBD_AIO_DIRECTION_WRITE ? POLLOUT : 0) },
  };

  if (poll (fds, G_N_ELEMENTS (fds), time_to_sleep (relay)) <= 0)
    return;
  if (fds[1].revents & ~POLLOUT && direction & LIBNBD_AIO_DIRECTION_READ)
    nbd_aio_notify_read (relay->nbd);
  else if (fds[1].revents != 0)
    nbd_aio_notify_write (relay->nbd);
  if (fds[0].revents != 0)
    take_request (relay);
  while (relay->input_at < relay->input_end && !relay->client_has_gone)
    take_request (relay);
}

static void
step (struct relay *relay)
{
  await_sockets (relay);
  if (relay->nbd != NULL)
    collect_answers (relay);
  /* Not before all answers have come: a write of the old connection must not land later. */
  if (relay->is_ending && g_hash_table_size (relay->in_flight) == 0)
    disconnect (relay);
  if (relay->client_has_gone)
    g_queue_clear_full (&relay->waiting, (GDestroyNotify)request_free);
  meet_deadline (relay);
  if (relay->nbd == NULL && (relay->waiting.length > 0 || relay->unflushed.length > 0))
    connect_and_rewrite (relay);
  while (is_usable (relay) && relay->waiting.length > 0 && send_next (relay))
    continue;
  send_flushes (relay);
}

bool
relay_run (struct upstream *upstream, int client, bool trim_zeroes)
{
  const uint64_t memory = (uint64_t)sysconf (_SC_PHYS_PAGES) * (uint64_t)sysconf (_SC_PAGESIZE);
  struct relay relay = { .upstream = upstream,
                         .flush_bytes = MIN (FLUSH_BYTES, memory / PARTS_OF_MEMORY),
                         .client = client,
                         .input = g_malloc (INPUT_BYTES),
                         .trim_zeroes = trim_zeroes,
                         .in_flight = g_hash_table_new (g_int64_hash, g_int64_equal) };

  /* A busy relay keeps the memory of the writes that a flush has freed: it needs it again at once.
   */
  mallopt (M_MMAP_THRESHOLD, 4 << 20);
  mallopt (M_TRIM_THRESHOLD, (int)(2 * relay.flush_bytes));
  while (!relay.client_has_gone || !is_idle (&relay))
    step (&relay);
  if (relay.nbd != NULL)
    disconnect (&relay);
  samples_clear (&relay.samples);
  g_free (relay.input);
  g_hash_table_unref (relay.in_flight);
  return !relay.has_lost;
}
