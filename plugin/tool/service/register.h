/* dmio
 * Copyright the dmio authors
 * SPDX-License-Identifier: BSD-3-Clause
 */

/* Registers a mirror under a name, and forgets it.  These functions exit with a message if they
 * fail.
 */

#ifndef DMIO_TOOL_SERVICE_REGISTER_H
#define DMIO_TOOL_SERVICE_REGISTER_H

#include "inspect/inspect.h"
#include "tool/names.h"

/* What the configuration says. */
typedef struct registration {
  char *uuid;
  GPtrArray *legs, *logs; /* SPECs with absolute paths */
  bool is_shared;         /* it is on machines, and other hosts can serve it, too */
  bool is_new;            /* it has just been made, with its state file */
  bool lacks_record;      /* a start may need degraded=yes, so die leaves the configuration */
} Registration;

/* It has no members yet, and owns what is put into it. */
extern struct registration registration_new (void);
extern void registration_clear (struct registration *r);

G_DEFINE_AUTO_CLEANUP_CLEAR_FUNC (Registration, registration_clear)

/* Add the legs that LOG records. */
extern void register_add_legs (struct registration *r, const struct log_description *log);

/* Check that the name is free and that a server could be started for it. */
extern void register_check_free (const struct mirror *mirror);

/* Lock NAME, check it in that way, and defer signals. */
extern struct mirror *register_reserve (const char *name);

/* Remove a state file that is left of a mirror whose configuration was removed by hand. */
extern void register_remove_state (const struct mirror *mirror);

/* Exit if the server could not see the file of SPEC. */
extern void register_check_path (const struct spec *spec);

/* Write the configuration and start the mirror.  Until register_finish, die undoes that. */
extern void register_start (const struct mirror *mirror, const struct registration *what);

/* Replace the configuration, atomically and durably. */
extern void register_write (const struct mirror *mirror, const struct registration *what);

/* Enable the mirror for the next boot, and print its URI; a person also reads that it is DONE, such
 * as "created".  Then die undoes nothing any more.
 */
extern void register_finish (const struct mirror *mirror, const char *done);

/* Print the URI, as --json says. */
extern void register_print_uri (const struct mirror *mirror);

/* Stop and disable the mirror, and remove its files except for the log. */
extern void register_forget (const struct mirror *mirror);

/* Returns the known mirror with that UUID whose configuration or state names LOCATION, or whose
 * state has the disk that is SEEN there; or NULL.  Without LOCATION, any with that UUID.
 */
extern struct mirror *register_find (const char *uuid, const char *location,
                                     const struct inspection *seen);

#endif /* DMIO_TOOL_SERVICE_REGISTER_H */
