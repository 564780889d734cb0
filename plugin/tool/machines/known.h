/* dmio
 * Copyright the dmio authors
 * SPDX-License-Identifier: BSD-3-Clause
 */

/* The machines that this host knows (Q8): those in its list, and those that the configurations of
 * its mirrors name.  These functions exit with a message if they fail.
 */

#ifndef DMIO_TOOL_MACHINES_KNOWN_H
#define DMIO_TOOL_MACHINES_KNOWN_H

#include "cluster/inventory.h"

struct known_machine {
  char *address;
  char *id; /* NULL: its leg server has told none */
};

/* The list, as an array of struct known_machine that frees them.  Changes take effect with
 * known_write.
 */
extern GPtrArray *known_read (void);
extern void known_append (GPtrArray *list, const char *address, const char *id);
extern void known_write (const GPtrArray *list);

/* Call this before known_read to change the list.  It keeps others from that until the process
 * ends, or closes the descriptor that is returned.
 */
extern int known_lock (void);

/* The addresses of all known machines, each once, to be freed with g_strfreev. */
extern char **known_addresses (void);

/* As mirrors_list_some, but a host that has added machines need have no mirror. */
extern GPtrArray *known_mirrors (void);

/* As known_read, but this does not exit: NULL with a message in *ERROR. */
extern GPtrArray *known_try_to_read (char **error);
/* The addresses in LIST, which may be NULL, and those that the configurations of MIRRORS name. */
extern char **known_addresses_of (const GPtrArray *list, const GPtrArray *mirrors);

/* The machine that the user means by TEXT, an address or an id; NULL if ALL has none. */
extern const struct inventory_machine *known_find (const struct inventory *all, const char *text);

/* The volume that the configuration of MIRROR names; without one, the only volume of that name.
 * NULL if ALL has none.
 */
struct mirror;
extern const struct inventory_volume *known_volume (const struct inventory *all,
                                                    const struct mirror *mirror);

extern const struct inventory_volume *known_volume_or_die (const struct inventory *all,
                                                           const struct mirror *mirror);

/* The mirror that the user means, if only the machines can tell where its server is; else NULL. */
extern struct mirror *known_mirror_elsewhere (void);

/* Exit if ALL has seen clones of the volume UUID; if that is NULL, of any volume. */
extern void known_refuse_clones (const struct inventory *all, const char *uuid);

/* The seconds that a command which only looks waits for a machine: --timeout, or else the default.
 */
extern unsigned int known_timeout (void);

/* Of all known machines, and of those at the addresses MORE, which may be NULL. */
extern struct inventory *known_inventory (const char *const *more, unsigned int timeout);

#endif /* DMIO_TOOL_MACHINES_KNOWN_H */
