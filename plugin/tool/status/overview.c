/* dmio
 * Copyright the dmio authors
 * SPDX-License-Identifier: BSD-3-Clause
 */

/* The machines are surveyed in a thread of their own while the servers of this host are asked, so
 * that the timeouts do not add up.
 */

#include <config.h>

#include <string.h>

#include "base/io-thread.h"
#include "config/config-file.h"
#include "tool/machines/known.h"
#include "tool/status/overview.h"

struct asking {
  char **addresses, **uuids;
  unsigned int seconds;
  struct inventory *all;
};

static void *
ask_machines (void *context)
{
  struct asking *a = context;

  a->all =
    inventory_seek ((const char *const *)a->addresses, (const char *const *)a->uuids, a->seconds);
  return NULL;
}

static enum served
where_served (const struct overview_row *row)
{
  const struct inventory_volume *v = row->volume;
  const struct term *server = v != NULL ? v->server : NULL;

  if (row->answer != NULL && !row->answer->is_stopped &&
      (server == NULL || term_is_of_host (server, g_get_host_name ())))
    return SERVED_HERE;
  if (server != NULL && !inventory_has_dead_server (v))
    return SERVED_ELSEWHERE;
  return v != NULL && inventory_is_certain (v) ? SERVED_NOWHERE : SERVED_UNKNOWN;
}

/* A start does not forget a damaged record unasked while an absent voter may have it (S8). */
static bool
waits_for_record (const struct inventory_volume *v)
{
  return v->log->lacks_names && v->log->record == NULL &&
         inventory_count (v, v->voters, NULL) < (unsigned int)__builtin_popcountll (v->log->copies);
}

static void
add_row (struct overview *o, struct overview_row row)
{
  row.served = where_served (&row);
  row.is_whole = row.volume != NULL && inventory_is_whole (row.volume);
  row.can_take_over = row.volume != NULL && row.volume->rescued_as == NULL &&
                      inventory_can_serve (row.volume, NULL) && !waits_for_record (row.volume);
  g_array_append_val (o->rows, row);
}

static bool
names_machine (const struct mirror *mirror)
{
  g_auto (GStrv) logs = config_file_values (mirror->config, "log");
  bool names = false;

  for (char **log = logs; *log != NULL && !names; log++) {
    g_autofree char *name = machine_volume_of (*log, REPLICA_LOG);

    names = name != NULL;
  }
  return names && mirror_is_shared (mirror);
}

/* A configuration that was written by hand may lack volume=. */
static const struct inventory_volume *
volume_of (const struct inventory *all, const struct mirror *mirror)
{
  g_auto (GStrv) uuids = config_file_values (mirror->config, "volume");

  if (uuids[0] != NULL)
    return inventory_volume (all, uuids[0]);

  g_auto (GStrv) logs = config_file_values (mirror->config, "log");
  for (char **log = logs; *log != NULL; log++) {
    g_autofree char *address = machine_address_of (*log, REPLICA_LOG);
    g_autofree char *name = machine_volume_of (*log, REPLICA_LOG);
    const struct inventory_machine *m = address != NULL ? inventory_machine (all, address) : NULL;
    const struct survey_replica *r =
      m != NULL && m->survey != NULL ? survey_find (m->survey, name) : NULL;

    if (r != NULL && r->description != NULL)
      return inventory_volume (all, r->description->uuid);
  }
  return NULL;
}

static void
add_rows (struct overview *o, bool only_mirrors)
{
  g_autoptr (GHashTable) imported = g_hash_table_new (NULL, NULL);

  for (unsigned int i = 0; i < o->answers->len; i++) {
    const struct answer *answer = o->answers->pdata[i];
    const bool is_on_machines = o->all != NULL && names_machine (answer->mirror);
    const struct inventory_volume *v = is_on_machines ? volume_of (o->all, answer->mirror) : NULL;

    add_row (o, (struct overview_row){ answer->mirror->name, answer, v,
                                       .is_on_machines = is_on_machines });
    g_hash_table_add (imported, (void *)v);
  }
  for (unsigned int i = 0; o->all != NULL && !only_mirrors && i < o->all->volumes->len; i++) {
    const struct inventory_volume *v = o->all->volumes->pdata[i];

    if (!g_hash_table_contains (imported, v))
      add_row (o, (struct overview_row){ .name = v->name, .volume = v, .is_on_machines = true });
  }
}

struct overview *
overview_take (GPtrArray *mirrors, const struct overview_wish *wish, char **error)
{
  const bool asks = wish->machine_seconds > 0;
  GPtrArray *added = asks && !wish->only_mirrors ? known_try_to_read (error) : g_ptr_array_new ();

  if (added == NULL)
    return NULL;

  g_auto (GStrv) addresses = asks ? host_addresses_of (added, mirrors) : NULL;
  g_auto (GStrv) uuids = asks ? host_uuids_of (mirrors) : NULL;
  struct asking asking = { addresses, uuids, wish->machine_seconds, NULL };
  const bool has_machines = asks && addresses[0] != NULL;
  pthread_t thread;
  const bool has_thread = has_machines && create_thread (&thread, ask_machines, &asking) == 0;
  struct overview *o = g_new (struct overview, 1);

  o->answers = rpc_client_ask_all (mirrors, wish->method, wish->seconds);
  if (has_thread)
    pthread_join (thread, NULL);
  else if (has_machines)
    ask_machines (&asking);
  o->added = added;
  o->all = asking.all;
  o->rows = g_array_new (FALSE, FALSE, sizeof (struct overview_row));
  add_rows (o, wish->only_mirrors);
  return o;
}

void
overview_free (struct overview *o)
{
  g_array_unref (o->rows);
  g_clear_pointer (&o->all, inventory_free);
  g_ptr_array_unref (o->added);
  g_ptr_array_unref (o->answers);
  g_free (o);
}

const char *
overview_served_name (enum served served)
{
  static const char *const names[] = {
    [SERVED_HERE] = "here",
    [SERVED_ELSEWHERE] = "elsewhere",
    [SERVED_NOWHERE] = "nowhere",
    [SERVED_UNKNOWN] = "unknown",
  };

  return names[served];
}

/* A configuration can name a machine that has long been replaced. */
static bool
counts (const struct overview *o, const struct inventory_machine *m)
{
  for (unsigned int i = 0; i < o->added->len; i++)
    if (inventory_machine (o->all, ((const struct known_machine *)o->added->pdata[i])->address) ==
        m)
      return true;
  for (unsigned int i = 0; i < o->all->volumes->len; i++)
    if (inventory_has_member (o->all->volumes->pdata[i], m))
      return true;
  return false;
}

GPtrArray *
overview_machines (const struct overview *o)
{
  GPtrArray *machines = g_ptr_array_new ();

  for (unsigned int i = 0; o->all != NULL && i < o->all->machines->len; i++)
    if (counts (o, o->all->machines->pdata[i]))
      g_ptr_array_add (machines, o->all->machines->pdata[i]);
  return machines;
}
