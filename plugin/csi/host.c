/* dmio
 * Copyright the dmio authors
 * SPDX-License-Identifier: BSD-3-Clause
 */

#include <config.h>

#include <string.h>
#include <sys/socket.h>
#include <sys/stat.h>
#include <sys/un.h>
#include <unistd.h>

#include "config/config-file.h"
#include "csi/host.h"

struct host_settings host;

void
host_report (char **last, const char *text)
{
  if (text != NULL && g_strcmp0 (*last, text) != 0)
    g_printerr ("dmio-csi: %s\n", text);
  g_free (*last);
  *last = g_strdup (text);
}

char *
host_path (const char *prefix, const char *name, const char *suffix)
{
  return g_strconcat (g_getenv ("DMIO_ROOT"), "/", prefix, name, suffix, NULL);
}

char *
host_config (const char *name)
{
  return host_path ("etc/dmio/", name, CONFIG_SUFFIX);
}

char *
host_control (const char *name)
{
  return host_path ("run/dmio/", name, "/control");
}

bool
host_has_volume (const char *name)
{
  g_autofree char *config = host_config (name);

  return g_file_test (config, G_FILE_TEST_EXISTS);
}

char **
host_volumes (void)
{
  g_autofree char *path = host_path ("etc/dmio", "", "");
  g_autoptr (GDir) dir = g_dir_open (path, 0, NULL);
  GPtrArray *names = g_ptr_array_new_null_terminated (1, NULL, TRUE);

  for (const char *file; dir != NULL && (file = g_dir_read_name (dir)) != NULL;)
    if (g_str_has_suffix (file, CONFIG_SUFFIX))
      g_ptr_array_add (names, g_strndup (file, strlen (file) - strlen (CONFIG_SUFFIX)));
  return (char **)g_ptr_array_free (names, FALSE);
}

void
host_read_attachment (const char *name, struct attachment *a)
{
  g_autofree char *control = host_control (name);

  attachment_read (control, a);
}

static GSocket *
new_socket (const char *path, GError **error)
{
  if (strlen (path) < G_SIZEOF_MEMBER (struct sockaddr_un, sun_path))
    return g_socket_new (G_SOCKET_FAMILY_UNIX, G_SOCKET_TYPE_STREAM, G_SOCKET_PROTOCOL_DEFAULT,
                         error);
  g_set_error_literal (error, G_IO_ERROR, G_IO_ERROR_FILENAME_TOO_LONG, "is too long for a socket");
  return NULL;
}

GSocket *
host_connect (const char *path, GError **error)
{
  g_autoptr (GSocketAddress) address = g_unix_socket_address_new (path);
  g_autoptr (GSocket) socket = new_socket (path, error);

  return socket != NULL && g_socket_connect (socket, address, NULL, error) ?
           g_steal_pointer (&socket) :
           NULL;
}

/* A child of a killed driver keeps the socket open until it has started its program. */
static bool
stays_in_use (const char *path)
{
  const unsigned int tries = 30;

  for (unsigned int i = 0; i < tries; i++) {
    g_autoptr (GSocket) other = host_connect (path, NULL);

    if (other == NULL)
      return false;
    g_usleep (G_USEC_PER_SEC / 10);
  }
  return true;
}

/* A socket that an earlier process has left is replaced. */
GSocket *
host_listen (const char *path, GError **error)
{
  g_autoptr (GSocketAddress) address = g_unix_socket_address_new (path);
  g_autoptr (GSocket) socket = new_socket (path, error);
  struct stat st;

  if (socket == NULL)
    return NULL;
  if (!stays_in_use (path) && lstat (path, &st) == 0 && S_ISSOCK (st.st_mode))
    unlink (path);
  fchmod (g_socket_get_fd (socket), S_IRUSR | S_IWUSR);
  g_socket_set_listen_backlog (socket, SOMAXCONN);
  return g_socket_bind (socket, address, FALSE, error) && g_socket_listen (socket, error) ?
           g_steal_pointer (&socket) :
           NULL;
}
