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

/* With this ends the id of a leg that has no location. */
#define ROSTER_NOWHERE ", not found)"

struct roster {
  struct log_description log;
  struct roster_leg {
    struct spec *place; /* NULL: there is no leg in this slot, or it has no location */
    struct identity identity;
  } legs[DM_IO_MAX_REGIONS];
  struct spec *copies[DM_IO_MAX_REGIONS]; /* by number; NULL: not known */
};

#define FOR_EACH_SLOT(i, roster)                                                                   \
  for (unsigned int (i) = 0; (i) < (roster)->log.num_legs; (i)++)                                  \
    if ((roster)->log.legs[i].names.id != NULL)

/* Of *D, which it takes; of the copy in REGION, or NULL if that is not valid; of a log in memory.
 */
extern struct roster *roster_new (struct log_description *d);
extern struct roster *roster_read (const struct io_region *region);
extern struct roster *roster_of_log (struct dm_log *log);
extern void roster_free (struct roster *r);

typedef struct roster Roster;
G_DEFINE_AUTOPTR_CLEANUP_FUNC (Roster, roster_free)

/* Of two copies, either of which may be NULL, the one that a start believes (S2).  This is the only
 * place that chooses, apart from dm_log_load.
 */
extern const struct roster *roster_newer (const struct roster *a, const struct roster *b);

/* The slots of the legs that have this IDENTITY. */
extern unsigned long roster_slots_of (const struct roster *r, const struct identity *identity);

/* The recorded identity of the leg to which the copy R belongs, or none. */
extern const struct identity *roster_own_identity (const struct roster *r);

/* Has the leg whose own copy is OWN been written in a history that LOG lacks, as after a start from
 * an old image?  The epochs do not show that if the image was of the same one.  MTIME is that of
 * its file.
 */
extern bool roster_is_ahead (const struct roster *own, uint64_t mtime, const struct roster *log);

#endif /* DMIO_INSPECT_MEMBERSHIP_H */
