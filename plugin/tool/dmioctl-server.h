/* dmio
 * Copyright the dmio authors
 * SPDX-License-Identifier: BSD-3-Clause
 */

/* The connection of dmioctl to the server. */

#ifndef DMIOCTL_SERVER_H
#define DMIOCTL_SERVER_H

#include <stdbool.h>

#include <gio/gio.h>

#include "tool/die.h"

/* From -s or choose_server, or NULL. */
extern char *socket_path;

/* True if the command line has -s or -m. */
extern bool server_is_named (void);

/* Without -s: set socket_path to that of the mirror that is meant, or exit.  Connecting does it, too. */
extern void choose_server (void);

/* The mirror that was chosen; NULL with -s. */
extern const struct mirror *server_mirror (void);

/* The next two return NULL if there is no answer, or it is an error, with a message in *ERROR, to be
 * freed with g_free.  The server has SECONDS for each answer; 0: for ever.
 *
 * try_to_call returns the result of METHOD, to be unreferenced.  PARAMS, an object, may be floating.
 */
extern GIOStream *try_to_connect (unsigned int seconds, char **error);
extern GVariant *try_to_call (GIOStream *stream, const char *method, GVariant *params, char **error);

/* Both, for the server of MIRROR, which has 30 seconds. */
struct mirror;
extern GVariant *try_to_call_mirror (const struct mirror *mirror, const char *method, GVariant *params, char **error);

/* The same as the first two, but these exit with the message instead. */
extern GIOStream *connect_to_server (unsigned int seconds);
extern GVariant *call (GIOStream *stream, const char *method, GVariant *params);

/* Returns an empty object, floating. */
extern GVariant *no_params (void);

#endif /* DMIOCTL_SERVER_H */
