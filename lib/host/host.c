/* dmio
 * Copyright the dmio authors
 * SPDX-License-Identifier: BSD-3-Clause
 */

#include <config.h>

#include <sys/stat.h>
#include <unistd.h>

#include "host/host.h"

/* FALLBACK is below the home directory.  By the XDG specification a relative value is ignored. */
static char *
user_directory (const char *variable, const char *fallback)
{
  const char *value = g_getenv (variable);

  if (value != NULL && g_path_is_absolute (value))
    return g_build_filename (value, "dmio", NULL);
  return g_build_filename (g_get_home_dir (), fallback, "dmio", NULL);
}

static bool
is_own_directory (const char *path)
{
  struct stat st;

  return path != NULL && g_path_is_absolute (path) && stat (path, &st) == 0 &&
         S_ISDIR (st.st_mode) && st.st_uid == geteuid ();
}

/* After su the variable names another user's directory, and cron does not set it.  The last resort
 * is not in /tmp, where others could be first.
 */
static char *
runtime_directory (const char *state)
{
  const char *given = g_getenv ("XDG_RUNTIME_DIR");
  g_autofree char *usual = g_strdup_printf ("/run/user/%u", (unsigned int)geteuid ());

  if (is_own_directory (given))
    return g_build_filename (given, "dmio", NULL);
  if (is_own_directory (usual))
    return g_build_filename (usual, "dmio", NULL);
  return g_build_filename (state, "run", NULL);
}

struct host *
host_new (const char *root)
{
  g_autofree char *top = g_canonicalize_filename (root, NULL);
  struct host *host = g_new0 (struct host, 1);

  host->config = g_build_filename (top, "etc/dmio", NULL);
  host->state = g_build_filename (top, "var/lib/dmio", NULL);
  host->runtime = g_build_filename (top, "run/dmio", NULL);
  host->devices = g_build_filename (top, "dev/dmio", NULL);
  return host;
}

struct host *
host_new_for_user (void)
{
  struct host *host = g_new0 (struct host, 1);

  host->config = user_directory ("XDG_CONFIG_HOME", ".config");
  host->state = user_directory ("XDG_STATE_HOME", ".local/state");
  host->runtime = runtime_directory (host->state);
  host->devices = g_strdup ("/dev/dmio");
  return host;
}

struct host *
host_new_default (void)
{
  const char *root = g_getenv ("DMIO_ROOT");

  if (root != NULL && *root != '\0')
    return host_new (root);
  return geteuid () == 0 ? host_new ("/") : host_new_for_user ();
}

void
host_free (struct host *host)
{
  g_free (host->config);
  g_free (host->state);
  g_free (host->runtime);
  g_free (host->devices);
  g_free (host);
}

void
host_tell (const struct host *host, bool is_failure, const char *fmt, ...)
{
  va_list args;

  va_start (args, fmt);
  g_autofree char *text = g_strdup_vprintf (fmt, args);
  va_end (args);
  host->ops->note (host->context, text, is_failure);
}
