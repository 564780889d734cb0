/* dmio
 * Copyright the dmio authors
 * SPDX-License-Identifier: BSD-3-Clause
 */

/* The Unix socket of the parameter control=.  Only its owner can connect to it. */

#ifndef DMIO_CONTROL_SOCKET_H
#define DMIO_CONTROL_SOCKET_H

#include <glib.h>

struct control_socket;

/* Make a socket at PATH and listen on it.  One that is left over from a server that
 * has ended is replaced.  Returns NULL after report_error.
 */
extern struct control_socket *control_socket_new (const char *path);

extern int control_socket_fd (const struct control_socket *socket);

/* Beside the control socket of a mirror that has a name, root's server has one on which all users can
 * read the status.  These return its descriptor, or -1; and its path, to be freed with g_free, or NULL.
 */
extern int control_socket_status_fd (const struct control_socket *socket);

static inline char *
control_socket_status_path (const char *control)
{
  g_autofree char *directory = g_path_get_dirname (control), *above = g_path_get_dirname (directory);

  return g_str_has_suffix (control, "/control") && g_str_has_suffix (above, "/dmio") ?
    g_build_filename (directory, "status", NULL) : NULL;
}

/* Close the socket, and remove its file unless that has been replaced.  NULL is
 * ignored.
 */
extern void control_socket_free (struct control_socket *socket);

#endif /* DMIO_CONTROL_SOCKET_H */
