/* dmio
 * Copyright the dmio authors
 * SPDX-License-Identifier: BSD-3-Clause
 */

/* owner=: the user who gets the socket of a mirror.  These functions exit with a message if they
 * fail. */

#ifndef DMIO_TOOL_SERVICE_OWNER_H
#define DMIO_TOOL_SERVICE_OWNER_H

#include "tool/names.h"

/* Exit unless a server of this user can give its socket to OWNER, which is USER[:GROUP]. */
extern void owner_check (const char *owner);

/* Returns to whom the socket has been given, as a value of owner=, to be freed with g_free; NULL if
 * it is this user's alone, or is not there.
 */
extern char *owner_of_socket (const struct mirror *mirror);

/* Record OWNER, which may be NULL, unless the mirror has that already or does not answer.  So a
 * chown(1) of the socket outlasts its server.
 */
extern void owner_keep (const struct mirror *mirror, const char *owner);

#endif /* DMIO_TOOL_SERVICE_OWNER_H */
