/* dmio
 * Copyright the dmio authors
 * SPDX-License-Identifier: BSD-3-Clause
 */

/* What the server of a volume on machines asks its voters before it changes a member.  It asks only
 * those that it reaches, and may wait for a few seconds.  Any thread can call these functions.
 */

#ifndef DMIO_VOLUME_MACHINES_VOTER_SURVEYS_H
#define DMIO_VOLUME_MACHINES_VOTER_SURVEYS_H

struct dm_mirror_status;
struct volume;

extern bool voter_is_reached (const struct dm_mirror_status *status, const char *location);

/* True if the machine at ADDRESS is announced as away (Q20).  ADDRESS may be NULL. */
extern bool voters_say_away (const struct volume *v, const char *address);

/* If a vote at LOCATION, without that at INSTEAD, leaves two replicas in one zone: a warning (Q18),
 * to be freed with g_free.  INSTEAD may be NULL.
 */
extern char *voters_zone_warning (const struct volume *v, const char *location,
                                  const char *instead);

#endif /* DMIO_VOLUME_MACHINES_VOTER_SURVEYS_H */
