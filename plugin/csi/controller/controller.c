/* dmio
 * Copyright the dmio authors
 * SPDX-License-Identifier: BSD-3-Clause
 */

#include <config.h>

#include <inttypes.h>
#include <string.h>

#include "cluster/room.h"
#include "csi/access.h"
#include "csi/controller/controller-private.h"
#include "csi/host.h"
#include "csi/identity.h"

#define TOKEN_PREFIX "from:"
#define DEAD_SECONDS 30
/* By then, the pods of a silent node are evicted. */
#define RETURN_SECONDS 600

enum {
  CREATE_DELETE = 1,
  LIST_VOLUMES = 3,
  GET_CAPACITY,
  SNAPSHOTS,
  LIST_SNAPSHOTS,
  CLONE,
  EXPAND = 9,
  SEVERAL_PODS = 13
};

extern const ProtobufCServiceDescriptor csi__v1__controller__descriptor;

static int64_t
bound (const struct call *c, const char *field)
{
  g_autoptr (GVariant) range = value_get_object (c->request, "range");
  int64_t bytes;

  return range != NULL && g_variant_lookup (range, field, "x", &bytes) ? bytes : 0;
}

bool
controller_size_fits (const struct call *c, int64_t size)
{
  return bound (c, "required_bytes") <= size && size <= (bound (c, "limit_bytes") ?: INT64_MAX);
}

bool
controller_choose_size (struct call *c, int64_t least, int64_t otherwise, int64_t *size)
{
  const int64_t required = bound (c, "required_bytes"),
                limit = bound (c, "limit_bytes") ?: INT64_MAX;
  const int64_t wanted = required ?: MIN (otherwise, limit - limit % SIZE_UNIT);

  *size = (CLAMP (wanted, least, INT64_MAX - SIZE_UNIT) + SIZE_UNIT - 1) / SIZE_UNIT * SIZE_UNIT;
  if (required < 0 || limit < required)
    return call_fail (c, CALL_INVALID_ARGUMENT, "the capacity range is negative or empty");
  return controller_size_fits (c, *size) ||
         call_fail (c, CALL_OUT_OF_RANGE,
                    "the volume would have %" PRId64 " bytes; ask for a range that has that",
                    *size);
}

static int
by_id (const void *a, const void *b, void *unused)
{
  return strcmp (a, b);
}

GTree *
controller_new_entries (void)
{
  return g_tree_new_full (by_id, NULL, g_free, (GDestroyNotify)g_variant_unref);
}

/* A token has the next id, so it outlasts changes of the list. */
bool
controller_reply_page (struct call *c, GTree *entries)
{
  const char *token = value_get_string (c->request, "starting_token");
  GVariantBuilder list = MESSAGE_LIST;
  int64_t most = 0;

  if (g_variant_lookup (c->request, "max_entries", "x", &most) && most < 0)
    return call_fail (c, CALL_INVALID_ARGUMENT, "max_entries is negative");
  if (*token != '\0' && !g_str_has_prefix (token, TOKEN_PREFIX))
    return call_fail (c, CALL_ABORTED, "that token is none of this driver; begin without one");

  GTreeNode *node =
    g_tree_lower_bound (entries, *token != '\0' ? token + strlen (TOKEN_PREFIX) : "");
  for (int64_t n = 0; node != NULL && (most == 0 || n < most); n++, node = g_tree_node_next (node))
    g_variant_builder_add_value (&list, g_tree_node_value (node));

  g_autofree char *next =
    node != NULL ? g_strconcat (TOKEN_PREFIX, g_tree_node_key (node), NULL) : NULL;
  return call_reply (c, g_variant_new_parsed ("{'entries': %v, 'next_token': <%s>}",
                                              g_variant_builder_end (&list), next ?: ""));
}

bool
controller_may_use (struct call *c, const struct inventory_volume *v)
{
  return (v->server != NULL && !inventory_has_dead_server (v)) ||
         !volumes_may_return (v, RETURN_SECONDS) ||
         call_fail (c, CALL_ABORTED,
                    "the server of volume '%s' is silent; this waits for it, for its next pod, or "
                    "for %d seconds",
                    v->name, RETURN_SECONDS);
}

bool
controller_forget (struct call *c, const char *name)
{
  return !host_has_volume (name) || DMIOCTL (c, "destroy", "--yes", name);
}

/*----------------------------------------------------------------------
 * Methods
 */

static bool
get_capabilities (struct call *c)
{
  return identity_list (c, (const int64_t[]){ CREATE_DELETE, LIST_VOLUMES, GET_CAPACITY, SNAPSHOTS,
                                              LIST_SNAPSHOTS, CLONE, EXPAND, SEVERAL_PODS, 0 });
}

static bool
may_delete (struct call *c, const struct inventory_volume *v)
{
  g_autoptr (GArray) catalog = catalog_read (v->log->record);

  FOR_EACH_SNAPSHOT (e, catalog)
    if (controller_is_users_snapshot (e))
      return call_fail (c, CALL_FAILED_PRECONDITION,
                        "volume '%s' holds the snapshot '%s'; delete that first", v->name, e->name);
  return (v->server == NULL && !volumes_may_return (v, DEAD_SECONDS)) ||
         call_fail (c, CALL_FAILED_PRECONDITION, "volume '%s' is in use on %s", v->name,
                    term_host (v->server ?: &v->log->term));
}

static bool
has_replica (const struct volumes *seen, const char *name)
{
  for (guint i = 0; i < seen->all->surveys->len; i++) {
    const struct survey_replica *r = survey_find (seen->all->surveys->pdata[i], name);

    if (r != NULL && survey_uuid (r) != NULL)
      return true;
  }
  return false;
}

/* After an interrupted deletion, only dmioctl can tell whether a majority has recorded it. */
static bool
delete_volume (struct call *c)
{
  const char *id = call_need (c, "volume_id");

  if (id == NULL || !volumes_is_name (id))
    return id != NULL;
  if (!call_claim (c, id) || !controller_forget (c, id))
    return false;

  g_autoptr (Volumes) seen = volumes_take ();
  const struct inventory_volume *v;
  for (guint i = 0; i < seen->all->volumes->len; i++) {
    v = seen->all->volumes->pdata[i];
    if (strcmp (v->name, id) == 0 && !may_delete (c, v))
      return false;
  }
  if (!has_replica (seen, id))
    return volumes_look_up (c, seen, id, &v);
  return DMIOCTL (c, "destroy", "--data", "--yes", id);
}

static bool
validate (struct call *c)
{
  const char *id = call_need (c, "volume_id");
  g_autoptr (GVariant) accesses = g_variant_lookup_value (c->request, "accesses", NULL);
  AUTO_CALL trial = { .request = g_variant_ref (c->request) };
  int64_t least;

  if (id == NULL || g_variant_n_children (accesses) == 0)
    return call_fail (c, CALL_INVALID_ARGUMENT, "the request has no volume capabilities");

  g_autoptr (Volumes) seen = volumes_take ();
  if (volumes_need (c, seen, id) == NULL)
    return false;
  if (!access_check_all (&trial, &least))
    return call_reply (c, g_variant_new_parsed ("{'message': <%s>}", trial.message));
  return call_reply (c, g_variant_new_parsed ("{'confirmed': <{'accesses': %v}>}", accesses));
}

static bool
list_volumes (struct call *c)
{
  g_autoptr (Volumes) seen = volumes_take ();
  g_autoptr (GTree) entries = controller_new_entries ();

  for (guint i = 0; i < seen->all->volumes->len; i++) {
    const struct inventory_volume *v = seen->all->volumes->pdata[i];

    if (volumes_is_finished (v) && volumes_is_name (v->name))
      g_tree_insert (
        entries, g_strdup (v->name),
        g_variant_ref_sink (g_variant_new_parsed (
          "{'volume': <{'volume_id': <%s>, 'capacity_bytes': <%x>}>}", v->name, volumes_size (v))));
  }
  return volumes_check_complete (c, seen) && controller_reply_page (c, entries);
}

/* The resizer takes RESOURCE_EXHAUSTED for "still under way", and would then ignore a smaller size.
 */
static bool
grow (struct call *c, const struct inventory_volume *v, int64_t size)
{
  g_autofree char *text = g_strdup_printf ("%" PRId64, size);

  for (guint i = 0; i < v->legs->len; i++) {
    const struct inventory_machine *m =
      g_array_index (v->legs, struct inventory_member, i).place.machine;

    if (m != NULL && m->survey != NULL && (uint64_t)size > room_largest_leg (m->survey))
      return call_fail (c, CALL_OUT_OF_RANGE,
                        "%s cannot hold a volume of more than %" PRIu64 "Mi; ask for less",
                        m->address, room_largest_leg (m->survey) / SIZE_UNIT);
  }
  if (!DMIOCTL (c, "grow", "--size", text, v->name) && c->code == CALL_RESOURCE_EXHAUSTED)
    c->code = CALL_OUT_OF_RANGE;
  return c->code == CALL_OK;
}

static bool
expand_volume (struct call *c)
{
  const char *id = call_need (c, "volume_id");
  int64_t size;

  if (id == NULL || !g_variant_lookup (c->request, "range", "*", NULL))
    return call_fail (c, CALL_INVALID_ARGUMENT, "the request has no capacity range");
  if (!call_claim (c, id))
    return false;

  g_autoptr (Volumes) seen = volumes_take ();
  const struct inventory_volume *v = volumes_need (c, seen, id);
  if (v == NULL || !controller_may_use (c, v) ||
      !controller_choose_size (c, volumes_size (v), 0, &size))
    return false;
  return (size == volumes_size (v) || grow (c, v, size)) &&
         call_reply (c, g_variant_new_parsed (
                          "{'capacity_bytes': <%x>, 'node_expansion_required': <true>}", size));
}

const struct grpc_service controller_service = {
  &csi__v1__controller__descriptor,
  (const struct grpc_method[]){
    { "ControllerGetCapabilities", get_capabilities },
    { "CreateVolume", controller_create_volume },
    { "DeleteVolume", delete_volume },
    { "ValidateVolumeCapabilities", validate },
    { "ListVolumes", list_volumes },
    { "GetCapacity", controller_get_capacity },
    { "ControllerExpandVolume", expand_volume },
    { "CreateSnapshot", controller_create_snapshot },
    { "DeleteSnapshot", controller_delete_snapshot },
    { "ListSnapshots", controller_list_snapshots },
    { NULL, NULL },
  },
};
