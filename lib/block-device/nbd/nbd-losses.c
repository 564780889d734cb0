/* dmio
 * Copyright the dmio authors
 * SPDX-License-Identifier: BSD-3-Clause
 */

/* Notes which changes an NBD server may have lost, or may still carry out, from the answers to
 * commands or their absence (F1, W6).
 *
 * A server reports only once that it has lost acknowledged changes, and may do so in the answer to
 * any flush or command with FUA.  So a flush that has succeeded is held until all other such
 * commands that were in flight with it have ended, and fails if one of them has.  After a failure
 * every flush fails until nbdev_flush_again, when the caller is about to write the changes again.
 *
 * nbd->lock is held in all functions.
 */

#include <config.h>

#include <errno.h>

#include <glib.h>

#include "block-device/nbd/nbd-bdev.h"

bool
nbdev_changes_data (const struct bdev_io *io)
{
  return io->op == DM_IO_WRITE || io->op == DM_IO_DISCARD ||
    io->op == DM_IO_WRITE_ZEROES;
}

bool
nbdev_is_change (const struct nbdev_command *c)
{
  return !c->flush && nbdev_changes_data (c->io);
}

/* True if the server may report the loss of earlier changes in the answer to this command. */
static bool
is_flushing (const struct nbdev_command *c)
{
  return c->flush || c->fua;
}

/* True if the answer to a command in flight may still report a loss that FLUSH, which has
 * succeeded, should have reported.
 */
static bool
is_held (const struct nbdev *nbd, const struct nbdev_command *flush)
{
  const struct nbdev_command *c;

  for (c = nbd->flying.first; c != NULL; c = c->next)
    if (is_flushing (c) && c->number <= flush->held_by)
      return true;
  return false;
}

void
nbdev_release_held (struct nbdev *nbd)
{
  struct nbdev_command *c, *next;

  for (c = nbd->held.first; c != NULL; c = next) {
    next = c->next;
    if (is_held (nbd, c))
      continue;
    if (nbd->flush_failures != c->failures)
      c->error = nbd->flush_failure;
    else {
      nbd->flushed = MAX (nbd->flushed, c->changes);
      __atomic_store_n (&nbd->common.has_old_changes, false, __ATOMIC_RELAXED);
    }
    nbdev_list_remove (&nbd->held, c);
    nbdev_list_append (&nbd->ended, c);
  }
}

/* True if the answer reports that earlier changes may be lost, or if there was no answer that could
 * have.  A write with FUA reports that with EIO; its other errors concern only the write itself.
 */
static bool
has_not_flushed (const struct nbdev_command *c)
{
  if (c->flush)
    return c->error != 0 && c->error != BDEV_REPEAT;
  return c->fua && (c->error == EIO || c->error == ENOTCONN);
}

/* The timeout leaves out the time in the server's queue, so that is added. */
void
nbdev_note_late (struct nbdev *nbd)
{
  const uint64_t until = clock_now () + (nbd->common.late != 0 ? nbd->common.late + nbd->backlog : 0);

  __atomic_store_n (&nbd->common.late_until, MAX (until, nbd->common.late_until), __ATOMIC_RELEASE);
}

static void
note_failed_flush (struct nbdev *nbd, int error)
{
  nbd->flush_failures++;
  nbd->flush_failure = error;
  if (error == ENOTCONN || error == ESHUTDOWN)
    return;
  if (nbd->flush_error == 0)
    nbd->flush_error = error;
  __atomic_store_n (&nbd->common.cache_in_doubt, true, __ATOMIC_RELAXED);
}

void
nbdev_note_end (struct nbdev *nbd, struct nbdev_command *c)
{
  bool lost = c->error == ENOTCONN; /* from libnbd: the connection has ended; no server sends it */

  if (has_not_flushed (c))
    note_failed_flush (nbd, c->error);
  if (c->error == BDEV_REPEAT)  /* the server may have another cache id */
    __atomic_store_n (&nbd->common.cache_in_doubt, true, __ATOMIC_RELAXED);
  if (nbdev_is_change (c)) {
    if (c->error != 0 && c->error != BDEV_REFUSED && c->error != BDEV_REPEAT) /* these may have been done in part */
      nbd->missed = true;
    else if (!c->durable)
      nbd->changes++;
    if (lost)
      nbdev_note_late (nbd);
  }
  if (lost && (c->flush || nbdev_is_change (c)))
    nbd->cut_off = nbd->missed = true;
  if (c->error == 0) {
    nbd->delay = NBD_FIRST_DELAY;
    __atomic_store_n (&nbd->common.heard_at, MAX (nbd->common.heard_at, c->lease_from), __ATOMIC_RELAXED);
  }
  if (c->flush && c->error == 0) {
    c->held_by = nbd->flushes;
    nbdev_list_remove (&nbd->ended, c);
    nbdev_list_append (&nbd->held, c);
  }
  if (is_flushing (c))
    nbdev_release_held (nbd);
}

bool
nbdev_are_unanswered (const struct nbdev *nbd)
{
  const struct nbdev_command *c;

  for (c = nbd->flying.first; c != NULL; c = c->next)
    if (c->flush || nbdev_is_change (c))
      return true;
  return nbd->cut_off;
}

bool
nbdev_may_differ (const struct nbdev *nbd)
{
  return nbdev_are_unanswered (nbd) || nbd->missed || nbd->changes != nbd->flushed;
}
