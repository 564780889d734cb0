/* dmio
 * Copyright the dmio authors
 * SPDX-License-Identifier: BSD-3-Clause
 */

/* The file that state= names records where the members of a volume were last, and how far its log
 * had come.  With it a start finds the members even if all named ones were replaced, and sees if
 * those present are outdated.  Any thread can call these functions.
 */

#ifndef DMIO_VOLUME_STATE_FILE_H
#define DMIO_VOLUME_STATE_FILE_H

#include "dm-log/log-describe.h"
#include "config/spec.h"

struct state_file {
  char *uuid; /* NULL: there is no such file */
  struct dm_log_progress progress;
  GPtrArray *regions, *logs; /* struct spec */
  struct record *hardware;   /* of its disks, or NULL */
};

/* A file that does not exist is no error.  *STATE is to be cleared in any case. */
extern bool state_file_read (const char *path, struct state_file *state, char **error);
extern void state_file_clear (struct state_file *state);
/* False if LOG is an old image, or the mirror has gone on without it. */
extern bool state_file_is_reached (const struct state_file *state,
                                   const struct log_description *log);

/* The text for the members that LOG has now, to be freed with g_free. */
extern char *state_file_compose (struct dm_log *log, struct dm_log_progress progress);

/* The file begins with this, followed by the UUID. */
#define STATE_FILE_VOLUME "volume "

#endif /* DMIO_VOLUME_STATE_FILE_H */
