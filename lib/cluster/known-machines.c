/* dmio
 * Copyright the dmio authors
 * SPDX-License-Identifier: BSD-3-Clause
 */

#include <config.h>

#include "cluster/known-machines.h"
#include "cluster/machine.h"
#include "config/config-file.h"
#include "config/refuse.h"

#define HEADER "# The machines that this host knows: an address, and the id that it last had.\n"

static void
free_known (void *data)
{
  g_free (((struct known_machine *)data)->address);
  g_free (((struct known_machine *)data)->id);
  g_free (data);
}

GPtrArray *
known_machines_new (void)
{
  return g_ptr_array_new_with_free_func (free_known);
}

void
known_machines_append (GPtrArray *list, const char *address, const char *id)
{
  for (unsigned int i = 0; i < list->len; i++)
    if (machine_same_address (((const struct known_machine *)list->pdata[i])->address, address))
      return;

  struct known_machine *m = g_new (struct known_machine, 1);
  *m = (struct known_machine){ g_strdup (address), g_strdup (id) };
  g_ptr_array_add (list, m);
}

GPtrArray *
known_machines_read (const char *directory, char **error)
{
  g_autoptr (GPtrArray) list = known_machines_new ();
  g_autofree char *path = g_build_filename (directory, CONFIG_MACHINES, NULL);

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
    known_machines_append (list, m.address, words[1] != NULL ? g_strstrip (words[1]) : NULL);
  }
  return g_steal_pointer (&list);
}

char *
known_machines_format (const GPtrArray *list)
{
  GString *text = g_string_new (HEADER);

  for (unsigned int i = 0; i < list->len; i++) {
    const struct known_machine *m = list->pdata[i];

    g_string_append_printf (text, "%s%s%s\n", m->address, m->id != NULL ? " " : "",
                            m->id != NULL ? m->id : "");
  }
  return g_string_free (text, FALSE);
}
