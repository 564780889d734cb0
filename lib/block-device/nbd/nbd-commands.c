/* dmio
 * Copyright the dmio authors
 * SPDX-License-Identifier: BSD-3-Clause
 */

/* Turns operations on a device into commands to its NBD server.
 *
 * An operation goes through stages: a flush if it is one or has DM_IO_PREFLUSH,
 * the data in as many commands as it takes, and a flush for DM_IO_FUA if the
 * server does not support FUA.  The commands of a stage are sent without waiting
 * for each other; the next stage begins when all have ended.  nbd-losses.c notes
 * what their answers mean for other writes.
 *
 * A server that has FUA but no flush gets FUA with every change, so that a flush
 * has nothing left to do.
 *
 * nbd->lock is held in all functions.
 */

#include <config.h>

#include <errno.h>
#include <netinet/in.h>
#include <netinet/tcp.h>
#include <string.h>

#include <glib.h>
#include <libnbd.h>

#include "block-device/nbd/nbd-bdev.h"

/* How soon to try again when there is no memory for a command. */
#define NO_MEMORY_DELAY (NSEC_PER_SEC / 1000)

/* So many TLS records are sent before the answers get their turn. */
#define MOST_RECORDS 32

/* Written to a server that has no command to zero. */
static const unsigned char zeroes[256 * 1024];

/* The values of io->stage. */
enum stage { BEGIN, PREFLUSH, DATA, POSTFLUSH };

void
nbdev_wait (struct nbdev *nbd, struct bdev_io *io)
{
  io->next = NULL;
  io->waiting = true;
  *nbd->waiting_end = io;
  nbd->waiting_end = &io->next;
}

/*----------------------------------------------------------------------
 * Commands
 */

/* End a command in flight with ERROR, an errno or 0. */
static void
set_ended (struct nbdev_command *c, int error)
{
  c->ended_at = clock_now ();
  c->error = error;
  c->flying = false;
  nbdev_list_remove (&c->nbd->flying, c);
  nbdev_list_append (&c->nbd->ended, c);
}

/* A server that answers ESHUTDOWN does no more commands; it waits until its clients
 * have disconnected.
 */
static void
note_shutdown (struct nbdev *nbd)
{
  nbdev_set_broken (nbd, 0);
  nbd->shut_out = true;
  if (nbd->why == NULL)
    nbd->why = g_strdup ("the server is shutting down");
}

/* The answer to a batch with several writes does not say which of them has failed. */
static bool
has_to_repeat (const struct nbdev_command *c)
{
  return c->error == EINVAL || (c->io->next != NULL && c->error != 0 && c->error != ENOTCONN && c->error != ESHUTDOWN);
}

/* libnbd's completion callback.  libnbd has locked the handle, so this only notes
 * the end of the command, for nbdev_end_commands.
 *
 * It returns 1 if libnbd may free its command.  libnbd has to keep a command that
 * has failed: if the connection fails while the command is sent, libnbd uses it
 * after this call.  It has to keep a read for the check in retire.
 *
 * From libnbd 1.18 on nbd_close calls this for all commands that libnbd has kept.
 * nbdev_abandon_commands has ended these before, so such calls are ignored.
 */
static int
command_ended (void *user_data, int *error)
{
  struct nbdev_command *c = user_data;
  const bool is_oldest = c == c->nbd->flying.first;

  if (!c->flying)
    return 1;
  set_ended (c, *error > 0 ? *error : *error < 0 ? EIO : 0);
  if (is_oldest && c->error != ENOTCONN) {
    c->nbd->advanced_at = c->ended_at;
    c->nbd->backlog = c->ended_at - c->sent_at;
  }
  if (c->fast && c->error == ENOTSUP)
    c->error = BDEV_REFUSED;
  if (c->message != NULL && has_to_repeat (c))
    c->error = BDEV_REPEAT;
  nbdev_note_end (c->nbd, c);
  if (c->error == ESHUTDOWN)
    note_shutdown (c->nbd);
  c->remembered = c->error != 0 || (c->io->op == DM_IO_READ && !c->flush);
  return c->remembered ? 0 : 1;
}

uint64_t
nbdev_silent_since (const struct nbdev *nbd)
{
  return MAX (nbd->flying.first->sent_at, nbd->advanced_at);
}

/* Take a free command for the operation, to be sent at once.  NULL if there is
 * none.
 */
static struct nbdev_command *
new_command (struct nbdev *nbd, struct bdev_io *io)
{
  int probed = nbdev_probed_by (nbd, io);
  struct nbdev_command *c = nbd->spread.larger == NULL || probed >= 0 ? nbdev_list_take_first (&nbd->free) : NULL;

  if (c == NULL)
    return NULL;
  c->io = io;
  c->sent_at = clock_now ();
  c->lease_from = clock_since_boot ();
  c->connection = probed >= 0 ? (unsigned int) probed :
    nbdev_spread_choose (nbd, c->sent_at, io->op == DM_IO_FLUSH || io->op == NBD_OP_MARK ||
                         io->flags & (DM_IO_FUA | DM_IO_PREFLUSH));
  nbd->sent_at[c->connection] = c->sent_at;
  if (probed < 0)
    nbd->used_at = c->sent_at;
  nbdev_loan_note_command (nbd, c);
  c->flush = c->fua = c->fast = c->durable = c->remembered = false;
  c->length = 0;
  c->bounced = NULL;
  c->message = NULL;
  c->error = 0;
  c->flying = true;
  nbdev_list_append (&nbd->flying, c);
  return c;
}

static void
free_command (struct nbdev *nbd, struct nbdev_command *c)
{
  mempool_free (&bdev_bounce_pages, c->bounced);
  g_free (c->message);
  nbdev_list_append (&nbd->free, c);
}

/* Free a command that could not be sent. */
static void
forget_command (struct nbdev *nbd, struct nbdev_command *c)
{
  c->flying = false;
  nbdev_list_remove (&nbd->flying, c);
  free_command (nbd, c);
  nbdev_release_held (nbd);         /* a flush may have been held because of this command */
}

static bool
has_data (const struct nbdev *nbd, const struct bdev_io *io)
{
  return io->op == DM_IO_READ || io->op == DM_IO_WRITE || (nbdev_changes_data (io) && !nbd->export.can.zero);
}

/* The bytes of data that the command sends or receives. */
static size_t
bytes_of (const struct nbdev_command *c)
{
  return c->message != NULL || has_data (c->nbd, c->io) ? c->length : 0;
}

static void
command_failed (const struct nbdev_command *c, int error)
{
  if (c->io->error == 0 || c->io->error == BDEV_REFUSED)
    c->io->error = error;
  if (c->io->op == DM_IO_READ && !c->flush)
    memory_clear (c->data, c->length);
}

void
nbdev_set_broken (struct nbdev *nbd, int error)
{
  nbd->broken = true;
  nbdev_loan_recall (nbd);
  if (nbd->error == 0)
    nbd->error = error;
}

/* Note whether libnbd has taken the command: COOKIE is what it returned.  False if
 * the operation has to wait, since the connection has failed or there was no
 * memory.  True if the command was sent, or if libnbd refuses to send it; then the
 * operation fails.
 */
static bool
sent (struct nbdev *nbd, struct nbdev_command *c, int64_t cookie)
{
  int err = nbd_get_errno ();

  if (cookie >= 0) {
    if (nbd->flying.first == c) /* this process may have been stopped before it was sent (P1) */
      nbd->advanced_at = clock_now ();
    c->cookie = cookie;
    nbd->in_flight[c->connection]++;
    c->ticket = nbdev_flow_sent (&nbd->flow, bytes_of (c));
    nbdev_spread_sent (nbd, c);
    c->io->pending++;
    return true;
  }
  if (nbdev_has_failed (nbd->connections.nbd[c->connection]))
    nbdev_set_broken (nbd, err);
  else if (err == ENOMEM)
    nbd->retry_at = clock_now () + NO_MEMORY_DELAY;
  else {
    g_critical ("%s: %s", nbd->common.name, nbd_get_error ());
    command_failed (c, err > 0 ? err : EIO);
    forget_command (nbd, c);
    return true;
  }
  forget_command (nbd, c);
  return false;
}

static nbd_completion_callback
completion_of (struct nbdev_command *c)
{
  return (nbd_completion_callback) {
    .callback = command_ended, .user_data = c,
  };
}

static struct nbd_handle *
handle_of (const struct nbdev_command *c)
{
  return c->nbd->connections.nbd[c->connection];
}

static int
extents_arrived (void *user_data, const char *context, uint64_t offset,
                 uint32_t *entries, size_t n, int *error)
{
  struct nbdev_waited *w = user_data;
  size_t i;

  if (strcmp (context, LIBNBD_CONTEXT_BASE_ALLOCATION) != 0 || w->n > 0)
    return 0;
  for (i = 0; i + 1 < n && w->n < w->max; i += 2)
    if (entries[i] > 0)
      w->extents[w->n++] = (struct bdev_extent) {
        .length = entries[i],
        .hole = entries[i + 1] & LIBNBD_STATE_HOLE,
        .zero = entries[i + 1] & LIBNBD_STATE_ZERO,
      };
  return 0;
}

static void
number_flush (struct nbdev *nbd, struct nbdev_command *c)
{
  c->flush = true;
  c->number = ++nbd->flushes;
  c->failures = nbd->flush_failures;
  c->changes = nbd->changes;
}

/* Send a flush for the operation.  False if it has to wait until that can be done.
 * The operation fails without one if an earlier flush has failed (F1).
 */
static bool
send_flush (struct nbdev *nbd, struct bdev_io *io)
{
  struct nbdev_command *c;

  if (nbd->flush_error != 0) {
    io->error = nbd->flush_error;
    return true;
  }
  if (!nbd->export.can.flush)
    return true;
  c = new_command (nbd, io);
  if (c == NULL)
    return false;
  number_flush (nbd, c);
  return sent (nbd, c, nbd_aio_flush (handle_of (c), completion_of (c), 0));
}

/* How many bytes of the operation one command can do.  A
 * server may hold commands without data to its maximum, too.
 */
static size_t
span_of (const struct nbdev *nbd, const struct bdev_io *io)
{
  bool by_hand = nbdev_changes_data (io) && io->op != DM_IO_WRITE && !nbd->export.can.zero;
  const size_t piece = has_data (nbd, io) ? nbdev_flow_piece (&nbd->flow) : SIZE_MAX;

  if (io->op == NBD_OP_EXTENTS)
    return io->length;
  return MIN (MIN (io->length, nbd->export.can.max_transfer),
              by_hand ? MIN (piece, sizeof zeroes) : piece);
}

/* Choose the buffer of a read or write: as many whole blocks of the caller's memory
 * as are contiguous, or else a bounce page for one block.  False if no page is free.
 */
static bool
find_buffer (struct nbdev *nbd, struct nbdev_command *c)
{
  const struct bdev_io *io = c->io;
  struct iovec iov = { NULL, 0 };

  memory_iovecs (&io->data, c->length, &iov, 1);
  c->data = io->data;
  c->buffer = iov.iov_base;
  c->length = iov.iov_len - iov.iov_len % nbd->export.block_size;
  if (c->length > 0)
    return true;

  c->length = MIN (io->length, nbd->export.block_size);
  c->buffer = c->bounced = mempool_try_alloc (&bdev_bounce_pages);
  if (c->bounced != NULL && io->op == DM_IO_WRITE)
    memory_copy_out (io->data, c->bounced, c->length);
  return c->bounced != NULL;
}

/* Returns libnbd's cookie for the command, or -1. */
static int64_t
call_libnbd (const struct nbdev *nbd, struct nbdev_command *c)
{
  struct nbd_handle *h = handle_of (c);
  const struct bdev_io *io = c->io;
  nbd_completion_callback cb = completion_of (c);
  nbd_extent_callback extent = {
    .callback = extents_arrived, .user_data = (void *) io,
  };
  uint32_t fua = c->fua ? LIBNBD_CMD_FLAG_FUA : 0;
  uint32_t no_hole =
    io->flags & DM_IO_NO_UNMAP ? LIBNBD_CMD_FLAG_NO_HOLE : 0;
  uint32_t fast = c->fast ? LIBNBD_CMD_FLAG_FAST_ZERO : 0;

  switch ((int) io->op) {
  case DM_IO_READ:
    return nbd_aio_pread (h, c->buffer, c->length, io->offset, cb, 0);
  case DM_IO_WRITE:
    return nbd_aio_pwrite (h, c->buffer, c->length, io->offset, cb, fua);
  case NBD_OP_EXTENTS:
    return nbd_aio_block_status (h, c->length, io->offset, extent, cb,
                                 ((struct nbdev_waited *) io)->max == 1 ?
                                 LIBNBD_CMD_FLAG_REQ_ONE : 0);
  case NBD_OP_PREFETCH:
    return nbd_aio_cache (h, c->length, io->offset, cb, 0);
  default:                      /* discard reads as zero too */
    return nbd->export.can.zero ?
      nbd_aio_zero (h, c->length, io->offset, cb, fua | no_hole | fast) :
      nbd_aio_pwrite (h, zeroes, c->length, io->offset, cb, fua);
  }
}

static void
advance (struct bdev_io *io, uint64_t bytes)
{
  if (io->op == DM_IO_READ || io->op == DM_IO_WRITE)
    memory_advance (&io->data, bytes);
  io->offset += bytes;
  io->length -= bytes;
}

/* A leg server is taken at its word that it can punch. */
static bool
is_fast (const struct nbdev *nbd, const struct bdev_io *io)
{
  return io->flags & BDEV_FAST_ZERO && nbd->common.zeroes_may_fill;
}

static void
set_cork (struct nbdev *nbd, unsigned int i, int on)
{
  if (!(nbd->corked & 1U << i) == !on)
    return;
  nbd->corked ^= 1U << i;
  setsockopt (nbd->connections.fds[i], IPPROTO_TCP, TCP_CORK, &on, sizeof on);
}

void
nbdev_cork (struct nbdev *nbd)
{
  nbd->gathers = g_str_has_prefix (nbd->uri, "nbds://");
}

void
nbdev_uncork (struct nbdev *nbd)
{
  nbd->gathers = false;
  while (nbd->corked != 0)
    set_cork (nbd, __builtin_ctz (nbd->corked), false);
}

bool
nbdev_send_records (struct nbdev *nbd, unsigned int i, const struct pollfd *fd)
{
  struct nbd_handle *h = nbd->connections.nbd[i];
  unsigned int left = MOST_RECORDS;
  bool ok;

  nbdev_cork (nbd);
  set_cork (nbd, i, nbd->gathers);
  do {
    errno = 0;
    ok = nbdev_notify (h, fd);
  } while (ok && errno != EAGAIN && --left > 0 && nbdev_poll_events (h) & POLLOUT);
  nbdev_uncork (nbd);
  return ok;
}

/* Send one command for the next part of the operation's data.  False if it has to
 * wait until that can be done.
 */
static bool
send_data (struct nbdev *nbd, struct bdev_io *io)
{
  bool transfer = io->op == DM_IO_READ || io->op == DM_IO_WRITE;
  bool too_much = has_data (nbd, io) && nbdev_flow_is_full (&nbd->flow) && nbdev_probed_by (nbd, io) < 0;
  struct nbdev_command *c = too_much ? NULL : new_command (nbd, io);
  size_t length;

  if (c == NULL)
    return false;
  c->fua = nbd->export.can.fua && nbdev_changes_data (io) &&
    (io->flags & DM_IO_FUA || !nbd->export.can.flush);
  if (c->fua)
    c->number = ++nbd->flushes;
  c->fast = is_fast (nbd, io);
  c->durable = c->fua || !nbd->export.can.flush;
  c->length = span_of (nbd, io);
  if (transfer && !find_buffer (nbd, c)) {
    nbd->retry_at = clock_now () + NO_MEMORY_DELAY;
    forget_command (nbd, c);
    return false;
  }
  length = c->length;
  if (nbd->gathers && io->op == DM_IO_WRITE)
    set_cork (nbd, c->connection, true);
  if (!sent (nbd, c, call_libnbd (nbd, c)))
    return false;
  advance (io, length);
  return true;
}

/* Go on with the operations of a batch that has ended with ERROR.  Writes that have shared it are repeated alone. */
static void
end_batch (struct nbdev *nbd, struct bdev_io *io, int error)
{
  const bool repeats = error == BDEV_REPEAT && io->next != NULL;

  if (repeats)
    nbdev_pause_sharing (nbd, clock_now ());
  for (struct bdev_io *next; io != NULL; io = next) {
    next = io->next;
    io->pending = 0;
    io->is_alone = true;
    if (!repeats)
      nbdev_drop_rest (io, error);
    nbdev_run_io (nbd, io);
  }
}

bool
nbdev_send_batch (struct nbdev *nbd, struct bdev_io *first, const struct batch_message *m)
{
  struct nbdev_command *c = new_command (nbd, first);

  if (c == NULL)
    return false;
  c->length = batch_length (m, nbd->export.block_size);
  c->message = g_try_malloc (c->length);
  if (c->message == NULL) {
    nbd->retry_at = clock_now () + NO_MEMORY_DELAY;
    forget_command (nbd, c);
    return false;
  }
  batch_encode (m, nbd->export.block_size, c->message);
  if (m->flushes)
    number_flush (nbd, c);
  if (nbd->gathers)
    set_cork (nbd, c->connection, true);

  const int64_t cookie = nbd_aio_pwrite (handle_of (c), c->message, c->length, BATCH_OFFSET, completion_of (c), 0);

  if (!sent (nbd, c, cookie))
    return false;
  if (cookie < 0)
    end_batch (nbd, first, first->error);
  else if (first->op == DM_IO_WRITE) {
    nbd->batches.in_flight++;
    nbd->batches.sent_at = c->sent_at;
  }
  return true;
}

/*----------------------------------------------------------------------
 * Operations
 */

void
nbdev_drop_rest (struct bdev_io *io, int error)
{
  if (io->error == 0 || io->error == BDEV_REFUSED)
    io->error = error;
  if (io->op == DM_IO_READ)
    memory_clear (io->data, io->length);
  io->length = 0;
  io->stage = POSTFLUSH;
}

/* Enter STAGE, and send a flush if WITH_FLUSH.  False if the operation has to wait
 * until that can be sent.
 */
static bool
enter (struct nbdev *nbd, struct bdev_io *io, enum stage stage,
       bool with_flush)
{
  if (with_flush && !send_flush (nbd, io))
    return false;
  io->stage = stage;
  return true;
}

/* Leave out of the operation what the server does not offer. */
static void
fit_to_server (const struct nbdev *nbd, struct bdev_io *io)
{
  const struct nbdev_abilities *can = &nbd->export.can;
  struct nbdev_waited *w = (struct nbdev_waited *) io;

  if (io->op == NBD_OP_PREFETCH && !can->cache)
    io->length = 0;
  else if (io->op == NBD_OP_EXTENTS && !can->block_status) {
    w->extents[w->n++] = (struct bdev_extent) { .length = io->length };
    io->length = 0;
  }
  else if (is_fast (nbd, io) && !(can->zero && can->fast_zero))
    io->error = BDEV_REFUSED;
  else if (io->flags & NBD_WITHIN_MAXIMUM)
    io->length = MIN (io->length, can->max_transfer);
}

/* Called when all commands of a stage have ended.  Returns what enter does. */
static bool
next_stage (struct nbdev *nbd, struct bdev_io *io)
{
  switch ((enum stage) io->stage) {
  case BEGIN:
    fit_to_server (nbd, io);
    return enter (nbd, io, PREFLUSH, (io->op == DM_IO_FLUSH && io->batch == NULL) ||
                  io->flags & DM_IO_PREFLUSH);
  case PREFLUSH:
    if (io->error != 0)
      io->length = 0;
    return enter (nbd, io, DATA, false);
  default:
    return enter (nbd, io, POSTFLUSH, nbdev_changes_data (io) &&
                  io->flags & DM_IO_FUA && !nbd->export.can.fua &&
                  io->error == 0);
  }
}

/* Connections that wait for the device to be revived or examined have to be kept alive, too. */
static bool
may_send (const struct nbdev *nbd, const struct bdev_io *io)
{
  if (nbd->connections.n == 0)
    return false;
  return (!nbd->failed && (!nbd->common.returned || io->examines)) || nbdev_probed_by (nbd, io) >= 0;
}

bool
nbdev_waits_for_batch (const struct bdev_io *io)
{
  return io->stage == DATA && io->batch != NULL;
}

bool
nbdev_go_on_with (struct nbdev *nbd, struct bdev_io *io)
{
  bool go_on = true;

  while (go_on) {
    if (!may_send (nbd, io) && io->stage != POSTFLUSH)
      nbdev_drop_rest (io, nbd->failed ? EIO : ENOTCONN);
    if (nbdev_waits_for_batch (io))
      return false;
    if (io->stage == DATA && io->length > 0)
      go_on = send_data (nbd, io);
    else if (io->pending > 0)
      return true;
    else if (io->stage == POSTFLUSH) {
      io->done (io, io->error);
      return true;
    }
    else
      go_on = next_stage (nbd, io);
  }
  return false;
}

void
nbdev_run_io (struct nbdev *nbd, struct bdev_io *io)
{
  if (!nbdev_go_on_with (nbd, io))
    nbdev_wait (nbd, io);
}

/* Let libnbd free a command that it has kept.  For a read libnbd checks here that
 * the server has sent all the data; if not, the read has failed.
 */
static void
retire (struct nbdev_command *c)
{
  if (!c->remembered)
    return;
  c->remembered = false;
  if (nbd_aio_command_completed (handle_of (c), c->cookie) != 1 &&
      c->error == 0)
    c->error = EIO;
}

static void
end_command (struct nbdev *nbd, struct nbdev_command *c)
{
  struct bdev_io *io = c->io;

  nbd->in_flight[c->connection]--;
  nbdev_flow_ended (&nbd->flow, bytes_of (c), c->ticket, c->ended_at - c->sent_at);
  nbdev_spread_ended (nbd, c);
  io->pending--;
  retire (c);
  if (c->message != NULL) {
    const int error = c->error;

    nbd->batches.in_flight -= io->op == DM_IO_WRITE;
    free_command (nbd, c);
    end_batch (nbd, io, error);
    return;
  }
  if (c->error != 0)
    command_failed (c, c->error);
  else if (io->op == DM_IO_READ && c->bounced != NULL)
    memory_copy_in (c->data, c->bounced, c->length);
  free_command (nbd, c);
  if (!io->waiting)
    nbdev_run_io (nbd, io);
}

void
nbdev_end_commands (struct nbdev *nbd)
{
  struct nbdev_command *c;

  while ((c = nbdev_list_take_first (&nbd->ended)) != NULL)
    end_command (nbd, c);
}

void
nbdev_abandon_commands (struct nbdev *nbd, int error)
{
  struct nbdev_command *c;

  nbdev_loan_recall (nbd);
  nbdev_spread_cancel (nbd);
  while ((c = nbdev_list_take_first (&nbd->held)) != NULL) {
    c->error = error;           /* a command without an answer might have reported a loss */
    nbdev_list_append (&nbd->ended, c);
  }
  for (c = nbd->ended.first; c != NULL; c = c->next)
    retire (c);
  while ((c = nbd->flying.first) != NULL) {
    if (nbdev_is_change (c))
      nbdev_note_late (nbd);
    set_ended (c, error);
  }
  for (struct bdev_io *io = nbd->waiting; io != NULL; io = io->next)
    nbdev_drop_rest (io, error);
}

void
nbdev_commands_init (struct nbdev *nbd)
{
  size_t i;

  nbd->waiting_end = &nbd->waiting;
  for (i = 0; i < G_N_ELEMENTS (nbd->commands); i++) {
    nbd->commands[i].nbd = nbd;
    nbdev_list_append (&nbd->free, &nbd->commands[i]);
  }
}
