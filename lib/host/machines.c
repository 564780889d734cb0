/* dmio
 * Copyright the dmio authors
 * SPDX-License-Identifier: BSD-3-Clause
 */

#include <config.h>

#include <errno.h>
#include <fcntl.h>
#include <string.h>
#include <sys/file.h>
#include <unistd.h>

#include "config/config-file.h"
#include "config/refuse.h"
#include "host/files.h"
#include "host/machines.h"

#define LOCK_SECONDS 120
#define POLL_USEC 10000

static bool
await_lock (int fd, const char *directory, char **error)
{
  const int64_t end = g_get_monotonic_time () + LOCK_SECONDS * G_TIME_SPAN_SECOND;

  while (flock (fd, LOCK_EX | LOCK_NB) == -1) {
    if (errno != EWOULDBLOCK)
      return refuse (error, "%s: cannot be locked: %m", directory);
    if (g_get_monotonic_time () > end)
      return refuse (error,
                     "%s: another process has kept it locked for %d s; 'lslocks' shows which: let "
                     "that finish or end it, and run this command again",
                     directory, LOCK_SECONDS);
    g_usleep (POLL_USEC);
  }
  return true;
}

/* The list is replaced as a whole, so the lock is on its directory. */
int
host_lock_machines (const struct host *host, char **error)
{
  g_autofree char *path = g_build_filename (host->config, CONFIG_MACHINES, NULL);

  if (!host_make_directory_of (path, error))
    return -1;

  const int fd = open (host->config, O_RDONLY | O_DIRECTORY | O_CLOEXEC);
  if (fd == -1)
    refuse (error, "%s: cannot be locked: %m", host->config);
  else if (!await_lock (fd, host->config, error)) {
    close (fd);
    return -1;
  }
  return fd;
}

bool
host_write_machines (const struct host *host, const GPtrArray *list, char **error)
{
  g_autofree char *path = g_build_filename (host->config, CONFIG_MACHINES, NULL);
  g_autofree char *text = known_machines_format (list);

  return host_make_directory_of (path, error) && host_write_file (path, text, error);
}

bool
host_remember_machines (const struct host *host, const GPtrArray *machines, char **error)
{
  const int lock = host_lock_machines (host, error);
  if (lock == -1)
    return false;

  g_autoptr (GPtrArray) list = known_machines_read (host->config, error);
  for (unsigned int i = 0; list != NULL && i < machines->len; i++) {
    const struct inventory_machine *m = machines->pdata[i];
    bool is_listed = false;

    for (unsigned int k = 0; k < list->len && !is_listed; k++) {
      const struct known_machine *known = list->pdata[k];

      is_listed =
        strcmp (known->address, m->address) == 0 ||
        (m->survey != NULL && known->id != NULL && g_strcmp0 (known->id, m->survey->id) == 0);
    }
    if (!is_listed)
      known_machines_append (list, m->address, m->survey != NULL ? m->survey->id : NULL);
  }

  const bool ok = list != NULL && host_write_machines (host, list, error);
  close (lock);
  return ok;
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
host_addresses_of (const GPtrArray *list, const GPtrArray *mirrors)
{
  return (char **)g_ptr_array_free (collect_addresses (list, mirrors), FALSE);
}

char **
host_addresses (const struct host *host, const char *const *more, char **error)
{
  g_autoptr (GPtrArray) list = known_machines_read (host->config, error);
  g_autoptr (GPtrArray) mirrors = list != NULL ? host_mirrors (host, error) : NULL;

  if (mirrors == NULL)
    return NULL;

  GPtrArray *addresses = collect_addresses (list, mirrors);
  for (const char *const *address = more; address != NULL && *address != NULL; address++)
    add_once (addresses, *address);
  return (char **)g_ptr_array_free (addresses, FALSE);
}

char **
host_uuids_of (const GPtrArray *mirrors)
{
  g_autoptr (GStrvBuilder) uuids = g_strv_builder_new ();

  for (unsigned int i = 0; i < mirrors->len; i++) {
    g_auto (GStrv) some =
      config_file_values (((const struct mirror *)mirrors->pdata[i])->config, "volume");

    g_strv_builder_addv (uuids, (const char **)some);
  }
  return g_strv_builder_end (uuids);
}

struct inventory *
host_inventory (const struct host *host, const char *const *more, unsigned int timeout,
                char **error)
{
  g_auto (GStrv) addresses = host_addresses (host, more, error);
  g_autoptr (GPtrArray) mirrors = addresses != NULL ? host_mirrors (host, error) : NULL;

  if (mirrors == NULL)
    return NULL;

  g_auto (GStrv) uuids = host_uuids_of (mirrors);
  return inventory_seek ((const char *const *)addresses, (const char *const *)uuids, timeout);
}

/* A machine that does not answer tells no id, but the list has the one that it last had. */
bool
host_find_machine (const struct host *host, const struct inventory *all, const char *text,
                   const struct inventory_machine **found, char **error)
{
  AUTO_MACHINE named;
  const struct inventory_machine *m =
    inventory_machine (all, machine_parse (&named, text) ? named.address : text);
  g_autoptr (GPtrArray) list = known_machines_read (host->config, error);

  for (unsigned int i = 0; list != NULL && m == NULL && i < list->len; i++) {
    const struct known_machine *k = list->pdata[i];

    if (g_strcmp0 (k->id, text) != 0)
      continue;
    m = inventory_machine (all, k->address);
    if (m != NULL && m->survey != NULL && m->survey->id != NULL)
      return refuse (error,
                     "machine %s does not answer, and another has its address %s now; see 'dmioctl "
                     "list', and use 'dmioctl heal' or 'dmioctl replace' for what is missing",
                     text, k->address);
  }
  *found = m;
  return list != NULL;
}

bool
host_find_volume (const struct inventory *all, const struct mirror *mirror,
                  const struct inventory_volume **found, char **error)
{
  *found = NULL;
  if (mirror_is_known (mirror)) {
    g_auto (GStrv) uuids = config_file_values (mirror->config, "volume");

    *found = *uuids != NULL ? inventory_volume (all, *uuids) : NULL;
    return true;
  }
  for (unsigned int i = 0; i < all->volumes->len; i++) {
    const struct inventory_volume *v = all->volumes->pdata[i];

    if (strcmp (v->name, mirror->name) != 0 || (*found != NULL && inventory_is_abandoned (v)))
      continue;
    if (*found != NULL && !inventory_is_abandoned (*found))
      return refuse (
        error,
        "the machines have several volumes '%s'; first take the one that is meant with "
        "'dmioctl import ADDRESS %s'",
        v->name, v->name);
    *found = v;
  }
  return true;
}

bool
host_check_clones (const struct inventory *all, const char *uuid, char **error)
{
  GHashTableIter clones;
  void *cloned, *why;

  g_hash_table_iter_init (&clones, all->clones);
  while (g_hash_table_iter_next (&clones, &cloned, &why)) {
    const struct inventory_volume *v = inventory_volume (all, cloned);

    if (uuid == NULL || strcmp (uuid, cloned) == 0)
      return refuse (error, "'%s' %s", v != NULL ? v->name : (const char *)cloned,
                     (const char *)why);
  }
  return true;
}
