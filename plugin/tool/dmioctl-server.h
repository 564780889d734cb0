/* dmio
 * Copyright the dmio authors
 * SPDX-License-Identifier: BSD-3-Clause
 */

/* The connection of dmioctl to the server, and its end when something is wrong. */

#ifndef DMIOCTL_SERVER_H
#define DMIOCTL_SERVER_H

#include <stdbool.h>

#include <gio/gio.h>

/* From the command line, or NULL. */
extern char *socket_path;

/* A monitoring system is asking (--check): to it, a status of 1 would mean a degraded mirror. */
extern bool is_check;

/* Print one line on stderr, and exit with 1; if is_check, one on stdout, and exit with 3 (UNKNOWN). */
extern void die (const char *fmt, ...)
  __attribute__ ((__format__ (__printf__, 1, 2), __noreturn__));

/* The next two return NULL if there is no answer, or it is an error, with a message in *ERROR, to be
 * freed with g_free.  The server has SECONDS for each answer; 0: for ever.
 *
 * try_to_call returns the result of METHOD, to be unreferenced.  PARAMS, an object, may be floating.
 */
extern GIOStream *try_to_connect (unsigned int seconds, char **error);
extern GVariant *try_to_call (GIOStream *stream, const char *method, GVariant *params, char **error);

/* The same, but these exit with the message instead. */
extern GIOStream *connect_to_server (unsigned int seconds);
extern GVariant *call (GIOStream *stream, const char *method, GVariant *params);

/* Returns an empty object, floating. */
extern GVariant *no_params (void);

#endif /* DMIOCTL_SERVER_H */
