/* dmio
 * Copyright the dmio authors
 * SPDX-License-Identifier: BSD-3-Clause
 */

#include <config.h>

#include <string.h>

#include "cluster/predecessor.h"
#include "config/refuse.h"
#include "host/call.h"
#include "host/commands/votes.h"
#include "host/machines.h"
#include "tool/attach/guest-volume.h"
#include "volume/members/cluster.h"

/* A leg server takes a second to find that a replica hangs. */
#define SURVEY_SECONDS 3

/* Another host may have drained the machines that this one knows. */
static char **
list_last_voters (const struct mirror *mirror)
{
  g_autoptr (GStrvBuilder) addresses = g_strv_builder_new ();
  g_autofree char *text = NULL;

  if (g_file_get_contents (mirror->voters, &text, NULL, NULL))
    cluster_add_voters (addresses, text);
  return g_strv_builder_end (addresses);
}

static bool
has_volume_called (const struct inventory *all, const char *name)
{
  for (guint i = 0; i < all->volumes->len; i++)
    if (strcmp (((const struct inventory_volume *)all->volumes->pdata[i])->name, name) == 0)
      return true;
  return false;
}

bool
guest_volume_ask (struct guest_volume *g, const struct mirror *mirror, char **error)
{
  g_autoptr (Host) host = mirrors_new_host ();
  g_auto (GStrv) voters = list_last_voters (mirror);

  *g = (struct guest_volume){ .all = host_inventory (host, (const char *const *)voters,
                                                     SURVEY_SECONDS, error) };
  if (g->all == NULL || !host_find_volume (g->all, mirror, &g->v, error))
    return false;
  if (g->v == NULL && mirror_is_known (mirror) && has_volume_called (g->all, mirror->name))
    return refuse (error,
                   "this host knows an earlier volume '%s' than the machines have; 'dmioctl "
                   "destroy %s' forgets that, and leaves the present one alone",
                   mirror->name, mirror->name);
  for (guint i = 0; g->v == NULL && i < g->all->machines->len; i++) {
    const struct inventory_machine *m = g->all->machines->pdata[i];

    if (m->survey == NULL)
      return refuse (error, "no machine that answers has a volume '%s', and %s does not answer: %s",
                     mirror->name, m->address, m->error.text);
  }
  if (g->v == NULL)
    return refuse (error,
                   "no machine that answers has a volume '%s'; see 'dmioctl machine list', and use "
                   "'dmioctl machine add' for those that are missing",
                   mirror->name);
  if (!inventory_is_certain (g->v) || (g->v->log->lacks_names && g->v->log->record == NULL))
    return refuse (error, "most machines of '%s' cannot be read; see 'dmioctl machine list'",
                   mirror->name);
  if (g->v->server == NULL)
    votes_open (g->v); /* for the next survey, if the machines have been restarted */
  g->run = run_read_guest (g->v->log->record, &g->v->log->term);
  return true;
}

bool
guest_volume_is_in_use (const char *name, bool or_ever)
{
  g_autoptr (Host) host = mirrors_new_host ();
  g_autofree char *error = NULL;
  struct inventory *all = host_inventory (host, NULL, SURVEY_SECONDS, &error);
  bool is_in_use = false;

  for (guint i = 0; all != NULL && i < all->volumes->len; i++) {
    const struct inventory_volume *v = all->volumes->pdata[i];

    if (strcmp (v->name, name) != 0 || v->log == NULL)
      continue;

    AUTO_GUEST_RUN run = run_read_guest (v->log->record, &v->log->term);

    is_in_use |= run.id != NULL && !run.has_ended;
    is_in_use |= or_ever && record_has (v->log->record, RECORD_HAD_GUEST, NULL);
  }
  g_clear_pointer (&all, inventory_free);
  return is_in_use;
}

void
guest_volume_clear (struct guest_volume *g)
{
  guest_run_clear (&g->run);
  g_clear_pointer (&g->all, inventory_free);
  g->v = NULL;
}

bool
guest_volume_is_free (const struct guest_volume *g)
{
  const struct log_description *log = g->v->log;
  g_autofree char *stopped = run_stopped_owner (log->record);

  return g_strcmp0 (stopped, log->term.owner) == 0 ||
         inventory_is_silent (g->v, predecessor_dead_after_msec (log->record));
}

GVariant *
guest_params (const char *id)
{
  return g_variant_new_parsed ("{'device': <%s>}", id);
}

GVariant *
guest_volume_call (const struct guest_volume *g, const char *method, const char *id, char **error)
{
  if (inventory_has_living_server (g->v))
    return callee_remote_call (g->v, method, guest_params (id), error);
  refuse (error, "the volume has no server");
  return NULL;
}
