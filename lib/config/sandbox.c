/* dmio
 * Copyright the dmio authors
 * SPDX-License-Identifier: BSD-3-Clause
 */

/* The directories that systemd's sandbox keeps a server from. */

#include <config.h>

#include <errno.h>
#include <string.h>
#include <unistd.h>

#include "config/spec.h"

static bool
is_below (const char *path, const char *directory)
{
  return g_str_has_prefix (path, directory) && path[strlen (directory)] == '/';
}

static bool
has_private_tmp (void)
{
  g_autofree char *mounts = NULL;

  return g_file_get_contents ("/proc/self/mountinfo", &mounts, NULL, NULL) &&
         strstr (mounts, "/systemd-private-") != NULL;
}

static bool
is_protected (const char *path)
{
  static const char *const system[] = { "/usr", "/boot", "/efi", "/etc" };
  g_autofree char *directory = g_path_get_dirname (path);

  for (size_t i = 0; i < G_N_ELEMENTS (system); i++)
    if (is_below (path, system[i]))
      return access (directory, W_OK) == -1 && errno == EROFS;
  return false;
}

const char *
sandbox_hint (const char *path)
{
  const int error = errno;
  const char *hint = "";

  if (path == NULL || g_getenv ("INVOCATION_ID") == NULL) /* systemd sets that */
    return hint;
  if ((is_below (path, "/tmp") || is_below (path, "/var/tmp")) && has_private_tmp ())
    hint = " (the sandbox of the server's unit has a /tmp and a /var/tmp of its own; name another "
           "place)";
  else if (is_protected (path))
    hint = " (the sandbox of the server's unit makes this directory read-only; name another place, "
           "or give the unit ReadWritePaths= with 'systemctl edit')";
  errno = error;
  return hint;
}
