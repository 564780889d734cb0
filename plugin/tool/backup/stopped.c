/* dmio
 * Copyright the dmio authors
 * SPDX-License-Identifier: BSD-3-Clause
 */

/* A stopped volume gets a server without clients for the time of its backup.  On machines, that
 * gives way to any start (Q14).  Elsewhere 'dmioctl start' waits for it.  Any server that can write
 * drops a leg that is absent, so none is started while such a leg is still in sync.
 */

#include <config.h>

#include <stdlib.h>
#include <unistd.h>

#include "base/escape.h"
#include "control/attachment.h"
#include "host/call.h"
#include "tool/backup/backup.h"
#include "tool/die.h"
#include "tool/disks/member.h"
#include "tool/dmioctl-server.h"
#include "tool/dmioctl-value.h"
#include "tool/machines/known.h"
#include "tool/machines/own-server.h"
#include "tool/machines/this-host.h"
#include "tool/rpc-client.h"

static struct {
  pid_t parent; /* of the server; 0: there is none */
  struct own_server *local;
  struct inventory *all;
  struct callee *callee;
} own;

/* The child of the watchdog leaves the server, and the lock of the mirror, to its parent. */
static void
end_server (int status, void *unused)
{
  if (getpid () != own.parent)
    _exit (fflush (stdout) == 0 ? status : EXIT_FAILURE);
  g_clear_pointer (&own.local, own_server_stop);
  g_clear_pointer (&own.callee, callee_close);
  g_clear_pointer (&own.all, inventory_free);
}

static void
use_server (const char *control)
{
  socket_path = g_strdup (control);
  own.parent = getpid ();
  own_server_show_warnings ();
  on_exit (end_server, NULL);
}

static void __attribute__ ((__noreturn__))
die_of_absence (const struct mirror *mirror, const char *leg)
{
  die ("mirror '%s' is stopped, and its leg %s cannot be used, so a backup would put that out of "
       "sync; bring it back, or go on without it by 'dmioctl start %s'",
       mirror->name, leg, mirror->name);
}

static void
check_legs_on_machines (const struct mirror *mirror, const struct inventory_volume *v)
{
  for (guint i = 0; i < v->legs->len && v->server == NULL; i++) {
    const struct inventory_member *leg = &g_array_index (v->legs, struct inventory_member, i);

    if (!leg->is_found && v->log->legs[leg->slot].state == DM_LOG_IN_SYNC)
      die_of_absence (mirror, v->log->legs[leg->slot].names.id);
  }
}

static void
serve_on_machines (const struct mirror *mirror)
{
  g_autofree char *why = NULL;

  own.all = known_inventory (NULL, SHARED_TIMEOUT);

  const struct inventory_volume *v = known_volume_or_die (own.all, mirror);
  check_legs_on_machines (mirror, v);
  own.callee = callee_open (this_host (), v, &why);
  if (own.callee == NULL)
    die ("mirror '%s' is not running here: %s", mirror->name, why);
  if (callee_control (own.callee) == NULL)
    die ("mirror '%s' is not running here, but has another server; run this command on the host "
         "that 'dmioctl list' shows",
         mirror->name);
  if (callee_is_own (own.callee))
    use_server (callee_control (own.callee));
}

static struct own_server *
start_here (const struct mirror *mirror, bool is_read_only)
{
  g_autoptr (GPtrArray) parameters = g_ptr_array_new_with_free_func (g_free);
  g_autofree char *why = NULL;
  bool is_for_now;

  if (is_read_only)
    own_volume_add (parameters, "readonly", "yes");
  own_volume_add (parameters, "config", mirror->config);
  own_volume_add (parameters, "voters", mirror->voters);
  own_volume_add (parameters, "journal", mirror->journal);

  struct own_server *s = own_server_start (NULL, parameters, &is_for_now, &why);
  if (s == NULL)
    die ("mirror '%s' is not running, and cannot be started: %s", mirror->name, why);
  return s;
}

static bool
copy_has_in_sync (GVariant *copy, uint64_t leg)
{
  g_autofree char *place = escape_undo (value_get_string (copy, "place") ?: "");
  g_auto (Member) member = member_read (place);

  FOR_EACH_SLOT (i, member.membership)
    if (member.membership->log.legs[i].number == leg)
      return member.membership->log.legs[i].state == DM_LOG_IN_SYNC;
  return false;
}

static bool
is_recorded_in_sync (GVariant *status, uint64_t leg)
{
  g_autoptr (GVariant) log = value_get_object (status, "log");
  g_autoptr (GPtrArray) copies = value_get_list (log, "places");
  gboolean is_used;

  for (guint i = 0; i < copies->len; i++)
    if (g_variant_lookup (copies->pdata[i], "in_use", "b", &is_used) && is_used &&
        copy_has_in_sync (copies->pdata[i], leg))
      return true;
  return false;
}

/* A server that only reads shows which legs a start would find. */
static void
check_legs_here (const struct mirror *mirror)
{
  struct own_server *s = start_here (mirror, true);
  g_autofree char *why = NULL;
  g_autoptr (GVariant) status = try_to_call_mirror (
    &(struct mirror){ .control = (char *)own_server_control (s) }, "status", no_params (), &why);

  own_server_stop (s);
  if (status == NULL)
    die ("%s", why);

  g_autoptr (GPtrArray) legs = value_get_list (status, "legs");
  for (guint i = 0; i < legs->len; i++)
    if (g_strcmp0 (value_get_string (legs->pdata[i], "state"), "missing") == 0 &&
        is_recorded_in_sync (status, value_get_number (legs->pdata[i], "number")))
      die_of_absence (mirror, value_get_string (legs->pdata[i], "spec"));
}

static void
serve_here (const struct mirror *mirror)
{
  mirror_lock (mirror);
  if (!rpc_client_is_stopped (mirror))
    return;
  check_legs_here (mirror);
  own.local = start_here (mirror, false);
  use_server (own_server_control (own.local));
}

/* The socket for clients outlasts a crash, which is no stop: clients wait, and systemd may be about
 * to start the server again.  Nor can a device's cache be written back without its own server.
 */
void
stopped_serve (void)
{
  if (socket_path != NULL)
    return;

  g_autoptr (Mirror) mirror = known_mirror_elsewhere () ?: mirror_choose (NULL);
  if (!rpc_client_is_stopped (mirror) || access (mirror->socket, F_OK) == 0)
    return;

  AUTO_ATTACHMENT a;
  attachment_read (mirror->control, &a);
  if (a.device == NULL || a.failure != NULL)
    (mirror_is_known (mirror) && !mirror_is_shared (mirror) ? serve_here :
                                                              serve_on_machines) (mirror);
}

bool
stopped_is_served (void)
{
  return own.parent != 0;
}
