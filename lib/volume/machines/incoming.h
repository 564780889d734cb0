/* dmio
 * Copyright the dmio authors
 * SPDX-License-Identifier: BSD-3-Clause
 */

/* The incoming devices that have announced themselves lately (G4).  There are two if a guest begins
 * its next migration before the source of the last has been detached.  Any thread can call these
 * functions; the lock is a leaf.
 */

#ifndef DMIO_INCOMING_H
#define DMIO_INCOMING_H

#include "dm-log/record.h"

struct incoming;

/* The devices in RECORD, which may be NULL, count as just announced. */
extern struct incoming *incoming_new (const struct record *record);
extern void incoming_free (struct incoming *incoming);

extern void incoming_announce (struct incoming *incoming, const char *id);
extern void incoming_forget (struct incoming *incoming, const char *id);

/* The oldest device that is younger than the device OWNER, to be freed with g_free; or NULL. */
extern char *incoming_next (struct incoming *incoming, const char *owner);

/* Put that device and the youngest into RECORD; none if OWNER is NULL.  True if RECORD changes. */
extern bool incoming_record (struct incoming *incoming, const char *owner, struct record *record);

/* As incoming_next, from a record. */
extern char *incoming_read_next (const struct record *record, const char *owner);

#endif /* DMIO_INCOMING_H */
