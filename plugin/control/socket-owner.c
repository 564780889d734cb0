/* dmio
 * Copyright the dmio authors
 * SPDX-License-Identifier: BSD-3-Clause
 */

#include <config.h>

#include <errno.h>
#include <fcntl.h>
#include <stdlib.h>
#include <string.h>
#include <sys/socket.h>
#include <sys/stat.h>
#include <sys/un.h>
#include <unistd.h>

#include "config/account.h"
#include "control/control-socket.h"
#include "control/socket-owner.h"

/* Returns its path, to be freed with g_free, if FD is a Unix socket that listens; else NULL. */
static char *
listening_path (int fd)
{
  struct sockaddr_un address = { .sun_family = AF_UNSPEC };
  socklen_t length = sizeof address, size = sizeof (int);
  int listens = 0;

  if (getsockopt (fd, SOL_SOCKET, SO_ACCEPTCONN, &listens, &size) == -1 || !listens ||
      getsockname (fd, (struct sockaddr *)&address, &length) == -1 ||
      address.sun_family != AF_UNIX || address.sun_path[0] == '\0')
    return NULL;
  return g_strndup (address.sun_path, sizeof address.sun_path);
}

static char *
find_socket (const char *control)
{
  g_autoptr (GDir) fds = g_dir_open ("/proc/self/fd", 0, NULL);
  g_autofree char *status = control != NULL ? control_socket_status_path (control) : NULL;

  for (const char *name; fds != NULL && (name = g_dir_read_name (fds)) != NULL;) {
    g_autofree char *path = listening_path ((int)strtol (name, NULL, 10));

    if (path != NULL && g_strcmp0 (path, control) != 0 && g_strcmp0 (path, status) != 0)
      return g_steal_pointer (&path);
  }
  return NULL;
}

bool
socket_owner_apply (const struct volume *volume, bool was_changed, char **error)
{
  g_autofree char *owner = volume_socket_owner (volume), *path = NULL;
  struct account to = { (uid_t)-1, (gid_t)-1 };

  if (owner == NULL && !was_changed)
    return true;
  if (owner != NULL && !account_parse (owner, &to, error))
    return refuse (error, "owner=%s: %s", owner, *error);
  path = find_socket (volume_control_path (volume));
  if (path == NULL)
    return owner == NULL || refuse (error, "owner=%s: nbdkit listens on no Unix socket", owner);

  const bool has_group = to.group != (gid_t)-1;

  return (fchownat (AT_FDCWD, path, to.user != (uid_t)-1 ? to.user : geteuid (),
                    has_group ? to.group : getegid (), AT_SYMLINK_NOFOLLOW) == 0 &&
          fchmodat (AT_FDCWD, path, has_group ? 0660 : 0600, AT_SYMLINK_NOFOLLOW) == 0) ||
         refuse (error, "owner=%s: %s cannot be given away: %s; run the server as root",
                 owner != NULL ? owner : "", path, g_strerror (errno));
}
