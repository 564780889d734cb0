/* dmio
 * Copyright the dmio authors
 * SPDX-License-Identifier: BSD-3-Clause
 */

/* What a log records of its members, with their locations and identities parsed.  It does not
 * change, and these functions do no I/O of their own.
 */

#ifndef DMIO_INSPECT_MEMBERSHIP_H
#define DMIO_INSPECT_MEMBERSHIP_H

#include "config/spec.h"
#include "dm-log/log-describe.h"
#include "inspect/identity.h"

/* The id of a leg without a location ends with this. */
#define MEMBERSHIP_NOWHERE ", not found)"

struct membership {
  struct log_description log;
  struct membership_leg {
    struct spec *place; /* NULL: there is no leg in this slot, or it has no location */
    struct identity identity;
  } legs[DM_IO_MAX_REGIONS];
  struct spec *copies[DM_IO_MAX_REGIONS]; /* by number; NULL: not known */
};

#define FOR_EACH_SLOT(i, membership)                                                               \
  for (unsigned int (i) = 0; (i) < (membership)->log.num_legs; (i)++)                              \
    if ((membership)->log.legs[i].names.id != NULL)

/* Make a membership from *D, which it takes over; from the copy in REGION, or NULL if that is not
 * valid; and from a log in memory.
 */
extern struct membership *membership_new (struct log_description *d);
extern struct membership *membership_read (const struct io_region *region);
extern struct membership *membership_of_log (struct dm_log *log);
extern void membership_free (struct membership *r);

typedef struct membership Membership;
G_DEFINE_AUTOPTR_CLEANUP_FUNC (Membership, membership_free)

/* Of two copies, either of which may be NULL, the one that a start believes (S2).  Only this
 * function and dm_log_load make that choice.
 */
extern const struct membership *membership_newer (const struct membership *a,
                                                  const struct membership *b);

/* The slots of the legs that have this IDENTITY. */
extern unsigned long membership_slots_of (const struct membership *r,
                                          const struct identity *identity);

/* True if another leg has the same identity as the leg in SLOT (L1). */
extern bool membership_has_duplicate_id (const struct membership *r, unsigned int slot);

/* The recorded identity of the leg to which the copy R belongs, or none. */
extern const struct identity *membership_own_identity (const struct membership *r);

/* Has the leg whose own copy is OWN been written in a history that LOG lacks, as after a start from
 * an old image?  The epochs do not show that if the image was of the same one.  MTIME is that of
 * its file.
 */
extern bool membership_is_ahead (const struct membership *own, uint64_t mtime,
                                 const struct membership *log);

#endif /* DMIO_INSPECT_MEMBERSHIP_H */
