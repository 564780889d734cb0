/* dmio
 * Copyright the dmio authors
 * SPDX-License-Identifier: BSD-3-Clause
 */

/* What machines remember of a volume beside its log (Q8, Q13).  The texts are key files, whose
 * readers ignore keys that they do not know.  These functions do no I/O, and what they return is to
 * be freed with g_free or g_strfreev.
 *
 * A volume is destroyed by deleting the copies of the log of its voters.  Each leaves a tombstone
 * that names its vote, so the volume is destroyed once no majority can come together again.  Until
 * then it has only lost votes, and they are renewed under other numbers (Q4).  A majority is here
 * what suffices for a start, which may be half of the voters while a vote moves.
 */

#ifndef DMIO_CLUSTER_TOMBSTONE_H
#define DMIO_CLUSTER_TOMBSTONE_H

#include "cluster/survey.h"

/* The keys of notes. */
#define NOTE_VOTERS "voters"           /* on a retired replica; later its tombstone */
#define NOTE_RESCUE_DONE "rescue-done" /* the same text as the next, once the copy is complete */
#define NOTE_RESCUED                                                                               \
  "rescued" /* another volume was made from one of its legs, without a majority */

/* Says that the volume UUID has voters at these PLACES, which end with NULL, and knew this replica
 * at the place OWN, which may be NULL.
 */
extern char *tombstone_of_retired (const char *uuid, const char *own, const char *const *places);
/* The address at which the volume of R has last known it; or NULL. */
extern char *tombstone_last_address (const struct survey_replica *r);
/* The addresses in such a TEXT, which may be NULL; none if it is not of the volume UUID. */
extern char **tombstone_addresses (const char *text, const char *uuid);

/* Says that the voter with this NUMBER was deleted to destroy the volume NAME, which has that LOG.
 * It keeps as many addresses of FORMER machines as fit: those that may have a replica.
 */
extern char *tombstone_of_voter (const char *name, const struct log_description *log, int number,
                                 char *const *former);
/* Those addresses, as in tombstone_addresses. */
extern char **tombstone_former (const char *text, const char *uuid);
/* TEXT with other addresses; NULL unless it is such a tombstone.  If the votes in SURVEYS are a
 * majority, it names them all, so that no other machine is needed to show the destruction.
 */
extern char *tombstone_update (const GPtrArray *surveys, const char *text, const char *uuid,
                               char *const *former);
/* The name in TEXT, or likewise NULL. */
extern char *tombstone_name (const char *text, const char *uuid);

/* A format for a UUID: a tombstone that only says that a replica of that volume was deleted. */
#define TOMBSTONE_PLAIN "[retired]\nvolume=%s\n"

#define TOMBSTONE_DESTROYED "destroyed" /* the first group of such a text */

static inline bool
tombstone_is_of_voter (const char *text)
{
  return g_str_has_prefix (text, "[" TOMBSTONE_DESTROYED "]");
}

/* True if the volume with that LOG is destroyed once the voters with the numbers in VOTES have left
 * such a tombstone, beside those in SURVEYS.
 */
extern bool tombstone_would_destroy (const GPtrArray *surveys, const struct log_description *log,
                                     uint64_t votes);

/* The name of the volume UUID if it is destroyed; else NULL.  Also NULL if the copy of its log OWN,
 * which may be NULL, has changes that the volume had not.
 */
extern char *tombstone_destroyed (const GPtrArray *surveys, const char *uuid,
                                  const struct log_description *own);

/* The note that the volume UUID was rescued as NAME; and that name from a NOTE, which may be NULL.
 */
extern char *rescue_note (const char *uuid, const char *name);
extern char *rescue_name (const char *note, const char *uuid);
/* That name from the tombstones in SURVEYS, to which the note is added when its log is deleted. */
extern char *tombstone_rescued (const GPtrArray *surveys, const char *uuid);

/* The name of the volume UUID if it was destroyed, by a majority or after a rescue; else NULL. */
extern char *tombstone_ended (const GPtrArray *surveys, const char *uuid);

#endif /* DMIO_CLUSTER_TOMBSTONE_H */
