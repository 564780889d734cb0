/* dmio
 * Copyright the dmio authors
 * SPDX-License-Identifier: BSD-3-Clause
 */

/* Regions that wait to replace a leg which stays failed.  They are in the record of the volume,
 * with their identities, and are not kept open.  Any thread can call these functions, but for the
 * first and the last two.
 */

#ifndef DMIO_VOLUME_MEMBERS_SPARES_H
#define DMIO_VOLUME_MEMBERS_SPARES_H

#include "config/spec.h"
#include "inspect/identity.h"

struct spares;
struct volume;

/* Called by a job: does 'dmioctl replace' for the leg with this NUMBER, without asking anybody. */
typedef bool spares_replace (struct volume *v, unsigned int number, const struct spec *spare,
                             const struct identity *recorded, char **error);

extern struct spares *spares_new (struct volume *v, spares_replace *replace);

/* A leg may have failed.  Never waits. */
extern void spares_wake (struct spares *s);

/* Durable if they return true.  A spare must hold nothing that is recognised. */
extern bool spares_add (struct spares *s, struct spec *spec, char **error);
/* Find out if all can be used; a job does so once a day.  DIALOGUE, which may be NULL, hears if
 * not. */
extern void spares_check (struct spares *s, struct command_context *cmd);

/* False if TEXT, the SPEC of a copy of the log, is on a spare. */
extern bool spares_allow_log (struct spares *s, const char *text, char **error);
extern bool spares_remove (struct spares *s, const char *text, char **error);

/* S may be NULL. */
extern void spares_stop (struct spares *s);
extern void spares_free (struct spares *s);

/* Have them checked soon, as legs have changed. */
extern void spares_review (struct spares *s);

#endif /* DMIO_VOLUME_MEMBERS_SPARES_H */
