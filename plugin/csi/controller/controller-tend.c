/* dmio
 * Copyright the dmio authors
 * SPDX-License-Identifier: BSD-3-Clause
 */

/* In the background: sets rebuild-after=, heals and rebuilds unused volumes, and deletes what
 * interrupted calls have left. */

#include <config.h>

#include "backup/replicas.h"
#include "cluster/leftovers.h"
#include "cluster/rebuild/rebuild.h"
#include "cluster/room.h"
#include "config/rebuild-after.h"
#include "csi/controller/controller-private.h"
#include "csi/host.h"

#define TEND_SECONDS 20
#define PATIENCE_FACTOR 4

static bool
can_resync (const GArray *members)
{
  for (guint i = 0; i < members->len; i++) {
    const struct inventory_member *m = &g_array_index (members, struct inventory_member, i);

    if (!m->works && m->place.machine != NULL && m->place.machine->survey != NULL)
      return true;
  }
  return false;
}

static bool
has_room (const struct inventory_volume *v)
{
  for (guint i = 0; i < v->legs->len; i++) {
    const struct inventory_member *m = &g_array_index (v->legs, struct inventory_member, i);

    if (!m->works && (room_is_full (m) || !room_can_resync (v, m))) {
      g_printerr ("dmio-csi: volume '%s' lacks room on %s; free some space, or add a node\n",
                  v->name, m->place.machine->address);
      return false;
    }
  }
  return true;
}

struct healing {
  const struct call *call;
  const char *uuid;
  unsigned int seconds, patience;
  bool has_given_way;
};

/* By UUID: the seconds for which the next heal lets calls wait.  They grow each time that it gives
 * way, or a call that is refused and repeated would keep it from ever ending.  This thread's. */
static GHashTable *patiences;

static bool
may_heal (void *healing)
{
  struct healing *h = healing;
  g_autoptr (Volumes) seen = ++h->seconds % TEND_SECONDS == 0 ? volumes_take () : NULL;
  const struct inventory_volume *v = seen != NULL ? inventory_volume (seen->all, h->uuid) : NULL;

  h->has_given_way = h->seconds > h->patience && call_is_in_the_way (h->call);
  return !h->has_given_way && (v == NULL || rebuild_is_running (v) || has_room (v));
}

static void
set_rebuild_after (struct call *c, const struct inventory_volume *v)
{
  g_autofree char *setting = g_strconcat (REBUILD_AFTER "=", host.rebuild_after, NULL);
  uint64_t nsec;

  if (host.rebuild_after != NULL && rebuild_after_parse (host.rebuild_after, &nsec, NULL) &&
      nsec != rebuild_after_recorded (v->log->record) && inventory_can_serve (v, NULL) &&
      call_claim (c, v->name))
    DMIOCTL (c, "-m", v->name, "set", setting);
  call_release (c);
}

/* Each run of heal also counts the time for which machines have been away. */
static void
heal (struct call *c, const struct inventory_volume *v)
{
  const bool resyncs = has_room (v) && (can_resync (v->legs) || can_resync (v->voters) ||
                                        replicas_differ_from_catalog (v));
  const bool rebuilds = rebuild_after_recorded (v->log->record) != 0 && !inventory_is_whole (v);
  struct healing h = { c, v->uuid,
                       .patience = GPOINTER_TO_UINT (g_hash_table_lookup (patiences, v->uuid)) };

  if (!(resyncs || rebuilds) || !call_claim (c, v->name))
    return;
  process_run_while (ARGV ("dmioctl", "heal", resyncs ? "--" : "--scheduled", v->name), may_heal,
                     &h);
  if (h.has_given_way)
    g_hash_table_insert (patiences, g_strdup (v->uuid),
                         GUINT_TO_POINTER (PATIENCE_FACTOR * MAX (h.patience, TEND_SECONDS)));
  else
    g_hash_table_remove (patiences, v->uuid);
}

/* The configuration binds the deletion to the UUID: a repeated call may have made another volume.
 */
static void
tend_volume (struct call *c, const struct volumes *seen, const struct inventory_volume *v)
{
  g_autoptr (GArray) catalog = catalog_read (v->log->record);

  if (inventory_is_abandoned (v) && call_claim (c, v->name) && controller_forget (c, v->name) &&
      volumes_configure (c, seen, v)) {
    DMIOCTL (c, "destroy", "--data", "--yes", v->name);
    controller_forget (c, v->name);
  }
  FOR_EACH_SNAPSHOT (e, catalog) {
    g_autofree char *id = g_strconcat (v->name, "@", e->name, NULL);

    if (g_str_has_prefix (e->name, CLONE_PREFIX) && call_claim (c, v->name))
      controller_drop_snapshot (c, id);
    call_release (c);
  }
  if (!volumes_is_finished (v) || !controller_may_use (c, v))
    return;
  set_rebuild_after (c, v);
  if (v->server == NULL)
    heal (c, v);
}

void *
controller_tend (void *unused)
{
  patiences = g_hash_table_new_full (g_str_hash, g_str_equal, g_free, NULL);
  for (;;) {
    g_usleep (TEND_SECONDS * G_USEC_PER_SEC);

    g_autoptr (Volumes) seen = volumes_take ();
    g_autoptr (GArray) leftovers = leftovers_find (seen->all, NULL);
    const int64_t stale_at = g_get_monotonic_time () + G_USEC_PER_SEC;
    AUTO_CALL prune = { .code = CALL_OK };

    for (guint i = 0; i < seen->all->volumes->len; i++) {
      const struct inventory_volume *v = seen->all->volumes->pdata[i];
      g_autoptr (Volumes) now = g_get_monotonic_time () > stale_at ? volumes_take () : NULL;
      AUTO_CALL c = { .is_background = true };

      if (now != NULL && (v = inventory_volume (now->all, v->uuid)) == NULL)
        continue;
      if (volumes_is_name (v->name) && inventory_is_certain (v))
        tend_volume (&c, seen, v);
      if (c.code != CALL_OK && c.code != CALL_ABORTED)
        g_printerr ("dmio-csi: volume '%s': %s\n", v->name, c.message);
    }
    if (leftovers->len > 0 && !DMIOCTL (&prune, "machine", "prune", "--yes"))
      g_printerr ("dmio-csi: %s\n", prune.message);
  }
  return NULL;
}
