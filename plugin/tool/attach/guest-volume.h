/* dmio
 * Copyright the dmio authors
 * SPDX-License-Identifier: BSD-3-Clause
 */

/* What the machines say of a guest's volume, wherever its server is.  Nothing here exits, and any
 * thread can call these functions.
 */

#ifndef DMIO_ATTACH_GUEST_VOLUME_H
#define DMIO_ATTACH_GUEST_VOLUME_H

#include "cluster/inventory.h"
#include "tool/names.h"
#include "volume/run.h"

struct guest_volume {
  struct inventory *all;
  const struct inventory_volume *v; /* a majority of its voters has answered */
  struct guest_run run;
};

/* Asks the machines, for some seconds at most.  G has to be cleared even after a failure. */
extern bool guest_volume_ask (struct guest_volume *g, const struct mirror *mirror, char **error);
extern void guest_volume_clear (struct guest_volume *g);
#define AUTO_GUEST_VOLUME __attribute__ ((cleanup (guest_volume_clear))) struct guest_volume

/* True if its last server has stopped with no device, or has been silent for dead-after= (Q12). */
extern bool guest_volume_is_free (const struct guest_volume *g);

/* The parameters of a method about the device ID; floating. */
extern GVariant *guest_params (const char *id);
/* Call such a METHOD of the volume's server through the voters.  NULL after an error. */
extern GVariant *guest_volume_call (const struct guest_volume *g, const char *method,
                                    const char *id, char **error);

/* True if a guest has a volume called NAME on the machines, whatever that name means here.
 * With OR_EVER, also if one has had it. */
extern bool guest_volume_is_in_use (const char *name, bool or_ever);

#endif /* DMIO_ATTACH_GUEST_VOLUME_H */
