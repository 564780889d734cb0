/* dmio
 * Copyright the dmio authors
 * SPDX-License-Identifier: BSD-3-Clause
 */

/* The list of the machines that a host knows (Q8): an array of struct known_machine that frees
 * them.  Any thread can call these functions.
 */

#ifndef DMIO_CLUSTER_KNOWN_MACHINES_H
#define DMIO_CLUSTER_KNOWN_MACHINES_H

#include <glib.h>

struct known_machine {
  char *address;
  char *id; /* NULL: its leg server has told none */
};

extern GPtrArray *known_machines_new (void);
/* Unless LIST has that address, in any spelling. */
extern void known_machines_append (GPtrArray *list, const char *address, const char *id);

/* The list in the DIRECTORY of a host's configurations; empty if there is none.  NULL with a
 * message in *ERROR.
 */
extern GPtrArray *known_machines_read (const char *directory, char **error);
/* The text of its file, to be freed with g_free. */
extern char *known_machines_format (const GPtrArray *list);

#endif /* DMIO_CLUSTER_KNOWN_MACHINES_H */
