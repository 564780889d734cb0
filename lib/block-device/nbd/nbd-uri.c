/* dmio
 * Copyright the dmio authors
 * SPDX-License-Identifier: BSD-3-Clause
 */

/* Checks URIs of NBD servers, since libnbd accepts some that are not safe. */

#include <config.h>

#include <errno.h>
#include <string.h>
#include <unistd.h>

#include <glib.h>

#include "base/path.h"
#include "block-device/block-device.h"
#include "block-device/nbd/nbd-uri.h"

#define DEFAULT_PORT 10809

/* The only queries that a URI may have; the value of each is a path.  Newer versions of libnbd
 * support others, and some of these turn off the verification of the server.
 */
static const char *const known_queries[] = {
  "socket", "tls-certificates", "tls-psk-file", NULL,
};

/* Returns what is wrong with the queries of the URI, or NULL. */
static char *
check_queries (const char *uri)
{
  const char *query = strchr (uri, '?');
  g_autoptr (GHashTable) seen =
    g_hash_table_new_full (g_str_hash, g_str_equal, g_free, NULL);
  g_autoptr (GError) malformed = NULL;
  GUriParamsIter iter;
  char *name, *value;

  if (query == NULL)
    return NULL;
  g_uri_params_iter_init (&iter, query + 1, -1, "&;", G_URI_PARAMS_NONE);
  while (g_uri_params_iter_next (&iter, &name, &value, &malformed)) {
    g_free (value);
    if (!g_strv_contains (known_queries, name)) {
      g_autofree char *unknown = name;

      return g_strdup_printf ("the query '%s' is not known; known are "
                              "socket=PATH, tls-certificates=DIRECTORY and "
                              "tls-psk-file=FILE", unknown);
    }
    if (!g_hash_table_add (seen, name))
      return g_strdup_printf ("the query '%s' is given twice", name);
  }
  return malformed == NULL ? NULL :
    g_strdup ("what follows '?' must be name=value, with '&' between them");
}

/* Returns the queries of a URI that check_queries has accepted. */
static GHashTable *
queries (const char *uri)
{
  const char *query = strchr (uri, '?');

  return g_uri_parse_params (query == NULL ? "" : query + 1, -1, "&;",
                             G_URI_PARAMS_NONE, NULL);
}

static char *
with_absolute_paths (const char *uri)
{
  const char *query = strchr (uri, '?');
  GString *absolute;
  GUriParamsIter iter;
  char *name, *value;

  if (query == NULL)
    return g_strdup (uri);
  absolute = g_string_new_len (uri, query - uri);
  g_uri_params_iter_init (&iter, query + 1, -1, "&;", G_URI_PARAMS_NONE);
  while (g_uri_params_iter_next (&iter, &name, &value, NULL)) {
    g_autofree char *file = path_absolute (value, NULL);

    g_string_append_c (absolute, strchr (absolute->str, '?') ? '&' : '?');
    g_string_append_uri_escaped (absolute, name, NULL, FALSE);
    g_string_append_c (absolute, '=');
    g_string_append_uri_escaped (absolute, file, "/:", FALSE);
    g_free (name);
    g_free (value);
  }
  return g_string_free (absolute, FALSE);
}

char *
nbdev_default_key (void)
{
  const char *root = g_getenv ("DMIO_ROOT");
  g_autofree char *absolute = root != NULL && root[0] != '\0' ? path_absolute (root, NULL) : NULL;

  if (absolute != NULL)
    return path_absolute ("etc/dmio/" NBDEV_KEY_FILE, absolute);
  return g_build_filename (geteuid () == 0 ? "/etc" : g_get_user_config_dir (), "dmio", NBDEV_KEY_FILE, NULL);
}

char *
nbdev_key_file (const char *uri)
{
  g_autoptr (GHashTable) params = queries (uri);

  if (!g_str_has_prefix (uri, "nbds") || params == NULL)
    return NULL;
  if (g_hash_table_contains (params, "tls-psk-file"))
    return g_strdup (g_hash_table_lookup (params, "tls-psk-file"));
  return g_hash_table_contains (params, "tls-certificates") ? NULL : nbdev_default_key ();
}

char *
nbdev_uri_without_key (const char *uri, char **user)
{
  const char *authority = strstr (uri, "://") + 3, *query = uri + strcspn (uri, "?");
  const char *at = memchr (authority, '@', strcspn (authority, "/?")), *host = at != NULL ? at + 1 : authority;
  g_auto (GStrv) params = g_strsplit (query + (*query == '?'), "&", -1);
  GString *rest = g_string_new_len (uri, authority - uri);
  char separator = '?';

  *user = at != NULL && at > authority ? g_uri_unescape_segment (authority, at, NULL) : NULL;
  g_string_append_len (rest, host, query - host);
  for (char **param = params; *param != NULL; param++)
    if (!g_str_has_prefix (*param, "tls-psk-file=")) {
      g_string_append_printf (rest, "%c%s", separator, *param);
      separator = '&';
    }
  return g_string_free (rest, FALSE);
}

/* Returns what is wrong with the TLS parameters, or NULL.  Without certificates, or without a host
 * name that they could be for, libnbd would encrypt but not authenticate the server.
 */
static char *
check_tls (const char *uri, GHashTable *params)
{
  const char *certificates = g_hash_table_lookup (params, "tls-certificates");

  if (!g_str_has_prefix (uri, "nbds") ||
      g_hash_table_contains (params, "tls-psk-file"))
    return NULL;
  if (certificates == NULL) {
    g_autofree char *key = nbdev_default_key ();

    if (access (key, R_OK) == 0)
      return NULL;
    return g_strdup_printf ("nbds needs the server's authentication: add ?tls-certificates=DIRECTORY or "
                            "?tls-psk-file=FILE, or put the key of 'dmioctl keygen' into %s (%s)", key, strerror (errno));
  }
  if (g_str_has_prefix (uri, "nbds+unix:"))
    return g_strdup ("the certificate of a server on a Unix socket cannot "
                     "be verified, as it has no host name; use "
                     "tls-psk-file=FILE");
  return NULL;
}

bool
nbdev_has_ca_certificate (const char *uri, char **error)
{
  g_autoptr (GHashTable) params = queries (uri);
  const char *directory = g_hash_table_lookup (params, "tls-certificates");
  g_autofree char *file = NULL;

  if (!g_str_has_prefix (uri, "nbds") || directory == NULL)
    return true;
  file = g_build_filename (directory, "ca-cert.pem", NULL);
  if (access (file, R_OK) == 0)
    return true;
  *error = g_strdup_printf ("%s: %s; the certificate of the authority "
                            "that signed the server's has to be there",
                            file, strerror (errno));
  return false;
}

bool
nbdev_uri_is_denied (const char *uri)
{
  static const struct {
    const char *query, *file;
    int mode;
  } needed[] = {
    { "socket", NULL, W_OK },
    { "tls-psk-file", NULL, R_OK },
    { "tls-certificates", "ca-cert.pem", R_OK },
    { "tls-certificates", "client-cert.pem", R_OK },
    { "tls-certificates", "client-key.pem", R_OK },
  };
  g_autoptr (GHashTable) params = queries (uri);

  for (size_t i = 0; i < G_N_ELEMENTS (needed); i++) {
    const char *value = g_hash_table_lookup (params, needed[i].query);
    g_autofree char *path = value != NULL ? g_build_filename (value, needed[i].file, NULL) : NULL;

    if (path != NULL && bdev_is_denied (path, needed[i].mode))
      return true;
  }
  return false;
}

/* With capitals it takes more: "NBD:1.img" is a file, and "NBD://a" one in the directory "NBD:" if
 * there is that.
 */
bool
nbdev_is_uri (const char *name)
{
  size_t length = strcspn (name, ":");
  g_autofree char *scheme = g_strndup (name, length + 1), *lower = g_ascii_strdown (scheme, -1);

  if (!g_str_has_prefix (lower, "nbd") || !g_str_is_ascii (lower) ||
      !g_regex_match_simple ("^nbds?(\\+[a-z]+)?:", lower, 0, 0))
    return false;
  return strcmp (scheme, lower) == 0 ||
    (g_str_has_prefix (name + length, "://") && !g_file_test (scheme, G_FILE_TEST_IS_DIR));
}

char *
nbdev_check_uri (const char *given, char **error)
{
  static const char *const schemes[] = {
    "nbd://", "nbds://", "nbd+unix://", "nbds+unix://",
  };
  g_autoptr (GHashTable) params = NULL;
  g_autofree char *uri = g_strdup (given);
  bool known = false;
  size_t i;

  for (i = 0; uri[i] != '\0' && uri[i] != ':'; i++)
    uri[i] = g_ascii_tolower (uri[i]);
  for (i = 0; i < G_N_ELEMENTS (schemes); i++)
    known = known || g_str_has_prefix (uri, schemes[i]);
  if (!known) {
    *error = g_strdup ("an NBD server is named by nbd://, nbds://, "
                       "nbd+unix:// or nbds+unix://");
    return NULL;
  }
  if (strchr (uri, '#') != NULL) {
    *error = g_strdup ("'#' would begin a fragment, which it cannot have; "
                       "write %23");
    return NULL;
  }
  *error = check_queries (uri);
  if (*error != NULL)
    return NULL;
  params = queries (uri);
  *error = check_tls (uri, params);
  return *error == NULL ? with_absolute_paths (uri) : NULL;
}

char *
nbdev_uri_with_suffix (const char *uri, const char *suffix)
{
  const char *authority = strstr (uri, "://") + 3, *query = uri + strcspn (uri, "?");
  bool has_path = memchr (authority, '/', query - authority) != NULL;

  return g_strdup_printf ("%.*s%s%s%s", (int) (query - uri), uri, has_path ? "" : "/", suffix, query);
}

char *
nbdev_export_of_uri (const char *uri)
{
  g_autoptr (GHashTable) params = queries (uri);
  const char *socket = g_hash_table_lookup (params, "socket");
  g_autoptr (GUri) parsed =
    g_uri_parse (uri, G_URI_FLAGS_NON_DNS, NULL);
  const char *path;

  if (parsed == NULL)           /* libnbd will report what is wrong with it */
    return g_strdup (uri);
  path = g_uri_get_path (parsed);
  return g_strdup_printf ("%s %s %d %s", socket != NULL ? socket : "",
                          g_uri_get_host (parsed),
                          g_uri_get_port (parsed) == -1 ? DEFAULT_PORT :
                          g_uri_get_port (parsed),
                          path[0] == '/' ? path + 1 : path);
}
