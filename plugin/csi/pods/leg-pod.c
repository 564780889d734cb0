/* dmio
 * Copyright the dmio authors
 * SPDX-License-Identifier: BSD-3-Clause
 */

#include <config.h>

#include <err.h>
#include <glib-unix.h>
#include <stdio.h>
#include <stdlib.h>

#include "config/dictionary.h"
#include "csi/host.h"
#include "csi/pods/api.h"
#include "csi/pods/guard.h"
#include "csi/pods/leg-pod.h"
#include "csi/process.h"
#include "csi/volumes.h"

#define PROBE_SECONDS 20
#define STOP_MSEC 1000

void
leg_pod_print_zone (void)
{
  g_autofree char *path = g_strconcat ("/api/v1/nodes/", host.node_id, NULL);
  AUTO_CALL c = { .code = CALL_OK };
  g_autoptr (GVariant) node = api_request (&c, "GET", path, NULL),
                       metadata = value_get_object (node, "metadata"),
                       labels = value_get_object (metadata, "labels");

  if (node == NULL)
    errx (EXIT_FAILURE,
          "the node's zone cannot be read: %s; an empty legs.zoneLabel does without it", c.message);
  puts (value_get_string (labels, host.zone_label) ?: "");
}

static void
end_with_server (GPid pid, int status, void *unused)
{
  g_autoptr (GError) error = NULL;

  if (!g_spawn_check_wait_status (status, &error))
    warnx ("the leg server has ended: %s", error->message);
  _exit (error == NULL ? EXIT_SUCCESS : EXIT_FAILURE);
}

static gboolean
end_without_server (void *unused)
{
  _exit (EXIT_SUCCESS);
}

/* nbdkit would wait for its clients to leave, and SIGKILL does no harm. */
static gboolean
stop_server (void *pid)
{
  kill (GPOINTER_TO_INT (pid), SIGTERM);
  g_timeout_add (STOP_MSEC, end_without_server, NULL);
  return G_SOURCE_CONTINUE;
}

void
leg_pod_start (char **argv)
{
  const GPid pid = process_start ((const char *const *)argv);

  if (pid == 0)
    exit (EXIT_FAILURE);
  g_child_watch_add (pid, end_with_server, NULL);
  g_unix_signal_add (SIGTERM, stop_server, GINT_TO_POINTER (pid));
}

/* A restart cannot mend a disk, so this asks only for a new connection and an answer. */
void
leg_pod_check_alive (void)
{
  AUTO_MACHINE_ERROR why = { MACHINE_OK };
  g_autofree char *answer = machine_ask_uri (*host.machines, REPLICA_LIST, PROBE_SECONDS, &why);

  if (answer == NULL)
    errx (EXIT_FAILURE, "%s", why.text);
}

static void
check_stores (void)
{
  AUTO_MACHINE_ERROR why = { MACHINE_OK };
  g_autoptr (Survey) s = survey_take (*host.machines, PROBE_SECONDS, &why);

  if (s == NULL)
    errx (EXIT_FAILURE, "%s", why.text);
  if (s->cannot_store)
    errx (EXIT_FAILURE, "the leg server cannot write to its disk: %s",
          s->write_error ?: "it is read-only");
}

/* Another node that is drained may be deleted while M restarts (Q22).  If M has no guard either, it
 * is that node, or the guards have been removed. */
static char *
object_to_restart (const struct volumes *seen, const struct inventory_machine *m,
                   GPtrArray *drained)
{
  const bool is_other_drained = drained->len > 0 && !g_ptr_array_find (drained, m, NULL);
  g_autofree char *objection = volumes_objection (seen, m, is_other_drained ? drained : NULL);

  return objection != NULL ?
           g_strconcat (objection, is_other_drained ? " (a drained node counts as off)" : "",
                        NULL) :
           NULL;
}

/* Once ready, the pod stays so while it can store: a rolling update would at once delete all pods
 * that are not ready because another is down.
 */
void
leg_pod_check_ready (void)
{
  g_autofree char *latch = host_path ("ready", "", "");

  check_stores ();
  if (g_file_test (latch, G_FILE_TEST_EXISTS))
    return;

  g_autoptr (Volumes) seen = volumes_take ();
  g_autoptr (GPtrArray) drained = guard_find_drained (seen);
  for (guint i = 1; i < seen->all->machines->len; i++) {
    const struct inventory_machine *m = seen->all->machines->pdata[i];
    g_autofree char *objection = m->same == NULL ? object_to_restart (seen, m, drained) : NULL;

    if (objection != NULL)
      errx (EXIT_FAILURE, "%s cannot be restarted yet: %s", m->address, objection);
  }
  if (!g_file_set_contents (latch, "", 0, NULL))
    errx (EXIT_FAILURE, "%s cannot be made", latch);
}

/* The pod's grace period bounds this. */
void
leg_pod_await_stop (void)
{
  for (;; g_usleep (2 * G_USEC_PER_SEC)) {
    g_autoptr (Volumes) seen = volumes_take ();
    g_autoptr (GPtrArray) drained = guard_find_drained (seen);
    g_autofree char *objection = object_to_restart (seen, volumes_own_machine (seen), drained);

    if (objection == NULL)
      return;
    warnx ("waiting: %s", objection);
  }
}
