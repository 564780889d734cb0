/* dmio
 * Copyright the dmio authors
 * SPDX-License-Identifier: BSD-3-Clause
 */

#include <config.h>

#include <errno.h>
#include <fcntl.h>
#include <inttypes.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>

#include "block-device/nbd/key-file.h"
#include "block-device/nbd/nbd-uri.h"
#include "cluster/machine-keys.h"
#include "config/config-file.h"
#include "config/refuse.h"
#include "leg/keys.h"
#include "leg/questions.h"
#include "text/log.h"

struct keys {
  const char *path;
  char *directory;
  int fd; /* of that; it has the lock of the token */
  uint32_t token;
};

struct keys *
keys_open (const char *path)
{
  struct keys *k = g_new (struct keys, 1);

  *k = (struct keys){ path, g_path_get_dirname (path), .token = g_random_int () | 1 };
  k->fd = open (k->directory, O_RDONLY | O_DIRECTORY | O_CLOEXEC);

  struct flock lock = { F_RDLCK, SEEK_SET, keys_lock_offset (path, k->token), .l_len = 1 };
  if (k->fd != -1 && fcntl (k->fd, F_OFD_SETLK, &lock) == 0)
    return k;
  report_error ("key-file=%s: its directory cannot be locked: %s; let the user of this process "
                "read that",
                path, g_strerror (errno));
  keys_close (k);
  return NULL;
}

void
keys_close (struct keys *k)
{
  if (k == NULL)
    return;
  if (k->fd != -1)
    close (k->fd);
  g_free (k->directory);
  g_free (k);
}

/* NULL if there is none. */
static const char *
find_obstacle (const struct keys *k, bool is_tls)
{
  if (k == NULL)
    return "its leg server may not change keys; start that with key-file= and the file of "
           "--tls-psk, as dmio-leg.service does";
  return is_tls ? NULL : "keys are passed only over TLS; use nbds://";
}

/*----------------------------------------------------------------------
 * Orders
 */

static const struct order {
  const char *word;
  key_file_edit *edit;
  const char *result;
} orders[] = {
  { KEYS_ADD, key_file_append, "" },
  { KEYS_PREFER, key_file_prefer, ", which its host uses now" },
  { KEYS_KEEP, key_file_keep_only, ", and no older one" },
};

static bool
obey (const char *path, const char *order, char **error)
{
  for (const struct order *o = orders; o < orders + G_N_ELEMENTS (orders); o++)
    if (g_str_has_prefix (order, o->word)) {
      const char *key = order + strlen (o->word);
      g_autofree char *user = key_user (key);

      if (!key_file_change (path, o->edit, key, error))
        return false;
      g_message ("%s: has the key '%s'%s", path, user, o->result);
      return true;
    }
  return refuse (error, "its leg server does not know that order; upgrade it");
}

char *
keys_answer (const struct keys *k, const char *order, bool is_tls, bool may_change)
{
  const char *obstacle = find_obstacle (k, is_tls);
  g_autofree char *why = NULL;

  if (obstacle != NULL)
    return ANSWER (REPLICA_REFUSED, "%s\n", obstacle);
  if (!may_change)
    return ANSWER (REPLICA_REFUSED, "%s\n", "its leg server is read-only; start that without -r");

  g_autoptr (GPtrArray) lines =
    order == NULL || obey (k->path, order, &why) ? key_file_read (k->path, &why) : NULL;

  if (lines == NULL)
    return ANSWER (REPLICA_REFUSED, "%s\n", why);

  GString *text = g_string_new (REPLICA_ANSWER);

  for (unsigned int i = 0; i < lines->len; i++)
    if (key_generation (lines->pdata[i]) != 0)
      g_string_append_printf (text, REPLICA_DONE "%s\n", (const char *)lines->pdata[i]);
  g_string_append_printf (text, KEYS_TOKEN "%" PRIu32 "\n", k->token);
  return g_string_free (text, FALSE);
}

/*----------------------------------------------------------------------
 * What the host uses the file for.  Its configuration lies beside its default key.
 */

static bool
is_for (const struct keys *k, const char *uri)
{
  g_autofree char *file = nbdev_key_file (uri), *usual = nbdev_default_key ();
  g_autofree char *beside = g_build_filename (k->directory, NBDEV_KEY_FILE, NULL);
  struct stat own, st;

  return file != NULL && stat (strcmp (file, usual) == 0 ? beside : file, &st) == 0 &&
         stat (k->path, &own) == 0 && st.st_dev == own.st_dev && st.st_ino == own.st_ino;
}

/* TEXT is a SPEC or an address.  The key of another user is never changed. */
static void
list_use (GString *list, const struct keys *k, const char *mirror, const char *uuid,
          const char *text)
{
  g_autoptr (GString) uri = g_string_new (NULL);
  g_autofree char *user = NULL;

  for (const char *c = text; *c != '\0' && (*c != ',' || c[1] == ','); c += *c == ',' ? 2 : 1)
    g_string_append_c (uri, *c);
  if (strstr (uri->str, "://") == NULL || !is_for (k, uri->str))
    return;

  g_autofree char *plain = nbdev_uri_without_key (uri->str, &user);
  if (user == NULL || strcmp (user, KEY_USER) == 0)
    g_string_append_printf (list, REPLICA_DONE "%s %s %s\n", mirror, uuid, plain);
}

static void
list_mirror (GString *list, const struct keys *k, const char *file, const char *path)
{
  static const char *const members[] = { "region", "log" };
  g_autofree char *name = g_strndup (file, strlen (file) - strlen (CONFIG_SUFFIX));
  g_auto (GStrv) uuids = config_file_values (path, "volume");
  const char *uuid = *uuids != NULL && g_uuid_string_is_valid (*uuids) ? *uuids : KEYS_NONE;

  g_strdelimit (name, " \n", '_');
  for (size_t i = 0; i < G_N_ELEMENTS (members); i++) {
    g_auto (GStrv) specs = config_file_values (path, members[i]);

    for (char **spec = specs; *spec != NULL; spec++)
      list_use (list, k, name, uuid, *spec);
  }
}

static bool
list_file (GString *list, const struct keys *k, const char *file, char **error)
{
  const bool is_mirror = g_str_has_suffix (file, CONFIG_SUFFIX);
  g_autofree char *path = g_build_filename (k->directory, file, NULL);

  if ((!is_mirror && strcmp (file, CONFIG_MACHINES) != 0) ||
      !g_file_test (path, G_FILE_TEST_IS_REGULAR))
    return true;

  g_auto (GStrv) lines = config_file_lines (path, error);
  if (lines == NULL)
    return false;
  if (is_mirror)
    list_mirror (list, k, file, path);
  for (char **line = lines; !is_mirror && *line != NULL; line++) {
    g_autofree char *address = g_strndup (*line, strcspn (g_strstrip (*line), " \t"));

    list_use (list, k, KEYS_NONE, KEYS_NONE, address);
  }
  return true;
}

char *
keys_list_uses (const struct keys *k, bool is_tls)
{
  const char *obstacle = find_obstacle (k, is_tls);
  g_autoptr (GString) list = g_string_new (REPLICA_ANSWER);
  g_autoptr (GError) error = NULL;
  g_autofree char *why = NULL;

  if (obstacle != NULL)
    return ANSWER (REPLICA_REFUSED, "%s\n", obstacle);

  g_autoptr (GDir) directory = g_dir_open (k->directory, 0, &error);
  if (directory == NULL)
    return ANSWER (REPLICA_REFUSED, "%s\n", error->message);
  for (const char *file; (file = g_dir_read_name (directory)) != NULL;)
    if (!list_file (list, k, file, &why))
      return ANSWER (REPLICA_REFUSED,
                     "its host may need the key for what is in %s (let the leg server read that)\n",
                     why);
  return g_strdup (list->str);
}
