/* dmio
 * Copyright the dmio authors
 * SPDX-License-Identifier: BSD-3-Clause
 */

/* Spares wait to replace a leg that stays failed.  The volume's record lists them with their
 * identities; they are not kept open.  A spare that is a machine gets its replica only when it is
 * used, and then takes the vote, too; it also replaces a witness that is lost.  Any thread can call
 * these functions, except for spares_new, spares_stop and spares_free.
 */

#ifndef DMIO_VOLUME_MEMBERS_SPARES_H
#define DMIO_VOLUME_MEMBERS_SPARES_H

#include "config/spec.h"
#include "inspect/identity.h"

struct spares;
struct volume;

/* Called by a job: does 'dmioctl replace WHAT SPARE', without asking anybody. */
typedef bool spares_replace (struct volume *v, const char *what, const char *spare,
                             const struct identity *recorded, char **error);

extern struct spares *spares_new (struct volume *v, spares_replace *replace);

/* A leg or a witness may have failed.  Never waits. */
extern void spares_wake (struct spares *s);

/* Adding and removing are durable on success.  A spare must hold no recognisable data. */
extern bool spares_add (struct spares *s, struct spec *spec, const struct command_context *cmd,
                        char **error);
/* Check that all spares are usable, as a job does once a day.  Unless CMD is NULL, it gets a remark
 * about any that is not.
 */
extern void spares_check (struct spares *s, struct command_context *cmd);

/* False if TEXT, the SPEC of a copy of the log, is on a spare. */
extern bool spares_allow_log (struct spares *s, const char *text, char **error);
extern bool spares_remove (struct spares *s, const char *text, char **error);

/* If the region TEXT is a spare, no job opens a spare until spares_resume, and true is returned.
 * For a command that adds it, which holds no lock yet.
 */
extern bool spares_suspend_for (struct spares *s, const char *text);
extern void spares_resume (struct spares *s);

/* spares_stop accepts NULL. */
extern void spares_stop (struct spares *s);
extern void spares_free (struct spares *s);

/* Have the spares checked soon, as the legs have changed. */
extern void spares_review (struct spares *s);

#endif /* DMIO_VOLUME_MEMBERS_SPARES_H */
