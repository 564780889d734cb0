/* dmio
 * Copyright the dmio authors
 * SPDX-License-Identifier: BSD-3-Clause
 */

/* Makes a mirror known by a name, and forgets it.  These functions exit with a message if they
 * fail.
 */

#ifndef DMIO_TOOL_SERVICE_REGISTER_H
#define DMIO_TOOL_SERVICE_REGISTER_H

#include "inspect/inspect.h"
#include "tool/names.h"

/* The timeout= of a volume on machines: for so many seconds one that has died holds up clients. */
#define REGISTER_SHARED_TIMEOUT 5

/* What the configuration says. */
struct registration {
  const char *uuid;
  GPtrArray *legs, *logs; /* SPECs with absolute paths */
  bool is_shared;         /* it is on machines, and other hosts can serve it, too */
  bool is_new;            /* it has just been made, with its state file */
};

/* Check that its name is free and that a server could be started for it. */
extern void register_check_free (const struct mirror *mirror);

/* Lock NAME, and do that. */
extern struct mirror *register_reserve (const char *name);

/* Remove a state file that is left of one whose configuration was removed by hand. */
extern void register_remove_state (const struct mirror *mirror);

/* Exit if the server could not see the file at PATH, which is absolute. */
extern void register_check_path (const char *path);

/* Write the configuration and start the mirror.  Until register_finish, die undoes that. */
extern void register_start (const struct mirror *mirror, const struct registration *what);

/* The parameters region= and log= for it, in an array that frees them. */
extern GPtrArray *register_members (const struct registration *what);

/* Replace the configuration, at once and durably. */
extern void register_write (const struct mirror *mirror, const struct registration *what);

/* Enable the mirror for the next boot, and print its URI.  Then die undoes nothing any more. */
extern void register_finish (const struct mirror *mirror);

/* Print the URI, as --json says. */
extern void register_print_uri (const struct mirror *mirror);

/* Stop and disable the mirror, and remove its files except for the log. */
extern void register_forget (const struct mirror *mirror);

/* True if it has a configuration, and that is for the volume UUID. */
extern bool register_is_of (const struct mirror *mirror, const char *uuid);

/* Returns the known mirror with that UUID whose configuration or state names PLACE, or whose
 * state has the disk that is SEEN there; or NULL.  Without PLACE, any with that UUID.
 */
extern struct mirror *register_find (const char *uuid, const char *place,
                                     const struct inspection *seen);

#endif /* DMIO_TOOL_SERVICE_REGISTER_H */
