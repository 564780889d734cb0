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

/* It knows the devices in RECORD, which may be NULL, but has not heard them. */
extern struct incoming *incoming_new (const struct record *record);
extern void incoming_free (struct incoming *incoming);

extern void incoming_announce (struct incoming *incoming, const char *id, bool is_open);
extern void incoming_forget (struct incoming *incoming, const char *id);

/* These choose among the devices that are younger than the device OWNER, and return an id, to be
 * freed with g_free, or NULL.  The first takes one that was heard in the last seconds.  The second
 * takes the oldest that is open, since the guest may be there; or else the youngest.
 */
extern char *incoming_heard (struct incoming *incoming, const char *owner);
extern char *incoming_next (struct incoming *incoming, const char *owner);

/* Put the oldest and the youngest of those into RECORD; none if OWNER is NULL.  True if RECORD
 * changes.
 */
extern bool incoming_record (struct incoming *incoming, const char *owner, struct record *record);

/* The oldest of those in RECORD, likewise. */
extern char *incoming_read_next (const struct record *record, const char *owner);

#endif /* DMIO_INCOMING_H */
