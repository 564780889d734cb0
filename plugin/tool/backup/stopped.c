/* dmio
 * Copyright the dmio authors
 * SPDX-License-Identifier: BSD-3-Clause
 */

/* A stopped volume gets a server without clients for the time of its backup.  On machines, that
 * gives way to any start (Q14).  Elsewhere 'dmioctl start' waits for it.  It refuses to start
 * rather than put a leg out of sync.
 */

#include <config.h>

#include <stdlib.h>
#include <unistd.h>

#include "control/attachment.h"
#include "host/call.h"
#include "tool/backup/backup.h"
#include "tool/die.h"
#include "tool/dmioctl-server.h"
#include "tool/machines/known.h"
#include "tool/machines/own-server.h"
#include "tool/machines/this-host.h"
#include "tool/rpc-client.h"
#include "tool/service/last-backup.h"

static struct {
  pid_t parent; /* of the server; 0: there is none */
  struct own_server *local;
  struct inventory *all;
  struct host host; /* this one, but with start_server */
  struct host_ops ops;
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

static struct own_server *
start_server (void *context, const GPtrArray *parameters, bool *is_for_now, char **error)
{
  g_autoptr (GPtrArray) all = g_ptr_array_new ();

  g_ptr_array_extend (all, (GPtrArray *)parameters, NULL, NULL);
  g_ptr_array_add (all, (char *)"keep-legs=yes");
  return own_server_start (context, all, is_for_now, error);
}

static void
use_server (const char *control)
{
  socket_path = g_strdup (control);
  own.parent = getpid ();
  own_server_show_warnings ();
  on_exit (end_server, NULL);
}

[[noreturn]] static void
die_of_absence (const struct mirror *mirror, const char *leg)
{
  die ("mirror '%s' is stopped, and its leg %s cannot be used, so a backup would put that out of "
       "sync; bring it back, or go on without it by 'dmioctl start %s'",
       mirror->name, leg, mirror->name);
}

/* The server would refuse that, too, but only after it has taken a term. */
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
  own.host = *this_host ();
  own.ops = *own.host.ops;
  own.ops.start_server = start_server;
  own.host.ops = &own.ops;
  own.callee = callee_open (&own.host, v, &why);
  if (own.callee == NULL)
    die ("mirror '%s' is not running here: %s", mirror->name, why);
  if (callee_control (own.callee) == NULL && v->server != NULL && !term_is_maintenance (v->server))
    last_backup_cancel (mirror);
  if (callee_control (own.callee) == NULL)
    die ("mirror '%s' is not running here, but has another server; run this command on the host "
         "that 'dmioctl list' shows",
         mirror->name);
  if (callee_is_own (own.callee))
    use_server (callee_control (own.callee));
}

static struct own_server *
start_here (const struct mirror *mirror)
{
  g_autoptr (GPtrArray) parameters = g_ptr_array_new_with_free_func (g_free);
  g_autofree char *why = NULL;
  bool is_for_now;

  own_volume_add (parameters, "config", mirror->config);
  own_volume_add (parameters, "voters", mirror->voters);
  own_volume_add (parameters, "journal", mirror->journal);

  struct own_server *s = start_server (NULL, parameters, &is_for_now, &why);
  if (s == NULL)
    die ("mirror '%s' is not running, and cannot be started: %s", mirror->name, why);
  return s;
}

static void
serve_here (const struct mirror *mirror)
{
  mirror_lock (mirror);
  if (!rpc_client_is_stopped (mirror))
    return;
  own.local = start_here (mirror);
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
