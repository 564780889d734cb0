/* dmio
 * Copyright the dmio authors
 * SPDX-License-Identifier: BSD-3-Clause
 */

/* Telling all machines that one of them is away for maintenance, or is back (Q20). */

#ifndef DMIO_HOST_COMMANDS_ANNOUNCE_H
#define DMIO_HOST_COMMANDS_ANNOUNCE_H

#include "cluster/machines/away.h"
#include "host/host.h"

/* The MACHINE, an address or an id, is away for SECONDS; 0: it is back.  Each machine that has not
 * stored that gets a note.  Returns its address, to be freed with g_free.
 */
extern char *announce_away (const struct host *host, const char *machine, uint64_t seconds,
                            char **error);

/* Give the machines that work the announcements that they have missed. */
extern void announce_pass_on (const struct host *host, const struct inventory *all);

#endif /* DMIO_HOST_COMMANDS_ANNOUNCE_H */
