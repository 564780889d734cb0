/* dmio
 * Copyright the dmio authors
 * SPDX-License-Identifier: BSD-3-Clause
 */

#include <config.h>

#include "config/refuse.h"
#include "csi/host.h"
#include "csi/pods/guard.h"

#define ASK_SECONDS 3

struct verdict {
  const struct volumes *seen;
  const struct inventory_machine *own;
  GHashTable *guards; /* enum guard_state of the machines that were asked */
  GHashTable *faulty; /* other machines, whose guards use up the budget */
  char *reason;
};

static enum guard_state
guard_ask (const char *address)
{
  g_autoptr (GSocketClient) client =
    g_object_new (G_TYPE_SOCKET_CLIENT, "timeout", ASK_SECONDS, "enable-proxy", FALSE, NULL);
  g_autofree char *ip = NULL;
  char letter;

  if (!g_uri_split_network (address, G_URI_FLAGS_NONE, NULL, &ip, NULL, NULL))
    return GUARD_MISSING;

  g_autoptr (GSocketConnectable) guard = g_network_address_new (ip, host.guard_port);
  g_autoptr (GSocketConnection) connection = g_socket_client_connect (client, guard, NULL, NULL);
  if (connection == NULL ||
      g_socket_receive (g_socket_connection_get_socket (connection), &letter, 1, NULL, NULL) != 1)
    return GUARD_MISSING;
  return letter == GUARD_READY     ? GUARD_READY :
         letter == GUARD_NOT_READY ? GUARD_NOT_READY :
                                     GUARD_MISSING;
}

GPtrArray *
guard_find_drained (const struct volumes *seen)
{
  GPtrArray *drained = g_ptr_array_new ();

  for (guint i = 0; i < seen->all->machines->len && host.guard_port != 0; i++) {
    struct inventory_machine *m = seen->all->machines->pdata[i];

    if (m->survey != NULL && m->same == NULL && guard_ask (m->address) == GUARD_MISSING)
      g_ptr_array_add (drained, m);
  }
  return drained;
}

static enum guard_state
guard_of (struct verdict *j, const struct inventory_machine *m)
{
  if (!g_hash_table_contains (j->guards, m))
    g_hash_table_insert (j->guards, (void *)m, GUINT_TO_POINTER (guard_ask (m->address)));
  return GPOINTER_TO_UINT (g_hash_table_lookup (j->guards, m));
}

static bool
is_protected (const struct volumes *seen, const struct inventory_volume *v)
{
  return volumes_is_finished (v) && !(v->is_given_up && v->is_rescue_done) &&
         !volumes_is_ignored (seen, v->name);
}

static const char *
describe_fault (const struct inventory_volume *v, const struct inventory_member *m)
{
  const bool is_away = m->place.machine == NULL || m->place.machine->survey == NULL;

  if (is_away && !inventory_can_serve (v, NULL))
    return "does not answer, and too little is left for a rebuild; bring its nodes back, or else "
           "the volume is lost, and belongs into guard.ignore";
  if (is_away)
    return "does not answer; bring that node back, or have another ready for the rebuild";
  if (m->place.machine->survey->cannot_store)
    return "cannot be written; repair that disk, or replace the node";
  return "is not in sync yet; if that lasts, see whether the node has room";
}

/* A drained node may be deleted at any moment, although its leg server still runs. */
static bool
check_member (struct verdict *j, const struct inventory_volume *v, const struct inventory_member *m)
{
  const struct inventory_machine *at = m->place.machine;
  const char *kind = m->slot >= 0 ? "copy" : "vote";

  if (m->is_used)
    return guard_of (j, at) != GUARD_MISSING ||
           refuse (&j->reason,
                   "volume '%s' has a %s on %s, where no guard answers at port %d; if that node is "
                   "drained, delete or uncordon it",
                   v->name, kind, at->address, host.guard_port);
  if (at == NULL || at == j->own || guard_of (j, at) != GUARD_NOT_READY)
    return refuse (&j->reason, "volume '%s' is not whole: its %s on %s %s", v->name, kind,
                   at != NULL ? at->address : "an unknown node", describe_fault (v, m));
  g_hash_table_add (j->faulty, (void *)at);
  return true;
}

static bool
check_volume (struct verdict *j, const struct inventory_volume *v)
{
  const GArray *const kinds[] = { v->legs, v->voters };
  bool has_fault = false;

  for (size_t k = 0; k < G_N_ELEMENTS (kinds); k++)
    for (guint i = 0; i < kinds[k]->len; i++) {
      const struct inventory_member *m = &g_array_index (kinds[k], struct inventory_member, i);

      if (!check_member (j, v, m))
        return false;
      has_fault |= !m->is_used;
    }
  return has_fault || inventory_is_whole (v) ||
         refuse (&j->reason, "volume '%s' is being rebuilt", v->name);
}

/* One budget cannot protect a single node, so all guards object for it. */
static bool
check_loss (struct verdict *j, const struct inventory_machine *m)
{
  for (guint i = 0; i < j->seen->all->volumes->len; i++) {
    const struct inventory_volume *v = j->seen->all->volumes->pdata[i];

    if (volumes_may_lose_leg (j->seen, v) && inventory_count (v, v->legs, m) == 0)
      continue;
    if (is_protected (j->seen, v) && inventory_has_member (v, m) && !inventory_can_serve (v, m))
      return refuse (
        &j->reason, "volume '%s' %s %s; guard.ignore of the chart gives up its protection", v->name,
        v->legs->len == 1 ? "has only one copy, and needs" : "would stop without", m->address);
  }

  g_autofree char *objection = volumes_objection (j->seen, m, NULL);
  return objection == NULL || refuse (&j->reason, "%s must stay: %s", m->address, objection);
}

static bool
check_all (struct verdict *j)
{
  const struct inventory *all = j->seen->all;
  AUTO_CALL c = { .code = CALL_OK };

  for (guint i = 0; i < all->volumes->len; i++)
    if (is_protected (j->seen, all->volumes->pdata[i]) && !check_volume (j, all->volumes->pdata[i]))
      return false;
  if (j->own != NULL && j->own->survey == NULL)
    return refuse (&j->reason, "%s", j->own->error.text);
  if (!volumes_check_complete (&c, j->seen))
    return refuse (&j->reason, "%s", c.message);
  for (guint i = 0; i < all->machines->len; i++) {
    const struct inventory_machine *m = all->machines->pdata[i];
    const bool can_be_drained =
      g_hash_table_size (j->faulty) == 0 || g_hash_table_contains (j->faulty, m);

    if (m->same == NULL && can_be_drained && !check_loss (j, m))
      return false;
  }
  return true;
}

char *
guard_judge (const struct volumes *seen, const struct inventory_machine *own)
{
  g_autoptr (GHashTable) guards = g_hash_table_new (NULL, NULL),
                         faulty = g_hash_table_new (NULL, NULL);
  struct verdict j = { seen, own, guards, faulty, NULL };

  return check_all (&j) ? NULL : j.reason;
}

char *
guard_judge_loss (const struct volumes *seen, const struct inventory_machine *m)
{
  struct verdict j = { .seen = seen };

  return check_loss (&j, m) ? NULL : j.reason;
}
