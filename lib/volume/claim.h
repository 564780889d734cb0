/* dmio
 * Copyright the dmio authors
 * SPDX-License-Identifier: BSD-3-Clause
 */

/* The term that a volume claims on leg servers, and its loss to another server (T3). */

#ifndef DMIO_VOLUME_CLAIM_H
#define DMIO_VOLUME_CLAIM_H

#include "dm-log/dm-log.h"
#include "volume/owner.h"
#include "volume/spec.h"

struct claim;

/* To be freed after all devices that it has claimed are closed. */
extern struct claim *claim_new (const struct volume_owner *owner);
extern void claim_free (struct claim *claim);

/* At the start: what it has open. */
struct claim_devices {
  unsigned int num_copies, num_legs;
  struct dm_log_copy copies[DM_IO_MAX_REGIONS];
  struct block_device *legs[DM_IO_MAX_REGIONS];
};

/* Choose the term, and change nothing: see dm_log_look_ahead.  NULL if the start is refused. */
extern const struct dm_log_outlook *claim_look (struct claim *claim,
                                                const struct dm_log_rules *rules,
                                                const struct claim_devices *devices, char **error);
/* Before anything is written: see dm_log_claim.  A new mirror takes what others have had. */
extern bool claim_take (struct claim *claim, const struct claim_devices *devices, char **error);

/* A new mirror without leg servers gets its UUID later, and may get such a leg later, too. */
extern void claim_set_mirror (struct claim *claim, const char *uuid);

/* After that the term does not change, and any thread can call the rest. */
extern const struct term *claim_term (const struct claim *claim);

/* Claim a device that was opened later.  IS_OURS: it was named at the start, so a higher term there
 * is a takeover; else the user is adding it, and it is refused if it is another's.  OVERWRITE:
 * not if that other is idle, and the user gives it up.
 */
extern bool claim_device (struct claim *claim, const struct spec *spec, struct block_device *bdev,
                          bool is_ours, bool overwrite, char **error);

/* Another server has taken over: tell the owner TEXT, unless it has been told. */
extern void claim_lose (struct claim *claim, const char *text);

/* True if another server has taken over.  Then it waits until the owner has been told. */
extern bool claim_is_lost (struct claim *claim);

#endif /* DMIO_VOLUME_CLAIM_H */
