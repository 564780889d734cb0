/* dmio
 * Copyright the dmio authors
 * SPDX-License-Identifier: BSD-3-Clause
 */

#include <config.h>

#include <inttypes.h>
#include <string.h>

#include "host/call.h"
#include "host/commands/resync.h"
#include "tool/confirm.h"
#include "tool/create/create.h"
#include "tool/dmioctl-server.h"
#include "tool/dmioctl-value.h"
#include "tool/machines/grow.h"
#include "tool/machines/known.h"
#include "tool/machines/this-host.h"
#include "tool/options.h"
#include "tool/probe.h"
#include "tool/rpc-client.h"
#include "tool/task.h"

static bool
is_relative (void)
{
  return options.size[strspn (options.size, " \t")] == '+';
}

/* STATUS is NULL after the error WHY.  The volume may get its new SIZE even then, so the same
 * command could add to it twice.
 */
static void
report (GVariant *status, const char *why, uint64_t size)
{
  if (status == NULL && is_relative ())
    die ("%s; the volume may have grown all the same, so repeat this only with --size %" PRIu64,
         why, size);
  if (status == NULL)
    die ("%s", why);

  confirm_print_remarks (status);
}

static bool
is_filled (GVariant *status, const void *unused)
{
  g_autoptr (GVariant) integrity = value_get_object (status, "integrity");

  return value_get_number (status, "to_reconcile") == 0 &&
         value_get_number (integrity, "to_fill") == 0;
}

static void
check_machines (const struct inventory_volume *v, uint64_t size)
{
  const char *specs[DM_IO_MAX_REGIONS] = { NULL };

  for (guint i = 0; i < v->legs->len; i++) {
    const struct inventory_member *leg = &g_array_index (v->legs, struct inventory_member, i);

    specs[i] = leg->is_found ? leg->spec : NULL;
  }
  if (size > v->log->volume * DM_IO_SECTOR_SIZE)
    confirm_size (specs, v->legs->len, size);
}

static void
check_legs (GVariant *status, uint64_t size)
{
  g_autoptr (GPtrArray) legs = value_get_list (status, "legs");
  const guint n = MIN (legs->len, DM_IO_MAX_REGIONS);
  const char *specs[DM_IO_MAX_REGIONS] = { NULL };

  if (size <= value_get_number (status, "size"))
    return;
  for (guint i = 0; i < n; i++)
    if (value_get_bool (legs->pdata[i], "reachable"))
      specs[i] = value_get_string (legs->pdata[i], "spec");
  probe_drop_silent (specs, n);
  confirm_size (specs, n, size);
}

/* For a volume that has NOW bytes. */
static uint64_t
wanted_size (uint64_t now)
{
  const uint64_t size = MIN (create_parse_size (), INT64_MAX);

  return is_relative () ? MIN (now + size, INT64_MAX) : size;
}

static GVariant *
params_of (uint64_t size)
{
  return g_variant_new_parsed ("{'size': <%x>}", (gint64)size);
}

static GVariant *
grow_elsewhere (const struct mirror *mirror)
{
  g_autoptr (Inventory) all = known_inventory (NULL, SHARED_TIMEOUT);
  const struct inventory_volume *v = known_volume_or_die (all, mirror);
  const uint64_t size = wanted_size (v->log->volume * DM_IO_SECTOR_SIZE);
  g_autofree char *why = NULL;

  check_machines (v, size);

  g_autoptr (Callee) callee = callee_open (this_host (), v, &why);
  GVariant *status =
    callee != NULL ? callee_call (callee, "enlarge", params_of (size), &why) : NULL;
  report (status, why, size);
  if (callee_is_own (callee)) { /* no other server would finish the new part */
    if (!resync_await (callee, is_filled, NULL, &why))
      note ("the new part is compared at the next start: %s", why);
  }
  else if (v->server != NULL)
    note ("if it is attached on host %s, 'dmioctl attach %s' there enlarges the device",
          term_host (v->server), v->name);
  return status;
}

GVariant *
grow_to_size (void)
{
  create_parse_size (); /* a wrong size is refused before anybody is asked */

  g_autoptr (Mirror) mirror = known_mirror_elsewhere ();

  if (mirror != NULL)
    return grow_elsewhere (mirror);

  g_autoptr (GIOStream) stream = connect_to_server (0);
  g_autoptr (GVariant) before = call (stream, "status", no_params ());
  const uint64_t size = wanted_size (value_get_number (before, "size"));

  check_legs (before, size);

  g_autofree char *why = NULL;
  GVariant *status = try_to_call (stream, "enlarge", params_of (size), &why);

  report (status, why, size);
  return status;
}
