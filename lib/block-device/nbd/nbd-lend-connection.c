/* dmio
 * Copyright the dmio authors
 * SPDX-License-Identifier: BSD-3-Clause
 */

/* While a device has one operation at a time, its first connection is lent to the thread that waits
 * for it.  That thread reads the answer itself, which saves waking the owner thread of each leg.
 *
 * Meanwhile the owner thread watches only for the end of that connection.  Anything unusual recalls
 * the loan: a second operation, a failure, a deadline.  The borrower then no longer touches the
 * connection, and nobody waits for it to notice.
 *
 * nbd->lock is held in all functions.
 */

#include <config.h>

#include <sys/eventfd.h>

#include "block-device/nbd/nbd-bdev.h"

/* A recall costs more than a loan saves, so there are loans only after so many lone operations. */
#define LONE_OPERATIONS 8

static bool
is_idle (const struct nbdev *nbd)
{
  return nbd->connections.n > 0 && !nbd->broken && nbd->loan.borrower == NULL &&
         nbd->flying.first == NULL && nbd->ended.first == NULL && nbd->waiting == NULL;
}

void
nbdev_loan_offer (struct nbdev *nbd)
{
  if (nbd->loan.lone == LONE_OPERATIONS && is_idle (nbd))
    nbd->loan.is_offered = true;
}

void
nbdev_loan_recall (struct nbdev *nbd)
{
  if (nbd->loan.is_offered && nbd->loan.borrower != NULL)
    eventfd_write (nbd->loan.recall_fd, 1);
  nbd->loan.is_offered = false;
  nbd->loan.lone = 0;
}

void
nbdev_loan_ask (struct nbdev *nbd, const struct bdev_io *io)
{
  if (io == NULL || !is_idle (nbd))
    nbdev_loan_recall (nbd);
  else if (nbd->loan.is_offered)
    nbd->loan.borrower = io;
  else if (nbd->loan.lone < LONE_OPERATIONS)
    nbd->loan.lone++;
}

void
nbdev_loan_note_command (struct nbdev *nbd, const struct nbdev_command *c)
{
  if (nbd->loan.is_offered && (c->io == nbd->loan.borrower) != (c->connection == 0))
    nbdev_loan_recall (nbd);
}

bool
nbdev_loan_go_on (struct nbdev *nbd, struct pollfd *fds)
{
  struct nbdev_loan *loan = &nbd->loan;
  eventfd_t count;

  if (nbd->broken || nbd->ended.first != NULL || nbd->waiting != NULL)
    nbdev_loan_recall (nbd);
  if (loan->is_offered && nbd->in_flight[0] > 0) {
    fds[0] = (struct pollfd){ .fd = nbd->connections.fds[0],
                              .events = nbdev_poll_events (nbd->connections.nbd[0]) };
    fds[1] = (struct pollfd){ .fd = loan->recall_fd, .events = POLLIN };
    return true;
  }
  if (!loan->is_offered)
    eventfd_read (loan->recall_fd, &count);
  loan->borrower = NULL;
  return false;
}
