/* dmio
 * Copyright the dmio authors
 * SPDX-License-Identifier: BSD-3-Clause
 */

/* What the server of a device offers.  That may change with each new connection, as the server may
 * have been reconfigured, or be another program on the same file.
 */

#include <config.h>

#include <string.h>

#include <glib.h>

#include "block-device/nbd/nbd-bdev.h"

const char nbdev_other_replica[] = "the server is back with another replica";
const char nbdev_other_term[] = "its server obeys a higher term";

const char *
nbdev_why_unfit (struct nbdev *nbd, const struct nbdev_export *export)
{
  const struct nbdev_export *old = &nbd->export;

  if (nbdev_is_superseded (nbd, export))
    return nbdev_other_term;
  if (export->is_leg_server && !nbdev_is_wished (nbd, &export->report))
    return nbdev_other_replica;
  if (export->size < old->size)
    return "the server is back with another size, which is too small";
  if (export->block_size > old->block_size || export->can.max_transfer < old->block_size)
    return "the server is back with another block size";
  if (export->read_only && !nbd->common.read_only)
    return "the server is back read-only";
  if (export->is_leg_server != old->is_leg_server)
    return old->is_leg_server ? "the server is back, but is no leg server any more" :
                                "the server is back as a leg server";
  /* The claim may have been raised since the attempt began. */
  if (nbd->claim != NULL && strcmp (export->report.term.owner, nbd->claim->term.owner) != 0)
    return nbdev_other_term;
  return NULL;
}

void
nbdev_take_abilities (struct nbdev *nbd)
{
  struct block_device *bdev = &nbd->common;
  struct nbdev_abilities *can = &nbd->export.can;
  bool writable = !bdev->read_only, cannot_flush;

  for (unsigned int i = 0; i < NBD_CONNECTIONS; i++)
    nbd->sent_at[i] = nbd->connections.made_at; /* the handshake is as good as a probe */
  nbdev_flow_restart (&nbd->flow, nbd->timeout * NSEC_PER_SEC);
  nbd->backlog = 0;
  *can = nbd->connections.export.can;
  can->max_transfer -= can->max_transfer % nbd->export.block_size;
  __atomic_store_n (&bdev->can_punch,
                    writable && can->zero && can->fast_zero ? CAN_PUNCH : CANNOT_PUNCH,
                    __ATOMIC_RELAXED);
  __atomic_store_n (&bdev->cannot_zero, !can->zero, __ATOMIC_RELAXED);
  __atomic_store_n (&bdev->hides_holes, !can->block_status, __ATOMIC_RELAXED);
  __atomic_store_n (&bdev->has_punched, false, __ATOMIC_RELAXED);
  __atomic_store_n (&bdev->term_count, nbd->connections.export.report.term.count, __ATOMIC_RELAXED);
  nbd->term_number = nbd->connections.export.report.term.number;
  __atomic_store_n (&bdev->outbid, false, __ATOMIC_RELAXED);
  __atomic_store_n (&bdev->cannot_connect, false, __ATOMIC_RELAXED);
  nbdev_take_replica (nbd);
  __atomic_store_n (&bdev->takes_batches, can->batch_writes > 0, __ATOMIC_RELAXED);
  __atomic_store_n (&nbd->batch_replica, can->batch_writes > 0 ? bdev_replica (bdev) : 0,
                    __ATOMIC_RELAXED);

  cannot_flush = writable && !can->flush && !can->fua;
  if (!__atomic_exchange_n (&bdev->cannot_flush, cannot_flush, __ATOMIC_RELAXED) && cannot_flush)
    g_warning ("%s: the server has no flush command and no FUA, so a power cut there can lose "
               "writes unnoticed; turn one of them on (nbd-server: flush = true)",
               bdev->name);
}
