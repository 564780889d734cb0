/* dmio
 * Copyright the dmio authors
 * SPDX-License-Identifier: BSD-3-Clause
 */

/* Gives the operations that wait their turns, and gathers those that wait for a batch (batch.h).
 *
 * A command costs both sides far more than a small write in it.  So while enough batches are in
 * flight to keep the server busy, writes wait for an answer, and then share the next batch.  The
 * server does the writes of a batch in turn.  If they wait for its disk it gives the batch back,
 * and for a while each write goes alone, so that nbd-spread.c can spread them.
 *
 * nbd->lock is held in all functions.
 */

#include <config.h>

#include <glib.h>

#include "block-device/nbd/nbd-bdev.h"

/* One more batch may be in flight for each such time that a round trip takes. */
#define DISTANCE_NSEC 250000
/* Writes do not join the wait for a batch that is older than this. */
#define WAIT_NSEC 2000000
/* The writes of a batch have at most so many bytes together. */
#define MOST_BYTES (2 * BATCH_MOST_WRITE)

/* A list of operations, and their message. */
struct gathering {
  struct bdev_io *first, **end;
  size_t bytes;
  struct batch_message message;
};

static void
clear (struct gathering *g)
{
  g->first = NULL;
  g->end = &g->first;
  g->bytes = g->message.n = 0;
}

/* The newest records include those of all other operations. */
static void
add (struct gathering *g, struct bdev_io *io)
{
  struct batch_message *m = &g->message;

  if (g->first == NULL || io->batch->records.version > m->batch.records.version)
    m->batch = *io->batch;
  m->flushes = io->op == DM_IO_FLUSH;
  if (io->length > 0)
    m->writes[m->n++] = (struct batch_part){ io->offset, io->length, io->data.at.vm };
  g->bytes += io->length;
  io->next = NULL;
  *g->end = io;
  g->end = &io->next;
}

static void
put_back (struct nbdev *nbd, struct gathering *g)
{
  for (struct bdev_io *io = g->first, *next; io != NULL; io = next) {
    next = io->next;
    nbdev_wait (nbd, io);
  }
  clear (g);
}

/* The operation goes on without its batch, if it can. */
static void
do_without (struct nbdev *nbd, struct bdev_io *io)
{
  if (!batch_is_empty (io->batch))
    nbdev_drop_rest (io, BDEV_REPEAT);
  io->batch = NULL;
  nbdev_run_io (nbd, io);
}

static void
send_gathered (struct nbdev *nbd, struct gathering *g)
{
  struct bdev_io *io = g->first;

  if (io == NULL)
    return;
  if (io->next == NULL && batch_is_empty (io->batch))
    do_without (nbd, io);
  else if (io->op == DM_IO_FLUSH && nbd->flush_error != 0) { /* as any flush does (F1) */
    nbdev_drop_rest (io, nbd->flush_error);
    nbdev_run_io (nbd, io);
  }
  else if (nbd->broken || (io->op == DM_IO_WRITE && nbdev_flow_is_full (&nbd->flow)) ||
           !nbdev_send_batch (nbd, io, &g->message))
    put_back (nbd, g);
  clear (g);
}

static bool
has_room (const struct nbdev *nbd, const struct gathering *g, const struct bdev_io *io)
{
  return g->message.n < nbd->export.can.batch_writes &&
         g->bytes + io->length <= MIN (MOST_BYTES, nbdev_flow_piece (&nbd->flow));
}

static bool
is_server_busy (const struct nbdev *nbd, uint64_t now)
{
  return nbd->batches.in_flight > nbd->flow.least_latency / DISTANCE_NSEC &&
         now < nbd->batches.sent_at + WAIT_NSEC;
}

static bool
fits_batch (const struct nbdev *nbd, const struct bdev_io *io)
{
  return nbd->export.can.batch_writes != 0 && io->length <= nbdev_flow_piece (&nbd->flow);
}

static bool
may_share (struct nbdev *nbd, const struct bdev_io *io, uint64_t now)
{
  return nbdev_waits_for_batch (io) && fits_batch (nbd, io) && io->length > 0 && !io->is_alone &&
         nbdev_shares_batches (nbd, now);
}

/* Add IO to the SHARED batch, or send it alone. */
static void
gather (struct nbdev *nbd, struct gathering *shared, struct bdev_io *io, uint64_t now)
{
  struct gathering alone;

  if (!fits_batch (nbd, io))
    do_without (nbd, io);
  else if (may_share (nbd, io, now)) {
    if (!has_room (nbd, shared, io))
      send_gathered (nbd, shared);
    add (shared, io);
  }
  else {
    clear (&alone);
    add (&alone, io);
    send_gathered (nbd, &alone);
  }
}

/* No operation overtakes the shared batch, or else it might always find the flow full.  One that
 * has sent something and still waits goes behind the others, so that a small operation does not
 * wait for the end of a large one.
 */
void
nbdev_run_waiting (struct nbdev *nbd)
{
  struct bdev_io *io = g_steal_pointer (&nbd->waiting), *served = NULL;
  struct gathering shared;

  nbd->retry_at = 0;
  if (io == NULL)
    return;

  const uint64_t now = clock_now ();

  nbd->waiting_end = &nbd->waiting;
  clear (&shared);
  for (struct bdev_io *next; io != NULL; io = next) {
    const uint64_t length = io->length;

    next = io->next;
    io->waiting = false;
    if (!may_share (nbd, io, now))
      send_gathered (nbd, &shared);
    if (nbdev_go_on_with (nbd, io))
      continue;
    if (nbdev_waits_for_batch (io))
      gather (nbd, &shared, io, now);
    else if (served == NULL && io->length < length)
      served = io;
    else
      nbdev_wait (nbd, io);
  }
  if (is_server_busy (nbd, now))
    put_back (nbd, &shared);
  else
    send_gathered (nbd, &shared);
  if (served != NULL)
    nbdev_wait (nbd, served);
}
