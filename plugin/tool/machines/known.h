/* dmio
 * Copyright the dmio authors
 * SPDX-License-Identifier: BSD-3-Clause
 */

/* host/machines.h for this host.  These functions exit with a message if they fail. */

#ifndef DMIO_TOOL_MACHINES_KNOWN_H
#define DMIO_TOOL_MACHINES_KNOWN_H

#include "host/machines.h"

/* The list, as an array of struct known_machine that frees them.  Changes take effect with
 * known_write.
 */
extern GPtrArray *known_read (void);
extern void known_write (const GPtrArray *list);

/* Call this before known_read to change the list.  It keeps others from that until the process
 * ends, or closes the descriptor that is returned.
 */
extern int known_lock (void);

/* See follow_all. */
extern void known_follow (const struct inventory *all);
/* The same with a new inventory, for a start whose configuration names only former addresses. */
extern void known_follow_machines (void);

/* As mirrors_list_some, but a host that has added machines need have no mirror. */
extern GPtrArray *known_mirrors (void);

/* As known_read, but this does not exit: NULL with a message in *ERROR. */
extern GPtrArray *known_try_to_read (char **error);

/* The machine that the user means by TEXT, an address or an id; NULL if ALL has none. */
extern const struct inventory_machine *known_find (const struct inventory *all, const char *text);

/* The volume that the configuration of MIRROR names; without one, the only volume of that name.
 * NULL if ALL has none.
 */
extern const struct inventory_volume *known_volume (const struct inventory *all,
                                                    const struct mirror *mirror);

extern const struct inventory_volume *known_volume_or_die (const struct inventory *all,
                                                           const struct mirror *mirror);

/* The mirror that the user means, if only the machines can tell where its server is; else NULL. */
extern struct mirror *known_mirror_elsewhere (void);

/* The seconds that a command which only looks waits for a machine: --timeout, or else the default.
 */
extern unsigned int known_timeout (void);

/* Of all known machines, and of those at the addresses MORE, which may be NULL. */
extern struct inventory *known_inventory (const char *const *more, unsigned int timeout);

#endif /* DMIO_TOOL_MACHINES_KNOWN_H */
