/* dmio
 * Copyright the dmio authors
 * SPDX-License-Identifier: BSD-3-Clause
 */

/* The status of a mirror for the control protocol. */

#ifndef DMIO_STATUS_H
#define DMIO_STATUS_H

#include <glib.h>

#include "volume/volume.h"

/* Returns an object (a{sv}), floating. */
extern GVariant *status_as_variant (struct volume *volume);

/* The result of the method scrub; or, without FINDINGS, a part of the status, which is null if there
 * was no scrub yet.  Floating.
 */
extern GVariant *status_scrub_as_variant (struct volume *volume, bool findings);

/* True if the leg is used, and its device answers. */
extern bool status_is_reachable (const struct dm_mirror_leg_status *leg);

#endif /* DMIO_STATUS_H */
