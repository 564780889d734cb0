/* dmio
 * Copyright the dmio authors
 * SPDX-License-Identifier: BSD-3-Clause
 */

/* Which regions are legs that the log knows, wherever they are now: recognise.h, for the table of
 * regions.
 */

#ifndef DMIO_LEGS_KNOWN_H
#define DMIO_LEGS_KNOWN_H

#include "volume/legs-private.h"

/* At a start: report the legs that have moved, and let LOG record their places, names and
 * identities with dm_log_start.  Returns false after report_error if a region must not be used.
 */
extern bool legs_recognise (struct legs *legs, struct dm_log *log);

/* While the mirror runs: the one of SLOTS, a set of legs that are not used, that the region is,
 * though it is not at its place.  -1: none.
 */
extern int legs_find_moved (const struct open_leg *leg, struct dm_log *log, unsigned long slots);

/* Let LOG record the identity of the leg in SLOT, if that has changed. */
extern void legs_record_identity (const struct open_leg *leg, struct dm_log *log,
                                  unsigned int slot);

#endif /* DMIO_LEGS_KNOWN_H */
