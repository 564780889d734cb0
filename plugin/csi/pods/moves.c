/* dmio
 * Copyright the dmio authors
 * SPDX-License-Identifier: BSD-3-Clause
 */

#include <config.h>

#include "csi/host.h"
#include "csi/inputs.h"
#include "csi/pods/moves.h"
#include "csi/process.h"
#include "csi/volumes.h"

#define ROUND_SECONDS 10
#define QUIET_ROUNDS 12
#define EXIT_CRITICAL 2

/* True if no majority of the voters answers at the addresses that the log has. */
static bool
has_moved_away (const struct inventory *all, const struct inventory_volume *v)
{
  uint64_t reached = 0;

  for (guint i = 0; i < v->voters->len; i++) {
    const struct inventory_member *m = &g_array_index (v->voters, struct inventory_member, i);

    if (m->is_found && m->address != NULL &&
        inventory_machine (all, m->address) == m->place.machine)
      reached |= UINT64_C (1) << i;
  }
  return !inventory_are_enough (v, reached);
}

/* An inventory from before the claim may be older than the stage.  A server whose machines have all
 * moved cannot hear of a takeover. */
static void
mend (struct call *c, const char *name)
{
  g_autoptr (Volumes) seen = volumes_take ();
  const struct inventory_volume *v = volumes_need (c, seen, name);

  if (v != NULL && !volumes_is_ours (v)) {
    g_printerr ("dmio-csi: volume '%s' has been taken, so its device here only fails\n", name);
    DMIOCTL (c, "detach", "--force", "--yes", name);
  }
  else if (v != NULL && has_moved_away (seen->all, v) && volumes_configure (c, seen, v)) {
    g_printerr ("dmio-csi: volume '%s' is restarted, as its leg servers have new addresses\n",
                name);
    DMIOCTL (c, "restart", name);
  }
  if (c->code != CALL_OK)
    g_printerr ("dmio-csi: volume '%s': %s\n", name, c->message);
}

/* False if the volume needs another look.  One that is not found may be on nodes that have left the
 * list for a while. */
static bool
follow (const struct volumes *seen, const char *name)
{
  AUTO_CALL c = { .code = CALL_OK };
  const struct inventory_volume *v;
  AUTO_ATTACHMENT a;

  host_read_attachment (name, &a);
  if (a.device == NULL || a.failure != NULL || !volumes_look_up (&c, seen, name, &v) || v == NULL)
    return false;
  if (volumes_is_ours (v) && !has_moved_away (seen->all, v))
    return inventory_is_whole (v);

  AUTO_RESULT health = process_run (ARGV ("dmioctl", "-m", name, "status", "--check"));
  if (health.status == EXIT_CRITICAL && call_claim (&c, name))
    mend (&c, name);
  return false;
}

static bool
follow_all (void)
{
  g_auto (GStrv) names = host_volumes ();
  g_autoptr (Volumes) seen = *names != NULL ? volumes_take () : NULL;
  bool is_settled = true;

  for (char **name = names; *name != NULL; name++)
    is_settled &= follow (seen, *name);
  return is_settled;
}

/* Machines that trade their addresses leave the list as it is, so they are looked for now and then.
 */
void *
moves_run (void *unused)
{
  char *settled = NULL; /* the list with which all volumes were whole */

  for (unsigned int round = 1;; round++) {
    g_usleep (ROUND_SECONDS * G_USEC_PER_SEC);

    g_auto (GStrv) addresses = inputs_update_machines ();
    g_autofree char *list = g_strjoinv (" ", addresses);
    if (g_strcmp0 (list, settled) == 0 && round % QUIET_ROUNDS != 0)
      continue;
    g_free (settled);
    settled = follow_all () ? g_steal_pointer (&list) : NULL;
  }
  return NULL;
}
