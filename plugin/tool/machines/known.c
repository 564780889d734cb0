/* dmio
 * Copyright the dmio authors
 * SPDX-License-Identifier: BSD-3-Clause
 */

#include <config.h>

#include "host/follow.h"
#include "offline/offline.h"
#include "tool/die.h"
#include "tool/dmioctl-server.h"
#include "tool/machines/known.h"
#include "tool/machines/this-host.h"
#include "tool/names.h"
#include "tool/options.h"
#include "tool/rpc-client.h"

/* A leg server takes a second to find that a replica hangs, and Nagios waits for ten in all. */
#define LEAST_SECONDS 2
#define LOOK_SECONDS 4

GPtrArray *
known_try_to_read (char **error)
{
  g_autofree char *directory = mirrors_directory ();

  return known_machines_read (directory, error);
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

int
known_lock (void)
{
  g_autofree char *error = NULL;
  const int lock = host_lock_machines (this_host (), &error);

  if (lock == -1)
    die ("%s", error);
  return lock;
}

void
known_follow (const struct inventory *all)
{
  g_autofree char *error = NULL;

  if (!follow_all (this_host (), all, &error))
    die ("%s", error);
}

void
known_write (const GPtrArray *list)
{
  g_autofree char *error = NULL;

  if (!host_write_machines (this_host (), list, &error))
    die ("%s", error);
}

const struct inventory_volume *
known_volume (const struct inventory *all, const struct mirror *mirror)
{
  g_autofree char *error = NULL;
  const struct inventory_volume *v;

  if (!host_find_volume (all, mirror, &v, &error))
    die ("%s", error);
  return v;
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
  g_autofree char *error = NULL;
  struct inventory *all = host_inventory (this_host (), more, timeout, &error);

  if (all == NULL)
    die ("%s", error);
  return all;
}

const struct inventory_machine *
known_find (const struct inventory *all, const char *text)
{
  g_autofree char *error = NULL;
  const struct inventory_machine *m;

  if (!host_find_machine (this_host (), all, text, &m, &error))
    die ("%s", error);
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

void
known_follow_machines (void)
{
  g_autoptr (Inventory) all = known_inventory (NULL, SHARED_TIMEOUT);

  inventory_ask_recorded (all, SHARED_TIMEOUT);

  const int lock = known_lock ();
  known_follow (all);
  close (lock); /* the other starts of --all need it, too */
}
