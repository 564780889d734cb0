/* dmio
 * Copyright the dmio authors
 * SPDX-License-Identifier: BSD-3-Clause
 */

#include <config.h>

#include <string.h>

#include "config/config-file.h"
#include "host/machines.h"
#include "hosts.h"
#include "world.h"

static struct sim_drive *roots[SIM_MAX_MACHINES];

void
hosts_reset (void)
{
  memset ((void *)roots, 0, sizeof roots);
}

/* It counts as having always been there, so servers hear of no new device. */
static struct sim_drive *
make_root (struct sim_machine *machine)
{
  const unsigned int announcements = sim_announcements;
  g_autofree char *path = g_strconcat ("/hosts/", machine->name, NULL);
  g_autofree char *etc = g_strconcat (path, "/etc", NULL);
  struct sim_drive *root = drive_new_file_system (machine, path);

  sim_announcements = announcements;
  names_set (etc, (struct sim_node){ .type = NODE_DIRECTORY });
  return root;
}

static gboolean
has_address (const void *known, const void *address)
{
  return strcmp (((const struct known_machine *)known)->address, address) == 0;
}

static void
add_machines (const struct host *host, struct sim_drive *root)
{
  g_autofree char *error = NULL;
  g_autoptr (GPtrArray) list = known_machines_read (host->config, &error);

  if (list == NULL)
    sim_fail ("a host has lost its list of machines: %s", error);

  const unsigned int before = list->len;
  FOR_EACH_MEMBER (m) {
    g_autofree char *address = member_spec (m, "");

    if (!g_ptr_array_find_with_equal_func (list, address, has_address, NULL))
      known_machines_append (list, address, NULL);
  }
  if (list->len == before)
    return;

  g_autofree char *text = known_machines_format (list);
  g_autofree char *path = g_build_filename (host->config, CONFIG_MACHINES, NULL);
  struct sim_medium *file = medium_new (root, strlen (text));
  medium_poke (file, 0, file->size, text);
  names_put (path, file);
}

struct host *
hosts_prepare (struct sim_machine *machine)
{
  struct sim_drive **root = &roots[machine->number];

  g_assert (!machine->is_off);
  if (*root == NULL)
    *root = make_root (machine);

  struct host *host = host_new ((*root)->path);
  add_machines (host, *root);
  return host;
}

WRAP (host_check_clones);

/* No history has a clone of a machine. */
bool
__wrap_host_check_clones (const struct inventory *all, const char *uuid, char **error)
{
  if (g_hash_table_size (all->clones) > 0)
    sim_fail ("false alarm: a machine is taken for a clone");
  return __real_host_check_clones (all, uuid, error);
}
