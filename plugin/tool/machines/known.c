/* dmio
 * Copyright the dmio authors
 * SPDX-License-Identifier: BSD-3-Clause
 */

#include <config.h>

#include <errno.h>
#include <fcntl.h>
#include <string.h>
#include <sys/file.h>

#include "config/config-file.h"
#include "config/refuse.h"
#include "tool/die.h"
#include "tool/dmioctl-server.h"
#include "tool/machines/known.h"
#include "tool/names.h"
#include "tool/options.h"
#include "tool/rpc-client.h"

/* A leg server takes a second to find that a replica hangs, and Nagios waits for ten in all. */
#define LEAST_SECONDS 2
#define LOOK_SECONDS 4

#define LOCK_SECONDS 120
#define POLL_USEC 10000

#define HEADER "# The machines that this host knows: an address, and the id that it last had.\n"

static char *
list_path (void)
{
  g_autofree char *directory = mirrors_directory ();

  return g_build_filename (directory, CONFIG_MACHINES, NULL);
}

static void
free_known (void *data)
{
  g_free (((struct known_machine *)data)->address);
  g_free (((struct known_machine *)data)->id);
  g_free (data);
}

void
known_append (GPtrArray *list, const char *address, const char *id)
{
  struct known_machine *m = g_new (struct known_machine, 1);

  *m = (struct known_machine){ g_strdup (address), g_strdup (id) };
  g_ptr_array_add (list, m);
}

GPtrArray *
known_try_to_read (char **error)
{
  g_autoptr (GPtrArray) list = g_ptr_array_new_with_free_func (free_known);
  g_autofree char *path = list_path ();

  if (!g_file_test (path, G_FILE_TEST_EXISTS))
    return g_steal_pointer (&list);

  g_auto (GStrv) lines = config_file_lines (path, error);
  if (lines == NULL)
    return NULL;
  for (char **line = lines; *line != NULL; line++) {
    g_auto (GStrv) words = g_strsplit_set (g_strstrip (*line), " \t", 2);
    AUTO_MACHINE m = { .address = NULL };

    if (words[0] == NULL || *words[0] == '#')
      continue;
    if (!machine_parse (&m, words[0])) {
      refuse (error,
              "%s:%d: '%s' is no address of a leg server, such as nbds://HOST; correct or remove "
              "that line",
              path, (int)(line - lines + 1), words[0]);
      return NULL;
    }
    known_append (list, m.address, words[1] != NULL ? g_strstrip (words[1]) : NULL);
  }
  return g_steal_pointer (&list);
}

GPtrArray *
known_read (void)
{
  g_autofree char *error = NULL;
  GPtrArray *list = known_try_to_read (&error);

  if (list == NULL)
    die ("%s", error);
  return list;
}

GPtrArray *
known_mirrors (void)
{
  g_autoptr (GPtrArray) list = known_read ();

  return list->len > 0 ? mirrors_list () : mirrors_list_some ();
}

/* The list is replaced as a whole, so the lock is on its directory. */
int
known_lock (void)
{
  g_autofree char *path = list_path (), *directory = mirrors_directory ();

  mirror_make_directory_of (path);

  const int fd = open (directory, O_RDONLY | O_DIRECTORY | O_CLOEXEC);
  const int64_t end = g_get_monotonic_time () + LOCK_SECONDS * G_TIME_SPAN_SECOND;

  while (fd == -1 || flock (fd, LOCK_EX | LOCK_NB) == -1) {
    if (errno != EWOULDBLOCK)
      die ("%s: cannot be locked: %m", directory);
    if (g_get_monotonic_time () > end)
      die ("%s: another process has kept it locked for %d s; 'lslocks' shows which: let that "
           "finish or end it, and run this command again",
           directory, LOCK_SECONDS);
    g_usleep (POLL_USEC);
  }
  return fd;
}

void
known_write (const GPtrArray *list)
{
  g_autoptr (GString) text = g_string_new (HEADER);
  g_autofree char *path = list_path ();
  g_autoptr (GError) error = NULL;

  for (unsigned int i = 0; i < list->len; i++) {
    const struct known_machine *m = list->pdata[i];

    g_string_append_printf (text, "%s%s%s\n", m->address, m->id != NULL ? " " : "",
                            m->id != NULL ? m->id : "");
  }
  mirror_make_directory_of (path);
  if (!mirror_write_file (path, text->str, &error))
    die ("%s", error->message);
}

static void
add_once (GPtrArray *addresses, const char *address)
{
  if (address != NULL && !g_ptr_array_find_with_equal_func (addresses, address, g_str_equal, NULL))
    g_ptr_array_add (addresses, g_strdup (address));
}

static GPtrArray *
collect_addresses (const GPtrArray *list, const GPtrArray *mirrors)
{
  GPtrArray *addresses = g_ptr_array_new_null_terminated (1, g_free, TRUE);

  for (unsigned int i = 0; list != NULL && i < list->len; i++)
    add_once (addresses, ((const struct known_machine *)list->pdata[i])->address);
  for (unsigned int i = 0; i < mirrors->len; i++) {
    g_auto (GStrv) logs =
      config_file_values (((const struct mirror *)mirrors->pdata[i])->config, "log");

    for (char **log = logs; *log != NULL; log++) {
      g_autofree char *address = machine_address_of (*log, REPLICA_LOG);

      add_once (addresses, address);
    }
  }
  return addresses;
}

char **
known_addresses_of (const GPtrArray *list, const GPtrArray *mirrors)
{
  return (char **)g_ptr_array_free (collect_addresses (list, mirrors), FALSE);
}

char **
known_addresses (void)
{
  g_autoptr (GPtrArray) list = known_read (), mirrors = mirrors_list ();

  return known_addresses_of (list, mirrors);
}

const struct inventory_volume *
known_volume (const struct inventory *all, const struct mirror *mirror)
{
  const struct inventory_volume *found = NULL;

  if (g_file_test (mirror->config, G_FILE_TEST_EXISTS)) {
    g_auto (GStrv) uuids = config_file_values (mirror->config, "volume");

    return *uuids != NULL ? inventory_volume (all, *uuids) : NULL;
  }
  for (unsigned int i = 0; i < all->volumes->len; i++) {
    const struct inventory_volume *v = all->volumes->pdata[i];

    if (strcmp (v->name, mirror->name) != 0 || (found != NULL && inventory_is_abandoned (v)))
      continue;
    if (found != NULL && !inventory_is_abandoned (found))
      die ("the machines have several volumes '%s'; first take the one that is meant with 'dmioctl "
           "import ADDRESS %s'",
           v->name, v->name);
    found = v;
  }
  return found;
}

void
known_refuse_clones (const struct inventory *all, const char *uuid)
{
  GHashTableIter clones;
  void *cloned, *why;

  g_hash_table_iter_init (&clones, all->clones);
  while (g_hash_table_iter_next (&clones, &cloned, &why)) {
    const struct inventory_volume *v = inventory_volume (all, cloned);

    if (uuid == NULL || strcmp (uuid, cloned) == 0)
      die ("'%s' %s", v != NULL ? v->name : (const char *)cloned, (const char *)why);
  }
}

unsigned int
known_timeout (void)
{
  return options.timeout == FOREVER ? LOOK_SECONDS :
                                      MAX ((unsigned int)options.timeout, LEAST_SECONDS);
}

struct inventory *
known_inventory (const char *const *more, unsigned int timeout)
{
  g_autoptr (GPtrArray) list = known_read (), mirrors = mirrors_list ();
  g_autoptr (GPtrArray) addresses = collect_addresses (list, mirrors);

  for (const char *const *address = more; address != NULL && *address != NULL; address++)
    add_once (addresses, *address);
  return inventory_take ((const char *const *)addresses->pdata, timeout);
}

/* A machine that does not answer tells no id, but the list has the one that it last had. */
const struct inventory_machine *
known_find (const struct inventory *all, const char *text)
{
  AUTO_MACHINE named;
  const struct inventory_machine *m =
    inventory_machine (all, machine_parse (&named, text) ? named.address : text);
  g_autoptr (GPtrArray) list = known_read ();

  for (unsigned int i = 0; m == NULL && i < list->len; i++) {
    const struct known_machine *k = list->pdata[i];

    if (g_strcmp0 (k->id, text) == 0)
      m = inventory_machine (all, k->address);
  }
  return m;
}

const struct inventory_volume *
known_volume_or_die (const struct inventory *all, const struct mirror *mirror)
{
  const struct inventory_volume *v = known_volume (all, mirror);

  if (v == NULL)
    die ("there is no volume '%s', here or on the known machines that answer; 'dmioctl list' shows "
         "them",
         mirror->name);
  return v;
}

struct mirror *
known_mirror_elsewhere (void)
{
  if (socket_path != NULL)
    return NULL;

  g_autoptr (Mirror) mirror =
    mirror_option != NULL ? mirror_new (mirror_option) : mirror_choose (NULL);
  return !g_file_test (mirror->config, G_FILE_TEST_EXISTS) ||
             (mirror_is_shared (mirror) && rpc_client_is_stopped (mirror)) ?
           g_steal_pointer (&mirror) :
           NULL;
}
