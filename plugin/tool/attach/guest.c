/* dmio
 * Copyright the dmio authors
 * SPDX-License-Identifier: BSD-3-Clause
 */

#include <config.h>

#include <string.h>

#include "control/attachment.h"
#include "tool/attach/guest.h"
#include "tool/die.h"
#include "tool/dmioctl-server.h"
#include "tool/dmioctl-value.h"
#include "tool/machines/import.h"
#include "tool/machines/known.h"
#include "tool/rpc-client.h"
#include "tool/service/service.h"

#define POLL_USEC (G_USEC_PER_SEC / 4)
/* The time in which an idle device starts a server, even if a machine is away. */
#define ARRIVAL_USEC (INT64_C (8) * G_USEC_PER_SEC)
/* Twice the default of dead-after=. */
#define DEAD_USEC (INT64_C (60) * G_USEC_PER_SEC)

static void
check_members (const struct inventory_volume *v, const GArray *members)
{
  for (guint i = 0; i < members->len; i++) {
    const struct inventory_member *m = &g_array_index (members, struct inventory_member, i);

    if (m->address == NULL)
      die ("other hosts cannot reach %s of '%s', so a guest could not move; replace that member "
           "with a machine, or leave out --guest",
           m->spec ?: "a member", v->name);
    if (m->is_found && m->place.machine->survey->version == NULL)
      die ("the leg server at %s is too old for guests; upgrade and restart it", m->address);
  }
}

static void
ask (struct guest_volume *g, const struct mirror *mirror)
{
  g_autofree char *error = NULL;

  guest_volume_clear (g);
  if (!guest_volume_ask (g, mirror, &error))
    die ("%s", error);
  check_members (g->v, g->v->voters);
  check_members (g->v, g->v->legs);
}

struct mirror *
guest_choose (const char *argument)
{
  const char *name = argument ?: mirror_option;

  if (name != NULL && strchr (name, '@') != NULL)
    die (
      "a snapshot cannot follow a guest; leave out --guest, or make a volume of it with 'dmioctl "
      "create NEW --from %s'",
      name);

  g_autoptr (Mirror) named = name != NULL ? mirror_new (name) : NULL;

  if (named != NULL && !mirror_is_known (named)) {
    AUTO_GUEST_VOLUME g = { .all = NULL };

    ask (&g, named);
    machines_import_volume (g.all, g.v);
  }

  struct mirror *mirror = mirror_choose (argument);

  if (!mirror_is_shared (mirror))
    die ("mirror '%s' is not on machines, so it cannot follow a guest; leave out --guest, or copy "
         "it to machines with 'dmioctl create NEW --from'",
         mirror->name);
  return mirror;
}

/*----------------------------------------------------------------------
 * A guest that starts
 */

[[noreturn]] static void
refuse_as_in_use (const struct guest_volume *g)
{
  const char *host = term_host (g->v->server);

  const bool has_run = g->run.id != NULL && !g->run.has_ended;

  if (has_run && strcmp (host, guest_host (g->run.id)) != 0)
    die ("'%s' is in use by a guest on host %s, and served on host %s; migrate or stop that guest, "
         "or if it has ended or its host is down, use 'dmioctl stop %s' on %s",
         g->v->name, guest_host (g->run.id), host, g->v->name, host);
  if (has_run)
    die (
      "'%s' is in use by a guest on host %s; migrate or stop that guest, or if it has ended, use "
      "'dmioctl stop %s' there",
      g->v->name, guest_host (g->run.id), g->v->name);
  die ("'%s' is served on host %s; use 'dmioctl stop %s' there first", g->v->name, host,
       g->v->name);
}

/* A host that has just died still has its connections.  It shows by its growing silence. */
static void
await_free_volume (struct guest_volume *g, const struct mirror *mirror)
{
  const int64_t begun = g_get_monotonic_time ();
  bool has_told = false;

  while (!guest_volume_is_free (g) && !term_is_maintenance (g->v->server ?: &g->v->log->term)) {
    const int64_t waited = g_get_monotonic_time () - begun;

    if (waited > DEAD_USEC)
      die ("the last server of '%s' is not known to be dead (dead-after=); try again later",
           mirror->name);
    if (!has_told && waited > 8 * (int64_t)POLL_USEC) {
      note ("waiting until the last server of '%s' returns, or counts as dead", mirror->name);
      has_told = true;
    }
    g_usleep (POLL_USEC);
    ask (g, mirror);
    if (g->v->server != NULL && !inventory_is_silent (g->v, waited / 1000))
      refuse_as_in_use (g);
  }
}

/* The source of a migration has died.  If the guest has arrived, its device now starts a server, or
 * announces itself to the one on this host.
 */
static void
await_arrival (struct guest_volume *g, const struct mirror *mirror)
{
  const int64_t end = g_get_monotonic_time () + ARRIVAL_USEC;

  while (g->run.incoming != NULL && g_get_monotonic_time () < end) {
    g_usleep (POLL_USEC);
    ask (g, mirror);
    if (inventory_has_living_server (g->v) && !term_is_maintenance (g->v->server) &&
        rpc_client_is_stopped (mirror))
      refuse_as_in_use (g);
  }
}

void
guest_begin_run (const struct mirror *mirror)
{
  g_autofree char *error = NULL;
  g_autoptr (GVariant) status = try_to_call_mirror (mirror, "guest_begin", no_params (), &error);

  if (status == NULL)
    die ("mirror '%s': %s", mirror->name, error);
}

void
guest_start (const struct mirror *mirror)
{
  AUTO_GUEST_VOLUME g = { .all = NULL };

  ask (&g, mirror);
  if (rpc_client_is_stopped (mirror))
    await_free_volume (&g, mirror);
  await_arrival (&g, mirror);
  service_start_or_follow (mirror, TAKEOVER_IF_DEAD, known_follow_machines);
  guest_begin_run (mirror);
}

void
guest_refuse_if_lent (const struct mirror *mirror)
{
  g_autoptr (GVariant) status = rpc_client_status (mirror, RPC_CLIENT_TIMEOUT);
  g_autoptr (GVariant) guest = value_get_object (status, "guest");
  g_autofree char *error = NULL;

  if (guest == NULL)
    return;

  g_autoptr (GVariant) answer = try_to_call_mirror (mirror, "guest_check", no_params (), &error);

  if (answer == NULL)
    die ("mirror '%s': %s", mirror->name, error);
}

/*----------------------------------------------------------------------
 * A guest that moves or ends
 */

void
guest_check_incoming (struct guest_volume *g, const struct mirror *mirror)
{
  ask (g, mirror);
  if (g->run.id == NULL)
    die ("no host has attached '%s' with --guest, so a failed migration could not give it back; "
         "start the guest again with such a device, or leave out --incoming",
         mirror->name);
}

char *
guest_announce (const struct guest_volume *g, const struct mirror *mirror)
{
  char *id = guest_make_id (g->v->log->sequence);
  g_autofree char *error = NULL;

  if (!inventory_has_living_server (g->v) || !rpc_client_is_stopped (mirror))
    return id;

  g_autoptr (GVariant) status = guest_volume_call (g, "guest_expect", id, &error);

  if (status == NULL)
    note ("the device of %s is not announced yet: %s", mirror->name, error);
  return id;
}

GPtrArray *
guest_list_disks (const char *owner)
{
  g_autofree char *error = NULL;
  GPtrArray *disks = mirrors_try_to_list (&error);

  if (disks == NULL) {
    note ("%s", error);
    return g_ptr_array_new_with_free_func ((GDestroyNotify)mirror_free);
  }
  for (guint i = disks->len; i-- > 0;) {
    AUTO_ATTACHMENT a;

    attachment_read (((const struct mirror *)disks->pdata[i])->control, &a);
    if (g_strcmp0 (a.owner, owner) != 0)
      g_ptr_array_remove_index (disks, i);
  }
  return disks;
}

static bool
has_guest (GVariant *status)
{
  g_autoptr (GVariant) guest = value_get_object (status, "guest");

  return value_get_string (guest, "host") != NULL;
}

/* Tells the server that has the volume now; if the device has the run and there is none, one is
 * started.  True if a guest goes on with the volume on another host.
 */
static bool
end_elsewhere (const struct mirror *mirror, const char *id, char **error)
{
  AUTO_GUEST_VOLUME g = { .all = NULL };

  if (!guest_volume_ask (&g, mirror, error))
    return false;
  if (!guest_may_use (&(struct guest_device){ id, true }, g.run.id))
    return g.run.id != NULL && !g.run.has_ended;

  const bool needs_server = g.v->server == NULL && !g.run.has_ended && strcmp (g.run.id, id) == 0;
  const bool has_server = needs_server && service_try_to_start (mirror);

  if (needs_server && !has_server) { /* the target may have been faster */
    guest_volume_clear (&g);
    if (!guest_volume_ask (&g, mirror, error))
      return false;
  }

  g_autoptr (GVariant) status =
    has_server ? try_to_call_mirror (mirror, "guest_end", guest_params (id), error) :
                 guest_volume_call (&g, "guest_end", id, error);

  return has_guest (status);
}

/* A server here may have been displaced without knowing it yet. */
void
guest_end (const struct mirror *mirror, const char *id)
{
  g_autofree char *here = NULL, *error = NULL;
  g_autoptr (GVariant) status = NULL;

  if (!rpc_client_is_stopped (mirror))
    status = try_to_call_mirror (mirror, "guest_end", guest_params (id), &here);
  if (status != NULL ? has_guest (status) : end_elsewhere (mirror, id, &error))
    attachment_note_move (mirror->control);
  if (error != NULL)
    note ("the end of the device of %s is not recorded, so the guest's next start may wait for "
          "dead-after=: %s",
          mirror->name, here ?: error);
}
