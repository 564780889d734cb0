/* dmio
 * Copyright the dmio authors
 * SPDX-License-Identifier: BSD-3-Clause
 */

/* Probes idle connections, and passes on a leg server's call, which comes with the answer.
 *
 * nbd->lock is held in all functions.
 */

#include <config.h>

#include <glib.h>

#include "block-device/nbd/nbd-bdev.h"

/* Calls often come in a row, and a guest that moves waits for its own (G3).  So after each call,
 * the first connection is probed at short intervals for some time.
 */
#define QUICK_PROBE_NSEC (NSEC_PER_SEC / 100)
#define EXPECT_CALLS_NSEC (6 * NSEC_PER_SEC)

static bool
hears_calls (const struct nbdev *nbd)
{
  return nbd->claim != NULL && nbd->claim->called != NULL;
}

/* When the connection is to be probed (clock_now); UINT64_MAX: not now. */
static uint64_t
probe_at (const struct nbdev *nbd, unsigned int i)
{
  if (nbd->stop || nbd->probing & 1U << i || nbd->in_flight[i] > 0 ||
      nbd->export.size < nbd->export.block_size)
    return UINT64_MAX;
  if (hears_calls (nbd) && i == 0 && nbd->probed_at < nbd->expects_calls_until)
    return nbd->probed_at + QUICK_PROBE_NSEC;
  if (hears_calls (nbd)) /* also while it is busy */
    return MIN (nbd->sent_at[i], nbd->probed_at + NBD_PROBE_NSEC) + NBD_PROBE_NSEC;
  return nbd->sent_at[i] + NBD_PROBE_NSEC;
}

uint64_t
nbdev_probe_at (const struct nbdev *nbd)
{
  uint64_t at = UINT64_MAX;

  for (unsigned int i = 0; i < nbd->connections.n; i++)
    at = MIN (at, probe_at (nbd, i));
  return at;
}

static void
probe_done (struct bdev_io *io, int error)
{
  struct nbdev *nbd = (struct nbdev *)io->bdev;

  nbd->probing &= ~(1U << ((struct nbdev_waited *)io - nbd->probes));
  if (nbd->probe_extent.hole && !nbd->probe_extent.zero && hears_calls (nbd)) {
    nbd->expects_calls_until = clock_now () + EXPECT_CALLS_NSEC;
    nbd->claim->called (nbd->claim->context, nbd->uri);
  }
  nbd->probe_extent.hole = false;
}

static void
probe (struct nbdev *nbd, unsigned int i)
{
  /* NOLINTNEXTLINE(clang-analyzer-optin.core.EnumCastOutOfRange): an operation of our own */
  const enum dm_io_op op = nbd->export.can.block_status ? NBD_OP_EXTENTS : DM_IO_READ;

  nbd->probing |= 1U << i;
  nbd->probed_at = clock_now ();
  nbd->probes[i] = (struct nbdev_waited) {
    .io = {
      .bdev = &nbd->common, .op = op,
      .length = nbd->export.block_size, .done = probe_done,
      .data = { .type = DM_IO_VM, .at.vm = nbd->probe_block },
    },
    .extents = &nbd->probe_extent, .max = 1,
  };
  nbdev_run_io (nbd, &nbd->probes[i].io);
}

/* Those that are nearly due come along, so that an idle device wakes once for all. */
void
nbdev_probe (struct nbdev *nbd, uint64_t now)
{
  for (unsigned int i = 0; i < nbd->connections.n; i++)
    if (probe_at (nbd, i) <= now + NBD_PROBE_NSEC / 2)
      probe (nbd, i);
}

static bool
are_probes (const struct nbdev *nbd, const struct nbdev_command_list *list)
{
  for (const struct nbdev_command *c = list->first; c != NULL; c = c->next)
    if (nbdev_probed_by (nbd, c->io) < 0)
      return false;
  return true;
}

bool
nbdev_only_probes (const struct nbdev *nbd)
{
  return nbd->waiting == NULL && nbd->held.first == NULL && are_probes (nbd, &nbd->flying) &&
         are_probes (nbd, &nbd->ended);
}
