/* dmio
 * Copyright the dmio authors
 * SPDX-License-Identifier: BSD-3-Clause
 */

#include <config.h>

#include <string.h>
#include <sys/stat.h>

#include "block-device/nbd/key-file.h"
#include "block-device/nbd/nbd-uri.h"
#include "cluster/machine.h"
#include "config/config-file.h"
#include "config/refuse.h"
#include "csi/host.h"
#include "csi/inputs.h"

#define NBD_PORT 10809
#define KEY_SECONDS 2
#define MACHINES_SECONDS 5

/* Each lock owns a file and the last error about it, and is a leaf. */
static GMutex key_lock, machines_lock;
static char *key_error, *machines_error;

static char *
join_lines (const GPtrArray *lines)
{
  GString *text = g_string_new (NULL);

  for (guint i = 0; i < lines->len; i++)
    g_string_append_printf (text, "%s\n", (const char *)lines->pdata[i]);
  return g_string_free (text, FALSE);
}

/* True if the file has changed.  An earlier release has left a link to the key. */
static bool
update_file (const char *path, const char *text, char **error)
{
  g_autoptr (GError) why = NULL;
  g_autofree char *old = NULL;

  if (!g_file_test (path, G_FILE_TEST_IS_SYMLINK) && g_file_get_contents (path, &old, NULL, NULL) &&
      strcmp (old, text) == 0)
    return false;
  return g_file_set_contents_full (path, text, -1, G_FILE_SET_CONTENTS_CONSISTENT,
                                   S_IRUSR | S_IWUSR, &why) ||
         refuse (error, "%s", why->message);
}

bool
inputs_update_key (void)
{
  g_autoptr (GMutexLocker) locker = g_mutex_locker_new (&key_lock);
  g_autofree char *path = nbdev_default_key (), *why = NULL;
  g_autoptr (GPtrArray) lines = key_file_read (host.key, &why);
  const char *key = lines != NULL ? key_file_choose (lines, KEY_USER) : NULL;
  const bool has_one = g_file_test (path, G_FILE_TEST_EXISTS);

  if (key != NULL) {
    g_autofree char *text = join_lines (lines), *user = key_user (key);

    if (update_file (path, text, &why) && has_one)
      g_printerr ("dmio-csi: the keys have changed; new connections use '%s'\n", user);
  }
  else if (lines != NULL)
    refuse (&why, "%s has no line " KEY_USER ":HEXADECIMAL-KEY; correct the Secret", host.key);
  if (why != NULL && has_one)
    refuse (&why, "%s; the last keys stay in use", why);
  host_report (&key_error, why);
  return has_one || why == NULL;
}

static int
by_text (const void *a, const void *b)
{
  return strcmp (*(char *const *)a, *(char *const *)b);
}

/* The addresses are sorted, since a server asks all machines whenever the list changes. */
static bool
resolve_legs (GPtrArray *lines, char **error)
{
  g_autoptr (GResolver) resolver = g_resolver_get_default ();
  g_autoptr (GError) why = NULL;
  g_autoptr (GNetworkAddress) name =
    G_NETWORK_ADDRESS (g_network_address_parse (host.legs, NBD_PORT, &why));
  g_autolist (GInetAddress) found =
    name != NULL ?
      g_resolver_lookup_by_name (resolver, g_network_address_get_hostname (name), NULL, &why) :
      NULL;
  GPtrArray *uris = g_ptr_array_new ();

  for (const GList *each = found; each != NULL; each = each->next) {
    const int port = g_network_address_get_port (name);
    g_autofree char *ip = g_inet_address_to_string (each->data);

    g_ptr_array_add (uris, g_uri_join (G_URI_FLAGS_NONE, "nbds", NULL, ip,
                                       port != NBD_PORT ? port : -1, "", NULL, NULL));
  }
  g_ptr_array_sort (uris, by_text);
  g_ptr_array_extend_and_steal (lines, uris);
  return why == NULL ||
         refuse (error, "%s; the leg servers that were seen last are used", why->message);
}

char **
inputs_update_machines (void)
{
  g_autofree char *path = host_path ("etc/dmio/", CONFIG_MACHINES, ""), *text = NULL, *why = NULL;
  g_autoptr (GPtrArray) lines = g_ptr_array_new_with_free_func (g_free);
  g_autoptr (GStrvBuilder) addresses = g_strv_builder_new ();

  for (char **machine = host.machines; machine != NULL && *machine != NULL; machine++)
    g_ptr_array_add (lines, g_strdup (*machine));

  const bool is_known = host.legs == NULL || resolve_legs (lines, &why);
  g_autoptr (GMutexLocker) locker = g_mutex_locker_new (&machines_lock);
  if (is_known || !g_file_get_contents (path, &text, NULL, NULL))
    text = join_lines (lines);
  update_file (path, text, &why);
  host_report (&machines_error, why);

  g_auto (GStrv) words = g_strsplit_set (text, " \n", -1);
  for (char **word = words; *word != NULL; word++) {
    AUTO_MACHINE m;

    if (machine_parse (&m, *word))
      g_strv_builder_add (addresses, m.address);
  }
  return g_strv_builder_end (addresses);
}

static void *
follow_key (void *unused)
{
  for (;; inputs_update_key ())
    g_usleep (KEY_SECONDS * G_USEC_PER_SEC);
  return NULL;
}

static void *
follow_machines (void *unused)
{
  for (;; g_usleep (MACHINES_SECONDS * G_USEC_PER_SEC))
    g_strfreev (inputs_update_machines ());
  return NULL;
}

void
inputs_follow (void)
{
  if (host.key != NULL)
    g_thread_unref (g_thread_new ("key", follow_key, NULL));
  if (host.legs != NULL)
    g_thread_unref (g_thread_new ("machines", follow_machines, NULL));
}
