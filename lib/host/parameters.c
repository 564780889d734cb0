/* dmio
 * Copyright the dmio authors
 * SPDX-License-Identifier: BSD-3-Clause
 */

#include <config.h>

#include <string.h>

#include "config/config-file.h"
#include "host/parameters.h"
#include "offline/offline.h"

#define MEMBER(array, i) (&g_array_index (array, struct inventory_member, i))

static const char *const on_machines[] = { "log-quorum=majority", "retry=yes",
                                           ("timeout=" G_STRINGIFY (SHARED_TIMEOUT)) };

static bool
leads_to (const struct inventory *all, const char *address, const struct inventory_machine *m)
{
  if (strcmp (address, m->address) == 0)
    return true;
  if (all != NULL)
    return inventory_machine (all, address) == m;

  AUTO_MACHINE_ERROR why = { MACHINE_OK };
  g_autoptr (Survey) there = survey_take (address, SHARED_TIMEOUT, &why);
  return there != NULL && g_strcmp0 (there->id, m->survey->id) == 0;
}

const char *
parameters_address (const struct inventory *all, const struct inventory_member *m)
{
  if (!m->is_found || m->address == NULL || leads_to (all, m->address, m->place.machine))
    return m->expected_at;
  return m->place.machine->address;
}

static char *
spec_at (const struct inventory_volume *v, const struct inventory_member *m, const char *address)
{
  const char *options = m->slot >= 0 ? v->log->legs[m->slot].names.options : NULL;
  const struct machine now = { (char *)address, .options = (char *)(options ?: "") };

  if (address != m->address)
    return machine_spec (&now, v->name, m->slot >= 0 ? REPLICA_LEG : REPLICA_LOG);
  return m->spec != NULL ? g_strconcat (m->spec, options, NULL) : NULL;
}

char *
parameters_spec (const struct inventory *all, const struct inventory_volume *v,
                 const struct inventory_member *m)
{
  return spec_at (v, m, parameters_address (all, m));
}

static void
add_specs (const struct inventory *all, const struct inventory_volume *v, const GArray *members,
           const char *prefix, GPtrArray *list)
{
  for (unsigned int i = 0; i < members->len; i++) {
    g_autofree char *spec = parameters_spec (all, v, MEMBER (members, i));

    if (spec != NULL)
      g_ptr_array_add (list, g_strconcat (prefix, spec, NULL));
  }
}

void
parameters_add_specs (const struct inventory *all, const struct inventory_volume *v,
                      GPtrArray *legs, GPtrArray *logs)
{
  add_specs (all, v, v->legs, "", legs);
  add_specs (all, v, v->voters, "", logs);
}

GPtrArray *
parameters_of_members (const struct inventory *all, const struct inventory_volume *v)
{
  GPtrArray *list = g_ptr_array_new_with_free_func (g_free);

  add_specs (all, v, v->legs, "region=", list);
  add_specs (all, v, v->voters, "log=", list);
  return list;
}

GPtrArray *
parameters_for_maintenance (const struct inventory_volume *v)
{
  GPtrArray *list = g_ptr_array_new_with_free_func (g_free);

  g_ptr_array_add (list, g_strdup ("maintenance=yes"));
  g_ptr_array_add (list, g_strdup ("takeover=if-dead"));
  for (size_t i = 0; i < G_N_ELEMENTS (on_machines); i++)
    g_ptr_array_add (list, g_strdup (on_machines[i]));
  g_ptr_array_add (list, g_strconcat ("volume=", v->uuid, NULL));
  g_ptr_array_extend_and_steal (list, parameters_of_members (NULL, v));
  return list;
}

static void
append_value (GString *text, const char *key, const char *value)
{
  g_autofree char *quoted = config_file_quote (value);

  g_string_append_printf (text, "%s=%s\n", key, quoted);
}

char *
parameters_format (const char *name, const char *uuid, const char *state, const GPtrArray *legs,
                   const GPtrArray *logs)
{
  GString *text = g_string_new (NULL);

  g_string_printf (text, "name=%s\nvolume=%s\n", name, uuid);
  if (state != NULL) {
    append_value (text, "degraded", "auto");
    append_value (text, "state", state);
  }
  else
    for (size_t i = 0; i < G_N_ELEMENTS (on_machines); i++)
      g_string_append_printf (text, "%s\n", on_machines[i]);
  for (unsigned int i = 0; i < legs->len; i++)
    append_value (text, "region", legs->pdata[i]);
  for (unsigned int i = 0; i < logs->len; i++)
    append_value (text, "log", logs->pdata[i]);
  return g_string_free (text, FALSE);
}

static GPtrArray *
list_remote (const struct inventory *all, const struct inventory_volume *v, const GArray *members)
{
  GPtrArray *specs = g_ptr_array_new_with_free_func (g_free);

  for (unsigned int i = 0; i < members->len; i++) {
    const struct inventory_member *m = MEMBER (members, i);

    if (m->address != NULL || m->is_found)
      g_ptr_array_add (specs,
                       spec_at (v, m, parameters_address (all, m) ?: m->place.machine->address));
  }
  return specs;
}

char *
parameters_format_remote (const struct inventory *all, const struct inventory_volume *v)
{
  g_autoptr (GPtrArray) legs = list_remote (all, v, v->legs);
  g_autoptr (GPtrArray) logs = list_remote (all, v, v->voters);

  return parameters_format (v->name, v->uuid, NULL, legs, logs);
}
