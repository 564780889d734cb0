/* dmio
 * Copyright the dmio authors
 * SPDX-License-Identifier: BSD-3-Clause
 */

/* Takes back a labelled disk that has left and comes back under another device name.  Any thread
 * can call these functions, but for the first and the last two.
 */

#ifndef DMIO_VOLUME_RETURNS_H
#define DMIO_VOLUME_RETURNS_H

#include "base/scheduler.h"
#include "dm-mirror/dm-mirror.h"
#include "config/owner.h"

struct returns;

struct returns_options {
  struct dm_mirror *mirror;
  struct dm_log *log;
  const struct volume_owner *owner;
  /* Called by a job: 'dmioctl add', where nobody can be asked. */
  bool (*add) (void *context, const char *spec, char **error);
  void *context;
};

extern struct returns *returns_new (const struct returns_options *options,
                                    struct scheduler *scheduler);

/* A leg has joined, which may be on a labelled disk. */
extern void returns_review (struct returns *r);
/* A leg may have failed.  Never waits. */
extern void returns_wake (struct returns *r);

/* R may be NULL. */
extern void returns_stop (struct returns *r);
extern void returns_free (struct returns *r);

#endif /* DMIO_VOLUME_RETURNS_H */
