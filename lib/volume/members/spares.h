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

#include "base/scheduler.h"
#include "volume/members/legs.h"
#include "volume/registry.h"

struct spares;

struct spares_options {
  struct dm_mirror *mirror;
  struct dm_log *log;
  struct registry *registry;
  struct devices *devices;
  struct legs *legs;
  const struct volume_owner *owner;
  uint64_t delay; /* nsec for which a leg has to be failed or missing */
  /* Called by a job: 'dmioctl replace', where nobody can be asked. */
  bool (*replace) (void *context, unsigned int number, const struct spec *spare,
                   const struct identity *recorded, char **error);
  void *context;
};

extern struct spares *spares_new (const struct spares_options *options,
                                  struct scheduler *scheduler);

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
